"""Both ends of ExchangeRPC, which carries many calls over one stream.

A message on a stream costs a third as much as a separate RPC. All requests (*questions*) or replies
(*answers*) of one turn of the event loop are batched into one message. Each question is still a
call with its own deadline:

1. It is answered at most once. An answer that is late, or lost with the stream, does not count.
2. When a stream ends, all calls that wait on it fail. Nothing is carried over to the next stream,
   so a stream that was cut delivers nothing stale.
3. A question that is not sent yet is dropped if its caller has stopped waiting.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Generic, Protocol, TypeAlias, TypeVar

import grpc
import grpc.aio
from google.protobuf.message import DecodeError

from hearsay.protos.generated import gossip_raft_pb2 as wire
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError
from hearsay.system_under_test.gossip_raft.runtime.wire.calls import Call, Respond, parse_request

FRAME_BYTES_MAX: Final = 256 * 1024
"""The size limit of a batch of requests or replies; a batch of only one may exceed it."""
UNREAD_MAX: Final = 1_000
"""The server stops reading a client's requests while more replies than this wait to be sent."""
_OVERHEAD: Final = 64
"""The most bytes that the envelope of a request or reply takes, apart from error details."""
_CODES: Final[dict[int, grpc.StatusCode]] = {code.value[0]: code for code in grpc.StatusCode}

log = logging.getLogger(__name__)

Item = TypeVar("Item")


class Batcher(Generic[Item]):
    """Collects items and sends them in batches.

    Items added in the same turn of the event loop form one batch. Items added while a batch is
    being sent form the next batch.
    """

    def __init__(self, send: Callable[[list[Item]], Awaitable[None]]) -> None:
        self._send = send
        self._items: list[Item] = []
        self._sending: asyncio.Task[None] | None = None

    def put(self, item: Item) -> None:
        self._items.append(item)
        if self._sending is None:
            self._sending = asyncio.get_running_loop().create_task(self._send_all())

    def __len__(self) -> int:
        return len(self._items)

    async def sent(self) -> None:
        """Wait until nothing is left to send."""
        if self._sending is not None:
            await self._sending

    async def _send_all(self) -> None:
        try:
            while self._items:
                items, self._items = self._items, []
                await self._send(items)
        # The stream is broken. The task that reads it notices, too, and fails the waiting calls.
        except (grpc.aio.AioRpcError, grpc.aio.BaseError, asyncio.InvalidStateError) as error:
            log.debug("cannot write to a broken stream: %s", error)
        finally:
            self._sending = None


# --- the client's end ----------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _Asked:
    method: str
    request: bytes
    reply: asyncio.Future[bytes]
    expiry: asyncio.TimerHandle


class Asker:
    """The client's end of an ExchangeRPC stream: it sends requests and waits for their replies."""

    def __init__(self, stream: Any) -> None:
        """Start to read answers from ``stream``, a gRPC stream of bytes."""
        self._stream = stream
        self._loop = asyncio.get_running_loop()
        self._number = 0
        self._waiting: dict[int, _Asked] = {}
        # Queue only numbers, so a finished call's request is freed even if the stream is stuck.
        self._outbox: Batcher[int] = Batcher(self._send)
        self._reading = self._loop.create_task(self._read())

    @property
    def is_over(self) -> bool:
        """Return whether the stream has ended, so that nothing more can be asked."""
        return self._reading.done()

    def ask(self, method: str, request: bytes, timeout_s: float) -> asyncio.Future[bytes]:
        """Send a request; return a future for the reply.

        The future raises ``grpc.aio.AioRpcError`` for any failure. Cancel it to give up the call.
        """
        self._number += 1
        number = self._number
        reply: asyncio.Future[bytes] = self._loop.create_future()
        expiry = self._loop.call_later(
            timeout_s, self._fail, number, grpc.StatusCode.DEADLINE_EXCEEDED
        )
        self._waiting[number] = _Asked(method, request, reply, expiry)
        self._outbox.put(number)
        return reply

    async def _send(self, numbers: list[int]) -> None:
        now = self._loop.time()
        questions = (
            wire.Question(
                number=number,
                method=asked.method,
                request=asked.request,
                timeout_ns=int(max(0.0, asked.expiry.when() - now) * 1e9),
            )
            for number in numbers
            if (asked := self._waiting.get(number)) is not None and not asked.reply.done()
        )
        for frame in _frames(questions, lambda question: len(question.request)):
            await self._stream.write(wire.Questions(questions=frame).SerializeToString())

    async def _read(self) -> None:
        code, details = grpc.StatusCode.UNAVAILABLE, "the stream ended before the answer came"
        try:
            while not isinstance(data := await self._stream.read(), _END):
                for answer in wire.Answers.FromString(data).answers:
                    self._take(answer)
        except grpc.aio.AioRpcError as error:
            code, details = error.code(), error.details() or ""
        except DecodeError:
            code, details = grpc.StatusCode.INTERNAL, "cannot parse the server's answers"
            self._stream.cancel()
        finally:
            for number in list(self._waiting):
                self._fail(number, code, details)

    def _take(self, answer: wire.Answer) -> None:
        if answer.code:
            code = _CODES.get(answer.code, grpc.StatusCode.UNKNOWN)
            self._fail(answer.number, code, answer.details)
        elif (reply := self._end(answer.number)) is not None:
            reply.set_result(answer.reply)

    def _fail(self, number: int, code: grpc.StatusCode, details: str = "") -> None:
        if (reply := self._end(number)) is not None:
            reply.set_exception(grpc.aio.AioRpcError(code, details=details))

    def _end(self, number: int) -> asyncio.Future[bytes] | None:
        """Forget the pending request ``number``; return its future, or ``None`` if nobody waits."""
        asked = self._waiting.pop(number, None)
        if asked is None:
            return None
        asked.expiry.cancel()
        return None if asked.reply.done() else asked.reply


