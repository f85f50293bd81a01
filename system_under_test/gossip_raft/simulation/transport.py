"""Unary calls with deadlines, as gRPC makes them, over the simulated network."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol, TypeAlias

import grpc
import grpc.aio

from hearsay.base.units import SECOND, US
from hearsay.system_under_test.gossip_raft.core.messages import PEER_REPLIES, REPLIES, Message
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, NoAnswer
from hearsay.system_under_test.gossip_raft.runtime.wire.admin_client import ADMIN_CLIENT_ID
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import RequestHandler
from hearsay.system_under_test.gossip_raft.simulation.loop import SimulatedLoop
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

# These three numbers are guesses.
DIRECT_LATENCY_NS: Final = 100 * US
"""The latency of what no fault can hit: an administrator's messages, and the ends of calls."""

ALWAYS_ENCODED_COUNT: Final = 40
ENCODING_INTERVAL: Final = 11
"""The first ``ALWAYS_ENCODED_COUNT`` messages of a kind are encoded, and then one in this many."""

_CallKey: TypeAlias = tuple[str, int]
"""The caller, and the ID of its request."""


class CallObserver(Protocol):
    """The audits of one caller."""

    def on_encode(self, message: Message, round_trip: Callable[[Message], Message]) -> Message:
        """Return ``message`` as its target gets it; ``round_trip`` encodes and decodes it."""

    def on_call(self, request: Message, address: str, timeout_s: float) -> None: ...

    def on_call_end(self, request: Message, reply: Message | None) -> None: ...


@dataclass(slots=True)
class _Call:
    """A call under way; ``handler_task`` serves it, on ``server_loop``."""

    request: Message
    caller_loop: SimulatedLoop
    reply: asyncio.Future[Message | None]
    handler_task: asyncio.Task[None] | None = None
    server_loop: SimulatedLoop | None = None
    is_answered: bool = False
    deadline_ns: int = 0


class Switchboard:
    """The calls under way in a cluster, and the servers, by the targets that they serve.

    1. A call ends with its reply, at its deadline, or with an error when its connection breaks.
    2. A request is served even if its caller has given up. The handler of a call that ends while it
       is being served is cancelled.
    3. gRPC drops a reply that comes late or twice, but the protocol must tolerate those (PROTOCOL
       rule 14). So a node gets them all the same, except over a throttled link. There a reply must
       fit into its call, or a node whose time-outs are too short would never be found out.
    4. Closing a channel cancels its calls, and their replies never arrive.
    """

    def __init__(self, scheduler: Scheduler, network: SimulatedNetwork) -> None:
        self.network: Final = network
        self.servers: Final[dict[str, SimulatedTransport]] = {}
        network.deadline_of = self._deadline_of
        self._scheduler = scheduler
        self._calls: dict[_CallKey, _Call] = {}
        self._closed_calls: set[_CallKey] = set()
        """The calls whose channels were closed."""

    def begin(self, call: _Call, timeout_s: float) -> None:
        call.deadline_ns = self._scheduler.now + round(timeout_s * SECOND)
        key = _key_of(call.request)
        self._calls[key] = call
        self._closed_calls.discard(key)  # Each administrator counts its requests from the start.

    def end(self, call: _Call) -> None:
        self._calls.pop(_key_of(call.request), None)
        if call.handler_task is not None and call.server_loop is not None and not call.is_answered:
            self._submit(call.server_loop, call.handler_task.cancel)

    def close_call(self, request: Message) -> None:
        """Cancel the call that carries ``request``, because its caller has closed the channel."""
        self._closed_calls.add(_key_of(request))
        if (call := self.call_of(request)) is not None:
            call.reply.cancel()

    def send(self, message: Message) -> None:
        if ADMIN_CLIENT_ID in (message.source, message.target):
            self._scheduler.call_at(self._scheduler.now + DIRECT_LATENCY_NS, self.deliver, message)
        else:
            self.network.send(message)

    def deliver(self, message: Message) -> None:
        """Pass on a message that has crossed the network."""
        server = self.servers.get(message.target)
        if type(message.body) in REPLIES:
            self._deliver_reply(message, server)
        elif server is None:  # The target is down.
            self.fail(message)
        else:
            server.loop.submit(server.serve, message)

    def _deliver_reply(self, reply: Message, receiver: SimulatedTransport | None) -> None:
        key = (reply.target, reply.request)
        if key in self._closed_calls:
            return
        call = self._calls.pop(key, None)
        if call is not None:
            call.caller_loop.submit(_complete, call.reply, reply)
        elif receiver is not None and type(reply.body) in PEER_REPLIES:
            # The call has ended, so the reply is *stray*.  Only nodes get those (guarantee 3).
            receiver.loop.submit(receiver.on_stray_reply, reply)

    def _deadline_of(self, message: Message) -> int | None:
        """Return when the call ends that a node's reply belongs to; ``None`` for other messages."""
        if type(message.body) not in PEER_REPLIES:
            return None
        call = self._calls.get((message.target, message.request))
        return 0 if call is None else call.deadline_ns

    def call_of(self, request: Message) -> _Call | None:
        return self._calls.get(_key_of(request))

    def fail(self, request: Message, code: grpc.StatusCode = grpc.StatusCode.UNAVAILABLE) -> None:
        """End the call that carries ``request`` with an error, if it is still under way."""
        if (call := self.call_of(request)) is not None:
            self._submit(call.caller_loop, lambda: _fail(call.reply, code))

    def confirm(self, request: Message) -> None:
        """End the call that carries ``request`` with a reply that has no content.

        Only ``AckEntries`` has such a reply, and it bypasses the faulty network.
        """
        if (call := self.call_of(request)) is not None:
            self._submit(call.caller_loop, lambda: _complete(call.reply, None))

    def unanswered(self, target: str) -> list[Message]:
        """Return the requests to ``target`` whose callers wait for a reply that has not left."""
        calls = self._calls.values()
        return [
            call.request for call in calls if call.request.target == target and not call.is_answered
        ]

    def _submit(self, loop: SimulatedLoop, callback: Callable[[], object]) -> None:
        self._scheduler.call_at(self._scheduler.now + DIRECT_LATENCY_NS, loop.submit, callback)


