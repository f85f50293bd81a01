"""Check that a cluster keeps serving while faults leave a majority of its nodes undisturbed.

A stall under such faults breaks no safety invariant, and it ends once every fault is healed, so
no other checker notices it.  This one checks what the nodes did while the faults were active.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Final

from hearsay.checker.liveness.fault_timeline import AVAILABILITY_SOURCE, FaultTimeline
from hearsay.checker.raft.timeline import SeriesByNode, cluster_timeline, value_at
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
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

ELECTION_TIMEOUTS_MIN: Final = 5
"""The traces must show this many election time-outs before their randomness is checked.

So many random time-outs are very unlikely to all be within 1 % of each other.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class AvailabilityLimits:
    """The time that the cluster may take for each of its duties, in nanoseconds.

    Attributes:
        election_ns: The time for an undisturbed majority to have a leader.
        step_down_ns: The time for a leader that hears no other node to step down.
        commit_ns: The time for an undisturbed leader to commit an entry, and for all nodes that
            were never disturbed to learn of the commit.
    """

    election_ns: int
    step_down_ns: int
    commit_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Leadership:
    """The period [since, until] in which ``node`` led ``term``.

    A trace does not record when its node died.  So a leader that died did so between ``until_ns``
    (its last event) and ``latest_end_ns`` (its restart).  For any other leader, ``latest_end_ns``
    equals ``until_ns``.  Both are infinite if the node still led when its trace ended.
    ``stepped_down`` is true if it stepped down, rather than stopped or died.
    """

    node: str
    term: int
    since_ns: int
    until_ns: float
    latest_end_ns: float
    stepped_down: bool


