"""Everything in another tool's file is used, or named, or refused."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.analysis.checks import run_checker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import combine
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.banks import BankCodec
from hearsay.histories.formats.codecs.base import to_edn
from hearsay.histories.formats.codecs.containers import ListCodec, QueueCodec, SetCodec
from hearsay.histories.formats.codecs.counters import CounterCodec, LockCodec, UniqueIdCodec
from hearsay.histories.formats.codecs.echoes import EchoCodec
from hearsay.histories.formats.codecs.logs import KafkaCodec
from hearsay.histories.formats.codecs.orders import PresenceCodec, SubkeyCodec
from hearsay.histories.formats.codecs.registers import RegisterCodec, StringCodec
from hearsay.histories.formats.codecs.transactions import LIST_TXNS, REGISTER_TXNS
from hearsay.histories.formats.codecs.versions import VersionedRegisterCodec
from hearsay.histories.formats.read import read_history
from hearsay.store.verdict_file import verdict_name

Call = tuple[str, Any, Any]
"""A function, the value of its invocation, and that of its completion."""

TRANSFER = {"from": 0, "to": 1, "amount": 2}
JEPSENS: list[tuple[Codec, list[Call]]] = [
    (RegisterCodec(), [("write", 1, 1), ("cas", [1, 2], [1, 2]), ("read", None, 2)]),
    (RegisterCodec(), [("swap", 1, 2), ("delete", None, None), ("read", None, None)]),
    (RegisterCodec(), [("write", ["k", 1], ["k", 1]), ("read", ["k", None], ["k", 1])]),
    (StringCodec(), [("append", "a", "a"), ("get", None, "a")]),
    (SetCodec(), [("add", 1, 1), ("remove", 1, 1), ("contains", 1, False), ("read", None, [1])]),
    (ListCodec(), [("append", 1, 1), ("read", None, [1])]),
    (QueueCodec(), [("enqueue", 1, 1), ("dequeue", None, 1), ("drain", None, [2])]),
    (
        CounterCodec(),
        [("add", 2, 2), ("inc", None, 3), ("read", None, 3), ("read", None, {"x": 1})],
    ),
    (LockCodec(), [("acquire", None, {"fence": 3}), ("release", None, None)]),
    (UniqueIdCodec(), [("generate", None, 1)]),
    (BankCodec(), [("transfer", TRANSFER, TRANSFER), ("read", None, {"0": 1, "1": 2})]),
    (EchoCodec(), [("echo", "a", {"echo": "a", "type": "echo_ok"})]),
    (PresenceCodec(), [("write", 1, 1), ("read", None, [1])]),
    (SubkeyCodec(), [("write", 1, 1), ("read", 1, [1, ["1_0"]])]),
    (
        VersionedRegisterCodec(),
        [("put", {"value": "a", "version": 0}, None), ("get", None, ["a", 1])],
    ),
    (LIST_TXNS, [("txn", [["append", 1, 2], ["r", 1, None]], [["append", 1, 2], ["r", 1, [2]]])]),
    (REGISTER_TXNS, [("txn", [0, [["w", 1, 2]]], [0, [["w", 1, 2]]])]),
    (KafkaCodec(), [("send", [["send", "k", 1]], [["send", "k", [0, 1]]])]),
    (KafkaCodec(), [("poll", [["poll"]], [["poll", {"k": [[0, 1]]}]])]),
]
PORCUPINES: list[tuple[Codec, list[Call]]] = [
    (RegisterCodec(), [("put", {"Value": 1}, {}), ("get", {}, {"Value": 1, "Found": True})]),
    (RegisterCodec(), [("cas", {"Old": 1, "New": 2}, {"Ok": True}), ("delete", {}, {})]),
    (
        StringCodec(),
        [("append", {"Value": "a"}, {"Value": ""}), ("get", {"Value": ""}, {"Value": "a"})],
    ),
    (SetCodec(), [("add", {"Value": 1}, {}), ("remove", {"Value": 1}, {"Found": True})]),
    (QueueCodec(), [("enqueue", {"Value": 1}, {}), ("dequeue", {}, {"Value": 1, "Ok": True})]),
    (VersionedRegisterCodec(), [("put", {"Value": "a", "Version": 0}, {"Err": "OK"})]),
]


def jepsens(calls: Sequence[Call]) -> list[dict[str, Any]]:
    return [
        {"process": 0, "type": kind, "f": f, "value": value, "index": 0, "node": "n1"}
        for f, given, output in calls
        for kind, value in (("invoke", given), ("ok", output))
    ]


def porcupines(calls: Sequence[tuple[Any, Any, Any]]) -> list[dict[str, Any]]:
    return [
        {"Call": 2 * at, "Return": 2 * at + 1, "Input": {"Op": f, **given}, "Output": output}
        for at, (f, given, output) in enumerate(calls)
    ]


def surprises(value: Any) -> Iterator[Any]:
    """Yield copies of ``value``, each with an unknown field or an unexpected value somewhere."""
    yield from ("surprise", 7.5, {"surprise": 7})
    if isinstance(value, dict):
        yield {**value, "surprise": 7}
        for name in value.keys() - {"type"}:
            yield from ({**value, name: other} for other in surprises(value[name]))
    if isinstance(value, list):
        yield [*value, "surprise"]
        for at, item in enumerate(value):
            yield from ([*value[:at], other, *value[at + 1 :]] for other in surprises(item))


def in_columns(record: dict[str, Any]) -> str:
    """Write a line of Jepsen's logs; a further field becomes a further value."""
    values = (to_edn(record[name]) for name in ("value", "surprise") if name in record)
    return f"0\t:{record['type']}\t:{record['f']}\t{' '.join(values)}"


