"""Snapshots are transferred chunk by chunk."""

from __future__ import annotations

import random
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import SnapshotChunk
from hearsay.system_under_test.gossip_raft.core.replication.snapshot_transfer import (
    SnapshotReceiver,
    SnapshotSource,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import (
    DurableState,
    LogIndex,
    Membership,
    Position,
    Snapshot,
    Term,
)

N0, N1 = NodeId("n0"), NodeId("n1")


def snapshot(index: int, image: bytes) -> Snapshot:
    return Snapshot(Position(Term(1), LogIndex(index)), 7 * index, Membership((N0, N1)), image)


def source_with(held: Snapshot, nodes: int = 2) -> tuple[NodeState, SnapshotSource]:
    config = NodeConfig(id=N0, members=tuple(NodeId(f"n{number}") for number in range(nodes)))
    held = replace(held, membership=Membership(config.members))
    durable = DurableState(snapshot=held, base=held.position)
    state = NodeState(config, durable, random.Random(1), Nanos(0), Rules())
    return state, SnapshotSource(state)


def request(source: SnapshotSource, transfer: SnapshotReceiver, bytes_max: int) -> SnapshotChunk:
    chunk = source.chunk_for(N1, transfer.next_pull(bytes_max, Nanos(0)))
    assert chunk is not None
    return chunk


@given(st.binary(min_size=1, max_size=50), st.integers(1, 60), st.randoms())
def test_whatever_is_lost_or_repeated_the_image_comes_whole(
    image: bytes, bytes_max: int, rng: random.Random
) -> None:
    _, source = source_with(snapshot(5, image))
    transfer = SnapshotReceiver()
    transfer.start(N0, Position(Term(1), LogIndex(5)))
    came: list[SnapshotChunk] = []
    while transfer.snapshot() is None:
        chunk = request(source, transfer, bytes_max)
        if came and rng.random() < 0.3:
            late = rng.choice(came)
            assert not transfer.is_next_chunk(late)
        if rng.random() < 0.5:
            assert transfer.is_next_chunk(chunk)
            assert transfer.add(chunk)
            came.append(chunk)
    assert transfer.snapshot() == snapshot(5, image)


def test_a_source_goes_on_with_the_snapshot_it_began_to_serve() -> None:
    state, source = source_with(snapshot(5, b"old image"))
    transfer = SnapshotReceiver()
    assert transfer.add(request(source, transfer, 4))
    state.snapshot = snapshot(9, b"new image")
    source.tick()
    assert transfer.add(request(source, transfer, 40))
    assert transfer.snapshot() == snapshot(5, b"old image")


def test_a_source_keeps_that_snapshot_while_the_puller_tries_all_other_nodes() -> None:
    state, source = source_with(snapshot(5, b"old image"), nodes=9)
    transfer = SnapshotReceiver()
    assert transfer.add(request(source, transfer, 4))

    state.snapshot = snapshot(9, b"new image")
    state.now = Nanos(7 * 3 * SECOND)
    source.tick()
    assert request(source, transfer, 40).chunk == b"image"


def test_a_source_that_forgot_it_serves_the_newer_one_from_its_beginning() -> None:
    state, source = source_with(snapshot(5, b"old image"))
    transfer = SnapshotReceiver()
    assert transfer.add(request(source, transfer, 4))
    state.snapshot = snapshot(9, b"new image")
    state.now = Nanos(10**12)
    source.tick()
    chunk = request(source, transfer, 4)
    assert (chunk.position.index, chunk.offset) == (9, 0)
    assert transfer.add(chunk)
    assert transfer.add(request(source, transfer, 40))
    assert transfer.snapshot() == snapshot(9, b"new image")


def test_a_transfer_goes_on_where_it_was_after_another_source_was_tried() -> None:
    _, first = source_with(snapshot(5, b"old image"))
    _, second = source_with(snapshot(9, b"new image"))
    transfer = SnapshotReceiver()
    for name, source in ((N0, first), (NodeId("n2"), second), (N0, first)):
        transfer.start(name, Position(Term(1), LogIndex(5)))
        assert transfer.add(request(source, transfer, 5))
    assert transfer.snapshot() == snapshot(5, b"old image")


def test_an_image_with_another_digest_is_never_handed_out() -> None:
    _, source = source_with(snapshot(5, b"image"))
    transfer = SnapshotReceiver()
    chunk = request(source, transfer, 40)
    assert not transfer.add(structs.replace(chunk, chunk=b"imagE"))
    assert transfer.snapshot() is None
    assert transfer.add(request(source, transfer, 40))
    assert transfer.snapshot() is not None


def test_chunks_that_make_no_sense_end_the_transfer() -> None:
    _, source = source_with(snapshot(5, b"image"))
    transfer = SnapshotReceiver()
    chunk = request(source, transfer, 2)
    assert not transfer.add(structs.replace(chunk, offset=1))
    assert not transfer.add(structs.replace(chunk, chunk=b""))
    assert not transfer.add(structs.replace(chunk, chunk=b"imagery"))
    assert transfer.next_pull(2, Nanos(0)).offset == 0
