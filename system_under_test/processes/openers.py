"""Find out which node opened a connection to us, by finding its socket's process (Linux only).

    accepted socket -> ports of both ends -> inode of the other end -> the process that has it open

Any user may ask the kernel for the inode. Only root and a process's owner may see which inodes that
process has open.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from hearsay.system_under_test.processes import tree
from hearsay.system_under_test.processes.owner import read_as_owner

_SOCK_DIAG: Final = 4
"""The netlink protocol by which the kernel describes sockets (NETLINK_SOCK_DIAG)."""
_BY_FAMILY: Final = 20
"""The netlink message type of a query about a socket, and of its answer (SOCK_DIAG_BY_FAMILY)."""
_REQUEST: Final = 1
_ANY_COOKIE: Final = b"\xff" * 8
_HEADER: Final = struct.Struct("=IHHII")
"""Length, type, flags, sequence, port: the beginning of every netlink message."""
_INODE_AT: Final = _HEADER.size + 68
"""The byte offset of the inode in a netlink answer: the last field of ``inet_diag_msg``."""


class Openers:
    """Identifies the node that opened a connection.

    It looks for the process that holds the connection's other end. Listing the processes of all
    nodes takes milliseconds, so that list is cached.
    """

    def __init__(self, roots: Callable[[], Mapping[str, int]]) -> None:
        """Store ``roots``, a callback that maps each running node to its top process's PID."""
        self._roots = roots
        self._known: dict[tree.TreeProcess, str] = {}

    def __call__(self, accepted: socket.socket) -> str | None:
        """Return the node that opened a loopback connection, or ``None`` if no node did.

        ``accepted`` is our end of the connection.
        """
        inode = _inode_of_other_end(accepted)
        if inode is None:
            return None
        link = f"socket:[{inode}]"
        found = self._owner(link)
        if found is None and not _has_open(os.getpid(), link):
            self._known = {
                member: node for node, root in self._roots().items() for member in tree.living(root)
            }
            found = self._owner(link)
        return found

    def _owner(self, link: str) -> str | None:
        for member, node in self._known.items():
            if _has_open(member.pid, link) and tree.lives(member):
                return node
        return None


def _has_open(pid: int, link: str) -> bool:
    """Return whether a descriptor in /proc/PID/fd points to ``link``, such as "socket:[4711]"."""
    with suppress(OSError):  # The process, or one of its files, is gone meanwhile.
        return read_as_owner(tree.PROC / str(pid), lambda process: _holds(process, link))
    return False


def _holds(process: Path, link: str) -> bool:
    for file in os.listdir(process / "fd"):  # noqa: PTH208  Paths would take three times as long.
        with suppress(FileNotFoundError):
            if os.readlink(f"{process}/fd/{file}") == link:  # noqa: PTH115
                return True
    return False


def _inode_of_other_end(accepted: socket.socket) -> int | None:
    """Ask Linux for the inode of the socket that connected to ``accepted``."""
    try:
        ends = accepted.getpeername(), accepted.getsockname()
        ports = struct.pack(">HH", ends[0][1], ends[1][1])
        hosts = b"".join(socket.inet_aton(host).ljust(16, b"\0") for host, _ in ends)
        question = struct.pack("=BBxxI", socket.AF_INET, socket.IPPROTO_TCP, 0xFFFFFFFF)
        question += ports + hosts + bytes(4) + _ANY_COOKIE
        header = _HEADER.pack(_HEADER.size + len(question), _BY_FAMILY, _REQUEST, 0, 0)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG) as kernel:
            kernel.send(header + question)
            answer = kernel.recv(4096)
    except OSError:
        return None  # The connection is over.
    if _HEADER.unpack_from(answer)[1] != _BY_FAMILY:
        return None  # There is no such socket any more.
    (inode,) = struct.unpack_from("=I", answer, _INODE_AT)
    return int(inode) or None