WRITERS: dict[str, Callable[[Any], str]] = {
    "history.json": json.dumps,
    "history.edn": lambda record: to_edn(record).replace('"process"', ":process"),
    "history.txt": in_columns,
    "jepsen.log": lambda record: (
        f"INFO [2026-03-02 10:11:12,355] jepsen.print: {in_columns(record)}"
    ),
    "porcupine.log": lambda record: f"INFO  jepsen.util - {in_columns(record)}",
    "page.html": lambda record: f"<html>Porcupine\nconst data = {json.dumps(record)}",
    "isolation.txt": lambda parts: f"{parts[0]}({','.join(map(str, parts[1:]))})",
}
JEPSENS_FILES = ("history.json", "history.edn", "history.txt", "jepsen.log", "porcupine.log")


def understood(path: Path, codec: Codec, records: Sequence[Any]) -> object:
    """Return all that the checkers and the user get from a file."""
    path.write_text("".join(f"{WRITERS[path.name](record)}\n" for record in records))
    try:
        reading = read_history(path, codec)
    except MalformedHistory as error:
        return error
    return [(op.call, op.outcome) for op in reading.history.ops], reading.left_out


@pytest.mark.deep
@pytest.mark.parametrize(
    ("name", "codec", "records"),
    [
        *((name, codec, jepsens(calls)) for codec, calls in JEPSENS for name in JEPSENS_FILES),
        *(("history.json", codec, porcupines(calls)) for codec, calls in PORCUPINES),
    ],
)
def test_no_surprise_goes_unnoticed(
    name: str, codec: Codec, records: list[dict[str, Any]], tmp_path: Path
) -> None:
    usual = understood(tmp_path / name, codec, records)
    assert isinstance(usual, tuple)
    assert usual[1] == (), "an ordinary file makes no noise"
    unnoticed = []
    for at, record in enumerate(records):
        fields = record.keys() & {"value", "Input", "Output"}
        changes = [{field: other} for field in fields for other in surprises(record[field])]
        for change in [{"surprise": 7}, *changes]:
            changed = [*records[:at], {**record, **change}, *records[at + 1 :]]
            if understood(tmp_path / name, codec, changed) == usual:
                unnoticed.append(changed[at])
    assert not unnoticed, "\n".join(map(str, unnoticed))


@pytest.mark.parametrize("name", ["history.txt", "jepsen.log", "porcupine.log"])
def test_a_line_of_an_unknown_type_is_noticed(name: str, tmp_path: Path) -> None:
    records = jepsens([("write", 1, 1)])
    usual = understood(tmp_path / name, RegisterCodec(), records)
    records.append({**records[-1], "type": "surprise"})
    assert understood(tmp_path / name, RegisterCodec(), records) != usual


