"""A proxied connection: two sockets, and a pipe for each direction, controlled by a ``LinkState``.

A partition cuts links, and the pipes of a cut link drop their bytes.  These rules hold for
each direction:

1. Order is kept, and what is delivered is a prefix of what was sent.
2. Nothing is delivered during a cut: buffered bytes, newly arriving bytes, and the signal that the
   sender closed or died are all lost.
3. A connection that lost anything during a cut, or was opened during one, is *damaged*. Bytes may
   be missing from its stream, so it is aborted when both directions are healed. Until then, a
   direction that has lost bytes delivers no more.
4. A side is *half-open* if the other side was closed without notifying it.
   Everything that a half-open side sends is lost, and the connection is damaged.
5. At most ``LinkState.buffer_max_bytes`` bytes, plus one read, are buffered; then the sender must
   wait.
"""

from __future__ import annotations

import asyncio
import errno
import socket
from collections import deque
from collections.abc import Callable
from enum import Enum
from itertools import pairwise
from typing import Final, TypeAlias

from hearsay.nemesis.links.link_state import READ_MAX_BYTES, LinkState
from hearsay.nemesis.links.proxy.endpoint import Endpoint
from hearsay.nemesis.links.proxy.grpc_relay import GrpcRelay
from hearsay.nemesis.links.proxy.http2 import RelayError
from hearsay.nemesis.links.proxy.lines import LineRelay

Address: TypeAlias = tuple[str, int]

_DUE_NOW: Final = 0.0
"""The release time of what waits only for room in the socket."""


class _CloseKind(Enum):
    CLOSED = "closed"
    RESET = "reset"


