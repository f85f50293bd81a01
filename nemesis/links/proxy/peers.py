"""Find out which node has opened a connection, and which nodes bypass the proxies (Linux only).

    node -> its processes -> the inodes of their sockets -> the socket at the other end -> its node

This sees TCP and connected UDP, over IPv4 and IPv6, and Unix sockets.  ``connected_pairs`` and
``udp_listeners`` block for milliseconds: call them in a thread.

The node that opened a connection to us is found like this:
accepted socket -> ports of both ends -> inode of the other end -> the process that has it open
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple, TypeAlias

from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.links.layer import UNIDENTIFIED
from hearsay.nemesis.links.proxy.sock_diag import query_sock_diag
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.ports import sockets_of

_ESTABLISHED: Final = 1
_LISTENING: Final = {"tcp": 10, "udp": 7}
"""The state of a socket that anybody may connect or send to."""
_IPV4_IN_IPV6: Final = socket.inet_pton(socket.AF_INET6, "::ffff:0.0.0.0")[:12]
_ALL_STATES: Final = 0xFFFFFFFF
_ANY_HOST: Final = b""
_ANY_INTERFACE: Final = bytes(4)
_INET_DIAG_NOCOOKIE: Final = b"\xff" * 8
_INET_DIAG_REQ: Final = struct.Struct("=BBxxI")
"""Of ``inet_diag_req_v2``: the family, the protocol and the states.  A socket's ID follows."""
_NO_SOCKET_ID: Final = bytes(48)
_INET_DIAG_MSG: Final = struct.Struct("=xB2x2s2s16s16s28xI")
"""Of ``inet_diag_msg``: the state, both ports, both hosts, and the inode."""
_UDIAG_SHOW_PEER: Final = 4
_UNIX_DIAG_REQ: Final = struct.Struct("=BxxxI4xI8x")
"""Of ``unix_diag_req``: the family, the states, and what to show."""
_UNIX_DIAG_MSG: Final = struct.Struct("=4xI8xHHI")
"""``unix_diag_msg`` and its first attribute: the inode; length and type; the peer's inode."""
_UNIX_DIAG_PEER: Final = 2


class _Address(NamedTuple):
    """A host of 4 or 16 bytes, or ``_ANY_HOST``, and a port."""

    host: bytes
    port: int


_Socket: TypeAlias = tuple[int, _Address, _Address, int]
"""A socket's state, local address, remote address and inode."""


def connected_pairs(root_pids: Mapping[str, int]) -> set[tuple[str, str]]:
    """Return each pair of different nodes that hold the two ends of a connection, in both orders.

    ``root_pids`` maps each node to the ID of its top process; all its descendants belong to the
    node.
    """
    owners = _nodes_by_socket(root_pids)
    ends = (*_inet_socket_pairs("tcp"), *_inet_socket_pairs("udp"), *_unix_socket_pairs())
    pairs = {(owners[near], owners[far]) for near, far in ends if {near, far} <= owners.keys()}
    return {pair for a, b in pairs if a != b for pair in ((a, b), (b, a))}


def udp_listeners(root_pids: Mapping[str, int]) -> set[str]:
    """Return the nodes that have a UDP socket to which anybody may send."""
    inodes = {inode for state, _, _, inode in _sockets("udp") if state == _LISTENING["udp"]}
    owners = _nodes_by_socket(root_pids) if inodes else {}
    return {owners[inode] for inode in inodes & owners.keys()}


def _nodes_by_socket(root_pids: Mapping[str, int]) -> dict[int, str]:
    return {
        inode: node
        for process, node in _nodes_by_process(root_pids).items()
        for inode in sockets_of(process.pid)
    }


def _nodes_by_process(root_pids: Mapping[str, int]) -> dict[tree.TreeProcess, str]:
    trees = tree.list_trees(root_pids.values())
    return {process: node for node, root in root_pids.items() for process in trees[root]}


def _inet_socket_pairs(protocol: str) -> Iterator[tuple[int, int]]:
    """Yield the inode of each connected socket, and that of the socket that it talks to."""
    connections: dict[tuple[_Address, _Address], int] = {}
    listeners: dict[_Address, int] = {}
    for state, local, remote, inode in _sockets(protocol):
        if state == _ESTABLISHED:
            connections[local, remote] = inode
        elif state == _LISTENING[protocol]:
            listeners[local] = inode

    for (near, far), own in connections.items():
        # The other end has no inode of its own until it is accepted, and in UDP it never has one.
        other = connections.get((far, near)) or listeners.get(far)
        is_on_this_machine = far.host == near.host or far.host[:1] == b"\x7f"  # 127.x.x.x
        if not other and is_on_this_machine:  # The listener may be bound to all addresses.
            other = listeners.get(_Address(_ANY_HOST, far.port))
        if other:
            yield own, other


def _sockets(protocol: str) -> list[_Socket]:
    # The query yields nothing if the kernel does not support it; /proc is the slow fallback.
    return list(_query_sockets(protocol)) or list(_read_sockets(protocol))


