"""What clients make of a node's answers, and how the answers are then checked."""

from __future__ import annotations

import json
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.analysis.checker_choice.requested_checkers import checkers_of
from hearsay.base.units import Nanos
from hearsay.checker.inconclusive.answers import MalformedAnswer, check_answers
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, combine
from hearsay.histories.calls.call import (
    Add,
    Append,
    Call,
    Code,
    GenerateId,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Txn,
    Write,
)
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.options.parsing import parse_options
from hearsay.options.workload_file import workload_of
from hearsay.planning.defaults import with_defaults
from hearsay.system_under_test.databases.maelstrom import Client, Maelstrom
from hearsay.system_under_test.interface.maelstrom_client import AnswerBody
from hearsay.worlds.live.plan import resolve

READ = Read("k0")
ECHO = Txn("k0", (Write("k0", "Please echo 1"), READ))
WRITES = Txn("", (Write("k0", 1), READ))
APPENDS = Txn("", (Append("k0", 1), READ))


class Answered(Client):
    """A client whose node always answers with ``body``, by default of the right type."""

    def __init__(self, workload: str, body: dict[str, Any]) -> None:
        self.workload, self.body = workload, body

    def ask(self, kind: str, **fields: object) -> AnswerBody:
        del fields
        return AnswerBody({"type": f"{kind}_ok", **self.body}, "n0", kind)


@pytest.mark.parametrize(
    ("workload", "call", "body", "why"),
    [
        ("broadcast", Add("k0", 1), {"type": "add_ok"}, "its type is not 'broadcast_ok'"),
        ("broadcast", READ, {"value": [1]}, "it lacks the field 'messages'"),
        ("broadcast", READ, {"messages": ["1"]}, "its field 'messages' is wrong"),
        ("set-full", READ, {"value": {}}, "its field 'value' is wrong"),
        ("counter", READ, {"value": None}, "its field 'value' is wrong"),
        ("counter", READ, {"value": 1.0}, "its field 'value' is wrong"),
        ("cas-register", READ, {"value": True}, "its field 'value' is wrong"),
        ("echo", ECHO, {"echo": ["Please echo 1"]}, "its field 'echo' is wrong"),
        ("echo", ECHO, {"echo": "1"}, "the payload was"),
        ("wr", WRITES, {"txn": [["r", 0, 1]]}, "the steps were"),
        ("wr", WRITES, {"txn": [["w", 0, None], ["r", 0, 1]]}, "the steps were"),
        ("wr", WRITES, {"txn": [["w", 0, 1], ["r", 1, 1]]}, "the steps were"),
        ("wr", WRITES, {"txn": [["w", 0, 1], ["r", 0, [1]]]}, "its field 'txn' is wrong"),
        ("append", APPENDS, {"txn": [["append", 0, 1], ["r", 0, 1]]}, "a read must return a list"),
    ],
)
def test_a_malformed_answer_is_quoted_with_its_flaw(
    workload: str, call: Call, body: dict[str, Any], why: str
) -> None:
    with pytest.raises(MalformedAnswer, match=f"n0 answered .* with {{.*}}, but {why}"):
        Answered(workload, body).call(call)


@pytest.mark.parametrize(
    ("workload", "call", "body", "value"),
    [
        ("broadcast", READ, {"messages": None}, ()),  # As Go writes an empty slice.
        ("set-full", READ, {"value": [2, 1]}, (1, 2)),
        ("wr", WRITES, {"txn": [["w", 0, 1], ["r", 0, None]]}, None),
        ("append", APPENDS, {"txn": [["append", 0, 1], ["r", 0, [1]]]}, [1]),
    ],
)
def test_a_proper_answer_is_taken(
    workload: str, call: Call, body: dict[str, Any], value: Any
) -> None:
    assert Answered(workload, body).call(call) == Ok(value)


def test_any_json_is_an_identifier() -> None:
    def sampled(text: str) -> Outcome:
        return Answered("unique-ids", {"id": json.loads(text)}).call(GenerateId("ids"))

    texts = ["1", "1.0", "true", '"1"', '"true"', "[1]", '"[1]"', "null", '""', "{}", str(2**70)]
    assert len(set(map(sampled, texts))) == len(texts)
    assert sampled('{"a": 1, "b": 2}') == sampled('{"b": 2, "a": 1}')


