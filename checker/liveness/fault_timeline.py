"""Say when nodes were undisturbed by faults, for the checks that hold only in such times."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from hearsay.base.units import SECOND
from hearsay.checker.liveness.cluster_state import (
    ISOLATE,
    ClusterState,
    affects_only_targets,
    periods_of,
)
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    InterferenceKind,
    Invoked,
    NodeDied,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.op import FOREVER

AVAILABILITY_SOURCE: Final = "Ongaro 2014, sections 3.9, 6.2, 9.6; Howard & Abraham 2020"
"""The literature that says when a cluster must serve in spite of faults."""

FAULT_ONSET_SLACK_NS: Final = SECOND // 2
"""A fault may act this long before its beginning is confirmed."""
RECOVERY_MIN_NS: Final = 2 * SECOND
RECOVERY_MAX_NS: Final = 30 * SECOND
"""A system recovers from a fault until its nodes answer calls again, but within these limits."""

_PAUSE: Final = "pause"
_SHUN: Final = "partition:shun"


class FaultTimeline:
    """The times at which the built-in cluster's nodes must make progress, step by step.

    The run is divided into *periods*, in each of which the same faults are active. A period is
    *checkable* if its faults leave the nodes that they do not hit able to work as usual: a kill
    does, but lossy links do not.

    A *shun* is a partition in which only the leader and a minority cannot reach each other.

    Attributes:
        periods: All periods of the run.
        isolations, pauses: (node, since, until) for each node that such a fault hit.
        has_transfer: True if any fault may have made a working leader hand over.
    """

    def __init__(self, events: Sequence[Event], nodes: tuple[str, ...]) -> None:
        cluster_events = without_calls(events)
        self.nodes = nodes
        self.end_ns = max((event.time for event in events if hasattr(event, "time")), default=0)
        self.periods = list(periods_of(cluster_events))
        self.isolations = tuple(_intervals_of(ISOLATE, cluster_events))
        self.pauses = tuple(_intervals_of(_PAUSE, cluster_events))
        self.has_transfer = any(
            _is_transfer(event) for event in cluster_events if isinstance(event, FaultBegan)
        )

        self._roles = Roles.of(nodes)
        self._starts_ns = [period.since_ns for period in self.periods]
        self._unavailable = [period.state.unavailable for period in self.periods]
        self._is_checkable = [self._expects_progress(period.state) for period in self.periods]

    @property
    def checkable_count(self) -> int:
        """Return the number of periods in which progress is expected."""
        return self._is_checkable.count(True)

    def is_checkable(self, since_ns: float, until_ns: float) -> bool:
        """Return whether [since, until] lies within the run, and progress is expected in it."""
        if since_ns < 0 or until_ns > self.end_ns:
            return False
        return all(self._is_checkable[self._overlapping(since_ns, until_ns)])

    def undisturbed_nodes(self, since_ns: float, until_ns: float) -> frozenset[str]:
        """Return the nodes that were available throughout [since, until].

        The set is empty if they are not a majority, or if the interval is not checkable.
        """
        if not self.is_checkable(since_ns, until_ns):
            return frozenset()
        unavailable = self._unavailable[self._overlapping(since_ns, until_ns)]
        healthy = self._roles.nodes.difference(*unavailable)
        return healthy if self._roles.has_majority(healthy) else frozenset()

    def _overlapping(self, since_ns: float, until_ns: float) -> slice:
        first = bisect_right(self._starts_ns, since_ns) - 1
        return slice(first, bisect_right(self._starts_ns, until_ns))

    def _expects_progress(self, state: ClusterState) -> bool:
        if state.is_unknown or state.is_damaged:
            return False
        if state.clock_went_back:
            return False  # A simulated node has only one clock, so its timers now stand still.

        # A node that the leader shuns gets its entries and heartbeats through other nodes.  But the
        # leader needs direct links to a majority, and two such faults may have hit two leaders.
        shuns = [fault for fault in state.faults if fault.kind == _SHUN]
        if len(shuns) > 1:
            return False
        if shuns:
            reachable = self._roles.nodes.difference(state.unavailable, shuns[0].nodes)
            if not self._roles.has_majority(reachable):
                return False

        others = (fault for fault in state.faults if fault.kind != _SHUN)
        return all(affects_only_targets(fault.kind) or _is_transfer(fault) for fault in others)


def _is_transfer(fault: FaultBegan) -> bool:
    return Effect.TRANSFERS_LEADERSHIP in effects_of(fault.kind)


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


class UndisturbedPeriods:
    """The periods of a run without a fault, a death or a pause of Hearsay, or a recovery from one.

    Attributes:
        periods: (since, until) for each, in order; the last one may last until ``FOREVER``.
    """

    def __init__(self, events: Sequence[Event], *, ignored_kind: str = "") -> None:
        self.periods: list[tuple[int, int]] = []
        disturbances = sorted(_disturbances(without_calls(events), ignored_kind))
        answers = _answers_by_node(events) if disturbances else {}

        since_ns = 0
        for began_ns, ended_ns in disturbances:
            until_ns = began_ns - FAULT_ONSET_SLACK_NS
            if since_ns < until_ns:
                self.periods.append((since_ns, until_ns))
            recovery_ns = _all_answered_ns(answers.values(), ended_ns) - ended_ns
            recovery_ns = min(max(recovery_ns, RECOVERY_MIN_NS), RECOVERY_MAX_NS)
            since_ns = max(since_ns, ended_ns + recovery_ns)
        if since_ns < FOREVER:
            self.periods.append((since_ns, FOREVER))

    def cover(self, since: int, until: int) -> bool:
        """Return whether the whole time from ``since`` to ``until`` was undisturbed."""
        index = bisect_right(self.periods, (since, FOREVER)) - 1
        return index >= 0 and until <= self.periods[index][1]


def _disturbances(events: Sequence[Event], ignored_kind: str) -> Iterator[tuple[int, int]]:
    ends = {event.fault: event.time for event in events if isinstance(event, FaultEnded)}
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
    invoked = {event.op: event.time for event in events if type(event) is Invoked}
    answers: dict[str, list[tuple[int, int]]] = {}
    for event in events:
        if type(event) is Completed and type(event.outcome) is Ok:
            answers.setdefault(event.node, []).append((invoked[event.op], event.time))
    return {node: sorted(times) for node, times in answers.items()}


def _all_answered_ns(answers: Iterable[Sequence[tuple[int, int]]], since_ns: int) -> int:
    """Return when the last node first answered a call that began after ``since_ns``."""
    first_answers_ns = []
    has_silent_node = False
    for of_node in answers:
        index = bisect_left(of_node, (since_ns, 0))
        if index < len(of_node):
            first_answers_ns.append(of_node[index][1])
        else:
            has_silent_node = True

    # A node that never answers again may be a standby now, unless that is true of all.
    if has_silent_node and not first_answers_ns:
        return FOREVER
    return max(first_answers_ns, default=since_ns)
