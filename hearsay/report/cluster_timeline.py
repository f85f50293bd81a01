"""Piece together the timeline of each node of any system, from the best record of each fact.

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

from hearsay.checker.raft.timeline import (
    FOLLOWER,
    POINTS_MAX,
    Boot,
    ClusterTimeline,
    Leadership,
    Point,
    ProcessExit,
    downsample,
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


def build_timeline(
    nodes: Sequence[str],
    traced: ClusterTimeline,
    *,
    events: Iterable[Event],
    faults: Sequence[FaultWindow],
    polls: Iterable[NodePoll],
    observations: Sequence[Observation],
) -> ClusterTimeline:
    """Return ``traced`` with a row for each of ``nodes``, completed from the other records."""
    deaths = [event for event in events if isinstance(event, NodeDied)]
    statuses = [poll for poll in polls if isinstance(poll, StatusPoll)]
    leader_changes = [each for each in observations if isinstance(each, Leading)]
    boots = list[Boot]()
    ends = list[ProcessExit]()
    leaderships = list(traced.leaderships)
    roles, terms, commits = dict(traced.roles), dict(traced.terms), dict(traced.commit_points)
    for node in dict.fromkeys([*nodes, *traced.terms]):
        booted = [boot for boot in traced.boots if boot.node == node]
        ended = [end for end in traced.ends if end.node == node]
        kills = [fault for fault in faults if _kills(fault, node)]
        died = [
            ProcessExit(node=node, at=d.time, reason=d.status) for d in deaths if d.node == node
        ]
        incarnations = list(_observed_incarnations(node, observations, kills, [*ended, *died]))
        if not incarnations and not booted:
            incarnations = list(_journaled_incarnations(node, kills, died))
        starts = [start for start, _ in incarnations]
        boots += [
            Boot(node=node, at=at, incarnation=number, term=NO_TERM)
            for number, at in enumerate(starts, start=1)
        ] or booted
        ends += [end for _, end in incarnations if end] if incarnations else ended

        polled = [(poll.answered, poll.status) for poll in statuses if poll.node == node]
        terms[node] = _longer_series(terms.get(node, ()), ((at, it.term) for at, it in polled))
        commits[node] = _longer_series(
            commits.get(node, ()), ((at, it.commit_index) for at, it in polled)
        )
        role_changes: list[tuple[int, str]] = [(at, it.role) for at, it in polled if it.role]
        if traced.leaderships or not (role_changes or leader_changes):
            role_changes = [(boot.at, FOLLOWER) for boot in booted]
            role_changes += [(role.at, role.value) for role in roles.get(node, ())]
        elif not role_changes:
            starts = []  # ``Replicated.leader`` is recorded only when its answer changes.
            role_changes = [
                (it.time, LEADER if it.node == node else NO_ROLE) for it in leader_changes
            ]
        roles[node] = _change_points(
            sorted([(at, NO_ROLE) for at in starts] + role_changes, key=itemgetter(0))
        )
        if not traced.leaderships:
            leaderships += _leaderships(node, roles[node])
    return replace(
        traced,
        leaderships=tuple(sorted(leaderships, key=attrgetter("since_ns"))),
        boots=tuple(sorted(boots, key=_AT)),
        ends=tuple(sorted(ends, key=_AT)),
        roles=roles,
        terms=terms,
        commit_points=commits,
    )


def _kills(fault: FaultWindow, node: str) -> bool:
    """Return whether ``fault`` has ended the process of ``node``."""
    effects = effects_of(fault.kind)
    has_crashed = effects & Effect.MAY_END_PROCESS and fault.effect
    return node in fault.nodes and bool(effects & Effect.ENDS_PROCESS or has_crashed)


def _observed_incarnations(
    node: str,
    observations: Iterable[Observation],
    kills: Sequence[FaultWindow],
    died: list[ProcessExit],
) -> Iterator[tuple[int, ProcessExit | None]]:
    """Yield the start and the end of each process; ``died`` and ``kills`` say why it ended."""
    times = [it.time for it in observations if isinstance(it, Up | Down) and it.node == node]
    for index in range(0, len(times), 2):
        start = times[index]
        end = times[index + 1] if index + 1 < len(times) else FOREVER
        restart = times[index + 2] if index + 2 < len(times) else FOREVER
        reasons = [death.reason for death in died if death.reason and start <= death.at < restart]
        reasons += [fault.kind for fault in kills if end <= fault.ended and fault.began < restart]
        reason = reasons[0] if reasons else "its process ended"
        yield start, None if end == FOREVER else ProcessExit(node=node, at=end, reason=reason)


def _journaled_incarnations(
    node: str, kills: Sequence[FaultWindow], died: list[ProcessExit]
) -> Iterator[tuple[int, ProcessExit | None]]:
    """Yield the start and the end of each process, roughly: a fault lasts until its node is up."""
    start = 0
    killed = [ProcessExit(node=node, at=fault.confirmed, reason=fault.kind) for fault in kills]
    for end in sorted([*killed, *died], key=_AT):
        if end.at >= start:
            yield start, end
            start = min((fault.ended for fault in kills if fault.ended > end.at), default=FOREVER)
    if start != FOREVER:
        yield start, None


def _longer_series(
    traced: tuple[Point[int], ...], polled: Iterable[tuple[int, int | None]]
) -> tuple[Point[int], ...]:
    """Return the series that has more changes; numbers too large for JavaScript are left out."""
    return max(
        traced, _change_points((at, n) for at, n in polled if n is not None and n < 2**52), key=len
    )


def _change_points(values: Iterable[tuple[int, T]]) -> tuple[Point[T], ...]:
    """Return the changes among ``values``."""
    points: list[Point[T]] = []
    for at, value in values:
        if not points or points[-1].value != value:
            points.append(Point(at, value))
    return downsample(points, POINTS_MAX)


def _leaderships(node: str, roles: Sequence[Point[str]]) -> Iterator[Leadership]:
    for role, later in pairwise([*roles, Point(FOREVER, NO_ROLE)]):
        if role.value == LEADER:
            yield Leadership(node=node, term=NO_TERM, since_ns=role.at, until_ns=later.at)
