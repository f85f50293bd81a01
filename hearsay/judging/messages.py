"""The messages of a run: the arrows of a space-time diagram (Lamport 1978)."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from heapq import nsmallest
from typing import Final

CLIENTS: Final = "clients"
KINDS: Final = ("client", "entries", "commit", "vote", "gossip", "snapshot")
ARROWS_MAX: Final = 12_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Arrow:
    """One message, with the times at which it departed and arrived, in nanoseconds.

    ``arrived`` is ``None`` if the message never arrived, or if nobody knows.  ``source`` and
    ``target`` are nodes or "clients".  ``kind`` gives its colour, and is "client", "entries",
    "commit", "vote", "gossip" or "snapshot".
    """

    departed: int
    arrived: int | None
    source: str
    target: str
    kind: str
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Messages:
    """Messages in the order of their departure.

    ``remark`` is a note for the report: how the messages were found, and which are left out.
    """

    arrows: tuple[Arrow, ...]
    remark: str


NO_MESSAGES: Final = Messages(arrows=(), remark="")


def nearest(arrows: Iterable[Arrow], moments: Sequence[int], remark: str) -> Messages:
    """Return the ``ARROWS_MAX`` messages (arrows) that were sent nearest to one of ``moments``.

    Without ``moments``, return the earliest ones. At most ``ARROWS_MAX`` are held in memory.
    """
    ordered = sorted(moments)
    count = 0

    def counted() -> Iterator[Arrow]:
        nonlocal count
        for count, arrow in enumerate(arrows, start=1):  # noqa: B007  ``nearest`` reads it below.
            yield arrow

    kept = nsmallest(
        ARROWS_MAX,
        counted(),
        key=lambda arrow: (_distance(arrow.departed, ordered), arrow.departed),
    )
    kept.sort(key=lambda arrow: (arrow.departed, arrow.source, arrow.target))
    if count > len(kept):
        nearby = "those sent nearest to a violation (or to a fault, if there is no violation)"
        which = nearby if moments else "the first ones"
        remark += f" Shows {len(kept):,} of {count:,} messages: {which}."
    return Messages(arrows=tuple(kept), remark=remark.strip())


def _distance(at: int, moments: Sequence[int]) -> int:
    place = bisect_left(moments, at)
    around = moments[max(0, place - 1) : place + 1]
    return min((abs(at - moment) for moment in around), default=at)
