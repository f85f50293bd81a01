"""Read and forge IPv4 packets (RFC 791), with TCP (RFC 9293) and ICMP (RFC 792).

A *frame* is what a packet socket with ``PACKET_VNET_HDR`` reads and writes: a header with the
state of the kernel's offloads, an Ethernet header, and the packet. Because of the offloads, a
frame may be far longer than the link's MTU, and its checksum unfinished; the receiving kernel
accepts both.
"""

from __future__ import annotations

import itertools
import struct
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple, TypeAlias

ICMP: Final = 1
IGMP: Final = 2
TCP: Final = 6
UDP: Final = 17

FIN: Final = 0x01
SYN: Final = 0x02
RST: Final = 0x04
ACK: Final = 0x10

PIECE_MAX: Final = 1400
"""The most bytes of data in a forged segment; with any headers, it fits an MTU of 1500."""

_ETHERNET_AT: Final = 10
IP_AT: Final = _ETHERNET_AT + 14
_IP: Final = struct.Struct("!B5xHxB6x4s")
_TCP: Final = struct.Struct("!HHIIBB")
_OFFSET: Final = 0x1FFF
_MORE_FRAGMENTS: Final = 0x2000
_SEQUENCES: Final = 2**32

Ports: TypeAlias = tuple[int, int]
"""The source port and the destination port."""


class Packet(NamedTuple):
    """A frame, and what its headers say.  The last five fields describe only TCP segments.

    Attributes:
        destination: The four bytes of the address.
        length: The number of bytes of data.
    """

    frame: bytes
    protocol: int
    destination: bytes
    ports: Ports | None = None
    sequence: int = 0
    acknowledged: int = 0
    flags: int = 0
    length: int = 0

    @property
    def size(self) -> int:
        """Return the number of bytes of the IP packet."""
        return len(self.frame) - IP_AT

    @property
    def is_for_all(self) -> bool:
        """Return whether this is a multicast or a broadcast."""
        return self.destination[0] >= 224 or self.destination[3] == 255

    @property
    def is_later_fragment(self) -> bool:
        return bool(_IP.unpack_from(self.frame, IP_AT)[1] & _OFFSET)


def parse(frame: bytes) -> Packet | None:
    """Read the headers of ``frame``; return ``None`` if it is not IPv4, or is cut short."""
    try:
        first, fragment, protocol, destination = _IP.unpack_from(frame, IP_AT)
        if first >> 4 != 4:
            return None
        if protocol != TCP or fragment & (_OFFSET | _MORE_FRAGMENTS):
            return Packet(frame, protocol, destination)
        at = IP_AT + (first & 15) * 4
        source, target, sequence, acknowledged, words, flags = _TCP.unpack_from(frame, at)
    except struct.error:
        return None
    length = len(frame) - at - (words >> 4) * 4
    return Packet(frame, TCP, destination, (source, target), sequence, acknowledged, flags, length)


def reset_for(segment: Packet) -> bytes:
    """Return the frame with which a host answers a segment of a connection that it lacks."""
    assert segment.ports is not None
    if segment.flags & ACK:
        sequence, acknowledged, flags = segment.acknowledged, 0, RST
    else:
        used = segment.length + bool(segment.flags & SYN)
        sequence = 0
        acknowledged = (segment.sequence + used) % _SEQUENCES
        flags = RST | ACK
    header = _TCP.pack(*reversed(segment.ports), sequence, acknowledged, 5 << 4, flags) + bytes(6)
    return _forge(segment, TCP, header, is_answer=True)


def unreachable_for(datagram: Packet) -> bytes:
    """Return the frame with which a host answers a datagram for a port that is closed."""
    quoted = datagram.frame[IP_AT : _transport_at(datagram) + 8]
    return _forge(datagram, ICMP, b"\3\3" + bytes(6) + quoted, is_answer=True)


def split(segment: Packet, ends: Sequence[int] = ()) -> Iterator[Packet]:
    """Yield the data of ``segment`` in segments of ``PIECE_MAX`` bytes, then any FIN by itself.

    With ``ends``, the data is also split at each of these offsets, and stops at the last.
    """
    data_at = len(segment.frame) - segment.length
    length = ends[-1] if ends else segment.length
    header = bytearray(segment.frame[_transport_at(segment) : data_at])
    header[16:18] = bytes(2)
    borders = sorted({*range(0, length, PIECE_MAX), *ends, length})
    for start, end in itertools.pairwise([*borders, *[length] * (segment.flags & FIN)]):
        data = segment.frame[data_at + start : data_at + end]
        sequence = (segment.sequence + start) % _SEQUENCES
        flags = segment.flags & ~FIN if data else segment.flags
        header[4:8], header[13] = sequence.to_bytes(4), flags
        frame = _forge(segment, TCP, bytes(header) + data, is_answer=False)
        yield segment._replace(frame=frame, sequence=sequence, flags=flags, length=len(data))


def _transport_at(packet: Packet) -> int:
    return IP_AT + (packet.frame[IP_AT] & 15) * 4


def _forge(model: Packet, protocol: int, body: bytes, *, is_answer: bool) -> bytes:
    """Return a frame that goes the way of ``model``, or back.  The checksum in ``body`` is 0."""
    macs, ends = model.frame[_ETHERNET_AT : IP_AT - 2], model.frame[IP_AT + 12 : IP_AT + 20]
    if is_answer:
        macs, ends = macs[6:] + macs[:6], ends[4:] + ends[:4]
    if protocol == TCP:
        body = _with_checksum(body, 16, ends + struct.pack("!HH", TCP, len(body)))
    else:
        body = _with_checksum(body, 2)
    header = struct.pack("!BxH4xBB2x", 0x45, 20 + len(body), 64, protocol) + ends
    return bytes(_ETHERNET_AT) + macs + b"\x08\0" + _with_checksum(header, 10) + body


def _with_checksum(data: bytes, at: int, pseudo_header: bytes = b"") -> bytes:
    # 2**16 is 1 modulo 0xFFFF, so the remainder is the ones' complement sum of RFC 1071.
    total = int.from_bytes(pseudo_header + data + bytes(len(data) % 2))
    return data[:at] + (-total % 0xFFFF).to_bytes(2) + data[at + 2 :]