# --- the server's end ----------------------------------------------------------------

Begin: TypeAlias = Callable[[str, bytes, Respond], Call]
"""A callback that starts to serve a call, given (method name, request, ``Respond``)."""


class StreamContext(Protocol):
    """The part of gRPC's servicer context that serving a stream needs."""

    async def read(self) -> Any: ...

    async def write(self, data: bytes) -> None: ...


class Answerer:
    """The server's end of an ExchangeRPC stream: it serves requests and sends their replies."""

    def __init__(self, context: StreamContext, begin: Begin, reply_bytes_max: int) -> None:
        self._context = context
        self._begin = begin
        self._reply_bytes_max = reply_bytes_max - _OVERHEAD
        self._loop = asyncio.get_running_loop()
        self._waiting: dict[int, tuple[Call, asyncio.TimerHandle]] = {}
        self._all_answered = asyncio.Event()
        self._stopped: asyncio.Future[None] = self._loop.create_future()
        self._outbox: Batcher[wire.Answer] = Batcher(self._send)
        self._is_over = False

    async def serve(self) -> None:
        """Answer requests until the client closes the stream or ``stop`` is called.

        The requests received by then are still answered.

        Raises:
            CodecError: The client violates the protocol.
        """
        reading = self._loop.create_task(self._read())
        try:
            await asyncio.wait((reading, self._stopped), return_when=asyncio.FIRST_COMPLETED)
            if reading.done():
                reading.result()
            while self._waiting:
                self._all_answered.clear()
                await self._all_answered.wait()
            await self._outbox.sent()
        finally:
            reading.cancel()
            self._is_over = True
            for call, _ in list(self._waiting.values()):
                call.give_up()

    def stop(self) -> None:
        """Stop reading new requests from the stream."""
        if not self._stopped.done():
            self._stopped.set_result(None)

    async def _read(self) -> None:
        while not isinstance(data := await self._context.read(), _END):
            for question in parse_request(wire.Questions, data).questions:
                self._take(question)
            if len(self._outbox) > UNREAD_MAX:
                await self._outbox.sent()

    def _take(self, question: wire.Question) -> None:
        number = question.number
        if number in self._waiting:
            raise CodecError(f"request number {number} is already in use on this stream")
        respond = partial(self._respond, number)
        call = self._begin(question.method, question.request, respond)
        if not call.is_over:
            expiry = self._loop.call_later(question.timeout_ns / 1e9, call.give_up)
            self._waiting[number] = call, expiry

    def _respond(self, number: int, code: grpc.StatusCode, details: str, reply: bytes) -> None:
        _, expiry = self._waiting.pop(number, (None, None))
        if expiry is not None:
            expiry.cancel()
        if self._is_over:
            return
        if len(reply) > self._reply_bytes_max:
            code, reply = grpc.StatusCode.RESOURCE_EXHAUSTED, b""
            details = f"the reply has more than {self._reply_bytes_max:,} bytes"
        number_of_code: int = code.value[0]
        self._outbox.put(
            wire.Answer(number=number, code=number_of_code, details=details, reply=reply)
        )
        if not self._waiting:
            self._all_answered.set()

    async def _send(self, answers: list[wire.Answer]) -> None:
        for frame in _frames(answers, lambda answer: len(answer.reply)):
            await self._context.write(wire.Answers(answers=frame).SerializeToString())


_END: Final = type(grpc.aio.EOF)


def _frames(items: Iterable[Item], size: Callable[[Item], int]) -> Iterator[list[Item]]:
    """Split ``items`` into lists that fit into one message each; keep their order."""
    frame: list[Item] = []
    filled = 0
    for item in items:
        if frame and filled + size(item) > FRAME_BYTES_MAX:
            yield frame
            frame, filled = [], 0
        frame.append(item)
        filled += size(item) + _OVERHEAD
    if frame:
        yield frame
