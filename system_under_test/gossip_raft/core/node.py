"""One consensus node, without I/O: it takes messages and clock ticks and returns effects."""

from __future__ import annotations

import random
from typing import assert_never

from hearsay.base.names import Nanos, NodeId
from hearsay.histories.cluster.trace import (
    UNSTAMPED,
    Applied,
    NodeEvent,
    PositionTold,
    VoteTold,
)
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.leadership.changes import Changes
from hearsay.system_under_test.gossip_raft.core.leadership.election import Elections
from hearsay.system_under_test.gossip_raft.core.leadership.quorum import Quorum
from hearsay.system_under_test.gossip_raft.core.leadership.transfer import LeadershipTransfer
from hearsay.system_under_test.gossip_raft.core.log.digest import entry_digest, results_digest
from hearsay.system_under_test.gossip_raft.core.messages import (
    BETWEEN_NODES,
    FROM_CLIENTS,
    HEARTBEAT_REPLY,
    AckEntries,
    AddServer,
    Body,
    Forwarded,
    GetStatus,
    Heartbeat,
    HeartbeatReply,
    LogEntries,
    Lost,
    Message,
    NotLeader,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
    PutEntries,
    ReadKeys,
    ReadLog,
    RemoveServer,
    RequestVote,
    Results,
    SnapshotChunk,
    Status,
    TimeoutNow,
    TimeoutNowReply,
    TransferLeadership,
    Unavailable,
    UpdatePosition,
    UpdatePositionReply,
    Values,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.ready import Ready
from hearsay.system_under_test.gossip_raft.core.replication.pull_server import Source
from hearsay.system_under_test.gossip_raft.core.replication.recovery import Recovery
from hearsay.system_under_test.gossip_raft.core.replication.replication import Puller
from hearsay.system_under_test.gossip_raft.core.requests.reads import Reads
from hearsay.system_under_test.gossip_raft.core.requests.writes import Writes
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState, Role
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    Entry,
    LogIndex,
    Membership,
    Position,
    RequestId,
    Snapshot,
    Term,
)


