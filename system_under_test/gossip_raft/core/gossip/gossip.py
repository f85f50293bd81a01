"""The gossip map: the latest record that this node has received about each node (PROTOCOL D8)."""

from __future__ import annotations

import math
from collections import deque
from typing import Final

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import HeartbeatMode
from hearsay.system_under_test.gossip_raft.core.gossip.failure_detector import FailureDetector
from hearsay.system_under_test.gossip_raft.core.gossip.peer_versions import PeerVersions
from hearsay.system_under_test.gossip_raft.core.gossip.response_times import ResponseTimes
from hearsay.system_under_test.gossip_raft.core.messages import (
    HEARTBEAT,
    PEER_MESSAGES,
    PEER_REPLIES,
    Body,
    Digest,
    GossipRecord,
    Heartbeat,
    HeartbeatReply,
    Message,
)
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import RequestId, Term

NON_MEMBERS_MAX: Final = 32
"""The maximum number of non-members that a node remembers; a guess."""


class RecordNews(Struct, gc=False):
    """A gossip record that has changed, or that of a leader which has shown a sign of life.

    In the second case, ``old`` is ``new``.
    """

    old: GossipRecord | None
    new: GossipRecord


class _Round(Struct, gc=False):
    """Some heartbeats that were sent together; ``leader_term`` is ``None`` unless we led."""

    first_request: RequestId
    sent_at: Nanos
    leader_term: Term | None


