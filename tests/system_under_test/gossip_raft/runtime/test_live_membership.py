"""Live nodes join, leave and hand over while clients write, and no acknowledged write is lost."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from hearsay.base.names import NodeId
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Execute
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    RemoveServer,
    Results,
    TransferLeadership,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import Append, ClientId, Put
from hearsay.system_under_test.gossip_raft.runtime.cluster import NodeProcess, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.errors import NotConnected
from hearsay.system_under_test.gossip_raft.runtime.wire.admin_client import AdminClient
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.system_under_test.gossip_raft.runtime.live import (
    TIMEOUT,
    TIMING,
    LiveCluster,
    live_cluster,
)

pytestmark = [pytest.mark.live, pytest.mark.deep]

N3 = NodeId("n3")
TIME_S = 30.0


@asynccontextmanager
async def fourth(cluster: LiveCluster) -> AsyncIterator[NodeProcess]:
    """Start n3, which knows the other nodes, but is not a member yet."""
    port = ReservedPort()
    spec = NodeSpec(
        id=N3,
        address=port.address,
        peers=dict(cluster.addresses),
        directory=cluster.directory / N3,
        timing=TIMING,
        members=tuple(cluster.addresses),
    )
    node = NodeProcess("test", spec, cluster.deaths.put_nowait)
    try:
        await node.start()
        yield node
    finally:
        await node.terminate()
        port.close()


class Writer:
    """A client that appends "NAME.0", "NAME.1" and so on to the key "log", until it is stopped."""

    def __init__(self, name: str, cluster: LiveCluster, fourth: str) -> None:
        self.acknowledged: list[str] = []
        self.progress = asyncio.Event()
        self._stopping = False
        addresses = {**cluster.addresses, N3: fourth}
        connections = Connections(addresses, "test")
        self._client = GrpcClient(ClientId(name), connections, NodeId("n0"), TIMEOUT)
        self._name = name
        self._task = asyncio.get_running_loop().create_task(self._run())

    async def stop(self) -> None:
        self._stopping = True
        await self._task
        await self._client.close()

    async def _run(self) -> None:
        for number in itertools.count():
            if self._stopping:
                return
            element = f"{self._name}.{number}"
            ending = await self._client.call(Execute((Append("log", element),)))
            assert isinstance(ending, CallAnswered), ending
            self.acknowledged.append(element)
            self.progress.set()


async def progress(writers: Iterable[Writer]) -> None:
    """Wait until one more write of each writer is acknowledged."""
    async with asyncio.timeout(TIME_S):
        for writer in writers:
            writer.progress.clear()
        for writer in writers:
            await writer.progress.wait()


async def test_nodes_join_leave_and_hand_over_under_load(tmp_path: Path) -> None:
    async with live_cluster(tmp_path) as cluster, fourth(cluster) as n3:
        await cluster.write(Put("x", 1))
        address = (await n3.start()).address
        writers = [Writer(f"w{number}", cluster, address) for number in range(4)]
        async with AdminClient(cluster.addresses, "test") as admin:
            first, _ = await admin.wait_for_leader()
            await progress(writers)
            assert isinstance(await admin.request(AddServer(N3, address), TIME_S), Results)
            async with asyncio.timeout(TIME_S):
                while N3 not in (await admin.wait_for_leader())[1].membership.voters:
                    await progress(writers)
            await cluster.write(Put("x", 1))  # The status shows a change before it is committed.
            again = await admin.request(AddServer(N3, address), TIME_S)
            assert again == Unavailable("n3 is already a member")
            await progress(writers)

            assert isinstance(await admin.request(RemoveServer(first), TIME_S), Results)
            second, status = await admin.wait_for_leader()
            assert second != first
            assert first not in status.membership.members
            await cluster.processes.nodes[first].terminate()
            await progress(writers)

            if second != N3:
                assert isinstance(await admin.request(TransferLeadership(N3), TIME_S), Results)
                second, _ = await admin.wait_for_leader()
                assert second == N3
            await progress(writers)
            # Two of three are left, led by n3, which no configuration file names.
            other = next(n for n in cluster.addresses if n != first)
            await cluster.processes.nodes[other].kill()
            await progress(writers)
            await cluster.processes.nodes[other].start()
            await progress(writers)
        for writer in writers:
            await writer.stop()
        connections = Connections({N3: address}, "test")
        client = GrpcClient(ClientId("last"), connections, N3, TIMEOUT)
        ending = await client.call(Execute((Put("y", 1),)))
        assert isinstance(ending, CallAnswered)
        await client.close()
        assert cluster.deaths.empty()
    verdict = cluster.check(N3)
    assert isinstance(verdict, Valid), verdict


async def test_a_leader_that_is_shut_down_hands_over_first(tmp_path: Path) -> None:
    async with live_cluster(tmp_path) as cluster:
        await cluster.write(Put("x", 1))
        async with AdminClient(cluster.addresses, "test") as admin:
            first, before = await admin.wait_for_leader()
            assert await cluster.processes.nodes[first].terminate() == 0
            second, after = await admin.wait_for_leader()
        assert second != first
        assert after.term == before.term + 1
    events = cluster.trace(second)
    roles = [(event.role, event.term) for event in events if isinstance(event, RoleChanged)]
    # The new leader campaigned because it was asked to, not because it missed a leader.
    assert ("candidate", after.term) in roles
    assert ("pre_candidate", before.term) not in roles


async def test_an_administrator_that_finds_no_leader_has_asked_nothing(tmp_path: Path) -> None:
    async with (
        live_cluster(tmp_path, size=1) as cluster,
        AdminClient({N3: cluster.addresses[NodeId("n0")]}, "test") as admin,
    ):
        with pytest.raises(NotConnected, match="no leader of test was found in time"):
            await admin.request(RemoveServer(N3), 1.0)
