"""Ask Linux about sockets, and about the processes that have them open.

Any user may ask the kernel for a socket's inode. Only root and a process's owner may see which
inodes that process has open.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

_SOCK_DIAG: Final = 4
"""The netlink protocol by which the kernel describes sockets (NETLINK_SOCK_DIAG)."""
_BY_FAMILY: Final = 20
"""The netlink message type of a query about a socket, and of its answer (SOCK_DIAG_BY_FAMILY)."""
_REQUEST: Final = 1
_DUMP: Final = 0x300
_HEADER: Final = struct.Struct("=IHHII")
"""Length, type, flags, sequence, port: the beginning of every netlink message."""


def ask_kernel(question: bytes, *, about_all: bool = False) -> Iterator[bytes]:
    """Send a request of sock_diag(7); yield the description of each socket that it asks about.

    Yield nothing if there is no such socket, or if the kernel does not answer such questions.
    """
    flags = _REQUEST | _DUMP * about_all
    header = _HEADER.pack(_HEADER.size + len(question), _BY_FAMILY, flags, 0, 0)
    with suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG) as kernel:
        kernel.send(header + question)
        answers = b""
        while True:
            answers = answers or kernel.recv(1 << 16)
            length, kind, *_ = _HEADER.unpack_from(answers)
            if kind != _BY_FAMILY:  # An error, or the end of the list.
                return
            yield answers[_HEADER.size : length]
            if not about_all:
                return
            answers = answers[length:]
