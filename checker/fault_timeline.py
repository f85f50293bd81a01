"""Divide a run into periods by its faults, and say in which of them the cluster must serve."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from math import inf
from typing import Final

from hearsay.histories.cluster.connectivity import connected, is_clear_cut
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, NodeDied, Note
from hearsay.histories.cluster.fault_effects import Effect, effects_of

ISOLATE: Final = "partition:isolate"
PAUSE: Final = "pause"
SHUN: Final = "partition:shun"
"""The fault that cuts some links to the leader, but leaves all nodes available.

A node that cannot reach the leader gets its entries and heartbeats through other nodes. This holds
only while the leader still has direct links to a majority.
"""
STOPS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS | Effect.PAUSES_PROCESS
LEAVES_SCARS: Final = Effect.FORGETS | Effect.CHANGES_MEMBERS
"""Effects that change nodes permanently: availability is not checked from then on."""
DOING_MAX: Final = 10_000_000_000
"""The time allowed for damaging a node's data or changing the membership, in nanoseconds.

Such a fault can cause an outage while it is being injected, but the journal records it only
afterwards. So availability is not checked for this long before the recorded time.
"""


@dataclass(frozen=True, slots=True)
class Period:
    """A period [since, until) in which the set of active faults stays the same.

    ``away`` holds the nodes that are unavailable; ``calm`` is true if the other nodes are expected
    to keep serving; ``transfers`` is true if a fault may replace the leader.  ``majority`` has
    healthy nodes that all hear each other, if a majority does and nothing else is disturbed.
    """

    since: int
    until: float
    away: frozenset[str]
    calm: bool
    transfers: bool
    majority: frozenset[str] = frozenset()


class _Peace:
    """A timeline of a run's faults, which tells when each node was undisturbed."""

    def __init__(self, events: tuple[Event, ...], nodes: tuple[str, ...]) -> None:
        self.nodes = nodes
        self.end = max((event.time for event in events if hasattr(event, "time")), default=0)
        self.spans = list(spans_of(events, frozenset(nodes)))
        self._starts = [span.since for span in self.spans]
        self.isolations = tuple(_intervals_of(ISOLATE, events))
        self.pauses = tuple(_intervals_of(PAUSE, events))
        self.transfers = any(span.transfers for span in self.spans)

    def over(self, since: float, until: float) -> list[Period] | None:
        """Return the periods that overlap [since, until]; each has a constant set of faults.

        Return ``None`` if the interval cannot be judged: it extends beyond the run, or a fault such
        as a lossy link excuses an outage in one of the periods.
        """
        if since < 0 or until > self.end:
            return None
        first = bisect_right(self._starts, since) - 1
        last = bisect_right(self._starts, until)
        spans = self.spans[max(first, 0) : last]
        return spans if all(span.calm for span in spans) else None

    def undisturbed_nodes(self, since: float, until: float) -> frozenset[str]:
        """Return the nodes that were available throughout [since, until].

        The set is empty if they are not a majority, or if the interval cannot be judged: it extends
        beyond the run, or a fault such as a lossy link excuses an outage.
        """
        spans = self.over(since, until)
        if spans is None:
            return frozenset()
        rest = frozenset(self.nodes).difference(*(span.away for span in spans))
        return rest if 2 * len(rest) > len(self.nodes) else frozenset()


def spans_of(events: Iterable[Event], nodes: frozenset[str]) -> Iterator[Period]:
    """Yield the periods of the run with this journal, in order."""
    held: dict[int, FaultBegan] = {}
    dead: set[str] = set()
    starting: tuple[str, ...] = ()
    since, scarred, was_set_back = 0, False, False

    def span(until: float) -> Period:
        kinds = {fault.kind for fault in held.values()}
        handing = {kind for kind in kinds if effects_of(kind) & Effect.HANDS_OVER}
        taken = (fault.nodes for fault in held.values() if _leaves_the_rest(fault.kind))
        away = frozenset(dead).union(starting, *taken)
        shunned = [fault.nodes for fault in held.values() if fault.kind == SHUN]
        heard = nodes.difference(away, *shunned)
        # Several "shun" faults may have cut the links of several leaders, so expect no leader then.
        led = not shunned or (len(shunned) == 1 and 2 * len(heard) > len(nodes))
        calm = led and all(map(_leaves_the_rest, kinds - handing - {SHUN}))
        calm &= not (scarred or was_set_back)
        rest = connected(held.values(), nodes - away)
        is_clear = not scarred and all(map(leaves_stalls_visible, held.values()))
        majority = rest if is_clear and 2 * len(rest) > len(nodes) else frozenset()
        return Period(since, until, away, calm, bool(handing), majority)

    for event in events:
        match event:
            case FaultBegan(time=time, fault=number, kind=kind):
                is_slow = effects_of(kind, unknown=LEAVES_SCARS) & LEAVES_SCARS
                doing = max(since, time - DOING_MAX) if is_slow else time
                yield span(doing)
                if doing < time:
                    yield Period(doing, time, frozenset(), calm=False, transfers=False)
                held[number], since = event, time
                scarred |= bool(effects_of(kind) & LEAVES_SCARS)
                # That delays the timers of a simulated node, which has only one clock.
                was_set_back |= _is_clock_jump(kind)
            case FaultEnded(time=time, fault=number):
                yield span(time)
                held.pop(number, None)
                since = time
            case Note(time=time, stalled_ns=stalled) if stalled:  # No link carried anything.
                yield span(began := max(since, time - stalled))
                yield Period(began, time, frozenset(), calm=False, transfers=False)
                since = time
            case Note(time=time, topic="starting"):
                yield span(time)
                starting, since = event.nodes, time
            case NodeDied(time=time, node=node):
                yield span(time)
                dead.add(node)
                since = time
            case _:
                pass
    yield span(inf)


def leaves_stalls_visible(fault: FaultBegan) -> bool:
    """Return whether the nodes that ``fault`` does not put out of action must still serve."""
    return is_clear_cut(fault) or _leaves_the_rest(fault.kind) or _is_clock_jump(fault.kind)


def _is_clock_jump(kind: str) -> bool:
    return Effect.TURNS_CLOCK_BACK in effects_of(kind)


def _leaves_the_rest(kind: str) -> bool:
    """Return whether a fault makes the nodes that it hits unavailable, and disturbs no others."""
    effects = effects_of(kind)
    return kind == ISOLATE or (bool(effects & STOPS) and Effect.FORGETS not in effects)


def _intervals_of(kind: str, events: Iterable[Event]) -> Iterator[tuple[str, int, int]]:
    """Yield (node, since, until) for each node that a fault of this ``kind`` hit."""
    held: dict[int, FaultBegan] = {}
    for event in events:
        match event:
            case FaultBegan(fault=number) if event.kind == kind:
                held[number] = event
            case FaultEnded(time=time, fault=number) if number in held:
                began = held.pop(number)
                yield from ((node, began.time, time) for node in began.nodes)
            case _:
                pass
