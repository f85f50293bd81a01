"""Divide a run into periods by its faults, and say in which of them the cluster must serve."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from hearsay.base.units import SECOND
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.connectivity import connected_nodes, is_hard_failure, quorum_nodes
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    InterferenceKind,
    Invoked,
    NodeDied,
    Note,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.op import FOREVER

ISOLATE: Final = "partition:isolate"
PAUSE: Final = "pause"
TRANSFER: Final = "membership:transfer"
SHUN: Final = "partition:shun"
"""The fault that cuts some links to the leader, but leaves all nodes available.

A node that cannot reach the leader gets its entries and heartbeats through other nodes. This holds
only while the leader still has direct links to a majority.
"""
RESTART_EFFECTS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS
STOP_EFFECTS: Final = RESTART_EFFECTS | Effect.PAUSES_PROCESS
PERMANENT_EFFECTS: Final = Effect.LOSES_DATA | Effect.CHANGES_MEMBERS
"""Effects that change nodes permanently: availability is not checked from then on."""
INJECTION_MAX_NS: Final = 10_000_000_000
"""The time allowed for damaging a node's data or changing the membership, in nanoseconds.

Such a fault can keep the system from serving while it is being injected, but the journal records it
only afterwards. So availability is not checked for this long before the recorded time.
"""
AVAILABILITY_SOURCE: Final = "Ongaro 2014, sections 3.9, 6.2, 9.6; Howard & Abraham 2020"
"""The literature that says when a cluster must serve in spite of faults."""

FAULT_ONSET_SLACK_NS: Final = SECOND // 2
"""A fault may act this long before its beginning is confirmed."""
RECOVERY_MIN_NS: Final = 2 * SECOND
RECOVERY_MAX_NS: Final = 30 * SECOND
"""A system recovers from a fault until its nodes answer calls again, but within these limits."""


class FaultPeriod(Struct, frozen=True):
    """A period [since, until) in which the set of active faults stays the same.

    ``unavailable`` holds the nodes that are unavailable; ``must_serve`` is true if the other nodes
    are expected to keep serving; ``has_transfer`` is true if a fault may replace the leader.
    ``majority`` has healthy nodes that all hear each other, if a majority does and nothing else is
    disturbed. If none does but some node reaches a majority, the period ``is_partial``, and
    ``majority`` has such nodes with those that they reach.
    """

    since_ns: int
    until_ns: float
    unavailable: frozenset[str]
    must_serve: bool
    has_transfer: bool
    majority: frozenset[str] = frozenset()
    is_partial: bool = False


class FaultTimeline:
    """A timeline of a run's faults, which tells when each node was undisturbed."""

    def __init__(self, events: tuple[Event, ...], nodes: tuple[str, ...]) -> None:
        self.nodes = nodes
        self.end_ns = max((event.time for event in events if hasattr(event, "time")), default=0)
        self._roles = Roles.of(nodes)
        self.periods = list(fault_periods(events, self._roles))
        self._starts = [span.since_ns for span in self.periods]
        self.isolations = tuple(_intervals_of(ISOLATE, events))
        self.pauses = tuple(_intervals_of(PAUSE, events))
        self.has_transfer = any(span.has_transfer for span in self.periods)

    def checkable_periods(self, since: float, until: float) -> list[FaultPeriod] | None:
        """Return the periods that overlap [since, until]; each has a constant set of faults.

        Return ``None`` if the interval cannot be checked: it extends beyond the run, or a fault
        such as a lossy link excuses a stall in one of the periods.
        """
        if since < 0 or until > self.end_ns:
            return None
        first = bisect_right(self._starts, since) - 1
        last = bisect_right(self._starts, until)
        spans = self.periods[max(first, 0) : last]
        return spans if all(span.must_serve for span in spans) else None

    def undisturbed_nodes(self, since: float, until: float) -> frozenset[str]:
        """Return the nodes that were available throughout [since, until].

        The set is empty if they are not a majority, or if the interval cannot be checked: it
        extends beyond the run, or a fault such as a lossy link excuses a stall.
        """
        spans = self.checkable_periods(since, until)
        if spans is None:
            return frozenset()
        healthy = frozenset(self.nodes).difference(*(span.unavailable for span in spans))
        return healthy if self._roles.has_majority(healthy) else frozenset()


