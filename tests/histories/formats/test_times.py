"""Tests of how timestamps in other tools' histories are kept, corrected, or refused."""

from __future__ import annotations

from itertools import pairwise
from typing import cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Ok, Read
from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.times import JITTER_MAX_NS, times_of, unit_note
from hearsay.histories.history import History
from hearsay.histories.op import Op, ProcessId


def entries(*lines: tuple[int, str, Data]) -> list[HistoryEntry]:
    """Make a history entry from each (process, type, time) tuple."""
    return [
        HistoryEntry(number=at, process=process, type=kind, f="read", time=time)
        for at, (process, kind, time) in enumerate(lines)
    ]


def test_times_that_agree_with_the_order_stay_as_they_are() -> None:
    times = times_of(entries((0, "invoke", 5), (1, "invoke", 5), (0, "ok", 5), (1, "ok", 9)))
    assert (list(times.nanos), times.measured, times.notes) == ([5, 5, 5, 9], True, ())


def test_the_order_of_lines_decides_between_equal_times_if_it_means_anything() -> None:
    lines = entries((0, "invoke", 5), (0, "ok", 5), (1, "invoke", 5), (1, "ok", 9))
    assert list(times_of(lines).nanos) == [5, 5, 6, 9]
    assert list(times_of(lines, in_order=False).nanos) == [5, 5, 5, 9]


@pytest.mark.parametrize(
    ("began", "ended", "unit", "message"),
    [
        (1_766_700_000, 1_766_700_002, None, "s"),
        (1_766_700_000.25, 1_766_700_002.25, None, "s"),
        (1_766_700_000_000, 1_766_700_002_000, None, "ms"),
        (1_766_700_000_000.5, 1_766_700_002_000.5, None, "ms"),
        ("1766700000000000", "1766700002000000", None, "us"),
        (0.5, 2.5, None, "s"),
        (0, 2_000, "ms", ""),
        (1_766_700_000, 3_766_700_000, None, ""),  # Nanoseconds since a test began.
        ("2026-01-01T00:00:01.000000001Z", "2026-01-01 01:00:03,000000001+01:00", None, ""),
    ],
)
def test_times_in_any_unit_become_nanoseconds(
    began: Data, ended: Data, unit: str | None, message: str
) -> None:
    times = times_of(entries((0, "invoke", began), (0, "ok", ended)), unit=unit)
    assert [type(time) for time in times.nanos] == [int, int]
    assert times.nanos[1] - times.nanos[0] == 2 * SECOND
    assert times.notes == ((unit_note(message),) if message else ())


@pytest.mark.parametrize("count", [2, 600])
def test_float_seconds_in_memory_become_nanoseconds(count: int) -> None:
    ops = [
        Op(
            index=at,
            process=ProcessId(0),
            call=Read("x"),
            outcome=Ok(1),
            invoked=cast("Nanos", at / 1000),
            completed=cast("Nanos", (at + 0.5) / 1000),
        )
        for at in range(count)
    ]
    assert History(tuple(ops)).columns().completed[:2].tolist() == [500_000, 1_500_000]


def test_disorder_longer_than_the_calls_is_not_jitter_however_short() -> None:
    lines = (0, "invoke", 600), (0, "ok", 610), (1, "invoke", 0), (1, "ok", 10)
    times = times_of(entries(*lines))
    assert list(times.nanos) == [600, 610, 0, 10]
    assert "ordered by their times" in times.notes[0]


def test_an_unknown_outcome_needs_no_time() -> None:
    lines = (0, "invoke", 600), (0, "info", None), (1, "invoke", 0), (1, "ok", 10)
    assert list(times_of(entries(*lines)).nanos) == [600, 600, 0, 10]


def test_times_off_a_wall_clock_begin_with_the_first_entry() -> None:
    now = 1_700_000_000 * 10**9
    assert list(times_of(entries((0, "invoke", now), (0, "ok", now + 7))).nanos) == [0, 7]
    assert list(times_of(entries((0, "invoke", -3), (0, "ok", 7))).nanos) == [0, 10]


@pytest.mark.parametrize(
    ("given_times", "note"),
    [
        ((None, None), "The file gives no times"),
        ((5, None), "Only 1 of 2 entries have a time"),
        ((5, 5), "All entries have the same time"),
    ],
)
def test_entries_are_numbered_where_times_show_nothing(
    given_times: tuple[int | None, int | None], note: str
) -> None:
    times = times_of(entries((0, "invoke", given_times[0]), (0, "ok", given_times[1])))
    assert (list(times.nanos), times.measured) == ([0, 1], False)
    assert times.notes[0].startswith(note)


