"""Find out which node opened a connection to us, by finding its socket's process (Linux only).

accepted socket -> ports of both ends -> inode of the other end -> the process that has it open
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable, Mapping
from typing import Final

from hearsay.nemesis.links.proxy.sockets import ask_kernel, sockets_of
from hearsay.system_under_test.processes import tree

_ANY_COOKIE: Final = b"\xff" * 8
_INODE_AT: Final = 68
"""The byte offset of the inode in a netlink answer: the last field of ``inet_diag_msg``."""


class Openers:
    """Identifies the node that opened a connection.

    It looks for the process that holds the connection's other end. Listing the processes of all
    nodes takes milliseconds, and so does listing their sockets, so both lists are cached.  If each
    connection of a burst took that long, nodes would time out and connect again, without end.
    """

    def __init__(self, roots: Callable[[], Mapping[str, int]]) -> None:
        """Store ``roots``, a callback that maps each running node to its top process's PID."""
        self._roots = roots
        self._known: dict[tree.TreeProcess, str] = {}
        self._owners: dict[int, str] = {}

    def __call__(self, accepted: socket.socket) -> str | None:
        """Return the node that opened a loopback connection, or ``None`` if no node did.

        ``accepted`` is our end of the connection.
        """
        inode = _inode_of_other_end(accepted)
        if inode is None:
            return None
        found = self._owners.get(inode) or self._owner(inode)
        if found is None and inode not in sockets_of(os.getpid()):
            self._known = {
                member: node for node, root in self._roots().items() for member in tree.living(root)
            }
            found = self._owner(inode)
        return found

    def _owner(self, inode: int) -> str | None:
        self._owners = {}
        for member, node in self._known.items():
            if (inodes := sockets_of(member.pid)) and tree.lives(member):
                self._owners |= dict.fromkeys(inodes, node)
        return self._owners.get(inode)


def _inode_of_other_end(accepted: socket.socket) -> int | None:
    """Ask Linux for the inode of the socket that connected to ``accepted``."""
    try:
        ends = accepted.getpeername(), accepted.getsockname()
    except OSError:
        return None  # The connection is over.
    ports = struct.pack(">HH", ends[0][1], ends[1][1])
    hosts = b"".join(socket.inet_aton(host).ljust(16, b"\0") for host, _ in ends)
    question = struct.pack("=BBxxI", socket.AF_INET, socket.IPPROTO_TCP, 0xFFFFFFFF)
    for answer in ask_kernel(question + ports + hosts + bytes(4) + _ANY_COOKIE):
        (inode,) = struct.unpack_from("=I", answer, _INODE_AT)
        return int(inode) or None
    return None  # There is no such socket any more.
