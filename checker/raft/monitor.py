"""Check Raft's invariants incrementally, one trace event at a time."""

from __future__ import annotations

from collections import deque
from typing import Final, assert_never

from hearsay.checker.causes import Cause
from hearsay.checker.raft.cluster import Cluster, TraceEvidence
from hearsay.checker.raft.findings import Invariant, Sighting, Violations, is_wiped
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.log_digest import OutOfRange
from hearsay.checker.raft.prefix import Prefix
from hearsay.checker.raft.replica import Replica
from hearsay.checker.raft.votes import Ballot
from hearsay.checker.verdict import Anomaly, Inconclusive, Invalid, Observations, Verdict
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    Persisted,
    PositionTold,
    PullFailed,
    RoleChanged,
    SnapshotInstalled,
    SnapshotTaken,
    SourceChosen,
    Stopped,
    TermAdopted,
    Truncated,
    Voted,
    VoteTold,
)
from hearsay.histories.quantities import format_count

_BETWEEN_NODES: Final = (
    Invariant.ELECTED,
    Invariant.ELECTION_SAFETY,
    Invariant.ONE_VOTE,
    Invariant.LOG_MATCHING,
    Invariant.COMMITTED_AGREE,
)
_BETWEEN_APPLIES: Final = (Invariant.STATE_MACHINE_SAFETY, Invariant.DETERMINISM)
"""The ledger notes whether these were exercised."""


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
        self._findings = ledger.findings
        self._cluster = Cluster(ledger)
        self._nodes: dict[str, _Node] = {}
        self._events = 0
        self._waiting: list[_Node] = []

    def feed(self, node: str, event: NodeEvent) -> None:
        """Take the next event of ``node``.

        Raises:
            MalformedTrace: A term or digest is not an unsigned 64-bit number.
        """
        watched = self._nodes.get(node)
        if watched is None:
            watched = self._nodes[node] = _Node(node, self._cluster, self._findings)
        self._events += 1
        if not watched.feed(event) and watched not in self._waiting:
            self._waiting.append(watched)
        while [waiting for waiting in self._waiting if waiting.resume()]:
            self._waiting = [w for w in self._waiting if w.awaited is not None]

    def anomalies(self) -> tuple[Anomaly, ...]:
        """Return one anomaly for each invariant that was found violated so far."""
        return self._findings.anomalies()

    def finish(self) -> Verdict:
        """Return the verdict, assuming that no more events will arrive."""
        findings = self._findings.copy()
        evidence = self._evidence()
        if evidence.silent <= {waiting.name for waiting in self._waiting}:
            for waiting in self._waiting:
                waiting.report_unknown_snapshot(findings)
        self._cluster.finish(evidence, findings)
        needs = self._unexercised()
        findings.needs |= needs
        findings.checked |= set(Invariant) - needs.keys()
        if findings:
            return Invalid(findings.anomalies(), scope=findings.scope())
        silent = sorted(evidence.silent)
        if not self._events:
            return Inconclusive(Cause.NOTHING_TO_CHECK, "the traces have no events")
        if silent:
            return Inconclusive(
                Cause.INCOMPLETE_EVIDENCE,
                f"no complete trace of {', '.join(silent)}: the trace is missing, or begins after"
                " the node's first start",
            )
        cluster = self._cluster
        if not cluster.leaders:
            return Inconclusive(Cause.NOTHING_TO_CHECK, "no leader was ever elected")
        if not cluster.committed.index:
            return Inconclusive(Cause.NOTHING_TO_CHECK, "nothing was ever committed")
        return findings.valid(
            Observations(used=self._events, what="node events"),
            f"{format_count(self._events, 'node event')}; {format_count(len(self._nodes), 'node')},"
            f" {format_count(cluster.committed.index, 'entry')} committed,"
            f" terms with a leader: {len(cluster.leaders):,}",
        )

    def _unexercised(self) -> dict[Invariant, str]:
        """Return the invariants that nothing could have broken, each with what it would need."""
        needs = self._cluster.unexercised()
        for invariant in _BETWEEN_APPLIES:
            if invariant not in self._findings.checked:
                needs[invariant] = "an entry that is applied twice"
        if len(self._nodes) < 2:
            needs |= dict.fromkeys(_BETWEEN_NODES, "a second node")
        if all(node.boots < 2 for node in self._nodes.values()):
            needs[Invariant.RECOVERY] = "a restart"
        return needs

    def _evidence(self) -> TraceEvidence:
        everybody = set(self._nodes).union(*(node.members for node in self._nodes.values()))
        complete = {name for name, node in self._nodes.items() if node.complete}
        return TraceEvidence(frozenset(everybody - complete))


