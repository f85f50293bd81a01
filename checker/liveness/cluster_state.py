"""Follow what the faults of a run do to its nodes, and divide the run into periods by that."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    InterferenceKind,
    NodeDied,
    Note,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.op import FOREVER

ISOLATE: Final = "partition:isolate"
TRANSFER: Final = "membership:transfer"

RESTART_EFFECTS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS
_STOP_EFFECTS: Final = RESTART_EFFECTS | Effect.PAUSES_PROCESS
_PERMANENT_EFFECTS: Final = Effect.LOSES_DATA | Effect.CHANGES_MEMBERS


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterState:
    """What is wrong with the cluster at one moment.  The default is a cluster without faults.

    Attributes:
        faults: The active faults, the oldest first.
        dead: The nodes that have died by themselves.
        starting: The nodes that no fault holds down any more, but that are not ready yet.
        is_damaged: True once a fault has destroyed data or changed the members.  Hearsay then no
            longer knows which nodes make a majority.
        clock_went_back: True once a fault may have set a clock back.
        is_unknown: True while a fault is being injected, or while Hearsay itself does not run.
    """

    faults: tuple[FaultBegan, ...] = ()
    dead: frozenset[str] = frozenset()
    starting: frozenset[str] = frozenset()
    is_damaged: bool = False
    clock_went_back: bool = False
    is_unknown: bool = False

    def after(self, event: Event) -> ClusterState:
        """Return the state that follows ``event``; this very object if it changes nothing."""
        match event:
            case FaultBegan(kind=kind):
                return replace(
                    self,
                    faults=(*self.faults, event),
                    is_damaged=self.is_damaged or bool(effects_of(kind) & _PERMANENT_EFFECTS),
                    clock_went_back=self.clock_went_back or is_clock_jump(kind),
                )
            case FaultEnded(fault=number):
                others = tuple(fault for fault in self.faults if fault.fault != number)
                return replace(self, faults=others)
            case NodeDied(node=node):
                return replace(self, dead=self.dead | {node})
            case Note(topic="starting", nodes=nodes):
                return replace(self, starting=frozenset(nodes))
            case _:
                return self

    @property
    def unavailable(self) -> frozenset[str]:
        """Return the nodes that are dead, starting, stopped or isolated, or are about to crash."""
        targets = (fault.nodes for fault in self.faults if affects_only_targets(fault.kind))
        return self.dead.union(self.starting, *targets)

    @property
    def degraded(self) -> frozenset[str]:
        """Return the nodes whose disks, or all of whose links, work badly."""
        # A fault that lists its links may leave the other links of its target nodes intact.
        faults = (fault for fault in self.faults if is_degradation(fault) and not fault.cuts)
        return frozenset[str]().union(*(fault.nodes for fault in faults))


@dataclass(frozen=True, slots=True)
class Period:
    """A period [since, until) in which the cluster's state stays the same."""

    since_ns: int
    until_ns: int
    state: ClusterState


def periods_of(events: Iterable[Event]) -> Iterator[Period]:
    """Yield the periods of the run with this journal, in order; the last ends at ``FOREVER``."""
    since_ns, state = 0, ClusterState()
    for event in events:
        if not isinstance(event, FaultBegan | FaultEnded | NodeDied | Note | Interference):
            continue
        following = state.after(event)
        known_until_ns = max(since_ns, _unknown_since_ns(event))
        if following is state and known_until_ns == event.time:
            continue  # This only saves time.

        yield Period(since_ns, known_until_ns, state)
        if known_until_ns < event.time:
            yield Period(known_until_ns, event.time, replace(state, is_unknown=True))
        since_ns, state = event.time, following

    yield Period(since_ns, FOREVER, state)


def _unknown_since_ns(event: FaultBegan | FaultEnded | NodeDied | Note | Interference) -> int:
    """Return the time from which the state was unknown, until ``event`` was journaled."""
    match event:
        case FaultBegan():
            # A node that is asked to end may refuse calls for seconds before its process is gone.
            return event.started
        case Interference(kind=InterferenceKind.PAUSE):
            return event.since
        case _:
            return event.time


def is_clock_jump(kind: str) -> bool:
    return Effect.TURNS_CLOCK_BACK in effects_of(kind)


def is_degradation(fault: FaultBegan) -> bool:
    """Return whether ``fault`` makes links or disks work badly, in a way that nodes can notice."""
    if not effects_of(fault.kind) & (Effect.DEGRADES_LINKS | Effect.DEGRADES_DISK):
        return False
    if fault.cuts:
        return True  # It names the links between nodes that it hits.

    # A fault on all links of a node may hurt only its clients: it may drop only their calls, or
    # only their link may carry more than a throttle lets through.  No other node can tell.
    return not fault.kind.startswith(("connections", "calls", "slow:throttle"))


def affects_only_targets(kind: str) -> bool:
    """Return whether a fault makes the nodes that it hits unavailable, and disturbs no others."""
    return kind == ISOLATE or bool(effects_of(kind) & _STOP_EFFECTS)
