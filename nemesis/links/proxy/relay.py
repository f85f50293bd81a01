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
from hearsay.nemesis.links.link_state import Gate
from hearsay.nemesis.links.proxy.http2 import (
    HEADER_BYTES,
    PREFACE,
    Data,
    Header,
    Headers,
    Hop,
    Inflow,
    Outflow,
    Reset,
)
from hearsay.nemesis.links.sampling import OVERTAKEN_MAX_NS, Fate, fate_of_reply, fate_of_request

DETAILS: Final = "error injected by the proxy"
_ANSWER: Final[tuple[Header, ...]] = (
    (b":status", b"200"),
    (b"content-type", b"application/grpc"),
)
_LAST_STREAM: Final = 0x7FFFFFFF


@dataclass(slots=True, eq=False)
class _Call:
    """One gRPC call passing through the proxy: an HTTP/2 stream that the client opened.

    ``requests`` has the streams on which we forward it to the server: normally one, several if the
    call is duplicated, none if it is dropped. ``reply`` is the outgoing stream to the client.
    """

    reply: Outflow
    inflow: Inflow
    requests: list[Outflow] = field(default_factory=list)
    reply_lost: bool = False
    reply_begun: bool = False
    request_ended: bool = False
    reply_ended: bool = False


@dataclass(slots=True, eq=False)
class _Waiting:
    """A postponed send: the callback ``go`` is called at the time ``due``, in seconds.

    If ``overtaken`` is set, the wait also ends as soon as a newer request has been sent.
    """

    due: float
    overtaken: bool
    to_server: bool
    go: Callable[[], None]