class _Node:
    """The monitor of one node: it numbers the node's events and passes them to the checks."""

    def __init__(self, name: str, cluster: Cluster, findings: Violations) -> None:
        self.line = 0
        self.members: set[str] = set()
        self.name = name
        self._cluster = cluster
        self._findings = findings
        self._ballot = Ballot(name, findings)
        self._replica = Replica(name, cluster, findings)
        self.boots = 0
        self._runs = False
        self._stands = False
        self._recovering = False
        self._incarnation = 0
        self._durable_incarnation = 0
        self._from_the_start = True
        self._queue: deque[NodeEvent] = deque()

    @property
    def awaited(self) -> NodeEvent | None:
        """Return the ``SnapshotInstalled`` event that holds up this node's later events, if any.

        The monitor cannot judge that event until another node's trace shows which log the snapshot
        covers.
        """
        return self._queue[0] if self._queue else None

    @property
    def complete(self) -> bool:
        """Return whether the node's trace was followed without a gap from its very first start."""
        return self._from_the_start and self._replica.tracked and not self._queue

    def feed(self, event: NodeEvent) -> bool:
        """Judge ``event`` and return true, or queue it and return false.

        A snapshot that this node installs can only be checked once some node's trace has shown the
        log that it covers. Until then, the installation and all later events wait in the queue.
        """
        if not self._queue and self._take(event):
            return True
        self._queue.append(event)
        return False

    def resume(self) -> bool:
        """Try again to judge the events that ``feed`` queued.  Return whether any was judged."""
        before = len(self._queue)
        while self._queue and self._take(self._queue[0]):
            self._queue.popleft()
        return len(self._queue) < before

    def report_unknown_snapshot(self, findings: Violations) -> None:
        event = self.awaited
        assert isinstance(event, SnapshotInstalled)
        findings.report(
            Invariant.SNAPSHOT,
            f"{self.name} installed a snapshot at index {event.index} of term {event.term}, but"
            " no node ever had the log that it covers",
            Sighting(self.name, self.line + 1, event),
        )

    def _take(self, event: NodeEvent) -> bool:
        log = None
        if isinstance(event, SnapshotInstalled) and self.boots:
            log = self._cluster.find(event.index, event.term, event.log_digest)
            if log is None:
                return False
        self.line += 1
        here = Sighting(self.name, self.line, event)
        if self._runs or isinstance(event, Booted) or self._goes_on(here):
            try:
                self._judge(event, log, here)
            except OutOfRange as problem:
                raise MalformedTrace(f"{self.name} line {self.line}: {problem}") from problem
        return True

    def _goes_on(self, here: Sighting) -> bool:
        """Handle an event before the node's first boot or after a stop; return whether to judge it.

        An event before the first boot cannot be judged: the start of the trace is missing.  An
        event after a stop is a violation in itself, but is still judged like any other.
        """
        if not self.boots:
            self._from_the_start = False
            return False
        self._runs = True
        self._findings.report(
            Invariant.RECOVERY, f"{self.name} went on after it had stopped, without a restart", here
        )
        return True

    def _judge(self, event: NodeEvent, log: Prefix | None, here: Sighting) -> None:
        """Pass ``event`` to the checks that concern it.

        For ``SnapshotInstalled``, ``log`` is the log prefix that the snapshot covers.
        """
        ballot, replica = self._ballot, self._replica
        match event:
            case Appended():
                replica.record_append(event, here)
            case Applied():
                replica.record_apply(event, here)
            case Persisted():
                # If a node dies before its first write, its next start reuses the incarnation.
                self._durable_incarnation = max(self._durable_incarnation, self._incarnation)
                ballot.record_persist(event, here)
                replica.record_persist(event, here)
            case PositionTold():
                ballot.record_sent_term(event.term, here)
                replica.record_sent_position(event, here)
            case Committed():
                replica.record_commit(event, here)
            case Answered():
                replica.record_answer(event, ballot.term, here)
            case Truncated():
                replica.record_truncation(event, here)
            case TermAdopted():
                self._cluster.record_term(event.term, here)
                ballot.record_term(event, here)
                replica.record_term(event.term)
            case Voted():
                self._cluster.record_election_start(event.term)
                ballot.record_vote(event, here)
            case VoteTold():
                ballot.record_sent_vote(event, here)
                self._cluster.record_vote(event.term, self.name, event.candidate)
            case RoleChanged():
                self._role_changed(event, here)
            case MembershipChanged():
                self.members.update(event.voters)
                replica.changed_membership(event, here)
            case Booted():
                self._booted(event, here)
            case Stopped():
                replica.follows()
                self._runs = False
            case SourceChosen() | PullFailed():
                pass  # No invariant depends on where a node pulls from (PROTOCOL D3).
            case SnapshotTaken():
                replica.snapshot_taken(event, here)
            case SnapshotInstalled():
                assert log is not None
                replica.snapshot_installed(event, log, here)
            case _:
                assert_never(event)

    def _role_changed(self, event: RoleChanged, here: Sighting) -> None:
        self._ballot.record_term(event, here)
        stood = self._stands
        self._stands = event.role == "candidate"
        if event.role != "leader":
            self._replica.follows()
            return
        if not stood:
            self._findings.report(
                Invariant.ELECTED,
                f"{self.name} became leader of term {event.term} without being a candidate",
                here,
            )
        self._replica.leads(event.term, here)
        self._ballot.leads(event.term, here)
        log = self._replica.last if self._replica.tracked else None
        self._cluster.record_election(event.term, log, self._replica.voters, here)

    def _booted(self, event: Booted, here: Sighting) -> None:
        first = not self.boots
        self.boots += 1
        if event.incarnation <= self._durable_incarnation:
            self._findings.report(
                Invariant.RECOVERY,
                f"{self.name} restarted with data missing from its disk: it came back as"
                f" incarnation {event.incarnation}, although it had already persisted incarnation"
                f" {self._durable_incarnation}",
                here,
            )
        if event.recovering and not (first or self._recovering or is_wiped(event)):
            self._findings.report(
                Invariant.RECOVERY,
                f"{self.name} restarted as if it had lost its disk, although it still had data",
                here,
            )
        self._runs, self._stands, self._recovering = True, False, event.recovering
        self._incarnation = event.incarnation
        self.members.update(event.members)
        if first and (event.term or event.vote is not None or event.recovering):
            self._from_the_start = False
        self._ballot.record_boot(event, here, first=first)
        self._replica.record_boot(event, here, first=first)
