"""A proxied connection: two sockets, and a pipe for each direction, controlled by a ``Gate``.

These laws hold for each direction:

1. Order is kept, and what is delivered is a prefix of what was sent.
2. Nothing is delivered during a cut: buffered bytes, newly arriving bytes, and the news that the
   sender closed or died are all lost.
3. A connection that lost anything during a cut, or was opened during one, is *damaged*. Bytes may
   be missing from its stream, so it is aborted when both directions are healed. Until then, a
   direction that has lost bytes delivers no more.
4. A side is *deserted* if the other side was closed without telling it (a half-open connection).
   Everything that a deserted side sends is lost, and the connection is damaged.
5. At most ``Gate.buffer_max`` bytes, plus one read, are buffered; then the sender must wait.
"""

from __future__ import annotations

import asyncio
import errno
import socket
from collections import deque
from collections.abc import Callable
from enum import Enum
from itertools import pairwise
from typing import TypeAlias

from hearsay.nemesis.links.link_state import READ_MAX, Gate
from hearsay.nemesis.links.proxy.endpoint import Endpoint
from hearsay.nemesis.links.proxy.http2 import RelayError
from hearsay.nemesis.links.proxy.lines import LineRelay
from hearsay.nemesis.links.proxy.relay import ConnectionRelay

Address: TypeAlias = tuple[str, int]


class _Ending(Enum):
    CLOSED = "closed"
    RESET = "reset"