class Node:
    """A consensus node. Input enters by ``step`` and ``tick``, output leaves by ``take_ready``.

    1. The output is a batch of effects, a ``Ready``. The host carries them all out, in order,
       before giving the node more input. It calls ``persisted`` and ``apply`` where the effects say
       so.
    2. The host keeps calling ``take_ready`` until it gets a ``Ready`` whose ``is_last`` is true.
    3. ``now`` never goes back.
    4. After an ``InvariantViolation`` the node is unusable: none of its effects may be carried out.
    """

    def __init__(
        self,
        config: NodeConfig,
        durable: DurableState,
        rng: random.Random,
        now: Nanos,
        rules: Rules | None = None,
    ) -> None:
        rules = Rules() if rules is None else rules
        state = NodeState(config, durable, rng, now, rules)
        self.config = config
        self._state = state
        self._machine = StateMachine(rules)
        self._gossip = Gossip(state)
        self._elections = Elections(state, self._gossip)
        self._quorum = Quorum(state, self._gossip)
        self._puller = Puller(state, self._gossip, self._install)
        self._source = Source(state)
        self._reads = Reads(state, self._machine, self._gossip)
        self._writes = Writes(state, self._machine)
        self._recovery = Recovery(state, self._gossip)
        self._changes = Changes(state, self._gossip)
        self._transfer = LeadershipTransfer(state, self._gossip, self._reads.lease)
        if state.snapshot is not None:
            self._machine.restore(state.snapshot.image)
        self._handed_over = state.applied
        self._log_seen: tuple[LogIndex, Position | None] = (LogIndex(0), None)
        self._claimed: tuple[Term, Position] | None = None
        """The (term, last log position) that we most recently reported to other nodes."""

    @property
    def status(self) -> Status:
        state = self._state
        return Status(
            role=state.role.value,
            term=state.term,
            leader=state.leader,
            last=state.log.last,
            commit=state.commit_point,
            applied=state.applied,
            source=self._puller.source,
            records=self._gossip.known(),
            suspected=self._gossip.suspicion.suspected,
            reachable=self._gossip.reachable,
            membership=state.membership,
        )

    @property
    def membership(self) -> Membership:
        """Return the current membership: the latest in the log, committed or not."""
        return self._state.membership

    @property
    def peers(self) -> tuple[NodeId, ...]:
        """Return the other members of the cluster.

        If this node is not a member itself, also include the initial members in ``config.members``.
        """
        return self._state.peers

    @property
    def log(self) -> tuple[Entry, ...]:
        """Return the entries in memory, without the compacted ones, for tests and inspection."""
        return self._state.log.after(self._state.log.base.index, len(self._state.log))

    @property
    def snapshot(self) -> Snapshot | None:
        """Return the newest snapshot, for tests and inspection."""
        return self._state.snapshot

    @property
    def image(self) -> bytes:
        """Return the encoded state machine, for tests and inspection."""
        return self._machine.image()

    @property
    def recovering(self) -> bool:
        """Return whether this node lost its disk and may not yet vote or count in quorums."""
        return self._state.recovering

    def disk_full(self, full: bool) -> None:
        """Tell the node whether its disk is full.

        While it is, the node refuses writes and pulls no entries. It still persists essential
        state, such as votes.
        """
        self._state.disk_is_full = full

    # --- input -----------------------------------------------------------------

    def step(self, message: Message, now: Nanos) -> None:
        """Handle one message. The resulting effects come with the next batch (``Ready``).

        Raises:
            InvariantViolation: The node reached a state that the protocol rules out, and must not
                be used any more.
        """
        self._state.now = now
        if message.source in self._gossip.peers:
            self._hear(message)
        elif type(message.body) not in FROM_CLIENTS:
            if not self._heeds_stranger(message):
                return
            self._hear(message)
        self._dispatch(message)

    def tick(self, now: Nanos) -> None:
        """Do what is due by ``now``. Call this at ``Ready.wake_at``; earlier calls are harmless."""
        self._state.now = self._state.ticked = now
        self._quorum.tick()
        self._elections.tick()
        self._transfer.tick()
        if now >= self._gossip.wake_at:
            self._reads.tick()
            self._writes.tick()
            self._gossip.tick(self._quorum.to_be_asked())

    def persisted(self) -> None:
        """Tell the node that the disk write from its last batch of effects is now durable."""
        self._state.persisted()
        self._elections.persisted()
        self._quorum.count()

    def apply(self, entry: Entry, *, stops: bool = False) -> None:
        """Execute a committed entry. The answers to clients are in the next ``Ready``.

        ``stops`` is true if the node is shutting down and only finishing its pending work.
        """
        state = self._state
        assert entry.index == state.applied + 1 <= state.commit, f"applied out of order: {entry}"
        answer = self._machine.apply(state.rules.entry_applied(entry, state.now, stops=stops))
        digest = entry_digest(entry)
        state.note_applied(entry, digest)
        state.outbox.decided.append(
            Applied(
                UNSTAMPED,
                index=entry.index,
                term=entry.term,
                digest=digest,
                result_digest=results_digest(answer.results),
            )
        )
        self._writes.applied(entry, answer)
        self._changes.applied(entry)

    # --- output ----------------------------------------------------------------

    def take_ready(self) -> Ready:
        """Return the effects that the host must carry out now; falsy if there are none."""
        state, outbox = self._state, self._state.outbox
        self._proceed()
        wake_at = min(
            self._gossip.wake_at,
            self._quorum.wake_at if state.leads else self._elections.wake_at,
            self._puller.wake_at,
            self._source.wake_at,
            self._transfer.wake_at,
        )
        persist = None
        if state.is_unsaved and state.rules.saves_first(body for _, _, body in outbox.sends):
            persist = state.take_persist()
        if not (outbox.decided or outbox.sends or persist or state.commit > self._handed_over):
            return Ready(wake_at)
        decided = tuple(outbox.decided)
        outbox.decided = []
        sends = outbox.sends
        outbox.sends = []
        sent_claims = outbox.sent_claims
        outbox.sent_claims = []
        messages = self._sealed(sends, sent_claims) if sends else ()
        committed: tuple[Entry, ...] = ()
        if state.commit > self._handed_over:
            committed = state.log.after(self._handed_over, state.commit - self._handed_over)
            self._handed_over = state.commit
        persisted = None if persist is None else state.persisted_event()
        return Ready(wake_at, decided, persist, persisted, tuple(sent_claims), messages, committed)

    def _proceed(self) -> None:
        """Let every part of the node do the work that is due.

        Pulling comes last, because a pull must report the state that results from all other work.
        """
        state = self._state
        applied, last = self._log_seen
        if state.applied != applied or state.log.last is not last:
            self._log_seen = (state.applied, state.log.last)
            if self._snapshot_is_due():
                state.take_snapshot(self._machine.image())
        if state.recovering:
            self._recovery.proceed()
        if state.leads:
            if self._reads.waiting:
                self._reads.proceed()
            if state.membership.learners:
                self._changes.proceed()
        if self._transfer.handover is not None:
            self._transfer.proceed()
        if self._source.is_asked:
            self._source.answer()
        self._puller.request()

    def _snapshot_is_due(self) -> bool:
        """Return whether enough entries were applied for a new snapshot (Ongaro 2014, 5.1.2)."""
        state, config = self._state, self._state.config
        since = LogIndex(0) if state.snapshot is None else state.snapshot.position.index
        until = state.rules.compaction_point(state.applied, state.log.last.index)
        return until > since and (
            until - since >= config.snapshot_entries_max
            or state.log.bytes_between(since, until) >= config.snapshot_bytes_max
        )

    def _install(self, snapshot: Snapshot) -> None:
        """Replace our state with a snapshot that was pulled.

        Raises:
            MalformedImage: The snapshot cannot be decoded; our state is unchanged.
        """
        self._machine.restore(snapshot.image)
        self._state.install_snapshot(snapshot)
        self._handed_over = snapshot.position.index

    def _sealed(
        self, sends: list[tuple[str, RequestId, Body]], sent_claims: list[NodeEvent]
    ) -> tuple[Message, ...]:
        """Turn each (target, request ID, body) into a ``Message`` with our current term and gossip.

        If the messages tell peers of our vote or our new log position, add a trace event to the
        list ``sent_claims``.
        """
        state, peers = self._state, self._gossip.peers
        own, term = state.id, state.term
        has_departed = False
        messages: list[Message] = []
        for target, request, sent in sends:
            body = sent
            if type(body) is Vote and body.granted and not body.pre_vote:
                if (term, state.vote) == (body.term, target):
                    sent_claims.append(VoteTold(UNSTAMPED, term=term, candidate=NodeId(target)))
                else:
                    # The term or vote changed before this vote was durable, so it was never given.
                    body = Vote(term=body.term, granted=False, pre_vote=False)
            if type(body) in BETWEEN_NODES or target in peers:
                if not has_departed:
                    has_departed = True
                    self._gossip.depart(self._puller.source)
                messages.append(self._gossip.envelope(NodeId(target), request, body))
            else:
                messages.append(Message(own, target, request, term, (), body))
        last = state.log.last
        if has_departed and (term, last) != self._claimed:
            self._claimed = (term, last)
            sent_claims.insert(
                0, PositionTold(UNSTAMPED, term=term, last_term=last.term, last_index=last.index)
            )
        return tuple(messages)

    # --- peers -----------------------------------------------------------------

    def _heeds_stranger(self, message: Message) -> bool:
        state = self._state
        seen = state.rules.highest_term_seen(message)
        if not self._gossip.has_room_for(NodeId(message.source)):
            return False
        said = (record.last for record in message.gossip if record.node == message.source)
        return state.rules.heeds_stranger(
            seen,
            state.term,
            next(said, ORIGIN),
            state.log.last,
            leader_is_recent=self._elections.leader_is_recent,
        )

    def _hear(self, message: Message) -> None:
        """Handle the term and the gossip in a peer's message, regardless of its body."""
        state, rules = self._state, self._state.rules
        # Adopt a higher term first, so that the rest is not handled in an outdated term (D8.4).
        seen = rules.highest_term_seen(message)
        if rules.adopts_term(message, seen, state.term):
            steps_down = rules.steps_down(message, leads=state.leads)
            state.enter_term(seen, Role.FOLLOWER if steps_down else state.role)
        changed = self._gossip.hear(message)
        if state.leads and message.source in self._gossip.peers:
            self._quorum.hear(NodeId(message.source), hears=message.hears)
        if state.recovering:
            self._recovery.hear(message)
        moved = False
        for old, new in changed:
            moved = moved or old is None or old.last != new.last or old.term != new.term
            if state.leads:
                continue
            self._elections.hear_of_leader(new)
            last = state.log.last
            reached = min(new.commit.index, last.index)
            if reached > state.committed_known and rules.advances_commit_from_gossip(
                last, new.commit
            ):
                state.learn_commit(reached, "gossip")
        if moved:
            self._quorum.count()
            if type(message.body) in (UpdatePosition, PullEntries):
                self._puller.report()

    def _dispatch(self, message: Message) -> None:
        state, body = self._state, message.body
        match body:  # The most frequent cases come first, for speed.
            case Heartbeat():
                self._elections.on_heartbeat(message)
                self._gossip.on_heartbeat(message, body)
                state.outbox.answer(message.source, message.request, HEARTBEAT_REPLY)
            case HeartbeatReply():
                self._gossip.on_heartbeat_reply(message)
                self._reads.on_heartbeat_reply(message)
            case PulledEntries():
                self._puller.on_pulled_entries(message, body)
            case PullEntries():
                self._source.on_pull(message, body)
            case UpdatePosition():
                state.outbox.answer(message.source, message.request, UpdatePositionReply())
            case PutEntries():
                self._writes.on_put(message, body)
            case ReadKeys():
                self._reads.on_read(message, body)
            case RequestVote():
                self._elections.on_request_vote(message, body)
            case Vote():
                self._elections.on_vote(message, body)
            case PullMismatch():
                self._puller.on_mismatch(message, body)
            case PullTooOld():
                self._puller.on_too_old(message, body)
            case PullSnapshot():
                self._source.on_pull_snapshot(message, body)
            case SnapshotChunk():
                self._puller.on_snapshot_chunk(message, body)
            case TimeoutNow():
                self._elections.on_timeout_now(message, body)
            case AddServer() | RemoveServer():
                self._changes.on_request(message, body)
            case TransferLeadership():
                self._transfer.on_request(message, body)
            case ReadLog():
                self._reads.on_read_log(message, body)
            case GetStatus():
                state.outbox.answer(message.source, message.request, self.status)
            case (
                UpdatePositionReply()
                | TimeoutNowReply()
                | Results()
                | Values()
                | LogEntries()
                | NotLeader()
                | Unavailable()
                | Lost()
                | Forwarded()
                | Status()
                | AckEntries()
            ):
                pass  # These bodies carry no information, or are not meant for a node.
            case _:
                assert_never(body)
