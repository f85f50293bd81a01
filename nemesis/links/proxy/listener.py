"""A listening socket on loopback that keeps working after file descriptors have run out."""

from __future__ import annotations

import asyncio
import errno
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from hearsay.nemesis.errors import USE_HOSTS, NeedsHosts, ProxyUnavailable
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.system_under_test.programs.processes.ports import LOOPBACK, OUT_OF_RESOURCES

_BACKLOG: Final = 1024
"""The most connections that wait to be accepted, or are accepted at a time; a guess."""
_ACCEPT_PAUSE_S: Final = 0.2
"""How long to stop accepting when the operating system is out of resources; a guess."""


class Listener:
    """Listens on a free port of loopback and hands every accepted socket to ``admit``.

    It is bound to the event loop that is running when it is created. That loop gets the error
    ``NeedsHosts`` if a datagram arrives at the port.
    """

    def __init__(self, purpose: str, admit: Callable[[socket.socket], None]) -> None:
        """Start listening immediately; ``purpose`` names the listener in error messages.

        Raises:
            ProxyUnavailable: The operating system has run out of ports or sockets.
        """
        self._loop = asyncio.get_running_loop()
        self._admit = admit
        self._resume_timer: asyncio.TimerHandle | None = None
        self._closed = False
        try:
            self._socket = socket.create_server((LOOPBACK, 0), backlog=_BACKLOG)
        except OSError as error:
            hint = f"; raise 'ulimit -n', or {USE_HOSTS}" if error.errno == errno.EMFILE else ""
            raise ProxyUnavailable(f"cannot open a port for {purpose}: {error}{hint}") from error
        self._socket.setblocking(False)
        self.address: Final[Address] = self._socket.getsockname()
        self._loop.add_reader(self._socket, self.accept)
        self._udp_socket: socket.socket | None = None
        with suppress(OSError):  # Some other program has this port for UDP.
            self._udp_socket = socket.socket(type=socket.SOCK_DGRAM)
            self._udp_socket.bind(self.address)
            self._loop.add_reader(self._udp_socket, self._on_datagram, self._udp_socket, purpose)

    def accept(self) -> None:
        """Accept all waiting connections and pass them to ``admit``; do nothing once closed."""
        if self._closed:
            return
        for _ in range(_BACKLOG):
            try:
                accepted, _address = self._socket.accept()
            except BlockingIOError, InterruptedError, ConnectionAbortedError:
                return
            except OSError as error:
                if error.errno not in OUT_OF_RESOURCES:
                    raise
                self._pause_accepting()
                return
            self._admit(accepted)

    def close(self) -> None:
        """Stop listening.  Repeating it is harmless."""
        if self._closed:
            return
        self._closed = True
        if self._resume_timer is not None:
            self._resume_timer.cancel()
        self._loop.remove_reader(self._socket)
        self._socket.close()
        if self._udp_socket is not None:
            self._loop.remove_reader(self._udp_socket)
            self._udp_socket.close()

    def _on_datagram(self, udp_socket: socket.socket, purpose: str) -> None:
        self._loop.remove_reader(udp_socket)
        raise NeedsHosts(
            f"a UDP datagram was sent to the proxy for {purpose}, but proxies carry only TCP;"
            f" {USE_HOSTS}"
        )

    def _pause_accepting(self) -> None:
        # The socket stays readable while we are out of file descriptors. Without a pause, the event
        # loop would spin on it and starve the connections that could free some.
        if self._resume_timer is not None:
            self._resume_timer.cancel()
        self._loop.remove_reader(self._socket)
        self._resume_timer = self._loop.call_later(_ACCEPT_PAUSE_S, self._resume_accepting)

    def _resume_accepting(self) -> None:
        self._loop.add_reader(self._socket, self.accept)
