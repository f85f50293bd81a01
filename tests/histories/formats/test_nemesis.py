"""The operations of Jepsen's nemesis are read as faults, with their start and end times."""

from __future__ import annotations

import pytest

from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.nemesis_entries import faults_of
from hearsay.histories.formats.times import times_of

Line = tuple[int, str, Data]


def clients(*, are_timed: bool = True) -> list[HistoryEntry]:
    """Return the history entries of one client: an invocation or a completion every 10 ns."""
    return [
        HistoryEntry(
            number=10 * position,
            process=0,
            type="ok" if position % 2 else "invoke",
            f="read",
            time=10 * position if are_timed else None,
        )
        for position in range(10)
    ]


def faults(*lines: Line, are_timed: bool = True) -> list[tuple[str, int, int]]:
    """Return (kind, start, end) for each fault in the nemesis's history entries ``lines``."""
    nemesis = [
        HistoryEntry(number=time, process=-1, type="info", f=f, value=value, time=time)
        for time, f, value in lines
    ]
    entries = clients(are_timed=are_timed)
    found = faults_of(nemesis, entries, times_of(entries))
    return [(fault.kind, fault.began, fault.ended) for fault in found]


@pytest.mark.parametrize(
    ("start", "stop", "kind"),
    [
        ("start", "stop", "nemesis"),
        ("start-partition", "stop-partition", "partition"),
        ("kill", "start", "kill"),
        ("pause", "resume", "pause"),
        ("bump-clock", "reset-clock", "clock:bump"),
    ],
)
def test_a_fault_holds_until_it_is_undone(start: str, stop: str, kind: str) -> None:
    lines = ((11, start, None), (13, start, "n1"), (41, stop, None), (45, stop, "well again"))
    assert faults(*lines) == [(kind, 11, 45)]
    assert faults(*lines, (61, start, None), (71, stop, None)) == [(kind, 11, 45), (kind, 61, 71)]


def test_the_stop_at_the_end_of_a_test_does_not_prolong_a_fault_that_has_ended() -> None:
    lines = ((11, "start", None), (13, "start", None), (21, "stop", None), (23, "stop", None))
    assert faults(*lines, (71, "stop", None), (73, "stop", None)) == [("nemesis", 11, 23)]


def test_faults_may_overlap() -> None:
    lines = ((11, "kill", None), (21, "start-partition", None), (31, "start", None))
    assert faults(*lines, (51, "stop-partition", None)) == [("kill", 11, 31), ("partition", 21, 51)]


def test_fault_that_nothing_undoes_holds_to_the_end_unless_it_was_done_at_once() -> None:
    assert faults((11, "kill", None), (13, "kill", "n1")) == [("kill", 11, 90)]
    assert faults((11, "truncate", None), (13, "truncate", "n1")) == [("truncate", 11, 13)]


def test_without_times_the_order_of_the_file_shows() -> None:
    lines = ((11, "start", None), (41, "stop", None))
    assert faults(*lines, are_timed=False) == [("nemesis", 2, 5)]


def test_nodes_and_words_are_those_of_the_nemesis() -> None:
    entry = HistoryEntry(
        number=5, process=-1, type="info", f="kill", value={"n1": "killed", "n2": "killed"}
    )
    undone = HistoryEntry(number=15, process=-1, type="info", f="start", value="all started")
    entries = clients()
    (fault,) = faults_of([entry, undone], entries, times_of(entries))
    assert fault.nodes == ("n1", "n2")
    assert (fault.detail, fault.evidence) == ("n1=killed n2=killed", "all started")
