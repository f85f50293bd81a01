"""Every node that clients ever called must answer one of the final calls."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.liveness.final_answers import FinalAnswersChecker, check_final_calls
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.calls.call import Failed
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.journals import at, journal


@pytest.mark.parametrize(
    ("node", "calls", "verdict"), [("", 150, Valid), ("", 80, Invalid), ("n2", 150, Invalid)]
)
def test_a_failed_connect_is_no_silent_node(node: str, calls: int, verdict: type) -> None:
    _, history = journal([], lambda _: (node, 0, Failed("no connection")))
    history = replace(history, ops=history.ops[:calls], last_reads_from=at(5))
    assert type(FinalAnswersChecker().check(history, Mock())) is verdict


def test_if_no_final_call_reaches_a_node_the_system_is_accused() -> None:
    _, history = journal([], lambda _: ("", 0, Failed("no connection")))
    history = replace(history, ops=history.ops[:80], last_reads_from=at(5))
    verdict = FinalAnswersChecker().check(history, Mock())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].explanation.startswith("the system did not answer its final read")


def test_a_node_that_got_no_final_call_is_not_accused() -> None:
    _, history = journal([], lambda _: ("n2", 0, Failed("no")))  # The last call to n2 is at 9 s.
    verdict = FinalAnswersChecker().check(replace(history, last_reads_from=at(10)), Mock())
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail == "no final read was made at n2"


def test_a_call_at_the_very_start_of_the_final_reads_is_one_of_them() -> None:
    _, history = journal([])
    history = replace(history, ops=history.ops[:1], last_reads_from=history.ops[0].invoked)
    assert isinstance(FinalAnswersChecker().check(history, Mock()), Valid)


@pytest.mark.parametrize(
    ("finals", "problem"),
    [
        ("read x: failed| read y -> 1", "no node answered the final read x"),
        ("read x: failed| read x -> 1", ""),
        ("read unused: failed| read x -> 1", ""),
        ("txn { read x; read y }: failed| txn { read x } -> 1| txn { read y } -> 1", ""),
        ("dequeue q -> 1| dequeue q: failed", ""),
        ("enqueue q 2| dequeue q -> 1| dequeue q: failed", "never found q empty"),
        ("dequeue q: failed| dequeue q: nothing", ""),
    ],
)
def test_a_final_call_that_no_node_answers_may_hide_a_loss(finals: str, problem: str) -> None:
    calls = ["write x 1", "write y 1", "enqueue q 1", *finals.split("| ")]
    history = parse_history("\n".join(f"0: {call} [{at}, {at}]" for at, call in enumerate(calls)))
    verdict = check_final_calls(replace(history, last_reads_from=Nanos(3)), ())
    assert bool(verdict) == bool(problem)
    assert problem in str(verdict)
