"""Summarize the life of a cluster for reports: who led, who followed whom, how long logs were."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Generic, TypeAlias, TypeVar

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
from hearsay.histories.quantities import by_number

POINTS_MAX: Final = 4_000

FOLLOWER: Final = "follower"

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class Leadership:
    """The period [from_at, until_at] in which ``node`` led ``term``; nanoseconds on its clock.

    ``until_at`` may be ``FOREVER`` if no end was seen.
    """

    node: str
    term: int
    from_at: int
    until_at: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Boot:
    node: str
    at: int
    incarnation: int
    term: int


@dataclass(frozen=True, slots=True, kw_only=True)
class End:
    """The end of a node's process: ``at`` is the time of its last event before it stopped or died.

    ``reason`` is "" if the node did not give one.
    """

    node: str
    at: int
    reason: str


@dataclass(frozen=True, slots=True)
class Point(Generic[T]):
    """A point of a time series: ``value`` holds from ``at`` (nanoseconds) until the next point."""

    at: int
    value: T


Steps: TypeAlias = Mapping[str, tuple[Point[T], ...]]
"""Maps each node to the changes of one of its values (such as its term), oldest first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterLife:
    """The record of what the nodes of a cluster did over time.

    ``leaderships``, ``boots`` and ``ends`` are sorted by time. The times of different nodes can be
    compared for drawing only, and only if the nodes share a clock.

    A killed node records no stop. If it boots again, its last event before that boot counts as the
    end of its process. If it stays down, it gets no ``End``.

    Attributes:
        roles: The role names used by ``RoleChanged``; a node that boots is a follower.
        commit_points: Commit indices.
        logs: (index, term) of the last entry.
        sources: The node from which a follower pulls entries.
    """

    leaderships: tuple[Leadership, ...]
    boots: tuple[Boot, ...]
    ends: tuple[End, ...]
    roles: Steps[str]
    terms: Steps[int]
    commit_points: Steps[int]
    logs: Steps[tuple[int, int]]
    sources: Steps[str]


def cluster_life(
    traces: Mapping[str, Sequence[NodeEvent]], *, points_max: int | None = POINTS_MAX
) -> ClusterLife:
    """Summarize the traces; ``points_max`` (>= 2, or None) caps each time series' length."""
    assert points_max is None or points_max >= 2, points_max
    lives = {node: _Life(node) for node in sorted(traces, key=by_number)}
    for node, life in lives.items():
        for event in traces[node]:
            life.take(event)
        life.end_leadership(life.at)
    leaderships = [led for life in lives.values() for led in life.leaderships]
    boots = [boot for life in lives.values() for boot in life.boots]
    ends = [end for life in lives.values() for end in life.ends]

    def thinned(steps: Mapping[str, list[Point[T]]]) -> Steps[T]:
        return {node: thin(points, points_max) for node, points in steps.items()}

    return ClusterLife(
        leaderships=tuple(sorted(leaderships, key=lambda led: (led.from_at, led.node))),
        boots=tuple(sorted(boots, key=lambda boot: (boot.at, boot.node))),
        ends=tuple(sorted(ends, key=lambda end: (end.at, end.node))),
        roles=thinned({node: life.roles for node, life in lives.items()}),
        terms=thinned({node: life.terms for node, life in lives.items()}),
        commit_points=thinned({node: life.commit_points for node, life in lives.items()}),
        logs=thinned({node: life.logs for node, life in lives.items()}),
        sources=thinned({node: life.sources for node, life in lives.items()}),
    )


def value_at(points: Sequence[Point[T]], at: int, otherwise: T) -> T:
    """Return the value of the series at time ``at``, or ``otherwise`` before its first point."""
    place = bisect_right(points, at, key=lambda point: point.at)
    return points[place - 1].value if place else otherwise


class _Life:
    def __init__(self, node: str) -> None:
        self.at = 0
        self.leaderships: list[Leadership] = []
        self.boots: list[Boot] = []
        self.ends: list[End] = []
        self.roles: list[Point[str]] = []
        self.terms: list[Point[int]] = []
        self.commit_points: list[Point[int]] = []
        self.logs: list[Point[tuple[int, int]]] = []
        self.sources: list[Point[str]] = []
        self._node = node
        self._led: tuple[int, int] | None = None  # (term, start time)
        self._stopped = True

    def take(self, event: NodeEvent) -> None:
        at = event.at
        match event:
            case Booted():
                self._booted(event)
            case RoleChanged():
                self.end_leadership(at)
                if event.role == "leader":
                    self._led = (event.term, at)
                _step(self.roles, at, event.role)
                _step(self.terms, at, event.term)
            case TermAdopted():
                self.end_leadership(at)
                _step(self.terms, at, event.term)
            case Voted():
                _step(self.terms, at, event.term)
            case Persisted():
                _step(self.terms, at, event.term)
                _step(self.logs, at, (event.last_index, event.last_term))
            case Appended():
                _step(self.logs, at, (event.index, event.term))
            case Committed() | SnapshotInstalled():
                _step(self.commit_points, at, event.index)
            case SourceChosen():
                _step(self.sources, at, event.source)
            case Stopped():
                self.end_leadership(at)
                self.ends.append(End(node=self._node, at=at, reason=event.reason))
                self._stopped = True
            case _:
                pass  # Reports do not draw other events, such as applied entries and answers.
        self.at = at

    def _booted(self, event: Booted) -> None:
        # The time of the node's death is unknown; its last event is the best estimate.
        self.end_leadership(self.at)
        if not self._stopped:
            self.ends.append(End(node=self._node, at=self.at, reason=""))
        self._stopped = False
        self.boots.append(
            Boot(node=self._node, at=event.at, incarnation=event.incarnation, term=event.term)
        )
        _step(self.roles, event.at, FOLLOWER)
        _step(self.terms, event.at, event.term)
        _step(self.commit_points, event.at, event.commit_index)
        _step(self.logs, event.at, (event.last_index, event.last_term))

    def end_leadership(self, at: int) -> None:
        if self._led is not None:
            term, since = self._led
            self._led = None
            self.leaderships.append(
                Leadership(node=self._node, term=term, from_at=since, until_at=at)
            )


def _step(points: list[Point[T]], at: int, value: T) -> None:
    if not points or points[-1].value != value:
        points.append(Point(at, value))


def thin(points: list[Point[T]], points_max: int | None) -> tuple[Point[T], ...]:
    """Return at most ``points_max`` evenly spaced points, including the first and the last."""
    if points_max is None or len(points) <= points_max:
        return tuple(points)
    last = len(points) - 1
    return tuple(points[last * k // (points_max - 1)] for k in range(points_max))