class Gossip:
    """The part of a node that sends heartbeats and keeps the latest ``GossipRecord`` of each node.

    1. Records of other nodes are replaced as a whole and never edited.
    2. We *hear of* a node when it sends us a message, or when we learn that its record's
       counter or its heartbeat count (``Digest.beat``) has grown. Only that node raises these two
       numbers. We time that by our own clock; timestamps are never sent.
    3. A message carries our own record and those that its target may lack. Nodes tell each other
       which records they have by sending summaries (``Digest``).

    The *version* of a record is (incarnation, counter): the first grows when its node restarts, the
    second when its content changes. For example, the leader n0 is idle, and n2 cannot reach it.
    The record of n0 stays at version (1, 7), so nobody sends it again. But the digests from n1 show
    that the beat of n0 has grown from 40 to 41, so n2 knows that its leader is alive.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self.records: dict[NodeId, GossipRecord] = {}
        self.failure_detector = FailureDetector(state)
        self.response_times = ResponseTimes()
        self.peers = frozenset(state.peers)
        """The same as ``state.peers``, but as a set, for speed."""
        self.wake_at = state.now
        self._peer_versions = PeerVersions(self.records)
        self._last_heard_at: dict[NodeId, Nanos] = {}
        self._hears_us: dict[NodeId, bool] = {}
        """True for each peer whose last message said that it hears us."""
        self._digests: dict[NodeId, Digest] = {}
        """Maps each node to the version of its record that we hold, and its heartbeat count."""
        self.update_count = 0
        """A change counter: it grows when a peer's record or round-trip time is updated.

        ``Puller`` uses it to tell whether it must compare its sources again.
        """
        self._counter = self._beat = 0
        """The counter of our own record, and the number of batches of messages that we sent."""
        self._own_fields: tuple[object, ...] = ()
        """The content of our own gossip record; when it changes, the record gets a new version."""
        self._own_digest: tuple[Digest, ...] = ()
        self._digest_cache: tuple[Digest, ...] | None = None
        """The digests of all gossip records, cached for the current batch of outgoing messages."""
        self._shuffled_peers: list[NodeId] = []
        self._rounds: deque[_Round] = deque()
        self._election_timeout_ns = state.config.election_timeout_min_ns
        self._is_plain = state.config.heartbeats is HeartbeatMode.PLAIN
        self._order_members()
        state.membership_callbacks.append(self._on_membership_change)

    # --- receiving -------------------------------------------------------------

    def admit_non_member(self, sender: NodeId) -> bool:
        """Return whether we can keep track of ``sender``, a node that is not a member.

        At most ``NON_MEMBERS_MAX`` non-members are tracked. At that limit, the silent ones are
        forgotten to make room.
        """
        non_members = [node for node in self._last_heard_at if node not in self.peers]
        if sender in non_members:
            return True
        if self._state.rules.has_capacity(len(non_members), NON_MEMBERS_MAX):
            return True

        silent = [node for node in non_members if not self.recently_heard(node)]
        for node in silent:
            del self._last_heard_at[node]
            self.failure_detector.forget(node)
            self._forget_record(node)
        return bool(silent)

    def on_message(self, message: Message) -> list[RecordNews]:
        """Merge the gossip in a peer's message, and return what is new."""
        state = self._state
        records = self.records
        source = NodeId(message.source)
        self._last_heard_at[source] = state.now
        self.failure_detector.mark_alive(source)

        news: list[RecordNews] = []
        is_current_incarnation = True
        for new in message.gossip:
            node = new.node
            old = records.get(node)
            if new is old:
                continue  # This is only a shortcut for the simulator, whose nodes share objects.
            if node == state.id or not (node in self.peers or node == source):
                continue  # Skip our own record, and second-hand records of non-members.

            newest = new if old is None else state.rules.merge_records(old, new)
            if newest is not old:
                self._store_record(old, newest)
                news.append(RecordNews(old, newest))
            elif node == source and new.incarnation != newest.incarnation:
                is_current_incarnation = False  # The sender has restarted since it sent this.

        if is_current_incarnation:
            self._hears_us[source] = message.hears
            self._peer_versions.on_message(message)
        self._merge_digests(source, message.digest, news)
        requesters = self.failure_detector.pop_probe_requesters(source)
        if requesters:
            self.send_heartbeats(requesters)
        return news

    def _store_record(self, old: GossipRecord | None, new: GossipRecord) -> None:
        node = new.node
        # If the node has restarted, its beats begin again, and it has lost the records that it had.
        beat = 0
        if old is not None and old.incarnation == new.incarnation:
            beat = self._digests[node].beat
        elif old is not None:
            self._peer_versions.forget(node)

        self.records[node] = new
        self.update_count += 1
        self._digests[node] = Digest(node, new.incarnation, new.counter, beat)
        self.failure_detector.mark_alive(node)
        if self._state.id in new.unreachable:
            self.send_heartbeats((node,))  # Show that node that we are reachable after all.

    def _merge_digests(
        self, source: NodeId, digest: tuple[Digest, ...], news: list[RecordNews]
    ) -> None:
        """Note that a node is alive if a peer reports a higher heartbeat count for it.

        Each ``Digest`` gives a node's heartbeat count and the version of its gossip record. We use
        the count only if we hold that version of the record. A sign of life from a leader must
        reach the election logic, so the leader's record is then added to ``news``.
        """
        digests = self._digests
        for theirs in digest:
            node = theirs.node
            ours = digests.get(node)
            if ours is None or ours is theirs or node == self._state.id:
                continue
            if ours.counter != theirs.counter or ours.incarnation != theirs.incarnation:
                continue
            if theirs.beat > ours.beat:  # A repeated count is no sign of life (PROTOCOL D8.3).
                digests[node] = theirs
                if node != source:
                    self.failure_detector.mark_alive(node)
                record = self.records[node]
                if record.leader == node and not any(known.new is record for known in news):
                    news.append(RecordNews(record, record))

    def on_heartbeat(self, message: Message, heartbeat: Heartbeat) -> None:
        probe = heartbeat.probe
        if probe is not None and self.failure_detector.accept_probe_request(
            probe, NodeId(message.source)
        ):
            self.send_heartbeats((probe,))

    def on_heartbeat_reply(self, message: Message) -> None:
        self.response_times.on_reply(NodeId(message.source), message.request, self._state.now)
        self.update_count += 1

    # --- sending ---------------------------------------------------------------

    def tick(self, silent: tuple[NodeId, ...]) -> None:
        """Send the heartbeats that are due: to a few random peers, and to all of ``silent``.

        ``silent`` are the voters that a leader has not heard from for a while.
        """
        state = self._state
        if state.now < self.wake_at:
            return
        self.wake_at = Nanos(state.now + state.config.heartbeat_interval_ns)
        if self._is_plain:
            # With plain heartbeats, the leader calls everybody, and a follower usually nobody.
            # A node that lost its disk must hear from everybody, so it asks everybody (D8.6).
            # So does one without a leader, which may have to find a sync source (D6).
            calls_everybody = state.leader in (state.id, None) or state.recovering
            peers = state.peers if calls_everybody else ()
        else:
            peers = self._next_targets()
            peers += tuple(peer for peer in silent if peer not in peers)
        self.send_heartbeats(peers)

        for node, helpers in self.failure_detector.tick():
            if node not in peers:
                self.send_heartbeats((node,))
            self.send_heartbeats(helpers, Heartbeat(node))

    def broadcast(self) -> RequestId:
        """Send a heartbeat to every peer now; return the first heartbeat's request ID."""
        return self.send_heartbeats(self._state.peers)

    def send_heartbeats(
        self, peers: tuple[NodeId, ...], heartbeat: Heartbeat = HEARTBEAT
    ) -> RequestId:
        """Send a heartbeat to each of ``peers`` now; return the lowest of their request IDs."""
        state, rounds = self._state, self._rounds
        first = state.outbox.next_request_id
        rounds.append(_Round(first, state.now, state.term if state.is_leader else None))
        while rounds[0].sent_at < state.now - self._election_timeout_ns:
            rounds.popleft()
        for peer in peers:
            request = state.outbox.request(peer, heartbeat)
            self.response_times.on_heartbeat_sent(peer, request, state.now)
        return first

    def sent_at(self, request: RequestId) -> Nanos | None:
        """Return when the heartbeat with the ID ``request`` was queued; it may have left later.

        ``None`` means that we did not send it as the leader of this term, or that it is too old to
        matter.
        """
        for sent in reversed(self._rounds):
            if sent.first_request <= request:
                return sent.sent_at if sent.leader_term == self._state.term else None
        return None

    def _next_targets(self) -> tuple[NodeId, ...]:
        """Return the next ``fanout`` peers, in a random order that visits all before repeating.

        So every peer gets a heartbeat within a bounded time (SWIM, 4.3).
        """
        state = self._state
        fanout = state.config.fanout
        if len(state.peers) <= fanout:
            return state.peers
        chosen: list[NodeId] = []
        while len(chosen) < fanout:
            if not self._shuffled_peers:
                self._shuffled_peers = state.rng.sample(state.peers, len(state.peers))
            peer = self._shuffled_peers.pop()
            if peer in self.peers and peer not in chosen:
                chosen.append(peer)
        return tuple(chosen)

    def refresh_own_record(self, source: NodeId | None, commit_delay: Nanos | None) -> None:
        """Update our gossip record right before messages leave; ``source`` is our sync source.

        The record reports our whole log as durable. That will be true when others see it, because
        the host finishes the pending disk write before it sends these messages.
        """
        state = self._state
        self._beat += 1
        self._digest_cache = None
        fields = (
            state.term,
            state.leader,
            state.log.last,
            state.advertised_commit,
            source,
            self.failure_detector.unreachable,
            state.recovering,
            commit_delay,
        )
        # The incarnation can grow while we run, during the recovery from a lost disk.
        if fields != self._own_fields or self.records[state.id].incarnation != state.incarnation:
            self._own_fields = fields
            self._counter += 1
            self.records[state.id] = GossipRecord(
                state.id, state.incarnation, self._counter, *fields
            )
        self._own_digest = (Digest(state.id, state.incarnation, self._counter, self._beat),)

    def envelope(self, target: NodeId, request: RequestId, body: Body) -> Message:
        """Return a ``Message`` for another node, with ``body``, our term and our gossip.

        Call ``refresh_own_record`` first, to update our own gossip record. The message normally
        carries that record, and any other records that the target may lack. In the mode
        ``HeartbeatMode.PLAIN`` it carries only our record, but a heartbeat reply still says which
        version of the target's record we hold.
        """
        state = self._state
        own = self.records[state.id]
        records: tuple[GossipRecord, ...] = (own,)
        digest = self._own_digest
        if not self._is_plain:
            records = self._peer_versions.delta_for(target, own, self._others)
            # If this is a request that carries others' records, its reply will confirm them.
            if len(records) > 1 and type(body) not in PEER_REPLIES and type(body) in PEER_MESSAGES:
                self._peer_versions.record_sent(target, request, records)
            if type(body) is Heartbeat:
                digest = self._full_digest()
            elif type(body) is HeartbeatReply:
                digest = self._peer_versions.take_reply_digests(target, self._full_digest())
        elif type(body) is HeartbeatReply and target in self._digests:
            digest = (*digest, self._digests[target])

        heard_at = self._last_heard_at.get(target)
        hears = heard_at is not None and state.now - heard_at <= self._election_timeout_ns
        return Message(state.id, target, request, state.term, records, body, digest, hears)

    def _full_digest(self) -> tuple[Digest, ...]:
        """Return the digest (version and heartbeat count) of every gossip record, ours first."""
        if self._digest_cache is None:
            others = filter(None, map(self._digests.get, self._others))
            self._digest_cache = (*self._own_digest, *others)
        return self._digest_cache

    def member_records(self) -> tuple[GossipRecord, ...]:
        """Return our gossip records of all members and of ourselves, in membership order."""
        return tuple(filter(None, map(self.records.get, self._members)))

    # --- queries ---------------------------------------------------------------

    def recently_heard(self, node: NodeId) -> bool:
        """Return whether we received a message from ``node`` during the last election timeout."""
        heard_at = self._last_heard_at.get(node)
        return heard_at is not None and self._state.now - heard_at <= self._election_timeout_ns

    def is_connected(self, peer: NodeId) -> bool:
        """Return whether ``peer`` and this node have both recently heard from each other."""
        return (
            self._hears_us.get(peer, False) and peer in self.records and self.recently_heard(peer)
        )

    @property
    def reachable(self) -> tuple[NodeId, ...]:
        """Return the peers that we heard from within the status window."""
        since = self._status_window_start()
        heard = ((peer, self._last_heard_at.get(peer)) for peer in self._state.peers)
        return tuple(peer for peer, at in heard if at is not None and at >= since)

    @property
    def not_answering(self) -> tuple[NodeId, ...]:
        """Return the peers that we keep calling, but that have not answered for long.

        The status window begins between the oldest and the newest heartbeat that they owe us.
        """
        since = self._status_window_start()
        silent = []
        for peer in self._state.peers:
            if span := self.response_times.unanswered_span(peer):
                first_sent_at, last_sent_at = span
                if first_sent_at < since <= last_sent_at:
                    silent.append(peer)
        return tuple(silent)

    def _status_window_start(self) -> int:
        """Return when the *status window* began: the time on which ``Status`` reports.

        It lasts an election timeout, or longer if we need more time to call each peer twice.
        """
        state, config = self._state, self._state.config
        rounds = 2 * math.ceil(len(state.peers) / config.fanout)
        return state.now - max(self._election_timeout_ns, rounds * config.heartbeat_interval_ns)

    def is_unreachable(self, peer: NodeId) -> bool:
        return peer in self.failure_detector.unreachable

    def pulls_from_us(self, peer: NodeId) -> bool:
        """Return whether ``peer`` pulls from us, directly or through others, as far as known."""
        node: NodeId | None = peer
        # A chain without a cycle has at most one hop for each record.
        for _ in self.records:
            record = None if node is None else self.records.get(node)
            if record is None:
                return False
            node = record.source
            if node == self._state.id:
                return True
        return False  # The chain of sync sources is a cycle that does not include us.

    def most_up_to_date_voter(self) -> NodeId | None:
        """Return the other voter with the most up-to-date log, or ``None`` if there is none.

        Only voters with which we recently exchanged messages are considered, and those that can
        lead come first.
        """
        state = self._state
        eligible = [
            self.records[voter]
            for voter in state.membership.voters
            if voter != state.id
            and self.is_connected(voter)
            and not state.rules.is_out_of_quorums(self.records[voter])
        ]
        best = max(
            eligible,
            key=lambda record: (
                record.commit_delay is not None,  # A node that cannot lead gossips no delay.
                record.term,
                record.last,
                record.node,
            ),
            default=None,
        )
        return None if best is None else best.node

    def _on_membership_change(self) -> None:
        before = self.peers
        self.peers = frozenset(self._state.peers)
        for joined in self.peers - before:
            # A new member may reuse the name of one that left, with counters that start over.
            self._forget_record(joined)
            self.failure_detector.mark_alive(joined)
        self._order_members()

    def _forget_record(self, node: NodeId) -> None:
        self.records.pop(node, None)
        self._digests.pop(node, None)
        self._peer_versions.forget(node)

    def _order_members(self) -> None:
        """Update two ordered lists of members: ``_members`` includes us, ``_others`` does not."""
        state, members = self._state, self._state.membership.members
        self._members = members if state.id in members else (*members, state.id)
        self._others = tuple(member for member in members if member != state.id)
