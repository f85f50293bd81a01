"""Reserve a port for a process that is yet to start."""

from __future__ import annotations

import socket
from typing import Final

LOOPBACK: Final = "127.0.0.1"


class ReservedPort:
    """A loopback port that the operating system gives to no other program until ``close``.

    Servers that set SO_REUSEADDR, such as gRPC's and ours, can still listen on it. So a node that
    is restarted keeps its address.
    """

    def __init__(self) -> None:
        self._socket = socket.socket()
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._socket.bind((LOOPBACK, 0))
        self.address: Final = f"{LOOPBACK}:{self._socket.getsockname()[1]}"

    def close(self) -> None:
        self._socket.close()
