from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from typing import Any
from unittest.mock import Mock, patch

import pytest
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallRefused,
    CallTimedOut,
    ClientSession,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    Body,
    Forwarded,
    GetStatus,
    Lost,
    Message,
    NotLeader,
    PutEntries,
    Results,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Executed,
    LogIndex,
    Position,
    Put,
    RequestId,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, NoAnswer, NotConnected
from hearsay.system_under_test.gossip_raft.runtime.wire.client import (
    Connections,
    GrpcClient,
    SessionRunner,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec, WireMessage, WireRequest
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import GOSSIP_RAFT, Peer, start_server
from hearsay.system_under_test.programs.processes.ports import ReservedPort

pytestmark = pytest.mark.deep

N0 = NodeId("n0")
WRITE = Execute((Put("x", 1),))
RESULTS = Results(Position(Term(1), LogIndex(2)), (Executed(),))
REQUEST = Message("c", N0, RequestId(1), Term(0), (), GetStatus())
TIMEOUTS = SessionTimeouts(attempt=Nanos(200_000_000), operation=Nanos(600_000_000))
TIMEOUT = SessionTimeouts(attempt=Nanos(10_000_000_000), operation=Nanos(20_000_000_000))


class FakeNode:
    """A node that answers every request with ``body``.

    If ``body`` is ``None``, it ends the call without a reply. If ``silent`` is true, it leaves the
    call hanging.
    """

    def __init__(self, body: Body | None, *, silent: bool = False) -> None:
        self.body = body
        self.silent = silent
        self.requests: list[Message] = []
        self.got_request = asyncio.Event()
        self.address = ""
        self._codec = Codec("test")

    async def _serve(self, request: WireRequest) -> WireMessage:
        message = self._codec.decode(request)
        self.requests.append(message)
        self.got_request.set()
        if self.silent:
            await asyncio.Event().wait()
        if self.body is None:
            raise NoAnswer("broken off")
        reply = structs.replace(
            message, source=message.target, target=message.source, body=self.body
        )
        return self._codec.encode(reply)

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[FakeNode]:
        server, port = await start_server(GOSSIP_RAFT, self._serve, "127.0.0.1:0")
        self.address = f"127.0.0.1:{port}"
        yield self
        await server.stop(grace=None)


@contextmanager
def counting_connections() -> Iterator[tuple[Mock, Mock]]:
    """Yield spies on the opening and on the closing of connections to nodes."""
    with (
        patch.object(Peer, "__init__", autospec=True, side_effect=Peer.__init__) as opened,
        patch.object(Peer, "close", autospec=True, side_effect=Peer.close) as closed,
    ):
        yield opened, closed


def client_of(address: str, timeouts: SessionTimeouts = TIMEOUTS) -> GrpcClient:
    return GrpcClient(ClientId("c"), Connections({N0: address}, "test"), N0, timeouts)


async def test_an_answer_ends_the_call() -> None:
    async with FakeNode(RESULTS).serving() as node:
        client = client_of(node.address, TIMEOUT)
        for _ in range(2):
            assert await client.call(WRITE) == CallAnswered(RESULTS, N0)
        sessions = [
            m.body.session.sequence for m in node.requests if isinstance(m.body, PutEntries)
        ]
        assert sessions == [1, 2]
        await client.close()


async def test_a_witness_hears_how_every_transmission_ended() -> None:
    heard: list[tuple[Message, int, int, Message | str]] = []

    def witness(*arguments: Any) -> None:
        heard.append(arguments)

    def client_at(address: str, timeouts: SessionTimeouts) -> GrpcClient:
        connections = Connections({N0: address}, "test")
        return GrpcClient(ClientId("c"), connections, N0, timeouts, on_attempt=witness)

    async with FakeNode(RESULTS).serving() as node:
        client = client_at(node.address, TIMEOUT)
        await client.call(WRITE)
        ((requested, sent, ended, came),) = heard
        assert requested.target == N0
        assert 0 < sent <= ended
        assert isinstance(came, Message)
        assert came.body == RESULTS
        await client.close()
    heard.clear()
    async with FakeNode(RESULTS, silent=True).serving() as node:
        client = client_at(node.address, TIMEOUTS)
        assert isinstance(await client.call(WRITE), CallTimedOut)
        await client.close()
    assert heard
    assert {came for *_, came in heard} == {"gave no answer in time"}


async def test_a_closed_port_is_surely_not_reached() -> None:
    port = ReservedPort()
    connections = Connections({N0: port.address}, "test")
    with pytest.raises(NotConnected, match="n0 cannot be reached"):
        await connections.request(REQUEST, 10)
    await connections.close()
    port.close()


async def test_a_link_that_swallows_everything_is_surely_not_reached() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:  # The kernel accepts the connection.
        connections = Connections({N0: f"127.0.0.1:{silent.getsockname()[1]}"}, "test")
        with pytest.raises(NotConnected, match="n0 cannot be reached"):
            await connections.request(REQUEST, 10)
        await connections.close()


async def test_an_operation_that_was_never_sent_is_refused_and_the_client_lives() -> None:
    port = ReservedPort()
    client = client_of(port.address)
    for _ in range(2):
        assert isinstance(await client.call(WRITE), CallRefused)
        assert not client.dead
    await client.close()
    port.close()


async def test_so_shortly_before_its_deadline_an_operation_is_not_sent() -> None:
    async with FakeNode(RESULTS).serving() as node:
        hasty = SessionTimeouts(attempt=Nanos(10_000_000), operation=Nanos(10_000_000))
        client = client_of(node.address, hasty)
        assert isinstance(await client.call(WRITE), CallRefused)
        assert node.requests == []
        await client.close()


async def test_a_call_that_broke_off_is_of_unknown_outcome() -> None:
    async with FakeNode(None).serving() as node:
        client = client_of(node.address)
        assert isinstance(await client.call(WRITE), CallTimedOut)
        assert client.dead
        assert node.requests
        await client.close()


async def test_call_on_a_connection_that_breaks_is_of_unknown_outcome() -> None:
    async with FakeNode(None, silent=True).serving() as node:
        second = Nanos(1_000_000_000)
        client = client_of(node.address, SessionTimeouts(attempt=second, operation=second))
        call = asyncio.get_running_loop().create_task(client.call(WRITE))
        async with asyncio.timeout(10):
            await node.got_request.wait()
    # The node is gone, and nobody knows whether it executed the request before.
    assert isinstance(await call, CallTimedOut)
    assert client.dead
    await client.close()


async def test_an_answer_that_makes_no_sense_is_of_unknown_outcome() -> None:
    async with FakeNode(RESULTS).serving() as node:
        other = GrpcClient(ClientId("c"), Connections({N0: node.address}, "other"), N0, TIMEOUTS)
        # The node fails on a message for another cluster, so the client cannot know the outcome.
        assert isinstance(await other.call(WRITE), CallTimedOut)
        await other.close()


async def test_unencodable_request_is_the_callers_fault() -> None:
    async with FakeNode(RESULTS).serving() as node:
        client = client_of(node.address)
        with pytest.raises(CodecError, match="PutEntries to n0"):
            await client.call(Execute((Put("x", 2**63),)))
        assert node.requests == []
        await client.close()


@pytest.mark.parametrize(
    ("answer", "ending"),
    [
        (RESULTS, CallAnswered),
        (Lost("deposed"), CallTimedOut),
        (NotLeader(None), CallTimedOut),
    ],
)
async def test_an_acknowledgement_answers_a_write(
    answer: Results | Lost | NotLeader, ending: type[object]
) -> None:
    async with FakeNode(Forwarded(NodeId("n1"))).serving() as node:
        connections = Connections({N0: node.address}, "test")
        timeouts = TIMEOUT if ending is CallAnswered else TIMEOUTS
        session = ClientSession(ClientId("c"), (N0,), N0, timeouts)
        runner = SessionRunner(session, connections, timeouts, acknowledge_to="127.0.0.1:1")
        loop = asyncio.get_running_loop()
        arrival = loop.create_task(node.got_request.wait())
        async with asyncio.timeout(30):
            # On a slow machine, a call may time out before its request has reached the node.
            while True:
                call = loop.create_task(runner.call(WRITE))
                await asyncio.wait((call, arrival), return_when=asyncio.FIRST_COMPLETED)
                if arrival.done():
                    break
        requested = node.requests[0].body
        assert isinstance(requested, PutEntries)
        assert requested.acknowledge_to == "127.0.0.1:1"

        stale = replace(requested.session, sequence=99)
        runner.on_ack(AckEntries(stale, RESULTS), "n1")
        runner.on_ack(AckEntries(requested.session, answer), "n2")
        assert isinstance(outcome := await call, ending)
        assert not isinstance(outcome, CallAnswered) or outcome.node == "n2"
        runner.on_ack(AckEntries(requested.session, answer), "n2")
        await connections.close()
