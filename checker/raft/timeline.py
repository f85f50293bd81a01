"""Summarize a cluster's timeline for reports: who led, who followed whom, how long logs were."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    Committed,
    NodeEvent,
    Persisted,
    RoleChanged,
    SnapshotInstalled,
    SourceChosen,
    Stopped,
    TermAdopted,
    Voted,
)
from hearsay.histories.text.formatting import natural_key

POINTS_MAX: Final = 4_000
"""By default, a longer time series is thinned out to this many points; a guess."""

FOLLOWER: Final = "follower"


@dataclass(frozen=True, slots=True, kw_only=True)
class Leadership:
    """The period [since_ns, until_ns] in which ``node`` led ``term``; nanoseconds on its clock.

    ``until_ns`` may be ``FOREVER`` if no end was seen.
    """

    node: str
    term: int
    since_ns: int
    until_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Boot:
    node: str
    at: int
    incarnation: int
    term: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessExit:
    """The end of a node's process: ``at`` is the time of its last event before it stopped or died.

    ``reason`` is "" if the node did not give one.
    """

    node: str
    at: int
    reason: str


@dataclass(frozen=True, slots=True)
class Point[T]:
    """A point of a time series: ``value`` holds from ``at`` (nanoseconds) until the next point."""

    at: int
    value: T


type SeriesByNode[T] = Mapping[str, tuple[Point[T], ...]]
"""Maps each node to the changes of one of its values (such as its term), oldest first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterTimeline:
    """The record of what the nodes of a cluster did over time.

    ``leaderships``, ``boots`` and ``ends`` are sorted by time. The times of different nodes can be
    compared for drawing only, and only if the nodes share a clock.

    A killed node records no stop. If it boots again, its last event before that boot counts as the
    end of its process. If it stays down, it gets no ``ProcessExit``.

    Attributes:
        roles: The role names used by ``RoleChanged``; a node that boots is a follower.
        commit_points: Commit indices.
        logs: (index, term) of the last entry.
        sources: The node from which a follower pulls entries.
    """

    leaderships: tuple[Leadership, ...]
    boots: tuple[Boot, ...]
    ends: tuple[ProcessExit, ...]
    roles: SeriesByNode[str]
    terms: SeriesByNode[int]
    commit_points: SeriesByNode[int]
    logs: SeriesByNode[tuple[int, int]]
    sources: SeriesByNode[str]


def cluster_timeline(
    traces: Mapping[str, Sequence[NodeEvent]], *, points_max: int | None = POINTS_MAX
) -> ClusterTimeline:
    """Summarize the traces; ``points_max`` (>= 2, or None) caps each time series' length."""
    assert points_max is None or points_max >= 2, points_max
    timelines = {node: _NodeTimeline(node) for node in sorted(traces, key=natural_key)}
    for node, timeline in timelines.items():
        for event in traces[node]:
            timeline.record(event)
        timeline.end_leadership(timeline.last_event_ns)

    leaderships = [
        leadership for timeline in timelines.values() for leadership in timeline.leaderships
    ]
    boots = [boot for timeline in timelines.values() for boot in timeline.boots]
    ends = [end for timeline in timelines.values() for end in timeline.ends]

    def series[T](points_of: Callable[[_NodeTimeline], list[Point[T]]]) -> SeriesByNode[T]:
        return {
            node: downsample(points_of(timeline), points_max)
            for node, timeline in timelines.items()
        }

    return ClusterTimeline(
        leaderships=tuple(
            sorted(leaderships, key=lambda leadership: (leadership.since_ns, leadership.node))
        ),
        boots=tuple(sorted(boots, key=lambda boot: (boot.at, boot.node))),
        ends=tuple(sorted(ends, key=lambda end: (end.at, end.node))),
        roles=series(lambda timeline: timeline.roles),
        terms=series(lambda timeline: timeline.terms),
        commit_points=series(lambda timeline: timeline.commit_points),
        logs=series(lambda timeline: timeline.logs),
        sources=series(lambda timeline: timeline.sources),
    )


