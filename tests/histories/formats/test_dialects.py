"""Other tools' histories: receipts of writes, transactions that end badly, steps, marks, events."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from hearsay import check
from hearsay.base.errors import BadInput
from hearsay.histories.errors import MalformedHistory


def word_for(folder: Path, calls: str, **options: Any) -> str:
    """Check calls such as "write 1 ok 7; read nil info nil", which one process makes in turn."""
    lines = []
    for call in calls.split("; "):
        ended = next(end for end in ("ok", "info", "fail") if f" {end} " in call)
        requested, answer = call.split(f" {ended} ")
        f, given = requested.split(" ", 1)
        for kind, value in (("invoke", given), (ended, answer)):
            lines.append(f"{{:process 0 :type :{kind} :f :{f} :value {value}}}")
    (path := folder / "history.edn").write_text("\n".join(lines))
    try:
        return check(path, **options).word
    except MalformedHistory:
        return "refused"


@pytest.mark.parametrize(
    ("calls", "valid", "invalid"),
    [
        ("write 7 ok 101; write 8 ok 102; read nil ok _", "8", "7"),
        ("write 7 ok 101; write 8 ok 102; read nil ok _", "102", "101"),
        ("write 7 ok 101; read nil ok 7; write 8 ok 102; read nil ok _", "8", "102"),
        ("write 7 ok 101; write 8 info 8; read nil ok _", "8", "999"),
        (
            "write 7 ok 101; read nil ok 101; write 8 info 8; read nil ok 9; read nil ok _",
            "9",
            "101",
        ),
        ("write 3 ok 1; write 1 ok 2; write 2 ok 3; write 3 ok 4; read nil ok _", "3", "2"),
        ("write 7 ok [1 7]; write 7 ok [2 7]; read nil ok _", "[2 7]", "[1 7]"),
        ("write 7 ok [1 7]; write 8 ok [2 8]; read nil ok _", "8", "7"),
        ("write 7 ok [1 7]; write 8 info 8; read nil ok _", "[2 8]", "[2 9]"),
        ("write 7 ok {:v 7 :rev 1}; read nil ok _", "{:v 7 :rev 1}", "{:v 7 :rev 0}"),
        ("write 7 ok 1; write 8 ok 2; read nil ok _", "[8 2]", "[7 1]"),
        ("write 7 ok {:rev 1}; write 8 ok {:rev 2}; read nil ok _", "[2 8]", "[1 8]"),
        ("write [:a 7] ok [:a 7 1]; write [:b 8] ok [:b 8 2]; read [:a nil] ok [:a _]", "7", "8"),
        ("read nil ok [0 nil]; write [nil 7] ok [1 7]; read nil ok _", "[1 7]", "[2 7]"),
    ],
)
def test_writes_are_invalid_only_in_every_interpretation(
    tmp_path: Path, calls: str, valid: str, invalid: str
) -> None:
    assert word_for(tmp_path, calls.replace("_", valid)) == "valid"
    assert word_for(tmp_path, calls.replace("_", invalid)) == "invalid"


@pytest.mark.parametrize(
    "calls",
    [
        "write [9 [nil 2]] ok [9 [1 2]]; cas [9 [nil [2 4]]] ok [9 [2 [2 4]]]",
        "write 2 ok [1 2]; cas [2 4] ok [2 4]; read nil ok [2 4]",
        "write 1 ok nil; write 2 ok 1; read nil ok 1",
    ],
)
def test_calls_that_no_register_expresses_are_refused(tmp_path: Path, calls: str) -> None:
    assert word_for(tmp_path, calls) == "refused"


TORN = "txn [[:send 1 5] [:send 2 6]] info [[:send 1 [0 5]] [:send 2 [0 6]]]"
SENT = "txn [[:send 2 7] [:send 2 8]] ok [[:send 2 [1 7]] [:send 2 [2 8]]]"
POLL = "txn [[:poll]] {} [[:poll {{{}}}]]".format
BOTH = "2 [[1 7] [2 8]]"
ASSIGN = "assign [2]{0} ok [2]{0}".format


@pytest.mark.parametrize(
    ("calls", "word"),
    [
        ((TORN, SENT, POLL("ok", f"1 [[0 5]] {BOTH}")), "invalid"),
        ((TORN, SENT, POLL("ok", "1 [[0 5]] 2 [[0 6] [1 7]]")), "valid"),
        ((TORN, SENT, POLL("ok", BOTH)), "valid"),
        ((TORN, SENT, POLL("fail", "1 [[0 5]]"), POLL("ok", BOTH)), "valid"),
        ((TORN, POLL("ok", "1 [[0 5]] 2 []")), "valid"),
        ((SENT, POLL("fail", "2 [[1 7]]"), POLL("ok", "2 [[2 8]]")), "invalid"),
        ((SENT, POLL("fail", "2 [[1 7]]"), POLL("ok", BOTH)), "valid"),
        ((SENT, POLL("fail", "2 [[1 8]]"), POLL("ok", BOTH)), "invalid"),
        (("send [[:send 2 6]] fail [[:send 2 [1 6]]]", SENT, POLL("ok", BOTH)), "valid"),
        ((SENT, POLL("ok", BOTH), ASSIGN(""), POLL("ok", BOTH)), "invalid"),
        ((SENT, POLL("ok", BOTH), ASSIGN(" :seek-to-beginning? true"), POLL("ok", BOTH)), "valid"),
    ],
)
def test_kafkas_transactions_are_checked_as_by_jepsen(
    tmp_path: Path, calls: tuple[str, ...], word: str
) -> None:
    assert word_for(tmp_path, "; ".join(calls), workload="kafka") == word


SQL = "[:insert 1 5] [:update 1 6]"


@pytest.mark.parametrize(
    ("calls", "valid", "invalid"),
    [
        (f"txn [{SQL} [:r 1 nil]] ok [{SQL} [:r 1 _]]", "6", "5"),
        (f"txn [[:update 1 4] {SQL} [:r 1 nil]] ok [[:insert 1 5] [:r 1 _]]", "5", "6"),
        (
            "txn [[:insert 1 5] [:update 2 6]] _ nil; txn nil ok [[:r 1 5] [:r 2 nil]]",
            "info",
            "fail",
        ),
    ],
)
def test_steps_of_sql_are_writes_that_may_do_nothing(
    tmp_path: Path, calls: str, valid: str, invalid: str
) -> None:
    level = {"workload": "rw-register", "consistency_model": "read-atomic"}
    assert word_for(tmp_path, calls.replace("_", valid), **level) == "valid"
    assert word_for(tmp_path, calls.replace("_", invalid), **level) == "invalid"


@pytest.mark.parametrize(
    ("before", "unknown", "seen", "word"),
    [
        ("", "[:insert 1 5] [:w 2 6]", "[:r 1 5] [:r 2 6]", "valid"),
        ("", "[:insert 1 5] [:w 2 6]", "[:r 1 nil] [:r 2 nil]", "valid"),
        ("", "[:insert 1 5] [:w 2 6]", "[:r 1 5] [:r 2 nil]", "invalid"),
        ("", "[:insert 1 5] [:w 2 6]", "[:rp :true {1 5}]", "invalid"),
        ("", "[:insert 1 5] [:insert 2 6]", "[:r 1 nil] [:r 2 6]", "invalid"),
        ("", "[:update 1 5] [:w 2 6] [:w 3 7]", "[:r 2 6] [:r 3 nil]", "invalid"),
        ("[:w 1 4]", "[:update 1 5] [:w 2 6]", "[:r 1 5] [:r 2 nil]", "invalid"),
        ("[:w 1 4]", "[:insert 1 5] [:w 2 6]", "[:r 1 4] [:r 2 6]", "valid"),
        ("[:w 1 5]", "[:insert 1 5] [:w 2 6]", "[:r 1 5] [:r 2 nil]", "valid"),
        ("[:w 1 4]", "[:insert 1 5]", "[:r 1 5]", "invalid"),
        ("[:w 1 4] [:delete 1]", "[:insert 1 5]", "[:r 1 5]", "valid"),
    ],
)
def test_an_unknown_transaction_of_sql_is_atomic_and_inserts_only_new_rows(
    tmp_path: Path, before: str, unknown: str, seen: str, word: str
) -> None:
    calls = f"txn nil ok [[:w 9 9] {before}]; txn [{unknown}] info nil; txn nil ok [{seen}]"
    assert word_for(tmp_path, calls, workload="wr") == word


@pytest.mark.parametrize(("seen", "word"), [(1, "valid"), (7, "invalid")])
def test_an_unknown_initial_state_hides_no_loss(tmp_path: Path, seen: int, word: str) -> None:
    calls = f"txn nil ok [[:w 1 1]]; txn nil :final? true ok [[:r 1 {seen}]]"
    level = "serializable"
    assert (
        word_for(tmp_path, calls, workload="wr", consistency_model=level, initial="unknown") == word
    )


@pytest.mark.parametrize(("error", "word"), [("ErrVersion", "valid"), ("ErrNoKey", "invalid")])
def test_a_put_must_not_miss_a_key_that_exists(error: str, word: str) -> None:
    calls = [
        {"f": "put", "value": ["a", 0], "start": 1, "end": 2},
        {"f": "put", "value": ["b", 5], "start": 3, "end": 4, "error": error},
    ]
    assert check(calls, model="versioned-kv").word == word


@pytest.mark.parametrize(("initial", "word"), [(5, "valid"), (4, "invalid")])
def test_a_read_of_the_initial_value_does_not_confirm_an_insert(
    tmp_path: Path, initial: int, word: str
) -> None:
    calls = f"txn [[:insert 1 5] [:w 2 6]] info nil; txn nil ok [[:r 1 5] [:r 2 {initial}]]"
    assert word_for(tmp_path, calls, workload="wr", initial=initial) == word


@pytest.mark.parametrize(("seen", "word"), [(1, "valid"), (0, "invalid")])
def test_a_final_read_of_the_files_initial_value_shows_a_loss(
    tmp_path: Path, seen: int, word: str
) -> None:
    calls = (
        f"init {{1 0}} ok {{1 0}}; txn nil ok [[:w 1 1]]; txn nil :final? true ok [[:r 1 {seen}]]"
    )
    assert word_for(tmp_path, calls, workload="wr", consistency_model="serializable") == word


@pytest.mark.parametrize(
    ("lists", "word"),
    [
        ("[1], [1 2]", "valid"),
        ("[2 1]", "invalid"),
        ("[2]", "invalid"),
        ("[1 2], [2 1]", "invalid"),
    ],
)
def test_even_dirty_reads_show_the_appends_of_a_transaction_in_order(
    tmp_path: Path, lists: str, word: str
) -> None:
    reads = "; ".join(f"txn nil ok [[:r 1 {seen}]]" for seen in lists.split(", "))
    calls = f"txn nil ok [[:append 1 1] [:append 1 2]]; {reads}"
    assert word_for(tmp_path, calls, workload="append", consistency_model="PL-1") == word


@pytest.mark.parametrize(
    ("model", "initial", "calls", "word"),
    [
        ("kv", "a", 'append "b" ok "b"; read nil ok ""', "invalid"),
        ("kv", "a", 'write "" ok ""; read nil ok ""', "inconclusive"),
        ("set", [1], "read nil ok []", "invalid"),
        ("versioned-kv", ["a", 1], "get [:k nil] ok [:k nil]", "invalid"),
    ],
)
def test_an_empty_answer_may_contradict_the_initial_state(
    tmp_path: Path, model: str, initial: object, calls: str, word: str
) -> None:
    assert word_for(tmp_path, calls, model=model, initial=initial) == word


@pytest.mark.parametrize(("end", "word"), [(15, "invalid"), (50, "valid"), (None, "valid")])
def test_a_put_with_err_maybe_takes_effect_before_it_returns(
    tmp_path: Path, end: int | None, word: str
) -> None:
    stored = {"Value": "a", "Version": 1}
    calls = (
        (10, end, PUT_A | {"Version": 0}, {"Err": "ErrMaybe"}),
        (20, 30, GET, {"Err": "ErrNoKey"}),
        (60, 70, GET, stored),
    )
    records = [
        dict(zip(("Call", "Return", "Input", "Output"), call, strict=True)) for call in calls
    ]
    (path := tmp_path / "history.json").write_text(json.dumps(records))
    assert check(path, model="versioned-kv").word == word
    with pytest.raises(BadInput, match="fits --model versioned-kv"):
        check(path)
    dicts = [
        {"f": "put", "value": ["a", 0], "start": 10, "end": end, "error": "ErrMaybe"},
        {"f": "get", "result": None, "start": 20, "end": 30},
        {"f": "get", "result": stored, "start": 60, "end": 70},
    ]
    assert check(dicts, model="versioned-kv").word == word


@pytest.mark.parametrize(
    ("kind", "error", "last_read", "word"),
    [
        ("info", '"ErrMaybe"', '["a" 1]', "invalid"),
        ("info", ":maybe", '["a" 1]', "invalid"),
        ("info", '"timeout, maybe applied"', '["a" 1]', "valid"),
        ("info", '"timeout (applied: maybe)"', '["a" 1]', "valid"),
        ("info", '"timeout while retrying after ErrVersion"', '["a" 1]', "valid"),
        ("info", '"timeout on host nokey1"', '["a" 1]', "valid"),
        ("fail", '"handshake: bad version"', "nil", "inconclusive"),
        ("fail", ":version-mismatch", "nil", "invalid"),
        ("fail", '"unsupported protocol version"', "nil", "inconclusive"),  # It reveals nothing.
    ],
)
def test_a_word_in_the_error_of_a_put_does_not_give_it_a_special_meaning(
    tmp_path: Path, kind: str, error: str, last_read: str, word: str
) -> None:
    (path := tmp_path / "history.edn").write_text(
        f"""
        {{:process 0, :type :invoke, :f :put, :value ["a" 0]}}
        {{:process 0, :type :{kind}, :f :put, :value ["a" 0], :error {error}}}
        {{:process 1, :type :invoke, :f :get, :value nil}}
        {{:process 1, :type :ok, :f :get, :value nil}}
        {{:process 1, :type :invoke, :f :get, :value nil}}
        {{:process 1, :type :ok, :f :get, :value {last_read}}}
        """
    )
    assert check(path, model="versioned-kv").word == word


@pytest.mark.parametrize(
    ("error", "word"),
    [
        ("ErrWrongLeader", "invalid"),
        ("ErrVersion", "invalid"),
        ("something went wrong", "valid"),
        ("type conversion error", "valid"),
        ("NOT_LEADER", "invalid"),
        ("dial tcp: connection refused", "invalid"),
        ("response checksum mismatch", "valid"),
        ("checksum: mismatch", "valid"),
        ("waiting for ack: failed", "valid"),
        ("n1 failed", "valid"),
        ("2 errors occurred: EOF; dial tcp: connection refused", "valid"),
        ("retry after timeout: ErrVersion", "valid"),
        ("put k7: ErrVersion", "invalid"),
        ("rpc.ErrVersion: want 1, have 2", "invalid"),
        ("unsupported protocol version in reply", "valid"),
        ("promise rejected: socket hang up", "valid"),
    ],
)
def test_a_put_with_a_vague_error_may_have_taken_effect(
    tmp_path: Path, error: str, word: str
) -> None:
    records = [
        {"Call": 10, "Return": 15, "Input": PUT_A | {"Version": 0}, "Output": {"Err": error}},
        {"Call": 20, "Return": 30, "Input": GET, "Output": {"Value": "a", "Version": 1}},
    ]
    (path := tmp_path / "history.json").write_text(json.dumps(records))
    assert check(path, model="versioned-kv").word == word


@pytest.mark.parametrize(
    ("error", "word"),
    [
        ("ErrNoKey", "invalid"),
        ("store: key k7 not found", "invalid"),
        ('key "a: b" not found', "invalid"),
        ("not found: leader", "valid"),
        ("leader not found", "valid"),
        ("leader: not found", "valid"),
        ("key server not found", "valid"),
        ("server2 not found", "valid"),
        ("code = Unauthenticated desc = signing key not found", "valid"),
        ("host does not exist", "valid"),
    ],
)
def test_only_an_error_about_the_key_answers_a_get(tmp_path: Path, error: str, word: str) -> None:
    records = [
        {"Call": 10, "Return": 15, "Input": PUT_A, "Output": {}},
        {"Call": 20, "Return": 30, "Input": GET, "Output": {"Err": error}},
        {"Call": 40, "Return": 50, "Input": GET, "Output": {"Value": "a"}},
    ]
    (path := tmp_path / "history.json").write_text(json.dumps(records))
    assert check(path, model="register").word == word


ABOUT_THE_KEY = (
    *(":not-found", ":key-does-not-exist", ":no-node", '"ErrNoKey"', '"NoSuchKey"', "20"),
    *('[:key-does-not-exist "any text"]', '[:not-found "Key not found"]', '[20 "not found"]'),
    *("{:type :error :code 20}", '"404 Not Found"', '"not found: /x"', '"key x not found"'),
    *('"The specified key does not exist."', '"KeeperErrorCode = NoNode for /x"'),
    *('"NotFoundError"', '"kv.ErrKeyNotFound"', '"[100] Key not found"', '"Not Found (404)"'),
)
ABOUT_SOMETHING_ELSE = (
    *("[:not-found :leader]", ":no-node-available", ":signing-key-not-found", "200"),
    *('"not found: region for key x"', '"not found: key server"', '"ShardKeyNotFound"'),
    *('"no such keyspace: jepsen"', '"rpc error: code=20 desc=throttled"', '"leader: not found"'),
    *('"20 retries exhausted"', '"shard=x not found"', '"no node for key x"', '"auth: no key"'),
)


@pytest.mark.parametrize("error", [*ABOUT_THE_KEY, *ABOUT_SOMETHING_ELSE])
def test_a_failed_read_finds_its_key_absent_only_if_its_error_is_about_that_key(
    tmp_path: Path, error: str
) -> None:
    (path := tmp_path / "history.edn").write_text(f"""
        {{:process 0 :type :invoke :f :write :key "x" :value 1}}
        {{:process 0 :type :ok :f :write :key "x" :value 1}}
        {{:process 0 :type :invoke :f :read :key "x" :value nil}}
        {{:process 0 :type :fail :f :read :key "x" :value nil :error {error}}}
        {{:process 0 :type :invoke :f :read :key "x" :value nil}}
        {{:process 0 :type :ok :f :read :key "x" :value 1}}""")
    word = check(path, model="register", nil_reads="absent").word
    assert word == ("invalid" if error in ABOUT_THE_KEY else "valid")


@pytest.mark.parametrize(("taken", "word"), [("[1 2]", "valid"), ("[1]", "invalid")])
def test_a_drain_leaves_no_element_behind(tmp_path: Path, taken: str, word: str) -> None:
    calls = f"enqueue 1 ok 1; enqueue 2 ok 2; drain nil ok {taken}"
    assert word_for(tmp_path, calls, model="queue") == word


def test_the_rows_of_a_scan_are_in_the_store_that_only_its_completion_names(tmp_path: Path) -> None:
    calls = "txn [3 [[:w 1 5]]] ok [3 [[:w 1 5]]]; txn nil ok [3 [[:rp :true {1 5}]]]"
    assert word_for(tmp_path, calls, workload="wr") == "valid"


@pytest.mark.parametrize(("mark", "word"), [("", "valid"), (" :final-read? true", "invalid")])
def test_a_final_read_has_either_mark(tmp_path: Path, mark: str, word: str) -> None:
    calls = f"txn [[:append 1 6]] ok [[:append 1 6]]; txn [[:r 1 nil]]{mark} ok [[:r 1 []]]"
    assert word_for(tmp_path, calls, workload="append", consistency_model="read-committed") == word


def events(folder: Path, *listed: tuple[int, dict[str, Any]]) -> Path:
    """Write Porcupine's events, each given by its Id and its Value; only calls have an Op."""
    records = [{"Value": value, "Kind": "Op" not in value, "Id": name} for name, value in listed]
    (path := folder / "events.json").write_text(json.dumps(records, indent=1))
    return path


