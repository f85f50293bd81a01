"""The time in which faults are in force is counted once, and only while the workload runs."""

from __future__ import annotations

from benchmarks.campaign_shares import fault_seconds
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, Note


def fault(number: int, began_s: int, ended_s: int) -> list[Event]:
    return [
        FaultBegan(time=Nanos(began_s * SECOND), fault=number, kind="kill", nodes=(), detail=""),
        FaultEnded(time=Nanos(ended_s * SECOND), fault=number, evidence=""),
    ]


def test_overlaps_and_the_time_after_the_main_phase_are_left_out() -> None:
    marks = [Note(time=Nanos(second * SECOND), text="", topic="main-phase") for second in (1, 10)]
    assert fault_seconds([*marks, *fault(0, 2, 5), *fault(1, 3, 4), *fault(2, 8, 15)]) == 5
    assert fault_seconds(marks) == 0
