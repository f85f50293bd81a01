"""Find out which nodes have a connection straight to one another, by their sockets (Linux only).

    node -> its processes -> the inodes of their sockets -> the socket at the other end -> its node

This sees TCP and connected UDP, over IPv4 and IPv6, and Unix sockets.  It blocks for milliseconds:
call it in a thread.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from hearsay.nemesis.links.proxy.sockets import ask_kernel, sockets_of
from hearsay.system_under_test.processes import tree

_ESTABLISHED: Final = 1
_LISTENING: Final = {"tcp": "0A", "udp": "07"}
"""The state in /proc/net of a socket that anybody may connect or send to."""
_IPV4_IN_IPV6: Final = socket.inet_pton(socket.AF_INET6, "::ffff:0.0.0.0")[:12]
_SHOW_PEER: Final = 4
_UNIX_ANSWER: Final = struct.Struct("=4xI8xHHI")
"""``unix_diag_msg`` and its first attribute: the inode; length and type; the peer's inode."""
_PEER: Final = 2


class _Address(NamedTuple):
    """A host of 4 or 16 bytes, or of none for a wildcard, and a port."""

    host: bytes
    port: int


def connected_pairs(roots: Mapping[str, int]) -> set[tuple[str, str]]:
    """Return each pair of different nodes that hold the two ends of a connection, in both orders.

    ``roots`` maps each node to the ID of its top process; all its descendants belong to the node.
    """
    owners = {
        inode: node
        for node, root in roots.items()
        for process in tree.living(root)
        for inode in sockets_of(process.pid)
    }
    ends = (*_internet_ends("tcp"), *_internet_ends("udp"), *_unix_ends())
    pairs = {(owners[near], owners[far]) for near, far in ends if {near, far} <= owners.keys()}
    return {each for a, b in pairs if a != b for each in ((a, b), (b, a))}


def _internet_ends(protocol: str) -> Iterator[tuple[int, int]]:
    """Yield the inode of each connected socket, and that of the socket that it talks to."""
    connections: dict[tuple[_Address, _Address], int] = {}
    listeners: dict[_Address, int] = {}
    for table in (protocol, f"{protocol}6"):
        with suppress(FileNotFoundError):  # The kernel has no IPv6.
            for line in (tree.PROC / "net" / table).read_text().splitlines()[1:]:
                _, local, remote, state, *_, inode = line.split()[:10]
                if int(state, 16) == _ESTABLISHED:
                    connections[_address(local), _address(remote)] = int(inode)
                elif state == _LISTENING[protocol]:
                    listeners[_address(local)] = int(inode)
    for (near, far), own in connections.items():
        # The other end has no inode of its own until it is accepted, and in UDP it never has one.
        other = connections.get((far, near)) or listeners.get(far)
        if not other and (far.host == near.host or far.host[:1] == b"\x7f"):
            other = listeners.get(_Address(b"", far.port))
        if other:
            yield own, other


def _address(text: str) -> _Address:
    """Parse "0100007F:1F90": 32-bit words in the machine's byte order, and a port."""
    digits, _, port = text.partition(":")
    words = [int(digits[at : at + 8], 16) for at in range(0, len(digits), 8)]
    host = struct.pack(f"={len(words)}I", *words).removeprefix(_IPV4_IN_IPV6)
    return _Address(host if any(host) else b"", int(port, 16))


def _unix_ends() -> Iterator[tuple[int, int]]:
    """Yield the inodes of the two ends of each connection between Unix sockets."""
    question = struct.pack("=BBxxIII8x", socket.AF_UNIX, 0, 0xFFFFFFFF, 0, _SHOW_PEER)
    for answer in ask_kernel(question, about_all=True):
        if len(answer) >= _UNIX_ANSWER.size:
            own, _, attribute, other = _UNIX_ANSWER.unpack_from(answer)
            if attribute == _PEER:
                yield own, other