class _Pipe:
    """One direction of a connection: it reads from a source socket and writes to a sink socket."""

    __slots__ = (
        "_connection",
        "_held",
        "_is_close_pending",
        "_loop",
        "_scratch",
        "_sender_closed",
        "_sink",
        "_source",
        "_timer",
        "fin_delivered",
        "has_gap",
        "held_bytes",
        "link_state",
        "was_made_half_open",
    )

    def __init__(
        self,
        connection: Connection,
        state: LinkState,
        source: Endpoint,
        sink: Endpoint,
        scratch: memoryview,
    ) -> None:
        self._connection = connection
        self._loop = asyncio.get_running_loop()
        self.link_state = state
        self._source = source
        self._sink = sink
        self._scratch = scratch
        self._held: deque[tuple[float, memoryview | _CloseKind]] = deque()
        """The data, and then the close, that wait: pairs of (release time, item)."""
        self._sender_closed = False
        self._is_close_pending = False
        self._timer: asyncio.TimerHandle | None = None
        self.held_bytes = 0
        self.fin_delivered = False
        self.was_made_half_open = False
        self.has_gap = False
        """True once bytes were lost, after which nothing more may be delivered (rule 3)."""

    @property
    def drops_data(self) -> bool:
        """Return whether incoming data is dropped: the link is cut or half-open, or has lost some.

        Half-open means that we have closed the receiver's socket, and the sender does not know.
        """
        return self.link_state.cut or self.was_made_half_open or self.has_gap

    @property
    def must_be_silent(self) -> bool:
        """Return whether the sender must not get a TCP reset now.

        A reset would reveal that the link is cut or half-open, and these faults must be silent.
        """
        # ``link_state.half_open`` is true only while the fault is active.
        return self.link_state.cut or (self.was_made_half_open and self.link_state.half_open)

    def on_readable(self) -> None:
        """Read at most one buffer from the source, and pass it on."""
        scratch = self._scratch
        if self.link_state.chunk_max_bytes < READ_MAX_BYTES:
            scratch = scratch[: self.link_state.chunk_max_bytes]
        try:
            count = self._source.socket.recv_into(scratch)
        except BlockingIOError, InterruptedError:
            return
        except OSError:
            self._connection.abort_endpoint(self._source)
            return
        if count:
            if self.link_state.is_passthrough:
                # Otherwise these may be old bytes that the kernel has held.
                self.link_state.last_sent_s = self._loop.time()
            self._on_data(scratch[:count])
        else:
            self._sender_closed = self._is_close_pending = True
            self._source.watch_read(None)
            self.pass_pending_close()

    def pass_pending_close(self) -> None:
        """Pass on the sender's close, unless the relay still delays a message that it has sent.

        A node may send a request and hang up.  If the close overtook that request, it would be
        lost, although the evidence says that it was delayed.
        """
        if self._is_close_pending and not self._connection.is_relay_delaying(self):
            self.on_sender_closed(_CloseKind.CLOSED)

    def read_pending(self) -> None:
        """Read from the source socket now, without waiting for the event loop to report data."""
        if not self._source.closed and self._source.ready and not self._sender_closed:
            self.on_readable()

    def _on_data(self, data: memoryview) -> None:
        if self.drops_data:
            self.mark_gap(len(data))
        elif self._connection.relay is None:
            self.put(data)
        else:
            self._connection.feed_relay(self, data)

    def mark_gap(self, count: int = 0) -> None:
        """Note that a part of the stream is lost: ``count`` bytes, if that is known."""
        self.link_state.counts.bytes_dropped += count
        self.has_gap = True
        self._connection.damaged = True

    def put(self, data: memoryview) -> None:
        """Send ``data`` on; buffer it if a fault delays it or the sink socket cannot take it."""
        state = self.link_state
        if self.drops_data:
            self.mark_gap(len(data))
            return
        if self._sink.closed:
            return  # Drop the data; the source will be told that the sink has closed.
        if state.is_passthrough:
            self._forward(data, delay_s=0.0)
            return

        delay_s = state.reserve_delay_s(len(data), self._loop.time())
        ends = state.sample_piece_ends(len(data))
        if delay_s:
            state.counts.bytes_delayed += len(data)
        for number, (start, end) in enumerate(pairwise((0, *ends))):
            self._forward(data[start:end], delay_s + number * state.split_s)
        if ends[-1] < len(data):  # A ``ConnectionCut`` has cut the message short.
            self._connection.damaged = True
            self._connection.abort_endpoint(self._source, _CloseKind.CLOSED)

    def _forward(self, data: memoryview, delay_s: float) -> None:
        must_wait = delay_s or self._held
        if not must_wait and not self._sink.closed and self._sink.ready:
            data = data[self._send(data) :]
        if data and not self._sink.closed:
            self._hold(delay_s, memoryview(bytes(data)))

    def _send(self, data: memoryview) -> int:
        """Write ``data`` to the sink socket, and return how many bytes it took.

        If the write fails, close that socket and return 0.
        """
        try:
            count = self._sink.socket.send(data)
        except BlockingIOError, InterruptedError:
            return 0
        except OSError:
            self._connection.abort_endpoint(self._sink)
            return 0
        self.link_state.counts.bytes_passed += count
        return count

    def _hold(self, delay_s: float, item: memoryview | _CloseKind) -> None:
        release_at_s = self._loop.time() + delay_s if delay_s else _DUE_NOW
        self._held.append((release_at_s, item))
        if isinstance(item, memoryview):
            self.held_bytes += len(item)
        self.flush()

    def on_sender_closed(self, close_kind: _CloseKind) -> None:
        """Record that the sender closed or reset; pass that on once the buffered data is sent."""
        self._sender_closed = True
        self._is_close_pending = False
        self._source.watch_read(None)
        if self.drops_data:
            self._connection.damaged = True
        elif not self._sink.closed:
            self._hold(self.link_state.reserve_close_delay_s(self._loop.time()), close_kind)

    def flush(self) -> None:
        """Write buffered data whose delay is over, in order, until the sink socket is full."""
        while self._held and self._sink.ready and not self._sink.closed:
            release_at_s, item = self._held[0]
            if release_at_s > self._loop.time():
                break
            if isinstance(item, _CloseKind):
                self._held.popleft()
                self._deliver_close(item)
                continue
            count = self._send(item)
            if self._sink.closed:
                return
            self.held_bytes -= count
            if count < len(item):
                self._held[0] = (release_at_s, item[count:])
                break
            self._held.popleft()
        self.update_watchers()

    def _deliver_close(self, close_kind: _CloseKind) -> None:
        if close_kind is _CloseKind.RESET:
            self._connection.abort()
            return
        try:
            self._sink.socket.shutdown(socket.SHUT_WR)
        except OSError:
            self._connection.abort_endpoint(self._sink)
            return
        self.fin_delivered = True
        self._connection.close_if_done()

    def update_watchers(self) -> None:
        """Register with the event loop for the next possible read, write or timer."""
        if self._source.ready and not self._sender_closed:
            # A full buffer makes the sender wait (rule 5), but data that is dropped needs no room.
            wanted = self.drops_data or self.held_bytes < self.link_state.buffer_max_bytes
            self._source.watch_read(self.on_readable if wanted else None)

        # The first held item waits for room in the sink if it is due, and for a timer otherwise.
        release_at_s = self._held[0][0] if self._held else None
        is_due = release_at_s is not None and release_at_s <= self._loop.time()
        if self._sink.ready:
            self._sink.watch_write(self.flush if is_due else None)
        self._set_timer(None if is_due or self._sink.closed else release_at_s)

    def _set_timer(self, release_at_s: float | None) -> None:
        if self._timer is not None:
            if self._timer.when() == release_at_s:
                return
            self._timer.cancel()
            self._timer = None
        if release_at_s is not None:
            self._timer = self._loop.call_at(release_at_s, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self.flush()

    def drop_held(self) -> None:
        """Drop the buffered data, because the link was cut or made half-open.

        If anything is lost, the connection is marked ``damaged``, and is reset when the fault ends.
        """
        if self._held:
            self.mark_gap(self.held_bytes)
        self.clear_buffer()
        self.update_watchers()

    def make_half_open(self) -> None:
        """Make the connection half-open: reset the receiver's socket, but not the sender's."""
        if self._sink.closed or self.was_made_half_open:
            return
        self.link_state.counts.connections_half_open += 1
        self.was_made_half_open = True
        self._connection.damaged = True
        self.drop_held()
        self.release()  # This resets the receiver, unless the link is cut.

    def clear_buffer(self) -> None:
        """Drop the buffered data, and cancel the timer that would have sent it."""
        self._held.clear()
        self.held_bytes = 0
        self._set_timer(None)

    def release(self) -> None:
        """Deliver what no condition withholds any more: buffered data, or a half-open reset."""
        if self.was_made_half_open and not self.link_state.cut:
            self._sink.abort()
        if not self.link_state.affects_traffic:
            self._held = deque((_DUE_NOW, item) for _, item in self._held)
        self.flush()


class Connection:
    """A proxied connection: the socket accepted from a caller, and a socket to the target.

    ``_client`` is the caller's endpoint and ``_server`` the target's. The callback ``on_end`` is
    called once, when both are closed.
    """

    __slots__ = (
        "_client",
        "_is_finished",
        "_on_end",
        "_relay_timer",
        "_server",
        "backward",
        "damaged",
        "forward",
        "relay",
    )

    def __init__(
        self,
        accepted: socket.socket,
        forward: LinkState,
        backward: LinkState,
        scratch: memoryview,
        on_end: Callable[[Connection], None],
        *,
        relay: GrpcRelay | LineRelay | None = None,
    ) -> None:
        loop = asyncio.get_running_loop()
        self._on_end = on_end
        self._is_finished = False
        self.relay = relay
        self._relay_timer: asyncio.TimerHandle | None = None
        self._client = Endpoint(loop, is_connected=True)
        self._server = Endpoint(loop, is_connected=False)
        self.damaged = forward.cut or backward.cut
        self.forward = _Pipe(self, forward, self._client, self._server, scratch)
        self.backward = _Pipe(self, backward, self._server, self._client, scratch)
        self._client.attach(accepted)

    def open(self, target: Address | None) -> None:
        """Connect to ``target``; if it is ``None`` (no node listens), refuse the connection.

        While the link to the target is cut, the target does not see the connection.
        """
        if self.forward.drops_data:
            self.forward.update_watchers()
            return
        if target is None or not self._dial(target):
            self.abort_endpoint(self._server)
            return
        self.forward.update_watchers()

    def _dial(self, target: Address) -> bool:
        try:
            sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        except OSError:
            return False
        self._server.attach(sock)
        if sock.connect_ex(target) not in {0, errno.EINPROGRESS}:
            return False
        self._server.watch_write(self._on_connected)
        return True

    def _on_connected(self) -> None:
        server = self._server
        try:
            error = server.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            # A socket that dials a free port of the ephemeral range may connect to itself (TCP's
            # simultaneous open).  A dead server would then seem to echo its clients.
            if error or server.socket.getsockname() == server.socket.getpeername():
                self.abort_endpoint(server)
                return
        except OSError:
            self.abort_endpoint(server)
            return
        server.watch_write(None)
        server.ready = True
        self.forward.flush()
        self.backward.update_watchers()

    @property
    def must_be_silent(self) -> bool:
        return self.forward.must_be_silent or self.backward.must_be_silent

    def make_half_open(self, state: LinkState) -> None:
        """Make the connection half-open: reset one end, and do not tell the other.

        The end that is reset is the one that receives through ``state``.
        """
        (self.forward if state is self.forward.link_state else self.backward).make_half_open()

    # --- calls -----------------------------------------------------------------------

    def feed_relay(self, pipe: _Pipe, data: memoryview) -> None:
        """Pass ``data``, read by ``pipe``, through the relay, which tampers with single RPCs.

        The relay splits the bytes into calls, and may drop, repeat or delay each. Its output is
        then sent to the client and the server.
        """
        assert self.relay is not None
        now_s = asyncio.get_running_loop().time()
        try:
            self.relay.receive(pipe is self.forward, data, now_s)
        except RelayError:
            self.abort()
            return
        self._flush_relay()

    def is_relay_delaying(self, pipe: _Pipe) -> bool:
        return self.relay is not None and self.relay.is_delaying(to_server=pipe is self.forward)

    def _flush_relay(self) -> None:
        relay = self.relay
        assert relay is not None
        for pipe, out in ((self.forward, relay.to_server), (self.backward, relay.to_client)):
            if out and not self._is_finished:  # The first ``put`` may finish the connection.
                data = memoryview(bytes(out))
                out.clear()
                pipe.put(data)
            pipe.pass_pending_close()
        if self._relay_timer is not None:
            self._relay_timer.cancel()
            self._relay_timer = None
        if not self._is_finished and (due_s := relay.next_due_s()) is not None:
            self._relay_timer = asyncio.get_running_loop().call_at(due_s, self._on_relay_timer)

    def _on_relay_timer(self) -> None:
        assert self.relay is not None
        self._relay_timer = None
        self.relay.release_due(asyncio.get_running_loop().time())
        self._flush_relay()

    def release(self) -> None:
        """Deliver the buffered data that no remaining condition may delay."""
        if self.relay is not None and not (
            self.forward.link_state.call_conditions or self.backward.link_state.call_conditions
        ):
            self.relay.release_all()
            self._flush_relay()
        self.forward.release()
        self.backward.release()

    def drop_held(self) -> None:
        """Drop the buffered data of each direction whose link is now cut."""
        for pipe in (self.forward, self.backward):
            if pipe.drops_data:
                relay = self.relay
                if relay is not None and relay.drop_held(to_server=pipe is self.forward):
                    pipe.mark_gap()
                pipe.drop_held()

    # --- closing ---------------------------------------------------------------------

    def abort_endpoint(self, endpoint: Endpoint, close_kind: _CloseKind = _CloseKind.RESET) -> None:
        """Reset one of the two sockets.

        The other gets the data that is still buffered for it, and then a reset or a normal close,
        as ``close_kind`` says.  During a cut it gets nothing.
        """
        endpoint.abort()
        if endpoint is self._client:
            outgoing, incoming = self.forward, self.backward
        else:
            outgoing, incoming = self.backward, self.forward
        incoming.clear_buffer()
        incoming.update_watchers()
        outgoing.on_sender_closed(close_kind)
        if self._client.closed and self._server.closed:
            self._finish()

    def blackhole(self) -> None:
        """Carry nothing more in either direction, but tell neither end."""
        self.forward.mark_gap()
        self.backward.mark_gap()
        self.drop_held()

    def close_if_done(self) -> None:
        """Close both sockets once each side has been told that the other closed."""
        if self.forward.fin_delivered and self.backward.fin_delivered:
            self._client.close()
            self._server.close()
            self._finish()

    def abort(self) -> None:
        """Reset the connection on both sides."""
        self._client.abort()
        self._server.abort()
        self._finish()

    def _finish(self) -> None:
        self.forward.clear_buffer()
        self.backward.clear_buffer()
        if self._relay_timer is not None:
            self._relay_timer.cancel()
            self._relay_timer = None
        if not self._is_finished:
            self._is_finished = True
            self._on_end(self)
