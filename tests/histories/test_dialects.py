"""Other tools' histories: receipts of writes, transactions that end badly, steps, marks, events."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from hearsay import check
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