def journal(call: dict[str, Any], *values: Any) -> list[dict[str, Any]]:
    where = {"time": 1, "op": 0, "process": 0}
    return [
        {"event": "opened"},
        {"event": "invoked", **where, "call": call},
        {"event": "completed", **where, "outcome": {"type": "ok", "values": list(values)}},
    ]


def page(*texts: str) -> list[dict[str, Any]]:
    history = [
        {"ClientId": 0, "Start": 2 * at, "End": 2 * at + 1, "Description": text}
        for at, text in enumerate(texts)
    ]
    return [{"Partitions": [{"History": history}]}]


def etcd(requested: dict[str, Any], output: dict[str, Any]) -> dict[str, Any]:
    return {"ClientId": 0, "Input": requested, "Call": 1, "Output": output, "Return": 2}


READ = {"f": "read", "key": "x"}
PAIR = {"Key": "x", "Value": {"Value": "a"}}
ETCD = [
    etcd(
        {"Type": "txn", "Txn": {"OperationsOnSuccess": [{"Type": "put-operation", "Put": PAIR}]}},
        {"Txn": {"Failure": False, "Results": [{}]}},
    ),
    etcd({"Type": "range", "Range": {"Start": "y"}}, {"Range": {"KVs": [PAIR]}}) | {"ClientId": 1},
]
DBCOP = [
    {"events": [{"Write": {"variable": 1, "version": 2}}, ["r", 1, 2]], "committed": True},
    {"events": [{"write": False, "variable": 1, "value": 2, "success": True}], "success": True},
]


@pytest.mark.parametrize(
    ("name", "codec", "records"),
    [
        ("history.json", RegisterCodec(), journal(READ, 1)),
        ("history.json", RegisterCodec(), journal({"f": "write", "key": "x", "value": 1})),
        ("history.json", LIST_TXNS, journal({"f": "txn", "key": "", "micro": [READ]}, [1])),
        ("history.json", REGISTER_TXNS, ETCD),
        ("history.json", REGISTER_TXNS, [{"data": [DBCOP]}]),
        ("isolation.txt", REGISTER_TXNS, [["w", 1, 2, 0, 0], ["r", 1, 2, 1, 1]]),
        ("page.html", RegisterCodec(), page("put('x', 'a')", "get('x') -> 'a'")),
    ],
)  # fmt: skip
def test_no_surprise_anywhere_in_a_record_goes_unnoticed(
    name: str, codec: Codec, records: list[Any], tmp_path: Path
) -> None:
    usual = understood(tmp_path / name, codec, records)
    assert isinstance(usual, tuple)
    assert usual[1] == (), "an ordinary file makes no noise"
    unnoticed = [
        other
        for at, record in enumerate(records)
        for other in (surprises(record) if name != "isolation.txt" else steps_like(record))
        if understood(tmp_path / name, codec, [*records[:at], other, *records[at + 1 :]]) == usual
    ]
    assert not unnoticed, "\n".join(map(str, unnoticed))


def steps_like(step: list[Any]) -> Iterator[list[Any]]:
    return (other for other in surprises(step) if isinstance(other, list))


@pytest.mark.parametrize(
    ("codec", "text"),
    [
        (RegisterCodec(), "get('x'$) -> 'a'$"),
        (RegisterCodec(), "put('x', 'a'$) -> $OK"),
        (RegisterCodec(), "cas('x', 'a', 'b'$) -> $true"),
        (VersionedRegisterCodec(), "get('x'$) -> ('a', '1', 'OK'$)"),
        (VersionedRegisterCodec(), "put('x', 'a', '0'$) -> ($'OK')"),
        (QueueCodec(), "dequeue() -> $'a'"),
    ],
)
def test_no_surprise_in_a_description_goes_unnoticed(
    codec: Codec, text: str, tmp_path: Path
) -> None:
    # A further item appears at each "$" in turn.
    path = tmp_path / "page.html"
    usual = understood(path, codec, page(text.replace("$", "")))
    assert isinstance(usual, tuple)
    for at in (at for at, letter in enumerate(text) if letter == "$"):
        item = ", 'surprise'" if text[at - 1] == "'" else "'surprise', "
        changed = (text[:at] + item + text[at:]).replace("$", "")
        assert understood(path, codec, page(changed)) != usual, changed


