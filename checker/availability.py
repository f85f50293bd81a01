"""Check that a cluster keeps serving while faults leave a majority of its nodes undisturbed.

An outage under such faults breaks no safety invariant, and it ends once every fault is healed, so
no other checker notices it.  This one judges what the nodes did while the faults were active.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Final

from hearsay.checker.fault_timeline import _Peace
from hearsay.checker.raft.life import Steps, cluster_life, value_at
from hearsay.checker.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    Committed,
    NodeEvent,
    RoleChanged,
    SnapshotInstalled,
    Stopped,
    TermAdopted,
    Voted,
)

SOURCE: Final = "Ongaro 2014, sections 3.9, 6.2, 9.6; Howard & Abraham 2020"

WAITS_MIN: Final = 5
"""The traces must show this many election time-outs before their randomness is judged.

So many random time-outs are very unlikely to all be within 1 % of each other.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Patience:
    """The time that the cluster may take for each of its duties, in nanoseconds.

    Attributes:
        elect: The time for an undisturbed majority to have a leader.
        abdicate: The time for a leader that hears no other node to step down.
        commit: The time for an undisturbed leader to commit an entry, and for all nodes that were
            never disturbed to learn of the commit.
    """

    elect: int
    abdicate: int
    commit: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Tenure:
    """The period [since, until] in which ``node`` led ``term``.

    A trace does not record when its node died.  So a leader that died did so between ``until`` (its
    last event) and ``gone`` (its restart).  For any other leader, ``gone`` equals ``until``.  Both
    are infinite if the node still led when its trace ended.  ``ended`` is true if it stepped down,
    rather than stopped or died.
    """

    node: str
    term: int
    since: int
    until: float
    gone: float
    ended: bool


