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

SEGMENT_MAX_BYTES: Final = 1400
"""The most bytes of data in a forged segment; with any headers, it fits an MTU of 1500."""

_ETHERNET_OFFSET: Final = 10
IP_OFFSET: Final = _ETHERNET_OFFSET + 14
_IP_HEADER: Final = struct.Struct("!B5xHxB6x4s")
"""Version and header length; flags and fragment offset; protocol; destination."""
_TCP_HEADER: Final = struct.Struct("!HHIIBB")
"""Both ports; sequence; acknowledgement; header length; flags."""
_IP_WORDS_MASK: Final = 0x0F
"""The part of an IP header's first byte that has its length, in words of four bytes."""
_IP_CHECKSUM_AT: Final = 10
_IP_ADDRESSES: Final = slice(IP_OFFSET + 12, IP_OFFSET + 20)
_TCP_SEQUENCE: Final = slice(4, 8)
_TCP_FLAGS_AT: Final = 13
_TCP_CHECKSUM: Final = slice(16, 18)
_TCP_NO_OPTIONS: Final = 5 << 4  # A header of five words.
_ICMP_CHECKSUM_AT: Final = 2
_ICMP_HEADER_BYTES: Final = 8
_ICMP_QUOTED_BYTES: Final = 8
_FRAGMENT_OFFSET_MASK: Final = 0x1FFF
_MORE_FRAGMENTS: Final = 0x2000
_DESTINATION_UNREACHABLE: Final = b"\3"
_PORT_UNREACHABLE: Final = b"\3\3"
_SEQUENCE_MODULUS: Final = 2**32

Ports: TypeAlias = tuple[int, int]
"""The source port and the destination port."""


class Packet(NamedTuple):
    """A frame, and what its headers say.  The last five fields describe only TCP segments.

    Attributes:
        destination: The four bytes of the address.
        payload_bytes: The number of bytes of data.
    """

    frame: bytes
    protocol: int
    destination: bytes
    ports: Ports | None = None
    sequence: int = 0
    ack: int = 0
    flags: int = 0
    payload_bytes: int = 0

    @property
    def size_bytes(self) -> int:
        """Return the number of bytes of the IP packet."""
        return len(self.frame) - IP_OFFSET

    @property
    def is_multicast(self) -> bool:
        """Return whether this is a multicast or a broadcast."""
        return self.destination[0] >= 224 or self.destination[3] == 255

    @property
    def is_loopback(self) -> bool:
        return self.destination[0] == 127

    @property
    def receiving_port(self) -> int:
        """Return the port of the socket that this packet is meant for; 0 if there is none.

        An ICMP error is meant for the socket that has sent the packet which it quotes.
        """
        offset = _transport_offset(self)
        if self.protocol in (TCP, UDP):
            return int.from_bytes(self.frame[offset + 2 : offset + 4])
        if self.protocol == ICMP and self.frame[offset : offset + 1] == _DESTINATION_UNREACHABLE:
            quoted = self.frame[offset + _ICMP_HEADER_BYTES :]
            header_bytes = (int.from_bytes(quoted[:1]) & _IP_WORDS_MASK) * 4
            return int.from_bytes(quoted[header_bytes : header_bytes + 2])
        return 0

    @property
    def is_later_fragment(self) -> bool:
        return bool(_IP_HEADER.unpack_from(self.frame, IP_OFFSET)[1] & _FRAGMENT_OFFSET_MASK)


def parse(frame: bytes) -> Packet | None:
    """Read the headers of ``frame``; return ``None`` if it is not IPv4, or is cut short."""
    try:
        version_ihl, fragment, protocol, destination = _IP_HEADER.unpack_from(frame, IP_OFFSET)
        if version_ihl >> 4 != 4:
            return None
        if protocol != TCP or fragment & (_FRAGMENT_OFFSET_MASK | _MORE_FRAGMENTS):
            return Packet(frame, protocol, destination)
        offset = IP_OFFSET + (version_ihl & _IP_WORDS_MASK) * 4
        source, target, sequence, ack, data_offset, flags = _TCP_HEADER.unpack_from(frame, offset)
    except struct.error:
        return None
    length = len(frame) - offset - (data_offset >> 4) * 4
    return Packet(frame, TCP, destination, (source, target), sequence, ack, flags, length)