def verdict_of(path: Path, requested: str, **rename: str) -> str:
    """Check a file by "MODEL", or by "--workload NAME [INITIAL [OPTION]]"."""
    name, *rest = requested.split()
    options = CheckOptions(model=name)
    if name == "--workload":
        initial = rest[1] if rest[1:] else None
        options = CheckOptions(workload=rest[0], initial=initial, options=tuple(rest[2:]))
    elif rest:
        options = CheckOptions(model=name, consistency_models=(rest[0],))
    spec = check_spec_of(options)
    try:
        history = spec.add_initial_state(read_history(path, spec.codec, rename=rename).history)
    except MalformedHistory:
        return "refused"
    return verdict_name(
        combine(run_checker(checker, history, Budget()) for checker in spec.checkers)
    )


OWED = "transfer {:from 0 :to 1 :amount 4} -> nil"


@pytest.mark.parametrize(
    ("requested", "calls", "valid", "invalid"),
    [
        ("register", "write nil -> 5; read nil -> _", "5", "6"),
        ("register", "write 4 -> 5; read nil -> _", "5", "6"),
        ("register", "write nil -> 5; write nil ?; read nil -> 6; read nil -> _", "6", "7"),
        ("register", "write [0 [nil 3]] -> [0 [1 3]]; read [0 nil] -> [0 _]", "[1 3]", "[2 3]"),
        ("register", "write 1 -> 1; swap 2 -> _; read nil -> 2", "1", "2"),
        ("register", "write 1 -> 1; write 2 -> false; read nil -> _", "1", "2"),
        ("register", "write #{1 2} -> #{2 1}; read nil -> _", "#{2 1}", "#{2}"),
        ("register", 'write [1 5] -> nil; write ["1" 6] -> nil; read [1 nil] -> [1 _]', "5", "6"),
        ("register", "write [7 1] -> nil; read 7 -> 1; delete 7 -> 7; read 7 -> _", "nil", "1"),
        ("register", "write 1 -> 1; read nil -> 1; delete nil -> _", "true", "false"),
        ("register", "read nil -> :not-found; write 1 -> 1; read nil -> _", "1", ":not-found"),
        (
            "key-value-store",
            "txn [[:w 1 5] [:r 1]] -> [[:w 1 5] [:r 1 5]]; txn [[:delete 1]] -> nil;"
            " txn [[:r 1]] -> [[:r 1 _]]",
            "nil",
            "5",
        ),
        ("cas-register", "write 1 -> 1; cas [_ 3] -> false; read nil -> 1", "2", "1"),
        ("cas-register sequential", "write 1 -> 1; cas [_ 3] -> false; read nil -> 1", "2", "1"),
        ("cas-register", "write [:a 1] -> nil; cas [:a _ 3] -> [:a false]", "2", "1"),
        ("cas-register", "write 1 -> 1; write 2 ?; cas [1 3] -> false; read nil -> _", "2", "1"),
        ("kv", 'put "a" -> nil; get nil -> "a"; delete nil -> nil; get nil -> _', '""', '"a"'),
        ("queue", "offer 1 -> false; offer 2 -> true; poll nil -> _", "2", "1"),
        ("queue", "push 1 -> 1; push 2 -> 2; push 3 -> 3; drain nil ?; poll nil -> _", "3", "4"),
        ("mutex", "acquire nil -> true; acquire nil -> _", "false", "true"),
        ("set", "add 1 -> 1; add 2 -> false; remove 3 -> 3; read nil -> _", "#{1}", "#{1 2}"),
        ("set", "add 1 -> 1; contains 1 -> true; remove 1 -> 1; contains 1 -> _", "false", "true"),
        ("set", "add [0 1] -> nil; read [0 nil] -> _", "[0 [1]]", "[1]"),
        ("counter", "add 1.0 -> 1; read nil -> 1; read nil -> _", "1.0", "1.5"),
        ("counter", "add 1 -> 1; read nil -> 1; read nil -> _", '"1"', '"7"'),
        ("--workload g-counter", "add 1 -> 1; read nil -> _, :final? true", "1", "nil"),
        (
            "--workload sequential",
            "write 1 -> 1; read 1 -> [1 _]",
            '["1_1" "1_0"]',
            '["9_1" "1_0"]',
        ),
        ("list-append", "append 1 -> 1; read nil -> [1]; read nil -> _", "[1]", "nil"),
        ("--workload set-full", "add 1 -> 1; read nil -> #{1}; read nil -> _", "#{1}", "nil"),
        ("--workload bank", f"read nil -> [5 5]; {OWED}; read nil -> _", "[[0 1] [1 9]]", "[1 5]"),
        ("--workload bank", "read nil -> {0 5, 1 5}; read nil -> _", "[5 5]", "nil"),
        ("--workload bank 2 funds=borrowed", f"{OWED}; read nil -> _", "[-2 6]", "[-4 4]"),
        (
            "--workload bank unknown funds=borrowed",
            f"read nil -> [2 2]; {OWED}; read nil -> _",
            "[-2 6]",
            "[-2 7]",
        ),
        (
            "--workload total-queue",
            "enqueue 1 -> 1; enqueue 2 -> 2; enqueue 3 -> 3; drain nil _; drain nil -> [3]",
            "?",
            "-> []",
        ),
        (
            "--workload append",
            "txn [0 [[:append 1 7]]] -> nil; txn [0 [[:r 1 nil]]] -> [0 [[:r 1 [7]]]];"
            " txn [1 [[:r 1 nil]]] -> [1 [[:r 1 _]]]",
            "nil",
            "[7]",
        ),
        (
            "--workload wr",
            'txn [[:w 1 nil] [:w "1" 6]] -> [[:w 1 5] [:w "1" 6]]; txn [[:r 1 nil]] -> [[:r 1 _]]',
            "5",
            "6",
        ),
    ],
)  # fmt: skip
def test_a_value_decides(
    requested: str, calls: str, valid: str, invalid: str, tmp_path: Path
) -> None:
    # One process makes ``calls``, with ``valid`` or ``invalid`` at the "_"; "?" is a time-out.
    path = tmp_path / "history.edn"
    for expected, value in (("valid", valid), ("invalid", invalid)):
        path.write_text(as_jepsen_history(calls.replace("_", value)))
        assert verdict_of(path, requested) == expected


