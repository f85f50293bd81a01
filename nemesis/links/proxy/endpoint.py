"""One socket of a proxied connection."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable
from typing import Final

UNSENT_MAX_BYTES: Final = 16384
"""The limit on unsent bytes in a socket's send buffer (``TCP_NOTSENT_LOWAT``); a guess.

Cutting a link cannot recall bytes that the operating system has already accepted. Without a limit,
they could be megabytes. The limit is not exact: the buffer may still take a whole TCP segment, up
to 64 KiB.
"""

_TCP_NOTSENT_LOWAT: Final = 25
"""Linux's number for that option.  conda-forge's builds of Python have no name for it."""

_LINGER_ZERO: Final = struct.pack("ii", 1, 0)


class Endpoint:
    """A non-blocking socket with its event-loop callbacks; after ``close`` none can be set.

    ``ready`` means that the socket is connected, so that it may be read and written.
    """

    __slots__ = ("_descriptor", "_loop", "_reading", "_socket", "_writing", "closed", "ready")

    def __init__(self, loop: asyncio.AbstractEventLoop, *, is_connected: bool) -> None:
        """Create an endpoint that is closed until ``attach`` gives it a socket."""
        self._loop = loop
        self._socket: socket.socket | None = None
        self._descriptor = -1
        self._reading = False
        self._writing = False
        self.closed = True
        self.ready = is_connected

    def attach(self, sock: socket.socket) -> None:
        """Take over ``sock``."""
        self._socket = sock
        # Register the descriptor with the event loop, not the socket: for a socket that is not
        # registered yet, asyncio would compute a costly ``repr`` each time.
        self._descriptor = sock.fileno()
        self.closed = False
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, UNSENT_MAX_BYTES)

    @property
    def socket(self) -> socket.socket:
        assert self._socket is not None, "the endpoint has no socket: call attach() first"
        return self._socket

    def watch_read(self, callback: Callable[[], None] | None) -> None:
        """Call ``callback`` whenever there is something to read; ``None`` stops this.

        A callback that is already set stays.
        """
        if self.closed or (callback is not None) == self._reading:
            return
        self._reading = callback is not None
        if callback is None:
            self._loop.remove_reader(self._descriptor)
        else:
            self._loop.add_reader(self._descriptor, callback)

    def watch_write(self, callback: Callable[[], None] | None) -> None:
        """Call ``callback`` whenever more can be written; ``None`` stops this.

        A callback that is already set stays.
        """
        if self.closed or (callback is not None) == self._writing:
            return
        self._writing = callback is not None
        if callback is None:
            self._loop.remove_writer(self._descriptor)
        else:
            self._loop.add_writer(self._descriptor, callback)

    def close(self) -> None:
        """Close the connection (FIN); the operating system first sends what it has buffered."""
        if self.closed:
            return
        self.watch_read(None)
        self.watch_write(None)
        self.closed = True
        self.socket.close()

    def abort(self) -> None:
        """Reset the connection (RST); what the kernel still holds is lost."""
        if self.closed:
            return
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_ZERO)
        self.close()


def refuse(sock: socket.socket) -> None:
    """Reset a connection that was just accepted (RST)."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_ZERO)
    sock.close()
