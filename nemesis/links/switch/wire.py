"""What the switch decides for each packet, and what the conditions of a link do to it.

These laws hold:

1. Nothing is delivered during a cut, not even what was delayed before it, and nothing is answered.
2. Only ``Lossy`` and ``SlowClose`` change the order of a connection's segments, or of datagrams.
3. At most ``HELD_MAX`` bytes are held, or a second's worth on a throttled link, plus one packet.
   Further packets are dropped, as by a router.
4. TCP waits twice as long after each loss, so a connection would stay dead long after a cut. Its
   last lost segments are therefore delivered when the cut ends, as if they had been sent again.
5. A connection that was *broken* carries nothing more. Each of its segments is answered with a
   reset, because a host ignores a reset unless it has just the sequence number that it expects.
"""

from __future__ import annotations

import heapq
import itertools
from dataclasses import dataclass
from typing import Final, TypeAlias, TypeVar

from hearsay.nemesis.links.link_state import Gate
from hearsay.nemesis.links.sampling import UNHARMED, fate_of_request
from hearsay.nemesis.links.switch.packet import (
    ACK,
    FIN,
    RST,
    SYN,
    UDP,
    Packet,
    Ports,
    reset_for,
    split,
    unreachable_for,
)

HELD_MAX: Final = 4 * 1024 * 1024
STREAMS_MAX: Final = 16_384
"""A link remembers this many open connections, and as many broken ones; it forgets the oldest."""
LOST_MAX: Final = 256
"""A link keeps this many of the segments that a cut has dropped (law 4)."""

Outbox: TypeAlias = list[tuple[str, bytes]]
"""The frames to send at once, each with the name of its receiver."""

_K = TypeVar("_K")
_V = TypeVar("_V")


@dataclass(slots=True, kw_only=True)
class _Stream:
    """One direction of an open TCP connection, and the latest segment sent in it."""

    is_callers: bool
    last: Packet | None = None
    has_ended: bool = False


