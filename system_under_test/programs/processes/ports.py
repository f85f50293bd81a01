"""Reserve a port for a process that is yet to start, and see which ports one has."""

from __future__ import annotations

import errno
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.users import read_as_owner

LOOPBACK: Final = "127.0.0.1"
OUT_OF_RESOURCES: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})
_LISTENING: Final = "0A"
"""The state of a listening socket in /proc/net/tcp."""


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


def is_udp_bound(host: str, port: int) -> bool:
    """Return whether a UDP socket in this thread's network is bound to this IPv4 address and port.

    This reads the kernel's tables: a test datagram would reach the server as an unexpected message.
    """
    host_hex = f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}"
    for table in ("udp", "udp6"):
        with suppress(FileNotFoundError):  # The kernel has no IPv6.
            for line in Path("/proc/thread-self/net", table).read_text().splitlines()[1:]:
                address, _, number = line.split()[1].partition(":")
                is_wildcard = int(address, 16) == 0
                if int(number, 16) == port and (is_wildcard or address.endswith(host_hex)):
                    return True
    return False


def listening_ports(root: int) -> set[int]:
    """Return the TCP ports on which the process ``root`` and its descendants listen."""
    inodes = {inode for process in tree.list_tree(root) for inode in sockets_of(process.pid)}
    ports = set()
    for table in ("tcp", "tcp6"):
        with suppress(OSError):  # The process is gone, or the kernel has no IPv6.
            for line in (tree.PROC / str(root) / "net" / table).read_text().splitlines()[1:]:
                _, local, _, state, *_, inode = line.split()[:10]
                if state == _LISTENING and int(inode) in inodes:
                    ports.add(int(local.partition(":")[2], 16))
    return ports


def sockets_of(pid: int) -> set[int]:
    """Return the inodes of the sockets that a process has open; none if it is gone."""
    with suppress(OSError):
        return read_as_owner(tree.PROC / str(pid), _sockets_in)
    return set()


def _sockets_in(process: Path) -> set[int]:
    inodes = set()
    for file in os.listdir(process / "fd"):  # noqa: PTH208  Paths would take three times as long.
        with suppress(FileNotFoundError):  # The file was closed meanwhile.
            link = os.readlink(f"{process}/fd/{file}")  # noqa: PTH115
            if link.startswith("socket:["):
                inodes.add(int(link.removeprefix("socket:[")[:-1]))
    return inodes
