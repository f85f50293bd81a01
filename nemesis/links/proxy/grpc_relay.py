"""A relay for HTTP/2 that can lose, repeat, delay, reorder and fail single gRPC calls.

The relay is a full HTTP/2 peer of both client and server, so that it can drop, repeat or delay a
call: stream numbers and flow-control windows are separate on each side. It knows nothing of
protobuf: a call is one HTTP/2 stream, whatever it carries.

Protocols other than HTTP/2 pass unchanged.  The relay is pure: callers feed bytes in, take bytes
out, and tell it the time.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from hyperframe.frame import (
    DataFrame,
    Frame,
    GoAwayFrame,
    HeadersFrame,
    PingFrame,
    RstStreamFrame,
    SettingsFrame,
    WindowUpdateFrame,
)

from hearsay.nemesis.links.conditions import RpcFaultKind
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.proxy.http2 import (
    HEADER_BYTES,
    PREFACE,
    Data,
    Header,
    Headers,
    Hop,
    ReceiveWindow,
    Reset,
    SendQueue,
)
from hearsay.nemesis.links.sampling import (
    REORDER_MAX_NS,
    FaultAction,
    sample_reply_action,
    sample_request_action,
)

ERROR_DETAILS: Final = "error injected by the proxy"
_RESPONSE_HEADERS: Final[tuple[Header, ...]] = (
    (b":status", b"200"),
    (b"content-type", b"application/grpc"),
)
_STREAM_ID_MAX: Final = 0x7FFFFFFF
_NO_CLIENT_STREAM: Final = 0
"""Stands for the client's stream ID of a duplicate that we injected; no call has this ID."""
_UNKNOWN_STREAM: Final = (_NO_CLIENT_STREAM, None)


@dataclass(slots=True, eq=False)
class _Call:
    """One gRPC call passing through the proxy: an HTTP/2 stream that the client opened.

    The relay forgets a call when both directions have ended, or when either side resets it.  A call
    whose reply is lost never ends by itself; it stays until the client gives up and resets it.

    Attributes:
        reply: The outgoing stream to the client.
        window: The client's credit for the bytes of its request.
        requests: The streams on which we forward it to the server: normally one, several if the
            call is duplicated, none if it is dropped.
        ignores_reply: True if the server's reply is not passed on, because a fault loses it, or
            because we have answered in the server's place.
        reply_begun: True once the server has sent its first headers.
        request_ended, reply_ended: True once that direction of the client's stream has ended.
    """

    reply: SendQueue
    window: ReceiveWindow
    requests: list[SendQueue] = field(default_factory=list)
    ignores_reply: bool = False
    reply_begun: bool = False
    request_ended: bool = False
    reply_ended: bool = False


@dataclass(slots=True, eq=False)
class _DelayedSend:
    """A postponed send: the callback ``send`` is called at the time ``due_s``, in seconds.

    If ``is_reordered`` is set, the wait also ends as soon as a newer request has been sent.
    """

    due_s: float
    is_reordered: bool
    to_server: bool
    send: Callable[[], None]


