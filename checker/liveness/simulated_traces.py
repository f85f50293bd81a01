"""Check in the traces of the simulated built-in cluster that each step of Raft comes in time.

``stalls`` checks what clients see, for any system.  This check is stricter: a simulation knows how
long its messages and timers take, so it can set a limit for each election, step-down and commit.
A leader that is deposed without need, for example, breaks no safety invariant, and its clients
hardly notice it.  The verdict of this check has the name "availability".
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from hearsay.checker.liveness.cluster_state import is_degradation
from hearsay.checker.liveness.fault_timeline import FaultTimeline
from hearsay.checker.raft.timeline import SeriesByNode, cluster_timeline, value_at
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    Committed,
    NodeEvent,
    Resigned,
    RoleChanged,
    SnapshotInstalled,
    Stopped,
    TermAdopted,
    Voted,
)
from hearsay.histories.text.formatting import format_seconds

ELECTION_TIMEOUTS_MIN: Final = 5
"""The traces must show this many election time-outs before their randomness is checked.

So many random time-outs are very unlikely to all be within 1 % of each other.  It is a guess.
"""
_EQUAL_TIMEOUTS_PERCENT: Final = 1
"""Time-outs that differ by at most this much are not random; a guess."""

_LEADER_DUE_PERCENT: Final = 50
"""Some node must lead at some time in this last part of the limit for an election; a guess."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepLimits:
    """The time that the cluster may take for each step of the protocol, in nanoseconds.

    Attributes:
        election_ns: The time for an undisturbed majority to have a leader.
        step_down_ns: The time for a leader that hears no other node to step down.
        commit_ns: The time for an undisturbed leader to commit an entry, and for all nodes that
            were never disturbed to learn of the commit.
        may_resign: True if the links or disks differ so much, even without a fault, that a leader
            may hand over to a faster node.
    """

    election_ns: int
    step_down_ns: int
    commit_ns: int
    may_resign: bool = False


def check_simulated_traces(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    limits: StepLimits,
    *,
    degraded_commit_ns: int | None = None,
) -> Verdict:
    """Check what the cluster did while a majority of its nodes was undisturbed and connected.

    1. The majority has a leader.
    2. A leader within the majority is not replaced.
    3. A leader that is cut off from the majority steps down.
    4. Election time-outs are random: the nodes do not all wait equally long before they campaign.
    5. A node that campaigns without a pre-vote, because the leader asked it to, is elected.
    6. Entries that the leader appends are committed, and reach every node that no fault has hit.

    ``limits`` sets the time limits, and undisturbed periods shorter than those are not checked.
    Rule 2 is skipped if any fault of the run transfers the leadership.  Nothing is expected while
    faults such as lossy links or changes of the membership are active, nor after faults that leave
    lasting damage.

    A majority must also make progress if it needs a node whose links or disk are slow.  For that it
    has ``degraded_commit_ns``, which is ``None`` unless all faults of the run allow such a limit.

    Cost: O(n log n) in the number of events, as long as leaderships are few.
    """
    faults = FaultTimeline(events, tuple(sorted(traces)))
    timelines = {node: _NodeTimeline(node, traces[node]) for node in faults.nodes}
    leaderships = [leader for timeline in timelines.values() for leader in timeline.leaderships]
    summary = cluster_timeline(traces, points_max=None)

    found = [
        *_leaderless_periods(faults, leaderships, limits),
        *_needless_elections(faults, summary.terms, leaderships, limits),
        *_late_step_downs(faults, leaderships, limits),
        *_identical_election_timeouts(faults, timelines),
        *_failed_transfers(faults, timelines, summary.logs, leaderships, limits),
        *_late_commits(faults, timelines, leaderships, limits),
    ]
    if degraded_commit_ns is not None:
        found += _degraded_stalls(faults, timelines, leaderships, degraded_commit_ns)
    observed = Observations(used=len(leaderships), what="leaderships", noun="leadership")
    return conclude(found, observed, f"{faults.checkable_count} periods checked")