def _query_sockets(protocol: str) -> Iterator[_Socket]:
    """Yield the sockets that listen or are connected."""
    states = 1 << _ESTABLISHED | 1 << _LISTENING[protocol]
    number = socket.IPPROTO_TCP if protocol == "tcp" else socket.IPPROTO_UDP
    for family, size in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        request = _INET_DIAG_REQ.pack(family, number, states) + _NO_SOCKET_ID
        for answer in query_sock_diag(request, is_dump=True):
            state, port, far_port, host, far_host, inode = _INET_DIAG_MSG.unpack_from(answer)
            local = _address(host[:size], int.from_bytes(port))
            yield state, local, _address(far_host[:size], int.from_bytes(far_port)), inode


def _read_sockets(protocol: str) -> Iterator[_Socket]:
    """Yield the same from /proc.  That is slow: it lists a minute's closed connections, too."""
    for table in (protocol, f"{protocol}6"):
        with suppress(FileNotFoundError):  # The kernel has no IPv6.
            for line in (tree.PROC / "net" / table).read_text().splitlines()[1:]:
                _, local, remote, state, *_, inode = line.split()[:10]
                yield int(state, 16), _parse_address(local), _parse_address(remote), int(inode)


def _parse_address(text: str) -> _Address:
    """Parse "0100007F:1F90": 32-bit words in the machine's byte order, and a port."""
    digits, _, port = text.partition(":")
    words = [int(digits[at : at + 8], 16) for at in range(0, len(digits), 8)]
    return _address(struct.pack(f"={len(words)}I", *words), int(port, 16))


def _address(host: bytes, port: int) -> _Address:
    host = host.removeprefix(_IPV4_IN_IPV6)
    return _Address(host if any(host) else _ANY_HOST, port)


def _unix_socket_pairs() -> Iterator[tuple[int, int]]:
    """Yield the inodes of the two ends of each connection between Unix sockets."""
    request = _UNIX_DIAG_REQ.pack(socket.AF_UNIX, _ALL_STATES, _UDIAG_SHOW_PEER)
    for answer in query_sock_diag(request, is_dump=True):
        if len(answer) >= _UNIX_DIAG_MSG.size:
            own, _, attribute, other = _UNIX_DIAG_MSG.unpack_from(answer)
            if attribute == _UNIX_DIAG_PEER:
                yield own, other


class CallerLookup:
    """Identifies the node that opened a connection.

    It looks for the process that holds the connection's other end. Listing the processes of all
    nodes takes milliseconds, and so does listing their sockets, so both lists are cached.  If each
    connection of a burst took that long, nodes would time out and connect again, without end.
    """

    def __init__(self, root_pids: Callable[[], Mapping[str, int]]) -> None:
        """Store ``root_pids``, a callback that maps each running node to its top process's PID."""
        self._root_pids = root_pids
        self._process_nodes: dict[tree.TreeProcess, str] = {}
        self._owners: dict[int, str] = {}

    def __call__(self, accepted: socket.socket) -> str:
        """Return the node that opened a loopback connection, or ``CLIENTS`` if no node did.

        ``accepted`` is our end of the connection. Linux does not tell who had a socket that is
        closed; the result is then ``UNIDENTIFIED``.
        """
        inode, _ = _peer_socket(accepted)
        if not inode:
            return UNIDENTIFIED
        if found := self._owners.get(inode) or self._rescan_for_owner(inode):
            return found
        if inode in sockets_of(os.getpid()):
            return CLIENTS

        # The caller may be a process that has started since we last listed them.
        self._process_nodes = _nodes_by_process(self._root_pids())
        if found := self._rescan_for_owner(inode):
            return found
        # A node may have closed the socket while we were looking for it.
        is_still_open = _peer_socket(accepted) == (inode, _ESTABLISHED)
        return CLIENTS if is_still_open else UNIDENTIFIED

    def _rescan_for_owner(self, inode: int) -> str | None:
        self._owners = {}
        for member, node in self._process_nodes.items():
            if (inodes := sockets_of(member.pid)) and tree.is_alive(member):
                self._owners |= dict.fromkeys(inodes, node)
        return self._owners.get(inode)


def _peer_socket(accepted: socket.socket) -> tuple[int, int]:
    """Return the inode (0 if closed) and TCP state of the socket that connected to ``accepted``."""
    try:
        ends = accepted.getpeername(), accepted.getsockname()
    except OSError:
        return 0, 0  # The connection is over.
    ports = b"".join(port.to_bytes(2) for _, port in ends)
    hosts = b"".join(socket.inet_aton(host).ljust(16, b"\0") for host, _ in ends)
    socket_id = ports + hosts + _ANY_INTERFACE + _INET_DIAG_NOCOOKIE
    request = _INET_DIAG_REQ.pack(socket.AF_INET, socket.IPPROTO_TCP, _ALL_STATES) + socket_id
    for answer in query_sock_diag(request):
        state, *_, inode = _INET_DIAG_MSG.unpack_from(answer)
        return inode, state
    return 0, 0  # There is no such socket any more.