PUT_A, PUT_B = ({"Op": "put", "Key": "x", "Value": value} for value in "ab")
GET = {"Op": "get", "Key": "x"}


def test_porcupines_events_happen_in_the_order_of_the_list(tmp_path: Path) -> None:
    begun: tuple[Any, ...] = ((0, PUT_A), (0, {}), (1, PUT_B))
    old, new = (2, {"Value": "a"}), (2, {"Value": "b"})
    assert check(events(tmp_path, *begun, (2, GET), (1, {}), old), model="kv")
    assert check(events(tmp_path, *begun, (2, GET), new), model="kv")
    assert check(events(tmp_path, *begun, (1, {}), (2, GET), old), model="kv").word == "invalid"
    with pytest.raises(MalformedHistory, match="field 'Id'"):
        check(events(tmp_path, *begun, old), model="kv")


@pytest.mark.parametrize("field", ["Value", "Version"])
@pytest.mark.parametrize(("seen", "word"), [("b", "valid"), ("a", "invalid")])
def test_a_put_of_porcupine_may_answer_a_receipt(
    tmp_path: Path, field: str, seen: str, word: str
) -> None:
    puts = ((0, PUT_A), (0, {field: "ra"}), (1, PUT_B), (1, {field: "rb"}))
    answer = {field: f"r{seen}", "Value": seen}
    assert check(events(tmp_path, *puts, (2, GET), (2, answer)), model="register").word == word


@pytest.mark.parametrize(
    "text", ["client,op\n1,put", "1,put,x,2", '[\n{"who": 1, "did": "put"}]', "[INFO] put x 2"]
)
def test_the_refusal_of_a_format_shows_how_to_pass_dicts(tmp_path: Path, text: str) -> None:
    (path := tmp_path / "history").write_text(text)
    with pytest.raises(MalformedHistory, match=r'hearsay\.check\(\[\{"process": 0, "f": "write"'):
        check(path)
