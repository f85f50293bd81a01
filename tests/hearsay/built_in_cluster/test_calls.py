"""A proxy can drop, repeat, delay or fail single calls of the built-in cluster's gRPC code."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import grpc.aio
import pytest

from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import Condition, Lossy, RpcFault, RpcFaultKind
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from hearsay.protos.generated import gossip_raft_pb2 as wire
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import WireMessage
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import GOSSIP_RAFT, Peer, start_server

THERE, BACK = Link(CLIENTS, "n"), Link("n", CLIENTS)
DEADLINE_S = 20.0
SHORT_S = 0.3
HOUR = Nanos(3_600_000_000_000)


class Recorder:
    """A server that answers every request, and a client that calls it through a proxy.

    The test gives each call a name, which travels in the request's field ``envelope.cluster``.
    """

    def __init__(self, layer: ProxyLayer, peer: Peer) -> None:
        self.layer = layer
        self.heard: list[str] = []
        self._peer = peer

    async def serve(self, request: Any) -> WireMessage:
        self.heard.append(f"{type(request).__name__} {request.envelope.cluster}")
        if isinstance(request, wire.HeartbeatRequest):
            return wire.HeartbeatReply(envelope=request.envelope)
        return wire.ClientReply(envelope=request.envelope)

    async def heartbeat(self, name: str, timeout_s: float = DEADLINE_S) -> str:
        """Send a heartbeat.

        Return ``name``, the test's label for the call, if it was answered; else the gRPC error.
        """
        return await self._request(wire.HeartbeatRequest(), name, timeout_s)

    async def status(self, name: str, timeout_s: float = DEADLINE_S) -> str:
        """Send a status request.

        Return ``name``, the test's label for the call, if it was answered; else the gRPC error.
        """
        return await self._request(wire.StatusRequest(), name, timeout_s)

    async def _request(self, request: Any, name: str, timeout_s: float) -> str:
        request.envelope.cluster = name
        try:
            reply: Any = await self._peer.call(request, timeout_s)
        except grpc.aio.AioRpcError as error:
            return error.code().name
        return str(reply.envelope.cluster)

    async def impose(self, condition: Condition, link: Link = THERE) -> None:
        """Impose ``condition`` on ``link``, then wait until our gRPC client is connected."""
        await self.layer.impose([link], condition)
        assert await self._peer.wait_connected(timeout_s=30)


@asynccontextmanager
async def request_for() -> AsyncIterator[Recorder]:
    async with ProxyLayer(["n"], random.Random(3)) as layer:
        host, at = layer.address(CLIENTS, "n")
        peer = Peer(f"{host}:{at}")
        server = Recorder(layer, peer)
        serving, port = await start_server(GOSSIP_RAFT, server.serve, "127.0.0.1:0")
        layer.retarget("n", "127.0.0.1", port)
        yield server
        await peer.channel.close()
        await serving.stop(None)


@pytest.mark.deep
async def test_calls_that_nothing_meets_pass() -> None:
    async with request_for() as server:
        await server.impose(Lossy())
        names = [f"h{number}" for number in range(200)]
        assert await asyncio.gather(*map(server.heartbeat, names)) == names


@pytest.mark.parametrize("how", ["heartbeat", "status"])
async def test_dropped_requests_are_not_heard_and_others_are(how: str) -> None:
    async with request_for() as server:
        method = "HeartbeatRPC" if how == "heartbeat" else "StatusRPC"
        dropped = RpcFault(RpcFaultKind.DROP_REQUEST, methods=(method,))
        await server.impose(dropped)
        request = server.heartbeat if how == "heartbeat" else server.status
        other = server.status if how == "heartbeat" else server.heartbeat
        assert await request("lost", SHORT_S) == "DEADLINE_EXCEEDED"
        assert await other("heard") == "heard"
        assert [heard.partition(" ")[2] for heard in server.heard] == ["heard"]
        assert (
            "dropped 1 request on 1 link" in (await server.layer.lift([THERE], dropped)).description
        )
        assert await request("again") == "again"


async def test_a_call_is_executed_whose_reply_is_dropped() -> None:
    async with request_for() as server:
        await server.impose(RpcFault(RpcFaultKind.DROP_REPLY, methods=("HeartbeatRPC",)))
        assert await server.heartbeat("silent", SHORT_S) == "DEADLINE_EXCEEDED"
        assert server.heard == ["HeartbeatRequest silent"]
        assert await server.status("told") == "told"
        assert "dropped 1 reply on 1 link" in await server.layer.heal()
        assert await server.heartbeat("again") == "again"


async def test_a_repeated_request_is_heard_twice_and_answered_once() -> None:
    async with request_for() as server:
        await server.impose(RpcFault(RpcFaultKind.DUPLICATE))
        assert await server.heartbeat("one") == "one"
        assert await server.heartbeat("two") == "two"
        assert server.heard.count("HeartbeatRequest one") == 2
        assert "repeated 2 requests on 1 link" in await server.layer.heal()
        assert await server.heartbeat("three") == "three"
        assert server.heard.count("HeartbeatRequest three") == 1


async def test_a_held_back_request_comes_when_that_is_lifted() -> None:
    async with request_for() as server:
        late = RpcFault(RpcFaultKind.DELAY, methods=("HeartbeatRPC",), latency_ns=HOUR)
        await server.impose(late)
        waiting = asyncio.ensure_future(server.heartbeat("late"))
        while not server.layer.counts(THERE).requests_delayed:
            assert await server.status("in time") == "in time"
        assert not any("late" in heard for heard in server.heard)
        await server.layer.lift([THERE], late)
        assert await waiting == "late"


async def test_a_request_is_overtaken_by_the_next() -> None:
    async with request_for() as server:
        await server.impose(RpcFault(RpcFaultKind.REORDER, methods=("HeartbeatRPC",)))
        first = asyncio.ensure_future(server.heartbeat("first"))
        while not server.heard:
            await server.status("overtaking")
        assert await first == "first"
        assert server.heard[-1] == "HeartbeatRequest first"
        assert "StatusRequest overtaking" in server.heard


async def test_a_call_fails_with_the_status_that_was_requested() -> None:
    async with request_for() as server:
        await server.impose(RpcFault(RpcFaultKind.FAIL, status=8))
        assert await server.heartbeat("x") == "RESOURCE_EXHAUSTED"
        assert await server.status("y") == "RESOURCE_EXHAUSTED"
        assert server.heard == []
        assert "failed 2 requests on 1 link" in await server.layer.heal()


async def test_loss_loses_replies_on_their_way_back() -> None:
    async with request_for() as server:
        await server.impose(Lossy(loss=1.0), BACK)
        assert await server.heartbeat("x", SHORT_S) == "DEADLINE_EXCEEDED"
        assert server.heard == ["HeartbeatRequest x"]
        assert "dropped 1 reply" in await server.layer.heal()


async def test_loss_holds_replies_up_and_they_come() -> None:
    async with request_for() as server:
        await server.impose(Lossy(straggling=1.0), BACK)
        names = [f"h{number}" for number in range(20)]
        assert await asyncio.gather(*map(server.heartbeat, names)) == names
        assert server.layer.counts(BACK).replies_delayed == 20
