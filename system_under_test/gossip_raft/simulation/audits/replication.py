"""Audit the changes of a node's log, commit point, snapshot and state machine."""

from __future__ import annotations

from typing import Final

from hearsay.base.names import NodeId
from hearsay.histories.cluster.trace import describe_caller
from hearsay.system_under_test.gossip_raft.core.config import ReplicationShape
from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    Digest,
    Message,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    SnapshotChunk,
)
from hearsay.system_under_test.gossip_raft.core.state import Role
from hearsay.system_under_test.gossip_raft.core.types import (
    Entry,
    Position,
    RequestId,
    SetMembership,
)
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import LogPrefix
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.differences import difference
from hearsay.system_under_test.gossip_raft.simulation.audits.gossip import GossipAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import (
    NodeAudit,
    NodeView,
    Summary,
    describe_minority,
    entry_at,
    is_majority,
    milliseconds,
)

STATE_INTERVAL: Final = 16
"""States are compared at each snapshot, and at every index that is a multiple of this; a guess."""
_PULL_SLACK: Final = 2
"""A follower may be idle for this many times as long as its time-outs explain; a guess."""


class ReplicationAudit(NodeAudit):
    """Checks each step of one node against what has really happened in the cluster.

    ``view.body`` is the message that the node has just handled, and ``gossip.records`` has the
    latest that it has heard of each peer.  ``auditor`` knows more than any node: ``logs`` has every
    log that a leader has had, by its last position; ``ancestor(last, index)`` is the position at
    ``index`` in such a log; and ``committed`` is the one committed log.
    """

    def __init__(self, view: NodeView, gossip: GossipAudit) -> None:
        super().__init__(view)
        self._gossip = gossip
        self._check_membership()

    def on_change(self, before: Summary, after: Summary) -> None:
        is_installed = (
            after.snapshot is not before.snapshot and type(self.view.body) is SnapshotChunk
        )
        if is_installed:
            self._check_installation(before, after)
        elif after.last != before.last:
            self._check_log(before, after)
        if after.last != before.last or after.membership is not before.membership:
            self._check_membership()
        if after.known_commit_index != before.known_commit_index and not is_installed:
            self._check_commit(before, after)
        if after.snapshot is not before.snapshot:
            self._check_snapshot()

    def on_send(self, target: str, request: RequestId, body: Body) -> None:
        del request
        if type(body) is PulledEntries:
            self._check_sent_entries(target, body)
        elif type(body) is SnapshotChunk:
            self._check_sent_chunk(target, body)
        elif type(body) is PullMismatch and body.last != self.state.log.last:
            raise Broken(Audit.PULLS, f"told {target} that its log ends with {entry_at(body.last)}")

    def on_ready(self) -> None:
        snapshot, log, config = self.state.snapshot, self.state.log, self.config
        if snapshot is None:
            return
        kept = snapshot.position.index - log.base.index
        kept_bytes = log.bytes_between(log.base.index, snapshot.position.index)
        if kept > config.log_keep or kept_bytes > config.log_keep_bytes:
            raise Broken(
                Audit.COMPACTION,
                f"keeps {kept:,} entries of {kept_bytes:,} bytes that its snapshot covers",
            )

    def on_applied(self, entry: Entry) -> None:
        auditor = self.auditor
        is_first_to_apply = entry.index > auditor.applied_index
        if is_first_to_apply:
            auditor.applied_index = entry.index
            self._record_session(entry)
        if entry.index % STATE_INTERVAL == 0:
            if is_first_to_apply:  # The other nodes are compared with this one.
                self._check_sessions(entry.index)
            self._check_state()

    # --- answers to pulls ----------------------------------------------------------------

    def _check_sent_entries(self, target: str, body: PulledEntries) -> None:
        log = self.state.log
        sent = f"sent {target} the entries after {entry_at(body.previous)}"
        if log.find_position(body.previous.index) != body.previous:
            raise Broken(Audit.PULLS, f"{sent}, although its own log has no such entry")
        if log.entries_after(body.previous.index, len(body.entries)) != body.entries:
            raise Broken(Audit.PULLS, f"{sent}, but its own log has other entries there")

        is_known = body.commit.index <= self.state.known_commit_index
        if not (is_known and self.auditor.is_committed(body.commit)):
            claim = f"told {target} that {entry_at(body.commit)} is committed"
            raise Broken(Audit.PULLS, f"{claim}, which it cannot know")

    def _check_sent_chunk(self, target: str, body: SnapshotChunk) -> None:
        request, snapshot = self.view.body, self.state.snapshot
        assert isinstance(request, PullSnapshot), request
        newest = None if snapshot is None else snapshot.position
        if body.position not in (request.position, newest):
            raise Broken(
                Audit.SNAPSHOTS,
                f"sent {target} a snapshot up to {entry_at(body.position)}, which is neither"
                " the one that was asked for nor its newest",
            )

        # Any snapshot other than the requested one must be sent from its beginning.
        offset = request.offset if body.position == request.position else 0
        image = self.auditor.snapshots[body.position].image
        if (body.offset, body.chunk) != (offset, image[offset : offset + len(body.chunk)]):
            raise Broken(
                Audit.SNAPSHOTS,
                f"sent {target} a chunk at offset {body.offset:,}, but {target} needs the bytes"
                f" of the snapshot from {offset:,} on",
            )

    # --- the log -------------------------------------------------------------------------

    def _check_log(self, before: Summary, after: Summary) -> None:
        if after.last.index <= before.last.index:
            self._check_truncation(before, after)
        elif after.role is Role.LEADER:
            self._record_proposals(before)
        else:
            self._check_pulled_entries(before)

    def _check_pulled_entries(self, before: Summary) -> None:
        body, log, previous = self.view.body, self.state.log, before.last
        if type(body) is not PulledEntries or body.previous != previous:
            raise Broken(
                Audit.PULLS, f"appended entries that no source sent to follow {entry_at(previous)}"
            )

        for entry in log.entries_after(previous.index, len(log)):
            position = Position(entry.term, entry.index)
            known = self.auditor.logs.get(position)
            if known is None or known.previous != previous or known.entry != entry:
                raise Broken(
                    Audit.PULLS,
                    f"appended {entry_at(position)} after {entry_at(previous)}, which no leader"
                    " has done",
                )
            previous = position

    def _record_proposals(self, before: Summary) -> None:
        logs, log, previous = self.auditor.logs, self.state.log, before.last
        for entry in log.entries_after(previous.index, len(log)):
            position = Position(entry.term, entry.index)
            if entry.term != self.state.term or position in logs:
                raise Broken(Audit.PULLS, f"leads, but appended {entry_at(position)}, an old one")
            membership, change_index = logs[previous].membership, logs[previous].change_index
            for command in entry.commands:
                if isinstance(command, SetMembership):
                    membership, change_index = command.membership, entry.index
            logs[position] = LogPrefix(entry, previous, membership, change_index)
            previous = position

    def _check_truncation(self, before: Summary, after: Summary) -> None:
        body = self.view.body
        dropped = f"dropped its entries after {after.last.index}, up to {entry_at(before.last)}"
        if type(body) is not PullMismatch or body.last.term <= before.last.term:
            raise Broken(Audit.TRUNCATION, f"{dropped}, although no source has shown a newer log")
        first_dropped = self.auditor.ancestor(before.last, after.last.index + 1)
        if first_dropped == self.auditor.ancestor(body.last, first_dropped.index):
            raise Broken(
                Audit.TRUNCATION, f"{dropped}, although its source has {entry_at(first_dropped)}"
            )

    def _check_membership(self) -> None:
        expected = self.auditor.logs[self.state.log.last].membership
        if self.state.membership != expected:
            raise Broken(
                Audit.MEMBERSHIP,
                "does not use the latest membership in its log:"
                f" {difference(expected, self.state.membership, 'membership')}",
            )

    # --- commits -------------------------------------------------------------------------

    def _check_commit(self, before: Summary, after: Summary) -> None:
        if after.known_commit_index < before.known_commit_index:
            raise Broken(
                Audit.COMMIT_POINT, f"moved its commit index back to {after.known_commit_index}"
            )
        position = self.state.log.position_at(after.known_commit_index)
        is_committed = self.auditor.is_committed(position)
        # A leader decides a commit itself.  But the vote that has just elected a node may also have
        # told it of an earlier leader's commit, which it took as a follower would.
        has_learned = before.role is not Role.LEADER and is_committed
        if after.role is Role.LEADER and not has_learned:
            self._check_majority(position)
            self._extend_committed_log(position)
        elif not is_committed:
            raise Broken(
                Audit.COMMIT_POINT, f"took {entry_at(position)} for committed, which it is not"
            )
        elif self._provable_index(before) < position.index:
            raise Broken(
                Audit.COMMIT_POINT,
                f"took {entry_at(position)} for committed without knowing that its log leads to a"
                " commit point",
            )

    def _provable_index(self, before: Summary) -> int:
        """Return up to which index the message shows the log to be committed (PROTOCOL D5).

        A commit point in the term of our last entry does so, because one leader wrote both.  So
        does the commit point in a pull's answer that continues our log.
        """
        if (message := self.view.message) is None:
            return 0
        commits = [
            record.commit
            for record in (*message.gossip, *self._gossip.records.values())
            if record.commit.term == before.last.term
        ]
        if type(message.body) is PulledEntries and message.body.previous == before.last:
            commits.append(message.body.commit)
        return max((commit.index for commit in commits), default=0)

    def _check_majority(self, position: Position) -> None:
        """Check that a leader has heard that a majority has this entry on disk, in its own term."""
        state, durable = self.state, self.view.durable
        holders = {
            node
            for node, record in self._gossip.records.items()
            if record.term == record.last.term == state.term
            and record.last.index >= position.index
            and not record.recovering
        }
        durable_last_index = durable.base.index + len(durable.log)
        if durable_last_index >= position.index:
            holders.add(state.id)

        committed = self._describe_commit(position)
        if position.term != state.term:
            raise Broken(Audit.COMMIT, f"{committed}, by counting the copies of an older entry")
        if not is_majority(holders, state.membership):
            raise Broken(
                Audit.COMMIT,
                f"{committed}, although {describe_minority(holders, state.membership)} had"
                " reported it as durable in that term",
            )

    def _extend_committed_log(self, position: Position) -> None:
        """Record a leader's commit point, which must extend what any leader has committed."""
        state, auditor = self.state, self.auditor
        common_index = min(position.index, len(auditor.committed) - 1)
        if auditor.ancestor(position, common_index) != auditor.committed[common_index]:
            lacking = entry_at(auditor.committed[common_index])
            raise Broken(Audit.COMMIT, f"{self._describe_commit(position)}, but lacks {lacking}")
        new_indexes = range(common_index + 1, position.index + 1)
        auditor.committed.extend(map(state.log.position_at, new_indexes))

    def _describe_commit(self, position: Position) -> str:
        return f"committed {entry_at(position)} as the leader of term {self.state.term}"

    # --- snapshots and states --------------------------------------------------------------

    def _check_installation(self, before: Summary, after: Summary) -> None:
        assert after.snapshot is not None
        position = after.snapshot.position
        installed = f"installed a snapshot up to {entry_at(position)}"
        if position.index <= before.known_commit_index:
            raise Broken(
                Audit.SNAPSHOTS,
                f"{installed}, although it had committed {before.known_commit_index}",
            )
        has_entry = self.auditor.ancestor(before.last, position.index) == position
        last = before.last if has_entry else position
        if after.last != last or after.known_commit_index != position.index:
            raise Broken(
                Audit.SNAPSHOTS,
                f"{installed}. Its log should now end with {entry_at(last)}, but ends with"
                f" {entry_at(after.last)}, and its commit index is {after.known_commit_index}",
            )

    def _check_snapshot(self) -> None:
        # A staged snapshot is the newest: it has just been taken, and is still being written.
        snapshot, auditor = self.state.staged_snapshot or self.state.snapshot, self.auditor
        assert snapshot is not None
        position = snapshot.position
        has = f"has a snapshot up to {entry_at(position)}"
        if position.index != self.state.applied_index:
            raise Broken(
                Audit.SNAPSHOTS,
                f"{has}, but has applied the entries up to {self.state.applied_index}",
            )
        if not auditor.is_committed(position):
            raise Broken(Audit.SNAPSHOTS, f"{has}, which is not committed")

        expected = auditor.logs[position].membership
        if snapshot.membership != expected:
            problem = difference(expected, snapshot.membership, "membership")
            raise Broken(Audit.SNAPSHOTS, f"{has}, in which {problem}")
        first = auditor.snapshots.setdefault(position, snapshot)
        if snapshot != first:
            problem = difference(first, snapshot, "snapshot")
            raise Broken(Audit.SNAPSHOTS, f"{has} that differs from an earlier one: {problem}")
        self._check_state()

    def _record_session(self, entry: Entry) -> None:
        sequences = self.auditor.sequences
        if (session := entry.session) is not None:
            sequences[session.client] = max(session.sequence, sequences.get(session.client, 0))

    def _check_sessions(self, index: int) -> None:
        """Compare the sessions with the log, since all nodes would forget the same ones."""
        machine = self.view.node.machine
        for client, sequence in self.auditor.sequences.items():
            answer = machine.cached_answer(client)
            if answer is None or answer.sequence != sequence:
                raise Broken(
                    Audit.SESSIONS_ARE_KEPT,
                    f"has forgotten request {sequence} of {describe_caller(client)} at index"
                    f" {index}, and"
                    " would execute a retry of it again",
                )

    def _check_state(self) -> None:
        index, contents = self.state.applied_index, self.view.node.machine.contents
        first = self.auditor.states.setdefault(index, contents)
        if contents != first:
            raise Broken(
                Audit.SAME_STATE,
                f"has another state at index {index} than the first node that got there:"
                f" {difference(first, contents, 'state')}",
            )


