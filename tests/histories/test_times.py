"""Tests of how timestamps in other tools' histories are kept, corrected, or refused."""

from __future__ import annotations

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.form import Unreadable
from hearsay.histories.formats.times import SLACK_NS, times_of


def entries(*told: tuple[int, str, int | None]) -> list[HistoryEntry]:
    """Make a history entry from each (process, type, time) tuple."""
    return [
        HistoryEntry(number=at, process=process, type=kind, f="read", time=time)
        for at, (process, kind, time) in enumerate(told)
    ]


def test_times_that_agree_with_the_order_stay_as_they_are() -> None:
    # Equal times stay too: a call that begins just as another ends is concurrent with it.
    times = times_of(entries((0, "invoke", 5), (0, "ok", 5), (1, "invoke", 5), (1, "ok", 9)))
    assert (list(times.of), times.measured, times.note) == ([5, 5, 5, 9], True, "")


def test_times_off_a_wall_clock_begin_with_the_first_entry() -> None:
    now = 1_700_000_000 * 10**9
    assert list(times_of(entries((0, "invoke", now), (0, "ok", now + 7))).of) == [0, 7]
    assert list(times_of(entries((0, "invoke", -3), (0, "ok", 7))).of) == [0, 10]


@pytest.mark.parametrize(
    ("told", "note"),
    [
        ((None, None), "The file gives no times"),
        ((5, None), "Only 1 of 2 entries have a time"),
        ((5, 5), "All entries have the same time"),
    ],
)
def test_entries_are_numbered_where_times_tell_nothing(
    told: tuple[int | None, int | None], note: str
) -> None:
    times = times_of(entries((0, "invoke", told[0]), (0, "ok", told[1])))
    assert (list(times.of), times.measured) == ([0, 1], False)
    assert times.note.startswith(note)


def test_a_call_precedes_another_only_if_order_and_times_say_so() -> None:
    # The second line was written a moment late.
    began = entries((0, "invoke", 10), (0, "ok", 30), (1, "invoke", 20), (1, "ok", 40))
    times = times_of(began)
    assert (list(times.of), times.measured, times.note) == ([10, 30, 20, 40], True, "")
    late = entries((0, "invoke", 10), (1, "invoke", 30), (0, "ok", 20), (2, "invoke", 25))
    # By times alone, the call of process 0 would end before that of process 2 begins.
    assert list(times_of(late).of) == [10, 20, 30, 25]


def test_times_alone_count_where_lines_were_written_when_calls_had_ended() -> None:
    second = 10**9
    told = (0, "invoke", 0), (0, "ok", 9 * second), (1, "invoke", second), (1, "ok", 2 * second)
    times = times_of(entries(*told))
    assert list(times.of) == [time for *_, time in told]
    assert times.measured
    assert "2 timestamps are out of order by up to 8.000 s" in times.note


@pytest.mark.parametrize(
    ("told", "problem"),
    [
        (
            ((0, "invoke", 2 * SLACK_NS), (0, "ok", 5)),
            "process 0 got an answer before it made the call",
        ),
        (
            ((0, "invoke", 0), (0, "ok", 3 * SLACK_NS), (0, "invoke", 5)),
            "process 0 made a call before its previous call had ended",
        ),
        (((0, "invoke", 0), (0, "ok", 2**63)), "more than 292 years"),
    ],
)
def test_impossible_times_are_refused(told: tuple[tuple[int, str, int], ...], problem: str) -> None:
    with pytest.raises(Unreadable, match=problem) as caught:
        times_of(entries(*told))
    assert caught.value.entry.number == len(told) - 1
    assert caught.value.field == "time"


def test_a_process_that_goes_back_by_a_moment_is_mended() -> None:
    assert list(times_of(entries((0, "invoke", 10), (0, "ok", 7), (0, "invoke", 12))).of) == [
        *(10, 10, 12)
    ]


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 40)), min_size=1, max_size=14))
def test_mended_times_assert_no_order_that_the_given_ones_deny(
    steps: list[tuple[int, int]],
) -> None:
    # Each process alternates between invocation and completion, and its clock never goes back.
    clocks, calling = dict.fromkeys(range(4), 0), dict.fromkeys(range(4), False)
    told: list[tuple[int, str, int]] = []
    for process, later in steps:
        clocks[process] += later
        told.append((process, "ok" if calling[process] else "invoke", clocks[process]))
        calling[process] = not calling[process]
    listed = entries(*told)
    times = times_of(listed)
    if not times.measured:
        return
    for ended in (entry for entry in listed if entry.type == "ok"):
        for began in (entry for entry in listed if entry.type == "invoke"):
            if times.of[ended.number] < times.of[began.number]:
                assert told[ended.number][2] < told[began.number][2]
    for process in range(4):
        own = [times.of[entry.number] for entry in listed if entry.process == process]
        assert all(before <= after for before, after in pairwise(own))