# --- what one node's trace shows -----------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class _Leadership:
    """The period [since, until] in which ``node`` led ``term``.

    A trace does not record when its node died.  So a leader that died did so between ``until_ns``
    (its last event) and ``latest_end_ns`` (its restart).  For any other leader, ``latest_end_ns``
    equals ``until_ns``.  Both are infinite if the node still led when its trace ended.
    ``stepped_down`` is true if it stepped down, rather than stopped or died, and
    ``has_resigned`` if that was its own decision.
    """

    node: str
    term: int
    since_ns: int
    until_ns: float
    latest_end_ns: float
    stepped_down: bool
    has_resigned: bool


class _ElectionTimeout(NamedTuple):
    """A node's uninterrupted wait for its election timer to fire.

    The wait starts when the node first boots or becomes a candidate, and ends with its pre-vote.
    """

    ended_ns: int
    length_ns: int
    node: str


class _TermStart(NamedTuple):
    """The moment at which a node entered a term."""

    term: int
    at_ns: int
    node: str


class _NodeTimeline:
    """The leaderships, commit points and election attempts in one node's whole trace."""

    def __init__(self, node: str, events: Sequence[NodeEvent]) -> None:
        self.node = node
        self.leaderships: list[_Leadership] = []
        self.leader_appends: dict[int, list[Appended]] = {}
        """The entries that the node appended as a leader, by the term that it led."""
        self.arrivals = [one for one in events if isinstance(one, Appended | SnapshotInstalled)]
        """The entries and snapshots that the node got, in any role."""
        self.election_timeouts: list[_ElectionTimeout] = []
        self.transfer_campaigns: list[RoleChanged] = []
        """The campaigns that skipped the pre-vote, as the target of a leadership transfer does."""

        self._commits: list[Committed | SnapshotInstalled] = []
        self._elected: RoleChanged | None = None
        """During the scan, the event that made the node the leader, as long as it leads."""
        self._has_resigned = False
        self._scan_leaderships(events)
        self._scan_election_timeouts(events)
        self._scan_transfer_campaigns(events)

    def committed_at(self, index: int) -> float:
        """Return when the node first knew entry ``index`` to be committed; infinity if never."""
        first = bisect_left(self._commits, index, key=lambda commit: commit.index)
        return self._commits[first].at if first < len(self._commits) else inf

    @property
    def last_committed(self) -> int:
        return self._commits[-1].index if self._commits else 0

    def _scan_leaderships(self, events: Sequence[NodeEvent]) -> None:
        previous_ns = 0
        for event in events:
            match event:
                case RoleChanged(role="leader"):
                    self._elected, self._has_resigned = event, False
                case Resigned():
                    self._has_resigned = True
                case RoleChanged() | TermAdopted():
                    self._end_leadership(event.at, latest_end_ns=event.at, stepped_down=True)
                case Stopped():
                    self._end_leadership(event.at, latest_end_ns=event.at, stepped_down=False)
                case Booted():
                    self._end_leadership(previous_ns, latest_end_ns=event.at, stepped_down=False)
                case Appended() if self._elected is not None:
                    self.leader_appends.setdefault(self._elected.term, []).append(event)
                case Committed() | SnapshotInstalled():
                    # After a restart, a node may commit entries once more.
                    if not self._commits or event.index > self._commits[-1].index:
                        self._commits.append(event)
                case _:
                    pass
            previous_ns = event.at
        self._end_leadership(inf, latest_end_ns=inf, stepped_down=False)

    def _end_leadership(self, until_ns: float, *, latest_end_ns: float, stepped_down: bool) -> None:
        if self._elected is None:
            return
        leadership = _Leadership(
            node=self.node,
            term=self._elected.term,
            since_ns=self._elected.at,
            until_ns=until_ns,
            latest_end_ns=latest_end_ns,
            stepped_down=stepped_down,
            has_resigned=self._has_resigned,
        )
        self.leaderships.append(leadership)
        self._elected = None

    def _scan_election_timeouts(self, events: Sequence[NodeEvent]) -> None:
        since_ns: int | None = None
        for event in events:
            match event:
                case Booted(at=0) | RoleChanged(role="candidate"):
                    since_ns = event.at
                case RoleChanged(role="pre_candidate") if since_ns is not None:
                    length_ns = event.at - since_ns
                    self.election_timeouts.append(_ElectionTimeout(event.at, length_ns, self.node))
                    since_ns = None
                case Voted(candidate=candidate) if candidate == self.node:
                    pass  # A candidate's vote for itself is part of its campaign.
                case RoleChanged() | TermAdopted() | Voted() | Booted() | Stopped():
                    since_ns = None  # The wait was interrupted, so its length means nothing.
                case _:
                    pass

    def _scan_transfer_campaigns(self, events: Sequence[NodeEvent]) -> None:
        role = "follower"
        changes = (event for event in events if isinstance(event, RoleChanged))
        for change in changes:
            if role == "follower" and change.role == "candidate":
                self.transfer_campaigns.append(change)
            role = change.role


