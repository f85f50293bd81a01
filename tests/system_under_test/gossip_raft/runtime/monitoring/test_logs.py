"""Tests of a real node's log for operators."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import pytest

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Execute
from hearsay.system_under_test.gossip_raft.core.types import ClientId, Put
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from tests.system_under_test.gossip_raft.runtime.in_process import NodeInProcess, node_in_process

N0 = NodeId("n0")


async def write(node: NodeInProcess, count: int) -> None:
    client = GrpcClient(ClientId("c"), Connections({N0: node.address}, "test"), N0)
    for number in range(count):
        assert isinstance(await client.call(Execute((Put("x", number),))), CallAnswered)
    await client.close()


async def test_the_log_reports_leadership_and_of_the_end(tmp_path: Path) -> None:
    async with node_in_process(tmp_path / "n0", peer=None) as node:
        await write(node, 1)
        node.server.stop()
    lines = [json.loads(line) for line in (tmp_path / "n0" / "server.log").read_text().splitlines()]
    assert any(line.get("role") == "leader" and line["term"] >= 1 for line in lines)
    assert lines[-1]["message"] == "node ended"
    assert lines[-1]["reason"] == "shut down"


@pytest.mark.deep
async def test_a_damaged_log_is_reported_in_the_log_of_the_server(tmp_path: Path) -> None:
    data = tmp_path / "n0"
    async with node_in_process(data, peer=None) as node:
        await write(node, 3)
    damaged = bytearray((data / "wal.log").read_bytes())
    damaged[len(damaged) // 3] ^= 1
    (data / "wal.log").write_bytes(damaged)
    (tmp_path / "c.json").write_text(
        '{"cluster": "test", "nodes": {"n0": {"address": "127.0.0.1:0"}}}'
    )
    command = [
        sys.executable,
        "-m",
        "hearsay.system_under_test.gossip_raft.runtime",
        "--node",
        "n0",
    ]
    command += ["--configuration", str(tmp_path / "c.json"), "--data", str(data)]
    ended = await asyncio.create_subprocess_exec(*command, stderr=subprocess.DEVNULL)
    async with asyncio.timeout(60):
        assert await ended.wait() == 4
    last = json.loads((data / "server.log").read_text().splitlines()[-1])
    assert last["level"] == "critical"
    assert last["kind"] == "CorruptLog"
    assert "wal.log" in last["message"]
