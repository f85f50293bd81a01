"""Piece together the timeline of each node of any system, from the best record of each fact.

There are up to four records.  The *observations* are what the harness has seen of the processes.  A
*trace* is what a node has recorded of itself, and *polls* are its answers to ``status()``.  The
journal has the faults, each from just before it was injected until its node was back.

Starts and ends come from the harness's observations, else from the node's trace, else from the
journal.  Roles come from the trace, else from polls, else from ``leader()``.  Terms and commit
indexes come from the trace or from polls, whichever tells more.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise, zip_longest
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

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


_AT: Final = attrgetter("at")


class _Incarnation(NamedTuple):
    """One process of a node; ``end`` is ``None`` if it ran until the end of the run."""

    start_ns: int
    end: ProcessExit | None


def build_timeline(
    nodes: Sequence[str],
    traced: ClusterTimeline,
    *,
    events: Iterable[Event],
    faults: Sequence[FaultWindow],
    polls: Iterable[NodePoll],
    observations: Sequence[Observation],
) -> ClusterTimeline:
    """Return a timeline with a row for each of ``nodes``.

    ``traced`` is the timeline that the traces alone give; the other records fill in its gaps.
    """
    deaths = [event for event in events if isinstance(event, NodeDied)]
    statuses = [poll for poll in polls if isinstance(poll, StatusPoll)]
    leader_changes = [change for change in observations if isinstance(change, Leading)]

    boots = list[Boot]()
    ends = list[ProcessExit]()
    leaderships = list(traced.leaderships)
    roles, terms, commits = dict(traced.roles), dict(traced.terms), dict(traced.commit_points)
    for node in dict.fromkeys([*nodes, *traced.terms]):
        incarnations = _incarnations(node, traced, observations, faults, deaths)
        starts = []
        if incarnations is None:  # The trace is the best record of this node's starts and ends.
            boots += (boot for boot in traced.boots if boot.node == node)
            ends += (end for end in traced.ends if end.node == node)
        else:
            starts = [incarnation.start_ns for incarnation in incarnations]
            boots += (
                Boot(node=node, at=at, incarnation=number, term=NO_TERM)
                for number, at in enumerate(starts, start=1)
            )
            ends += (end for _, end in incarnations if end)

        own_polls = [poll for poll in statuses if poll.node == node]
        polled_terms = ((poll.answered, poll.status.term) for poll in own_polls)
        terms[node] = _longer_series(terms.get(node, ()), polled_terms)
        polled_commits = ((poll.answered, poll.status.commit_index) for poll in own_polls)
        commits[node] = _longer_series(commits.get(node, ()), polled_commits)

        role_changes = _role_changes(node, traced, starts, own_polls, leader_changes)
        roles[node] = _change_points(sorted(role_changes, key=itemgetter(0)))
        if not _shows_roles(traced):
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


def _shows_roles(traced: ClusterTimeline) -> bool:
    return bool(traced.leaderships)


def _incarnations(
    node: str,
    traced: ClusterTimeline,
    observations: Sequence[Observation],
    faults: Sequence[FaultWindow],
    deaths: Sequence[NodeDied],
) -> list[_Incarnation] | None:
    """Return the processes of ``node``; ``None`` if its trace is the best record of them."""
    kills = [fault for fault in faults if _kills(fault, node)]
    traced_exits = [end for end in traced.ends if end.node == node]
    journaled_exits = [
        ProcessExit(node=node, at=death.time, reason=death.status)
        for death in deaths
        if death.node == node
    ]

    known_exits = [*traced_exits, *journaled_exits]
    if observed := list(_observed_incarnations(node, observations, kills, known_exits)):
        return observed
    if any(boot.node == node for boot in traced.boots):
        return None
    return list(_journaled_incarnations(node, kills, journaled_exits))


def _kills(fault: FaultWindow, node: str) -> bool:
    """Return whether ``fault`` has ended the process of ``node``."""
    effects = effects_of(fault.kind)
    took_effect = fault.effect  # A crash point ends the process only if the node has reached it.
    has_crashed = effects & Effect.MAY_END_PROCESS and took_effect
    return node in fault.nodes and bool(effects & Effect.ENDS_PROCESS or has_crashed)


def _observed_incarnations(
    node: str,
    observations: Iterable[Observation],
    kills: Sequence[FaultWindow],
    exits: list[ProcessExit],
) -> Iterator[_Incarnation]:
    """Yield the start and the end of each process; ``exits`` and ``kills`` say why it ended."""
    times = [
        change.time
        for change in observations
        if isinstance(change, Up | Down) and change.node == node
    ]
    starts, ends = times[::2], times[1::2]  # They alternate.
    for start, end, restart in zip_longest(starts, ends, starts[1:], fillvalue=FOREVER):
        if end == FOREVER:
            yield _Incarnation(start, None)
            continue

        reasons = [known.reason for known in exits if known.reason and start <= known.at < restart]
        # A kill that was in force at some moment between this end and the restart explains it too.
        reasons += [fault.kind for fault in kills if end <= fault.ended and fault.began < restart]
        reason = reasons[0] if reasons else "its process ended"
        yield _Incarnation(start, ProcessExit(node=node, at=end, reason=reason))


def _journaled_incarnations(
    node: str, kills: Sequence[FaultWindow], exits: list[ProcessExit]
) -> Iterator[_Incarnation]:
    """Yield the start and the end of each process, roughly: a fault lasts until its node is up."""
    start = 0
    killed = [ProcessExit(node=node, at=fault.confirmed, reason=fault.kind) for fault in kills]
    for end in sorted([*killed, *exits], key=_AT):
        if end.at < start:
            continue  # The node was down already.
        yield _Incarnation(start, end)
        # Even a node that died by itself is started again when the next kill is undone.
        start = min((fault.ended for fault in kills if fault.ended > end.at), default=FOREVER)
    if start != FOREVER:
        yield _Incarnation(start, None)


def _longer_series(
    traced: tuple[Point[int], ...], polled: Iterable[tuple[int, int | None]]
) -> tuple[Point[int], ...]:
    """Return the series that has more changes; numbers too large for JavaScript are left out."""
    usable = ((at, number) for at, number in polled if number is not None and number < 2**52)
    return max(traced, _change_points(usable), key=len)


def _role_changes(
    node: str,
    traced: ClusterTimeline,
    starts: Sequence[int],
    polls: Sequence[StatusPoll],
    leader_changes: Sequence[Leading],
) -> list[tuple[int, str]]:
    """Return pairs of a time and a role of ``node``, from the best record that has them."""
    restarts = [(at, NO_ROLE) for at in starts]
    if not _shows_roles(traced):
        if polled := [(poll.answered, poll.status.role) for poll in polls if poll.status.role]:
            return [*restarts, *polled]
        if leader_changes:
            # The restarts are left out here.  ``leader()`` is recorded only when its answer
            # changes, so a leader that restarts and leads again would stay without a role.
            return [
                (change.time, LEADER if change.node == node else NO_ROLE)
                for change in leader_changes
            ]

    booted = [(boot.at, FOLLOWER) for boot in traced.boots if boot.node == node]
    changed = [(role.at, role.value) for role in traced.roles.get(node, ())]
    return [*restarts, *booted, *changed]


def _change_points[T](values: Iterable[tuple[int, T]]) -> tuple[Point[T], ...]:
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