def fault_periods(events: Iterable[Event], roles: Roles) -> Iterator[FaultPeriod]:
    """Yield the periods of the run with this journal, in order."""
    active: dict[int, FaultBegan] = {}
    dead: set[str] = set()
    starting: tuple[str, ...] = ()
    since, is_damaged, clock_went_back = 0, False, False

    def span(until: float) -> FaultPeriod:
        kinds = {fault.kind for fault in active.values()}
        transfer_kinds = {kind for kind in kinds if effects_of(kind) & Effect.TRANSFERS_LEADERSHIP}
        targets = (fault.nodes for fault in active.values() if affects_only_targets(fault.kind))
        unavailable = frozenset(dead).union(starting, *targets)
        shunned = [fault.nodes for fault in active.values() if fault.kind == SHUN]
        reachable = roles.nodes.difference(unavailable, *shunned)
        # Several "shun" faults may have cut the links of several leaders, so expect no leader then.
        expects_leader = not shunned or (len(shunned) == 1 and roles.has_majority(reachable))
        must_serve = expects_leader and all(
            map(affects_only_targets, kinds - transfer_kinds - {SHUN})
        )
        must_serve &= not (is_damaged or clock_went_back)
        healthy = connected_nodes(active.values(), roles.nodes - unavailable)
        if is_partial := not roles.has_majority(healthy):
            healthy = quorum_nodes(active.values(), roles.nodes - unavailable, roles)
        is_clear = not is_damaged and all(map(others_must_serve, active.values()))
        majority = healthy if is_clear else frozenset()
        return FaultPeriod(
            since, until, unavailable, must_serve, bool(transfer_kinds), majority, is_partial
        )

    for event in events:
        match event:
            case FaultBegan(time=time, fault=number, kind=kind):
                is_slow = effects_of(kind, default=PERMANENT_EFFECTS) & PERMANENT_EFFECTS
                injection_ns = max(since, time - INJECTION_MAX_NS) if is_slow else time
                yield span(injection_ns)
                if injection_ns < time:
                    yield FaultPeriod(
                        injection_ns, time, frozenset(), must_serve=False, has_transfer=False
                    )
                active[number], since = event, time
                is_damaged |= bool(effects_of(kind) & PERMANENT_EFFECTS)
                # That delays the timers of a simulated node, which has only one clock.
                clock_went_back |= is_clock_jump(kind)
            case FaultEnded(time=time, fault=number):
                yield span(time)
                active.pop(number, None)
                since = time
            case Interference(time=time, kind=InterferenceKind.PAUSE):
                yield span(began := max(since, event.since))
                yield FaultPeriod(began, time, frozenset(), must_serve=False, has_transfer=False)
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


class UndisturbedPeriods:
    """The periods of a run without a fault, a death or a pause of Hearsay, or a recovery from one.

    Attributes:
        periods: (since, until) for each, in order; the last one may last until ``FOREVER``.
    """

    def __init__(self, events: Sequence[Event], *, ignored_kind: str = "") -> None:
        self.periods: list[tuple[int, int]] = []
        disturbances = sorted(_disturbances(without_calls(events), ignored_kind))
        answers = _answers_by_node(events) if disturbances else {}
        since = 0
        for began, ended in disturbances:
            if since < began - FAULT_ONSET_SLACK_NS:
                self.periods.append((since, began - FAULT_ONSET_SLACK_NS))
            firsts = ((it, bisect_left(it, (ended, 0))) for it in answers.values())
            # A node that never answers again may be a standby now, unless that is true of all.
            recovered = max(
                (it[at][1] for it, at in firsts if at < len(it)), default=FOREVER if answers else 0
            )
            since = max(since, ended + RECOVERY_MIN_NS, min(recovered, ended + RECOVERY_MAX_NS))
        if since < FOREVER:
            self.periods.append((since, FOREVER))

    def cover(self, since: int, until: int) -> bool:
        """Return whether the whole time from ``since`` to ``until`` was undisturbed."""
        index = bisect_right(self.periods, (since, FOREVER)) - 1
        return index >= 0 and until <= self.periods[index][1]


def _disturbances(events: Sequence[Event], ignored_kind: str) -> Iterator[tuple[int, int]]:
    ends = {it.fault: it.time for it in events if isinstance(it, FaultEnded)}
    for event in events:
        match event:
            case FaultBegan() if event.kind != ignored_kind:
                yield event.time, ends.get(event.fault, FOREVER)
            case NodeDied():
                yield event.time, FOREVER
            case Interference(kind=InterferenceKind.PAUSE):
                yield event.since, event.time
            case _:
                pass


def _answers_by_node(events: Sequence[Event]) -> dict[str, list[tuple[int, int]]]:
    """Return (invoked, completed) for the calls that succeeded at each node, in order."""
    invoked = {it.op: it.time for it in events if type(it) is Invoked}
    answers: dict[str, list[tuple[int, int]]] = {}
    for it in events:
        if type(it) is Completed and type(it.outcome) is Ok:
            answers.setdefault(it.node, []).append((invoked[it.op], it.time))
    return {node: sorted(times) for node, times in answers.items()}


def others_must_serve(fault: FaultBegan) -> bool:
    """Return whether the nodes that ``fault`` does not put out of action must still serve."""
    return is_hard_failure(fault) or affects_only_targets(fault.kind) or is_clock_jump(fault.kind)


def is_clock_jump(kind: str) -> bool:
    return Effect.TURNS_CLOCK_BACK in effects_of(kind)


def affects_only_targets(kind: str) -> bool:
    """Return whether a fault makes the nodes that it hits unavailable, and disturbs no others."""
    effects = effects_of(kind)
    return kind == ISOLATE or (bool(effects & STOP_EFFECTS) and Effect.LOSES_DATA not in effects)


def _intervals_of(kind: str, events: Iterable[Event]) -> Iterator[tuple[str, int, int]]:
    """Yield (node, since, until) for each node that a fault of this ``kind`` hit."""
    active: dict[int, FaultBegan] = {}
    for event in events:
        match event:
            case FaultBegan(fault=number) if event.kind == kind:
                active[number] = event
            case FaultEnded(time=time, fault=number) if number in active:
                began = active.pop(number)
                yield from ((node, began.time, time) for node in began.nodes)
            case _:
                pass