class PullingAudit(NodeAudit):
    """Audits that a follower which has a node to pull from does not stop pulling."""

    def __init__(self, view: NodeView, gossip: GossipAudit) -> None:
        super().__init__(view)
        self._gossip = gossip
        self._deaf: set[str] = set()
        """The nodes whose last message said that they do not hear this one."""
        self._idle_intervals: set[int] = set()
        """The heartbeat intervals in which it has run without pulling; a pause adds none."""

    def on_message(self, message: Message) -> None:
        if message.hears:
            self._deaf.discard(message.source)
        elif message.source in self.view.peers:
            self._deaf.add(message.source)

    def on_send(self, target: str, request: RequestId, body: Body) -> None:
        del target, request
        if type(body) is PullEntries or type(body) is PullSnapshot:
            self._idle_intervals.clear()

    def on_tick(self) -> None:
        state, config = self.state, self.config
        source = next(filter(self._is_source, state.peers), None)
        if state.role is not Role.FOLLOWER or state.disk_is_full or source is None:
            self._idle_intervals.clear()
            return
        self._idle_intervals.add(state.now // config.heartbeat_interval_ns)
        # A pull may go unanswered, and its source is then avoided for at most an election time-out.
        retry_ns = config.pull_wait_ns + config.request_timeout_ns + config.election_timeout_max_ns
        limit_ns = _PULL_SLACK * retry_ns
        idle_ns = len(self._idle_intervals) * config.heartbeat_interval_ns
        if idle_ns > limit_ns:
            reason = "its leader" if source == state.leader else "which is ahead of it"
            raise Broken(
                Audit.PULLING,
                f"is in contact with {source}, {reason}, but has not pulled for"
                f" {milliseconds(limit_ns)}",
            )

    def _is_source(self, node: NodeId) -> bool:
        """Return whether ``node`` is in contact, and leads or relays the leader's newer entries."""
        state, record = self.state, self._gossip.records.get(node)
        heard_at = self._gossip.heard_at.get(node)
        if record is None or heard_at is None or node in self._deaf or state.leader is None:
            return False
        is_relay = (
            self.config.shape is not ReplicationShape.STAR
            and record.source == state.leader
            and record.last > state.log.last
        )
        is_recent = state.now - heard_at <= self.config.election_timeout_min_ns
        return is_recent and (node == state.leader or is_relay)


class RecoveryAudit(NodeAudit):
    """Audits the two steps by which a node without its disk regains its vote (PROTOCOL D8.6)."""

    def __init__(self, view: NodeView, gossip: GossipAudit) -> None:
        super().__init__(view)
        self._gossip = gossip
        self._informed: set[str] = set()
        """The peers that have shown that they know the node's new incarnation."""
        self._target_index: int | None = None
        """The commit index that the leader had announced when all peers knew it."""

    def on_message(self, message: Message) -> None:
        state = self.state
        if not state.recovering:
            return
        if any(self._is_current(digest) for digest in message.digest):
            self._informed.add(message.source)
        if self._target_index is None and self._informed.issuperset(self.view.peers):
            for node, record in self._gossip.records.items():
                # This is the present leader, and it has committed an entry of its own term.
                if record.leader == node and record.term == record.commit.term == state.term:
                    self._target_index = record.commit.index

    def on_change(self, before: Summary, after: Summary) -> None:
        has_recovered = before.recovering and not after.recovering
        if has_recovered and (problem := self._reason_to_keep_recovering()):
            raise Broken(Audit.RECOVERY, f"ended its recovery from a lost disk, although {problem}")

    def _reason_to_keep_recovering(self) -> str | None:
        state = self.state
        if uninformed := sorted(set(state.peers) - self._informed):
            return f"{', '.join(uninformed)} had not shown that they know its new incarnation"
        if self._target_index is None or state.commit_index < self._target_index:
            return "it had not reached a commit point that the leader announced after that"
        if state.recovery_term < state.term:
            return f"it would vote again in term {state.term}"
        return None

    def _is_current(self, digest: Digest) -> bool:
        return (digest.node, digest.incarnation) == (self.state.id, self.state.incarnation)
