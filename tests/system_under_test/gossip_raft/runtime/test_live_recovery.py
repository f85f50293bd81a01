"""Live nodes that are far behind, lost their disk, or find it damaged (PROTOCOL rules 11, 12)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.cluster.trace import SnapshotInstalled
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallRefused,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord, Status
from hearsay.system_under_test.gossip_raft.core.types import Append, Put, Raw
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from tests.system_under_test.gossip_raft.runtime.failing_files import small_file_system
from tests.system_under_test.gossip_raft.runtime.live import LiveCluster, live_cluster

pytestmark = [pytest.mark.live, pytest.mark.deep]

SMALL = {"snapshot_entries_max": 20, "log_keep": 5, "snapshot_chunk_bytes": 200}
N2 = NodeId("n2")


async def write(cluster: LiveCluster, first: int, last: int) -> None:
    for number in range(first, last + 1):
        await cluster.write(Append("list", number), Raw(str(number)))


async def until(cluster: LiveCluster, holds: Callable[[dict[NodeId, Status]], bool]) -> None:
    async with asyncio.timeout(30):
        while not holds(await cluster.statuses()):
            await cluster.read("list")  # The read takes a round trip, so time passes.


def converged(statuses: dict[NodeId, Status]) -> bool:
    return len({(s.last, s.commit, s.applied) for s in statuses.values()}) == 1


def record_of(node: NodeId, statuses: dict[NodeId, Status]) -> GossipRecord:
    return next(record for record in statuses[node].records if record.node == node)


def is_recovered(statuses: dict[NodeId, Status]) -> bool:
    return N2 in statuses and not record_of(N2, statuses).recovering


def lose_disk(directory: Path) -> None:
    for path in directory.iterdir():
        if path.name not in {"trace.jsonl", "server.log"}:
            path.unlink()


async def test_a_killed_follower_catches_up_by_a_snapshot_while_writes_go_on(
    tmp_path: Path,
) -> None:
    async with live_cluster(tmp_path, timing=SMALL) as cluster:
        await write(cluster, 1, 5)
        await cluster.processes.nodes[N2].kill()
        await write(cluster, 6, 45)
        async with asyncio.TaskGroup() as group:
            group.create_task(cluster.processes.nodes[N2].start())
            group.create_task(write(cluster, 46, 65))
        await until(cluster, converged)
        assert await cluster.read("list") == (tuple(range(1, 66)),)
    assert any(isinstance(event, SnapshotInstalled) for event in cluster.trace(N2))
    assert isinstance(cluster.check(), Valid)
    for node in cluster.addresses:
        assert len(list((tmp_path / node).glob("snapshot-*"))) == 1


async def test_a_node_without_its_disk_rejoins_and_counts_again(tmp_path: Path) -> None:
    async with live_cluster(tmp_path, timing=SMALL) as cluster:
        await write(cluster, 1, 40)
        node = cluster.processes.nodes[N2]
        await node.kill()
        lose_disk(tmp_path / "n2")
        await node.start(rebuild=True)
        await until(cluster, lambda statuses: converged(statuses) and is_recovered(statuses))
        await cluster.processes.nodes[NodeId("n1")].kill()
        await write(cluster, 41, 45)  # n1 is down, so n0 needs the rebuilt n2 for a majority.
        await cluster.processes.nodes[NodeId("n1")].start()
        await until(cluster, converged)
        assert await cluster.read("list") == (tuple(range(1, 46)),)
    assert isinstance(cluster.check(), Valid)


async def test_a_damaged_log_is_refused_by_name_and_rebuilt_on_demand(tmp_path: Path) -> None:
    async with live_cluster(tmp_path, timing=SMALL) as cluster:
        await write(cluster, 1, 40)
        node = cluster.processes.nodes[N2]
        await node.kill()
        wal = tmp_path / "n2" / "wal.log"
        damaged = bytearray(wal.read_bytes())
        damaged[60] ^= 4
        wal.write_bytes(damaged)
        with pytest.raises(ProcessFailed, match=r"exit code 4(.|\n)*wal\.log: offset \d+"):
            await node.start()
        await node.start(rebuild=True)
        await write(cluster, 41, 60)
        await until(cluster, lambda statuses: converged(statuses) and is_recovered(statuses))
    assert isinstance(cluster.check(), Valid)


@pytest.fixture
def tiny_disk(tmp_path: Path) -> Iterator[Path]:
    """Mount a file system of 8 MiB for the data of n0; skip the test if that is not permitted."""
    directory = tmp_path / "n0"
    directory.mkdir()
    with small_file_system(directory, mebibytes=8):
        yield tmp_path


async def test_a_node_whose_disk_is_full_refuses_writes_and_serves_on(tiny_disk: Path) -> None:
    (tiny_disk / "n0" / "filler").write_bytes(bytes(2**20))
    short = SessionTimeouts(operation=Nanos(1_000_000_000))
    async with live_cluster(tiny_disk, size=1) as cluster:
        await cluster.write(Put("x", 1))
        client = cluster.client("n0", short)
        reason, number = "", 0
        async with asyncio.timeout(60):
            while "the disk is full" not in reason:
                number += 1
                ending = await client.call(Execute((Put("big", f"{number}" * 100_000),)))
                # On a busy machine, a connection may also be refused, or an answer come too late.
                reason = ending.reason if isinstance(ending, CallRefused) else ""
                if client.dead:
                    await client.close()
                    client = cluster.client("n0", short)
        assert await cluster.read("x") == (1,)
        (tiny_disk / "n0" / "filler").unlink()
        await cluster.write(Put("x", 2))
        assert await cluster.read("x") == (2,)
        await client.close()
        assert cluster.deaths.empty()