def check_availability(
    events: Iterable[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    limits: AvailabilityLimits,
) -> Verdict:
    """Check what the cluster did while a majority of its nodes was undisturbed and connected.

    1. The majority has a leader.
    2. A leader within the majority is not replaced.
    3. A leader that is cut off from the majority steps down.
    4. Entries that the leader appends are committed, and reach every node that no fault has hit.
    5. Election time-outs are random: the nodes do not all wait equally long before they campaign.
    6. A node that campaigns without a pre-vote, because the leader asked it to, is elected.

    ``limits`` sets the time limits, and undisturbed periods shorter than those are not checked.
    Rule 2 is skipped if any fault of the run transfers the leadership.  Nothing is expected while
    faults such as lossy links or changes of the membership are active, nor after faults that leave
    lasting damage.

    Cost: O(n log n) in the number of events, as long as leaderships are few.
    """
    faults = FaultTimeline(tuple(events), tuple(sorted(traces)))
    timelines = [_NodeTimeline(node, traces[node]) for node in faults.nodes]
    leaderships = [leader for timeline in timelines for leader in timeline.leaderships]
    summary = cluster_timeline(traces, points_max=None)
    found = [
        *_leaderless_periods(faults, leaderships, limits),
        *_needless_elections(faults, summary.terms, leaderships, limits),
        *_late_step_downs(faults, leaderships, limits),
        *_identical_election_timeouts(faults, timelines),
        *_failed_transfers(faults, timelines, summary.logs, leaderships, limits),
        *_late_commits(
            faults, {timeline.node: timeline for timeline in timelines}, leaderships, limits
        ),
    ]
    observed = Observations(used=len(leaderships), what="leaderships")
    checked = sum(span.must_serve for span in faults.periods)
    return conclude(found, observed, f"{checked} periods checked")


class _NodeTimeline:
    """The leaderships, commit points and election attempts in one node's whole trace."""

    def __init__(self, node: str, events: Sequence[NodeEvent]) -> None:
        self.node = node
        self.leaderships: list[Leadership] = []
        self.leader_appends: list[tuple[int, int, int]] = []
        """(time, term, index) of each entry that the node appended as a leader."""
        self.commits: list[tuple[int, int]] = []
        """(time, index) of each commit point, in the order of the trace."""
        self.election_timeouts: list[tuple[int, int]] = []
        """The (start, end) times of the node's waits for its election timer to fire.

        A wait starts when the node first boots or becomes a candidate, and ends when it begins a
        pre-vote. Interrupted waits are left out.
        """
        self.transfer_campaigns: list[tuple[int, int]] = []
        """(time, term) of each campaign that skipped the pre-vote, as in a leadership transfer."""
        self._leadership: tuple[int, int] | None = None
        self._scan_leaderships(events)
        self._scan_elections(events)

    def _scan_leaderships(self, events: Sequence[NodeEvent]) -> None:
        at = 0
        for event in events:
            match event:
                case RoleChanged(at=at, role="leader", term=term):
                    self._leadership = (term, at)
                case RoleChanged(at=at) | TermAdopted(at=at):
                    self._end_leadership(at, stepped_down=True)
                case Booted():
                    self._end_leadership(at, stepped_down=False, latest_end_ns=event.at)
                    at = event.at
                case Stopped(at=at):
                    self._end_leadership(at, stepped_down=False)
                case Appended(at=at, index=index) if self._leadership is not None:
                    self.leader_appends.append((at, self._leadership[0], index))
                case Committed(at=at, index=index) | SnapshotInstalled(at=at, index=index):
                    self.commits.append((at, index))
                case _:
                    at = event.at
        self._end_leadership(inf, stepped_down=False)

    def _scan_elections(self, events: Sequence[NodeEvent]) -> None:
        since: int | None = None
        role = "follower"
        for event in events:
            if isinstance(event, RoleChanged):
                if (role, event.role) == ("follower", "candidate"):
                    self.transfer_campaigns.append((event.at, event.term))
                role = event.role
            match event:
                case Booted(at=0) | RoleChanged(role="candidate"):
                    since = event.at
                case RoleChanged(role="pre_candidate") if since is not None:
                    self.election_timeouts.append((since, event.at))
                    since = None
                case Voted(candidate=candidate) if candidate == self.node:
                    pass
                case RoleChanged() | TermAdopted() | Voted() | Booted() | Stopped():
                    since = None
                case _:
                    pass

    def _end_leadership(
        self, at: float, *, stepped_down: bool, latest_end_ns: float | None = None
    ) -> None:
        if self._leadership is not None:
            term, since = self._leadership
            self._leadership = None
            latest_end_ns = at if latest_end_ns is None else latest_end_ns
            self.leaderships.append(
                Leadership(
                    node=self.node,
                    term=term,
                    since_ns=since,
                    until_ns=at,
                    latest_end_ns=latest_end_ns,
                    stepped_down=stepped_down,
                )
            )

    def committed_at(self, index: int) -> float:
        """Return when the node first knew entry ``index`` to be committed; infinity if never."""
        first = bisect_left(self.commits, index, key=lambda commit: commit[1])
        return self.commits[first][0] if first < len(self.commits) else inf


# --- the rules of check_availability -------------------------------------------------------


def _leaderless_periods(
    faults: FaultTimeline, leaderships: Sequence[Leadership], limits: AvailabilityLimits
) -> Iterator[Anomaly]:
    """Yield an anomaly for each period in which an undisturbed majority had no leader."""
    for span in faults.periods:
        deadline_ns = span.since_ns + limits.election_ns
        # A fault that begins exactly at the end of the period does not disturb it.
        healthy = (
            faults.undisturbed_nodes(span.since_ns, deadline_ns - 1)
            if deadline_ns <= min(span.until_ns, faults.end_ns)
            else None
        )
        if not healthy:
            continue
        # It is enough that one of these nodes led at some time in the second half of the period.
        midpoint_ns = deadline_ns - limits.election_ns // 2
        if not any(
            leader.node in healthy
            and leader.since_ns <= deadline_ns
            and leader.latest_end_ns >= midpoint_ns
            for leader in leaderships
        ):
            yield _anomaly(
                "no leader",
                f"{', '.join(sorted(healthy))} had no leader for"
                f" {limits.election_ns / 1e9:.1f} s from"
                f" {span.since_ns / 1e9:.3f} s on,"
                " although they are a majority and no fault hit them",
                *sorted(healthy),
                since=span.since_ns,
                at=deadline_ns,
            )


def _needless_elections(
    faults: FaultTimeline,
    terms: SeriesByNode[int],
    leaderships: Sequence[Leadership],
    limits: AvailabilityLimits,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leader that was replaced although no fault had hit it."""
    for leader in leaderships:
        if faults.has_transfer:
            return  # Transfers are journaled only afterwards, so any step-down may be due to one.
        if leader.stepped_down and leader.node in faults.undisturbed_nodes(
            leader.until_ns - limits.election_ns, leader.until_ns
        ):
            later_terms = [
                (point.value, point.at, node)
                for node in sorted(terms)
                for point in terms[node]
                if point.value > leader.term and point.at <= leader.until_ns
            ]
            reason, rival = "", leader.node
            if later_terms:
                term, at, rival = min(later_terms)
                reason = f": {rival} had begun term {term} at {at / 1e9:.3f} s"
            yield _anomaly(
                "needless election",
                f"{leader.node}, leader of term {leader.term},"
                f" was deposed at {leader.until_ns / 1e9:.3f} s,"
                f" although it could still reach a majority{reason}",
                rival,
                since=leader.since_ns,
                at=int(leader.until_ns),
            )


def _late_step_downs(
    faults: FaultTimeline, leaderships: Sequence[Leadership], limits: AvailabilityLimits
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leader that kept leading too long after it was cut off."""
    for node, since, until in faults.isolations:
        deadline_ns = since + limits.step_down_ns
        # A paused leader cannot step down, and later mistakes queued messages for new ones.
        for paused, began, resumed in sorted(faults.pauses):
            if paused == node and began <= deadline_ns:
                deadline_ns = max(deadline_ns, resumed + limits.step_down_ns)
        spans = faults.checkable_periods(since, deadline_ns) if deadline_ns <= until else None
        if spans is None or len(faults.nodes) == 1:
            continue
        for leader in leaderships:
            if leader.node == node and leader.since_ns <= since and leader.until_ns >= deadline_ns:
                yield _anomaly(
                    "leads without a majority",
                    f"{node}, leader of term {leader.term}, was cut off at {since / 1e9:.3f} s, but"
                    f" still led {(deadline_ns - since) / 1e9:.1f} s later",
                    node,
                    since=since,
                    at=deadline_ns,
                )


def _identical_election_timeouts(
    faults: FaultTimeline, timelines: Sequence[_NodeTimeline]
) -> Iterator[Anomaly]:
    """Yield an anomaly if all election time-outs are equally long, instead of random.

    Time-outs during which a fault hit the node are ignored. Paused nodes, for example, all time out
    when they resume, so even random time-outs would look equal.
    """
    timeouts = sorted(
        (until, until - since, timeline.node)
        for timeline in timelines
        for since, until in timeline.election_timeouts
        if timeline.node in faults.undisturbed_nodes(since, until)
    )
    durations_ns = sorted(length for _, length, _ in timeouts)
    if (
        len(durations_ns) >= ELECTION_TIMEOUTS_MIN
        and durations_ns[-1] - durations_ns[0] <= durations_ns[0] // 100
    ):
        yield _anomaly(
            "election time-outs are not random",
            f"all {len(durations_ns)} election time-outs were equally long,"
            f" {durations_ns[0] / 1e6:.0f} ms:"
            " nodes that start elections at the same time keep splitting the votes",
            *sorted({node for _, _, node in timeouts}),
            since=timeouts[0][0],
            at=timeouts[ELECTION_TIMEOUTS_MIN - 1][0],
        )


def _failed_transfers(
    faults: FaultTimeline,
    timelines: Sequence[_NodeTimeline],
    logs: SeriesByNode[tuple[int, int]],
    leaderships: Sequence[Leadership],
    limits: AvailabilityLimits,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leadership transfer whose target then lost the election."""
    won_terms = {leader.term for leader in leaderships}
    for timeline in timelines:
        for at, term in timeline.transfer_campaigns:
            healthy = faults.undisturbed_nodes(at - limits.election_ns, at + limits.step_down_ns)
            if not faults.has_transfer or timeline.node not in healthy or term in won_terms:
                continue
            before = [
                leader for leader in leaderships if leader.since_ns <= at and leader.term < term
            ]
            if not before:
                continue
            old = max(before, key=lambda leader: leader.term)
            target_index, leader_index = (
                value_at(logs[node], at, (0, 0))[0] for node in (timeline.node, old.node)
            )
            reason = (
                f": {timeline.node} had only {target_index} of the leader's {leader_index} entries"
                if target_index < leader_index
                else ""
            )
            yield _anomaly(
                "leadership transfer failed",
                f"{old.node}, the leader of term {old.term},"
                f" handed over to {timeline.node}, but nobody"
                f" won the election of term {term}{reason}",
                old.node,
                at=at,
            )


def _late_commits(
    faults: FaultTimeline,
    timelines: Mapping[str, _NodeTimeline],
    leaderships: Sequence[Leadership],
    limits: AvailabilityLimits,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leadership in which an entry took too long to commit.

    Within ``limits.commit_ns`` of the append, the leader must know that the entry is committed. So
    must every node that no fault has hit so far.
    """
    for leader in leaderships:
        timeline = timelines[leader.node]
        for at, term, index in timeline.leader_appends:
            deadline_ns = at + limits.commit_ns
            if term != leader.term or deadline_ns > leader.until_ns:
                continue
            healthy = faults.undisturbed_nodes(at - limits.commit_ns, deadline_ns)
            if leader.node not in healthy:
                continue
            if timeline.committed_at(index) > deadline_ns:
                yield _anomaly(
                    "nothing is committed",
                    f"{leader.node}, leader of term {term}, appended entry {index} at"
                    f" {at / 1e9:.3f} s; {limits.commit_ns / 1e9:.1f} s later it was not yet"
                    " committed, although no fault hit the majority"
                    f" ({', '.join(sorted(healthy))})",
                    leader.node,
                    since=at,
                    at=deadline_ns,
                )
                break
            behind = [
                node
                for node in sorted(faults.undisturbed_nodes(0, deadline_ns))
                if timelines[node].committed_at(index) > deadline_ns
            ]
            if behind:
                yield _anomaly(
                    "a node falls behind",
                    f"{leader.node} appended entry {index} at {at / 1e9:.3f} s;"
                    f" {limits.commit_ns / 1e9:.1f} s later {', '.join(behind)} did not yet know"
                    " that it was committed, although no fault had ever stopped or isolated them",
                    *behind,
                    since=at,
                    at=deadline_ns,
                )
                break


def _anomaly(
    kind: str, explanation: str, *nodes: str, since: int | None = None, at: int | None = None
) -> Anomaly:
    return Anomaly(
        kind=kind,
        severity=Severity.NODE_TROUBLE,
        source=AVAILABILITY_SOURCE,
        evidence=(),
        explanation=explanation,
        nodes=nodes,
        since=since,
        at=at,
    )