def value_at[T](points: Sequence[Point[T]], at_ns: int, default: T) -> T:
    """Return the value of the series at time ``at_ns``, or ``default`` before its first point."""
    index = bisect_right(points, at_ns, key=lambda point: point.at)
    return points[index - 1].value if index else default


class _NodeTimeline:
    """Builds the time series of one node from its events, in the order of its trace."""

    def __init__(self, node: str) -> None:
        self.last_event_ns = 0
        self.leaderships: list[Leadership] = []
        self.boots: list[Boot] = []
        self.ends: list[ProcessExit] = []
        self.roles: list[Point[str]] = []
        self.terms: list[Point[int]] = []
        self.commit_points: list[Point[int]] = []
        self.logs: list[Point[tuple[int, int]]] = []
        self.sources: list[Point[str]] = []
        self._node = node
        self._leadership: tuple[int, int] | None = None  # (term, start time)
        self._stopped = True

    def record(self, event: NodeEvent) -> None:
        at_ns = event.at
        match event:
            case Booted():
                self._record_boot(event)
            case RoleChanged():
                self._record_role_change(event)
            case TermAdopted():
                self.end_leadership(at_ns)
                _append_if_changed(self.terms, at_ns, event.term)
            case Voted():
                _append_if_changed(self.terms, at_ns, event.term)
            case Persisted():
                _append_if_changed(self.terms, at_ns, event.term)
                _append_if_changed(self.logs, at_ns, (event.last_index, event.last_term))
            case Appended():
                _append_if_changed(self.logs, at_ns, (event.index, event.term))
            case Committed() | SnapshotInstalled():
                _append_if_changed(self.commit_points, at_ns, event.index)
            case SourceChosen():
                _append_if_changed(self.sources, at_ns, event.source)
            case Stopped():
                self.end_leadership(at_ns)
                self.ends.append(ProcessExit(node=self._node, at=at_ns, reason=event.reason))
                self._stopped = True
            case _:
                pass  # Reports do not draw other events, such as applied entries and answers.
        self.last_event_ns = at_ns

    def _record_boot(self, event: Booted) -> None:
        # The time of the node's death is unknown; its last event is the best estimate.
        self.end_leadership(self.last_event_ns)
        if not self._stopped:
            self.ends.append(ProcessExit(node=self._node, at=self.last_event_ns, reason=""))
        self._stopped = False
        self.boots.append(
            Boot(node=self._node, at=event.at, incarnation=event.incarnation, term=event.term)
        )
        _append_if_changed(self.roles, event.at, FOLLOWER)
        _append_if_changed(self.terms, event.at, event.term)
        _append_if_changed(self.commit_points, event.at, event.commit_index)
        _append_if_changed(self.logs, event.at, (event.last_index, event.last_term))

    def _record_role_change(self, event: RoleChanged) -> None:
        self.end_leadership(event.at)
        if event.role == "leader":
            self._leadership = (event.term, event.at)
        _append_if_changed(self.roles, event.at, event.role)
        _append_if_changed(self.terms, event.at, event.term)

    def end_leadership(self, at_ns: int) -> None:
        if self._leadership is not None:
            term, since = self._leadership
            self._leadership = None
            self.leaderships.append(
                Leadership(node=self._node, term=term, since_ns=since, until_ns=at_ns)
            )


def _append_if_changed[T](points: list[Point[T]], at_ns: int, value: T) -> None:
    if not points or points[-1].value != value:
        points.append(Point(at_ns, value))


def downsample[T](points: list[Point[T]], points_max: int | None) -> tuple[Point[T], ...]:
    """Return at most ``points_max`` evenly spaced points, including the first and the last."""
    if points_max is None or len(points) <= points_max:
        return tuple(points)
    last = len(points) - 1
    return tuple(points[last * k // (points_max - 1)] for k in range(points_max))
