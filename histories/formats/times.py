"""Find out when the calls in another tool's history began and ended, as far as the file shows.

The entries of a file come in some order, and usually have timestamps.  There are three cases:

1. Order and times agree.  The times are used, and where they are equal, the order of the entries.
2. They disagree by *jitter*, because threads write events a moment after measuring their times.
   Then a call counts as earlier than another only if neither order nor times deny it.
3. They disagree by more, because a call's invocation was written only after the call had ended, or
   because there were several writers, or the file lists the newest entry first. Then only the
   times count.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import accumulate, chain, islice, zip_longest
from operator import attrgetter, eq
from statistics import median_low
from types import NoneType
from typing import Any, Final, cast

from msgspec import Struct
from msgspec.structs import replace

from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.syntax.timestamps import EXACT_KINDS, parse_time
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import describe_duration, format_count
from hearsay.histories.time_units import TIME_UNITS, date_unit, guess_unit, to_nanos

JITTER_MAX_NS: Final = 1_000_000
"""The most nanoseconds by which jitter puts a time out of order.

Disorder that is longer than the calls concerned is not jitter either, however short it is.
"""

_DATE_IN_MS_MIN: Final = 10**12
_UNIT_RATIO_MIN: Final = 500
"""Two units differ by a factor of 1,000, but the time in the finer one may be the earlier."""

UNTIMED_NOTE: Final = "The file gives no times: events are numbered in file order, from 0."


class Times(Struct, frozen=True):
    """The time of each entry.

    Attributes:
        nanos: ``nanos[i]`` is the time of entry i, in nanoseconds; never negative.
        measured: True if the times come from the file. Otherwise they only give the order.
        notes: Sentences about how the times were read or changed.
        unit: The unit of the file's times; ``None`` if nothing shows it, and they are taken as ns.
        order: The positions of the entries in order of time, unless they are in that order already.
    """

    nanos: Sequence[int]
    measured: bool
    notes: tuple[str, ...] = ()
    unit: str | None = None
    order: Sequence[int] | None = None

    def elapsed_ns(self, since: HistoryEntry, until: HistoryEntry) -> int:
        """Return the nanoseconds between the file's times of two entries; 0 if they are unknown."""
        first, last = parse_time(since.time), parse_time(until.time)
        if not self.measured or first is None or last is None:
            return 0
        return round((last - first) * TIME_UNITS[self.unit or "ns"])


def in_index_order(entries: Sequence[HistoryEntry]) -> Sequence[HistoryEntry]:
    """Return the entries in the order of their indexes, if each has an index of its own.

    Raises:
        CodecError: The indexes show that the lines are out of order, but not which order is right.
    """
    indexes: list[Any] = [entry.index for entry in entries if entry.index is not None]
    if not set(map(type, indexes)) <= {int}:
        return in_index_order([replace(entry, index=_as_index(entry.index)) for entry in entries])
    if _never_decrease(indexes):
        return entries
    are_distinct = len(set(indexes)) == len(indexes)
    if are_distinct and len(indexes) == len(entries):
        return sorted(entries, key=attrgetter("index"))

    # Some entries lack an index, or the logs of two clients each count from 0. But if an index
    # repeats, it may also number the calls, so that only those of invocations must grow.
    last_index = min(indexes)
    for entry in entries:
        if type(entry.index) is not int or not (are_distinct or entry.type == "invoke"):
            continue
        if entry.index < last_index and entry.time is None:
            raise CodecError(
                f"goes back from {last_index} to {entry.index}, and there is no time to tell which"
                " call came first; give each entry a time, or an index in the whole history",
                entry,
                "index",
            )
        last_index = entry.index
    return entries


def _as_index(index: Data) -> int | None:
    """Return an index such as "3" or 3.0 as an integer; ``None`` if it is something else."""
    number = parse_time(index)
    return int(number) if number is not None and number % 1 == 0 else None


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
        repaired = _repair_order(entries, times_ns, in_order=in_order)
        return replace(repaired, notes=notes + repaired.notes, unit=unit)
    if in_order and len(times_ns) > 1 and times_ns[0] == times_ns[-1]:
        note = "All entries have the same time: events are numbered in the order of the file."
        return _by_position(entries, note)
    if in_order and _have_ties(times_ns):
        times_ns = _break_ties(entries, times_ns)
    return Times(times_ns, measured=True, notes=notes, unit=unit)


