from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Mapping
from typing import Any

import grpc
import grpc.aio
import pytest
import pytest_asyncio
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import Cut
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from hearsay.protos.generated.gossip_raft_pb2 import AckEntriesReply
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    AddServer,
    Body,
    Heartbeat,
    HeartbeatReply,
    Message,
    NotLeader,
    PullEntries,
    PutEntries,
    UpdatePosition,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    ClientId,
    Raw,
    RequestId,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, PortInUse
from hearsay.system_under_test.gossip_raft.runtime.limits import Limits
from hearsay.system_under_test.gossip_raft.runtime.wire import rpc
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import (
    MESSAGE_BYTES_MAX,
    Codec,
    WireRequest,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.network import GrpcNetwork
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import (
    GATEWAY,
    GOSSIP_RAFT,
    Peer,
    start_server,
)

pytestmark = pytest.mark.deep

TIMEOUT = Nanos(3_000_000_000)
"""A time-out that outlasts any stall of a busy machine. Only tests of deadlines wait it out."""


def message(body: Body, request: int = 1, source: str = "n0", target: str = "n1") -> Message:
    return Message(source, target, RequestId(request), Term(1), (), body)


class Waiting(dict[tuple[str, RequestId], Any]):
    """A dict of requests that await a reply; it puts each deleted key in a queue for the test."""

    def __init__(self) -> None:
        super().__init__()
        self.forgotten: asyncio.Queue[tuple[str, RequestId]] = asyncio.Queue()

    def __delitem__(self, key: tuple[str, RequestId]) -> None:
        super().__delitem__(key)
        self.forgotten.put_nowait(key)


class End:
    """One node's gRPC endpoint, with a queue of the messages that have arrived there."""

    def __init__(self, node: str, peers: Mapping[NodeId, str], cluster: str = "test") -> None:
        self.network = GrpcNetwork(NodeId(node), peers, cluster, TIMEOUT)
        self.received: asyncio.Queue[Message] = asyncio.Queue()
        self.network.set_receiver(self.received.put_nowait)
        self.waiting = self.network._waiting = Waiting()

    async def listen(self) -> str:
        return f"127.0.0.1:{await self.network.listen('127.0.0.1:0')}"

    async def next(self) -> Message:
        async with asyncio.timeout(10):
            return await self.received.get()

    async def forgets(self) -> tuple[str, RequestId]:
        """Wait until this node drops a pending request; return the request's (sender, ID).

        A received request is dropped when it is answered or given up.
        """
        async with asyncio.timeout(10):
            return await self.waiting.forgotten.get()

    async def calls_end(self, return_when: str = asyncio.ALL_COMPLETED) -> None:
        calls = self.network._calls
        if not calls:
            return  # All calls have ended already.
        _, pending = await asyncio.wait(calls, timeout=10, return_when=return_when)
        assert not pending or return_when == asyncio.FIRST_COMPLETED


@pytest_asyncio.fixture
async def ends() -> AsyncIterator[tuple[End, End]]:
    """Start the network endpoints of n0 and n1; only n0 knows the other's address."""
    n1 = End("n1", {})
    n0 = End("n0", {NodeId("n1"): await n1.listen()})
    yield n0, n1
    await n0.network.close()
    await n1.network.close()


async def test_a_reply_comes_back_to_the_one_who_asked(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    for request in (1, 2):
        query = message(Heartbeat(), request)
        n0.network.send(query)
        assert await n1.next() == query
        reply = message(HeartbeatReply(), request, "n1", "n0")
        n1.network.send(reply)
        n1.network.send(reply)  # The repeated reply is ignored.
        assert await n0.next() == reply
    assert n0.received.empty()


async def test_a_node_that_no_configuration_names_is_looked_up(ends: tuple[End, End]) -> None:
    n0, _ = ends
    n2 = End("n2", {})
    addresses = {NodeId("n2"): await n2.listen()}
    n0.network.set_resolver(addresses.get)
    request = message(Heartbeat(), target="n2")
    n0.network.send(request)
    assert await n2.next() == request
    await n2.network.close()


async def test_a_server_elsewhere_is_not_let_in(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    for address in ("10.0.0.1:7000", "127.0.0.1:7000"):
        n0.network.send(message(AddServer(NodeId("n9"), address)))
    assert (await n1.next()).body == AddServer(NodeId("n9"), "127.0.0.1:7000")
    await n0.calls_end()
    assert n1.received.empty()


async def test_replies_may_overtake_each_other(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    for request in (1, 2):
        n0.network.send(message(Heartbeat(), request))
        await n1.next()
    for request in (2, 1):
        n1.network.send(message(HeartbeatReply(), request, "n1", "n0"))
        assert (await n0.next()).request == request


async def test_a_request_without_answer_is_forgotten_at_its_deadline_but_a_pull_may_wait(
    ends: tuple[End, End],
) -> None:
    n0, n1 = ends
    minute = Nanos(60_000_000_000)
    n0.network.send(message(PullEntries(ORIGIN, ORIGIN, 1, minute, timeout=minute), request=1))
    await n1.next()
    n0.network.send(message(Heartbeat(), request=2))
    await n1.next()
    assert await n1.forgets() == ("n0", 2)
    await n0.calls_end(asyncio.FIRST_COMPLETED)
    n1.network.send(message(HeartbeatReply(), 2, "n1", "n0"))
    assert n0.received.empty()
    assert list(n1.waiting) == [("n0", 1)]


async def test_a_caller_that_goes_away_is_forgotten(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    n0.network.send(message(PullEntries(ORIGIN, ORIGIN, 1, Nanos(60_000_000_000))))
    await n1.next()
    await n0.network.close()
    assert await n1.forgets() == ("n0", 1)


async def test_a_repeated_request_takes_the_place_of_the_first(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    pull = message(PullEntries(ORIGIN, ORIGIN, 1, Nanos(60_000_000_000)))
    n0.network.send(pull)
    await n1.next()
    n0.network.send(pull)
    await n1.next()
    await n0.calls_end(asyncio.FIRST_COMPLETED)
    assert len(n0.network._calls) == 1
    assert list(n1.waiting) == [("n0", 1)]


async def test_messages_to_nobody_are_lost_quietly(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    await n1.network.close()
    n0.network.send(message(Heartbeat()))
    n0.network.send(message(Heartbeat(), 2, target="somebody"))
    ack = AckEntries(Session(ClientId("c"), 1), NotLeader(None))
    n0.network.send(message(ack, 3, target="192.0.2.1:80"))
    await n0.calls_end()
    assert n0.received.empty()


async def test_acknowledgements_go_to_the_address_given(ends: tuple[End, End]) -> None:
    acknowledged: asyncio.Queue[Message] = asyncio.Queue()
    codec = Codec("test")

    async def serve(request: WireRequest) -> AckEntriesReply:
        acknowledged.put_nowait(codec.decode(request))
        return codec.acknowledgement(codec.decode(request))

    server, port = await start_server(GATEWAY, serve, "127.0.0.1:0")
    ack = AckEntries(Session(ClientId("c"), 1), NotLeader(NodeId("n1")))
    sent = message(ack, target=f"127.0.0.1:{port}")
    ends[0].network.send(sent)
    async with asyncio.timeout(10):
        assert await acknowledged.get() == sent
    await ends[0].calls_end()
    assert ends[0].received.empty()
    await server.stop(grace=None)


@pytest.mark.parametrize(
    ("cluster", "target", "problem"),
    [("other", "n1", "cluster 'other'"), ("test", "n2", "the message is for n2, but this is n1")],
)
async def test_message_not_meant_for_a_node_does_not_reach_it(
    cluster: str, target: str, problem: str
) -> None:
    n1 = End("n1", {})
    peer = Peer(await n1.listen())
    request = Codec(cluster).encode(message(UpdatePosition(), target=target))
    with pytest.raises(grpc.aio.AioRpcError, match=problem) as caught:
        await peer.call(request, 10)  # type: ignore[arg-type]
    assert caught.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert n1.received.empty()
    await peer.channel.close()
    await n1.network.close()


async def test_calls_to_a_silent_peer_are_bounded(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    most = Limits().calls_in_flight_max
    pull = message(PullEntries(ORIGIN, ORIGIN, 1, Nanos(60_000_000_000)))
    for request in range(most + 7):
        n0.network.send(structs.replace(pull, request=RequestId(request)))
    assert {(await n1.next()).request for _ in range(most)} == set(range(most))
    assert len(n0.network._calls) == most


async def test_after_falling_silent_nothing_enters_or_leaves(ends: tuple[End, End]) -> None:
    n0, n1 = ends
    n1.network.disable()
    n0.network.send(message(Heartbeat()))
    await n0.calls_end()
    assert n1.received.empty()


async def hears(end: End, sender: End, message: Message) -> Message:
    """Send ``message`` from ``sender`` until a message arrives at ``end``; return what arrived.

    One attempt may not be enough, because connecting takes a moment.
    """
    heard = asyncio.ensure_future(end.received.get())
    while not heard.done():
        sender.network.send(message)
        waited_for: list[asyncio.Future[Any]] = [heard, *sender.network._calls]
        await asyncio.wait(waited_for, return_when=asyncio.FIRST_COMPLETED)
    return heard.result()


async def test_a_connection_that_breaks_is_replaced_and_nothing_waits_on_it(
    ends: tuple[End, End],
) -> None:
    n0, n1 = ends
    pull = message(PullEntries(ORIGIN, ORIGIN, 1, Nanos(60_000_000_000)))
    n0.network.send(pull)
    assert await n1.next() == pull
    await n1.network.close()
    await n0.calls_end()
    again = End("n1", {})
    address = n0.network._addresses[NodeId("n1")]
    async with asyncio.timeout(20):
        assert f"127.0.0.1:{await again.network.listen(address)}" == address
        assert (await hears(again, n0, message(Heartbeat(), 2))).request == 2
    await again.network.close()


async def test_nothing_that_was_sent_into_a_cut_link_comes_out_when_it_heals() -> None:
    link = Link("n0", "n1")
    n1 = End("n1", {})
    host, _, port = (await n1.listen()).rpartition(":")
    async with ProxyLayer(["n0", "n1"], random.Random(1)) as proxies:
        proxies.retarget("n1", host, int(port))
        proxy = proxies.address("n0", "n1")
        n0 = End("n0", {NodeId("n1"): f"{proxy[0]}:{proxy[1]}"})
        before, lost, after = (message(Heartbeat(), request) for request in (1, 2, 3))
        n0.network.send(before)
        assert await n1.next() == before
        n1.network.send(message(HeartbeatReply(), 1, "n1", "n0"))
        await n0.next()
        await proxies.impose([link], Cut())
        n0.network.send(lost)
        await n0.calls_end()
        await proxies.heal()
        async with asyncio.timeout(20):
            assert await hears(n1, n0, after) == after
        await n0.network.close()
        await n1.network.close()


async def test_a_busy_port_is_refused() -> None:
    first = End("n0", {})
    address = await first.listen()
    with pytest.raises(PortInUse, match=address):
        await start_server(GOSSIP_RAFT, None, address)  # type: ignore[arg-type]
    await first.network.close()


async def test_a_message_beyond_the_limit_is_refused_with_both_sizes(
    ends: tuple[End, End], monkeypatch: pytest.MonkeyPatch
) -> None:
    n0, n1 = ends
    address = n0.network._addresses[NodeId("n1")]
    large = (Raw("x" * MESSAGE_BYTES_MAX),)
    body = PutEntries(Session(ClientId("c"), 1), large)
    connections = Connections({NodeId("n1"): address}, "test")
    try:
        with pytest.raises(CodecError, match=f"at most {MESSAGE_BYTES_MAX:,} are allowed"):
            await connections.request(message(body), 10.0)
        # A client written by somebody else may still send the oversized message.
        monkeypatch.setattr(rpc, "CHANNEL_OPTIONS", (("grpc.max_send_message_length", -1),))
        stranger = Peer(address)
        encoded = Codec("test").encode(message(PutEntries(body.session, (Raw("x"),))))
        assert isinstance(encoded, WireRequest)
        encoded.envelope.source = large[0].json
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await stranger.call(encoded, 10.0)
        assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert str(MESSAGE_BYTES_MAX) in (refused.value.details() or "")
        await stranger.channel.close()
    finally:
        await connections.close()
    assert n1.received.empty()
