"""Check Raft's invariants incrementally, one trace event at a time.

``RaftMonitor`` gives each event to the monitor of its node. That checks the node's terms and votes
(``VoteMonitor``) and its log (``ReplicaMonitor``), and passes on what concerns several nodes to the
``ClusterMonitor``. An invariant is *exercised* if some event could have broken it; the verdict
lists the others as not checked.
"""

from __future__ import annotations

from collections import deque
from typing import Final, assert_never

from hearsay.checker.raft.complete_traces.cluster import ClusterMonitor
from hearsay.checker.raft.complete_traces.replica import ReplicaMonitor
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.log_digest import OutOfRange
from hearsay.checker.raft.prefix import Prefix
from hearsay.checker.raft.violations import Invariant, TraceRef, Violations, is_wiped
from hearsay.checker.raft.votes import NOBODY, VoteMonitor
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Observations, Verdict
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    Persisted,
    PositionSent,
    PullFailed,
    ReadServed,
    Resigned,
    RoleChanged,
    SnapshotInstalled,
    SnapshotTaken,
    SourceChosen,
    Stopped,
    TermAdopted,
    Truncated,
    Voted,
    VoteSent,
)
from hearsay.histories.text.formatting import format_count

_BETWEEN_NODES: Final = (
    Invariant.ELECTED,
    Invariant.ELECTION_SAFETY,
    Invariant.ONE_VOTE,
    Invariant.LOG_MATCHING,
    Invariant.COMMITTED_AGREE,
)
_EVIDENCE_IF_UNCHECKED: Final = {
    Invariant.STATE_MACHINE_SAFETY: "an entry that is applied twice",
    Invariant.DETERMINISM: "an entry that is applied twice",
    Invariant.ELECTION_RESTRICTION: "a vote that compares two logs",
    Invariant.FRESH_READS: "a linearizable read",
}
"""These invariants are exercised only if a check has added them to ``Violations.checked``.

The value says what was missing otherwise.
"""


class MalformedTrace(ValueError):
    """A trace has an event with an impossible value; the message names node, line and field."""


class RaftMonitor:
    """Checks the invariants of Raft over the events of all nodes (Ongaro & Ousterhout 2014).

    1. Feed each node's events in its own order; nodes may be interleaved in any way.  The order
       between nodes never changes which invariants are violated, only which violation is found
       first and how many are counted.
    2. A violation found by ``feed`` is final. ``finish`` adds the checks that need complete traces;
       it may be called at any time, and repeatedly.
    3. State machines are rebuilt from the log: after each boot a node applies from index 1, or from
       the entry after its snapshot.
    4. When a node installs a snapshot, its events wait until another node's events show which log
       the snapshot stands for.

    Cost: O(log n) per event, well under 1 kB for each distinct log entry.
    """

    def __init__(self, ledger: Ledger | None = None) -> None:
        ledger = ledger or Ledger(Violations(), {})
        self._violations = ledger.violations
        self._cluster = ClusterMonitor(ledger)
        self._nodes: dict[str, _NodeMonitor] = {}
        self._event_count = 0
        self._waiting: list[_NodeMonitor] = []

    def feed(self, node: str, event: NodeEvent) -> None:
        """Take the next event of ``node``.

        Raises:
            MalformedTrace: A term or digest is not an unsigned 64-bit number.
        """
        monitor = self._nodes.get(node)
        if monitor is None:
            monitor = self._nodes[node] = _NodeMonitor(node, self._cluster, self._violations)
        self._event_count += 1
        monitor.feed(event)
        if monitor.queue and monitor not in self._waiting:
            self._waiting.append(monitor)
        if self._waiting:
            self._resume_waiting()

    def _resume_waiting(self) -> None:
        """Let the nodes that wait for the log of a snapshot go on, until none gets further."""
        while True:
            progressed = [monitor.resume() for monitor in self._waiting]
            if not any(progressed):
                return
            self._waiting = [
                monitor for monitor in self._waiting if monitor.blocking_event is not None
            ]

    def anomalies(self) -> tuple[Anomaly, ...]:
        """Return one anomaly for each invariant that was found violated so far."""
        return self._violations.anomalies()

    def finish(self) -> Verdict:
        """Return the verdict, assuming that no more events will arrive."""
        violations = self._violations.copy()
        untraced = self._untraced_members()
        # A snapshot of an unknown log is a violation, unless a missing trace may have that log.
        all_others_are_complete = untraced.issubset(waiting.name for waiting in self._waiting)
        if all_others_are_complete:
            for waiting in self._waiting:
                waiting.report_unknown_snapshot(violations)
        self._cluster.finish(untraced, violations)

        needs = self._unexercised()
        violations.required_evidence |= needs
        violations.checked = set(Invariant) - needs.keys()
        if violations:
            return Invalid(violations.anomalies(), scope=violations.scope())

        if not self._event_count:
            return Inconclusive(Cause.NOTHING_TO_CHECK, "the traces have no events")
        if untraced:
            return Inconclusive(
                Cause.INCOMPLETE_EVIDENCE,
                f"no complete trace of {', '.join(sorted(untraced))}: the trace is missing, or"
                " begins after the node's first start",
            )
        cluster = self._cluster
        if not cluster.leaders:
            return Inconclusive(Cause.NOTHING_TO_CHECK, "no leader was ever elected")
        if not cluster.committed.index:
            return Inconclusive(Cause.NOTHING_TO_CHECK, "nothing was ever committed")

        return violations.valid_verdict(
            Observations(used=self._event_count, what="node events", noun="event"),
            f"{format_count(self._event_count, 'node event')};"
            f" {format_count(len(self._nodes), 'node')},"
            f" {format_count(cluster.committed.index, 'entry')} committed,"
            f" terms with a leader: {len(cluster.leaders):,}",
        )

    def _unexercised(self) -> dict[Invariant, str]:
        """Return the invariants that nothing could have broken, each with what it would need."""
        needs = self._cluster.unexercised()
        for invariant, need in _EVIDENCE_IF_UNCHECKED.items():
            if invariant not in self._violations.checked:
                needs[invariant] = need
        if len(self._nodes) < 2:
            needs |= dict.fromkeys(_BETWEEN_NODES, "a second node")
        if all(node.boots < 2 for node in self._nodes.values()):
            needs[Invariant.RECOVERY] = "a restart"
        return needs

    def _untraced_members(self) -> frozenset[str]:
        """Return the members whose trace is missing or incomplete."""
        all_nodes = set(self._nodes).union(*(node.members for node in self._nodes.values()))
        complete = {name for name, node in self._nodes.items() if node.complete}
        return frozenset(all_nodes - complete)


