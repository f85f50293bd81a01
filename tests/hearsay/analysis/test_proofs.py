"""A proof has the only source of a value, and the read that showed a loss."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.analysis.diagnosis.diagnosis import diagnose_by_faults
from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.by_workload.session_guarantees import SessionChecker
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.versioned_register import VersionedRegister
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.scenes import at

REGISTER_CHECKERS = (
    LinearizabilityChecker(CasRegister()),
    WeakerChecker(CasRegister(), Condition.REGULAR),
    WeakerChecker(CasRegister(), Condition.SEQUENTIAL),
)


def history_of(*calls: str) -> History:
    """Return a history with one call every ten seconds."""
    lines = (f"{n} at n0: {call} [{10 * n} s, {10 * n + 1} s]" for n, call in enumerate(calls))
    return parse_history("\n".join(lines))


def anomaly_of(checker: Checker, history: History) -> Anomaly:
    verdict = checker.check(history, Budget())
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0]


@pytest.mark.parametrize(
    ("checker", "write", "read"),
    [
        *((checker, "cas x 1 -> {}: saw nil", "read x -> 8") for checker in REGISTER_CHECKERS),
        *((checker, "write x {}: failed", "read x -> 8") for checker in REGISTER_CHECKERS),
        (LinearizabilityChecker(VersionedRegister()), "put x {} 3 -> false", "read x -> [8, 7]"),
        (SessionChecker(), "append x {}: failed", "read x -> [8]"),
    ],
)
def test_a_proof_has_the_failed_write_of_its_value_and_no_other(
    checker: Checker, write: str, read: str
) -> None:
    history = history_of(write.format(7), write.format(8), read)
    assert anomaly_of(checker, history).evidence == (1, 2)


@pytest.mark.parametrize("checker", REGISTER_CHECKERS)
def test_a_call_that_was_refused_after_the_read_is_not_its_source(checker: Checker) -> None:
    history = history_of("read x -> 8", "cas x 1 -> 8: saw nil")
    assert anomaly_of(checker, history).evidence == (0,)


@pytest.mark.parametrize(("kill_s", "is_named"), [(5, True), (15, True), (25, False)])
@pytest.mark.parametrize(
    ("checker", "calls"),
    [
        (TotalQueueChecker(), ("enqueue q 1", "dequeue q: nothing", "dequeue q: nothing")),
        (LogChecker(), ("txn x { append x 1 }", "txn x { append x 2 }", "read x -> [0, 2]")),
        (CounterChecker(), ("increment x 1", "increment x 1", "read x -> 1")),
    ],
)
def test_a_loss_is_shown_with_its_read_and_the_faults_before_that(
    checker: Checker, calls: tuple[str, ...], kill_s: int, *, is_named: bool
) -> None:
    history = replace(history_of(*calls), faults=(at(kill_s, "kill"),))
    anomaly = anomaly_of(checker, history)
    assert 2 in anomaly.evidence
    found = diagnose_by_faults(history, anomaly)
    assert ("kill" in " ".join((found.description, *found.candidates))) == is_named
