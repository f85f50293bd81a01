"""Tests of the proxy's HTTP/2 relay alone, fed with bytes that are split anywhere or not HTTP/2."""

from __future__ import annotations

import contextlib
import random
import struct
from collections.abc import Callable, Iterable, Sequence

import pytest
from hpack import Decoder, InvalidTableIndexError
from hyperframe.frame import (
    ContinuationFrame,
    DataFrame,
    Frame,
    GoAwayFrame,
    HeadersFrame,
    RstStreamFrame,
    SettingsFrame,
    WindowUpdateFrame,
)
from hypothesis import given
from hypothesis import strategies as st

from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import RpcFault, RpcFaultKind
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.proxy.grpc_relay import GrpcRelay
from hearsay.nemesis.links.proxy.http2 import PREFACE, Header, Hop, RelayError, encode

REQUEST = ((b":method", b"POST"), (b":path", b"/test.Service/Ask"))


def relay_of(*conditions: RpcFault) -> GrpcRelay:
    forward, backward = (
        LinkState(Link(*ends), random.Random(1)) for ends in (("a", "b"), ("b", "a"))
    )
    for condition in conditions:
        forward.impose(condition)
    return GrpcRelay(forward, backward)


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    length = len(payload)
    return struct.pack("!BHBBI", length >> 16, length & 0xFFFF, kind, flags, stream) + payload


def request_for(stream: int = 1, data: bytes = b"question") -> bytes:
    """Return the bytes that a client sends for one call, starting with the HTTP/2 preface."""
    return PREFACE + SettingsFrame().serialize() + head(stream) + body(stream, data, "END_STREAM")


def head(stream: int, headers: Sequence[Header] = REQUEST) -> bytes:
    return bytes(HeadersFrame(stream, encode(headers), flags=("END_HEADERS",)).serialize())


def body(stream: int, data: bytes, *flags: str) -> bytes:
    return bytes(DataFrame(stream, data, flags=flags).serialize())


def heard(message: bytes | bytearray, *, preface: bool) -> list[Frame]:
    """Parse the HTTP/2 bytes ``message``; return the frames that belong to calls.

    If ``preface`` is true, the bytes must begin with a client's connection preface.
    """
    if preface:
        assert message.startswith(PREFACE)
        message = message[len(PREFACE) :]
    of_calls = HeadersFrame | DataFrame | RstStreamFrame | GoAwayFrame
    return [frame for frame in Hop().receive(bytes(message)) if isinstance(frame, of_calls)]


def sizes(frames: Iterable[Frame]) -> int:
    return sum(f.flow_controlled_length for f in frames if isinstance(f, DataFrame))


def feed(relay: GrpcRelay, data: bytes, cut: Callable[[int], int]) -> None:
    """Let the relay receive data from the client, in pieces whose sizes ``cut`` chooses."""
    while data:
        piece, data = data[: (size := cut(len(data)))], data[size:]
        relay.receive(True, piece, 0.0)


@pytest.mark.deep
@given(st.data())
def test_however_bytes_are_cut_the_same_goes_on(data: st.DataObject) -> None:
    whole, in_pieces = relay_of(), relay_of()
    message = request_for(data=b"x" * 1_000) + RstStreamFrame(1, 8).serialize()
    whole.receive(True, message, 0.0)
    feed(in_pieces, message, lambda left: data.draw(st.integers(1, left)))
    assert in_pieces.to_server == whole.to_server
    assert in_pieces.to_client == whole.to_client


@pytest.mark.parametrize(
    "message", [b"GET / HTTP/1.1\r\n", b"\x16\x03\x01\x02\x00", b"PRI * HTTP/9"]
)
def test_traffic_that_is_no_http2_passes_as_it_is(message: bytes) -> None:
    relay = relay_of(RpcFault(RpcFaultKind.DROP_REQUEST))
    relay.receive(True, message, 0.0)
    relay.receive(False, b"an answer", 0.0)
    relay.receive(True, b"more", 0.0)
    assert bytes(relay.to_server) == message + b"more"
    assert bytes(relay.to_client) == b"an answer"


def test_a_server_that_speaks_first_and_no_http2_is_heard() -> None:
    relay = relay_of()
    relay.receive(False, b"220 ready to serve you", 0.0)
    assert bytes(relay.to_client) == b"220 ready to serve you"


@given(st.binary(max_size=400), st.booleans())
def test_any_bytes_are_followed_or_refused(sent: bytes, from_client: bool) -> None:
    relay = relay_of(RpcFault(RpcFaultKind.DUPLICATE))
    relay.receive(True, request_for(), 0.0)
    with contextlib.suppress(RelayError):
        relay.receive(from_client, sent, 0.0)


@given(st.lists(st.tuples(st.integers(0, 10), st.integers(0, 255), st.integers(0, 5), st.binary())))
def test_any_frames_are_followed_or_refused(frames: list[tuple[int, int, int, bytes]]) -> None:
    for from_client in (True, False):
        relay = relay_of(RpcFault(RpcFaultKind.DUPLICATE, probability=0.5))
        relay.receive(True, request_for(), 0.0)
        with contextlib.suppress(RelayError):
            for kind, flags, stream, payload in frames:
                relay.receive(from_client, frame(kind, flags, stream, payload), 0.0)


