"""Falsify one event in the traces of a good run."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

from hearsay.checker.raft.violations import Invariant
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    MembershipChanged,
    NodeEvent,
    RoleChanged,
    TraceEvent,
)

Traces: TypeAlias = Mapping[str, Sequence[NodeEvent]]
Replacement: TypeAlias = NodeEvent | tuple[NodeEvent, ...]
"""The event or events that replace a real event when a trace is falsified."""


class NoSuchEvent(LookupError):
    """A falsification (``Lie``) cannot be applied, because the run lacks an event that it needs."""


class Run:
    """The traces of a good run, with their events indexed by type."""

    def __init__(self, traces: Traces) -> None:
        self.traces = traces
        self._by_type: dict[type, list[tuple[Moment, Any]]] = {}
        for node in sorted(traces):
            for position, event in enumerate(traces[node]):
                moment = Moment(self, node, position)
                self._by_type.setdefault(type(event), []).append((moment, event))

    def all[E: TraceEvent](self, kind: type[E]) -> Sequence[tuple[Moment, E]]:
        """Return all events of one type, node by node, as (position in the trace, event)."""
        return self._by_type.get(kind, ())


@dataclass(frozen=True, slots=True)
class Moment:
    """The place of one event: how many events of ``node`` come before it."""

    run: Run
    node: str
    position: int

    def last[E: TraceEvent](self, kind: type[E]) -> E:
        """Return the node's last ``kind`` event before this moment, even from before a restart.

        Raises:
            NoSuchEvent: There is none.
        """
        return _first(kind, reversed(self.run.traces[self.node][: self.position]))

    def next[E: TraceEvent](self, kind: type[E]) -> E:
        """Return the next event of that type before the node restarts.

        Raises:
            NoSuchEvent: There is none.
        """
        return _first(kind, self._rest_of_incarnation())

    def all[E: TraceEvent](self, kind: type[E]) -> Sequence[tuple[Moment, E]]:
        """Return all events of one type, of all nodes, as (position in the trace, event)."""
        return self.run.all(kind)

    def entry(self, index: int) -> Appended:
        """Return the node's last ``Appended`` event for ``index`` before this moment.

        Raises:
            NoSuchEvent: The node has no such entry, or got it in a snapshot.
        """
        for event in reversed(self.run.traces[self.node][: self.position]):
            if isinstance(event, Appended) and event.index == index:
                return event
        raise NoSuchEvent(f"entry {index}")

    @property
    def leads(self) -> bool:
        """Return whether ``self.node`` is the leader at this point of its trace."""
        for event in reversed(self.run.traces[self.node][: self.position]):
            if isinstance(event, Booted | RoleChanged):
                return isinstance(event, RoleChanged) and event.role == "leader"
        return False

    @property
    def voters(self) -> tuple[str, ...]:
        """Return the voting members, as ``self.node`` knows them at this point of its trace."""
        for event in reversed(self.run.traces[self.node][: self.position]):
            if isinstance(event, MembershipChanged):
                return event.voters
            if isinstance(event, Booted):
                return event.members
        return ()

    def other(self, *names: str | None) -> str:
        """Return a node that is not among those named."""
        return next(node for node in sorted(self.run.traces) if node not in names)

    def _rest_of_incarnation(self) -> Iterator[NodeEvent]:
        for event in self.run.traces[self.node][self.position + 1 :]:
            if isinstance(event, Booted):
                return
            yield event


def _first[E: TraceEvent](kind: type[E], events: Iterator[NodeEvent]) -> E:
    for event in events:
        if isinstance(event, kind):
            return event
    raise NoSuchEvent(kind.__name__)


def _always(event: TraceEvent, here: Moment) -> object:
    del event, here
    return True


@dataclass(frozen=True, slots=True)
class Lie[E: TraceEvent]:
    """One way to falsify an event of type ``event``.

    Attributes:
        rule: The invariant that the checker must report as violated. For a falsification that no
            invariant can detect, a text that says why.
        falsify: Returns what the trace says instead of the event.
        fits: Returns something true if the event can be falsified in this way.
    """

    event: type[E]
    rule: Invariant | str
    falsify: Callable[[E, Moment], Replacement]
    fits: Callable[[E, Moment], object] = _always


@dataclass(frozen=True, slots=True)
class Falsified:
    """A run's traces in which one event was tampered with.

    ``true`` is the original event. ``replacement`` holds the events put in its place: none if it
    was deleted.
    """

    traces: Traces
    true: NodeEvent
    replacement: tuple[NodeEvent, ...]


def falsify(lie: Lie[Any], run: Run, rng: random.Random) -> Falsified | None:
    """Falsify a random event of ``run`` as ``lie`` describes; ``None`` if no event suits."""
    moments = run.all(lie.event)
    for moment, event in rng.sample(moments, len(moments)):
        try:
            if not lie.fits(event, moment):
                continue
            replacement = lie.falsify(event, moment)
        except NoSuchEvent:
            continue
        replacement = replacement if isinstance(replacement, tuple) else (replacement,)
        events = run.traces[moment.node]
        events = (*events[: moment.position], *replacement, *events[moment.position + 1 :])
        return Falsified({**run.traces, moment.node: events}, event, replacement)
    return None
