"""Track which gossip records each peer has, to send it only those it lacks (PROTOCOL D9)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, TypeAlias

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


class PeerVersions:
    """Tracks which gossip records each peer has, so that we need not send them again.

    1. A peer is known to have a record once it has sent us that record or its digest, or has
       answered a request of ours that carried the record. Merely sending a record proves nothing.
    2. Being wrong about a peer costs only bytes or time: its next digests tell us what it really
       has.
    """

    def __init__(self, records: Mapping[NodeId, GossipRecord]) -> None:
        """Keep a live view of ``records``: the latest gossip that this node has about each node."""
        self._records = records
        self._versions: dict[NodeId, dict[NodeId, Version]] = {}
        """The version of each node's gossip record that a peer is known to have, by peer."""
        self._sent: dict[NodeId, tuple[RequestId, tuple[GossipRecord, ...]]] = {}
        """The latest request to each peer that carried others' records, and those records."""
        self._digests: dict[NodeId, dict[NodeId, Digest]] = {}
        """The digests that each peer sent in a heartbeat that we have not yet answered."""

    def forget(self, peer: NodeId) -> None:
        """Forget which gossip records ``peer`` has: it restarted, or is no longer a member."""
        self._versions.pop(peer, None)
        self._sent.pop(peer, None)
        self._digests.pop(peer, None)

    def on_message(self, message: Message) -> None:
        """Learn from ``message`` which gossip records its sender has.

        Do not call this for a message that was sent before the sender's latest restart.
        """
        peer = NodeId(message.source)
        if type(message.body) is Heartbeat:  # A heartbeat lists the peer's whole map.
            digests = self._digests[peer] = {digest.node: digest for digest in message.digest}
            self._versions[peer] = dict(digests)
        elif peer not in self._sent and len(message.gossip) <= 1:
            return  # The message has only the peer's own record, which we never send back.

        # The peer has the records of the request that it answers, and those that it sends itself.
        versions = self._versions.setdefault(peer, {})
        sent = self._sent.get(peer)  # This is (request ID, records).
        if sent is not None and sent[0] == message.request and type(message.body) in PEER_REPLIES:
            del self._sent[peer]
            for record in sent[1]:
                versions[record.node] = record
        for record in message.gossip:
            versions[record.node] = record

    def delta_for(
        self, peer: NodeId, own: GossipRecord, members: Iterable[NodeId]
    ) -> tuple[GossipRecord, ...]:
        """Return our own gossip record, plus each member's record that ``peer`` may lack."""
        versions = self._versions.get(peer, NO_DIGESTS)
        records = self._records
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
        self._sent[peer] = request, records

    def reply_digest(self, peer: NodeId, digest: tuple[Digest, ...]) -> tuple[Digest, ...]:
        """Choose the digests (summaries of gossip records) for our reply to a peer's heartbeat.

        ``digest`` is a tuple that summarizes our record of each node. We skip a node if the
        heartbeat showed that the peer is up to date about it. We never skip the peer itself.
        """
        digests = self._digests.pop(peer, NO_DIGESTS)
        delta = []
        for ours in digest:
            theirs = digests.get(ours.node)
            # The node is the same, so this compares incarnation, counter and beat.
            if theirs is None or ours.node == peer or (theirs is not ours and ours > theirs):
                delta.append(ours)
        return tuple(delta)
