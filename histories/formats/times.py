"""Find out when the calls in another tool's history began and ended, as far as the file shows.

The entries of a file come in some order, and usually have timestamps.  There are three cases:

1. Order and times agree.  The times are used, and where they are equal, the order of the entries.
2. They disagree by *jitter*, because threads write events a moment after measuring their times.
   Then a call counts as earlier than another only if neither order nor times deny it.
3. They disagree by more, because a call's invocation was written only after the call had ended, or
   because there were several writers. Then only the times count.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import accumulate, pairwise, starmap
from operator import eq, le
from statistics import median_low
from typing import Final

from msgspec import Struct

from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.syntax.timestamps import parse_date, parse_time
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import describe_duration, format_count_phrase
from hearsay.histories.time_units import TIME_UNITS, guess_unit, to_nanos

JITTER_MAX_NS: Final = 1_000_000
"""The most nanoseconds by which jitter puts a time out of order.

Disorder that is longer than the calls concerned is not jitter either, however short it is.
"""

_RAW_TIME_MAX: Final = FOREVER**2
"""This bound excludes infinity, NaN, and integers that are too large for a float."""

UNTIMED_NOTE: Final = "The file gives no times: events are numbered in file order, from 0."


class Times(Struct, frozen=True):
    """The time of each entry.

    Attributes:
        nanos: ``nanos[i]`` is the time of entry i, in nanoseconds; never negative.
        measured: True if the times come from the file. Otherwise they only give the order.
        notes: Sentences about how the times were read or changed.
        unit: The unit of the file's times; ``None`` if nothing shows it, and they are taken as ns.
    """

    nanos: Sequence[int]
    measured: bool
    notes: tuple[str, ...] = ()
    unit: str | None = None

    def elapsed_ns(self, since: HistoryEntry, until: HistoryEntry) -> int:
        """Return the nanoseconds between the file's times of two entries; 0 if they are unknown."""
        first, last = _raw_time(since), _raw_time(until)
        if not self.measured or first is None or last is None:
            return 0
        return round((last - first) * TIME_UNITS[self.unit or "ns"])


def times_of(
    entries: Sequence[HistoryEntry], *, in_order: bool = True, unit: str | None = None
) -> Times:
    """Return when the entries happened.

    Args:
        entries: In the order of the file.
        in_order: True if that order means anything; otherwise only the times do.
        unit: The unit of times that are numbers, a key of ``TIME_UNITS``; by default it is guessed.

    Raises:
        CodecError: A time is neither a number nor a date, a call ended before it began, its process
            called again before it ended, or neither times nor order show when all calls were made.
    """
    timed, raw_times = _timed_entries(entries)
    if not timed:
        return _by_position(entries, UNTIMED_NOTE)

    times_ns, unit, notes = _convert_to_nanos(timed, raw_times, unit)
    if len(timed) < len(entries):
        return _times_of_partly_timed_file(entries, timed, times_ns)

    if not _never_decrease(times_ns):
        times_ns, changes = _repair_order(entries, times_ns, in_order=in_order)
        notes += changes
    elif len(times_ns) > 1 and times_ns[0] == times_ns[-1]:
        note = "All entries have the same time: events are numbered in the order of the file."
        return _by_position(entries, note)
    elif in_order and _have_ties(times_ns):
        times_ns = _break_ties(entries, times_ns)
    return Times(times_ns, measured=True, notes=notes, unit=unit)


def _by_position(entries: Sequence[HistoryEntry], note: str) -> Times:
    return Times(range(len(entries)), measured=False, notes=(note,))


def _times_of_partly_timed_file(
    entries: Sequence[HistoryEntry], timed: Sequence[HistoryEntry], times_ns: Sequence[int]
) -> Times:
    """Go by the order of the file, which alone covers all entries; the times must agree with it."""
    share = f"{len(timed):,} of {len(entries):,} entries have a time"
    if _never_decrease(times_ns) or _is_jitter(timed, times_ns):
        note = f"Only {share}: events are numbered in the order of the file, from 0."
        return _by_position(entries, note)

    # Blame an "info" only if there is no other, since it usually needs no time.
    without_time = (entry for entry in entries if entry.time is None)
    untimed = min(without_time, key=lambda entry: entry.type == "info")
    problem = f"is missing: only {share}, and those contradict the order of the file"
    raise CodecError(problem, untimed, "time")


