"""Compute which abstract states a cluster visited: a measure of what a search has covered.

An abstract state says how each node relates to the others, never which node it is or what it holds.
Two runs that visit the same states have tried roughly the same situations; one that visits a new
state has tried something else (coverage as in greybox fuzzing; for models of replicated systems:
Gulcan et al., "Model-guided fuzzing of distributed systems", 2024).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from operator import itemgetter
from typing import Any, Final, assert_never

from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, NodeDied
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    Committed,
    NodeEvent,
    RoleChanged,
    SnapshotInstalled,
    Stopped,
    TermAdopted,
    Truncated,
)

_StateEvent = (
    Appended
    | Booted
    | Committed
    | RoleChanged
    | SnapshotInstalled
    | Stopped
    | TermAdopted
    | Truncated
)
_STATE_EVENTS: Final = frozenset(_StateEvent.__args__)

_ROLES: Final = {"follower": 0, "pre_candidate": 1, "candidate": 2, "leader": 3}
_LEADER: Final = 3
_DOWN: Final = 4
_FAULTS: Final = (
    Effect.CUTS_LINKS,
    Effect.DISTURBS_LINKS,
    Effect.ENDS_PROCESS,
    Effect.PAUSES_PROCESS,
    Effect.SHIFTS_CLOCK,
    Effect.HINDERS_DISK,
)
"""The fault effects that abstract states tell apart; all other faults form one extra group."""
_BITS: Final = 12
"""The number of bits that encode one node in an abstract state.

