"""Limit how many HTTP requests a gateway handles at a time, and how long slow clients may take."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from typing import Any, Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from hearsay.system_under_test.gossip_raft.runtime.clock import pause
from hearsay.system_under_test.gossip_raft.runtime.errors import BodyTooSlow, Overloaded
from hearsay.system_under_test.names import Nanos

REQUESTS_MAX: Final = 1_000
BYTES_MAX: Final = 64 * 1024 * 1024
"""The limit on the total size of all request bodies in progress, in bytes."""
BODY_S: Final = 10.0
SILENCE: Final = Nanos(10_000_000_000)


class RequestLimiter:
    """ASGI middleware that limits the requests and bytes that ``app`` handles at a time.

    1. At most ``requests_max`` requests are in progress. When one more arrives, the request that
       has waited longest for more of its body is dropped to make room. If no request is waiting for
       its body, the new one is answered with ``refusal(why)`` at once, and ``app`` never sees it.
    2. All bodies together hold at most ``bytes_max`` bytes; reading beyond that raises
       ``Overloaded``. A body may exceed the limit if no other body is being held.
    3. A body must be complete within ``body_s`` seconds. After that, or when another request takes
       its place, reading it raises ``BodyTooSlow``.
    4. A request is in progress until its answer is sent, even if its client has gone.
    """

    def __init__(
        self,
        app: ASGIApp,
        refusal: Callable[[str], ASGIApp],
        requests_max: int,
        bytes_max: int,
        body_s: float = BODY_S,
    ) -> None:
        self._app = app
        self._refusal = refusal
        self._requests_max = requests_max
        self._bytes_max = bytes_max
        self._body_s = body_s
        self._requests = 0
        self._bytes = 0
        self._silent: dict[asyncio.Timeout, None] = {}
        """The timeouts of the requests that are waiting for body data, longest wait first."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        if self._requests >= self._requests_max and not self._give_up_one():
            refusal = self._refusal(f"overloaded with {self._requests:,} requests; try again later")
            await refusal(scope, receive, send)
            return
        held = 0
        deadline = asyncio.get_running_loop().time() + self._body_s
        is_complete = False

        async def receive_within_limits() -> Message:
            nonlocal held, is_complete
            message = await (receive() if is_complete else self._await_body(receive, deadline))
            is_complete = not message.get("more_body", False)
            size = len(message.get("body", b""))
            if self._bytes > held and self._bytes + size > self._bytes_max:
                raise Overloaded(f"requests in progress already hold {self._bytes:,} bytes")
            held += size
            self._bytes += size
            return message

        self._requests += 1
        try:
            await self._app(scope, receive_within_limits, send)
        finally:
            self._requests -= 1
            self._bytes -= held

    async def _await_body(self, receive: Receive, deadline: float) -> Message:
        patience = asyncio.timeout_at(deadline)
        try:
            async with patience:
                self._silent[patience] = None
                return await receive()
        except TimeoutError as error:
            raise BodyTooSlow("not executed: the body did not arrive in time") from error
        finally:
            self._silent.pop(patience, None)

    def _give_up_one(self) -> bool:
        """Drop the request that has waited longest for body data; return whether there was one."""
        if not self._silent:
            return False
        patience = next(iter(self._silent))
        del self._silent[patience]
        patience.reschedule(asyncio.get_running_loop().time())
        return True


async def hang_up_on_silent(connections: Collection[Any]) -> None:
    """Close the idle ones among uvicorn's ``connections``, again and again until cancelled.

    A connection is idle if, for ``SILENCE`` nanoseconds, its client neither completes the headers
    of a request nor reads its answer. Such connections tie up file descriptors and memory.
    """
    before: set[tuple[Any, Any]] = set()
    while True:
        silent = {(each, each.cycle) for each in connections if _is_silent(each)}
        for connection, _ in silent & before:
            connection.transport.abort()
        before = silent - before
        await pause(SILENCE)


def _is_silent(connection: Any) -> bool:
    request = connection.cycle
    return request is None or request.response_complete or connection.flow.write_paused
