from __future__ import annotations

import pytest

from hearsay.nemesis.links.switch.packet import (
    ACK,
    FIN,
    ICMP,
    IP_OFFSET,
    RST,
    SYN,
    TCP,
    Packet,
    parse,
    reset_for,
    split,
    unreachable_for,
)
from tests.nemesis.links.switch.frames import datagram, frame, has_right_checksums, segment

A = bytes((10, 0, 0, 1))
LAST = 2**32 - 1


def read(data: bytes) -> Packet:
    packet = parse(data)
    assert packet is not None
    return packet


def test_a_frame_that_is_cut_short_or_not_ipv4_is_no_packet() -> None:
    whole = segment("a", "b", (1, 2))
    assert all(parse(whole[:size]) is None for size in range(IP_OFFSET + 34))
    assert parse(whole[:IP_OFFSET] + b"\x60" + whole[IP_OFFSET + 1 :]) is None


def test_the_data_of_a_fragment_are_not_taken_for_ports() -> None:
    assert read(frame("a", "b", TCP, bytes(40), fragment=100)).ports is None


@pytest.mark.parametrize(
    ("flags", "numbers", "expected"),
    [
        (SYN, (LAST, 0), (0, 0, RST | ACK)),
        (SYN, (5, 0), (0, 6, RST | ACK)),
        (ACK, (5, 8), (8, 0, RST)),
    ],
)
def test_a_reset_has_the_numbers_that_the_sender_expects(
    flags: int, numbers: tuple[int, int], expected: tuple[int, int, int]
) -> None:
    reset = read(reset_for(read(segment("a", "b", (1, 2), flags, numbers=numbers))))
    assert (reset.destination, reset.ports) == (A, (2, 1))
    assert (reset.sequence, reset.ack, reset.flags) == expected
    assert has_right_checksums(reset.frame)


def test_port_unreachable_quotes_the_headers_of_the_datagram() -> None:
    sent = datagram("a", "b")
    answer = read(unreachable_for(read(sent)))
    assert (answer.protocol, answer.destination) == (ICMP, A)
    assert answer.frame.endswith(sent[IP_OFFSET : IP_OFFSET + 28])
    assert has_right_checksums(answer.frame)


def test_the_pieces_of_a_segment_hold_its_data_and_then_its_end() -> None:
    data = bytes(range(251)) * 11
    whole = read(segment("a", "b", (1, 2), ACK | FIN, data, numbers=(LAST, 7)))
    pieces = list(split(whole))
    assert pieces == [read(piece.frame) for piece in pieces]
    assert [(piece.sequence, piece.flags) for piece in pieces] == [
        (LAST, ACK),
        (1399, ACK),
        (len(data) - 1, ACK | FIN),
    ]
    assert b"".join(piece.frame[IP_OFFSET + 40 :] for piece in pieces) == data
    assert all(has_right_checksums(piece.frame) for piece in pieces)