class _NodeMonitor:
    """The monitor of one node: it numbers the node's events and passes them to the checks."""

    def __init__(self, name: str, cluster: ClusterMonitor, violations: Violations) -> None:
        self.line = 0
        self.members: set[str] = set()
        self.name = name
        self._cluster = cluster
        self._violations = violations
        self._votes = VoteMonitor(name, violations, is_complete=True)
        self._replica = ReplicaMonitor(name, cluster, violations)
        self.boots = 0
        self._is_running = False
        self._is_candidate = False
        self._recovering = False
        self._incarnation = 0
        self._durable_incarnation = 0
        self._begins_late = False
        """Whether the node has a past that its trace does not show."""
        self.queue: deque[NodeEvent] = deque()
        """The events that cannot be checked yet; see ``feed``."""

    @property
    def blocking_event(self) -> NodeEvent | None:
        """Return the ``SnapshotInstalled`` event that holds up this node's later events, if any.

        The monitor cannot check that event until another node's trace shows which log the snapshot
        covers.
        """
        return self.queue[0] if self.queue else None

    @property
    def complete(self) -> bool:
        """Return whether the node's trace was followed without a gap from its very first start."""
        return not self._begins_late and self._replica.tracked and not self.queue

    def feed(self, event: NodeEvent) -> None:
        """Check ``event``, or queue it.

        A snapshot that this node installs can only be checked once some node's trace has shown the
        log that it covers. Until then, the installation and all later events wait in the queue.
        """
        if self.queue or not self._try_check(event):
            self.queue.append(event)

    def resume(self) -> bool:
        """Try again to check the events that ``feed`` queued.  Return whether any was checked."""
        before = len(self.queue)
        while self.queue and self._try_check(self.queue[0]):
            self.queue.popleft()
        return len(self.queue) < before

    def report_unknown_snapshot(self, violations: Violations) -> None:
        event = self.blocking_event
        assert isinstance(event, SnapshotInstalled)
        violations.report(
            Invariant.SNAPSHOT,
            f"{self.name} installed a snapshot at index {event.index} of term {event.term}, but"
            " no node ever had the log that it covers",
            TraceRef(self.name, self.line + 1, event),
        )

    def _try_check(self, event: NodeEvent) -> bool:
        """Check ``event``; return false if it must wait for the log of its snapshot."""
        log = None
        if isinstance(event, SnapshotInstalled) and self.boots:
            log = self._cluster.find_log(event.index, event.term, event.log_digest)
            if log is None:
                return False

        self.line += 1
        ref = TraceRef(self.name, self.line, event)
        if not self._is_running and not isinstance(event, Booted):
            if not self.boots:
                self._begins_late = True
                return True  # The start of the trace is missing, so there is nothing to check.
            self._report_went_on_after_stop(ref)
            self._is_running = True

        try:
            self._dispatch(event, log, ref)
        except OutOfRange as problem:
            raise MalformedTrace(f"{self.name} line {self.line}: {problem}") from problem
        return True

    def _report_went_on_after_stop(self, ref: TraceRef) -> None:
        self._violations.report(
            Invariant.RECOVERY, f"{self.name} went on after it had stopped, without a restart", ref
        )

    def _dispatch(self, event: NodeEvent, log: Prefix | None, ref: TraceRef) -> None:  # noqa: C901  It is a flat match.
        """Pass ``event`` to the checks that concern it.

        For ``SnapshotInstalled``, ``log`` is the log prefix that the snapshot covers.
        """
        votes, replica = self._votes, self._replica
        match event:
            case Appended():
                replica.record_append(event, ref)
            case Applied():
                replica.record_apply(event, ref)
            case Persisted():
                # If a node dies before its first write, its next start reuses the incarnation.
                self._durable_incarnation = max(self._durable_incarnation, self._incarnation)
                votes.record_persist(event.term, event.vote or NOBODY, ref)
                replica.record_persist(event, ref)
            case PositionSent():
                votes.record_sent_term(event.term, ref)
                replica.record_sent_position(event, ref)
            case Committed():
                replica.record_commit(event, ref)
            case Answered():
                replica.record_answer(event, votes.term, ref)
            case ReadServed():
                replica.record_read(event, ref)
            case Truncated():
                replica.record_truncation(event, ref)
            case TermAdopted():
                self._cluster.record_term(event.term, ref)
                votes.record_term(event.term, ref)
                replica.record_term(event.term)
            case Voted():
                self._on_vote(event, ref)
            case VoteSent():
                votes.record_sent_vote(event.term, event.candidate, ref)
                self._cluster.record_vote(event.term, self.name, event.candidate)
            case RoleChanged():
                self._on_role_change(event, ref)
            case MembershipChanged():
                self.members.update(event.voters)
                replica.record_membership_change(event, ref)
            case Booted():
                self._on_boot(event, ref)
            case Stopped():
                replica.become_follower()
                self._is_running = False
            case SourceChosen() | PullFailed() | Resigned():
                pass  # No invariant depends on where a node pulls from, or why it steps down.
            case SnapshotTaken():
                replica.record_snapshot_taken(event, ref)
            case SnapshotInstalled():
                assert log is not None
                replica.record_snapshot_installed(event, log, ref)
            case _:
                assert_never(event)

    def _on_vote(self, event: Voted, ref: TraceRef) -> None:
        self._cluster.record_election_start(event.term)
        self._votes.record_term(event.term, ref)
        self._votes.record_vote(event.term, event.candidate, ref)
        self._replica.record_vote(event, ref)

    def _on_role_change(self, event: RoleChanged, ref: TraceRef) -> None:
        self._votes.record_term(event.term, ref)
        was_candidate = self._is_candidate
        self._is_candidate = event.role == "candidate"
        if event.role != "leader":
            self._replica.become_follower()
            return
        if not was_candidate:
            self._violations.report(
                Invariant.ELECTED,
                f"{self.name} became leader of term {event.term} without being a candidate",
                ref,
            )
        self._replica.become_leader(event.term, ref)
        self._votes.record_election(event.term, ref)
        log = self._replica.last if self._replica.tracked else None
        self._cluster.record_election(event.term, log, self._replica.voters, ref)

    def _on_boot(self, event: Booted, ref: TraceRef) -> None:
        is_first = not self.boots
        self.boots += 1

        if event.incarnation <= self._durable_incarnation:
            self._violations.report(
                Invariant.RECOVERY,
                f"{self.name} restarted with data missing from its disk: it came back as"
                f" incarnation {event.incarnation}, although it had already persisted incarnation"
                f" {self._durable_incarnation}",
                ref,
            )
        # A node that crashes in the middle of its recovery rightly starts as recovering again.
        may_be_recovering = is_first or self._recovering or is_wiped(event)
        if event.recovering and not may_be_recovering:
            self._violations.report(
                Invariant.RECOVERY,
                f"{self.name} restarted as if it had lost its disk, although it still had data",
                ref,
            )

        self._is_running = True
        self._is_candidate = False
        self._recovering = event.recovering
        self._incarnation = event.incarnation
        self.members.update(event.members)
        if is_first and (event.term or event.vote is not None or event.recovering):
            self._begins_late = True

        has_disk = not (is_first or is_wiped(event))
        self._votes.record_boot(event.term, event.vote or NOBODY, ref, has_disk=has_disk)
        self._replica.record_boot(event, ref, is_first_boot=is_first)
