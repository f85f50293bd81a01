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
from dataclasses import dataclass
from itertools import accumulate, islice
from operator import le, lt
from statistics import median_low
from typing import Final

from hearsay.histories.formats.codec import Unreadable
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.timestamps import parse_date, parse_time
from hearsay.histories.op import FOREVER
from hearsay.histories.quantities import counted_phrase, describe_duration
from hearsay.histories.time_units import UNITS, guess_unit, in_nanoseconds

SLACK_NS: Final = 1_000_000
"""The most nanoseconds by which jitter puts a time out of order.

Disorder that is longer than the calls concerned is not jitter either, however short it is.
"""

UNTIMED: Final = "The file gives no times: events are numbered in file order, from 0."


@dataclass(frozen=True, slots=True)
class Times:
    """The time of each entry.

    Attributes:
        of: ``of[i]`` is the time of entry i, in nanoseconds; never negative.
        measured: True if the times come from the file. Otherwise they only give the order.
        notes: Sentences about how the times were read or changed.
        unit: The unit of the file's times; ``None`` if nothing shows it, and they are taken as ns.
    """

    of: Sequence[int]
    measured: bool
    notes: tuple[str, ...] = ()
    unit: str | None = None

    def elapsed(self, since: HistoryEntry, until: HistoryEntry) -> int:
        """Return the nanoseconds between the file's times of two entries; 0 if they are unknown."""
        first, last = _number(since), _number(until)
        if not self.measured or first is None or last is None:
            return 0
        return round((last - first) * UNITS[self.unit or "ns"])


def times_of(
    entries: Sequence[HistoryEntry], *, in_order: bool = True, unit: str | None = None
) -> Times:
    """Return when the entries happened.

    Args:
        entries: In the order of the file.
        in_order: True if that order means anything; otherwise only the times do.
        unit: The unit of times that are numbers, a key of ``UNITS``; by default it is guessed.

    Raises:
        Unreadable: A time is neither a number nor a date, a call ended before it began, its process
            called again before it ended, or neither times nor order show when all calls were made.
    """
    timed, numbers = _given(entries)
    numbered = range(len(entries))
    if not timed:
        return Times(numbered, measured=False, notes=(UNTIMED,))
    known_times, unit, notes = _converted(timed, numbers, unit)
    ordered = all(map(le, known_times, islice(known_times, 1, None)))
    if len(timed) < len(entries):
        share = f"{len(timed):,} of {len(entries):,} entries have a time"
        if not ordered and not _is_jitter(timed, known_times):
            untimed = next(
                entry for entry in entries if entry.time is None and entry.type != "info"
            )
            problem = f"is missing: only {share}, and those contradict the order of the file"
            raise Unreadable(problem, untimed, "time")
        note = f"Only {share}: events are numbered in the order of the file, from 0."
        return Times(numbered, measured=False, notes=(note,))
    if ordered and len(known_times) > 1 and known_times[0] == known_times[-1]:
        note = "All entries have the same time: events are numbered in the order of the file."
        return Times(numbered, measured=False, notes=(note,))
    if not ordered:
        known_times, changes = _mended(entries, known_times, in_order=in_order)
        notes += changes
    elif in_order and not all(map(lt, known_times, islice(known_times, 1, None))):
        known_times = _untied(entries, known_times)
    return Times(known_times, measured=True, notes=notes, unit=unit)


def unit_note(unit: str) -> str:
    """Return the sentence that tells the user which unit was assumed."""
    return f"The times are taken to be in {unit}; if they are not, add --time-unit."


def _given(entries: Sequence[HistoryEntry]) -> tuple[Sequence[HistoryEntry], list[float]]:
    """Return the entries that have a time, and those times as numbers."""
    whole: list[float] = [entry.time for entry in entries if type(entry.time) is int]
    if len(whole) == len(entries):
        return entries, whole
    timed: list[HistoryEntry] = []
    numbers: list[float] = []
    latest: dict[int, float | None] = {}
    for entry in entries:
        number = _number(entry)
        if number is None and entry.time is not None:
            problem = "must be a number, or a date such as 2026-03-02T10:11:12.345Z"
            raise Unreadable(problem, entry, "time")
        if number is None and entry.type == "info":
            # It does not matter when a client gave up.
            number = latest.get(entry.process)
        latest[entry.process] = number
        if number is not None:
            timed.append(entry)
            numbers.append(number)
    return timed, numbers


def _number(entry: HistoryEntry) -> float | None:
    """Return the time of an entry in the file's unit, or in nanoseconds if it is a date."""
    match entry.time:
        case bool():
            return None
        case int(time) | float(time):
            return time if abs(time) < FOREVER**2 else None  # Neither infinite nor NaN.
        case str(text):
            return parse_time(text)
        case _:
            return None


def _is_dated(entry: HistoryEntry) -> bool:
    return type(entry.time) is str and parse_date(entry.time) is not None


def _converted(
    entries: Sequence[HistoryEntry], numbers: Sequence[float], unit: str | None
) -> tuple[list[int], str | None, tuple[str, ...]]:
    """Return the entries' times in nanoseconds, their unit if known, and a note on a guess."""
    notes: tuple[str, ...] = ()
    texts = (entry for entry in entries if type(entry.time) is str)
    if dated := next(filter(_is_dated, texts), None):
        if unit is not None:
            raise Unreadable("is a date, which has no unit: leave out --time-unit", dated, "time")
        for entry in entries:
            if entry.time is not None and not _is_dated(entry):
                raise Unreadable("is a number, but other times are dates", entry, "time")
        unit = "ns"
    elif unit is None and (unit := guess_unit(numbers)) and unit != "ns":
        notes = (unit_note(unit),)
    known_times = in_nanoseconds(numbers, unit or "ns")
    if (latest := max(known_times)) + len(known_times) >= FOREVER:
        problem = "is more than 292 years (2**63 ns) after the first entry"
        raise Unreadable(problem, entries[known_times.index(latest)], "time")
    return known_times, unit, notes