def _by_position(entries: Sequence[HistoryEntry], note: str) -> Times:
    return Times(range(len(entries)), measured=False, notes=(note,))


def _times_of_partly_timed_file(
    entries: Sequence[HistoryEntry], timed: Sequence[HistoryEntry], times_ns: list[int]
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


def _never_decrease(numbers: list[int]) -> bool:
    return numbers == sorted(numbers)


def _have_ties(sorted_times: Sequence[int]) -> bool:
    return any(map(eq, sorted_times, islice(sorted_times, 1, None), strict=False))


def unit_note(unit: str) -> str:
    """Return the sentence that tells the user which unit was assumed."""
    return f"The times are taken to be in {unit}; if they are not, add --time-unit."


def _timed_entries(entries: Sequence[HistoryEntry]) -> tuple[Sequence[HistoryEntry], list[float]]:
    """Return the entries that have a time, and those times as numbers."""
    given: list[Any] = [entry.time for entry in entries]
    kinds = set(map(type, given))
    if kinds == {int}:
        return entries, given
    if kinds == {NoneType}:
        return (), []

    timed: list[HistoryEntry] = []
    raw_times: list[float] = []
    latest: dict[int, float | None] = {}
    for entry in entries:
        number = parse_time(entry.time)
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


def _convert_to_nanos(
    entries: Sequence[HistoryEntry], raw_times: Sequence[float], unit: str | None
) -> tuple[list[int], str | None, tuple[str, ...]]:
    """Return the entries' times in nanoseconds, their unit if known, and a note on a guess."""
    notes: tuple[str, ...] = ()
    kinds = set(map(type, raw_times))
    earliest, latest = min(raw_times), max(raw_times)
    if not kinds.isdisjoint(EXACT_KINDS):
        _refuse_mixed_kinds(entries, raw_times)
        if unit is not None:
            problem = f"is {_describe_kind(raw_times[0])}: leave out --time-unit"
            raise CodecError(problem, entries[0], "time")
        unit = "ns"
    else:
        _refuse_mixed_units(entries, raw_times, earliest, latest)
    if unit is None:
        unit = guess_unit([earliest, latest] if kinds == {int} else raw_times)
        if unit and unit != "ns":
            notes = (unit_note(unit),)

    first_ns, last_ns = to_nanos([earliest, latest], unit or "ns")
    is_converted = kinds == {int} and (first_ns, last_ns) == (earliest, latest)
    times_ns = cast("list[int]", raw_times) if is_converted else to_nanos(raw_times, unit or "ns")
    if last_ns + len(times_ns) >= FOREVER:  # ``_break_ties`` may add a nanosecond for each entry.
        problem = "is more than 292 years (2**63 ns) after the first entry"
        raise CodecError(problem, entries[raw_times.index(latest)], "time")
    return times_ns, unit, notes


def _describe_kind(time: float) -> str:
    return EXACT_KINDS.get(type(time), "a bare number")


def _refuse_mixed_kinds(entries: Sequence[HistoryEntry], raw_times: Sequence[float]) -> None:
    for entry, time in zip(entries, raw_times, strict=True):
        if type(time) is not type(raw_times[0]):
            raise CodecError(
                f"is {_describe_kind(time)}, but another time is {_describe_kind(raw_times[0])};"
                " write all times in the same way",
                entry,
                "time",
            )


def _refuse_mixed_units(
    entries: Sequence[HistoryEntry], raw_times: Sequence[float], earliest: float, latest: float
) -> None:
    """Refuse times such as 1766700000 or 0 beside 1766700000123, which is a date in ms.

    A clock that counts nanoseconds from the start of a test passes all these, but without a jump.
    """
    if latest < _DATE_IN_MS_MIN or earliest * _UNIT_RATIO_MIN > latest:
        return
    ordered = sorted(raw_times)
    first_dates = (bisect_left(ordered, _DATE_IN_MS_MIN * 1000**power) for power in range(3))
    for at in first_dates:
        if not 0 < at < len(ordered) or ordered[at - 1] * _UNIT_RATIO_MIN > ordered[at]:
            continue
        if unit := date_unit(ordered[at]):
            raise CodecError(
                f"is {ordered[at - 1]}, but the next time, {ordered[at]}, looks like a date in"
                f" {unit}; write all times in one unit",
                entries[raw_times.index(ordered[at - 1])],
                "time",
            )


def _repair_order(entries: Sequence[HistoryEntry], times_ns: list[int], *, in_order: bool) -> Times:
    """Return the times to use when ``times_ns`` contradicts the file's order.

    If the disorder is jitter, the calls' intervals are widened to allow for both orders. If it is
    more, or the order of the file means nothing (``in_order`` is false), only the times count.
    """
    positions: Sequence[int] = range(len(entries))

    def sorted_times(nanos: list[int], *notes: str) -> Times:
        order = sorted(positions, key=nanos.__getitem__)
        return Times(nanos, measured=True, notes=notes, order=order)

    adjusted = times_ns
    is_shuffled = False
    # A process goes back in time if the lines are newest first, or if its clock was set back.
    if not _each_process_goes_forward(entries, times_ns):
        if by_process := _pair_by_times(entries, times_ns):
            positions = by_process
            is_shuffled = True
        else:
            adjusted = _monotonic_per_process(entries, times_ns)

    if not in_order:
        if adjusted is times_ns:
            return sorted_times(times_ns)
        raised = [new - old for new, old in zip(adjusted, times_ns, strict=True) if new > old]
        note = f"{_describe_out_of_order(raised)}: each process keeps its order."
        return sorted_times(adjusted, note)

    running_max = accumulate(times_ns, max)
    lags_ns = [top - time for top, time in zip(running_max, times_ns, strict=True) if top > time]
    disorder = _describe_out_of_order(lags_ns)
    if is_shuffled or not _is_jitter(entries, adjusted):
        note = f"{disorder}: events are ordered by their times, not by their position in the file."
        return sorted_times(adjusted, note)
    note = f"{disorder}: calls count as concurrent where times and file disagree."
    return sorted_times(_break_ties(entries, _widen_intervals(entries, adjusted)), note)


def _each_process_goes_forward(entries: Sequence[HistoryEntry], times: Sequence[int]) -> bool:
    last = defaultdict[int, int](int)
    for entry, time in zip(entries, times, strict=True):
        if time < last[entry.process]:
            return False
        last[entry.process] = time
    return True


def _pair_by_times(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int] | None:
    """Return the positions of each process's entries in the only order that their times allow.

    A process alternates between invocations and completions, so its n-th earliest completion ends
    its n-th earliest call. Return ``None`` if the times deny that, or leave the order open.
    """
    by_process = defaultdict[int, tuple[list[int], list[int]]](lambda: ([], []))
    for position in sorted(range(len(entries)), key=times.__getitem__):
        invocations, completions = by_process[entries[position].process]
        is_invocation = entries[position].type == "invoke"
        (invocations if is_invocation else completions).append(position)

    order = []
    for invocations, completions in by_process.values():
        for positions in (invocations, completions):
            if _have_ties([times[position] for position in positions]):
                return None
        # A file may have no invocations at all, and the last call may have no completion.
        if invocations and len(invocations) - len(completions) not in (0, 1):
            return None
        calls = chain.from_iterable(zip_longest(invocations, completions))
        alternating = [position for position in calls if position is not None]
        if not _never_decrease([times[position] for position in alternating]):
            return None
        order += alternating
    return order


def _describe_out_of_order(amounts_ns: Sequence[int]) -> str:
    count = format_count(len(amounts_ns), "time")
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
    tolerance_ns = min(JITTER_MAX_NS, median_low(positive)) if positive else 0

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
                " the previous entry of that process; is a line missing, or a clock wrong?",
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