class ConnectionRelay:
    """A filter that drops, repeats, delays, reorders or fails the gRPC calls of one connection.

    ``forward`` holds the faults and counters of the link from client to server, ``backward`` those
    of the link back. Output collects in ``to_server`` and ``to_client``; the caller sends and
    clears these buffers.
    """

    def __init__(self, forward: Gate, backward: Gate) -> None:
        self._forward = forward
        self._backward = backward
        self._client = Hop()
        self._server = Hop()
        self.to_server = self._server.out
        self.to_client = self._client.out
        self._is_http2: bool | None = None
        self._first = {True: bytearray(), False: bytearray()}
        self._calls: dict[int, _Call] = {}
        self._answered: dict[int, tuple[int, _Call]] = {}
        """The streams that we opened to the server: stream ID -> (client's stream ID, call).

        The client's stream ID is 0 if the stream carries a duplicate request that we injected.
        """
        self._forgotten_last = 0
        """The highest of the client's stream IDs among finished calls; needed to relay GOAWAY."""
        self._server_leaves = False
        """True if the server has sent GOAWAY, so that no more streams may be opened."""
        self._inflows: dict[int, Inflow] = {}
        self._next_stream = 1
        self._waiting: list[_Waiting] = []
        self._now = 0.0

    # --- input and output --------------------------------------------------------------

    def receive(self, from_client: bool, data: bytes | memoryview, now: float) -> None:
        """Handle bytes from the client or the server; ``now`` is monotonic time in seconds.

        Raises:
            RelayError: One side broke the protocol, so the connection is of no further use.
        """
        self._now = now
        if self._is_http2 is None:
            self._first[from_client] += data
            self._recognize()
        elif self._is_http2:
            self._receive(from_client, data)
        else:
            (self.to_server if from_client else self.to_client).extend(data)

    def _recognize(self) -> None:
        """Decide from the first bytes whether this is HTTP/2; if not, pass them on unchanged."""
        said, heard = self._first[True], self._first[False]
        if not PREFACE.startswith(said[: len(PREFACE)]) or not _may_be_settings(heard):
            self._is_http2 = False
            self.to_server += said
            self.to_client += heard
        elif len(said) >= len(PREFACE):
            self._is_http2 = True
            self._client.begin()
            self._server.begin(PREFACE)
            self._receive(True, bytes(said[len(PREFACE) :]))
            self._receive(False, bytes(heard))

    def _receive(self, from_client: bool, data: bytes | memoryview) -> None:
        hop, other = (self._client, self._server) if from_client else (self._server, self._client)
        for frame in hop.receive(data):
            match frame:
                case SettingsFrame() if "ACK" not in frame.flags:
                    if pass_on := hop.settings(frame):
                        other.say(SettingsFrame(settings=dict(pass_on)))
                case PingFrame():
                    other.say(frame)
                case WindowUpdateFrame():
                    hop.widen(frame)
                case GoAwayFrame():
                    if not from_client and frame.last_stream_id != _LAST_STREAM:
                        self._server_leaves = True
                        frame.last_stream_id = self._renumbered(frame.last_stream_id)
                    other.say(frame)
                case HeadersFrame() if from_client:
                    self._request_headers(frame)
                case HeadersFrame():
                    self._reply_headers(frame)
                case DataFrame() if from_client:
                    self._request_data(frame)
                case DataFrame():
                    self._reply_data(frame)
                case RstStreamFrame() if from_client:
                    self._cancelled(frame)
                case RstStreamFrame():
                    self._aborted(frame)
                case _:
                    pass

    def _renumbered(self, last: int) -> int:
        """Translate the last stream number in the server's GOAWAY to the client's numbering.

        A gRPC client assumes that streams with higher numbers were not executed, and retries them.
        So the result must be at least the stream number of every call that the server may have
        executed. That includes finished calls, because we may have delayed or dropped their
        answers.
        """
        heard = [number for stream, (number, _) in self._answered.items() if stream <= last]
        return max([self._forgotten_last, *heard])

    # --- delayed messages --------------------------------------------------------------

    def next_due(self) -> float | None:
        """Return when the next delayed request or reply is due, in seconds, or ``None``."""
        return min((waiting.due for waiting in self._waiting), default=None)

    def let_go(self, now: float) -> None:
        """Send the delayed requests and replies that are due at ``now``."""
        self._now = now
        self._let_go([waiting for waiting in self._waiting if waiting.due <= now])

    def let_all_go(self) -> None:
        """Send all requests and replies that a fault has delayed, without waiting any longer."""
        self._let_go(list(self._waiting))

    def _overtake(self) -> None:
        """Send the requests that were waiting to be overtaken, now that a newer one has passed."""
        self._let_go([waiting for waiting in self._waiting if waiting.overtaken])

    def _let_go(self, due: list[_Waiting]) -> None:
        for waiting in sorted(due, key=lambda waiting: waiting.due):
            self._waiting.remove(waiting)
        for waiting in sorted(due, key=lambda waiting: waiting.due):
            waiting.go()

    def drop_held(self, *, to_server: bool) -> bool:
        """Drop all that is delayed or queued in one direction.  Return whether there was any."""
        lost = [waiting for waiting in self._waiting if waiting.to_server == to_server]
        self._waiting = [waiting for waiting in self._waiting if waiting.to_server != to_server]
        return (self._server if to_server else self._client).drop_waiting() or bool(lost)

    def _hold(self, fate: Fate, go: Callable[[], None], *, to_server: bool = True) -> None:
        if RpcFaultKind.REORDER in fate.kinds:
            self._forward.counts.requests_overtaken += 1
            due = self._now + OVERTAKEN_MAX_NS / 1e9
        else:
            due = self._now + fate.late_ns / 1e9
        self._waiting.append(_Waiting(due, RpcFaultKind.REORDER in fate.kinds, to_server, go))

    # --- requests ----------------------------------------------------------------------

    def _request_fate(self, method: str) -> Fate:
        counts = self._forward.counts
        fate = fate_of_request(self._forward.calls, method, self._forward.draw)
        if fate.status:
            counts.requests_failed += 1
        elif fate.lost:
            counts.requests_dropped += 1
        counts.requests_repeated += fate.copies > 1
        counts.requests_delayed += fate.late_ns > 0
        return fate

    def _request_headers(self, frame: HeadersFrame) -> None:
        headers = self._client.headers(frame)
        end = "END_STREAM" in frame.flags
        call = self._calls.get(frame.stream_id)
        if call is None:
            path = dict(headers).get(b":path", b"").decode("ascii", "replace")
            call = self._open(frame.stream_id, path.rpartition("/")[2])
        for flow in call.requests:
            flow.put(Headers(headers, end))
        self._end_request(frame.stream_id, call, end)

    def _open(self, stream: int, method: str) -> _Call:
        reply = Outflow(self._client, stream)
        inflow = Inflow(self._client, stream)
        call = self._calls[stream] = _Call(reply, inflow)
        fate = self._request_fate(method)
        call.reply_lost = RpcFaultKind.DROP_REPLY in fate.kinds
        if fate.status:
            self._fail(call, fate.status)
        elif not fate.lost:
            for number in (stream, *(0 for _ in range(fate.copies - 1))):
                if fate.late_ns or RpcFaultKind.REORDER in fate.kinds:
                    self._send_later(fate, number, call)
                else:
                    self._send(number, call)
        return call

    def _send(self, number: int, call: _Call, flow: Outflow | None = None) -> None:
        """Open a stream to the server for ``call``.

        ``number`` is the client's stream number, or 0 if we are injecting a duplicate request.
        ``flow`` has the data queued so far, if the request was delayed.
        """
        if flow is None:
            flow = Outflow(self._server)
            call.requests.append(flow)
        if self._server_leaves:
            return  # After GOAWAY, the client knows that this call was not executed, and may retry.
        stream = self._next_stream
        self._next_stream += 2
        self._answered[stream] = number, call
        self._inflows[stream] = Inflow(self._server, stream)
        flow.open(stream)

    def _send_later(self, fate: Fate, number: int, call: _Call) -> None:
        flow = Outflow(self._server)
        call.requests.append(flow)

        def go() -> None:
            if flow in call.requests:  # The client did not cancel it meanwhile.
                self._send(number, call, flow)

        self._hold(fate, go)

    def _fail(self, call: _Call, status: int) -> None:
        call.reply_lost = call.reply_ended = True
        call.reply.put(
            Headers(
                (
                    *_ANSWER,
                    (b"grpc-status", b"%d" % status),
                    (b"grpc-message", DETAILS.encode()),
                ),
                end=True,
            )
        )

    def _request_data(self, frame: DataFrame) -> None:
        call = self._calls.get(frame.stream_id)
        if call is None:
            return
        end = "END_STREAM" in frame.flags
        # The first flow returns the client's flow-control credit once its data is sent. Padding and
        # lost calls are never sent, so their credit is returned here.
        padding = frame.flow_controlled_length - len(frame.data)
        call.inflow.grant(padding if call.requests else frame.flow_controlled_length)
        for at, flow in enumerate(call.requests):
            flow.put(Data(frame.data, end, None if at else call.inflow))
        self._end_request(frame.stream_id, call, end)

    def _end_request(self, stream: int, call: _Call, end: bool) -> None:
        if not end:
            return
        call.request_ended = True
        if call.reply_ended:
            self._calls.pop(stream, None)
        if any(flow.stream for flow in call.requests):
            self._overtake()

    def _cancelled(self, frame: RstStreamFrame) -> None:
        call = self._calls.pop(frame.stream_id, None)
        if call is None:
            return
        code = frame.error_code
        for flow in call.requests:
            flow.reset(code)
            self._forget(flow.stream)
        call.requests.clear()
        call.reply.close()

    # --- replies -----------------------------------------------------------------------

    def _reply_to(self, frame: Frame) -> _Call | None:
        """Return the client's call that ``frame`` answers.

        Return ``None`` if the stream is unknown, or if ``frame`` answers a duplicate request that
        the proxy injected.
        """
        number, call = self._answered.get(frame.stream_id, (0, None))
        return call if number else None

    def _reply_headers(self, frame: HeadersFrame) -> None:
        headers = self._server.headers(frame)
        end = "END_STREAM" in frame.flags
        call = self._reply_to(frame)
        if call is not None:
            if not call.reply_begun:
                self._begin_reply(call)
            call.reply_begun = True
            if not call.reply_lost:
                call.reply.put(Headers(headers, end))
        self._end_reply(frame.stream_id, end)

    def _begin_reply(self, call: _Call) -> None:
        if call.reply_lost:
            self._forward.counts.replies_dropped += 1
            return
        fate = self._reply_fate()
        call.reply_lost = fate.lost
        if fate.late_ns:
            call.reply.held = True
            self._hold(fate, call.reply.release, to_server=False)

    def _reply_fate(self) -> Fate:
        counts = self._backward.counts
        fate = fate_of_reply(self._backward.calls, self._backward.draw)
        counts.replies_dropped += fate.lost
        counts.replies_delayed += bool(fate.late_ns)
        return fate

    def _reply_data(self, frame: DataFrame) -> None:
        inflow = self._inflows.get(frame.stream_id)
        if inflow is None:
            return
        end = "END_STREAM" in frame.flags
        call = self._reply_to(frame)
        if call is None or call.reply_lost:
            inflow.grant(frame.flow_controlled_length)
        else:
            inflow.grant(frame.flow_controlled_length - len(frame.data))
            call.reply.put(Data(frame.data, end, inflow))
        self._end_reply(frame.stream_id, end)

    def _end_reply(self, stream: int, end: bool) -> None:
        number, call = self._answered.get(stream, (0, None))
        if not end or call is None:
            return
        self._forget(stream)
        if number and not call.reply_lost:
            call.reply_ended = True
            if call.request_ended:
                self._calls.pop(number, None)

    def _aborted(self, frame: RstStreamFrame) -> None:
        number, call = self._answered.get(frame.stream_id, (0, None))
        self._forget(frame.stream_id)
        if call is None:
            return
        for flow in call.requests:
            if flow.stream == frame.stream_id:
                flow.close()
        if number and not call.reply_lost:
            call.reply.put(Reset(frame.error_code))
            self._calls.pop(number, None)

    def _forget(self, stream: int) -> None:
        number, _ = self._answered.pop(stream, (0, None))
        self._forgotten_last = max(self._forgotten_last, number)
        self._inflows.pop(stream, None)


def _may_be_settings(heard: bytearray) -> bool:
    """Return whether ``heard`` could start a SETTINGS frame, which HTTP/2 servers send first."""
    return len(heard) < HEADER_BYTES or (heard[3] == SettingsFrame.type and not any(heard[5:9]))