class GrpcRelay:
    """A filter that drops, repeats, delays, reorders or fails the gRPC calls of one connection.

    ``forward`` holds the faults and counters of the link from client to server, ``backward`` those
    of the link back. Output collects in ``to_server`` and ``to_client``; the caller sends and
    clears these buffers.
    """

    def __init__(self, forward: LinkState, backward: LinkState) -> None:
        self._forward = forward
        self._backward = backward
        self._client = Hop()
        self._server = Hop()
        self.to_server = self._server.out
        self.to_client = self._client.out
        self._is_http2: bool | None = None
        """``None`` until the first bytes show the protocol."""
        self._first_client_bytes = bytearray()
        self._first_server_bytes = bytearray()
        self._calls: dict[int, _Call] = {}
        """The calls in progress, by the client's stream ID."""
        self._server_streams: dict[int, tuple[int, _Call]] = {}
        """The streams that we opened to the server: stream ID -> (client's stream ID, call)."""
        self._last_finished_stream = 0
        """The highest of the client's stream IDs among finished calls; needed to relay GOAWAY."""
        self._got_goaway = False
        """True if the server has sent GOAWAY, so that no more streams may be opened."""
        self._windows: dict[int, ReceiveWindow] = {}
        """The server's credit for the bytes of each reply, by the ID of our stream to it."""
        self._next_server_stream = 1
        self._delayed: list[_DelayedSend] = []
        self._now_s = 0.0

    # --- input and output --------------------------------------------------------------

    def receive(self, from_client: bool, data: bytes | memoryview, now_s: float) -> None:
        """Handle bytes from the client or the server; ``now_s`` is monotonic time in seconds.

        Raises:
            RelayError: One side broke the protocol, so the connection is of no further use.
        """
        self._now_s = now_s
        if self._is_http2 is None:
            (self._first_client_bytes if from_client else self._first_server_bytes).extend(data)
            self._detect_protocol()
        elif self._is_http2:
            self._receive(data, from_client=from_client)
        else:
            (self.to_server if from_client else self.to_client).extend(data)

    def _detect_protocol(self) -> None:
        """Decide from the first bytes whether this is HTTP/2; if not, pass them on unchanged."""
        client_bytes, server_bytes = self._first_client_bytes, self._first_server_bytes
        may_be_preface = PREFACE.startswith(client_bytes[: len(PREFACE)])
        if not may_be_preface or not _may_be_settings(server_bytes):
            self._is_http2 = False
            self.to_server += client_bytes
            self.to_client += server_bytes
        elif len(client_bytes) >= len(PREFACE):
            self._is_http2 = True
            self._client.send_preface()
            self._server.send_preface(PREFACE)
            self._receive(bytes(client_bytes[len(PREFACE) :]), from_client=True)
            self._receive(bytes(server_bytes), from_client=False)

    def _receive(self, data: bytes | memoryview, *, from_client: bool) -> None:
        hop, other = (self._client, self._server) if from_client else (self._server, self._client)
        for frame in hop.receive(data):
            match frame:
                case HeadersFrame() if from_client:
                    self._on_request_headers(frame)
                case HeadersFrame():
                    self._on_reply_headers(frame)
                case DataFrame() if from_client:
                    self._on_request_data(frame)
                case DataFrame():
                    self._on_reply_data(frame)
                case RstStreamFrame() if from_client:
                    self._on_client_reset(frame)
                case RstStreamFrame():
                    self._on_server_reset(frame)
                case _:
                    self._on_control_frame(frame, hop, other)

    def _on_control_frame(self, frame: Frame, sender: Hop, other: Hop) -> None:
        """Handle a frame that carries no part of a call, and pass it on if ``other`` needs it."""
        match frame:
            case SettingsFrame() if "ACK" not in frame.flags:
                if forwarded := sender.apply_settings(frame):
                    other.send_frame(SettingsFrame(settings=dict(forwarded)))
            case PingFrame():
                other.send_frame(frame)
            case WindowUpdateFrame():
                sender.on_window_update(frame)
            case GoAwayFrame():
                # With the highest stream number, a server only announces that it will shut down.
                if sender is self._server and frame.last_stream_id != _STREAM_ID_MAX:
                    self._got_goaway = True
                    frame.last_stream_id = self._last_client_stream(frame.last_stream_id)
                other.send_frame(frame)
            case _:
                pass

    def _last_client_stream(self, last: int) -> int:
        """Translate the last stream number in the server's GOAWAY to the client's numbering.

        A gRPC client assumes that streams with higher numbers were not executed, and retries them.
        So the result must be at least the stream number of every call that the server may have
        executed. That includes finished calls, because we may have delayed or dropped their
        answers.
        """
        executed = [
            client_stream
            for stream, (client_stream, _) in self._server_streams.items()
            if stream <= last
        ]
        return max([self._last_finished_stream, *executed])

    # --- delayed messages --------------------------------------------------------------

    def next_due_s(self) -> float | None:
        """Return when the next delayed request or reply is due, in seconds, or ``None``."""
        return min((delayed.due_s for delayed in self._delayed), default=None)

    def release_due(self, now_s: float) -> None:
        """Send the delayed requests and replies that are due at ``now_s``."""
        self._now_s = now_s
        self._release([delayed for delayed in self._delayed if delayed.due_s <= now_s])

    def release_all(self) -> None:
        """Send all requests and replies that a fault has delayed, without waiting any longer."""
        self._release(list(self._delayed))

    def _release_reordered(self) -> None:
        """Send the requests that were waiting to be overtaken, now that a newer one has passed."""
        self._release([delayed for delayed in self._delayed if delayed.is_reordered])

    def _release(self, due: list[_DelayedSend]) -> None:
        for delayed in due:
            self._delayed.remove(delayed)
        for delayed in sorted(due, key=lambda delayed: delayed.due_s):
            delayed.send()

    def is_delaying(self, *, to_server: bool) -> bool:
        return any(delayed.to_server == to_server for delayed in self._delayed)

    def drop_held(self, *, to_server: bool) -> bool:
        """Drop all that is delayed or queued in one direction.  Return whether there was any."""
        lost = [delayed for delayed in self._delayed if delayed.to_server == to_server]
        self._delayed = [delayed for delayed in self._delayed if delayed.to_server != to_server]
        return (self._server if to_server else self._client).drop_queued() or bool(lost)

    def _hold(
        self, action: FaultAction, send: Callable[[], None], *, to_server: bool = True
    ) -> None:
        if RpcFaultKind.REORDER in action.kinds:
            self._forward.counts.requests_reordered += 1
            due_s = self._now_s + REORDER_MAX_NS / 1e9
        else:
            due_s = self._now_s + action.delay_ns / 1e9
        self._delayed.append(
            _DelayedSend(due_s, RpcFaultKind.REORDER in action.kinds, to_server, send)
        )

    # --- requests ----------------------------------------------------------------------

    def _request_action(self, method: str) -> FaultAction:
        counts = self._forward.counts
        action = sample_request_action(self._forward.call_conditions, method, self._forward.rand)
        if action.status:
            counts.requests_failed += 1
        elif action.is_lost:
            counts.requests_dropped += 1
        if action.copies > 1:
            counts.requests_repeated += 1
        if action.delay_ns > 0:
            counts.requests_delayed += 1
        return action

    def _on_request_headers(self, frame: HeadersFrame) -> None:
        headers = self._client.decode_headers(frame)
        end = "END_STREAM" in frame.flags
        call = self._calls.get(frame.stream_id)
        if call is None:
            path = dict(headers).get(b":path", b"").decode("ascii", "replace")
            call = self._open(frame.stream_id, path.rpartition("/")[2])
        for queue in call.requests:
            queue.put(Headers(headers, end))
        if end:
            self._end_request(frame.stream_id, call)

    def _open(self, stream: int, method: str) -> _Call:
        reply = SendQueue(self._client, stream)
        window = ReceiveWindow(self._client, stream)
        call = self._calls[stream] = _Call(reply, window)
        action = self._request_action(method)
        call.ignores_reply = RpcFaultKind.DROP_REPLY in action.kinds
        if action.status:
            self._fail(call, action.status)
        elif not action.is_lost:
            duplicates = [_NO_CLIENT_STREAM] * (action.copies - 1)
            for client_stream in (stream, *duplicates):
                queue = SendQueue(self._server)
                call.requests.append(queue)
                if action.delay_ns or RpcFaultKind.REORDER in action.kinds:
                    self._open_server_stream_later(action, client_stream, call, queue)
                else:
                    self._open_server_stream(client_stream, call, queue)
        return call

    def _open_server_stream(self, client_stream: int, call: _Call, queue: SendQueue) -> None:
        if self._got_goaway:
            return  # After GOAWAY, the client knows that this call was not executed, and may retry.
        stream = self._next_server_stream
        self._next_server_stream += 2
        self._server_streams[stream] = client_stream, call
        self._windows[stream] = ReceiveWindow(self._server, stream)
        queue.open(stream)

    def _open_server_stream_later(
        self, action: FaultAction, client_stream: int, call: _Call, queue: SendQueue
    ) -> None:
        def send() -> None:
            if queue in call.requests:  # The client did not cancel it meanwhile.
                self._open_server_stream(client_stream, call, queue)

        self._hold(action, send)

    def _fail(self, call: _Call, status: int) -> None:
        # We answer in the server's place, so nothing else may be sent as this call's reply.
        call.ignores_reply = call.reply_ended = True
        call.reply.put(
            Headers(
                (
                    *_RESPONSE_HEADERS,
                    (b"grpc-status", b"%d" % status),
                    (b"grpc-message", ERROR_DETAILS.encode()),
                ),
                ends_stream=True,
            )
        )

    def _on_request_data(self, frame: DataFrame) -> None:
        call = self._calls.get(frame.stream_id)
        if call is None:
            return
        end = "END_STREAM" in frame.flags
        # The client may send as many bytes again as we have forwarded; of a duplicated call, only
        # the first copy counts. Padding and lost calls are never sent, so they are credited here.
        padding = frame.flow_controlled_length - len(frame.data)
        call.window.grant(padding if call.requests else frame.flow_controlled_length)
        for index, queue in enumerate(call.requests):
            queue.put(Data(frame.data, end, call.window if index == 0 else None))
        if end:
            self._end_request(frame.stream_id, call)

    def _end_request(self, client_stream: int, call: _Call) -> None:
        call.request_ended = True
        if call.reply_ended:
            self._calls.pop(client_stream, None)
        # A queue has a stream once it is sent. This request has then overtaken those that wait.
        if any(queue.stream for queue in call.requests):
            self._release_reordered()

    def _on_client_reset(self, frame: RstStreamFrame) -> None:
        call = self._calls.pop(frame.stream_id, None)
        if call is None:
            return
        code = frame.error_code
        for queue in call.requests:
            queue.reset(code)
            self._forget_server_stream(queue.stream)
        call.requests.clear()
        call.reply.close()

    # --- replies -----------------------------------------------------------------------

    def _call_of_reply(self, frame: Frame) -> _Call | None:
        """Return the client's call that ``frame`` answers.

        Return ``None`` if the stream is unknown, or if ``frame`` answers a duplicate request that
        the proxy injected.
        """
        client_stream, call = self._server_streams.get(frame.stream_id, _UNKNOWN_STREAM)
        return None if client_stream == _NO_CLIENT_STREAM else call

    def _on_reply_headers(self, frame: HeadersFrame) -> None:
        headers = self._server.decode_headers(frame)
        end = "END_STREAM" in frame.flags
        call = self._call_of_reply(frame)
        if call is not None:
            if not call.reply_begun:
                self._begin_reply(call)
            call.reply_begun = True
            if not call.ignores_reply:
                call.reply.put(Headers(headers, end))
        if end:
            self._end_reply(frame.stream_id)

    def _begin_reply(self, call: _Call) -> None:
        if call.ignores_reply:
            # ``DROP_REPLY`` is a condition of the request's link, so the loss is counted there.
            self._forward.counts.replies_dropped += 1
            return
        action = self._reply_action()
        call.ignores_reply = action.is_lost
        if action.delay_ns:
            call.reply.held = True
            self._hold(action, call.reply.release, to_server=False)

    def _reply_action(self) -> FaultAction:
        counts = self._backward.counts
        action = sample_reply_action(self._backward.call_conditions, self._backward.rand)
        if action.is_lost:
            counts.replies_dropped += 1
        if action.delay_ns:
            counts.replies_delayed += 1
        return action

    def _on_reply_data(self, frame: DataFrame) -> None:
        window = self._windows.get(frame.stream_id)
        if window is None:
            return
        end = "END_STREAM" in frame.flags
        call = self._call_of_reply(frame)
        if call is None or call.ignores_reply:
            window.grant(frame.flow_controlled_length)
        else:
            window.grant(frame.flow_controlled_length - len(frame.data))
            call.reply.put(Data(frame.data, end, window))
        if end:
            self._end_reply(frame.stream_id)

    def _end_reply(self, server_stream: int) -> None:
        client_stream, call = self._server_streams.get(server_stream, _UNKNOWN_STREAM)
        if call is None:
            return
        self._forget_server_stream(server_stream)
        if client_stream != _NO_CLIENT_STREAM and not call.ignores_reply:
            call.reply_ended = True
            if call.request_ended:
                self._calls.pop(client_stream, None)

    def _on_server_reset(self, frame: RstStreamFrame) -> None:
        client_stream, call = self._server_streams.get(frame.stream_id, _UNKNOWN_STREAM)
        self._forget_server_stream(frame.stream_id)
        if call is None:
            return
        for queue in call.requests:
            if queue.stream == frame.stream_id:
                queue.close()
        if client_stream != _NO_CLIENT_STREAM and not call.ignores_reply:
            call.reply.put(Reset(frame.error_code))
            self._calls.pop(client_stream, None)

    def _forget_server_stream(self, stream: int) -> None:
        client_stream, _ = self._server_streams.pop(stream, _UNKNOWN_STREAM)
        self._last_finished_stream = max(self._last_finished_stream, client_stream)
        self._windows.pop(stream, None)


def _may_be_settings(server_bytes: bytearray) -> bool:
    """Return whether ``server_bytes`` could start a SETTINGS frame, as HTTP/2 requires."""
    # Byte 3 of a frame is its type, and bytes 5 to 8 are its stream, which must be 0.
    return len(server_bytes) < HEADER_BYTES or (
        server_bytes[3] == SettingsFrame.type and not any(server_bytes[5:9])
    )
