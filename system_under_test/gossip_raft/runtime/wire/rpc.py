"""gRPC plumbing for clients and servers: the table of methods, channels, and their options.

Any client can call any method as a separate RPC. The built-in nodes and clients send frequent calls
over one long-lived stream per connection instead (see ``exchange``).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final, TypeAlias

import grpc
import grpc.aio
from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from hearsay.protos.generated import gossip_raft_pb2 as wire
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, PortInUse
from hearsay.system_under_test.gossip_raft.runtime.wire.calls import Call, Respond, parse_request
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import WireMessage, WireRequest
from hearsay.system_under_test.gossip_raft.runtime.wire.exchange import Answerer, Asker

GOSSIP_RAFT: Final = "GossipRaft"
GATEWAY: Final = "Gateway"

MESSAGE_BYTES_MAX: Final = 16 * 1024 * 1024
"""The size limit of a message in bytes; it exceeds any batch of entries and any valid request.

gRPC refuses larger ones (RESOURCE_EXHAUSTED, with both sizes) before it reads them.
"""
ASKED_BYTES_MAX: Final = 64 * 1024
"""Requests above this size go as separate RPCs, because on the stream they would delay others."""
ASKED_OVER_A_STREAM: Final = frozenset(
    {"HeartbeatRPC", "PullEntriesRPC", "UpdatePositionRPC", "PutEntriesRPC", "ReadRPC"}
)
"""The methods whose calls are frequent and small, and so share one ``ExchangeRPC`` stream."""
_SIZES: Final = (
    ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
)
CHANNEL_OPTIONS: Final = (
    *_SIZES,
    # Each link has its own connection, so that cutting a link cuts nothing else.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
    ("grpc.service_config_disable_resolution", 1),
    # The protocol does its own retries, and client sessions rely on gRPC never retrying.
    ("grpc.enable_retries", 0),
    # Reconnect soon after a partition heals. The minimum is also how long one attempt to
    # connect may hang in a link that drops everything.
    ("grpc.initial_reconnect_backoff_ms", 50),
    ("grpc.min_reconnect_backoff_ms", 1000),
    ("grpc.max_reconnect_backoff_ms", 500),
)
SERVER_OPTIONS: Final = (
    *_SIZES,
    # A second process on the same port must fail, not share it.
    ("grpc.so_reuseport", 0),
)
_UNDECIDED: Final = (grpc.ChannelConnectivity.IDLE, grpc.ChannelConnectivity.CONNECTING)

log = logging.getLogger(__name__)

Serve: TypeAlias = Callable[[Any, Call], None]
"""A request handler: it gets the parsed request, and a ``Call`` that it must eventually answer."""


@dataclass(frozen=True, slots=True)
class Method:
    path: str
    request: type[Any]
    reply: type[Any]

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]


def _methods(service: str) -> tuple[Method, ...]:
    descriptor = wire.DESCRIPTOR.services_by_name[service]
    return tuple(
        Method(
            f"/{descriptor.full_name}/{method.name}",
            GetMessageClass(method.input_type),
            GetMessageClass(method.output_type),
        )
        for method in descriptor.methods
        if not method.client_streaming
    )


EXCHANGE: Final = "ExchangeRPC"
METHODS: Final = {service: _methods(service) for service in (GOSSIP_RAFT, GATEWAY)}
_METHOD_OF: Final = {method.request: method for methods in METHODS.values() for method in methods}


def service_name(service: str) -> str:
    """Return the fully qualified protobuf name of ``service``."""
    name: str = wire.DESCRIPTOR.services_by_name[service].full_name
    return name


class Peer:
    """A gRPC channel to one address."""

    def __init__(self, address: str) -> None:
        channel = grpc.aio.insecure_channel(address, options=CHANNEL_OPTIONS)
        self.channel: Final = channel
        self._open_stream: Any = channel.stream_stream(f"/{service_name(GOSSIP_RAFT)}/{EXCHANGE}")
        self._asker: Asker | None = None
        self._callables: dict[type[Any], Any] = {}

    async def call(self, request: WireRequest, timeout_s: float) -> WireMessage:
        """Send ``request`` and return the reply.

        Raises:
            grpc.aio.AioRpcError: There was no answer, for whatever reason.
        """
        return parse_reply(request, await self.start(request, timeout_s))

    def start(self, request: WireRequest, timeout_s: float) -> asyncio.Future[bytes]:
        """Send ``request``; return a future for the reply's bytes, which ``parse_reply`` reads.

        The future raises ``grpc.aio.AioRpcError`` if no answer comes.
        """
        method = _METHOD_OF[type(request)]
        data = request.SerializeToString()
        if method.name in ASKED_OVER_A_STREAM and len(data) <= ASKED_BYTES_MAX:
            if self._asker is None or self._asker.is_over:
                self._asker = Asker(self._open_stream())
            return self._asker.ask(method.name, data, timeout_s)
        return asyncio.ensure_future(self._alone(method, data, timeout_s))

    async def _alone(self, method: Method, data: bytes, timeout_s: float) -> bytes:
        if method.request not in self._callables:
            self._callables[method.request] = self.channel.unary_unary(method.path)
        reply: bytes = await self._callables[method.request](data, timeout=timeout_s)
        return reply

    async def connected(self, timeout_s: float) -> bool:
        """Wait until the channel has connected or failed to; return whether it is connected."""
        state = self.channel.get_state(try_to_connect=True)
        if state in _UNDECIDED:
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    while state in _UNDECIDED:
                        await self.channel.wait_for_state_change(state)
                        state = self.channel.get_state(try_to_connect=True)
        return state is grpc.ChannelConnectivity.READY


def parse_reply(request: WireRequest, data: bytes) -> WireMessage:
    """Parse the reply to ``request``.

    Raises:
        grpc.aio.AioRpcError: It is not a reply to such a request.
    """
    kind = _METHOD_OF[type(request)].reply
    try:
        reply: WireMessage = kind.FromString(data)
    except DecodeError as error:
        problem = f"cannot parse the data as {kind.DESCRIPTOR.name}"
        raise grpc.aio.AioRpcError(grpc.StatusCode.INTERNAL, details=problem) from error
    return reply


class Service:
    """Serves the methods of one gRPC service, whether called as separate RPCs or over a stream."""

    def __init__(self, name: str, serve: Serve) -> None:
        self._name = name
        self._methods = {method.name: method for method in METHODS[name]}
        self._serve = serve
        self._answerers: set[Answerer] = set()

    def end_streams(self) -> None:
        """Stop reading requests from all streams; each ends once its pending calls are answered."""
        for answerer in self._answerers:
            answerer.stop()

    def begin(self, name: str, data: bytes, respond: Respond) -> Call:
        """Parse a request for the method ``name`` and start serving it; return the new ``Call``.

        Parsing is done here because gRPC itself would log a traceback for a bad message.
        """
        call, method = Call(respond), self._methods.get(name)
        if method is None:
            call.refuse(grpc.StatusCode.UNIMPLEMENTED, f"unknown method {name!r}")
            return call
        try:
            request = parse_request(method.request, data)
        except CodecError as error:
            log.warning("refused a request: %s", error)
            call.refuse(grpc.StatusCode.INVALID_ARGUMENT, str(error))
        else:
            self._serve(request, call)
        return call

    def handlers(self) -> dict[str, grpc.RpcMethodHandler[Any, Any]]:
        """Return the handlers for gRPC: one for each method, plus ExchangeRPC on nodes."""
        handlers: dict[str, Any] = {
            name: grpc.unary_unary_rpc_method_handler(self._alone(name)) for name in self._methods
        }
        if self._name == GOSSIP_RAFT:
            handlers[EXCHANGE] = grpc.stream_stream_rpc_method_handler(self._exchange)
        return handlers

    def _alone(self, name: str) -> Any:
        async def serve(data: bytes, context: grpc.aio.ServicerContext[Any, Any]) -> bytes:
            ended = asyncio.get_running_loop().create_future()

            def respond(*response: Any) -> None:
                if not ended.done():
                    ended.set_result(response)

            call = self.begin(name, data, respond)
            try:
                code, details, reply = await ended
            finally:
                call.give_up()
            if code is not grpc.StatusCode.OK:
                await context.abort(code, details)
            answer: bytes = reply
            return answer

        return serve

    async def _exchange(self, _: object, context: grpc.aio.ServicerContext[Any, Any]) -> None:
        answerer = Answerer(context, self.begin, MESSAGE_BYTES_MAX)
        self._answerers.add(answerer)
        try:
            await answerer.serve()
        except CodecError as error:
            log.warning("refused a stream: %s", error)
            await context.abort(grpc.StatusCode.INVALID_ARGUMENT, str(error))
        finally:
            self._answerers.discard(answerer)


class Server:
    """A running gRPC server."""

    def __init__(self, server: grpc.aio.Server, service: Service) -> None:
        self._server = server
        self._service = service

    async def stop(self, grace: float | None) -> None:
        """Stop the server; calls under way may take ``grace`` more seconds."""
        self._service.end_streams()
        await self._server.stop(grace)


async def start_server(service: str, serve: Serve, address: str) -> tuple[Server, int]:
    """Start a gRPC server that passes calls of ``service`` to ``serve``; return (server, port).

    Raises:
        PortInUse: The address cannot be listened on.
    """
    server = grpc.aio.server(options=SERVER_OPTIONS)
    methods = Service(service, serve)
    own = grpc.method_handlers_generic_handler(service_name(service), methods.handlers())
    server.add_generic_rpc_handlers((own,))
    try:
        port = server.add_insecure_port(address)
    except RuntimeError as error:
        raise PortInUse(f"cannot listen on {address}") from error
    if port == 0:
        raise PortInUse(f"cannot listen on {address}")
    await server.start()
    return Server(server, methods), port
