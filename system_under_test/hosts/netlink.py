"""Make and configure network interfaces in the calling thread's namespace; see rtnetlink(7).

Every function raises ``OSError`` if the kernel refuses.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
from typing import Final

_NEW_LINK, _NEW_ADDRESS, _NEW_ROUTE = 16, 20, 24
_ACKNOWLEDGED_REQUEST, _CREATE = 0x5, 0x600
_UP, _NO_ARP = 0x1, 0x80
_MAC, _NAME, _KIND_AND_DATA, _NAMESPACE = 1, 3, 18, 28  # The attributes of a link.
_KIND, _DATA, _PEER = 1, 2, 1
_LOCAL = 2  # An attribute of an address.
_DESTINATION, _THROUGH = 1, 4  # The attributes of a route.
_MAIN_TABLE = 254
_STATIC = 4
_ON_LINK = 253
_UNICAST = 1

_STATE, _DORMANT = 16, b"\5"
_FLAGS: Final = struct.Struct("16sH22x")
_GET_FLAGS, _RUNNING = 0x8913, 0x40
_ONE_MAC: Final = bytes.fromhex("020000000001")
"""All interfaces have this address and do without ARP, so any of them accepts any frame."""


def add_cable(name: str, far_name: str, far_namespace: int) -> None:
    """Make a veth pair, with its far end in the network namespace of that descriptor."""
    mac = _attribute(_MAC, _ONE_MAC)
    there = _attribute(_NAMESPACE, struct.pack("=I", far_namespace))
    peer = _attribute(_PEER, _link(far_name, _NO_ARP) + mac + there)
    veth = _attribute(_KIND_AND_DATA, _attribute(_KIND, b"veth") + _attribute(_DATA, peer))
    dormant = _attribute(_STATE, _DORMANT)  # In an unknown state it would count as running.
    _request(_NEW_LINK, _link(name, _NO_ARP) + mac + dormant + veth, _CREATE)


def bring_up(name: str) -> None:
    _request(_NEW_LINK, _link(name, _UP))


def await_carrier(name: str) -> None:
    """Wait until an interface sends: the kernel notices in the background that its peer is up."""
    request = _FLAGS.pack(name.encode(), 0)
    with socket.socket() as any_socket:
        while not _FLAGS.unpack(fcntl.ioctl(any_socket, _GET_FLAGS, request))[1] & _RUNNING:
            os.sched_yield()


def add_address(name: str, address: str, prefix_bits: int) -> None:
    """Give an interface an IPv4 address, and with it a route to its subnet."""
    head = struct.pack("=BBxxI", socket.AF_INET, prefix_bits, socket.if_nametoindex(name))
    _request(_NEW_ADDRESS, head + _attribute(_LOCAL, socket.inet_aton(address)), _CREATE)


def add_route(name: str, reaches: str, prefix_bits: int) -> None:
    """Send the packets for ``reaches``/``prefix_bits`` through an interface."""
    kind = _MAIN_TABLE, _STATIC, _ON_LINK, _UNICAST
    head = struct.pack("=BBxx4B4x", socket.AF_INET, prefix_bits, *kind)
    through = _attribute(_THROUGH, struct.pack("=I", socket.if_nametoindex(name)))
    _request(
        _NEW_ROUTE, head + _attribute(_DESTINATION, socket.inet_aton(reaches)) + through, _CREATE
    )


def _link(name: str, flags: int) -> bytes:
    return struct.pack("=8xII", flags, flags) + _attribute(_NAME, name.encode() + b"\0")


def _attribute(kind: int, data: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(data), kind) + data + bytes(-len(data) % 4)


def _request(kind: int, body: bytes, flags: int = 0) -> None:
    header = struct.pack("=IHH8x", 16 + len(body), kind, _ACKNOWLEDGED_REQUEST | flags)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(header + body)
        (status,) = struct.unpack_from("=i", kernel.recv(1 << 13), len(header))
    if status:
        raise OSError(-status, os.strerror(-status))