@pytest.mark.parametrize(("is_malformed", "kind"), [(True, Invalid), (False, Valid)])
def test_one_malformed_answer_makes_a_run_invalid(is_malformed: bool, kind: type) -> None:
    answered, other = parse_history("0: read x -> 1 [0, 1]\n0: read x: unknown (x) [2, ?]").ops
    other = replace(
        other, outcome=Indeterminate("x", code=Code.MALFORMED if is_malformed else None)
    )
    assert isinstance(check_answers(History((answered, other))), kind)


def options_of(workload: str, **typed: object) -> RunOptions:
    given = with_defaults({"system": "maelstrom", "workload": workload, **typed})
    return RunOptions(seed=1, **parse_options(given))


def found(options: RunOptions, text: str) -> set[str]:
    checkers = (
        checker
        for checker in checkers_of(options, workload_of(options))
        if checker.name != "vacuity"
    )
    history = parse_history(text.replace("&", "\n"))
    verdict = combine(checker.check(history, Budget()) for checker in checkers)
    assert not isinstance(verdict, Inconclusive), verdict
    return (
        {anomaly.kind for anomaly in verdict.anomalies} if isinstance(verdict, Invalid) else set()
    )


@pytest.mark.parametrize(
    ("text", "uncommitted", "committed"),
    [
        ("txn { write x 2; read x } -> 2 [2, 3]", "", ""),
        ("txn { read x } -> nil [2, 3] & 1: txn { read x } -> 1 [4, 5]", "", ""),
        ("txn { read x } -> 9 [2, 3]", "garbage-read", "garbage-read"),
        ("txn { write y 2; read y; read x } -> nil | 1 [2, 3]", *2 * ["own-write-missed"]),
        ("txn { read x; write x 2; read x } -> 1 | 1 [2, 3]", *2 * ["own-write-missed"]),
        ("txn { write y 1 }: failed (no) [2, 3] & 1: txn { read y } -> 1 [4, 5]", "", "G1a"),
        ("txn { write y 1; write y 2 }: ok [2, 3] & 1: txn { read y } -> 1 [4, 5]", "", "G1b"),
        (
            "txn { write y 1; read z } -> 1 [2, 5] & 2: txn { write z 1; read y } -> 1 [2, 5]",
            "",
            "G1c",
        ),
    ],
)
def test_totally_available_transactions_are_held_to_their_level(
    text: str, uncommitted: str, committed: str
) -> None:
    for level, kind in (("read-uncommitted", uncommitted), ("read-committed", committed)):
        options = options_of("txn-rw-register", consistency_model=level)
        assert found(options, f"0: txn {{ write x 1 }}: ok [0, 1] & 1: {text}") == {kind} - {""}


def test_a_list_must_have_its_transactions_own_append() -> None:
    options = options_of("txn-list-append", consistency_model="read-uncommitted")
    text = "0: txn {{ append x 1 }}: ok [0, 1] & 0: txn {{ append x 2; read x }} -> {} [2, 3]"
    assert found(options, text.format("[1]")) == {"own-write-missed"}
    assert not found(options, text.format("[1, 2]"))


@pytest.mark.parametrize(("last", "kind"), [(2, Invalid), (1, Valid)])
def test_nodes_must_share_some_write(last: int, kind: type) -> None:
    parsed = parse_history(f"""
        0: txn {{ write x 1 }}: ok [0, 1]
        1: txn {{ write x 2 }}: ok [0, 1]
        0: txn {{ read x }} -> 1 [8, 9]
        1: txn {{ read x }} -> {last} [8, 9]
    """)
    ops = tuple(replace_fields(op, node=f"n{op.process}") for op in parsed)
    checkers = resolve(options_of("txn-rw-register", consistency_model="read-committed")).checkers
    checker = next(checker for checker in checkers if checker.name == "replication")
    assert isinstance(checker.check(History(ops, last_reads_from=Nanos(8)), Budget()), kind)


def test_every_echo_must_be_answered() -> None:
    text = "0: txn { write e 1; read e } -> 1 [0, 1] & 0: txn { write e 2; read e }"
    assert found(options_of("echo"), f"{text}: unknown (no answer) [2, ?]") == {"no-echo"}
    assert not found(options_of("echo"), f"{text} -> 2 [2, 3]")


def test_nodes_are_not_requested_a_second_set() -> None:
    Maelstrom().for_run(options_of("g-set", option=["reads-percent=9"]))
    with pytest.raises(ValueError, match="leave out --option keys-active"):
        Maelstrom().for_run(options_of("g-set", option=["keys-active=2"]))
