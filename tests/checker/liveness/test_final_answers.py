"""Every node that clients ever called must answer one of the final calls."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from hearsay.checker.liveness.final_answers import FinalAnswersChecker
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.calls.call import Failed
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
