"""The gateway answers truthfully and executes each request only once.

This must hold even if a client, a node or the gateway itself fails.
"""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest
import pytest_asyncio

from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Ending, Execute
from hearsay.system_under_test.gossip_raft.core.log.raw_log import RETENTION
from hearsay.system_under_test.gossip_raft.core.messages import Results
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Command,
    Executed,
    LogIndex,
    Position,
    Raw,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.cluster import GatewayProcess
from hearsay.system_under_test.gossip_raft.runtime.errors import BadRequest, KeyReused
from hearsay.system_under_test.gossip_raft.runtime.gateway import idempotency
from hearsay.system_under_test.gossip_raft.runtime.gateway.gateway import BODY_BYTES_MAX
from hearsay.system_under_test.gossip_raft.runtime.gateway.idempotency import IdempotentRequests
from hearsay.system_under_test.gossip_raft.runtime.wire.certificates import make_certificates
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.system_under_test.processes.ports import ReservedPort
from tests.processes import TIMEOUT_S
from tests.system_under_test.gossip_raft.runtime.gateway.test_gateway import unexpected
from tests.system_under_test.gossip_raft.runtime.live import LiveCluster, live_cluster

NOW = datetime.fromtimestamp(Path(__file__).stat().st_mtime, UTC)
A, B = Execute((Raw('{"a":1}'),)), Execute((Raw('{"b":1}'),))
Served = tuple[LiveCluster, httpx.AsyncClient]


class FakeCluster:
    """A fake cluster for ``IdempotentRequests``; a repeated request gets its first answer again."""

    def __init__(self) -> None:
        self.log: list[tuple[ClientId, Execute]] = []
        self.go_on = asyncio.Event()
        self.go_on.set()
        self.compacted = False

    async def run(self, client: ClientId, request: Execute) -> Ending:
        await self.go_on.wait()
        clients = [c for c, _ in self.log]
        if client not in clients:
            self.log.append((client, request))
            clients.append(client)
        position = Position(Term(1), LogIndex(clients.index(client) + 1))
        return CallAnswered(Results(position, (Executed(()),)))

    async def commands_at(self, position: Position) -> tuple[Command, ...] | None:
        return None if self.compacted else self.log[position.index - 1][1].commands


async def test_requests_with_one_key_under_way_together_share_one_ending() -> None:
    cluster = FakeCluster()
    cluster.go_on.clear()
    requests = IdempotentRequests(cluster.run, cluster.commands_at)
    calls = [asyncio.create_task(requests.execute("k", A)) for _ in range(5)]
    other = asyncio.create_task(requests.execute("k2", A))
    await asyncio.wait(calls, timeout=0)
    calls[0].cancel()  # A client that hangs up does not cancel the request for the others.
    cluster.go_on.set()
    endings = await asyncio.gather(*calls[1:])
    assert len({id(ending) for ending in endings}) == 1
    assert await other not in endings
    assert len(cluster.log) == 2


async def test_a_key_belongs_to_one_body_here_and_for_the_next_gateway() -> None:
    cluster = FakeCluster()
    requests = IdempotentRequests(cluster.run, cluster.commands_at)
    first = await requests.execute("k", A)
    with pytest.raises(KeyReused, match="'k'"):
        await requests.execute("k", B)
    another = IdempotentRequests(cluster.run, cluster.commands_at)
    with pytest.raises(KeyReused):
        await another.execute("k", B)
    assert await another.execute("k", A) == first
    assert len(cluster.log) == 1
    cluster.compacted = True  # The reuse can no longer be noticed, but nothing is executed twice.
    assert await IdempotentRequests(cluster.run, cluster.commands_at).execute("k", B) == first


