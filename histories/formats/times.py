"""Find out when the calls in another tool's history began and ended, as far as the file shows.

The entries of a file come in some order, and usually have timestamps.  There are three cases:

1. Order and times agree.  The times are used as they are; calls whose intervals touch are
   concurrent.
2. They disagree by up to ``SLACK_NS``, because threads write events a moment after measuring their
   times.  Then a call counts as earlier than another only if both order and times say so.
3. They disagree by more, because a call's invocation was written only after the call had ended, or
   because there were several writers. Then only the times count.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate, islice
from operator import le
from typing import Final

from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.form import Unreadable
from hearsay.histories.op import FOREVER

SLACK_NS: Final = 1_000_000
"""Timestamps that are out of order by up to this many nanoseconds are treated as jitter.

With jitter, a call precedes another only if both the timestamps and the order of lines say so. If
any timestamp is further out of order, the timestamps alone order the calls.
"""

YEARS_NS: Final = 10**17
"""About three years.  Larger times are read as wall-clock times, and shifted to begin at 0."""

UNTIMED: Final = "The file gives no times: events are numbered in file order, from 0."


@dataclass(frozen=True, slots=True)
class Times:
    """The time of each entry.

    Attributes:
        of: ``of[i]`` is the time of entry i, in nanoseconds; never negative.
        measured: True if the times come from the file. Otherwise they only give the order.
        note: A sentence about how the times were changed, or "".
    """

    of: Sequence[int]
    measured: bool
    note: str


def times_of(entries: Sequence[HistoryEntry], *, in_order: bool = True) -> Times:
    """Return when the entries happened.

    ``in_order`` says whether the order of the entries means anything; otherwise only their times
    do.

    Raises:
        Unreadable: A call ended before it began, or its process called again before it ended.
    """
    given = [entry.time for entry in entries]
    told = [time for time in given if time is not None]
    numbered = range(len(entries))
    if not told:
        return Times(numbered, measured=False, note=UNTIMED)
    if len(told) < len(given):
        return Times(
            numbered,
            measured=False,
            note=f"Only {len(told):,} of {len(given):,} entries have a time: "
            "events are numbered in the order of the file, from 0.",
        )
    ordered = all(map(le, told, islice(told, 1, None)))
    earliest, latest = (told[0], told[-1]) if ordered else (min(told), max(told))
    if len(told) > 1 and earliest == latest:
        return Times(
            numbered,
            measured=False,
            note="All entries have the same time: events are numbered in the order of the file.",
        )
    if not 0 <= earliest < YEARS_NS:
        told = [time - earliest for time in told]
        latest -= earliest
    if latest >= FOREVER:
        last = entries[told.index(latest)]
        raise Unreadable("is more than 292 years (2**63 ns) after the first entry", last, "time")
    if ordered:
        return Times(told, measured=True, note="")
    return _mended(entries, told, in_order=in_order)


def _mended(entries: Sequence[HistoryEntry], told: list[int], *, in_order: bool) -> Times:
    """Return the times to use when the timestamps, ``told``, contradict the order of the file.

    If they disagree by at most ``SLACK_NS``, the calls' intervals are widened to allow for both
    orders. If they disagree by more, or the order of the file means nothing (``in_order`` is
    false), only the timestamps count.
    """
    own = _in_order_of_processes(entries, told)
    if not in_order:
        return Times(own, measured=True, note="")
    latest = list(accumulate(own, max))
    late = [before - time for before, time in zip(latest, own, strict=True) if before > time]
    if max(late, default=0) > SLACK_NS:
        return Times(
            own,
            measured=True,
            note=f"{len(late):,} timestamps are out of order by up to {max(late) / 1e9:,.3f} s: "
            "events are ordered by their times, not by their position in the file.",
        )
    return Times(_widened(entries, own, latest), measured=True, note="")


def _in_order_of_processes(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[int]:
    """Return ``times``, each raised to at least the previous time of the same process.

    Raises Unreadable if a time would have to be raised by more than ``SLACK_NS``.
    """
    last: dict[int, int] = {}
    mended: list[int] = []
    for entry, time in zip(entries, times, strict=True):
        before = last.get(entry.process, time)
        if before - time > SLACK_NS:
            raise Unreadable(
                f"process {entry.process} "
                + (
                    "made a call before its previous call had ended"
                    if entry.type == "invoke"
                    else "got an answer before it made the call"
                )
                + f": this entry is {(before - time) / 1e9:,.3f} s earlier than"
                " the previous entry of that process",
                entry,
                "time",
            )
        mended.append(max(before, time))
        last[entry.process] = mended[-1]
    return mended


def _widened(
    entries: Sequence[HistoryEntry], own: Sequence[int], latest: Sequence[int]
) -> list[int]:
    """Return a new time for each entry, so that calls overlap where their order is in doubt.

    Suppose that the file lists A's completion at time 12, then B's invocation at time 10. The
    timestamps contradict the order of the lines, so the calls must count as concurrent. To ensure
    that, each invocation gets the smallest timestamp from its line down, and each completion the
    largest from its line up. Calls of the same process never come to overlap.

    ``own`` has the time of each entry, and ``latest`` the running maximum of ``own``.
    """
    times = list(own)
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