def _never_decrease(times: Sequence[int]) -> bool:
    return all(starmap(le, pairwise(times)))


def _have_ties(sorted_times: Sequence[int]) -> bool:
    return any(starmap(eq, pairwise(sorted_times)))


def unit_note(unit: str) -> str:
    """Return the sentence that tells the user which unit was assumed."""
    return f"The times are taken to be in {unit}; if they are not, add --time-unit."


def _timed_entries(entries: Sequence[HistoryEntry]) -> tuple[Sequence[HistoryEntry], list[float]]:
    """Return the entries that have a time, and those times as numbers."""
    integer_times: list[float] = [entry.time for entry in entries if type(entry.time) is int]
    if len(integer_times) == len(entries):
        return entries, integer_times

    timed: list[HistoryEntry] = []
    raw_times: list[float] = []
    latest: dict[int, float | None] = {}
    for entry in entries:
        number = _raw_time(entry)
        if number is None and entry.time is not None:
            problem = "must be a number, or a date such as 2026-03-02T10:11:12.345Z"
            raise CodecError(problem, entry, "time")
        if number is None and entry.type == "info":
            # It does not matter when a client gave up, so use the time of its invocation.
            number = latest.get(entry.process)
        latest[entry.process] = number
        if number is not None:
            timed.append(entry)
            raw_times.append(number)
    return timed, raw_times


def _raw_time(entry: HistoryEntry) -> float | None:
    """Return the time of an entry in the file's unit, or in nanoseconds if it is a date."""
    match entry.time:
        case bool():
            return None
        case int(time) | float(time):
            return time if abs(time) < _RAW_TIME_MAX else None
        case str(text):
            return parse_time(text)
        case _:
            return None


def _is_dated(entry: HistoryEntry) -> bool:
    return type(entry.time) is str and parse_date(entry.time) is not None


def _convert_to_nanos(
    entries: Sequence[HistoryEntry], raw_times: Sequence[float], unit: str | None
) -> tuple[list[int], str | None, tuple[str, ...]]:
    """Return the entries' times in nanoseconds, their unit if known, and a note on a guess."""
    notes: tuple[str, ...] = ()
    texts = (entry for entry in entries if type(entry.time) is str)
    if dated := next(filter(_is_dated, texts), None):
        if unit is not None:
            raise CodecError("is a date, which has no unit: leave out --time-unit", dated, "time")
        for entry in entries:
            if entry.time is not None and not _is_dated(entry):
                raise CodecError("is a number, but other times are dates", entry, "time")
        unit = "ns"
    elif unit is None:
        unit = guess_unit(raw_times)
        if unit and unit != "ns":
            notes = (unit_note(unit),)

    times_ns = to_nanos(raw_times, unit or "ns")
    latest = max(times_ns)
    if latest + len(times_ns) >= FOREVER:  # ``_break_ties`` may add a nanosecond for each entry.
        problem = "is more than 292 years (2**63 ns) after the first entry"
        raise CodecError(problem, entries[times_ns.index(latest)], "time")
    return times_ns, unit, notes


def _repair_order(
    entries: Sequence[HistoryEntry], times_ns: list[int], *, in_order: bool
) -> tuple[list[int], tuple[str, ...]]:
    """Return the times to use when ``times_ns`` contradicts the file's order, and notes.

    If the disorder is jitter, the calls' intervals are widened to allow for both orders. If it is
    more, or the order of the file means nothing (``in_order`` is false), only the times count.
    """
    adjusted = _monotonic_per_process(entries, times_ns)
    if not in_order:
        raised = [new - old for new, old in zip(adjusted, times_ns, strict=True) if new > old]
        if not raised:
            return adjusted, ()
        return adjusted, (f"{_describe_out_of_order(raised)}: each process keeps its order.",)

    running_max = accumulate(times_ns, max)
    lags_ns = [top - time for top, time in zip(running_max, times_ns, strict=True) if top > time]
    disorder = _describe_out_of_order(lags_ns)
    if not _is_jitter(entries, adjusted):
        note = f"{disorder}: events are ordered by their times, not by their position in the file."
        return adjusted, (note,)
    note = f"{disorder}: calls count as concurrent where times and file disagree."
    return _break_ties(entries, _widen_intervals(entries, adjusted)), (note,)