# --- the rules, in the order of check_simulated_traces -------------------------------------


def _leaderless_periods(
    faults: FaultTimeline, leaderships: Sequence[_Leadership], limits: StepLimits
) -> Iterator[Anomaly]:
    """Yield an anomaly for each period in which an undisturbed majority had no leader."""
    for period in faults.periods:
        deadline_ns = period.since_ns + limits.election_ns
        if deadline_ns > min(period.until_ns, faults.end_ns):
            continue  # The faults changed, or the run ended, before the time was up.

        # A fault that begins exactly at the deadline has not disturbed the election.
        healthy = sorted(faults.undisturbed_nodes(period.since_ns, deadline_ns - 1))
        if not healthy:
            continue

        # Suppose that n0 is cut off from n1 and n2.  It does not help that n0 still leads, nor that
        # n1 led earlier.  One of the two must lead at some time in the last part of the limit.
        due_from_ns = deadline_ns - limits.election_ns * _LEADER_DUE_PERCENT // 100
        has_leader = any(
            leader.since_ns <= deadline_ns and leader.latest_end_ns >= due_from_ns
            for leader in leaderships
            if leader.node in healthy
        )
        if not has_leader:
            yield _anomaly(
                "no leader",
                f"{', '.join(healthy)} had no leader for {limits.election_ns / 1e9:.1f} s from"
                f" {format_seconds(period.since_ns)} on, although they are a majority and no fault"
                " hit them",
                nodes=healthy,
                since=period.since_ns,
                at=deadline_ns,
            )