class _Pipe:
    """One direction of a connection: it reads from a source socket and writes to a sink socket."""

    __slots__ = (
        "_connection",
        "_ended",
        "_held",
        "_loop",
        "_scratch",
        "_sink",
        "_source",
        "_timer",
        "closing_delivered",
        "deserted",
        "gate",
        "has_gap",
        "held_bytes",
    )

    def __init__(
        self,
        connection: Connection,
        gate: Gate,
        source: Endpoint,
        sink: Endpoint,
        scratch: memoryview,
    ) -> None:
        self._connection = connection
        self._loop = asyncio.get_running_loop()
        self.gate = gate
        self._source = source
        self._sink = sink
        self._scratch = scratch
        self._held: deque[tuple[float, memoryview | _Ending]] = deque()
        self._ended = False
        self._timer: asyncio.TimerHandle | None = None
        self.held_bytes = 0
        self.closing_delivered = False
        self.deserted = False
        self.has_gap = False

    @property
    def swallows(self) -> bool:
        """Return whether incoming data is dropped: the link is cut or half-open, or has lost some.

        Half-open (``self.deserted``): we closed the receiver's socket, and the sender does not
        know.
        """
        return self.gate.cut or self.deserted or self.has_gap

    @property
    def must_be_silent(self) -> bool:
        """Return whether the sender must not get a TCP reset now.

        A reset would reveal that the link is cut or half-open, and these faults must be silent.
        """
        return self.gate.cut or (self.deserted and self.gate.half_open)

    def readable(self) -> None:
        """Read at most one buffer from the source, and pass it on."""
        scratch = self._scratch
        if self.gate.piece_max < READ_MAX:
            scratch = scratch[: self.gate.piece_max]
        try:
            count = self._source.socket.recv_into(scratch)
        except (BlockingIOError, InterruptedError):
            return
        except OSError:
            self._connection.lose(self._source)
            return
        if count:
            if self.gate.is_plain:  # Otherwise these may be old bytes that the kernel has held.
                self.gate.heard_at = self._loop.time()
            self._take(scratch[:count])
        else:
            self.end(_Ending.CLOSED)

    def read_pending(self) -> None:
        """Read from the source socket now, without waiting for the event loop to report data."""
        if not self._source.closed and self._source.ready and not self._ended:
            self.readable()

    def _take(self, data: memoryview) -> None:
        if self.swallows:
            self.drop(len(data))
        elif self._connection.relay is None:
            self.put(data)
        else:
            self._connection.put_into_relay(self, data)

    def drop(self, count: int = 0) -> None:
        """Note that a part of the stream is lost: ``count`` bytes, if that is known."""
        self.gate.counts.bytes_dropped += count
        self.has_gap = self._connection.damaged = True

    def put(self, data: memoryview) -> None:
        """Send ``data`` on; buffer it if a fault delays it or the sink socket cannot take it."""
        gate = self.gate
        if self.swallows:
            self.drop(len(data))
            return
        if self._sink.closed:
            return  # Drop the data; the source will be told that the sink has closed.
        if gate.is_plain:
            self._pass_on(data, 0.0)
            return
        hold_s = gate.hold_s(len(data), self._loop.time())
        ends = gate.pieces(len(data))
        gate.counts.bytes_delayed += len(data) if hold_s else 0
        for number, (start, end) in enumerate(pairwise((0, *ends))):
            self._pass_on(data[start:end], hold_s + number * gate.split_s)
        if ends[-1] < len(data):
            self._connection.damaged = True
            self._connection.lose(self._source, _Ending.CLOSED)

    def _pass_on(self, data: memoryview, hold_s: float) -> None:
        if not (hold_s or self._held or self._sink.closed) and self._sink.ready:
            data = data[self._send(data) :]
        if data and not self._sink.closed:
            self._hold(hold_s, memoryview(bytes(data)))

    def _send(self, data: memoryview) -> int:
        """Write ``data`` to the sink socket, and return how many bytes it took.

        If the write fails, close that socket and return 0.
        """
        try:
            count = self._sink.socket.send(data)
        except (BlockingIOError, InterruptedError):
            return 0
        except OSError:
            self._connection.lose(self._sink)
            return 0
        self.gate.counts.bytes_passed += count
        return count

    def _hold(self, hold_s: float, item: memoryview | _Ending) -> None:
        release_at = self._loop.time() + hold_s if hold_s else 0.0
        self._held.append((release_at, item))
        if isinstance(item, memoryview):
            self.held_bytes += len(item)
        self.flush()

    def end(self, ending: _Ending) -> None:
        """Record that the sender closed or reset; pass that on once the buffered data is sent."""
        self._ended = True
        self._source.watch_read(None)
        if self.swallows:
            self._connection.damaged = True
        elif not self._sink.closed:
            self._hold(self.gate.hold_end_s(self._loop.time()), ending)

    def flush(self) -> None:
        """Write buffered data whose delay is over, in order, until the sink socket is full."""
        while self._held and self._sink.ready and not self._sink.closed:
            release_at, item = self._held[0]
            if release_at > self._loop.time():
                break
            if isinstance(item, _Ending):
                self._held.popleft()
                self._deliver(item)
                continue
            count = self._send(item)
            if self._sink.closed:
                return
            self.held_bytes -= count
            if count < len(item):
                self._held[0] = (release_at, item[count:])
                break
            self._held.popleft()
        self.watch()

    def _deliver(self, ending: _Ending) -> None:
        if ending is _Ending.RESET:
            self._connection.abort()
            return
        try:
            self._sink.socket.shutdown(socket.SHUT_WR)
        except OSError:
            self._connection.lose(self._sink)
            return
        self.closing_delivered = True
        self._connection.close_if_done()

    def watch(self) -> None:
        """Register with the event loop for the next possible read, write or timer."""
        if self._source.ready and not self._ended:
            wanted = self.swallows or self.held_bytes < self.gate.buffer_max
            self._source.watch_read(self.readable if wanted else None)
        release_at = self._held[0][0] if self._held else None
        due = release_at is not None and release_at <= self._loop.time()
        if self._sink.ready:
            self._sink.watch_write(self.flush if due else None)
        self._set_timer(None if due or self._sink.closed else release_at)

    def _set_timer(self, release_at: float | None) -> None:
        if self._timer is not None:
            if self._timer.when() == release_at:
                return
            self._timer.cancel()
            self._timer = None
        if release_at is not None:
            self._timer = self._loop.call_at(release_at, self._released)

    def _released(self) -> None:
        self._timer = None
        self.flush()

    def drop_held(self) -> None:
        """Drop the buffered data, because the link was cut or made half-open.

        If anything is lost, the connection is marked ``damaged``, and is reset when the fault ends.
        """
        if self._held:
            self.drop(self.held_bytes)
        self.forget()
        self.watch()

    def desert(self) -> None:
        """Make the connection half-open: reset the receiver's socket, but not the sender's."""
        if self._sink.closed or self.deserted:
            return
        self.gate.counts.connections_deserted += 1
        self.deserted = True
        self._connection.damaged = True
        self.drop_held()
        self.release()

    def forget(self) -> None:
        """Drop the buffered data, and cancel the timer that would have sent it."""
        self._held.clear()
        self.held_bytes = 0
        self._set_timer(None)

    def release(self) -> None:
        """Deliver what no condition withholds any more: buffered data, or a half-open reset."""
        if self.deserted and not self.gate.cut:
            self._sink.abort()
        if not self.gate.may_hold:
            self._held = deque((0.0, item) for _, item in self._held)
        self.flush()


