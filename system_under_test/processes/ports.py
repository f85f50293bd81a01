"""Reserve a port for a process that is yet to start, and see whether one takes datagrams."""

from __future__ import annotations

import errno
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

LOOPBACK: Final = "127.0.0.1"
OUT_OF_RESOURCES: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})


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


def takes_datagrams(host: str, port: int) -> bool:
    """Return whether a UDP socket in this thread's network is bound to this IPv4 address and port.

    A probe would be a message that the server never asked for, so this reads the kernel's tables.
    """
    own = f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}"
    for table in ("udp", "udp6"):
        with suppress(FileNotFoundError):  # The kernel has no IPv6.
            for line in Path("/proc/thread-self/net", table).read_text().splitlines()[1:]:
                address, _, number = line.split()[1].partition(":")
                if int(number, 16) == port and (address.endswith(own) or not int(address, 16)):
                    return True
    return False
