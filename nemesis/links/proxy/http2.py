"""One side of a relayed HTTP/2 connection (RFC 9113): its framing and flow control.

It is pure: callers feed bytes in and take bytes out.  It has only what a relay needs: priorities,
pushes and frames of unknown kinds are dropped, as the standard allows.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, TypeAlias, assert_never, cast

from hpack import Decoder, Encoder, HPACKError, NeverIndexedHeaderTuple
from hyperframe.exceptions import HyperframeError
from hyperframe.frame import (
    ContinuationFrame,
    DataFrame,
    Frame,
    HeadersFrame,
    RstStreamFrame,
    SettingsFrame,
    WindowUpdateFrame,
)

Header: TypeAlias = tuple[bytes, bytes]

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEADER_BYTES: Final = 9
FRAME_MAX_BYTES: Final = 16384
"""The largest frame payload, in bytes, that every HTTP/2 peer must accept."""
INITIAL_WINDOW_BYTES: Final = 65_535
# HTTP/2 fixes the sizes above; the next four are guesses.
STREAM_WINDOW_BYTES: Final = 1 << 20
"""The flow-control window that we grant for each stream."""
CONNECTION_WINDOW_BYTES: Final = 1 << 24
"""The flow-control window that we grant for all streams together, in bytes."""
GRANT_MIN_BYTES: Final = 1 << 17
"""A WINDOW_UPDATE frame is sent only once at least this many bytes can be granted."""
HEADER_BLOCK_MAX_BYTES: Final = 1 << 20
"""A longer block of headers ends the connection."""


class RelayError(ValueError):
    """A peer does not send valid HTTP/2, so the connection is of no further use."""


HOP_BY_HOP_SETTINGS: Final = frozenset(
    {
        SettingsFrame.HEADER_TABLE_SIZE,
        SettingsFrame.ENABLE_PUSH,
        SettingsFrame.INITIAL_WINDOW_SIZE,
        SettingsFrame.MAX_FRAME_SIZE,
    }
)
"""The HTTP/2 settings that the proxy agrees on with each peer separately, and never forwards."""

KNOWN_SETTING_MAX: Final = 0xFF
"""HTTP/2 settings whose identifier is higher than this are not forwarded.