class Connection:
    """A proxied connection: the socket accepted from a caller, and a socket to the target.

    ``_near`` is the caller's endpoint and ``_far`` the target's. The callback ``on_end`` is called
    once, when both are closed.
    """

    __slots__ = ("_far", "_near", "_on_end", "_wake", "backward", "damaged", "forward", "relay")

    def __init__(
        self,
        accepted: socket.socket,
        forward: Gate,
        backward: Gate,
        scratch: memoryview,
        on_end: Callable[[Connection], None],
        *,
        relay: ConnectionRelay | LineRelay | None = None,
    ) -> None:
        loop = asyncio.get_running_loop()
        self._on_end: Callable[[Connection], None] | None = on_end
        self.relay = relay
        self._wake: asyncio.TimerHandle | None = None
        self._near = Endpoint(loop, ready=True)
        self._far = Endpoint(loop, ready=False)
        self.damaged = forward.cut or backward.cut
        self.forward = _Pipe(self, forward, self._near, self._far, scratch)
        self.backward = _Pipe(self, backward, self._far, self._near, scratch)
        self._near.attach(accepted)

    def open(self, target: Address | None) -> None:
        """Connect to ``target``; if it is ``None`` (no node listens), refuse the connection.

        While the link to the target is cut, the target does not see the connection.
        """
        if self.forward.swallows:
            self.forward.watch()
            return
        if target is None or not self._dial(target):
            self.lose(self._far)
            return
        self.forward.watch()

    def _dial(self, target: Address) -> bool:
        try:
            sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        except OSError:
            return False
        self._far.attach(sock)
        if sock.connect_ex(target) not in {0, errno.EINPROGRESS}:
            return False
        self._far.watch_write(self._dialled)
        return True

    def _dialled(self) -> None:
        far = self._far
        try:
            error = far.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            # A socket that dials a free port of the ephemeral range may connect to itself (TCP's
            # simultaneous open).  A dead server would then seem to echo its clients.
            if error or far.socket.getsockname() == far.socket.getpeername():
                self.lose(far)
                return
        except OSError:
            self.lose(far)
            return
        far.watch_write(None)
        far.ready = True
        self.forward.flush()
        self.backward.watch()

    @property
    def must_be_silent(self) -> bool:
        return self.forward.must_be_silent or self.backward.must_be_silent

    def desert(self, gate: Gate) -> None:
        """Make the connection half-open: reset one end, and do not tell the other.

        The end that is reset is the one that receives through ``gate``.
        """
        (self.forward if gate is self.forward.gate else self.backward).desert()

    # --- calls -----------------------------------------------------------------------

    def put_into_relay(self, pipe: _Pipe, data: memoryview) -> None:
        """Pass ``data``, read by ``pipe``, through the relay, which tampers with single RPCs.

        The relay splits the bytes into calls, and may drop, repeat or delay each. Its output is
        then sent to the client and the server.
        """
        assert self.relay is not None
        now = asyncio.get_running_loop().time()
        try:
            self.relay.receive(pipe is self.forward, data, now)
        except RelayError:
            self.abort()
            return
        self._take_from_relay()

    def _take_from_relay(self) -> None:
        relay = self.relay
        assert relay is not None
        for pipe, out in ((self.forward, relay.to_server), (self.backward, relay.to_client)):
            if out and self._on_end is not None:
                data = memoryview(bytes(out))
                out.clear()
                pipe.put(data)
        if self._wake is not None:
            self._wake.cancel()
            self._wake = None
        if self._on_end is not None and (due := relay.next_due()) is not None:
            self._wake = asyncio.get_running_loop().call_at(due, self._relay_due)

    def _relay_due(self) -> None:
        assert self.relay is not None
        self._wake = None
        self.relay.let_go(asyncio.get_running_loop().time())
        self._take_from_relay()

    def release(self) -> None:
        """Deliver the buffered data that no remaining condition may delay."""
        if self.relay is not None and not (self.forward.gate.calls or self.backward.gate.calls):
            self.relay.let_all_go()
            self._take_from_relay()
        self.forward.release()
        self.backward.release()

    def drop_held(self) -> None:
        """Drop the buffered data of each direction whose link is now cut."""
        for pipe in (self.forward, self.backward):
            if pipe.swallows:
                relay = self.relay
                if relay is not None and relay.drop_held(to_server=pipe is self.forward):
                    pipe.drop()
                pipe.drop_held()

    # --- closing ---------------------------------------------------------------------

    def lose(self, end: Endpoint, ending: _Ending = _Ending.RESET) -> None:
        """Reset one of the two sockets, and tell the other of this ``ending`` if possible."""
        end.abort()
        outgoing, incoming = (
            (self.forward, self.backward) if end is self._near else (self.backward, self.forward)
        )
        incoming.forget()
        incoming.watch()
        outgoing.end(ending)
        if self._near.closed and self._far.closed:
            self._end()

    def mute(self) -> None:
        """Carry nothing more in either direction, but tell neither end."""
        self.forward.drop()
        self.backward.drop()
        self.drop_held()

    def close_if_done(self) -> None:
        """Close both sockets once each side has been told that the other closed."""
        if self.forward.closing_delivered and self.backward.closing_delivered:
            self._near.close()
            self._far.close()
            self._end()

    def abort(self) -> None:
        """Reset the connection on both sides."""
        self._near.abort()
        self._far.abort()
        self._end()

    def _end(self) -> None:
        self.forward.forget()
        self.backward.forget()
        if self._wake is not None:
            self._wake.cancel()
            self._wake = None
        on_end, self._on_end = self._on_end, None
        if on_end is not None:
            on_end(self)
