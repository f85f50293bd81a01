"""Piece together the life of each node of any system, from the best record of each fact.

Starts and ends come from the harness's observations, else from the node's trace, else from the
journal.  Roles come from the trace, else from polls, else from ``leader()``.  Terms and commit
indexes come from the trace or from polls, whichever tells more.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter, itemgetter
from typing import Final, TypeVar

from hearsay.checker.raft.life import (
    FOLLOWER,
    POINTS_MAX,
    Boot,
    ClusterLife,
    End,
    Leadership,
    Point,
    thin,
)
from hearsay.histories.cluster.event import Event, NodeDied
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.observation import Down, Leading, Observation, Up
from hearsay.histories.cluster.poll import LEADER, NodePoll, StatusPoll
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import FOREVER

NO_ROLE: Final = ""
"""The role of a node of which it is only known that it runs."""

NO_TERM: Final = -1

T = TypeVar("T")

_AT: Final = attrgetter("at")


def life_of(
    nodes: Sequence[str],
    traced: ClusterLife,
    *,
    events: Iterable[Event],
    faults: Sequence[FaultWindow],
    polls: Iterable[NodePoll],
    observations: Sequence[Observation],
) -> ClusterLife:
    """Return ``traced`` with a row for each of ``nodes``, completed from the other records."""
    deaths = [event for event in events if isinstance(event, NodeDied)]
    statuses = [poll for poll in polls if isinstance(poll, StatusPoll)]
    named = [each for each in observations if isinstance(each, Leading)]
    boots = list[Boot]()
    ends = list[End]()
    leaderships = list(traced.leaderships)
    roles, terms, commits = dict(traced.roles), dict(traced.terms), dict(traced.commit_points)
    for node in dict.fromkeys([*nodes, *traced.terms]):
        booted = [boot for boot in traced.boots if boot.node == node]
        ended = [end for end in traced.ends if end.node == node]
        blows = [fault for fault in faults if _ends(fault, node)]
        died = [End(node=node, at=d.time, reason=d.status) for d in deaths if d.node == node]
        lives = list(_observed(node, observations, blows, [*ended, *died]))
        if not lives and not booted:
            lives = list(_journaled(node, blows, died))
        starts = [start for start, _ in lives]
        boots += [
            Boot(node=node, at=at, incarnation=number, term=NO_TERM)
            for number, at in enumerate(starts, start=1)
        ] or booted
        ends += [end for _, end in lives if end] if lives else ended

        said = [(poll.answered, poll.status) for poll in statuses if poll.node == node]
        terms[node] = _fuller(terms.get(node, ()), ((at, it.term) for at, it in said))
        commits[node] = _fuller(commits.get(node, ()), ((at, it.commit_index) for at, it in said))
        told: list[tuple[int, str]] = [(at, it.role) for at, it in said if it.role]
        if traced.leaderships or not (told or named):
            told = [(boot.at, FOLLOWER) for boot in booted]
            told += [(role.at, role.value) for role in roles.get(node, ())]
        elif not told:
            starts = []  # ``Replicated.leader`` is recorded only when its answer changes.
            told = [(it.time, LEADER if it.node == node else NO_ROLE) for it in named]
        roles[node] = _steps(sorted([(at, NO_ROLE) for at in starts] + told, key=itemgetter(0)))
        if not traced.leaderships:
            leaderships += _leaderships(node, roles[node])
    return replace(
        traced,
        leaderships=tuple(sorted(leaderships, key=attrgetter("from_at"))),
        boots=tuple(sorted(boots, key=_AT)),
        ends=tuple(sorted(ends, key=_AT)),
        roles=roles,
        terms=terms,
        commit_points=commits,
    )


def _ends(fault: FaultWindow, node: str) -> bool:
    """Return whether ``fault`` has ended the process of ``node``."""
    effects = effects_of(fault.kind)
    has_crashed = effects & Effect.MAY_END_PROCESS and fault.effect
    return node in fault.nodes and bool(effects & Effect.ENDS_PROCESS or has_crashed)


def _observed(
    node: str, observations: Iterable[Observation], blows: Sequence[FaultWindow], died: list[End]
) -> Iterator[tuple[int, End | None]]:
    """Yield the start and the end of each process; ``died`` and ``blows`` say why it ended."""
    times = [it.time for it in observations if isinstance(it, Up | Down) and it.node == node]
    for place in range(0, len(times), 2):
        start, end, again = (*times[place : place + 3], FOREVER, FOREVER)[:3]
        reasons = [death.reason for death in died if death.reason and start <= death.at < again]
        reasons += [fault.kind for fault in blows if end <= fault.ended and fault.began < again]
        reason = (*reasons, "its process ended")[0]
        yield start, None if end == FOREVER else End(node=node, at=end, reason=reason)


def _journaled(
    node: str, blows: Sequence[FaultWindow], died: list[End]
) -> Iterator[tuple[int, End | None]]:
    """Yield the start and the end of each process, roughly: a fault lasts until its node is up."""
    start = 0
    struck = [End(node=node, at=fault.began, reason=fault.kind) for fault in blows]
    for end in sorted([*struck, *died], key=_AT):
        if end.at >= start:
            yield start, end
            start = min((fault.ended for fault in blows if fault.ended > end.at), default=FOREVER)
    if start != FOREVER:
        yield start, None


def _fuller(
    traced: tuple[Point[int], ...], polled: Iterable[tuple[int, int | None]]
) -> tuple[Point[int], ...]:
    """Return the series that has more changes; numbers too large for JavaScript are left out."""
    return max(traced, _steps((at, n) for at, n in polled if n is not None and n < 2**52), key=len)


def _steps(values: Iterable[tuple[int, T]]) -> tuple[Point[T], ...]:
    """Return the changes among ``values``."""
    points: list[Point[T]] = []
    for at, value in values:
        if not points or points[-1].value != value:
            points.append(Point(at, value))
    return thin(points, POINTS_MAX)


def _leaderships(node: str, roles: Sequence[Point[str]]) -> Iterator[Leadership]:
    for role, later in pairwise([*roles, Point(FOREVER, NO_ROLE)]):
        if role.value == LEADER:
            yield Leadership(node=node, term=NO_TERM, from_at=role.at, until_at=later.at)