def as_jepsen_history(calls: str) -> str:
    lines = []
    for call in calls.split("; "):
        requested, _, output = call.removesuffix(" ?").partition(" -> ")
        f, given = requested.split(" ", 1)
        for kind, value in (("invoke", given), ("ok", output) if output else ("info", given)):
            lines.append(f"{{:process 0, :type :{kind}, :f :{f}, :value {value}}}")
    return "\n".join(lines)


@pytest.mark.parametrize(
    ("requested", "calls"),
    [
        ("register", "write 1 -> 1; write 2 -> 1"),
        ("register", "write [:a 1] -> [:b 1]"),
        ("cas-register", "cas [1 2] -> 7"),
        ("list-append", "read nil -> #{1 2}"),
        ("--workload append", "txn [0 [[:append 1 7]]] -> [1 [[:append 1 7]]]"),
    ],
)
def test_an_answer_with_two_meanings_is_refused(requested: str, calls: str, tmp_path: Path) -> None:
    (path := tmp_path / "history.edn").write_text(as_jepsen_history(calls))
    assert verdict_of(path, requested) == "refused"


@pytest.mark.parametrize(("expected", "seen"), [("valid", 1), ("invalid", 2)])
def test_a_clients_order_bounds_a_growing_number(expected: str, seen: int, tmp_path: Path) -> None:
    # Completions without times all happen at one instant.
    lines = as_jepsen_history(f"inc 1 -> 1; read nil -> 1; read nil -> {seen}; inc 1 -> 1")
    (path := tmp_path / "history.edn").write_text("\n".join(lines.splitlines()[1::2]))
    assert verdict_of(path, "--workload monotonic") == expected


