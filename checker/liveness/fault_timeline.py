"""Say when nodes were undisturbed by faults, for the checks that hold only in such times."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec import Struct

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

FAULT_ONSET_SLACK_NS: Final = SECOND // 2
"""A fault may act this long before its beginning is confirmed; a guess."""
SETTLING_MIN_NS: Final = 2 * SECOND
SETTLING_MAX_NS: Final = 30 * SECOND
"""After a fault, the run counts as disturbed until every node has answered a new call, but for at
least the first time and at most the second.  Both are guesses."""

_PAUSE: Final = "pause"
_SHUN: Final = "partition:shun"


class Interval(NamedTuple):
    since_ns: int
    until_ns: int


class NodeInterval(NamedTuple):
    node: str
    since_ns: int
    until_ns: int


class _Answer(Struct, order=True, gc=False):
    invoked_ns: int
    completed_ns: int


class FaultTimeline:
    """Says which nodes of the built-in cluster the faults leave alone, and so must progress.

    The run is divided into *periods*, in each of which the same faults are active. A period is
    *checkable* if its faults leave the nodes that they do not hit able to work as usual: a kill
    does, but lossy links do not.

    A *shun* is a partition in which only the leader and a minority cannot reach each other.

    Attributes:
        periods: All periods of the run.
        isolations, pauses: When such a fault hit each node.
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


def _intervals_of(kind: str, events: Iterable[Event]) -> Iterator[NodeInterval]:
    """Yield an interval for each node that a fault of this ``kind`` hit."""
    active: dict[int, FaultBegan] = {}
    for event in events:
        match event:
            case FaultBegan(fault=number) if event.kind == kind:
                active[number] = event
            case FaultEnded(time=time, fault=number) if number in active:
                began = active.pop(number)
                yield from (NodeInterval(node, began.time, time) for node in began.nodes)
            case _:
                pass


class UndisturbedTimes:
    """The times without a fault, a death or a pause of Hearsay, and after the last has settled.

    Attributes:
        intervals: These times, in order; the last one may last until ``FOREVER``.
    """

    def __init__(self, events: Sequence[Event], *, ignored_kind: str | None = None) -> None:
        self.intervals: list[Interval] = []
        disturbances = sorted(_disturbances(without_calls(events), ignored_kind))
        answers = _answers_by_node(events) if disturbances else {}

        since_ns = 0
        for began_ns, ended_ns in disturbances:
            until_ns = began_ns - FAULT_ONSET_SLACK_NS
            if since_ns < until_ns:
                self.intervals.append(Interval(since_ns, until_ns))
            settling_ns = _all_answered_ns(answers, ended_ns) - ended_ns
            settling_ns = min(max(settling_ns, SETTLING_MIN_NS), SETTLING_MAX_NS)
            since_ns = max(since_ns, ended_ns + settling_ns)
        if since_ns < FOREVER:
            self.intervals.append(Interval(since_ns, FOREVER))

    def cover(self, since: int, until: int) -> bool:
        """Return whether the whole time from ``since`` to ``until`` was undisturbed."""
        index = bisect_right(self.intervals, since, key=attrgetter("since_ns")) - 1
        return index >= 0 and until <= self.intervals[index].until_ns


def _disturbances(events: Sequence[Event], ignored_kind: str | None) -> Iterator[Interval]:
    ends = {event.fault: event.time for event in events if isinstance(event, FaultEnded)}
    for event in events:
        match event:
            case FaultBegan() if event.kind != ignored_kind:
                yield Interval(event.time, ends.get(event.fault, FOREVER))
            case NodeDied():
                yield Interval(event.time, FOREVER)
            case Interference(kind=InterferenceKind.PAUSE):
                yield Interval(event.since, event.time)
            case _:
                pass


def _answers_by_node(events: Sequence[Event]) -> dict[str, list[_Answer]]:
    """Return the calls that succeeded at each node, in order."""
    invoked = {event.op: event.time for event in events if type(event) is Invoked}
    answers: dict[str, list[_Answer]] = {}
    for event in events:
        if type(event) is Completed and type(event.outcome) is Ok:
            answers.setdefault(event.node, []).append(_Answer(invoked[event.op], event.time))
    return {node: sorted(times) for node, times in answers.items()}


def _all_answered_ns(answers: dict[str, list[_Answer]], since_ns: int) -> int:
    """Return when the last node first answered a call that began after ``since_ns``."""
    if not answers:
        return since_ns  # No call of the run succeeded, so there is nothing to wait for.

    first_answers_ns = []
    for of_node in answers.values():
        index = bisect_left(of_node, since_ns, key=attrgetter("invoked_ns"))
        if index < len(of_node):
            first_answers_ns.append(of_node[index].completed_ns)
    # A node that never answers again may be a standby now, unless that is true of all.
    return max(first_answers_ns, default=FOREVER)
