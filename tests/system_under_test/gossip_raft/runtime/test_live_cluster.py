from __future__ import annotations

import asyncio
import os
import resource
import signal
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.histories.cluster.trace import Booted, NodeEvent, Stopped
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallRefused,
    CallTimedOut,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.types import Cas, ClientId, Put
from hearsay.system_under_test.gossip_raft.runtime.cluster import NodeProcess, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import DataDirectory
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.system_under_test.gossip_raft.runtime.live import live_cluster
from tests.system_under_test.gossip_raft.runtime.wire.test_client import counting_connections

pytestmark = [pytest.mark.live, pytest.mark.deep]


def state(pid: int) -> str:
    """Return the state letter of the process, as in proc(5)."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


async def test_a_cluster_keeps_what_it_acknowledged_when_its_leader_is_killed(
    tmp_path: Path,
) -> None:
    async with live_cluster(tmp_path) as cluster:
        await cluster.write(Put("x", 1))
        assert await cluster.read("x", "absent", contact="n1") == (1, None)

        first = await cluster.leader()
        killed = cluster.processes.nodes[first]
        await killed.kill()
        assert not killed.running
        results = await cluster.write(Cas("x", 1, 2), Put("y", "z"), contact=first)
        assert len(results.results) == 2
        assert await cluster.read("x", "y", contact=first) == (2, "z")
        assert await cluster.leader() != first

        started = await killed.start()
        assert started.incarnation == 2
        assert started.address == cluster.addresses[first]
        assert await killed.start() == started
        assert await cluster.read("x", contact=first) == (2,)
        assert cluster.deaths.empty()
    booted = [event for event in cluster.trace(first) if isinstance(event, Booted)]
    assert [event.incarnation for event in booted] == [1, 2]
    for node in cluster.addresses:
        last = cluster.trace(node)[-1]
        assert isinstance(last, Stopped)
        assert last.reason == "shut down"


async def test_a_paused_leader_is_replaced_and_comes_back(tmp_path: Path) -> None:
    async with live_cluster(tmp_path) as cluster:
        await cluster.write(Put("x", 1))
        leader = await cluster.leader()
        pid = (await cluster.processes.nodes[leader].start()).pid
        for value in (2, 3):
            await cluster.processes.nodes[leader].pause()
            assert state(pid) == "T"
            await cluster.write(Put("x", value), contact="n1" if leader == "n0" else "n0")
            cluster.processes.nodes[leader].resume()
            assert await cluster.read("x", contact=leader) == (value,)
            leader = await cluster.leader()
            pid = (await cluster.processes.nodes[leader].start()).pid
        # Stopping the cluster must also end a paused process.
        await cluster.processes.nodes[leader].pause()
    assert not any(node.running for node in cluster.processes.nodes.values())


async def test_clients_account_for_their_connections(tmp_path: Path) -> None:
    async with live_cluster(tmp_path, size=1) as cluster:
        with counting_connections() as (opened, closed):
            await cluster.write(Put("x", 1))
        assert (opened.call_count, closed.call_count) == (1, 1)


async def test_dead_and_silent_clusters_leave_different_outcomes(tmp_path: Path) -> None:
    impatient = SessionTimeouts(attempt=Nanos(300_000_000), operation=Nanos(1_000_000_000))
    async with live_cluster(tmp_path) as cluster:
        await cluster.write(Put("x", 1))
        for process in cluster.processes.nodes.values():
            await process.pause()
        client = cluster.client(timeouts=impatient)
        # The call may time out, because the request can reach even a paused process's socket.
        assert isinstance(await client.call(Execute((Put("x", 2),))), CallTimedOut | CallRefused)
        await client.close()
        for process in cluster.processes.nodes.values():
            await process.kill()
        client = cluster.client(timeouts=impatient)
        assert isinstance(await client.call(Execute((Put("x", 3),))), CallRefused)
        assert not client.dead
        await client.close()


async def test_an_unexpected_death_is_reported_with_status_and_log(tmp_path: Path) -> None:
    async with live_cluster(tmp_path, size=1) as cluster:
        pid = (await cluster.processes.nodes[NodeId("n0")].start()).pid
        os.kill(pid, signal.SIGKILL)
        async with asyncio.timeout(10):
            death = await cluster.deaths.get()
        assert death.status == -signal.SIGKILL
        assert "n0 was killed by SIGKILL" in str(death)
        assert '"message":"started"' in str(death)


def lone(directory: Path, address: str, **changes: Any) -> NodeProcess:
    spec = NodeSpec(id=NodeId("n0"), address=address, peers={}, directory=directory)
    return NodeProcess("test", replace(spec, **changes), lambda death: pytest.fail(str(death)))


async def test_a_node_that_cannot_start_says_why(tmp_path: Path) -> None:
    port = ReservedPort()
    first = lone(tmp_path / "first", port.address)
    await first.start()
    # The test holds this directory, since a running node would go on writing to the same log.
    with (
        closing(DataDirectory(tmp_path / "held")),
        pytest.raises(ProcessFailed, match=r"exit code 4.*another process uses .*held"),
    ):
        await lone(tmp_path / "held", "127.0.0.1:0").start()
    with pytest.raises(ProcessFailed, match=rf"exit code 4.*listen on {port.address}"):
        await lone(tmp_path / "second", port.address).start()
    with pytest.raises(ProcessFailed, match=r"exit code 2.*timing: .*fanout"):
        await lone(tmp_path / "third", "127.0.0.1:0", timing={"fanout": 0}).start()
    with pytest.raises(ProcessFailed, match=r"exit code 2.*--bug: invalid choice: 'none'"):
        await lone(tmp_path / "fourth", "127.0.0.1:0", bug="none").start()
    assert await first.terminate() == 0
    port.close()

    wal = tmp_path / "first" / "wal.log"
    damaged = bytearray(wal.read_bytes())
    damaged[12] ^= 1
    wal.write_bytes(damaged)
    with pytest.raises(ProcessFailed, match=r"exit code 4.*wal.log: offset 0: .*damaged"):
        await first.start()


async def test_a_bug_of_the_zoo_runs_live(tmp_path: Path) -> None:
    node = lone(tmp_path / "n0", "127.0.0.1:0", bug="forgets-vote")
    for incarnation in (1, 2):
        assert (await node.start()).incarnation == incarnation
        client = GrpcClient(
            ClientId(f"c{incarnation}"),
            Connections({NodeId("n0"): (await node.start()).address}, "test"),
            NodeId("n0"),
        )
        assert isinstance(await client.call(Execute((Put("x", incarnation),))), CallAnswered)
        await client.close()
        await node.kill()
    lines = (tmp_path / "n0" / "trace.jsonl").read_bytes().splitlines()
    events = [msgspec.json.decode(line, type=NodeEvent) for line in lines]
    # The correct node would remember the vote of its first life.
    assert [event.term for event in events if isinstance(event, Booted)] == [0, 0]


async def test_a_node_whose_disk_fails_stops_and_acknowledges_nothing(tmp_path: Path) -> None:
    async with live_cluster(tmp_path, size=1) as cluster:
        for value in range(30):
            await cluster.write(Put("x", value))
        pid = (await cluster.processes.nodes[NodeId("n0")].start()).pid
        # Limit the process's files to the current size of its trace, so the next trace write fails.
        size = (tmp_path / "n0" / "trace.jsonl").stat().st_size
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (size, size))
        client = cluster.client(timeouts=SessionTimeouts(operation=Nanos(2_000_000_000)))
        assert isinstance(await client.call(Execute((Put("x", 30),))), CallTimedOut)
        await client.close()
        async with asyncio.timeout(10):
            death = await cluster.deaths.get()
        assert death.status == 4
        assert any("trace.jsonl: File too large" in line for line in death.last_log_lines)

        await cluster.processes.nodes[NodeId("n0")].start()
        assert await cluster.read("x") in {(29,), (30,)}
