"""Query Linux about sockets, through sock_diag(7).

Any user may ask the kernel for a socket's inode. Only root and a process's owner may see which
inodes that process has open.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

_NETLINK_SOCK_DIAG: Final = 4
"""The netlink protocol by which the kernel describes sockets (NETLINK_SOCK_DIAG)."""
_SOCK_DIAG_BY_FAMILY: Final = 20
"""The netlink message type of a query about a socket, and of its answer (SOCK_DIAG_BY_FAMILY)."""
_NLM_F_REQUEST: Final = 1
_NLM_F_DUMP: Final = 0x300
_NLMSGHDR: Final = struct.Struct("=IHHII")
"""Length, type, flags, sequence, port: the beginning of every netlink message."""


def query_sock_diag(request: bytes, *, is_dump: bool = False) -> Iterator[bytes]:
    """Send a request of sock_diag(7); yield the description of each socket that it asks about.

    Yield nothing if there is no such socket, or if the kernel does not answer such queries.
    """
    flags = _NLM_F_REQUEST | (_NLM_F_DUMP if is_dump else 0)
    header = _NLMSGHDR.pack(_NLMSGHDR.size + len(request), _SOCK_DIAG_BY_FAMILY, flags, 0, 0)
    with (
        suppress(OSError),
        socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as netlink,
    ):
        netlink.send(header + request)
        answers = b""
        while True:
            answers = answers or netlink.recv(1 << 16)
            length, kind, *_ = _NLMSGHDR.unpack_from(answers)
            if kind != _SOCK_DIAG_BY_FAMILY:  # An error, or the end of the list.
                return
            yield answers[_NLMSGHDR.size : length]
            if not is_dump:
                return
            answers = answers[length:]
