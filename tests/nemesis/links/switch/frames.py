"""Frames as hosts send them, made and checked without the code under test."""

from __future__ import annotations

import socket
import struct
from typing import Final

from hearsay.nemesis.links.switch.packet import ACK, IP_OFFSET, TCP, UDP

ADDRESSES: Final = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}


def frame(source: str, target: str, protocol: int, body: bytes, fragment: int = 0) -> bytes:
    """Return a frame without checksums; ``target`` is the name of a host, or an address."""
    ends = b"".join(socket.inet_aton(ADDRESSES.get(end, end)) for end in (source, target))
    header = struct.pack("!BxHxxHBBxx", 0x45, 20 + len(body), fragment, 64, protocol)
    return bytes(22) + b"\x08\0" + header + ends + body


def datagram(source: str, target: str, data: bytes = b"hello", fragment: int = 0) -> bytes:
    return frame(source, target, UDP, struct.pack("!HHHxx", 7, 9, 8 + len(data)) + data, fragment)


def segment(
    source: str,
    target: str,
    ports: tuple[int, int],
    flags: int = ACK,
    data: bytes = b"",
    *,
    numbers: tuple[int, int] = (1, 1),
) -> bytes:
    """Return a TCP segment; ``numbers`` are its sequence number and what it acknowledges."""
    header = struct.pack("!HHIIBB6x", *ports, *numbers, 5 << 4, flags)
    return frame(source, target, TCP, header + data)


def has_right_checksums(forged: bytes) -> bool:
    header, body = forged[IP_OFFSET : IP_OFFSET + 20], forged[IP_OFFSET + 20 :]
    if header[9] == TCP:
        body = header[12:] + struct.pack("!HH", TCP, len(body)) + body
    return _sum(header) == _sum(body) == 0xFFFF


def _sum(data: bytes) -> int:
    total = 0
    for (word,) in struct.iter_unpack("!H", data + bytes(len(data) % 2)):
        total += word
        total = (total & 0xFFFF) + (total >> 16)
    return total
