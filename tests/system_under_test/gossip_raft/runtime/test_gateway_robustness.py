"""The gateway answers truthfully, even if a client, a node or the gateway itself fails."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import httpx
import pytest
import pytest_asyncio

from hearsay.system_under_test.gossip_raft.core.raw_log import RETENTION
from hearsay.system_under_test.gossip_raft.core.types import (
    Raw,
)
from hearsay.system_under_test.gossip_raft.runtime.cluster import GatewayProcess
from hearsay.system_under_test.gossip_raft.runtime.gateway.gateway import BODY_BYTES_MAX
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.processes import TIMEOUT_S
from tests.system_under_test.gossip_raft.runtime.gateway.test_gateway import unexpected
from tests.system_under_test.gossip_raft.runtime.live import LiveCluster, live_cluster

pytestmark = pytest.mark.deep

Served = tuple[LiveCluster, httpx.AsyncClient]


@asynccontextmanager
async def gateway_of(
    cluster: LiveCluster, tmp_path: Path, *, timeout_s: float = 3
) -> AsyncIterator[httpx.AsyncClient]:
    port = ReservedPort()
    file = cluster.configuration(port.address)
    gateway = GatewayProcess(file, tmp_path / "gateway.log", unexpected, timeout_s=timeout_s)
    try:
        address = await gateway.start()
        async with httpx.AsyncClient(base_url=f"http://{address}", timeout=30) as http:
            yield http
    finally:
        await gateway.stop()
        port.close()


async def put(http: httpx.AsyncClient) -> httpx.Response:
    return await http.post("/put_all", json=[{}])


async def put_until_done(http: httpx.AsyncClient) -> None:
    async with asyncio.timeout(TIMEOUT_S):
        while (answer := await put(http)).status_code != 200:
            assert answer.status_code in {503, 504}, answer.text


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lone(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Served]:
    """Start one node and its gateway, shared by all tests that do not stop or damage them."""
    path = tmp_path_factory.mktemp("lone")
    async with live_cluster(path, size=1) as cluster, gateway_of(cluster, path) as http:
        yield cluster, http


@pytest.mark.live
@pytest.mark.asyncio(loop_scope="module")
async def test_a_wrong_request_is_refused_and_a_large_one_is_not_even_read(lone: Served) -> None:
    _, http = lone
    for head, sent in (
        (f"Content-Length: {10**15}", b""),
        ("Transfer-Encoding: chunked", b"%x\r\n" % 10**9 + b" " * (BODY_BYTES_MAX + 1)),
    ):
        reader, writer = await asyncio.open_connection(http.base_url.host, http.base_url.port)
        writer.write(f"POST /put_all HTTP/1.1\r\nHost: localhost\r\n{head}\r\n\r\n".encode() + sent)
        async with asyncio.timeout(20):
            assert b"413" in await reader.readline()
        writer.close()
    assert (await http.post("/put_all", content=b"x" * (BODY_BYTES_MAX + 1))).status_code == 413
    for body, problem in ((b'[{"a": "\xff"}]', "not JSON"), (b'{"a": 1}', "list of objects")):
        answer = await http.post("/put_all", content=body)
        assert answer.status_code == 400
        assert problem in answer.json()["error"]
    assert (await http.post("/put_all", json=[])).json() == {"entries": 0}
    assert (await http.get("/put_all")).status_code == 405
    assert (await http.get("/elsewhere")).status_code == 404
    answer = await http.post("/put_all", json=[{"after": "all that"}])
    assert answer.status_code == 200, answer.text


@pytest.mark.live
@pytest.mark.asyncio(loop_scope="module")
async def test_writes_of_other_clients_do_not_break_the_log(lone: Served) -> None:
    cluster, http = lone
    await cluster.write(Raw("no json"), Raw('{"a":1}'))
    assert (await http.get("/log")).json()[-2:] == ["no json", {"a": 1}]


@pytest.mark.live
@pytest.mark.asyncio(loop_scope="module")
async def test_a_gateway_that_cannot_start_says_why(lone: Served, tmp_path: Path) -> None:
    cluster, http = lone
    taken = http.base_url.netloc.decode()
    file = cluster.configuration(taken)
    second = GatewayProcess(file, tmp_path / "second.log", unexpected)
    with pytest.raises(ProcessFailed, match=rf"exit code 4.*gateway: .*{taken}"):
        await second.start()
    file.write_text('{"cluster": "test", "nodes": {"n0": {"address": "127.0.0.1:1"}}}')
    with pytest.raises(ProcessFailed, match=r"exit code 2.*: gateway: is missing"):
        await second.start()


@pytest.mark.live
async def test_a_slow_commit_is_504(tmp_path: Path) -> None:
    async with (
        live_cluster(tmp_path) as cluster,
        gateway_of(cluster, tmp_path, timeout_s=1) as http,
    ):
        # Send the requests concurrently, so that the gateway connects to every node.
        await asyncio.gather(*(http.get(f"/kv/{node}") for node in cluster.addresses))
        await put_until_done(http)
        leader = await cluster.leader()
        followers = [process for node, process in cluster.processes.nodes.items() if node != leader]
        for process in followers:
            await process.pause()
        answer = await put(http)
        assert answer.status_code == 504
        assert "outcome unknown" in answer.json()["error"]
        for process in followers:
            process.resume()
        await put_until_done(http)


@pytest.mark.live
async def test_without_a_majority_nothing_is_executed_and_503_says_so(tmp_path: Path) -> None:
    async with (
        live_cluster(tmp_path) as cluster,
        gateway_of(cluster, tmp_path, timeout_s=1) as http,
    ):
        await put_until_done(http)
        leader = await cluster.leader()
        for node in (leader, *(n for n in cluster.addresses if n != leader))[:2]:
            await cluster.processes.nodes[node].kill()
        # While the survivor trusts its old leader, it forwards requests, whose fate is unknown.
        async with asyncio.timeout(TIMEOUT_S):
            while (answer := await put(http)).status_code == 504:
                pass
        assert answer.status_code == 503, answer.text
        assert answer.headers["Retry-After"] == "1"
        assert "not executed" in answer.json()["error"]
        await cluster.processes.nodes[leader].start()
        await put_until_done(http)


@pytest.mark.live
async def test_the_log_is_a_window_that_survives_restarts_and_says_what_is_gone(
    tmp_path: Path,
) -> None:
    compacting = {"snapshot_entries_max": 2, "log_keep": 0}
    async with (
        live_cluster(tmp_path, size=1, timing=compacting) as cluster,
        gateway_of(cluster, tmp_path) as http,
    ):
        third = RETENTION.commands_max * 6 // 10
        for start in (0, third, 2 * third):
            numbers = [{"n": number} for number in range(start, start + third)]
            answer = await http.post("/put_all", json=numbers)
            assert answer.status_code == 200, answer.text
        kept = [{"n": number} for number in range(2 * third, 3 * third)]
        for _ in range(2):
            whole = await http.get("/log")
            assert (whole.headers["Log-First"], whole.json()) == (str(2 * third), kept)
            rest = await http.get(f"/log?from={3 * third - 1}")
            assert rest.json() == kept[-1:]
            gone = await http.get("/log?from=0")
            assert (gone.status_code, gone.json()["first"]) == (410, 2 * third)
            (node,) = cluster.processes.nodes.values()
            await node.kill()
            await node.start()
            await cluster.leader()
