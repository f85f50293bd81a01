"""Check the log of one node: what it appends, makes durable, commits, applies and recovers."""

from __future__ import annotations

from collections import deque

from hearsay.checker.raft import rules
from hearsay.checker.raft.complete_traces.cluster import ClusterMonitor
from hearsay.checker.raft.complete_traces.membership import NodeMembership
from hearsay.checker.raft.ledger import KnownEntry
from hearsay.checker.raft.prefix import Prefix, common_prefix, has_prefix, prefix_at, side_by_side
from hearsay.checker.raft.violations import Invariant, TraceRef, Violations, Witness, is_wiped
from hearsay.checker.verdicts.log_diff import LogDiff
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    Persisted,
    PositionSent,
    ReadServed,
    SnapshotInstalled,
    SnapshotTaken,
    Truncated,
    Voted,
    describe_client,
)


class ReplicaMonitor:
    """The log of one node, checked event by event.

    Only the order of the node's own events is used; ``ClusterMonitor`` does the checks between
    nodes. ``tracked`` is true while the checker knows the node's log; after some violations it does
    not.

    ``_recoverable_logs`` holds the node's last durable log, followed by every log that it has had
    in memory since.  After a crash the node may restart with any of them, because a write can reach
    the disk without being recorded in the trace.

    For example, a node has synced entries 1 to 5, and appends 6 and 7.  The logs that end at 5, 6
    and 7 are then recoverable.  A sync up to 6 drops the first of them, so a restart with only
    entries 1 to 5 is a violation from then on.

    A log is a ``Prefix``, which also stands for its last entry; equal logs are the same object.
    """

    def __init__(self, node: str, cluster: ClusterMonitor, violations: Violations) -> None:
        self.tracked = True
        self._node = node
        self._cluster = cluster
        self._violations = violations
        self._log = [cluster.root]
        """``_log[i]`` is the node's log up to index i."""
        self._recoverable_logs = deque([cluster.root])
        self._durable_term = 0
        self._durable_ref: TraceRef | None = None
        self._commit = 0
        self._commit_ref: TraceRef | None = None
        self._commit_max = 0
        """The highest commit index in any incarnation; ``_commit`` may go back in a restart."""
        self._applied = 0
        self._leader_term: int | None = None
        """The term that the node leads now, or ``None`` if it is no leader."""
        self._last_leader_term = 0
        self._snapshots = {0}
        """The snapshot indices with which the node may restart.

        These are the snapshots that it took or installed, and 0 for a restart without a snapshot.
        """
        self._membership = NodeMembership(node, cluster.memberships, violations)

    @property
    def last(self) -> Prefix:
        return self._log[-1]

    @property
    def voters(self) -> tuple[str, ...]:
        """Return the voting members, as this node currently sees them."""
        return self._membership.voters

    @property
    def _durable_log(self) -> Prefix:
        return self._recoverable_logs[0]

    # --- lifecycle -----------------------------------------------------------------

    def record_boot(self, event: Booted, ref: TraceRef, *, is_first_boot: bool) -> None:
        self._leader_term = None
        self._applied = event.snapshot_index
        if is_wiped(event):
            self._recoverable_logs = deque([self._cluster.root])
            self._commit = 0
        if is_first_boot:
            self._cluster.memberships.record_initial(self._node, event.members)
            self.tracked = not event.last_index  # Otherwise its log is older than its trace.
        self._membership.record_boot(event.members, ref)
        if not self.tracked:
            return

        recovered = self._check_recovered_log(event, ref)
        if recovered is None:
            self.tracked = False
            return

        self._rebuild(recovered)
        self._membership.record_recovered_log(self._log)
        self._membership.record_voters_used(self.last, ref)
        self._make_durable(event.term, ref)
        self._recover_commit_and_snapshot(event, ref)

    def _recover_commit_and_snapshot(self, event: Booted, ref: TraceRef) -> None:
        self._commit_ref = ref
        if event.commit_index > self._commit_max:
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted with commit point {event.commit_index}, beyond"
                f" {self._commit_max}, the furthest it had reached",
                ref,
            )
        self._commit = min(event.commit_index, self.last.index)

        if event.snapshot_index not in self._snapshots:
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted from a snapshot at index {event.snapshot_index}, which it"
                " had neither taken nor installed",
                ref,
            )
        if 0 < event.snapshot_index <= self.last.index:
            self._cluster.record_snapshot(self._log[event.snapshot_index], event.image_digest, ref)
        if self._commit > 0:
            self._cluster.record_follower_commit(self._log[self._commit], ref)

    def record_vote(self, event: Voted, ref: TraceRef) -> None:
        if event.last_index is None or event.last_term is None:
            return
        if self.tracked and self.last.index:
            claimed = KnownEntry(event.last_index, event.last_term, None, ref)
            own = _last_entry(self.last, ref)
            rules.check_vote(self._violations, own, claimed, event.candidate, event.term)

    def become_leader(self, term: int, ref: TraceRef) -> None:
        self._leader_term = self._last_leader_term = term
        if self.tracked:
            self._membership.record_voters_used(self.last, ref)

    def become_follower(self) -> None:
        self._leader_term = None

    def record_term(self, term: int) -> None:
        if term != self._leader_term:
            self._leader_term = None

    # --- log -----------------------------------------------------------------------

    def record_append(self, event: Appended, ref: TraceRef) -> None:
        if not self.tracked:
            return
        if not 1 <= event.index <= self.last.index + 1:
            self._report(
                Invariant.NO_GAPS,
                f"{self._node} appended entry {event.index} of term {event.term} to a log that"
                f" ends at index {self.last.index}",
                self.last.seen,
                ref,
            )
            self.tracked = False
            return

        if event.index <= self.last.index:
            self._report(
                Invariant.NO_GAPS,
                f"{self._node} appended entry {event.index} of term {event.term} although its log"
                f" had {self.last.index} entries",
                self.last.seen,
                ref,
            )
            self._drop(event.index, "overwrote", ref)

        prefix = self._cluster.record_append(
            self.last, event, ref, is_leader=self._leader_term == event.term
        )
        self._log.append(prefix)
        self._recoverable_logs.append(prefix)

    def record_membership_change(self, event: MembershipChanged, ref: TraceRef) -> None:
        if self.tracked and self._leader_term is not None:
            committed = prefix_at(self.last, min(self._commit, self.last.index))
            self._membership.check_change_allowed(event, self._leader_term, committed, ref)
        self._membership.record_change(event, self._log if self.tracked else None, ref)

    def record_truncation(self, event: Truncated, ref: TraceRef) -> None:
        if self.tracked and event.from_index <= self.last.index:
            self._drop(max(event.from_index, 1), "truncated", ref)

    def _drop(self, index: int, verb: str, ref: TraceRef) -> None:
        dropped = self._log[index]
        if self._leader_term is not None:
            self._report(
                Invariant.LEADER_APPEND_ONLY,
                f"{self._node} {verb} its entry {index} of term {dropped.term} while it was"
                f" leader of term {self._leader_term}",
                self._cluster.leaders.get(self._leader_term),
                ref,
                after=dropped.parent,
            )
        if index <= self._commit:
            self._report(
                Invariant.COMMITTED_KEPT,
                f"{self._node} {verb} its entry {index} of term {dropped.term}, which it knew"
                " to be committed",
                self._commit_ref,
                ref,
                after=dropped.parent,
            )

        self._cluster.record_truncation(dropped, self.last.term, ref)
        del self._log[index:]
        self._recoverable_logs.append(self.last)

    # --- snapshots -----------------------------------------------------------------

    def record_snapshot_taken(self, event: SnapshotTaken, ref: TraceRef) -> None:
        if not self.tracked:
            return
        prefix = self._entry(event.index, event.term)
        if event.index != self._applied:
            self._report(
                Invariant.SNAPSHOT,
                f"{self._node} labelled a snapshot with entry {event.index} of term {event.term},"
                f" but it is the state after entry {self._applied}",
                ref,
            )
        elif prefix is None or prefix.chain != event.log_digest:
            self._report(
                Invariant.SNAPSHOT,
                f"{self._node} took a snapshot at index {event.index} of term {event.term} that"
                " does not match its log",
                self.last.seen,
                ref,
            )
        else:
            self._snapshots.add(event.index)
            self._cluster.record_snapshot(prefix, event.image_digest, ref)

    def record_snapshot_installed(
        self, event: SnapshotInstalled, log: Prefix, ref: TraceRef
    ) -> None:
        """Check a snapshot from another node; ``log`` is the log prefix that it covers."""
        self._applied = event.index
        self._snapshots.add(event.index)
        if not self.tracked:
            return
        if self._leader_term is not None:
            self._report(
                Invariant.LEADER_APPEND_ONLY,
                f"{self._node} installed a snapshot at index {event.index} while it was leader"
                f" of term {self._leader_term}",
                self._cluster.leaders.get(self._leader_term),
                ref,
            )
        if event.index < self._commit:
            self._report(
                Invariant.COMMIT_POINTS,
                f"{self._node} moved its commit point back from index {self._commit} to index"
                f" {event.index} of term {event.term} by a snapshot",
                self._commit_ref,
                ref,
            )

        if not has_prefix(self.last, log):
            self._check_replaced(log, ref)
            self._replace_log(log)
            self._recoverable_logs.append(self.last)
            self._membership.record_snapshot(event.index, ref)
        self._commit, self._commit_ref = event.index, ref
        self._commit_max = max(self._commit_max, event.index)
        self._cluster.record_snapshot(log, event.image_digest, ref)
        self._cluster.record_follower_commit(log, ref)

    def _check_replaced(self, log: Prefix, ref: TraceRef) -> None:
        shared = common_prefix(self.last, log)
        if shared.index < min(self._commit, self.last.index, log.index):
            dropped = self._log[shared.index + 1]
            self._report(
                Invariant.COMMITTED_KEPT,
                f"{self._node} installed a snapshot that replaces its entry {dropped.index}"
                f" of term {dropped.term}, which it knew to be committed",
                self._commit_ref,
                ref,
                after=log,
            )

    # --- disk ----------------------------------------------------------------------

    def record_persist(self, event: Persisted, ref: TraceRef) -> None:
        if not self.tracked:
            return

        older_count = self._count_logs_before(event.last_index, event.last_term)
        if older_count is None:
            self._report(
                Invariant.DURABLE_FIRST,
                f"{self._node} persisted a log that ends at index {event.last_index} of term"
                f" {event.last_term}, but had no such log in memory since its previous write",
                self._durable_ref,
                ref,
            )
            self.tracked = False
            return

        # The node can no longer restart with a log that is older than the persisted one.
        for _ in range(older_count):
            self._recoverable_logs.popleft()
        self._make_durable(event.term, ref)

    def _count_logs_before(self, last_index: int, last_term: int) -> int | None:
        """Return how many recoverable logs precede the one with this end, if there is one."""
        for position, log in enumerate(self._recoverable_logs):
            if log.index == last_index and log.term == last_term:
                return position
        return None

    def record_sent_position(self, event: PositionSent, ref: TraceRef) -> None:
        if self.tracked and not self._is_durable(event):
            told = KnownEntry(event.last_index, event.last_term, None, ref)
            rules.report_not_durable(self._violations, told, self._durable_ref)

    def _is_durable(self, event: PositionSent) -> bool:
        durable = self._durable_log
        if (
            event.term <= self._durable_term
            and 0 <= event.last_index <= durable.index
            and prefix_at(durable, event.last_index).term == event.last_term
        ):
            return True
        # The log may have changed since the message was made: any once-durable position will do.
        return self._cluster.was_durable(self._node, event.term, event.last_index, event.last_term)

    def _make_durable(self, term: int, ref: TraceRef) -> None:
        self._durable_term, self._durable_ref = term, ref
        self._cluster.record_durable(self._node, term, self._durable_log, ref)

    # --- recovery ------------------------------------------------------------------

    def _check_recovered_log(self, event: Booted, ref: TraceRef) -> Prefix | None:
        """Return the log with which the node came back, or ``None`` if we cannot tell which it is.

        Report a violation unless it is one of the recoverable logs.
        """
        for log in self._recoverable_logs:
            if _is_log_of(log, event):
                return log
        shortened = self._find_shortened_log(event)
        self._report_bad_recovery(event, shortened, ref)
        return shortened

    def _find_shortened_log(self, event: Booted) -> Prefix | None:
        """Return the log that a restarted node reports, if it is part of a recoverable one.

        For example, the node wrote entries 1 to 9 and came back with 1 to 7. Otherwise return None.
        """
        for prefix in self._recoverable_logs:
            if 0 <= event.last_index < prefix.index:
                part = prefix_at(prefix, event.last_index)
                if _is_log_of(part, event):
                    return part
        return None

    def _report_bad_recovery(self, event: Booted, recovered: Prefix | None, ref: TraceRef) -> None:
        """Report a restart with a log that the node never wrote: too short, or else different."""
        synced = self._durable_log
        durable = KnownEntry(synced.index, synced.term, None, self._durable_ref or ref)
        last = KnownEntry(event.last_index, event.last_term, None, ref)
        logs = self._diff_if_entries_lost(recovered)
        rules.check_recovered_log(self._violations, durable, last, logs)
        was_reported_as_too_short = last.ends_before(durable)
        if not was_reported_as_too_short:
            problem = (
                f"{self._node} restarted with a log that ends at {last}; that is neither the log"
                " that it last synced nor one that it wrote afterwards"
            )
            self._report(Invariant.RECOVERY, problem, self._durable_ref, ref, after=recovered)

    def _rebuild(self, recovered: Prefix) -> None:
        self._replace_log(recovered)
        self._recoverable_logs = deque([recovered])

    def _replace_log(self, last: Prefix) -> None:
        """Make ``last`` the node's log, keeping the part that the old log shares with it."""
        log = self._log
        missing = []
        prefix = last
        while prefix.index >= len(log) or log[prefix.index] is not prefix:
            missing.append(prefix)
            prefix = prefix.parent
        del log[prefix.index + 1 :]
        log.extend(reversed(missing))

    # --- commit, apply, answer -------------------------------------------------------

    def record_commit(self, event: Committed, ref: TraceRef) -> None:
        if not self.tracked:
            return
        if event.index < self._commit:
            self._report(
                Invariant.COMMIT_POINTS,
                f"{self._node} moved its commit point back from index {self._commit} to index"
                f" {event.index} of term {event.term}",
                self._commit_ref,
                ref,
            )
        prefix = self._entry(event.index, event.term)
        if prefix is None:
            self._report(
                Invariant.COMMIT_IN_LOG,
                f"{self._node} moved its commit point to index {event.index} of term"
                f" {event.term}, which is not in its log (it ends at index {self.last.index} of"
                f" term {self.last.term})",
                self.last.seen,
                ref,
            )
            return

        if event.index >= self._commit:
            self._commit, self._commit_ref = event.index, ref
            self._commit_max = max(self._commit_max, event.index)
        # Only a leader gives ``leader_term``; any other node has learned of the commit.
        if event.leader_term is None:
            self._cluster.record_follower_commit(prefix, ref)
        else:
            self._record_leader_commit(prefix, event.leader_term, ref)

    def _record_leader_commit(self, prefix: Prefix, term: int, ref: TraceRef) -> None:
        if self._leader_term != term:
            elected = self._cluster.leaders.get(term)
            other = None if elected is None or elected.node == self._node else elected.node
            reason = f"{other} had been elected" if other else "it was not that term's leader"
            self._report(
                Invariant.COMMIT_RULE,
                f"{self._node} committed entry {prefix.index} of term {prefix.term} as leader of"
                f" term {term}, but {reason}",
                elected,
                ref,
            )
        rules.check_commit_term(self._violations, _last_entry(prefix, ref), term, ref)
        self._membership.record_voters_used(self.last, ref)
        own_disk = self._durable_term == term and has_prefix(self._durable_log, prefix)
        self._cluster.record_leader_commit(term, prefix, ref, voters=self.voters, own_disk=own_disk)

    def record_apply(self, event: Applied, ref: TraceRef) -> None:
        entry = KnownEntry(event.index, event.term, event.digest, ref)
        self._cluster.ledger.record_apply(entry, event.result_digest, event.results)
        if event.index != self._applied + 1:
            self._report(
                Invariant.STATE_MACHINE_SAFETY,
                f"{self._node} applied entry {event.index} of term {event.term} right after entry"
                f" {self._applied}",
                ref,
            )
        self._applied = event.index
        if not self.tracked:
            return

        if event.index > self._commit:
            self._report(
                Invariant.APPLIED_COMMITTED,
                f"{self._node} applied entry {event.index} of term {event.term} while its commit"
                f" point was index {self._commit}",
                self._commit_ref,
                ref,
            )
        prefix = self._entry(event.index, event.term)
        if prefix is None or prefix.digest != event.digest:
            own = self._log[event.index] if 0 < event.index <= self.last.index else self.last
            self._report(
                Invariant.APPLIED_COMMITTED,
                f"{self._node} applied entry {event.index} of term {event.term}, but its log does"
                " not have that same entry",
                own.seen,
                ref,
            )

    def record_answer(self, event: Answered, term: int, ref: TraceRef) -> None:
        if not self.tracked:
            return
        prefix = self._entry(event.index, event.term)
        if prefix is None or event.index > self._commit:
            reason = (
                "its log lacks that entry"
                if prefix is None
                else "it did not know that the entry was committed"
            )
            self._report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{self._node} acknowledged entry {event.index} of term {event.term} to"
                f" {describe_client(event.client)}, although {reason} (its commit point was index"
                f" {self._commit})",
                self._commit_ref,
                ref,
            )
        elif event.index > self._applied:
            self._report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{self._node} acknowledged entry {event.index} of term {event.term} to"
                f" {describe_client(event.client)}, but had applied its log only up to index"
                f" {self._applied}",
                self._commit_ref,
                ref,
            )
        elif event.term > self._last_leader_term:
            # A node may acknowledge only entries that it appended itself, as leader.
            self._report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{self._node} acknowledged a write of {describe_client(event.client)} as entry"
                f" {event.index} of term {event.term}, a term that it never led",
                prefix.seen,
                ref,
            )
        if prefix is not None:
            self._cluster.record_acknowledgement(term, prefix, event, ref)

    def record_read(self, event: ReadServed, ref: TraceRef) -> None:
        if self.tracked:
            is_behind = 0 <= event.index < self.last.index
            unapplied = _last_entry(self._log[event.index + 1], ref) if is_behind else None
            rules.check_read(self._violations, unapplied, event.leader_term, ref)

    def _entry(self, index: int, term: int) -> Prefix | None:
        if 0 <= index <= self.last.index and self._log[index].term == term:
            return self._log[index]
        return None

    def _report(
        self,
        invariant: Invariant,
        explanation: str,
        *witnesses: Witness | None,
        after: Prefix | None = None,
    ) -> None:
        """Report a violation and blame the last event in ``witnesses``.

        The others are only context.

        ``after`` is the log that the node is left with, if the violation is a loss of entries.
        """
        logs = self._diff_if_entries_lost(after)
        self._violations.report(invariant, explanation, *witnesses, blamed=witnesses[-1], logs=logs)

    def _diff_if_entries_lost(self, after: Prefix | None) -> LogDiff | None:
        """Return the node's log beside the log ``after``, if that lacks some of its entries."""
        if after is None or has_prefix(after, self.last):
            return None
        return side_by_side((f"{self._node}, before", self.last), (f"{self._node}, after", after))


def _last_entry(log: Prefix, ref: TraceRef) -> KnownEntry:
    return KnownEntry(log.index, log.term, log.digest, log.seen or ref)


def _is_log_of(prefix: Prefix, event: Booted) -> bool:
    return (prefix.index, prefix.term, prefix.chain) == (
        event.last_index,
        event.last_term,
        event.log_digest,
    )
