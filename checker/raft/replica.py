"""Check the log of one node: what it appends, makes durable, commits, applies and recovers."""

from __future__ import annotations

from collections import deque

from hearsay.checker.raft.cluster import Cluster
from hearsay.checker.raft.findings import Invariant, Sighting, Violations, Witness, is_wiped
from hearsay.checker.raft.ledger import KnownEntry
from hearsay.checker.raft.membership import Electorate
from hearsay.checker.raft.prefix import Prefix, common, cut, holds, side_by_side
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    Persisted,
    PositionTold,
    SnapshotInstalled,
    SnapshotTaken,
    Truncated,
)


class Replica:
    """The log of one node, checked event by event.

    Only the order of the node's own events is used; ``Cluster`` does the checks between nodes.
    ``tracked`` is true while the checker knows the node's log; after some violations it does not.

    ``_written`` holds the node's last durable log, followed by every log that it has had in memory
    since. After a crash the node may restart with any of them, because a write can reach the disk
    without being recorded in the trace.
    """

    def __init__(self, node: str, cluster: Cluster, findings: Violations) -> None:
        self.tracked = True
        self._node = node
        self._cluster = cluster
        self._findings = findings
        self._log = [cluster.root]
        self._written = deque([cluster.root])
        self._durable_term = 0
        self._durable_seen: Sighting | None = None
        self._commit = 0
        self._commit_seen: Sighting | None = None
        self._commit_max = 0
        self._applied = 0
        self._leads: int | None = None
        self._led = 0
        self._snapshots = {0}
        """The snapshot indices with which the node may restart.

        These are the snapshots that it took or installed, and 0 for a restart without a snapshot.
        """
        self._electorate = Electorate(node, cluster.memberships, findings)

    @property
    def last(self) -> Prefix:
        return self._log[-1]

    @property
    def voters(self) -> tuple[str, ...]:
        """Return the voting members, as this node currently sees them."""
        return self._electorate.voters

    # --- life ----------------------------------------------------------------------

    def record_boot(self, event: Booted, here: Sighting, *, first: bool) -> None:
        self._leads = None
        self._applied = event.snapshot_index
        if is_wiped(event):
            self._written = deque([self._cluster.root])
            self._commit = 0
        if first:
            self._cluster.memberships.start_with(self._node, event.members)
            self.tracked = not event.last_index  # Otherwise its log is older than its trace.
        self._electorate.record_boot(event.members, [], here)
        if not self.tracked:
            return
        recovered = self._find_written(event)
        if recovered is None:
            recovered = self._find_part(event)
            problem = self._bad_log(event)
            self._report(Invariant.RECOVERY, problem, self._durable_seen, here, after=recovered)
        if recovered is None:
            self.tracked = False
            return
        self._rebuild(recovered)
        self._electorate.record_boot(event.members, self._log, here)
        self._electorate.counts(self.last, here)
        self._make_durable(event.term, here)
        self._commit_seen = here
        if event.commit_index > self._commit_max:
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted with commit point {event.commit_index}, beyond"
                f" {self._commit_max}, the furthest it had reached",
                here,
            )
        self._commit = min(event.commit_index, self.last.index)
        if event.snapshot_index not in self._snapshots:
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted from a snapshot at index {event.snapshot_index}, which it"
                " had neither taken nor installed",
                here,
            )
        if 0 < event.snapshot_index <= self.last.index:
            self._cluster.snapshot(self._log[event.snapshot_index], event.image_digest, here)
        if self._commit > 0:
            self._cluster.learnt(self._log[self._commit], here)

    def leads(self, term: int, here: Sighting) -> None:
        self._leads = self._led = term
        if self.tracked:
            self._electorate.counts(self.last, here)

    def follows(self) -> None:
        self._leads = None

    def record_term(self, term: int) -> None:
        if term != self._leads:
            self._leads = None

    # --- log -----------------------------------------------------------------------

    def record_append(self, event: Appended, here: Sighting) -> None:
        if not self.tracked:
            return
        if not 1 <= event.index <= self.last.index + 1:
            self._report(
                Invariant.NO_GAPS,
                f"{self._node} appended entry {event.index} of term {event.term} to a log that"
                f" ends at index {self.last.index}",
                self.last.seen,
                here,
            )
            self.tracked = False
            return
        if event.index <= self.last.index:
            self._report(
                Invariant.NO_GAPS,
                f"{self._node} appended entry {event.index} of term {event.term} although its log"
                f" had {self.last.index} entries",
                self.last.seen,
                here,
            )
            self._drop(event.index, "overwrote", here)
        prefix = self._cluster.record_append(
            self.last, event.term, event.digest, here, leads=self._leads == event.term
        )
        self._log.append(prefix)
        self._written.append(prefix)

    def changed_membership(self, event: MembershipChanged, here: Sighting) -> None:
        if self.tracked and self._leads is not None:
            committed = cut(self.last, min(self._commit, self.last.index))
            self._electorate.began(event, self._leads, committed, here)
        self._electorate.record_change(event, self._log if self.tracked else [], here)

    def record_truncation(self, event: Truncated, here: Sighting) -> None:
        if self.tracked and event.from_index <= self.last.index:
            self._drop(max(event.from_index, 1), "truncated", here)

    def _drop(self, index: int, verb: str, here: Sighting) -> None:
        dropped = self._log[index]
        if self._leads is not None:
            self._report(
                Invariant.LEADER_APPEND_ONLY,
                f"{self._node} {verb} its entry {index} of term {dropped.term} while it was"
                f" leader of term {self._leads}",
                self._cluster.leaders.get(self._leads),
                here,
                after=dropped.parent,
            )
        if index <= self._commit:
            self._report(
                Invariant.COMMITTED_KEPT,
                f"{self._node} {verb} its entry {index} of term {dropped.term}, which it knew"
                " to be committed",
                self._commit_seen,
                here,
                after=dropped.parent,
            )
        self._cluster.record_truncation(dropped, self.last.term, here)
        del self._log[index:]
        self._written.append(self.last)

    # --- snapshots -----------------------------------------------------------------

    def snapshot_taken(self, event: SnapshotTaken, here: Sighting) -> None:
        if not self.tracked:
            return
        prefix = self._entry(event.index, event.term)
        if event.index != self._applied:
            self._report(
                Invariant.SNAPSHOT,
                f"{self._node} labelled a snapshot with entry {event.index} of term {event.term},"
                f" but it is the state after entry {self._applied}",
                here,
            )
        elif prefix is None or prefix.chain != event.log_digest:
            self._report(
                Invariant.SNAPSHOT,
                f"{self._node} took a snapshot at index {event.index} of term {event.term} that"
                " does not match its log",
                self.last.seen,
                here,
            )
        else:
            self._snapshots.add(event.index)
            self._cluster.snapshot(prefix, event.image_digest, here)

    def snapshot_installed(self, event: SnapshotInstalled, log: Prefix, here: Sighting) -> None:
        """Check a snapshot from another node; ``log`` is the log prefix that it covers."""
        self._applied = event.index
        self._snapshots.add(event.index)
        if not self.tracked:
            return
        if self._leads is not None:
            self._report(
                Invariant.LEADER_APPEND_ONLY,
                f"{self._node} installed a snapshot at index {event.index} while it was leader"
                f" of term {self._leads}",
                self._cluster.leaders.get(self._leads),
                here,
            )
        if event.index < self._commit:
            self._report(
                Invariant.COMMIT_POINTS,
                f"{self._node} moved its commit point back from index {self._commit} to index"
                f" {event.index} of term {event.term} by a snapshot",
                self._commit_seen,
                here,
            )
        if not holds(self.last, log):
            self._check_replaced(log, here)
            self._replace_log(log)
            self._written.append(self.last)
            self._electorate.record_snapshot(event.index, here)
        self._commit, self._commit_seen = event.index, here
        self._commit_max = max(self._commit_max, event.index)
        self._cluster.snapshot(log, event.image_digest, here)
        self._cluster.learnt(log, here)

    def _check_replaced(self, log: Prefix, here: Sighting) -> None:
        shared = common(self.last, log)
        if shared.index < min(self._commit, self.last.index, log.index):
            dropped = self._log[shared.index + 1]
            self._report(
                Invariant.COMMITTED_KEPT,
                f"{self._node} installed a snapshot that replaces its entry {dropped.index}"
                f" of term {dropped.term}, which it knew to be committed",
                self._commit_seen,
                here,
                after=log,
            )

    # --- disk ----------------------------------------------------------------------

    def record_persist(self, event: Persisted, here: Sighting) -> None:
        if not self.tracked:
            return
        position = (event.last_index, event.last_term)
        matches = (
            skipped
            for skipped, prefix in enumerate(self._written)
            if (prefix.index, prefix.term) == position
        )
        skipped = next(matches, None)
        if skipped is None:
            self._report(
                Invariant.DURABLE_FIRST,
                f"{self._node} persisted a log that ends at index {event.last_index} of term"
                f" {event.last_term}, but had no such log in memory since its previous write",
                self._durable_seen,
                here,
            )
            self.tracked = False
            return
        for _ in range(skipped):
            self._written.popleft()
        self._make_durable(event.term, here)

    def record_sent_position(self, event: PositionTold, here: Sighting) -> None:
        if not self.tracked or self._is_durable(event):
            return
        self._report(
            Invariant.DURABLE_FIRST,
            f"{self._node} told others in term {event.term} that it held entry"
            f" {event.last_index} of term {event.last_term} before that was durable",
            self._durable_seen,
            here,
        )

    def _is_durable(self, event: PositionTold) -> bool:
        durable = self._written[0]
        if (
            event.term <= self._durable_term
            and 0 <= event.last_index <= durable.index
            and cut(durable, event.last_index).term == event.last_term
        ):
            return True
        # The log may have changed since the message was made: any once-durable position will do.
        return self._cluster.was_durable(self._node, event.term, event.last_index, event.last_term)

    def _make_durable(self, term: int, here: Sighting) -> None:
        self._durable_term, self._durable_seen = term, here
        self._cluster.durable(self._node, term, self._written[0], here)

    # --- recovery ------------------------------------------------------------------

    def _find_written(self, event: Booted) -> Prefix | None:
        """Find the log that a restarted node reports among those that it wrote; None if absent.

        The candidates are the last log that it synced before the restart, and all later ones.
        """
        for prefix in self._written:
            if _is_log_of(prefix, event):
                return prefix
        return None

    def _find_part(self, event: Booted) -> Prefix | None:
        """Return the log that a restarted node reports, if it is a proper prefix of a written log.

        For example, the node wrote entries 1 to 9 and came back with 1 to 7. Otherwise return None.
        """
        for prefix in self._written:
            if 0 <= event.last_index < prefix.index:
                part = cut(prefix, event.last_index)
                if _is_log_of(part, event):
                    return part
        return None

    def _bad_log(self, event: Booted) -> str:
        durable = self._written[0]
        ends = f"at entry {event.last_index} of term {event.last_term}"
        should = f"entry {durable.index} of term {durable.term}"
        if not event.last_index:
            return (
                f"{self._node} restarted with an empty log, as if it were new, although its log"
                f" on disk had reached entry {durable.index}"
            )
        if event.last_index < durable.index:
            return (
                f"{self._node} restarted with a log that ends {ends}, although {should} had been on"
                " its disk"
            )
        return (
            f"{self._node} restarted with a log that ends {ends}; that is neither the log that it"
            " last synced nor one that it wrote afterwards"
        )

    def _rebuild(self, recovered: Prefix) -> None:
        self._replace_log(recovered)
        self._written = deque([recovered])

    def _replace_log(self, last: Prefix) -> None:
        log = self._log
        missing = []
        prefix = last
        while prefix.index >= len(log) or log[prefix.index] is not prefix:
            missing.append(prefix)
            prefix = prefix.parent
        del log[prefix.index + 1 :]
        log.extend(reversed(missing))

    # --- commit, apply, answer -------------------------------------------------------

    def record_commit(self, event: Committed, here: Sighting) -> None:
        if not self.tracked:
            return
        if event.index < self._commit:
            self._report(
                Invariant.COMMIT_POINTS,
                f"{self._node} moved its commit point back from index {self._commit} to index"
                f" {event.index} of term {event.term}",
                self._commit_seen,
                here,
            )
        prefix = self._entry(event.index, event.term)
        if prefix is None:
            self._report(
                Invariant.COMMIT_IN_LOG,
                f"{self._node} moved its commit point to index {event.index} of term"
                f" {event.term}, which is not in its log (it ends at index {self.last.index} of"
                f" term {self.last.term})",
                self.last.seen,
                here,
            )
            return
        if event.index >= self._commit:
            self._commit, self._commit_seen = event.index, here
            self._commit_max = max(self._commit_max, event.index)
        if event.leader_term is None:
            self._cluster.learnt(prefix, here)
        else:
            self._decided(prefix, event.leader_term, here)

    def _decided(self, prefix: Prefix, term: int, here: Sighting) -> None:
        if self._leads != term:
            elected = self._cluster.leaders.get(term)
            other = None if elected is None or elected.node == self._node else elected.node
            but = f"{other} had been elected" if other else "it was not that term's leader"
            self._report(
                Invariant.COMMIT_RULE,
                f"{self._node} committed entry {prefix.index} of term {prefix.term} as leader of"
                f" term {term}, but {but}",
                elected,
                here,
            )
        if prefix.term != term:
            self._report(
                Invariant.COMMIT_RULE,
                f"{self._node}, leader of term {term}, committed entry {prefix.index} of the"
                f" earlier term {prefix.term} by counting replicas",
                prefix.seen,
                here,
            )
        self._electorate.counts(self.last, here)
        own_disk = self._durable_term == term and holds(self._written[0], prefix)
        self._cluster.record_decision(term, prefix, here, voters=self.voters, own_disk=own_disk)

    def record_apply(self, event: Applied, here: Sighting) -> None:
        entry = KnownEntry(event.index, event.term, event.digest, here)
        self._cluster.ledger.record_apply(entry, event.result_digest)
        if event.index != self._applied + 1:
            self._report(
                Invariant.STATE_MACHINE_SAFETY,
                f"{self._node} applied entry {event.index} of term {event.term} right after entry"
                f" {self._applied}",
                here,
            )
        self._applied = event.index
        if not self.tracked:
            return
        if event.index > self._commit:
            self._report(
                Invariant.APPLIED_COMMITTED,
                f"{self._node} applied entry {event.index} of term {event.term} while its commit"
                f" point was index {self._commit}",
                self._commit_seen,
                here,
            )
        prefix = self._entry(event.index, event.term)
        if prefix is None or prefix.digest != event.digest:
            own = self._log[event.index] if 0 < event.index <= self.last.index else self.last
            self._report(
                Invariant.APPLIED_COMMITTED,
                f"{self._node} applied entry {event.index} of term {event.term}, but its log does"
                " not have that same entry",
                own.seen,
                here,
            )

    def record_answer(self, event: Answered, term: int, here: Sighting) -> None:
        if not self.tracked:
            return
        prefix = self._entry(event.index, event.term)
        if prefix is None or event.index > self._commit:
            where = (
                "its log lacks that entry"
                if prefix is None
                else "it did not know that the entry was committed"
            )
            self._report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{self._node} acknowledged entry {event.index} of term {event.term} to client"
                f" {event.client}, although {where} (its commit point was index {self._commit})",
                self._commit_seen,
                here,
            )
        elif event.index > self._applied:
            self._report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{self._node} acknowledged entry {event.index} of term {event.term} to client"
                f" {event.client}, but had applied its log only up to index {self._applied}",
                self._commit_seen,
                here,
            )
        elif event.term > self._led:
            # A node may acknowledge only entries that it appended itself, as leader.
            self._report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{self._node} acknowledged a write of client {event.client} as entry"
                f" {event.index} of term {event.term}, a term that it never led",
                prefix.seen,
                here,
            )
        if prefix is not None:
            self._cluster.record_acknowledgement(term, prefix, event, here)

    def _entry(self, index: int, term: int) -> Prefix | None:
        if 0 <= index <= self.last.index and self._log[index].term == term:
            return self._log[index]
        return None

    def _report(
        self,
        invariant: Invariant,
        explanation: str,
        *seen: Witness | None,
        after: Prefix | None = None,
    ) -> None:
        """Report a violation and blame the last event in ``seen``; the others are only context.

        ``after`` is the log that the node is left with, if the violation is a loss of entries.
        """
        logs = None
        if after is not None and not holds(after, self.last):
            before = (f"{self._node}, before", self.last)
            logs = side_by_side(before, (f"{self._node}, after", after))
        self._findings.report(invariant, explanation, *seen, blamed=seen[-1], logs=logs)


def _is_log_of(prefix: Prefix, event: Booted) -> bool:
    return (prefix.index, prefix.term, prefix.chain) == (
        event.last_index,
        event.last_term,
        event.log_digest,
    )