def _describe_out_of_order(amounts_ns: Sequence[int]) -> str:
    count = format_count_phrase(len(amounts_ns), "times")
    return f"The file has {count} out of order, by up to {describe_duration(max(amounts_ns))}"


def _is_jitter(entries: Sequence[HistoryEntry], times: Sequence[int]) -> bool:
    """Return whether no time is behind an earlier entry's by more than jitter can explain.

    That is ``JITTER_MAX_NS``, or the duration of the call of either entry if that is shorter.
    """
    tolerance_ns = [JITTER_MAX_NS] * len(entries)
    for begun, ended in _call_positions(entries):
        tolerance_ns[begun] = tolerance_ns[ended] = min(
            JITTER_MAX_NS, abs(times[ended] - times[begun])
        )

    top = 0  # The index of the highest time so far.
    for index, time in enumerate(times):
        if time >= times[top]:
            top = index
        elif times[top] - time > min(tolerance_ns[index], tolerance_ns[top]):
            return False
    return True


def _call_positions(entries: Sequence[HistoryEntry]) -> Iterator[tuple[int, int]]:
    """Yield the positions of the invocation and the completion of each call that has both."""
    pending: dict[int, int] = {}
    for index, entry in enumerate(entries):
        if entry.type == "invoke":
            pending[entry.process] = index
        elif entry.process in pending:
            yield pending.pop(entry.process), index


def _monotonic_per_process(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int]:
    """Return ``times``, each raised to at least the previous time of the same process.

    Raises CodecError if that takes more than ``JITTER_MAX_NS``, or than a typical call lasts.
    """
    durations = (times[ended] - times[begun] for begun, ended in _call_positions(entries))
    positive = [duration for duration in durations if duration > 0]
    tolerance_ns = min(JITTER_MAX_NS, median_low(positive)) if positive else JITTER_MAX_NS

    last: dict[int, int] = {}
    repaired: list[int] = []
    for entry, time in zip(entries, times, strict=True):
        before = last.get(entry.process, time)
        if before - time > tolerance_ns:
            if entry.type == "invoke":
                problem = "made a call before its previous call had ended"
            else:
                problem = "got an answer before it made the call"
            raise CodecError(
                f"process {entry.process} {problem}: this entry is"
                f" {describe_duration(before - time)} earlier than"
                " the previous entry of that process",
                entry,
                "time",
            )
        repaired.append(max(before, time))
        last[entry.process] = repaired[-1]
    return repaired


def _break_ties(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int]:
    """Return ``times``, raised by nanoseconds so that the order of the file decides between equals.

    Intervals that touch are concurrent, so an invocation must be later than the completions that
    are listed before it: "ok at 5, invoke at 5, ok at 5" becomes 5, 6, 6.
    """
    result = list(times)
    now = earliest_invocation = 0
    for index in sorted(range(len(times)), key=times.__getitem__):
        if entries[index].type == "invoke":
            now = max(now, times[index], earliest_invocation)
        else:
            now = max(now, times[index])
            earliest_invocation = now + 1
        result[index] = now
    return result


def _widen_intervals(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int]:
    """Return a new time for each entry, so that calls overlap where their order is uncertain.

    Suppose that the file lists A's completion at time 12, then B's invocation at time 10. The
    timestamps contradict the order of the lines, so the calls must count as concurrent. To ensure
    that, each invocation gets the smallest timestamp from its line down, and each completion the
    largest from its line up. Calls of the same process never come to overlap.
    """
    widened = list(times)
    max_up_to = list(accumulate(times, max))
    min_from_here = times[-1]
    next_invocation: dict[int, int] = {}  # Its time, for each process.
    for index in reversed(range(len(times))):
        process = entries[index].process
        min_from_here = min(min_from_here, times[index])
        if entries[index].type == "invoke":
            widened[index] = min_from_here
            next_invocation[process] = times[index]
        else:
            # A completion must not move past the next invocation of its own process.
            widened[index] = min(max_up_to[index], next_invocation.get(process, FOREVER))

    # No invocation may have moved before the previous completion of its own process.
    ended: dict[int, int] = {}
    for index, entry in enumerate(entries):
        if entry.type == "invoke":
            widened[index] = max(widened[index], ended.get(entry.process, 0))
        else:
            ended[entry.process] = widened[index]
    return widened