def test_a_call_precedes_another_only_if_order_and_times_say_so() -> None:
    # The second line was written a moment late.
    began = entries((0, "invoke", 10), (0, "ok", 30), (1, "invoke", 20), (1, "ok", 40))
    times = times_of(began)
    assert list(times.nanos) == [10, 30, 20, 40]
    assert "count as concurrent where times and file disagree" in times.notes[0]
    late = entries((0, "invoke", 10), (1, "invoke", 30), (0, "ok", 20), (2, "invoke", 25))
    # By times alone, the call of process 0 would end before that of process 2 begins.
    assert list(times_of(late).nanos) == [10, 20, 30, 25]


def test_times_alone_count_where_lines_were_written_when_calls_had_ended() -> None:
    second = 10**9
    lines = (0, "invoke", 0), (0, "ok", 9 * second), (1, "invoke", second), (1, "ok", 2 * second)
    times = times_of(entries(*lines))
    assert list(times.nanos) == [time for *_, time in lines]
    assert times.measured
    assert "2 times out of order, by up to 8.00 s" in times.notes[0]


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        (
            ((0, "invoke", 2 * JITTER_MAX_NS), (0, "ok", 5)),
            "process 0 got an answer before it made the call",
        ),
        (
            ((0, "invoke", 0), (0, "ok", 3 * JITTER_MAX_NS), (0, "invoke", 5)),
            "process 0 made a call before its previous call had ended",
        ),
        (((0, "invoke", 0), (0, "ok", 2**63)), "more than 292 years"),
        (((0, "invoke", 0), (0, "ok", 9), (1, "invoke", 900), (1, "ok", 5)), "895 ns earlier"),
        (((0, "invoke", 0), (0, "ok", "noon")), "must be a number, or a date"),
        (((0, "invoke", 0), (0, "ok", True)), "must be a number, or a date"),
        (((0, "invoke", 0), (0, "ok", float("nan"))), "must be a number, or a date"),
        (((0, "invoke", "2026-01-01T00:00:01Z"), (0, "ok", 5)), "another time is a date"),
        (((0, "invoke", "1 s"), (0, "ok", 5)), "another time is a number with a unit"),
        (((0, "invoke", "2026-01-01T00:00:01Z"), (0, "ok", "2026-01-01T00:00:02")), "a time zone"),
        (((0, "invoke", 1_766_700_000_123), (1, "invoke", 1_766_700_000)), "a date in ms"),
        (((0, "invoke", 1_766_700_000_123), (1, "invoke", 0)), "a date in ms"),
        (((0, "invoke", 10), (0, "ok", 7)), "got an answer before it made the call"),
        (((0, "invoke", 50), (0, "ok", 51), (1, "invoke", 0), (1, "ok", None)), "contradict"),
    ],
)
def test_impossible_times_are_refused(
    lines: tuple[tuple[int, str, Data], ...], problem: str
) -> None:
    with pytest.raises(CodecError, match=problem) as caught:
        times_of(entries(*lines))
    assert caught.value.entry.number == len(lines) - 1
    assert caught.value.field == "time"


def test_a_process_that_goes_back_by_a_moment_is_fixed() -> None:
    lines = (0, "invoke", 10), (0, "ok", 7), (0, "invoke", 12), (0, "ok", 20)
    assert list(times_of(entries(*lines)).nanos) == [10, 10, 12, 20]


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 40)), min_size=1, max_size=14))
def test_fixed_times_assert_no_order_that_the_given_ones_deny(
    steps: list[tuple[int, int]],
) -> None:
    # Each process alternates between invocation and completion, and its clock never goes back.
    clocks, calling = dict.fromkeys(range(4), 0), dict.fromkeys(range(4), False)
    lines: list[tuple[int, str, int]] = []
    for process, later in steps:
        clocks[process] += later
        lines.append((process, "ok" if calling[process] else "invoke", clocks[process]))
        calling[process] = not calling[process]
    listed = entries(*lines)
    times = times_of(listed)
    if not times.measured:
        return
    for ended in (entry for entry in listed if entry.type == "ok"):
        for began in (entry for entry in listed if entry.type == "invoke"):
            if times.nanos[ended.number] < times.nanos[began.number]:
                assert (lines[ended.number][2], ended.number) < (
                    lines[began.number][2],
                    began.number,
                )
    for process in range(4):
        own = [times.nanos[entry.number] for entry in listed if entry.process == process]
        assert all(before <= after for before, after in pairwise(own))