class Wire:
    """One link of the switch.  ``back`` must be set to the wire of the opposite link.

    Times are in seconds, from any origin.
    """

    back: Wire

    def __init__(self, gate: Gate, outbox: Outbox) -> None:
        self.gate = gate
        self.held_bytes = 0
        self._outbox = outbox
        self.streams: dict[Ports, _Stream] = {}
        self.broken: dict[Ports, bool] = {}
        """For each broken connection, whether the source must not learn of it yet (half-open)."""
        self._lost: dict[tuple[Ports, bool], Packet] = {}
        self._held: list[tuple[float, int, Packet]] = []
        self._arrivals = itertools.count()
        self._last_due: dict[Ports | None, float] = {}

    @property
    def next_due(self) -> float | None:
        """Return when ``release`` will next have something to deliver, if anything is held."""
        return self._held[0][0] if self._held else None

    def take(self, packet: Packet, now: float) -> None:
        """Deliver, hold, drop or answer a packet that the link's source has just sent."""
        self.gate.counts.packets_sent += 1
        if packet.length or packet.protocol == UDP:  # A kernel sends the rest even if nothing runs.
            self.gate.heard_at = now
        self._pass(packet, now)

    def release(self, until: float) -> None:
        """Deliver the held packets that are due at the time ``until``."""
        while self._held and self._held[0][0] <= until:
            due, _, packet = heapq.heappop(self._held)
            self.held_bytes -= packet.size
            if self._last_due.get(packet.ports, due) <= due:
                self._last_due.pop(packet.ports, None)
            self._outbox.append((self.gate.link.target, packet.frame))

    def drop_held(self) -> None:
        """Drop the held packets, because the link was cut."""
        for _, _, packet in sorted(self._held):
            self._drop(packet)
        self._held.clear()
        self._last_due.clear()
        self.held_bytes = 0

    def mend(self, now: float) -> None:
        """Clean up after a condition has ended, as far as the remaining ones allow."""
        if self.gate.cut:
            return
        if not self.gate.may_hold:
            self.release(float("inf"))
        lost = self._lost
        self._lost = {}
        for packet in lost.values():
            self._pass(packet, now)

    def thin_out(self) -> None:
        """Break the newest connections that exceed the link's limit, ``connections_max``."""
        if (most := self.gate.connections_max) is not None:
            for ports in self._opened()[most:]:
                self._break(ports)

    def reset(self) -> int:
        """Break the connections that the link's source has opened; return how many there were."""
        opened = self._opened()
        for ports in opened:
            self._break(ports)
        return len(opened)

    def desert(self) -> None:
        """Make all connections half-open: reset them at the target, and do not tell the source."""
        for ports in tuple(self.streams):
            self.gate.counts.connections_deserted += 1
            self.back.abort(ports[::-1])
            _remember(self.broken, ports, True, STREAMS_MAX)
            if (last := self.streams.pop(ports).last) is not None:
                self._keep(last)  # To be answered with a reset when the condition ends.

    def _pass(self, packet: Packet, now: float) -> None:
        gate = self.gate
        if gate.cut:
            self._drop(packet)
        elif packet.ports is not None:
            if self._follow(packet, packet.ports):
                self._forward(packet, now)
        elif packet.protocol == UDP and gate.connections_max == 0:
            self._refuse(packet)
        else:
            self._forward(packet, now)

    def _drop(self, packet: Packet) -> None:
        self.gate.counts.packets_dropped += 1
        self._keep(packet)

    def _keep(self, packet: Packet) -> None:
        if packet.ports is not None:
            # Both are needed: the data that the source repeats, and its latest acknowledgement.
            is_repeated = bool(packet.length or packet.flags & (SYN | FIN))
            _remember(self._lost, (packet.ports, is_repeated), packet, LOST_MAX)

    def _refuse(self, datagram: Packet) -> None:
        if not datagram.is_later_fragment:
            self.gate.counts.datagrams_refused += 1
            if not datagram.is_for_all:
                self._answer(unreachable_for(datagram))

    def _answer(self, frame: bytes) -> None:
        if not self.back.gate.cut:
            self._outbox.append((self.gate.link.source, frame))

    # --- connections -----------------------------------------------------------------

    def _follow(self, segment: Packet, ports: Ports) -> bool:
        """Note what ``segment`` does to its connection; return whether it may go on."""
        if segment.flags & (SYN | ACK) == SYN and not self._open(segment, ports):
            return False
        if (stream := self.streams.get(ports)) is not None:
            stream.last = segment
            if segment.flags & (FIN | RST):
                self._close(stream, ports, at_once=bool(segment.flags & RST))
            return True
        if ports not in self.broken:
            return True
        if self._must_be_silent or (self.broken[ports] and self.gate.half_open):
            self._drop(segment)
        elif not segment.flags & RST:
            self._answer(reset_for(segment))
        return False

    def _open(self, segment: Packet, ports: Ports) -> bool:
        self._forget(ports)
        most = self.gate.connections_max
        if most is not None and len(self._opened()) >= most:
            self.gate.counts.connections_refused += 1
            self._answer(reset_for(segment))
            return False
        self.gate.counts.connections_opened += 1
        _remember(self.streams, ports, _Stream(is_callers=True), STREAMS_MAX)
        _remember(self.back.streams, ports[::-1], _Stream(is_callers=False), STREAMS_MAX)
        return True

    def _close(self, stream: _Stream, ports: Ports, *, at_once: bool) -> None:
        if self.gate.slow_close_s and not stream.has_ended:
            self.gate.counts.ends_delayed += 1
        stream.has_ended = True
        other = self.back.streams.get(ports[::-1])
        if at_once or other is None or other.has_ended:
            self._forget(ports)

    def _forget(self, ports: Ports) -> None:
        for wire, key in ((self, ports), (self.back, ports[::-1])):
            wire.streams.pop(key, None)
            wire.broken.pop(key, None)

    def _opened(self) -> list[Ports]:
        return [ports for ports, stream in self.streams.items() if stream.is_callers]

    @property
    def _must_be_silent(self) -> bool:
        return self.gate.cut or self.back.gate.cut

    def _break(self, ports: Ports) -> None:
        self.gate.counts.connections_broken += 1
        self.abort(ports)
        self.back.abort(ports[::-1])

    def abort(self, ports: Ports) -> None:
        """Reset a connection at the link's source."""
        _remember(self.broken, ports, False, STREAMS_MAX)
        stream = self.streams.pop(ports, None)
        if stream is None or stream.last is None:
            return
        if self._must_be_silent:
            self._keep(stream.last)  # To be answered with a reset when the cut ends.
        else:
            self._outbox.append((self.gate.link.source, reset_for(stream.last)))

    # --- delays and losses -----------------------------------------------------------

    def _forward(self, packet: Packet, now: float) -> None:
        gate = self.gate
        if not gate.may_hold:
            self._outbox.append((gate.link.target, packet.frame))
            return
        # One frame of 64 KiB would block a narrow link for long, and a late FIN its own data.
        is_long = gate.bytes_per_s and packet.length > gate.piece_max
        is_last = gate.slow_close_s and packet.length and packet.flags & FIN
        ends = gate.pieces(packet.length)
        if packet.ports is not None and ends[-1] < packet.length:
            for piece in split(packet._replace(flags=packet.flags | FIN), ends):
                self._hold(piece, now)
            self.abort(packet.ports)
            self.back.streams.pop(packet.ports[::-1], None)
            _remember(self.back.broken, packet.ports[::-1], False, STREAMS_MAX)
        elif len(ends) > 1:
            for number, piece in enumerate(split(packet, ends)):
                self._hold(piece, now, min(number, len(ends)) * gate.split_s)
        else:
            for piece in split(packet) if is_long or is_last else (packet,):
                self._hold(piece, now)
        self.release(now)

    def _hold(self, packet: Packet, now: float, later_s: float = 0.0) -> None:
        gate = self.gate
        fate = fate_of_request(gate.calls, "", gate.draw) if gate.calls else UNHARMED
        if fate.lost or self.held_bytes >= (gate.buffer_max if gate.bytes_per_s else HELD_MAX):
            gate.counts.packets_dropped += 1
            return
        due = now + later_s + gate.hold_s(packet.size, now)
        due = max(due, self._last_due.get(packet.ports, now))
        self._last_due[packet.ports] = due
        due += fate.late_ns / 1e9
        gate.counts.packets_delayed += due > now
        gate.counts.packets_repeated += fate.copies - 1
        if packet.flags & (FIN | RST):
            due += gate.slow_close_s
        for _ in range(fate.copies):
            heapq.heappush(self._held, (due, next(self._arrivals), packet))
            self.held_bytes += packet.size


def _remember(table: dict[_K, _V], key: _K, value: _V, most: int) -> None:
    """Make ``key`` the newest entry of ``table``, and forget the oldest if there are too many."""
    table.pop(key, None)
    table[key] = value
    if len(table) > most:
        del table[next(iter(table))]