A node has one of 5 roles. Compared with the other nodes, its term falls into one of 3 classes, its
log into one of 4, and its commit point into one of 4. It suffers one of 8 groups of faults
(including "none"), and is recovering or not: 5 * 3 * 4 * 4 * 8 * 2 = 3,840 values.
"""


def visited_states(
    traces: Mapping[str, Sequence[NodeEvent]], events: Sequence[Event]
) -> frozenset[int]:
    """Return the abstract states that a run visits, as integers that are comparable across runs.

    A state is a multiset with one description per node, which consists of:

    1. role: follower, pre-candidate, candidate, leader, or down;
    2. term: the highest of all nodes, the one before it, or an older one;
    3. log, compared with that of the leader of the highest term (or, without a leader, with the
       most up-to-date one): equal, behind, ahead or diverged;
    4. commit index: whether it is the highest, and whether it is the end of the node's own log;
    5. the kind of the latest fault that is active on the node, if any, and whether the node started
       without its disk and has not learned of a commit since.

    Logs are compared by their last entries, which is enough where log matching holds.

    Args:
        traces: All events of each node. Their times must be on one clock, as in a simulation.
        events: The journal, which lists the faults.

    Cost: O(n) in the number of events, each change O(number of nodes).
    """
    cluster = _Cluster(sorted(traces))
    now = -1
    states: set[int] = set()
    for time, node, event in _merged(traces, events):
        if time != now:
            # All events of one instant are one step: the states between them lasted no time.
            states.add(cluster.state())
            now = time
        cluster.take(node, event)
    return frozenset({*states, cluster.state()})


def _merged(
    traces: Mapping[str, Sequence[NodeEvent]], events: Sequence[Event]
) -> list[tuple[int, str, Any]]:
    """Return (time, node, event) for all events that may change the abstract state, by time."""
    state_events = _STATE_EVENTS
    merged: list[tuple[int, str, Any]] = [
        (event.time, "", event)
        for event in events
        if isinstance(event, FaultBegan | FaultEnded | NodeDied)
    ]
    for node in sorted(traces):
        merged += [(event.at, node, event) for event in traces[node] if type(event) in state_events]
    merged.sort(key=itemgetter(0))
    return merged


class _Node:
    __slots__ = ("commit", "fault", "recovering", "role", "term", "terms")

    def __init__(self) -> None:
        self.role = _DOWN
        self.term = 0
        # The term of each log entry by index; index 0 stands for the empty log.
        self.terms = [0]
        self.commit = 0
        self.fault = 0
        self.recovering = 0


class _Cluster:
    def __init__(self, names: Sequence[str]) -> None:
        self._nodes = {name: _Node() for name in names}
        self._all = list(self._nodes.values())
        # The index and term of an entry determine the term of the entry before it (log matching).
        self._before: dict[tuple[int, int], int] = {}
        self._faults: dict[int, tuple[int, tuple[str, ...]]] = {}
        """Maps the id of each active fault to (its category, the nodes that it hit).

        Categories 1 to 6 follow ``_FAULTS``: 1 cuts links, 2 disturbs them, and so on. A fault that
        fits none of them has category 7.
        """

    def take(self, name: str, event: _StateEvent | FaultBegan | FaultEnded | NodeDied) -> None:
        match event:
            case FaultBegan() | FaultEnded() | NodeDied():
                self._take_fault(event)
            case _:
                self._take_state_event(self._nodes[name], event)

    def _take_state_event(self, node: _Node, event: _StateEvent) -> None:
        match event:
            case Appended(index=index, term=term):
                terms = node.terms
                if index != len(terms):  # Only faulty nodes leave gaps or overwrite entries.
                    del terms[index:]
                    terms.extend([0] * (index - len(terms)))
                self._before.setdefault((index, term), terms[-1])
                terms.append(term)
            case Committed(index=index):
                node.commit, node.recovering = index, 0
            case Truncated(from_index=index):
                del node.terms[max(1, index) :]
            case RoleChanged(role=role, term=term):
                node.role, node.term = _ROLES[role], term
            case TermAdopted(term=term):
                node.term = term
            case Booted():
                node.role, node.term = _ROLES["follower"], event.term
                node.commit, node.recovering = event.commit_index, int(event.recovering)
                self._hold(node, event.last_index, event.last_term)
            case SnapshotInstalled(index=index, term=term):
                if not (index < len(node.terms) and node.terms[index] == term):
                    self._hold(node, index, term)
                node.commit = max(node.commit, index)
            case Stopped():
                node.role = _DOWN
            case _:
                assert_never(event)

    def _take_fault(self, event: FaultBegan | FaultEnded | NodeDied) -> None:
        match event:
            case FaultBegan(kind=kind, nodes=names):
                effects = effects_of(kind)
                number = next(
                    (n for n, flags in enumerate(_FAULTS, 1) if effects & flags), len(_FAULTS) + 1
                )
                self._faults[event.fault] = number, names
                for node in self._named(names):
                    node.fault = number
                    if effects & Effect.ENDS_PROCESS:
                        node.role = _DOWN
            case FaultEnded():
                _, ended = self._faults.pop(event.fault, (0, ()))
                for node in self._named(ended):
                    node.fault = 0
                for number, names in self._faults.values():  # The latest fault wins.
                    for node in self._named(names):
                        node.fault = number
            case NodeDied():
                for node in self._named((event.node,)):
                    node.role = _DOWN
            case _:
                assert_never(event)

    def _named(self, names: Sequence[str]) -> Iterator[_Node]:
        return (self._nodes[name] for name in names if name in self._nodes)

    def _hold(self, node: _Node, index: int, term: int) -> None:
        """Set our model of the node's log to one whose last entry has this ``index`` and ``term``.

        The terms of the earlier entries are looked up among the appends seen so far on any node.
        """
        if index < len(node.terms) and node.terms[index] == term:
            del node.terms[index + 1 :]
            return
        node.terms = terms = [0] * (index + 1)
        while index > 0:
            terms[index] = term
            term = self._before.get((index, term), 0)
            index -= 1

    def state(self) -> int:
        """Return the abstract state as one integer: a bit field per node, in sorted order."""
        nodes = self._all
        highest = max([node.term for node in nodes])
        commit_max = max([node.commit for node in nodes])
        leading = [node for node in nodes if node.role == _LEADER and node.term == highest]
        log = leading[0].terms if leading else max([n.terms for n in nodes], key=_up_to_date)
        end = len(log)
        codes = []
        for node in nodes:
            terms = node.terms
            length = len(terms)
            if length == end:
                relation = 0 if terms[-1] == log[-1] else 3
            elif length < end:
                relation = 1 if log[length - 1] == terms[-1] else 3
            else:
                relation = 2 if terms[end - 1] == log[-1] else 3
            behind = highest - node.term
            code = node.role * 3 + (min(behind, 2))
            code = code * 4 + relation
            code = code * 4 + 2 * (node.commit < commit_max) + (node.commit < length - 1)
            codes.append((code * 8 + node.fault) * 2 + node.recovering)
        codes.sort()
        state = 1
        for code in codes:
            state = state << _BITS | code
        return state


def _up_to_date(terms: Sequence[int]) -> tuple[int, int]:
    """Return the key by which Raft compares logs: the last term, then the length."""
    return terms[-1], len(terms)