def test_padding_and_blocks_in_pieces_are_understood() -> None:
    relay = relay_of()
    block = encode(REQUEST)
    relay.receive(
        True,
        PREFACE
        + HeadersFrame(1, block[:5], pad_length=3, flags=("PADDED",)).serialize()
        + ContinuationFrame(1, block[5:9]).serialize()
        + ContinuationFrame(1, block[9:], flags=("END_HEADERS",)).serialize()
        + DataFrame(1, b"question", pad_length=2, flags=("PADDED", "END_STREAM")).serialize(),
        0.0,
    )
    requests, expected = heard(relay.to_server, preface=True)
    assert isinstance(requests, HeadersFrame)
    assert Decoder().decode(requests.data, raw=True) == list(REQUEST)
    assert isinstance(expected, DataFrame)
    assert (expected.data, set(expected.flags)) == (b"question", {"END_STREAM"})


@given(st.lists(st.tuples(st.binary(max_size=300), st.binary(max_size=300))))
def test_headers_are_written_so_that_they_can_be_left_out(headers: list[Header]) -> None:
    decoder = Decoder(2**20)
    assert decoder.decode(encode(headers), raw=True) == headers
    with pytest.raises(InvalidTableIndexError):
        # Index 62 is the first entry of HPACK's dynamic table, which must still be empty.
        decoder.decode(b"\xbe")


def test_streams_are_numbered_afresh_behind_one_that_was_dropped() -> None:
    relay = relay_of(RpcFault(RpcFaultKind.DROP_REQUEST, probability=0.5))
    message = request_for(1)
    for stream in range(3, 41, 2):
        message += request_for(stream)[len(PREFACE) :]
    relay.receive(True, message, 0.0)
    went_on = heard(relay.to_server, preface=True)
    streams = [frame.stream_id for frame in went_on if isinstance(frame, HeadersFrame)]
    assert 0 < len(streams) < 20
    assert streams == list(range(1, 2 * len(streams), 2))


def test_windows_of_the_receiver_are_kept_and_those_of_the_sender_given_back() -> None:
    relay = relay_of()
    relay.receive(True, request_for()[:-17], 0.0)
    for _ in range(20):
        relay.receive(True, body(1, bytes(16_384)), 0.0)
    assert sizes(heard(relay.to_server, preface=True)) == 65_535
    relay.to_server.clear()
    for stream in (0, 1):
        relay.receive(False, WindowUpdateFrame(stream, 100_000).serialize(), 0.0)
    assert sizes(heard(relay.to_server, preface=False)) == 100_000


def test_a_goaway_names_the_streams_as_the_other_side_counts() -> None:
    relay = relay_of(RpcFault(RpcFaultKind.DROP_REQUEST, methods=("Lost",)))
    relay.receive(True, PREFACE + head(1, ((b":path", b"/test.Service/Lost"),)), 0.0)
    relay.receive(True, request_for(3)[len(PREFACE) :], 0.0)
    relay.receive(False, GoAwayFrame(last_stream_id=1).serialize(), 0.0)
    (goaway,) = heard(relay.to_client, preface=False)
    assert isinstance(goaway, GoAwayFrame)
    assert goaway.last_stream_id == 3


@pytest.mark.parametrize(
    "answer",
    [
        HeadersFrame(3, encode([(b":status", b"200")]), flags=("END_HEADERS", "END_STREAM")),
        RstStreamFrame(3, 2),
    ],
    ids=["answered", "aborted"],
)
@pytest.mark.parametrize("how", [RpcFaultKind.DROP_REPLY, None])
def test_a_goaway_names_what_the_server_has_done_even_if_the_client_has_no_answer(
    answer: Frame, how: RpcFaultKind | None
) -> None:
    relay = relay_of(*(RpcFault(kind) for kind in [how] if kind is not None))
    relay.receive(True, request_for(1) + request_for(3)[len(PREFACE) :], 0.0)
    relay.receive(False, answer.serialize(), 0.0)
    relay.receive(False, GoAwayFrame(last_stream_id=3).serialize(), 0.0)
    goaway = heard(relay.to_client, preface=False)[-1]
    assert isinstance(goaway, GoAwayFrame)
    assert goaway.last_stream_id == 3


def test_a_call_that_waits_when_the_server_leaves_never_arrives() -> None:
    relay = relay_of(RpcFault(RpcFaultKind.REORDER))
    relay.receive(True, request_for(1), 0.0)
    relay.to_server.clear()
    relay.receive(False, GoAwayFrame(last_stream_id=0).serialize(), 0.0)
    relay.release_all()
    assert heard(relay.to_server, preface=False) == []


def test_data_that_waits_for_a_window_is_lost_when_its_way_is_cut() -> None:
    relay = relay_of()
    relay.receive(True, request_for()[:-17], 0.0)
    for _ in range(5):
        relay.receive(True, body(1, bytes(16_384)), 0.0)
    assert not relay.drop_held(to_server=False)
    assert relay.drop_held(to_server=True)
    assert not relay.drop_held(to_server=True)