def check_availability(
    events: Iterable[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    patience: Patience,
) -> Verdict:
    """Judge what the cluster did while a majority of its nodes was undisturbed and connected.

    1. The majority has a leader.
    2. A leader within the majority is not replaced.
    3. A leader that is cut off from the majority steps down.
    4. Entries that the leader appends are committed, and reach every node that no fault has hit.
    5. Election time-outs are random: the nodes do not all wait equally long before they campaign.
    6. A node that campaigns without a pre-vote, because the leader asked it to, is elected.

    ``patience`` sets the time limits, and undisturbed periods shorter than those are not judged.
    Rule 2 is skipped if any fault of the run transfers the leadership.  Nothing is expected while
    faults such as lossy links or changes of the membership are active, nor after faults that leave
    lasting damage.

    Cost: O(n log n) in the number of events, as long as leaderships are few.
    """
    peace = _Peace(tuple(events), tuple(sorted(traces)))
    lives = [_Life(node, traces[node]) for node in peace.nodes]
    leaderships = [led for life in lives for led in life.leaderships]
    summary = cluster_life(traces, points_max=None)
    found = [
        *_leaderless(peace, leaderships, patience),
        *_needless(peace, summary.terms, leaderships, patience),
        *_stubborn(peace, leaderships, patience),
        *_marching(peace, lives),
        *_unprepared(peace, lives, summary.logs, leaderships, patience),
        *_stalled(peace, {life.node: life for life in lives}, leaderships, patience),
    ]
    observed = Observations(used=len(leaderships), what="leaderships")
    calm = sum(span.calm for span in peace.spans)
    return conclude(found, observed, f"{calm} periods judged")


class _Life:
    """The leaderships, commit points and election attempts in one node's whole trace."""

    def __init__(self, node: str, events: Sequence[NodeEvent]) -> None:
        self.node = node
        self.leaderships: list[Tenure] = []
        self.led: list[tuple[int, int, int]] = []
        """(time, term, index) of each entry that the node appended as a leader."""
        self.commits: list[tuple[int, int]] = []
        """(time, index) of each commit point, in the order of the trace."""
        self.waits: list[tuple[int, int]] = []
        """The (start, end) times of the node's waits for its election timer to fire.

        A wait starts when the node first boots or becomes a candidate, and ends when it begins a
        pre-vote. Interrupted waits are left out.
        """
        self.asked: list[tuple[int, int]] = []
        """(time, term) of each campaign that skipped the pre-vote, as in a leadership transfer."""
        self._led: tuple[int, int] | None = None
        self._lead(events)
        self._wait(events)

    def _lead(self, events: Sequence[NodeEvent]) -> None:
        at = 0
        for event in events:
            match event:
                case RoleChanged(at=at, role="leader", term=term):
                    self._led = (term, at)
                case RoleChanged(at=at) | TermAdopted(at=at):
                    self._end(at, ended=True)
                case Booted():
                    self._end(at, ended=False, gone=event.at)
                    at = event.at
                case Stopped(at=at):
                    self._end(at, ended=False)
                case Appended(at=at, index=index) if self._led is not None:
                    self.led.append((at, self._led[0], index))
                case Committed(at=at, index=index) | SnapshotInstalled(at=at, index=index):
                    self.commits.append((at, index))
                case _:
                    at = event.at
        self._end(inf, ended=False)

    def _wait(self, events: Sequence[NodeEvent]) -> None:
        since: int | None = None
        role = "follower"
        for event in events:
            if isinstance(event, RoleChanged):
                if (role, event.role) == ("follower", "candidate"):
                    self.asked.append((event.at, event.term))
                role = event.role
            match event:
                case Booted(at=0) | RoleChanged(role="candidate"):
                    since = event.at
                case RoleChanged(role="pre_candidate") if since is not None:
                    self.waits.append((since, event.at))
                    since = None
                case Voted(candidate=candidate) if candidate == self.node:
                    pass
                case RoleChanged() | TermAdopted() | Voted() | Booted() | Stopped():
                    since = None
                case _:
                    pass

    def _end(self, at: float, *, ended: bool, gone: float | None = None) -> None:
        if self._led is not None:
            term, since = self._led
            self._led = None
            gone = at if gone is None else gone
            self.leaderships.append(
                Tenure(node=self.node, term=term, since=since, until=at, gone=gone, ended=ended)
            )

    def committed_at(self, index: int) -> float:
        """Return when the node first knew entry ``index`` to be committed; infinity if never."""
        first = bisect_left(self.commits, index, key=lambda commit: commit[1])
        return self.commits[first][0] if first < len(self.commits) else inf


# --- the rules of check_availability -------------------------------------------------------


def _leaderless(
    peace: _Peace, leaderships: Sequence[Tenure], patience: Patience
) -> Iterator[Anomaly]:
    """Yield an anomaly for each period in which an undisturbed majority had no leader."""
    for span in peace.spans:
        by = span.since + patience.elect
        # A fault that begins exactly at the end of the period does not disturb it.
        rest = (
            peace.undisturbed_nodes(span.since, by - 1)
            if by <= min(span.until, peace.end)
            else None
        )
        if not rest:
            continue
        # It is enough that one of these nodes led at some time in the second half of the period.
        lately = by - patience.elect // 2
        if not any(
            led.node in rest and led.since <= by and led.gone >= lately for led in leaderships
        ):
            yield _anomaly(
                "no leader",
                f"{', '.join(sorted(rest))} had no leader for {patience.elect / 1e9:.1f} s from"
                f" {span.since / 1e9:.3f} s on, although they are a majority and no fault hit them",
                *sorted(rest),
                since=span.since,
                at=by,
            )


def _needless(
    peace: _Peace, terms: Steps[int], leaderships: Sequence[Tenure], patience: Patience
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leader that was replaced although no fault had hit it."""
    for led in leaderships:
        if peace.transfers:
            return  # Transfers are journaled only afterwards, so any step-down may be due to one.
        if led.ended and led.node in peace.undisturbed_nodes(led.until - patience.elect, led.until):
            begun = [
                (point.value, point.at, node)
                for node in sorted(terms)
                for point in terms[node]
                if point.value > led.term and point.at <= led.until
            ]
            why, rival = "", led.node
            if begun:
                term, at, rival = min(begun)
                why = f": {rival} had begun term {term} at {at / 1e9:.3f} s"
            yield _anomaly(
                "needless election",
                f"{led.node}, leader of term {led.term}, was deposed at {led.until / 1e9:.3f} s,"
                f" although it could still reach a majority{why}",
                rival,
                since=led.since,
                at=int(led.until),
            )


def _stubborn(
    peace: _Peace, leaderships: Sequence[Tenure], patience: Patience
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leader that kept leading too long after it was cut off."""
    for node, since, until in peace.isolations:
        by = since + patience.abdicate
        # A paused leader cannot step down, and takes the messages that have waited for new ones.
        for paused, began, resumed in sorted(peace.pauses):
            if paused == node and began <= by:
                by = max(by, resumed + patience.abdicate)
        spans = peace.over(since, by) if by <= until else None
        if spans is None or len(peace.nodes) == 1:
            continue
        for led in leaderships:
            if led.node == node and led.since <= since and led.until >= by:
                yield _anomaly(
                    "leads without a majority",
                    f"{node}, leader of term {led.term}, was cut off at {since / 1e9:.3f} s, but"
                    f" still led {(by - since) / 1e9:.1f} s later",
                    node,
                    since=since,
                    at=by,
                )


def _marching(peace: _Peace, lives: Sequence[_Life]) -> Iterator[Anomaly]:
    """Yield an anomaly if all election time-outs are equally long, instead of random.

    Time-outs during which a fault hit the node are ignored. Paused nodes, for example, all time out
    when they resume, so even random time-outs would look equal.
    """
    ended = sorted(
        (until, until - since, life.node)
        for life in lives
        for since, until in life.waits
        if life.node in peace.undisturbed_nodes(since, until)
    )
    waits = sorted(length for _, length, _ in ended)
    if len(waits) >= WAITS_MIN and waits[-1] - waits[0] <= waits[0] // 100:
        yield _anomaly(
            "election time-outs are not random",
            f"all {len(waits)} election time-outs were equally long, {waits[0] / 1e6:.0f} ms:"
            " nodes that campaign together split the votes for ever",
            *sorted({node for _, _, node in ended}),
            since=ended[0][0],
            at=ended[WAITS_MIN - 1][0],
        )


def _unprepared(
    peace: _Peace,
    lives: Sequence[_Life],
    logs: Steps[tuple[int, int]],
    leaderships: Sequence[Tenure],
    patience: Patience,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leadership transfer whose target then lost the election."""
    won = {led.term for led in leaderships}
    for life in lives:
        for at, term in life.asked:
            rest = peace.undisturbed_nodes(at - patience.elect, at + patience.abdicate)
            if not peace.transfers or life.node not in rest or term in won:
                continue
            before = [led for led in leaderships if led.since <= at and led.term < term]
            if not before:
                continue
            old = max(before, key=lambda led: led.term)
            has, needs = (value_at(logs[node], at, (0, 0))[0] for node in (life.node, old.node))
            why = (
                f": {life.node} had only {has} of the leader's {needs} entries"
                if has < needs
                else ""
            )
            yield _anomaly(
                "leadership transfer failed",
                f"{old.node}, the leader of term {old.term}, handed over to {life.node}, but nobody"
                f" won the election of term {term}{why}",
                old.node,
                at=at,
            )


def _stalled(
    peace: _Peace,
    lives: Mapping[str, _Life],
    leaderships: Sequence[Tenure],
    patience: Patience,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leadership in which an entry took too long to commit.

    Within ``patience.commit`` of the append, the leader must know that the entry is committed. So
    must every node that no fault has hit so far.
    """
    for led in leaderships:
        life = lives[led.node]
        for at, term, index in life.led:
            by = at + patience.commit
            if term != led.term or by > led.until:
                continue
            rest = peace.undisturbed_nodes(at - patience.commit, by)
            if led.node not in rest:
                continue
            if life.committed_at(index) > by:
                yield _anomaly(
                    "nothing is committed",
                    f"{led.node}, leader of term {term}, appended entry {index} at"
                    f" {at / 1e9:.3f} s; {patience.commit / 1e9:.1f} s later it was not yet"
                    f" committed, although no fault hit the majority ({', '.join(sorted(rest))})",
                    led.node,
                    since=at,
                    at=by,
                )
                break
            behind = [
                node
                for node in sorted(peace.undisturbed_nodes(0, by))
                if lives[node].committed_at(index) > by
            ]
            if behind:
                yield _anomaly(
                    "a node falls behind",
                    f"{led.node} appended entry {index} at {at / 1e9:.3f} s;"
                    f" {patience.commit / 1e9:.1f} s later {', '.join(behind)} did not yet know"
                    " that it was committed, although no fault had ever been aimed at them",
                    *behind,
                    since=at,
                    at=by,
                )
                break


def _anomaly(
    kind: str, explanation: str, *nodes: str, since: int | None = None, at: int | None = None
) -> Anomaly:
    return Anomaly(
        kind=kind,
        source=SOURCE,
        evidence=(),
        explanation=explanation,
        nodes=nodes,
        since=since,
        at=at,
    )
