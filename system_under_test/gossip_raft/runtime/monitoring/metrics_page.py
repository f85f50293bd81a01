"""Serve ``GET /metrics``, the only page that a node serves over HTTP.

This module has its own small HTTP server. The one in Prometheus' client library does TLS handshakes
in a single thread, so one silent caller blocks all others. Importing a web framework would take a
third of a node's startup time.
"""

from __future__ import annotations

import asyncio
import contextlib
import ssl
from collections.abc import Callable
from typing import Final

from hearsay.system_under_test.gossip_raft.runtime.errors import PortInUse

_CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
_HEAD_BYTES_MAX: Final = 16 * 1024
_PATIENCE_S: Final = 5.0


class MetricsPage:
    """Serves ``page()`` at ``/metrics``, and closes each connection after one request."""

    def __init__(self, page: Callable[[], bytes]) -> None:
        self._page = page
        self._server: asyncio.Server | None = None
        self._answering: set[asyncio.Task[None]] = set()

    async def listen(self, address: str, context: ssl.SSLContext | None) -> str:
        """Listen on ``address``, whose port may be 0; return the address with the actual port.

        Raises:
            PortInUse: The address cannot be listened on.
        """
        host, _, port = address.rpartition(":")
        try:
            self._server = await asyncio.start_server(
                self._answer, host, int(port), limit=_HEAD_BYTES_MAX, ssl=context
            )
        except OSError as error:
            raise PortInUse(f"metrics: cannot listen on {address}: {error.strerror}") from error
        return f"{host}:{self._server.sockets[0].getsockname()[1]}"

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
            for answering in self._answering:
                answering.cancel()
            await self._server.wait_closed()

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._answering.add(task)
        task.add_done_callback(self._answering.discard)
        # A caller that breaks off, sends too much, or sends nothing, gets no answer.
        gone = (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError)
        with contextlib.suppress(*gone):
            try:
                async with asyncio.timeout(_PATIENCE_S):
                    head = await reader.readuntil(b"\r\n\r\n")
                    writer.write(self._response(head))
                    await writer.drain()
            finally:
                writer.close()

    def _response(self, head: bytes) -> bytes:
        match head.split(b"\r\n", 1)[0].split():
            case [b"GET", path, _] if path.split(b"?")[0] == b"/metrics":
                status, body = "200 OK", self._page()
            case [b"GET", _, _]:
                status, body = "404 Not Found", b"the only page is /metrics\n"
            case _:
                status, body = "405 Method Not Allowed", b"only GET /metrics is supported\n"
        lines = (
            f"HTTP/1.1 {status}",
            f"Content-Type: {_CONTENT_TYPE}",
            f"Content-Length: {len(body)}",
            "Connection: close",
        )
        return "\r\n".join(lines).encode() + b"\r\n\r\n" + body