def reset_for(segment: Packet) -> bytes:
    """Return the frame with which a host answers a segment of a connection that it lacks."""
    assert segment.ports is not None
    if segment.flags & ACK:
        sequence, ack, flags = segment.ack, 0, RST
    else:
        used = segment.payload_bytes
        if segment.flags & SYN:  # It takes up a sequence number.
            used += 1
        sequence = 0
        ack = (segment.sequence + used) % _SEQUENCE_MODULUS
        flags = RST | ACK
    header = _TCP_HEADER.pack(*reversed(segment.ports), sequence, ack, _TCP_NO_OPTIONS, flags)
    header += bytes(6)  # The window, the checksum and the urgent pointer.
    return _forge(segment, TCP, header, is_answer=True)


def unreachable_for(datagram: Packet) -> bytes:
    """Return the frame with which a host answers a datagram for a port that is closed."""
    quoted = datagram.frame[IP_OFFSET : _transport_offset(datagram) + _ICMP_QUOTED_BYTES]
    return _forge(
        datagram, ICMP, _PORT_UNREACHABLE.ljust(_ICMP_HEADER_BYTES, b"\0") + quoted, is_answer=True
    )


def split(segment: Packet, ends: Sequence[int] = ()) -> Iterator[Packet]:
    """Yield the data of ``segment`` in segments of ``SEGMENT_MAX_BYTES``, then any FIN by itself.

    With ``ends``, the data is also split at each of these offsets, and stops at the last.
    """
    data_at = len(segment.frame) - segment.payload_bytes
    length = ends[-1] if ends else segment.payload_bytes
    header = bytearray(segment.frame[_transport_offset(segment) : data_at])
    header[_TCP_CHECKSUM] = bytes(2)  # ``_forge`` computes the checksum.
    boundaries = sorted({*range(0, length, SEGMENT_MAX_BYTES), *ends, length})
    if segment.flags & FIN:
        boundaries.append(length)  # An empty last segment carries the FIN.
    for start, end in itertools.pairwise(boundaries):
        data = segment.frame[data_at + start : data_at + end]
        sequence = (segment.sequence + start) % _SEQUENCE_MODULUS
        flags = segment.flags & ~FIN if data else segment.flags
        header[_TCP_SEQUENCE] = sequence.to_bytes(4)
        header[_TCP_FLAGS_AT] = flags
        frame = _forge(segment, TCP, bytes(header) + data, is_answer=False)
        yield segment._replace(frame=frame, sequence=sequence, flags=flags, payload_bytes=len(data))


def _transport_offset(packet: Packet) -> int:
    return IP_OFFSET + (packet.frame[IP_OFFSET] & _IP_WORDS_MASK) * 4


def _forge(template: Packet, protocol: int, body: bytes, *, is_answer: bool) -> bytes:
    """Return a frame that goes the way of ``template``, or back.  The checksum in ``body`` is 0."""
    macs = template.frame[_ETHERNET_OFFSET : IP_OFFSET - 2]
    addresses = template.frame[_IP_ADDRESSES]
    if is_answer:
        macs, addresses = macs[6:] + macs[:6], addresses[4:] + addresses[:4]

    if protocol == TCP:
        pseudo_header = addresses + struct.pack("!HH", TCP, len(body))
        body = _with_checksum(body, _TCP_CHECKSUM.start, pseudo_header=pseudo_header)
    else:
        body = _with_checksum(body, _ICMP_CHECKSUM_AT)

    # The fields are: version 4 with a header of 20 bytes, the total length, and the time to live.
    header = struct.pack("!BxH4xBB2x", 0x45, 20 + len(body), 64, protocol) + addresses
    ethernet = macs + b"\x08\0"  # The type of IPv4.
    return bytes(_ETHERNET_OFFSET) + ethernet + _with_checksum(header, _IP_CHECKSUM_AT) + body


def _with_checksum(data: bytes, offset: int, pseudo_header: bytes = b"") -> bytes:
    # 2**16 is 1 modulo 0xFFFF, so the remainder is the ones' complement sum of RFC 1071.
    total = int.from_bytes(pseudo_header + data + bytes(len(data) % 2))
    return data[:offset] + (-total % 0xFFFF).to_bytes(2) + data[offset + 2 :]
