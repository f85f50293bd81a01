"""The transfer of a snapshot from one node to another, in chunks (PROTOCOL rule 11)."""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.base.names import Nanos, NodeId
from hearsay.system_under_test.gossip_raft.core.log.digest import image_digest
from hearsay.system_under_test.gossip_raft.core.messages import PullSnapshot, SnapshotChunk
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import ORIGIN, Position, Snapshot


class SnapshotReceiver:
    """The receiving end of a snapshot transfer: it joins the chunks.

    1. A chunk is accepted only if it begins where the previous one ended. Received chunks are kept,
       so a transfer resumes after a loss, even from another source: snapshots at the same position
       have the same bytes.
    2. A chunk of a different snapshot restarts the transfer.
    3. A complete snapshot is accepted only if it matches the digest that the source announced.
    """

    def __init__(self) -> None:
        self._source: NodeId | None = None
        self._first: SnapshotChunk | None = None
        self._image = bytearray()
        self.position = ORIGIN

    def want(self, source: NodeId, position: Position) -> None:
        """Note that ``source`` has a snapshot that we need, at ``position`` or later."""
        self._source = source
        if self._first is None:
            self.position = position

    def is_wanted(self, source: NodeId) -> bool:
        """Return whether a pull from ``source`` must ask for a snapshot rather than for entries.

        That holds only for the node last passed to ``want``, which has compacted away the entries
        that we lack. Any other node may still have them.
        """
        return self._source == source

    def next_pull(self, bytes_max: int) -> PullSnapshot:
        if self._first is None:
            return PullSnapshot(ORIGIN, 0, bytes_max)
        return PullSnapshot(self._first.position, len(self._image), bytes_max)

    def meets(self, chunk: SnapshotChunk) -> bool:
        """Return whether ``chunk`` continues the snapshot bytes received so far."""
        is_same = self._first is None or _is_same(self._first, chunk)
        return is_same and chunk.offset == len(self._image)

    def add(self, chunk: SnapshotChunk) -> bool:
        """Add ``chunk`` to the snapshot received so far, and return whether it was accepted.

        If the chunk is empty or has the wrong offset, or the finished snapshot has the wrong size
        or digest, discard everything received.
        """
        first = self._first
        if first is None or not _is_same(first, chunk):
            self._first = first = chunk
            self._image.clear()
            self.position = chunk.position
        if chunk.offset != len(self._image) or not chunk.chunk:
            self.forget()
            return False
        self._image += chunk.chunk
        if len(self._image) < first.total:
            return True
        if len(self._image) == first.total and image_digest(bytes(self._image)) == first.digest:
            return True
        self.forget()
        return False

    def snapshot(self) -> Snapshot | None:
        """Return the snapshot as soon as it is complete, and ``None`` before."""
        first = self._first
        if first is None or len(self._image) < first.total:
            return None
        return Snapshot(first.position, first.log_digest, first.membership, bytes(self._image))

    def forget(self) -> None:
        if self._source is None and self._first is None:
            return
        self._source = self._first = None
        self._image = bytearray()
        self.position = ORIGIN


def _is_same(one: SnapshotChunk, other: SnapshotChunk) -> bool:
    return (one.position, one.log_digest, one.total, one.digest) == (
        other.position,
        other.log_digest,
        other.total,
        other.digest,
    )


@dataclass(frozen=True, slots=True)
class _Serving:
    snapshot: Snapshot
    digest: int
    until: Nanos


class SnapshotSource:
    """The sending end of snapshot transfers: it serves chunks to the nodes that pull them.

    A transfer continues with the snapshot that it began with, even if we take a newer one. We
    forget the transfer if the puller is silent for twice the longest election timeout.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self.serving: dict[NodeId, _Serving] = {}

    def chunk_for(self, puller: NodeId, asked: PullSnapshot) -> SnapshotChunk | None:
        """Return the chunk that ``puller`` asks for, or ``None`` if there is no snapshot."""
        serving = self.serving.get(puller)
        if serving is None or serving.snapshot.position != asked.position:
            snapshot = self._state.snapshot
            if snapshot is None:
                return None
            serving = _Serving(snapshot, image_digest(snapshot.image), self._state.now)
        snapshot = serving.snapshot
        until = Nanos(self._state.now + 2 * self._state.config.election_timeout_max_ns)
        self.serving[puller] = _Serving(snapshot, serving.digest, until)
        offset = asked.offset if asked.position == snapshot.position else 0
        return SnapshotChunk(
            position=snapshot.position,
            log_digest=snapshot.log_digest,
            membership=snapshot.membership,
            total=len(snapshot.image),
            digest=serving.digest,
            offset=offset,
            chunk=snapshot.image[offset : offset + max(1, asked.bytes_max)],
        )

    def tick(self) -> None:
        """Forget the transfers whose pullers have been silent for too long."""
        for puller, serving in tuple(self.serving.items()):
            if self._state.now >= serving.until:
                del self.serving[puller]