class SimulatedTransport:
    """Implements ``Transport`` for one node, client or gateway, and is its codec and server, too.

    It carries ``Message`` objects. ``round_trip`` first converts each to bytes and back.
    ``survives_send`` is a crash point before each message; it returns whether the process lives.
    """

    def __init__(
        self,
        name: str,
        *,
        switchboard: Switchboard,
        loop: SimulatedLoop,
        observer: CallObserver,
        round_trip: Callable[[Message], Message],
        survives_send: Callable[[], bool] = lambda: True,
        on_stray_reply: Callable[[Message], None] = lambda _: None,
    ) -> None:
        self.loop: Final = loop
        self.on_stray_reply: Final = on_stray_reply
        self._name = name
        self._switchboard = switchboard
        self._observer = observer
        self._round_trip = round_trip
        self._survives_send = survives_send
        self._handler: RequestHandler | None = None
        self._serving: set[asyncio.Task[None]] = set()

    def codec(self, cluster: str) -> SimulatedTransport:
        del cluster
        return self

    def connect(self, address: str) -> _Channel:
        return _Channel(self, self._switchboard, address)

    async def listen(
        self, service: str, serve: RequestHandler, address: str
    ) -> tuple[SimulatedTransport, int]:
        del service
        self._handler = serve
        self._switchboard.servers[self._name] = self
        return self, int(address.rpartition(":")[2])

    # --- the codec -----------------------------------------------------------------------

    def encode(self, message: Message) -> Message:
        return self._observer.on_encode(message, self._round_trip)

    def decode(self, message: Message) -> Message:
        return message

    def acknowledgement(self, ack: Message) -> None:
        """Return ``None``, the empty reply to ``AckEntries``, which ``_handle`` then confirms."""
        del ack

    # --- the server ----------------------------------------------------------------------

    def serve(self, request: Message) -> None:
        call = self._switchboard.call_of(request)
        handler = self.loop.create_task(self._handle(request, call))
        self._serving.add(handler)
        handler.add_done_callback(self._serving.discard)
        if call is not None:
            call.handler_task, call.server_loop = handler, self.loop

    async def stop(self, grace: float | None) -> None:
        """Let the handlers answer. The process ends next, which breaks all its connections."""
        if grace and self._serving:
            await asyncio.wait(self._serving, timeout=grace)

    async def _handle(self, request: Message, call: _Call | None) -> None:
        assert self._handler is not None
        try:
            reply = await self._handler(request)
        except NoAnswer:
            # If the network has repeated the request, the other copy still serves the call.
            if call is not None and call.handler_task is asyncio.current_task():
                self._switchboard.fail(request, grpc.StatusCode.ABORTED)
        except CodecError:
            self._switchboard.fail(request, grpc.StatusCode.INVALID_ARGUMENT)
        except Exception as error:  # noqa: BLE001  A live node would log it, which is an alarm.
            self.loop.call_exception_handler({"exception": error})
        else:
            if self._survives_send():
                if call is not None:
                    call.is_answered = True
                if isinstance(reply, Message):
                    self._switchboard.send(reply)
                else:
                    self._switchboard.confirm(request)

    # --- calls -----------------------------------------------------------------------------

    def reaches(self, address: str) -> bool:
        """Return whether a new connection to ``address`` would be accepted."""
        node, switchboard = node_at(address), self._switchboard
        return node in switchboard.servers and (
            self._name == ADMIN_CLIENT_ID or switchboard.network.try_connect(self._name, node)
        )

    async def call(self, address: str, request: Message, timeout_s: float) -> Message | None:
        call = _Call(request, self.loop, self.loop.create_future())
        deadline = self.loop.call_later(
            timeout_s, _fail, call.reply, grpc.StatusCode.DEADLINE_EXCEEDED
        )
        self._observer.on_call(request, address, timeout_s)
        reply = None
        try:
            if self._survives_send():
                self._switchboard.begin(call, timeout_s)
                self._switchboard.send(request)
            reply = await call.reply
        finally:
            deadline.cancel()
            if self.loop.is_alive:
                self._switchboard.end(call)
                self._observer.on_call_end(request, reply)
        return reply


