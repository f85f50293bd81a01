"""Which answers show that the system has moved on after a fault."""

from __future__ import annotations

import pytest

from hearsay.driver.faults.service import ProgressTracker
from hearsay.histories.calls.call import Call, Failed, Ok, Outcome, Read, Write

READ, WRITE = Read("k"), Write("k", 1)


def record(tracker: ProgressTracker, op: int, call: Call, outcome: Outcome) -> None:
    tracker.record_call(op, call, outcome, node="n1", deposed={"n0"}, now_ns=op)


@pytest.mark.parametrize(
    ("call", "outcome", "has_moved_on"),
    [(WRITE, Ok(), False), (WRITE, Failed("no"), True), (READ, Ok(1), True)],
)
def test_a_read_ends_a_failover_only_if_no_write_has_ever_succeeded(
    call: Call, outcome: Outcome, *, has_moved_on: bool
) -> None:
    tracker = ProgressTracker()
    record(tracker, 0, call, outcome)
    tracker.record_step(next_op=1, now_ns=1)
    record(tracker, 1, READ, Ok(1))
    assert tracker.has_moved_on == has_moved_on


def test_the_answer_to_a_call_from_before_the_fault_is_no_progress() -> None:
    tracker = ProgressTracker()
    tracker.record_step(next_op=1, now_ns=1)
    record(tracker, 0, WRITE, Ok())
    assert not tracker.has_moved_on
