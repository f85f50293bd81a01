"""The messages of a run: the arrows of a space-time diagram (Lamport 1978)."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from heapq import nsmallest
from pathlib import Path
from typing import Final

from hearsay.histories.journal.messages import (
    FILE_BYTES_MAX,
    RecordedMessage,
    is_client,
    read_messages,
)

CLIENTS: Final = "clients"
MESSAGE_KINDS: Final = ("client", "entries", "commit", "vote", "gossip", "snapshot")
"""The kinds of Raft's messages, which have colours of their own."""

ARROWS_MAX: Final = 12_000
"""The largest number of messages that a report or an export holds; a guess."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Arrow:
    """One message, with the times at which it departed and arrived, in nanoseconds.

    ``arrived`` is ``None`` if the message never arrived, or if nobody knows.  ``source`` and
    ``target`` are nodes, services or "clients".  ``kind`` is its type, which gives its colour; a
    reply whose type adds "_ok" to that of its request gets a lighter shade.  ``op`` is the index of
    the operation whose request or reply it is, if that is known.
    """

    departed: int
    arrived: int | None
    source: str
    target: str
    kind: str
    text: str
    op: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Messages:
    """Messages in the order of their departure.

    ``remark`` is a note for the report: how the messages were found, and which are left out.
    ``noise`` has the messages of the whole run that a simulated network lost or held up by itself,
    without any fault.
    """

    arrows: tuple[Arrow, ...]
    remark: str
    noise: tuple[Arrow, ...] = ()


NO_MESSAGES: Final = Messages(arrows=(), remark="")


def nearest_messages(arrows: Iterable[Arrow], times_ns: Sequence[int], remark: str) -> Messages:
    """Return the ``ARROWS_MAX`` messages (arrows) that were sent nearest to one of ``times_ns``.

    Without ``times_ns``, return the earliest ones. At most ``ARROWS_MAX`` are held in memory.
    """
    ordered = sorted(times_ns)
    count = 0

    def counted() -> Iterator[Arrow]:
        nonlocal count
        for count, arrow in enumerate(arrows, start=1):  # noqa: B007  ``nearest_messages`` reads it below.
            yield arrow

    kept = nsmallest(
        ARROWS_MAX,
        counted(),
        key=lambda arrow: (distance_to_nearest(arrow.departed, ordered), arrow.departed),
    )
    kept.sort(key=lambda arrow: (arrow.departed, arrow.source, arrow.target))
    if count > len(kept):
        nearby = "those sent nearest to a violation (or to a fault, if there is no violation)"
        which = nearby if times_ns else "the first ones"
        remark += f" Shows {len(kept):,} of {count:,} messages: {which}."
    return Messages(arrows=tuple(kept), remark=remark.strip())


def recorded_messages(path: Path, times_ns: Sequence[int]) -> Messages:
    """Return the messages in a run's record that were sent nearest to ``times_ns``.

    Raises:
        HistoryError: The file cannot be read, or is malformed.
    """
    remark = "A dashed line with a cross is a message that was lost, or under way at the end."
    if path.stat().st_size >= FILE_BYTES_MAX:
        remark += f" The record is full at {FILE_BYTES_MAX >> 20} MiB; later messages are missing."
    return nearest_messages(map(_arrow, read_messages(path)), times_ns, remark)


def _arrow(message: RecordedMessage) -> Arrow:
    source, target, text = message.source, message.target, message.body
    if is_client(source):
        source, text = CLIENTS, f"{source}: {text}"
    elif is_client(target):
        target, text = CLIENTS, f"{target}: {text}"
    return Arrow(
        departed=message.departed,
        arrived=message.arrived,
        source=source,
        target=target,
        kind=message.kind or "no type",
        text=text,
    )


def distance_to_nearest(at_ns: int, times_ns: Sequence[int]) -> int:
    """Return the time between ``at_ns`` and the nearest of the sorted ``times_ns``."""
    index = bisect_left(times_ns, at_ns)
    around = times_ns[max(0, index - 1) : index + 1]
    return min((abs(at_ns - time_ns) for time_ns in around), default=at_ns)
