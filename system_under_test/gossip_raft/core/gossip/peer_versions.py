"""Track which gossip records each peer has, to send it only those it lacks (PROTOCOL D9)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, TypeAlias

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import (
    PEER_REPLIES,
    Digest,
    GossipRecord,
    Heartbeat,
    Message,
)
from hearsay.system_under_test.gossip_raft.core.types import RequestId

Version: TypeAlias = GossipRecord | Digest
"""A gossip record or its digest. Either one identifies a version of the record."""
NO_DIGESTS: Final[Mapping[NodeId, Digest]] = {}


class _Delivery(Struct, gc=False):
    request: RequestId
    records: tuple[GossipRecord, ...]


class PeerVersions:
    """Tracks which gossip records each peer has, so that we need not send them again.

    1. A peer is known to have a record once it has sent us that record or its digest, or has
       answered a request of ours that carried the record. Merely sending a record proves nothing.
    2. Being wrong about a peer costs only bytes or time: its next digests tell us what it really
       has.
    """

    def __init__(self, records: Mapping[NodeId, GossipRecord]) -> None:
        """Keep a live view of ``records``: the latest gossip that this node has about each node."""
        self._own_records = records
        self._known_to_have: dict[NodeId, dict[NodeId, Version]] = {}
        """The version of each node's gossip record that a peer is known to have, by peer."""
        self._unconfirmed: dict[NodeId, _Delivery] = {}
        """The latest request to each peer that carried others' records, and those records."""
        self._heartbeat_digests: dict[NodeId, dict[NodeId, Digest]] = {}
        """The digests that each peer sent in a heartbeat that we have not yet answered."""

    def forget(self, peer: NodeId) -> None:
        """Forget which gossip records ``peer`` has: it restarted, or is no longer a member."""
        self._known_to_have.pop(peer, None)
        self._unconfirmed.pop(peer, None)
        self._heartbeat_digests.pop(peer, None)

    def on_message(self, message: Message) -> None:
        """Learn from ``message`` which gossip records its sender has.

        Do not call this for a message that was sent before the sender's latest restart.
        """
        peer = NodeId(message.source)
        if type(message.body) is Heartbeat:  # A heartbeat lists the peer's whole map.
            digests = {digest.node: digest for digest in message.digest}
            self._heartbeat_digests[peer] = digests
            self._known_to_have[peer] = dict(digests)
        elif peer not in self._unconfirmed and len(message.gossip) <= 1:
            # This is a shortcut. The message can confirm nothing, and has only the peer's own
            # record, which we never send back.
            return

        # The peer has the records of the request that it answers, and those that it sends itself.
        versions = self._known_to_have.setdefault(peer, {})
        sent = self._unconfirmed.get(peer)
        if sent and sent.request == message.request and type(message.body) in PEER_REPLIES:
            del self._unconfirmed[peer]
            for record in sent.records:
                versions[record.node] = record
        for record in message.gossip:
            versions[record.node] = record

    def delta_for(
        self, peer: NodeId, own: GossipRecord, members: Iterable[NodeId]
    ) -> tuple[GossipRecord, ...]:
        """Return our own gossip record, plus each member's record that ``peer`` may lack."""
        versions = self._known_to_have.get(peer, NO_DIGESTS)
        records = self._own_records
        delta = [own]
        for node in members:
            record = records.get(node)
            theirs = versions.get(node)
            if record is None or record is theirs or node == peer:
                continue
            version = (record.incarnation, record.counter)
            if theirs is None or (theirs.incarnation, theirs.counter) < version:
                delta.append(record)
        return tuple(delta)

    def record_sent(
        self, peer: NodeId, request: RequestId, records: tuple[GossipRecord, ...]
    ) -> None:
        """Remember that ``request`` carries ``records``: a reply proves that ``peer`` has them."""
        self._unconfirmed[peer] = _Delivery(request, records)

    def take_reply_digests(
        self, peer: NodeId, our_digests: tuple[Digest, ...]
    ) -> tuple[Digest, ...]:
        """Choose those of ``our_digests`` that go into the reply to a peer's heartbeat.

        We skip a node if the heartbeat showed that the peer is up to date about it. We never skip
        the peer itself: if it has lost its disk, it must learn which of its incarnations we know.
        """
        their_digests = self._heartbeat_digests.pop(peer, NO_DIGESTS)
        delta = []
        for ours in our_digests:
            theirs = their_digests.get(ours.node)
            # The node is the same, so this compares incarnation, counter and beat.
            if theirs is None or ours.node == peer or (theirs is not ours and ours > theirs):
                delta.append(ours)
        return tuple(delta)