The library hyperframe would garble them: it writes only the lowest byte of an identifier. Dropping
them is harmless, because they are optional extensions. For example, gRPC falls back from raw binary
metadata to base64.
"""


@dataclass(frozen=True, slots=True)
class Headers:
    """A block of headers; ``ends_stream`` says whether it ends the stream."""

    headers: Sequence[Header]
    ends_stream: bool


@dataclass(frozen=True, slots=True)
class Data:
    """A piece of a stream's data; ``ends_stream`` says whether it ends the stream.

    ``credit`` is the flow-control window of the peer that sent the data. Once n bytes of the data
    are forwarded, that peer may send n more.
    """

    data: bytes
    ends_stream: bool
    credit: ReceiveWindow | None = None


@dataclass(frozen=True, slots=True)
class Reset:
    """The end of a stream by an error, with its HTTP/2 code."""

    code: int


Item: TypeAlias = Headers | Data | Reset


class ReceiveWindow:
    """The flow-control window that we grant a peer on one stream.

    Grants are added up, and sent as one WINDOW_UPDATE frame once they reach ``GRANT_MIN_BYTES``.
    """

    __slots__ = ("_hop", "_stream", "_unacked_bytes")

    def __init__(self, hop: Hop, stream: int) -> None:
        self._hop = hop
        self._stream = stream
        self._unacked_bytes = 0

    def grant(self, size_bytes: int) -> None:
        self._unacked_bytes += size_bytes
        if self._unacked_bytes >= GRANT_MIN_BYTES:
            self._hop.send_window_update(self._stream, self._unacked_bytes)
            self._unacked_bytes = 0


class SendQueue:
    """The queue of headers, data and resets that we send on one HTTP/2 stream.

    They are sent in order, as far as flow control allows. Nothing is sent before the stream is
    opened (``stream`` is 0 until then), or while ``held`` is true. Anything added after the end of
    the stream is dropped.
    """

    __slots__ = ("_closed", "_hop", "_items", "_window", "held", "stream")

    def __init__(self, hop: Hop, stream: int = 0) -> None:
        self._hop = hop
        self._items: deque[Item] = deque()
        self._window = hop.initial_window
        self.stream = stream
        self.held = False
        self._closed = False
        if stream:
            hop.send_queues[stream] = self

    def put(self, item: Item) -> None:
        if not self._closed:
            self._items.append(item)
            self.flush()

    def open(self, stream: int) -> None:
        self.stream = stream
        self._window = self._hop.initial_window
        self._hop.send_queues[stream] = self
        self.flush()

    def drop_queued(self) -> bool:
        """Drop the queued items.  Return whether there were any."""
        had_items = bool(self._items)
        self._items.clear()
        return had_items

    def release(self) -> None:
        """Stop delaying this stream, and send what was queued meanwhile."""
        self.held = False
        self.flush()

    def reset(self, code: int) -> None:
        """Reset the stream if it was opened; queued items are lost."""
        self._items.clear()
        self.held = False
        if self.stream:
            self.put(Reset(code))
        self.close()

    def close(self) -> None:
        """Send nothing more on this stream."""
        self._items.clear()
        self._closed = True
        self._hop.send_queues.pop(self.stream, None)

    def grow_window(self, size_bytes: int) -> None:
        self._window += size_bytes
        self.flush()

    def flush(self) -> None:
        """Send queued items, until none is left or flow control stops us."""
        hop = self._hop
        while self._items and self.stream and not self.held:
            item = self._items[0]
            match item:
                case Headers(headers=headers, ends_stream=end):
                    hop.send_headers(self.stream, headers, ends_stream=end)
                case Data(data=data, ends_stream=end, credit=credit):
                    available_bytes = min(self._window, hop.window, FRAME_MAX_BYTES)
                    if data and available_bytes <= 0:
                        return  # The peer's next WINDOW_UPDATE flushes the queue again.

                    sent = data[:available_bytes] if data else b""
                    rest = data[len(sent) :]
                    self._window -= len(sent)
                    hop.window -= len(sent)
                    hop.send_frame(
                        DataFrame(self.stream, sent, flags=_end_stream_flags(end and not rest))
                    )
                    if credit is not None:
                        credit.grant(len(sent))
                    if rest:
                        self._items[0] = Data(rest, end, credit)
                        continue
                case Reset(code=code):
                    hop.send_frame(RstStreamFrame(self.stream, code))
                case _:
                    assert_never(item)

            self._items.popleft()
            if isinstance(item, Reset) or item.ends_stream:
                self.close()


class Hop:
    """Our end of the connection with one peer.

    ``out`` collects the bytes to send to the peer. ``send_queues`` has the ``SendQueue`` of each
    stream on which we may still send.
    """

    def __init__(self) -> None:
        self.out = bytearray()
        self.send_queues: dict[int, SendQueue] = {}
        self.window = INITIAL_WINDOW_BYTES
        self.initial_window = INITIAL_WINDOW_BYTES
        self._decoder = Decoder(HEADER_BLOCK_MAX_BYTES)
        self._read_buffer = bytearray()
        self._unacked_bytes = 0
        self._partial_headers: HeadersFrame | None = None

    def send_preface(self, preface: bytes = b"") -> None:
        """Send ``preface`` (only clients have one), our settings and the first window update."""
        self.out += preface
        settings = {SettingsFrame.INITIAL_WINDOW_SIZE: STREAM_WINDOW_BYTES}
        if preface:  # Only clients decide about pushes; a server must not send this.
            settings[SettingsFrame.ENABLE_PUSH] = 0
        self.send_frame(SettingsFrame(settings=settings))
        self.send_window_update(0, CONNECTION_WINDOW_BYTES - INITIAL_WINDOW_BYTES)

    def receive(self, data: bytes | memoryview) -> Iterator[Frame]:
        """Yield the frames that are complete by now; a block of headers counts as one frame.

        Raises:
            RelayError: The data is not valid HTTP/2.
        """
        buffer = self._read_buffer
        buffer += data
        while len(buffer) >= HEADER_BYTES:
            try:
                frame, length = Frame.parse_frame_header(memoryview(bytes(buffer[:HEADER_BYTES])))
                if length > FRAME_MAX_BYTES:
                    raise RelayError(f"a frame has {length:,} bytes, more than allowed")
                if len(buffer) < HEADER_BYTES + length:
                    return
                frame.parse_body(memoryview(bytes(buffer[HEADER_BYTES : HEADER_BYTES + length])))
            except HyperframeError as error:
                raise RelayError(f"{type(error).__name__}: {error}") from error
            del buffer[: HEADER_BYTES + length]
            if (whole := self._assemble(frame)) is not None:
                yield whole

    def _assemble(self, frame: Frame) -> Frame | None:
        """Join a HEADERS frame with its continuations; return ``None`` until it is complete."""
        partial_headers = self._partial_headers
        if partial_headers is not None:
            if (
                not isinstance(frame, ContinuationFrame)
                or frame.stream_id != partial_headers.stream_id
            ):
                raise RelayError("another frame interrupts a block of headers")
            partial_headers.data += frame.data
            if len(partial_headers.data) > HEADER_BLOCK_MAX_BYTES:
                raise RelayError("a block of headers is too long")
            if "END_HEADERS" not in frame.flags:
                return None
            self._partial_headers = None
            return partial_headers

        if isinstance(frame, HeadersFrame) and "END_HEADERS" not in frame.flags:
            self._partial_headers = frame
            return None
        if isinstance(frame, DataFrame):
            self._unacked_bytes += frame.flow_controlled_length
            if self._unacked_bytes >= GRANT_MIN_BYTES:
                self.send_window_update(0, self._unacked_bytes)
                self._unacked_bytes = 0
        return frame

    def decode_headers(self, frame: HeadersFrame) -> list[Header]:
        """Decode the headers of a frame.

        The HPACK decoder has state, so call this exactly once for each HEADERS frame, in order.

        Raises:
            RelayError: The headers cannot be read.
        """
        try:
            return cast("list[Header]", self._decoder.decode(frame.data, raw=True))
        except HPACKError as error:
            raise RelayError(f"{type(error).__name__}: {error}") from error

    def apply_settings(self, frame: SettingsFrame) -> Mapping[int, int]:
        """Apply and acknowledge a peer's settings; return those to pass on to the other peer."""
        initial_window = frame.settings.get(SettingsFrame.INITIAL_WINDOW_SIZE)
        if initial_window is not None:
            change = initial_window - self.initial_window
            self.initial_window = initial_window
            for queue in tuple(self.send_queues.values()):
                queue.grow_window(change)
        self.send_frame(SettingsFrame(flags=("ACK",)))
        return {
            name: value
            for name, value in frame.settings.items()
            if name <= KNOWN_SETTING_MAX and name not in HOP_BY_HOP_SETTINGS
        }

    def on_window_update(self, frame: WindowUpdateFrame) -> None:
        """Handle a WINDOW_UPDATE frame: enlarge the send window, and send what was waiting."""
        size_bytes = frame.window_increment
        if frame.stream_id:
            if (queue := self.send_queues.get(frame.stream_id)) is not None:
                queue.grow_window(size_bytes)
            return
        self.window += size_bytes
        for queue in tuple(self.send_queues.values()):
            queue.flush()

    def drop_queued(self) -> bool:
        """Drop the unsent headers, data and resets of all streams; return whether any existed."""
        had_items = [queue.drop_queued() for queue in self.send_queues.values()]
        return any(had_items)

    def send_window_update(self, stream: int, size_bytes: int) -> None:
        """Let the peer send ``size_bytes`` more on a stream; stream 0 means the connection."""
        self.send_frame(WindowUpdateFrame(stream, size_bytes))

    def send_headers(self, stream: int, headers: Sequence[Header], *, ends_stream: bool) -> None:
        block = encode(headers)
        first, rest = block[:FRAME_MAX_BYTES], block[FRAME_MAX_BYTES:]
        frame: Frame = HeadersFrame(stream, first, flags=_end_stream_flags(ends_stream))
        while rest:
            self.send_frame(frame)
            frame = ContinuationFrame(stream, rest[:FRAME_MAX_BYTES])
            rest = rest[FRAME_MAX_BYTES:]
        frame.flags.add("END_HEADERS")
        self.send_frame(frame)

    def send_frame(self, frame: Frame) -> None:
        self.out += frame.serialize()


def encode(headers: Sequence[Header]) -> bytes:
    """Encode ``headers`` as an HPACK block that does not depend on any earlier block.

    The headers are marked as never indexed (RFC 7541, 6.2.3), so they do not change the receiver's
    table. The relay can therefore drop, repeat and reorder blocks.
    """
    never_indexed = [NeverIndexedHeaderTuple(name, value) for name, value in headers]
    return Encoder().encode(never_indexed, huffman=False)


def _end_stream_flags(ends_stream: bool) -> tuple[str, ...]:
    return ("END_STREAM",) if ends_stream else ()