def _mended(
    entries: Sequence[HistoryEntry], known_times: list[int], *, in_order: bool
) -> tuple[list[int], tuple[str, ...]]:
    """Return the times to use when ``known_times`` contradicts the file's order, and notes.

    If the disorder is jitter, the calls' intervals are widened to allow for both orders. If it is
    more, or the order of the file means nothing (``in_order`` is false), only the times count.
    """
    own = _in_order_of_processes(entries, known_times)
    if not in_order:
        raised = [new - old for new, old in zip(own, known_times, strict=True) if new > old]
        return own, (f"{_disorder(raised)}: each process keeps its order.",) if raised else ()
    latest = accumulate(known_times, max)
    late = _disorder(
        [top - time for top, time in zip(latest, known_times, strict=True) if top > time]
    )
    if not _is_jitter(entries, own):
        return own, (
            f"{late}: events are ordered by their times, not by their position in the file.",
        )
    return _untied(entries, _widened(entries, own)), (
        f"{late}: calls count as concurrent where times and file disagree.",
    )


def _disorder(amounts: Sequence[int]) -> str:
    count = counted_phrase(len(amounts), "times")
    return f"The file has {count} out of order, by up to {describe_duration(max(amounts))}"


def _is_jitter(entries: Sequence[HistoryEntry], times: Sequence[int]) -> bool:
    """Return whether no time is behind an earlier entry's by more than jitter can explain.

    That is ``SLACK_NS``, or the duration of the call of either entry if that is shorter.
    """
    allowed = [SLACK_NS] * len(entries)
    for begun, ended in _calls(entries):
        allowed[begun] = allowed[ended] = min(SLACK_NS, abs(times[ended] - times[begun]))
    top = 0
    for at, time in enumerate(times):
        if time >= times[top]:
            top = at
        elif times[top] - time > min(allowed[at], allowed[top]):
            return False
    return True


def _calls(entries: Sequence[HistoryEntry]) -> Iterator[tuple[int, int]]:
    """Yield the positions of the invocation and the completion of each call that has both."""
    calling: dict[int, int] = {}
    for at, entry in enumerate(entries):
        if entry.type == "invoke":
            calling[entry.process] = at
        elif entry.process in calling:
            yield calling.pop(entry.process), at


def _in_order_of_processes(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int]:
    """Return ``times``, each raised to at least the previous time of the same process.

    Raises Unreadable if that takes more than ``SLACK_NS``, or than a typical call lasts.
    """
    durations = (times[ended] - times[begun] for begun, ended in _calls(entries))
    allowed = min(SLACK_NS, median_low([each for each in durations if each > 0] or [SLACK_NS]))
    last: dict[int, int] = {}
    mended: list[int] = []
    for entry, time in zip(entries, times, strict=True):
        before = last.get(entry.process, time)
        if before - time > allowed:
            raise Unreadable(
                f"process {entry.process} "
                + (
                    "made a call before its previous call had ended"
                    if entry.type == "invoke"
                    else "got an answer before it made the call"
                )
                + f": this entry is {describe_duration(before - time)} earlier than"
                " the previous entry of that process",
                entry,
                "time",
            )
        mended.append(max(before, time))
        last[entry.process] = mended[-1]
    return mended


def _untied(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int]:
    """Return ``times``, raised by nanoseconds so that the order of the file decides between equals.

    Intervals that touch are concurrent, so an invocation must be later than the completions that
    are listed before it: "ok at 5, invoke at 5, ok at 5" becomes 5, 6, 6.
    """
    untied = list(times)
    now, ended = 0, -1
    for at in sorted(range(len(times)), key=times.__getitem__):
        if entries[at].type == "invoke":
            now = max(now, times[at], ended + 1)
        else:
            now = ended = max(now, times[at])
        untied[at] = now
    return untied


def _widened(entries: Sequence[HistoryEntry], own: Sequence[int]) -> list[int]:
    """Return a new time for each entry, so that calls overlap where their order is in doubt.

    Suppose that the file lists A's completion at time 12, then B's invocation at time 10. The
    timestamps contradict the order of the lines, so the calls must count as concurrent. To ensure
    that, each invocation gets the smallest timestamp from its line down, and each completion the
    largest from its line up. Calls of the same process never come to overlap.

    ``own`` has the time of each entry.
    """
    times, latest = list(own), list(accumulate(own, max))
    following: dict[int, int] = {}
    earliest = own[-1]
    for at in range(len(own) - 1, -1, -1):
        process = entries[at].process
        earliest = min(earliest, own[at])
        if entries[at].type == "invoke":
            times[at] = earliest
            following[process] = own[at]
        else:
            times[at] = min(latest[at], following.get(process, latest[at]))
    ended: dict[int, int] = {}
    for at, entry in enumerate(entries):
        if entry.type == "invoke":
            times[at] = max(times[at], ended.get(entry.process, 0))
        else:
            ended[entry.process] = times[at]
    return times
