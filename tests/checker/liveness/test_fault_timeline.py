"""The times in which progress is expected, and those in which no fault disturbed the calls."""

from __future__ import annotations

import pytest

from hearsay.checker.liveness.fault_timeline import FaultTimeline, UndisturbedTimes
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import Completed, Invoked, Note
from hearsay.histories.op import FOREVER
from tests.checker.journals import NODES, REFUSED, at, fault, journal


@pytest.mark.parametrize(
    ("kind", "span", "is_checkable"),
    [
        ("kill", (1, 5), True),
        ("membership:transfer", (1, 5), True),
        ("slow", (1, 5), False),
        pytest.param("kill", (0, 15), True, id="the whole run"),
        pytest.param("kill", (-1, 5), False, id="before the run"),
        pytest.param("kill", (1, 16), False, id="after the run"),
    ],
)
def test_progress_is_expected_within_the_run_unless_a_fault_degrades_the_cluster(
    kind: str, span: tuple[int, int], *, is_checkable: bool
) -> None:
    events = [*fault(kind, "n0"), Note(time=at(15), text="the end")]
    assert FaultTimeline(events, NODES).is_checkable(at(span[0]), at(span[1])) == is_checkable


def test_nothing_is_undisturbed_before_a_fault_that_begins_with_the_run() -> None:
    events, _ = journal(fault("kill", "n0", span=(0.5, 10)))
    periods = UndisturbedTimes(events)
    assert periods.intervals == [(at(12), FOREVER)]
    assert not periods.cover(at(0), at(0.1))


@pytest.mark.parametrize(("calls_until_s", "recovered_s"), [(15, 12), (9, 40)])
def test_a_node_that_answers_no_more_is_a_standby_unless_all_are_silent(
    calls_until_s: int, recovered_s: int
) -> None:
    events, _ = journal(
        fault("kill", "n0", span=(8, 10)), lambda second: ("n0", 0, Ok() if second < 8 else REFUSED)
    )
    kept = [
        event
        for event in events
        if not isinstance(event, Invoked | Completed) or event.time < at(calls_until_s)
    ]
    assert UndisturbedTimes(kept).intervals[-1] == (at(recovered_s), FOREVER)


def test_the_time_until_shortly_before_a_fault_is_undisturbed() -> None:
    periods = UndisturbedTimes(fault("kill", "n0", span=(5, 10))[:1])  # It never ends.
    assert periods.intervals == [(0, at(4.5))]
    assert periods.cover(0, at(4.5))
    assert not periods.cover(0, at(4.5) + 1)


def test_a_recovery_lasts_until_the_last_node_answers_again() -> None:
    events, _ = journal(
        fault("kill", "n0", span=(2, 3)), lambda second: ("n2", 0, Ok()) if second == 4 else None
    )
    assert UndisturbedTimes(events).intervals[-1] == (at(9.001), FOREVER)