def _needless_elections(
    faults: FaultTimeline,
    terms: SeriesByNode[int],
    leaderships: Sequence[_Leadership],
    limits: StepLimits,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leader that was replaced although no fault had hit it."""
    if faults.has_transfer:
        return  # Transfers are journaled only afterwards, so any step-down may be due to one.

    for leader in leaderships:
        if not leader.stepped_down:
            continue  # It stopped, died or still leads, so nobody deposed it.
        if leader.has_resigned and limits.may_resign:
            continue
        deposed_ns = int(leader.until_ns)
        if leader.node not in faults.undisturbed_nodes(deposed_ns - limits.election_ns, deposed_ns):
            continue

        explanation = (
            f"{leader.node}, leader of term {leader.term}, was deposed at"
            f" {format_seconds(deposed_ns)}, although it could still reach a majority"
        )
        culprit = leader.node

        # If n2 comes back from a partition and begins term 2, the leader of term 1 has to obey.
        # So we accuse the node that began the later term.
        if rival := _first_later_term(leader, terms):
            culprit = rival.node
            explanation += (
                f": {rival.node} had begun term {rival.term} at {format_seconds(rival.at_ns)}"
            )
        yield _anomaly(
            "needless election", explanation, nodes=[culprit], since=leader.since_ns, at=deposed_ns
        )


def _first_later_term(leader: _Leadership, terms: SeriesByNode[int]) -> _TermStart | None:
    """Return the first start of the next term, if a node began one while ``leader`` still led."""
    starts = [
        _TermStart(point.value, point.at, node)
        for node, points in terms.items()
        for point in points
        if point.value > leader.term and point.at <= leader.until_ns
    ]
    return min(starts, default=None)


def _late_step_downs(
    faults: FaultTimeline, leaderships: Sequence[_Leadership], limits: StepLimits
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leader that kept leading too long after it was cut off."""
    if len(faults.nodes) == 1:
        return  # A single node is a majority by itself.

    for node, cut_ns, healed_ns in faults.isolations:
        # A paused leader cannot step down.  When it resumes, it mistakes the queued messages for
        # new ones.  So if n0 is cut off at 2 s and paused until 5 s, its time counts from 5 s.
        deadline_ns = cut_ns + limits.step_down_ns
        for paused_node, paused_ns, resumed_ns in sorted(faults.pauses):
            if paused_node == node and paused_ns <= deadline_ns:
                deadline_ns = max(deadline_ns, resumed_ns + limits.step_down_ns)

        if deadline_ns > healed_ns:
            continue  # The links were back before the leader had to notice the cut.
        if not faults.is_checkable(cut_ns, deadline_ns):
            continue

        for leader in leaderships:
            led_throughout = leader.since_ns <= cut_ns and leader.until_ns >= deadline_ns
            if leader.node == node and led_throughout:
                yield _anomaly(
                    "leads without a majority",
                    f"{node}, leader of term {leader.term}, was cut off at"
                    f" {format_seconds(cut_ns)}, but still led"
                    f" {(deadline_ns - cut_ns) / 1e9:.1f} s later",
                    nodes=[node],
                    since=cut_ns,
                    at=deadline_ns,
                )


def _identical_election_timeouts(
    faults: FaultTimeline, timelines: Mapping[str, _NodeTimeline]
) -> Iterator[Anomaly]:
    """Yield an anomaly if all election time-outs are equally long, instead of random."""
    # Paused nodes all time out when they resume, so even random time-outs would look equal.  So we
    # leave out those during which a fault hit the node.
    timeouts = []
    for timeline in timelines.values():
        for timeout in timeline.election_timeouts:
            began_ns = timeout.ended_ns - timeout.length_ns
            if timeout.node in faults.undisturbed_nodes(began_ns, timeout.ended_ns):
                timeouts.append(timeout)
    if len(timeouts) < ELECTION_TIMEOUTS_MIN:
        return

    shortest_ns = min(timeout.length_ns for timeout in timeouts)
    longest_ns = max(timeout.length_ns for timeout in timeouts)
    if longest_ns - shortest_ns > shortest_ns * _EQUAL_TIMEOUTS_PERCENT // 100:
        return

    timeouts.sort()
    yield _anomaly(
        "election time-outs are not random",
        f"all {len(timeouts)} election time-outs were equally long, {shortest_ns / 1e6:.0f} ms:"
        " nodes that start elections at the same time keep splitting the votes",
        nodes=sorted({timeout.node for timeout in timeouts}),
        since=timeouts[0].ended_ns,
        at=timeouts[ELECTION_TIMEOUTS_MIN - 1].ended_ns,
    )


def _failed_transfers(
    faults: FaultTimeline,
    timelines: Mapping[str, _NodeTimeline],
    logs: SeriesByNode[tuple[int, int]],
    leaderships: Sequence[_Leadership],
    limits: StepLimits,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each leadership transfer whose target then lost the election."""
    if not faults.has_transfer:
        return  # Nobody was asked to lead, so a campaign without a pre-vote has another cause.

    won_terms = {leader.term for leader in leaderships}
    for target, timeline in timelines.items():
        for campaign in timeline.transfer_campaigns:
            if campaign.term in won_terms:
                continue
            since_ns, until_ns = campaign.at - limits.election_ns, campaign.at + limits.step_down_ns
            if target not in faults.undisturbed_nodes(since_ns, until_ns):
                continue
            if old_leader := _leader_before(campaign, leaderships):
                yield _failed_transfer_anomaly(old_leader, target, campaign, logs)


def _leader_before(campaign: RoleChanged, leaderships: Sequence[_Leadership]) -> _Leadership | None:
    earlier = [
        leader
        for leader in leaderships
        if leader.since_ns <= campaign.at and leader.term < campaign.term
    ]
    return max(earlier, key=lambda leader: leader.term, default=None)


def _failed_transfer_anomaly(
    leader: _Leadership, target: str, campaign: RoleChanged, logs: SeriesByNode[tuple[int, int]]
) -> Anomaly:
    explanation = (
        f"{leader.node}, the leader of term {leader.term}, handed over to {target}, but nobody"
        f" won the election of term {campaign.term}"
    )
    target_index, _ = value_at(logs[target], campaign.at, default=(0, 0))
    leader_index, _ = value_at(logs[leader.node], campaign.at, default=(0, 0))
    if target_index < leader_index:
        explanation += f": {target} had only {target_index} of the leader's {leader_index} entries"

    # We accuse the leader, because it decided to hand over to this target.
    return _anomaly("leadership transfer failed", explanation, nodes=[leader.node], at=campaign.at)


def _late_commits(
    faults: FaultTimeline,
    timelines: Mapping[str, _NodeTimeline],
    leaderships: Sequence[_Leadership],
    limits: StepLimits,
) -> Iterator[Anomaly]:
    """Yield an anomaly for the first entry of each leadership that took too long to commit."""
    for leader in leaderships:
        for entry in timelines[leader.node].leader_appends.get(leader.term, ()):
            if anomaly := _late_commit(faults, timelines, leader, entry, limits):
                yield anomaly
                break


def _late_commit(
    faults: FaultTimeline,
    timelines: Mapping[str, _NodeTimeline],
    leader: _Leadership,
    entry: Appended,
    limits: StepLimits,
) -> Anomaly | None:
    deadline_ns = entry.at + limits.commit_ns
    if deadline_ns > leader.until_ns:
        return None  # The leadership ended before the time was up.

    # The majority must have been healthy before the append, too: a follower that has just come
    # back must first fetch the entries that it missed.
    healthy = faults.undisturbed_nodes(entry.at - limits.commit_ns, deadline_ns)
    if leader.node not in healthy:
        return None

    if timelines[leader.node].committed_at(entry.index) > deadline_ns:
        return _anomaly(
            "nothing is committed",
            f"{leader.node}, leader of term {leader.term}, appended entry {entry.index} at"
            f" {format_seconds(entry.at)}; {limits.commit_ns / 1e9:.1f} s later it was not yet"
            f" committed, although no fault hit the majority ({', '.join(sorted(healthy))})",
            nodes=[leader.node],
            since=entry.at,
            at=deadline_ns,
        )

    # If n2 was killed earlier in the run, it may still be catching up.  So only the nodes that no
    # fault has hit so far must know of the commit in time.
    never_disturbed = sorted(faults.undisturbed_nodes(since_ns=0, until_ns=deadline_ns))
    behind = [
        node for node in never_disturbed if timelines[node].committed_at(entry.index) > deadline_ns
    ]
    if behind:
        return _anomaly(
            "a node falls behind",
            f"{leader.node} appended entry {entry.index} at {format_seconds(entry.at)};"
            f" {limits.commit_ns / 1e9:.1f} s later {', '.join(behind)} did not yet know"
            " that it was committed, although no fault had ever stopped or isolated them",
            nodes=behind,
            since=entry.at,
            at=deadline_ns,
        )
    return None


def _degraded_stalls(
    faults: FaultTimeline,
    timelines: Mapping[str, _NodeTimeline],
    leaderships: Sequence[_Leadership],
    limit_ns: int,
) -> Iterator[Anomaly]:
    """Yield an anomaly for each period in which a majority with slow nodes made no progress."""
    for period in faults.periods:
        state, until_ns = period.state, min(period.until_ns, faults.end_ns)
        running = sorted(set(faults.nodes) - state.unavailable)
        if state.is_unknown or state.is_damaged or 2 * len(running) <= len(faults.nodes):
            continue
        if until_ns - period.since_ns <= limit_ns or not any(map(is_degradation, state.faults)):
            continue

        steps_ns = [*_first_commits_ns(timelines), *_catch_ups_ns(timelines, leaderships)]
        progress_ns = sorted(at for at in steps_ns if period.since_ns < at < until_ns)
        leaders = [leader for leader in leaderships if leader.node in running]
        for last_ns, next_ns in pairwise((period.since_ns, *progress_ns, until_ns)):
            if next_ns - last_ns <= limit_ns:
                continue  # This only saves time.
            since_ns = _idle_until_ns(last_ns, leaders, timelines)
            if next_ns - since_ns > limit_ns:
                yield _anomaly(
                    "nothing is committed",
                    f"{', '.join(running)} neither committed nor caught up for"
                    f" {limit_ns / 1e9:.1f} s from {format_seconds(int(since_ns))} on, although"
                    " they are a majority, and their slow links and disks leave time for that",
                    nodes=running,
                    since=int(since_ns),
                    at=int(since_ns) + limit_ns,
                )
                break


def _first_commits_ns(timelines: Mapping[str, _NodeTimeline]) -> Iterator[float]:
    """Yield, for each committed entry, when the first node knew that."""
    last = max(timeline.last_committed for timeline in timelines.values())
    for index in range(1, last + 1):
        yield min(timeline.committed_at(index) for timeline in timelines.values())


def _catch_ups_ns(
    timelines: Mapping[str, _NodeTimeline], leaderships: Sequence[_Leadership]
) -> Iterator[float]:
    """Yield the times at which a node got a snapshot, or an entry that no leader was waiting for.

    Suppose that clients write more than the link to n1 carries.  Its leader steps down while a
    large entry holds up the heartbeats, and the next one appends more before n1 has the old ones.
    Then a correct cluster may commit nothing for any length of time, but n1 must go on fetching.
    An entry that its leader still waits for is no excuse, because that leader can now commit it.
    """
    leaders = {leader.term: leader for leader in leaderships}
    for timeline in timelines.values():
        for arrival in timeline.arrivals:
            awaited_until_ns = 0.0
            if type(arrival) is Appended and (leader := leaders.get(arrival.term)):
                committed_ns = timelines[leader.node].committed_at(arrival.index)
                awaited_until_ns = min(leader.until_ns, committed_ns)
            if arrival.at > awaited_until_ns:
                yield arrival.at


def _idle_until_ns(
    since_ns: float, leaders: Sequence[_Leadership], timelines: Mapping[str, _NodeTimeline]
) -> float:
    """Return until when one of ``leaders`` has nothing to commit; ``since_ns`` if none is idle."""
    idle_until_ns = since_ns
    for leader in leaders:
        if leader.since_ns <= since_ns < leader.until_ns:
            timeline = timelines[leader.node]
            appends = timeline.leader_appends.get(leader.term, ())
            waiting = (one.at for one in appends if timeline.committed_at(one.index) > since_ns)
            idle_until_ns = max(idle_until_ns, min(next(waiting, inf), leader.until_ns))
    return idle_until_ns


def _anomaly(
    kind: str, explanation: str, *, nodes: Sequence[str], at: int, since: int | None = None
) -> Anomaly:
    return Anomaly(
        kind=kind,
        severity=Severity.NODE_TROUBLE,
        explanation=explanation,
        nodes=tuple(nodes),
        since=since,
        at=at,
    )