PUT: Call = ("put", {"Value": "a"}, {})
GET: Call = ("get", {}, {"Value": "a"})
SWAP: Call = ("put", {"Value": "b"}, {"Value": "a"})
ADD = ("add", {"Value": 1}, {"Ok": True})


@pytest.mark.parametrize(
    ("requested", "before", "call", "valid", "invalid"),
    [
        ("cas-register", [PUT], ("cas", {"Old": "b", "New": "c"}), {"Ok": False}, {"Ok": True}),
        ("cas-register", [PUT], ("cas", {"Old": "a", "New": "c"}), True, {"Swapped": False}),
        ("cas-register", [PUT], ("cas", {"Old": "a", "New": "c"}), True, {"Err": "ErrMismatch"}),
        ("register", [PUT, GET], ("get", {}), {"Value": "a"}, {"Value": "", "Ok": False}),
        ("register", [PUT, GET], ("get", {}), {"Err": "timeout"}, {"Err": "key not found"}),
        ("register", [PUT, GET], ("delete", {}), {"Found": True}, {"Found": False}),
        ("register", [PUT, GET, ("delete", {}, {})], ("delete", {}), False, {"Found": True}),
        ("register", [PUT], ("put", {"Value": "b"}), {"Previous": "a"}, {"Previous": None}),
        ("register", [PUT, SWAP], ("put", {"Value": "c"}), {"Value": "b"}, {"Value": "a"}),
        ("kv", [PUT], (3, {"Value": "b"}), {"Value": "a"}, {"Value": "ab"}),
        ("kv", [PUT, GET], ("append", {"Value": "b"}), {"Value": "ab"}, {"Value": "c"}),
        ("queue", [("push", {"Value": 1}, {})], ("pop", {}), 1, {"Value": 0, "Ok": False}),
        ("set", [ADD, ("contains", {"Value": 1}, True)], ("add", {"Value": 2}), True, False),
    ],
)  # fmt: skip
def test_an_output_of_porcupine_decides(  # noqa: PLR0917  One for each column.
    requested: str,
    before: list[Call],
    call: tuple[Any, Any],
    valid: Any,
    invalid: Any,
    tmp_path: Path,
) -> None:
    path = tmp_path / "operations.json"
    for expected, output in (("valid", valid), ("invalid", invalid)):
        path.write_text(json.dumps(porcupines([*before, (*call, output)])))
        assert verdict_of(path, requested) == expected


@pytest.mark.parametrize("call", [("get", {}, {"Data": "a"}), ("put", {"Data": "a"}, {})])
def test_a_value_under_an_unknown_name_is_not_taken_as_nil(call: Call, tmp_path: Path) -> None:
    (path := tmp_path / "operations.json").write_text(json.dumps(porcupines([PUT, GET, call])))
    assert verdict_of(path, "register") == "refused"


@pytest.mark.parametrize("rename", [{"0": "put", "1": "get"}, {"get": "put", "put": "get"}])
def test_op_codes_are_renamed_before_they_are_read(rename: dict[str, str], tmp_path: Path) -> None:
    path = tmp_path / "operations.json"
    for expected, seen in (("valid", "a"), ("invalid", "b")):
        calls = [(0, {"Value": "a"}, {"Value": ""}), (1, {"Value": ""}, {"Value": seen})]
        path.write_text(json.dumps(porcupines(calls)))
        assert verdict_of(path, "kv", **rename) == expected


@pytest.mark.deep
@pytest.mark.parametrize(("expected", "old"), [("valid", -1), ("invalid", 599)])
def test_a_refused_cas_counts_in_a_long_history(expected: str, old: int, tmp_path: Path) -> None:
    # Long histories go to the algorithms for registers, which cannot check such an answer.
    calls: list[Call] = [("put", {"Value": value}, {}) for value in range(600)]
    calls += [("cas", {"Old": old, "New": 0}, False), ("get", {}, 599)]
    (path := tmp_path / "operations.json").write_text(json.dumps(porcupines(calls)))
    assert verdict_of(path, "cas-register") == expected