class _Channel:
    """Implements ``Channel``. Only a connection that is refused is known to be down."""

    def __init__(
        self, transport: SimulatedTransport, switchboard: Switchboard, address: str
    ) -> None:
        self._transport = transport
        self._switchboard = switchboard
        self._address = address
        self._requests: dict[_CallKey, Message] = {}
        """The requests of the calls under way, by their senders and IDs."""

    async def call(self, request: Message, timeout_s: float) -> Message | None:
        key = _key_of(request)
        self._requests[key] = request
        try:
            return await self._transport.call(self._address, request, timeout_s)
        finally:
            self._requests.pop(key, None)

    async def wait_connected(self, timeout_s: float) -> bool:
        del timeout_s
        return self._transport.reaches(self._address)

    async def close(self) -> None:
        for request in self._requests.values():
            self._switchboard.close_call(request)


class RoundTrips:
    """Converts the messages of a cluster to bytes and back, with the real codecs.

    That costs as much as handling a message. So unless ``encodes_all``, most messages of the common
    kinds pass unchanged.
    """

    def __init__(self, cluster: str, *, encodes_all: bool) -> None:
        self._encodes_all = encodes_all
        self._counts: Counter[type] = Counter()
        self._cluster = cluster
        self._codecs: dict[str, Codec] = {}
        """Each sender and target has a codec of its own, since codecs keep caches."""

    def __call__(self, message: Message) -> Message:
        count = self._counts[type(message.body)] = self._counts[type(message.body)] + 1
        is_sampled = count <= ALWAYS_ENCODED_COUNT or count % ENCODING_INTERVAL == 0
        if not (is_sampled or self._encodes_all):
            return message
        encoded = self._codec_of(message.source).encode(message)
        parsed = type(encoded).FromString(encoded.SerializeToString())
        return self._codec_of(message.target).decode(parsed)

    def _codec_of(self, name: str) -> Codec:
        if name not in self._codecs:
            self._codecs[name] = Codec(self._cluster)
        return self._codecs[name]


_FIRST_PORT: Final = 17_000
_PORTS_PER_MOVE: Final = 1_000
_MOVES_MAX: Final = 40


def address_of(node: str, *, moves: int = 0) -> str:
    """Return the address of a simulated node, such as "127.0.0.1:17002" for n2.

    A node that is added again may have moved, as to "127.0.0.1:18002".
    """
    port = _FIRST_PORT + moves % _MOVES_MAX * _PORTS_PER_MOVE + int(node.removeprefix("n"))
    return f"127.0.0.1:{port}"


def node_at(address: str) -> str:
    return f"n{(int(address.rpartition(':')[2]) - _FIRST_PORT) % _PORTS_PER_MOVE}"


def _key_of(request: Message) -> _CallKey:
    return request.source, request.request


def _complete(reply: asyncio.Future[Message | None], message: Message | None) -> None:
    if not reply.done():
        reply.set_result(message)


def _fail(reply: asyncio.Future[Message | None], code: grpc.StatusCode) -> None:
    if not reply.done():
        reply.set_exception(grpc.aio.AioRpcError(code, details="the simulated call failed"))