async def test_keys_are_forgotten_beyond_a_number(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(idempotency, "KEYS_MAX", 2)
    cluster = FakeCluster()
    requests = IdempotentRequests(cluster.run, cluster.commands_at)
    for key in ("k1", "k2", "k3", "k1"):
        await requests.execute(key, A)
    assert list(requests._commands) == ["k3", "k1"]
    assert len(cluster.log) == 3


@pytest.mark.parametrize("key", ["", " ", "ä", "x" * 256, "a\tb"])
async def test_malformed_key_is_a_bad_request(key: str) -> None:
    cluster = FakeCluster()
    with pytest.raises(BadRequest, match="visible ASCII"):
        await IdempotentRequests(cluster.run, cluster.commands_at).execute(key, A)


@asynccontextmanager
async def gateway_of(
    cluster: LiveCluster, tmp_path: Path, *, timeout_s: float = 3
) -> AsyncIterator[tuple[GatewayProcess, httpx.AsyncClient]]:
    port = ReservedPort()
    file = cluster.configuration(port.address)
    gateway = GatewayProcess(file, tmp_path / "gateway.log", unexpected, timeout_s=timeout_s)
    try:
        address = await gateway.start()
        async with httpx.AsyncClient(base_url=f"http://{address}", timeout=30) as http:
            yield gateway, http
    finally:
        await gateway.stop()
        port.close()


async def put(http: httpx.AsyncClient, value: object, key: str) -> httpx.Response:
    return await http.post("/put_all", json=[value], headers={"Idempotency-Key": key})


async def put_until_known(http: httpx.AsyncClient, value: object, key: str) -> int:
    """Put ``value``, retrying until that succeeds; return its log index."""
    async with asyncio.timeout(TIMEOUT_S):
        while True:
            try:
                answer = await put(http, value, key)
            except httpx.TransportError:
                continue
            assert answer.status_code in {200, 503, 504}, answer.text
            if answer.status_code == 200:
                index: int = answer.json()["index"]
                return index


async def written(cluster: LiveCluster, http: httpx.AsyncClient) -> list[object]:
    """Wait for a leader, then read the gateway's ``/log`` until it is not empty; return it."""
    await cluster.leader()
    objects: list[object] = []
    async with asyncio.timeout(TIMEOUT_S):
        while not objects:
            objects = (await http.get("/log")).json()
    return objects


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lone(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Served]:
    """Start one node and its gateway, shared by all tests that do not stop or damage them."""
    path = tmp_path_factory.mktemp("lone")
    async with live_cluster(path, size=1) as cluster, gateway_of(cluster, path) as (_, http):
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
    with pytest.raises(ProcessFailed, match=rf"exit code 4\n  gateway: .*{taken}"):
        await second.start()
    file.write_text('{"cluster": "test", "nodes": {"n0": {"address": "127.0.0.1:1"}}}')
    with pytest.raises(ProcessFailed, match=r"exit code 2\n(.*\n)*.*: gateway: is missing"):
        await second.start()


@pytest.mark.deep
@pytest.mark.live
async def test_one_key_is_appended_once_however_often_and_to_whom_it_comes(tmp_path: Path) -> None:
    async with live_cluster(tmp_path) as cluster, gateway_of(cluster, tmp_path) as (gateway, http):
        first = await put_until_known(http, {"n": 1}, "k")
        answers = await asyncio.gather(*(put(http, {"n": 1}, "k") for _ in range(5)))
        assert {answer.json()["index"] for answer in answers} == {first}
        assert (await put(http, {"n": 2}, "k")).status_code == 422
        assert (await put(http, {"n": 2}, "k k")).status_code == 400

        await gateway.kill()
        with pytest.raises(httpx.TransportError):
            await put(http, {"n": 1}, "k")
        await gateway.start()
        assert await put_until_known(http, {"n": 1}, "k") == first
        assert (await put(http, {"n": 3}, "k")).status_code == 422

        leader = await cluster.leader()
        await cluster.processes.nodes[leader].kill()
        assert await put_until_known(http, {"n": 1}, "k") == first
        await cluster.processes.nodes[leader].start()
        assert await put_until_known(http, {"n": 4}, "k2") > first
        # Control: without an idempotency key, two equal requests are both executed.
        for _ in range(2):
            assert (await http.post("/put_all", json=[{"n": 5}])).status_code == 200
        objects = await written(cluster, http)
        assert objects[:2] == [{"n": 1}, {"n": 4}]


@pytest.mark.deep
@pytest.mark.live
async def test_a_slow_commit_is_504_and_may_be_repeated_with_its_key(tmp_path: Path) -> None:
    async with (
        live_cluster(tmp_path) as cluster,
        gateway_of(cluster, tmp_path, timeout_s=1) as (gateway, http),
    ):
        # Send the requests concurrently, so that the gateway connects to every node.
        await asyncio.gather(*(http.get(f"/kv/{node}") for node in cluster.addresses))
        await put_until_known(http, {"n": 0}, "k0")
        leader = await cluster.leader()
        followers = [process for node, process in cluster.processes.nodes.items() if node != leader]
        for process in followers:
            await process.pause()
        answer = await put(http, {"n": 1}, "k1")
        assert answer.status_code == 504
        assert "outcome unknown" in answer.json()["error"]
        # The gateway dies during the next request, whose fate nobody knows.
        amid = asyncio.create_task(put(http, {"n": 2}, "k2"))
        await asyncio.wait([amid], timeout=0.2)
        await gateway.kill()
        with pytest.raises(httpx.TransportError):
            await amid
        for process in followers:
            process.resume()
        await gateway.start()
        for number in (1, 2):
            await put_until_known(http, {"n": number}, f"k{number}")
        objects = await written(cluster, http)
        assert sorted(json.dumps(o) for o in objects) == [f'{{"n": {n}}}' for n in range(3)]


@pytest.mark.deep
@pytest.mark.live
async def test_without_a_majority_nothing_is_executed_and_503_says_so(tmp_path: Path) -> None:
    async with (
        live_cluster(tmp_path) as cluster,
        gateway_of(cluster, tmp_path, timeout_s=1) as (_, http),
    ):
        await put_until_known(http, {"n": 0}, "k0")
        leader = await cluster.leader()
        for node in (leader, *(n for n in cluster.addresses if n != leader))[:2]:
            await cluster.processes.nodes[node].kill()
        # While the survivor trusts its old leader, it forwards requests, whose fate is unknown.
        answers = [await http.post("/put_all", json=[{}])]
        while answers[-1].status_code == 504 and len(answers) < 10:
            answers.append(await http.post("/put_all", json=[{}]))
        for answer in (answers[-1], await put(http, {"n": 1}, "k1")):
            assert answer.status_code == 503, answer.text
            assert answer.headers["Retry-After"] == "1"
            assert "not executed" in answer.json()["error"]
        await cluster.processes.nodes[leader].start()
        await put_until_known(http, {"n": 1}, "k1")


@pytest.mark.deep
@pytest.mark.live
async def test_with_tls_the_whole_way_needs_certificates(tmp_path: Path) -> None:
    tls = tmp_path / "tls"
    make_certificates(tls, ["n0", "n1", "n2"], NOW)
    async with live_cluster(tmp_path, tls=tls) as cluster, gateway_of(cluster, tmp_path) as (_, h):
        url = f"https://{h.base_url.host}:{h.base_url.port}"
        context = ssl.create_default_context(cafile=tls / "ca.pem")
        async with httpx.AsyncClient(base_url=url, verify=context) as http:
            with pytest.raises(httpx.TransportError):
                await put(http, {}, "k")
        with pytest.raises(httpx.TransportError):
            await put(h, {}, "k")  # Without TLS.
        context.load_cert_chain(tls / "_clients.pem", tls / "_clients.key")
        async with httpx.AsyncClient(base_url=url, verify=context, timeout=30) as http:
            # With more requests than nodes, followers forward some, and the leader acknowledges
            # those over TLS.
            for number in range(4):
                await put_until_known(http, {"n": number}, f"k{number}")
            assert len(await written(cluster, http)) >= 1


@pytest.mark.live
async def test_the_log_is_a_window_that_survives_restarts_and_says_what_is_gone(
    tmp_path: Path,
) -> None:
    compacting = {"snapshot_entries_max": 2, "log_keep": 0}
    async with (
        live_cluster(tmp_path, size=1, timing=compacting) as cluster,
        gateway_of(cluster, tmp_path) as (_, http),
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
