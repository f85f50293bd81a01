"""The gossip map: the latest record that this node has received about each node (PROTOCOL D8)."""

from __future__ import annotations

from collections import deque
from typing import Final

from hearsay.base.names import Nanos, NodeId
from hearsay.system_under_test.gossip_raft.core.config import Heartbeats
from hearsay.system_under_test.gossip_raft.core.gossip.peer_versions import SharedMap
from hearsay.system_under_test.gossip_raft.core.gossip.rtt import RoundTrips
from hearsay.system_under_test.gossip_raft.core.gossip.suspicion import Suspicion
from hearsay.system_under_test.gossip_raft.core.messages import (
    BETWEEN_NODES,
    HEARTBEAT,
    PEER_REPLIES,
    Body,
    Digest,
    GossipRecord,
    Heartbeat,
    HeartbeatReply,
    Message,
)
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import Position, RequestId, Term

STRANGERS_MAX: Final = 32
"""The maximum number of strangers (nodes that are not members) that a node remembers."""


class Gossip:
    """The part of a node that sends heartbeats and keeps the latest ``GossipRecord`` of each node.

    1. Records of other nodes are replaced as a whole and never edited.
    2. We have *news* of a node when it sends us a message, or when we learn that its record's
       counter or its heartbeat count (``Digest.beat``) has grown. Only that node raises these two
       numbers. We time news by our own clock; timestamps are never sent.
    3. A message carries our own record and those that its target may lack. Nodes tell each other
       which records they have by sending summaries (``Digest``).
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self.records: dict[NodeId, GossipRecord] = {}
        self.suspicion = Suspicion(state)
        self.round_trips = RoundTrips()
        self.peers = frozenset(state.peers)
        self.wake_at = state.now
        self._shared = SharedMap(self.records)
        self._heard: dict[NodeId, Nanos] = {}
        self._hears_us: dict[NodeId, bool] = {}
        """True for each peer whose last message said that it hears us."""
        self._digests: dict[NodeId, Digest] = {}
        """Maps each node to the version of its record that we hold, and its heartbeat count."""
        self.news = 0
        """A change counter: it grows when a peer's record or round-trip time is updated."""
        self._counter = self._beat = 0
        self._said: tuple[object, ...] = ()
        """The content of our own gossip record; when it changes, the record gets a new version."""
        self._own_digest: tuple[Digest, ...] = ()
        self._whole: tuple[Digest, ...] | None = None
        """The digests of all gossip records, cached for the current batch of outgoing messages."""
        self._turn: list[NodeId] = []
        self._rounds: deque[tuple[RequestId, Nanos, Term | None]] = deque()
        self._timeout = state.config.election_timeout_min_ns
        self._is_plain = state.config.heartbeats is Heartbeats.PLAIN
        self._retelling_is_news = state.rules.retelling_is_news()
        self._order_members()
        state.when_membership_changes.append(self._meet_peers)

    # --- receiving -------------------------------------------------------------

    def has_room_for(self, stranger: NodeId) -> bool:
        """Return whether we can keep track of ``stranger``, a node that is not a member.

        At most ``STRANGERS_MAX`` non-members are tracked. At that limit, the silent ones are
        forgotten to make room.
        """
        strangers = [node for node in self._heard if node not in self.peers]
        if stranger in strangers or self._state.rules.has_room(len(strangers), STRANGERS_MAX):
            return True
        silent = [node for node in strangers if not self.hears(node)]
        for node in silent:
            del self._heard[node]
            self.suspicion.forget(node)
            self._forget_record(node)
        return bool(silent)

    def hear(self, message: Message) -> list[tuple[GossipRecord | None, GossipRecord]]:
        """Merge the gossip in a peer's message.

        Return an (old, new) pair for each record that changed. A leader's record is included even
        if it is unchanged, as both old and new, whenever the leader's heartbeat count has grown.
        """
        state = self._state
        records = self.records
        source = NodeId(message.source)
        self._heard[source] = state.now
        self.suspicion.note(source)
        changed: list[tuple[GossipRecord | None, GossipRecord]] = []
        is_of_this_life = True
        for new in message.gossip:
            node = new.node
            old = records.get(node)
            if new is old or node == state.id or not (node in self.peers or node == source):
                continue  # Skip our own record, and second-hand records of non-members.
            merged = new if old is None else state.rules.merge_records(old, new)
            if merged is old:
                is_of_this_life &= node != source or new.incarnation == merged.incarnation
                continue
            beat = 0
            if old is not None and old.incarnation == merged.incarnation:
                beat = self._digests[node].beat
            elif old is not None:
                self._shared.forget(node)
            records[node] = merged
            self.news += 1
            self._digests[node] = Digest(node, merged.incarnation, merged.counter, beat)
            self.suspicion.note(node)
            changed.append((old, merged))
            if state.id in merged.unreachable:
                self.beat_to((node,))  # Show that node that we are reachable after all.
        if is_of_this_life:
            self._hears_us[source] = message.hears
            self._shared.hear(message)
        self._hear_digests(source, message.digest, changed)
        asked = self.suspicion.askers_after(source)
        if asked:
            self.beat_to(asked)
        return changed

    def _hear_digests(
        self,
        source: NodeId,
        digest: tuple[Digest, ...],
        changed: list[tuple[GossipRecord | None, GossipRecord]],
    ) -> None:
        """Note that a node is alive if a peer reports a higher heartbeat count for it.

        Each ``Digest`` gives a node's heartbeat count and the version of its gossip record. We use
        the count only if we hold that version of the record. A sign of life from a leader must
        reach the election logic, so the leader's record is then appended to ``changed``.
        """
        digests, retold = self._digests, self._retelling_is_news
        for known in digest:
            node = known.node
            held = digests.get(node)
            if held is None or (held is known and not retold) or node == self._state.id:
                continue
            if held.counter != known.counter or held.incarnation != known.incarnation:
                continue
            if known.beat > held.beat or retold:
                digests[node] = known if known.beat >= held.beat else held
                if node != source:
                    self.suspicion.note(node)
                record = self.records[node]
                # The node claims to lead, or it is our leader and has not said otherwise.
                leads = node in (record.leader, self._state.leader)
                if leads and not any(new is record for _, new in changed):
                    changed.append((record, record))

    def on_heartbeat(self, message: Message, heartbeat: Heartbeat) -> None:
        probe = heartbeat.probe
        if probe is not None and self.suspicion.asked_to_probe(probe, NodeId(message.source)):
            self.beat_to((probe,))

    def on_heartbeat_reply(self, message: Message) -> None:
        for first, sent, _ in reversed(self._rounds):
            if first <= message.request:
                self.round_trips.add(NodeId(message.source), Nanos(self._state.now - sent))
                self.news += 1
                return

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
            # A node that lost its disk must hear from everybody, so it asks everybody (D8.6).
            peers = state.peers if state.leads or state.recovering else ()
        else:
            peers = self._next_in_turn()
            peers += tuple(peer for peer in silent if peer not in peers)
        self.beat_to(peers)
        for node, helpers in self.suspicion.tick():
            if node not in peers:
                self.beat_to((node,))
            self.beat_to(helpers, Heartbeat(node))

    def broadcast(self) -> RequestId:
        """Send a heartbeat to every peer now; return the first heartbeat's request ID."""
        return self.beat_to(self._state.peers)

    def beat_to(self, peers: tuple[NodeId, ...], heartbeat: Heartbeat = HEARTBEAT) -> RequestId:
        """Send a heartbeat to each of ``peers`` now; return the lowest of their request IDs."""
        state, rounds = self._state, self._rounds
        first = state.outbox.next_request
        rounds.append((first, state.now, state.term if state.leads else None))
        while rounds[0][1] < state.now - self._timeout:
            rounds.popleft()
        for peer in peers:
            state.outbox.ask(peer, heartbeat)
        return first

    def sent_at(self, request: RequestId) -> Nanos | None:
        """Return when the heartbeat with the ID ``request`` was queued; it may have left later.

        ``None`` means that we did not send it as the leader of this term, or that it is too old to
        matter.
        """
        for first, sent, term in reversed(self._rounds):
            if first <= request:
                return sent if term == self._state.term else None
        return None

    def _next_in_turn(self) -> tuple[NodeId, ...]:
        """Return the next ``fanout`` peers, in a random order that visits all before repeating.

        So every peer gets a heartbeat within a bounded time (SWIM, 4.3).
        """
        state = self._state
        fanout = state.config.fanout
        if len(state.peers) <= fanout:
            return state.peers
        chosen: list[NodeId] = []
        while len(chosen) < fanout:
            if not self._turn:
                self._turn = state.rng.sample(state.peers, len(state.peers))
            peer = self._turn.pop()
            if peer in self.peers and peer not in chosen:
                chosen.append(peer)
        return tuple(chosen)

    def depart(self, source: NodeId | None) -> None:
        """Update our gossip record right before messages leave; ``source`` is our sync source.

        The record reports our whole log as durable. That will be true when others see it, because
        the host finishes the pending disk write before it sends these messages.
        """
        state = self._state
        self._beat += 1
        self._whole = None
        said = (
            state.term,
            state.leader,
            state.log.last,
            state.commit_point_at_departure,
            source,
            self.suspicion.unreachable,
            state.recovering,
        )
        if said != self._said or self.records[state.id].incarnation != state.incarnation:
            self._said = said
            self._counter += 1
            self.records[state.id] = GossipRecord(state.id, state.incarnation, self._counter, *said)
        self._own_digest = (Digest(state.id, state.incarnation, self._counter, self._beat),)

    def envelope(self, target: NodeId, request: RequestId, body: Body) -> Message:
        """Return a ``Message`` for another node, with ``body``, our term and our gossip.

        Call ``depart`` first, to update our own gossip record. The message normally carries that
        record, and any other records that the target may lack. In the mode ``Heartbeats.PLAIN`` it
        carries only our record, but a heartbeat reply still says which version of the target's
        record we hold.
        """
        state = self._state
        own = self.records[state.id]
        records: tuple[GossipRecord, ...] = (own,)
        digest = self._own_digest
        if not self._is_plain:
            records = self._shared.news_for(target, own, self._others)
            if len(records) > 1 and type(body) not in PEER_REPLIES and type(body) in BETWEEN_NODES:
                self._shared.sent(target, request, records)
            if type(body) is Heartbeat:
                digest = self._whole_digest()
            elif type(body) is HeartbeatReply:
                digest = self._shared.answer_to(target, self._whole_digest())
        elif type(body) is HeartbeatReply and target in self._digests:
            digest = (*digest, self._digests[target])
        heard = self._heard.get(target)
        hears = heard is not None and state.now - heard <= self._timeout
        return Message(state.id, target, request, state.term, records, body, digest, hears)

    def _whole_digest(self) -> tuple[Digest, ...]:
        """Return the digest (version and heartbeat count) of every gossip record, ours first."""
        if self._whole is None:
            others = filter(None, map(self._digests.get, self._others))
            self._whole = (*self._own_digest, *others)
        return self._whole

    def known(self) -> tuple[GossipRecord, ...]:
        """Return our gossip records of all members and of ourselves, in membership order."""
        return tuple(filter(None, map(self.records.get, self._members)))

    # --- queries ---------------------------------------------------------------

    def hears(self, node: NodeId) -> bool:
        """Return whether we received a message from ``node`` during the last election timeout."""
        heard = self._heard.get(node)
        return heard is not None and self._state.now - heard <= self._timeout

    def in_touch(self, peer: NodeId) -> bool:
        """Return whether ``peer`` and this node have both recently heard from each other."""
        return self._hears_us.get(peer, False) and peer in self.records and self.hears(peer)

    @property
    def reachable(self) -> tuple[NodeId, ...]:
        """Return the peers that we heard from recently.

        Recently means within an election timeout or, if that is longer, within twice the time that
        it takes to send every peer a heartbeat.
        """
        state, config = self._state, self._state.config
        rounds = 2 * -(-len(state.peers) // config.fanout)
        since = state.now - max(self._timeout, rounds * config.heartbeat_interval_ns)
        heard = ((peer, self._heard.get(peer)) for peer in state.peers)
        return tuple(peer for peer, at in heard if at is not None and at >= since)

    def is_unreachable(self, peer: NodeId) -> bool:
        return peer in self.suspicion.unreachable

    @property
    def lasts_within_reach(self) -> tuple[Position, ...]:
        """Return the last log position of each node that we recently exchanged messages with."""
        return tuple(r.last for node, r in self.records.items() if self.in_touch(node))

    def pulls_from_us(self, peer: NodeId) -> bool:
        """Return whether ``peer`` pulls from us, directly or through others, as far as known."""
        node: NodeId | None = peer
        for _ in self.records:
            record = None if node is None else self.records.get(node)
            if record is None:
                return False
            node = record.source
            if node == self._state.id:
                return True
        return False  # The chain of sync sources is a cycle that does not include us.

    def best_prepared(self) -> NodeId | None:
        """Return the other voter with the most up-to-date log, or ``None`` if there is none.

        Only voters with which we recently exchanged messages are considered.
        """
        state = self._state
        fit = [
            self.records[voter]
            for voter in state.membership.voters
            if voter != state.id
            and self.in_touch(voter)
            and not state.rules.is_out_of_quorums(self.records[voter])
        ]
        best = max(fit, key=lambda record: (record.term, record.last, record.node), default=None)
        return None if best is None else best.node

    def _meet_peers(self) -> None:
        before = self.peers
        self.peers = frozenset(self._state.peers)
        for joined in self.peers - before:
            # A new member may reuse the name of one that left, with counters that start over.
            self._forget_record(joined)
            self.suspicion.note(joined)
        self._order_members()

    def _forget_record(self, node: NodeId) -> None:
        self.records.pop(node, None)
        self._digests.pop(node, None)
        self._shared.forget(node)

    def _order_members(self) -> None:
        """Update two ordered lists of members: ``_members`` includes us, ``_others`` does not."""
        state, members = self._state, self._state.membership.members
        self._members = members if state.id in members else (*members, state.id)
        self._others = tuple(member for member in members if member != state.id)
