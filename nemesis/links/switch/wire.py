"""One link of the switch: what its conditions do to each packet.

These rules hold:

1. Nothing is delivered during a cut, not even what was delayed before it, and nothing is answered.
2. Only ``Lossy`` and ``SlowClose`` change the order of a connection's segments, or of datagrams.
3. At most ``HELD_MAX_BYTES`` bytes are held, or a second's worth on a throttled link, plus one
   packet. Further packets are dropped, as by a router.
4. TCP waits twice as long after each loss, so a connection would stay dead long after a cut. Its
   last lost segments are therefore delivered when the cut ends, as if they had been sent again.
5. A connection that was *broken* carries nothing more. Each of its segments is answered with a
   reset, because a host ignores a reset unless it has just the sequence number that it expects.

A connection is known by its ``Ports``, (source port, target port). So on the opposite wire,
``reverse``, the same connection is ``ports[::-1]``.
"""

from __future__ import annotations

import heapq
import itertools
from dataclasses import dataclass
from typing import Final, TypeAlias

from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.sampling import DELIVER, sample_request_action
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

# These limits are guesses.
HELD_MAX_BYTES: Final = 4 * 1024 * 1024
"""A link holds back this much, and drops further packets (rule 3)."""
STREAMS_MAX: Final = 16_384
"""A link remembers this many open connections, and as many broken ones; it forgets the oldest."""
LOST_SEGMENTS_MAX: Final = 256
"""A link keeps this many of the segments that a cut has dropped (rule 4)."""

Outbox: TypeAlias = list[tuple[str, bytes]]
"""The frames to send at once, each with the name of its receiver."""


@dataclass(slots=True, kw_only=True)
class _Stream:
    """One direction of an open TCP connection, and the latest segment sent in it."""

    is_initiator: bool
    last: Packet | None = None
    has_ended: bool = False


class Wire:
    """One link of the switch.  ``reverse`` must be set to the wire of the opposite link.

    Times are in seconds, from any origin.
    """

    reverse: Wire

    def __init__(self, state: LinkState, outbox: Outbox) -> None:
        self.link_state = state
        self.held_bytes = 0
        self._outbox = outbox
        self.streams: dict[Ports, _Stream] = {}
        self.broken: dict[Ports, bool] = {}
        """The broken connections.  The value is true if one was made half-open, false if reset."""
        self._to_replay: dict[tuple[Ports, bool], Packet] = {}
        """For each connection, its last segment that needs an ack (``True``) or needs none."""
        self._held: list[tuple[float, int, Packet]] = []
        """A heap of the delayed packets: (time of delivery, number of arrival, packet)."""
        self._arrivals = itertools.count()
        self._last_due_s: dict[Ports | None, float] = {}
        """When each connection's newest packet is due; ``None`` stands for all that is not TCP."""

    @property
    def next_due_s(self) -> float | None:
        """Return when ``release`` will next have something to deliver, if anything is held."""
        return self._held[0][0] if self._held else None

    def on_packet(self, packet: Packet, now_s: float) -> None:
        """Deliver, hold, drop or answer a packet that the link's source has just sent."""
        self.link_state.counts.packets_sent += 1
        if packet.payload_bytes or packet.protocol == UDP:
            # Only data show that the node runs: the kernel of a paused node still sends packets
            # without any, such as acknowledgements. ``was_silent`` uses this time.
            self.link_state.last_sent_s = now_s
        self._filter(packet, now_s)

    def release(self, until_s: float) -> None:
        """Deliver the held packets that are due at the time ``until_s``."""
        while self._held and self._held[0][0] <= until_s:
            due_s, _, packet = heapq.heappop(self._held)
            self.held_bytes -= packet.size_bytes
            # Forget the connection once its newest packet is delivered.
            if self._last_due_s.get(packet.ports, due_s) <= due_s:
                self._last_due_s.pop(packet.ports, None)
            self._outbox.append((self.link_state.link.target, packet.frame))

    def drop_held(self) -> None:
        """Drop the held packets, because the link was cut."""
        for _, _, packet in sorted(self._held):
            self._drop(packet)
        self._held.clear()
        self._last_due_s.clear()
        self.held_bytes = 0

    def recover(self, now_s: float) -> None:
        """Clean up after a condition has ended, as far as the remaining ones allow."""
        if self.link_state.cut:
            return
        if not self.link_state.affects_traffic:
            self.release(float("inf"))
        lost = self._to_replay
        self._to_replay = {}
        for packet in lost.values():
            self._filter(packet, now_s)

    def enforce_connection_limit(self) -> None:
        """Break the newest connections that exceed the link's limit, ``connections_max``."""
        if (limit := self.link_state.connections_max) is not None:
            for ports in self._outgoing_connections()[limit:]:
                self._reset_both_ends(ports)

    def reset(self) -> int:
        """Break the connections that the link's source has opened; return how many there were."""
        opened = self._outgoing_connections()
        for ports in opened:
            self._reset_both_ends(ports)
        return len(opened)

    def make_half_open(self) -> None:
        """Make all connections half-open: reset them at the target, and do not tell the source."""
        for ports in tuple(self.streams):
            self.link_state.counts.connections_half_open += 1
            self.reverse.reset_source(ports[::-1])
            self.mark_broken(ports, is_half_open=True)
            if (last := self.streams.pop(ports).last) is not None:
                self._replay_when_healed(last)

    def _filter(self, packet: Packet, now_s: float) -> None:
        state = self.link_state
        if state.cut:
            self._drop(packet)
        elif packet.ports is not None:
            if self._admit_segment(packet, packet.ports):
                self._forward(packet, now_s)
        elif packet.protocol == UDP and state.connections_max == 0:
            self._refuse(packet)
        else:
            self._forward(packet, now_s)

    def _drop(self, packet: Packet) -> None:
        self.link_state.counts.packets_dropped += 1
        self._replay_when_healed(packet)

    def _replay_when_healed(self, packet: Packet) -> None:
        """Pass ``packet`` through ``_filter`` again when the condition ends.

        It is then delivered (rule 4) or, if its connection is broken, gets a reset (rule 5).
        """
        if packet.ports is not None:
            # Both are needed: the data that the source repeats, and its latest acknowledgement.
            needs_ack = bool(packet.payload_bytes or packet.flags & (SYN | FIN))
            _lru_put(self._to_replay, (packet.ports, needs_ack), packet, LOST_SEGMENTS_MAX)

    def _refuse(self, datagram: Packet) -> None:
        if not datagram.is_later_fragment:
            self.link_state.counts.datagrams_refused += 1
            if not datagram.is_multicast:
                self._answer(unreachable_for(datagram))

    def _answer(self, frame: bytes) -> None:
        if not self.reverse.link_state.cut:
            self._outbox.append((self.link_state.link.source, frame))

    # --- connections -----------------------------------------------------------------

    def _admit_segment(self, segment: Packet, ports: Ports) -> bool:
        """Note what ``segment`` does to its connection; return whether it may go on."""
        is_connection_request = segment.flags & (SYN | ACK) == SYN
        if is_connection_request and not self._open_or_refuse(segment, ports):
            return False
        if (stream := self.streams.get(ports)) is not None:
            stream.last = segment
            if segment.flags & (FIN | RST):
                self._close(stream, ports, is_reset=bool(segment.flags & RST))
            return True
        if ports not in self.broken:
            # The connection is unknown: it has been closed, or was forgotten as too old.
            return True

        # The connection was broken (rule 5). The source gets no reset during a cut, nor while the
        # fault that made the connection half-open is active.
        was_made_half_open = self.broken[ports]
        if self._must_be_silent or (was_made_half_open and self.link_state.half_open):
            self._drop(segment)
        elif not segment.flags & RST:
            self._answer(reset_for(segment))
        return False

    def _open_or_refuse(self, segment: Packet, ports: Ports) -> bool:
        self._forget(ports)
        limit = self.link_state.connections_max
        if limit is not None and len(self._outgoing_connections()) >= limit:
            self.link_state.counts.connections_refused += 1
            self._answer(reset_for(segment))
            return False
        self.link_state.counts.connections_opened += 1
        _lru_put(self.streams, ports, _Stream(is_initiator=True), STREAMS_MAX)
        _lru_put(self.reverse.streams, ports[::-1], _Stream(is_initiator=False), STREAMS_MAX)
        return True

    def _close(self, stream: _Stream, ports: Ports, *, is_reset: bool) -> None:
        if self.link_state.slow_close_s and not stream.has_ended:
            self.link_state.counts.closes_delayed += 1
        stream.has_ended = True
        other = self.reverse.streams.get(ports[::-1])
        if is_reset or other is None or other.has_ended:
            self._forget(ports)

    def _forget(self, ports: Ports) -> None:
        for wire, key in ((self, ports), (self.reverse, ports[::-1])):
            wire.streams.pop(key, None)
            wire.broken.pop(key, None)

    def _outgoing_connections(self) -> list[Ports]:
        return [ports for ports, stream in self.streams.items() if stream.is_initiator]

    @property
    def _must_be_silent(self) -> bool:
        return self.link_state.cut or self.reverse.link_state.cut

    def _reset_both_ends(self, ports: Ports) -> None:
        self.link_state.counts.connections_broken += 1
        self.reset_source(ports)
        self.reverse.reset_source(ports[::-1])

    def mark_broken(self, ports: Ports, *, is_half_open: bool = False) -> None:
        _lru_put(self.broken, ports, is_half_open, STREAMS_MAX)

    def reset_source(self, ports: Ports) -> None:
        """Reset a connection at the link's source."""
        self.mark_broken(ports)
        stream = self.streams.pop(ports, None)
        if stream is None or stream.last is None:
            return
        if self._must_be_silent:
            self._replay_when_healed(stream.last)
        else:
            self._outbox.append((self.link_state.link.source, reset_for(stream.last)))

    # --- delays and losses -----------------------------------------------------------

    def _forward(self, packet: Packet, now_s: float) -> None:
        state = self.link_state
        if not state.affects_traffic:
            self._outbox.append((state.link.target, packet.frame))
            return

        ends = state.sample_piece_ends(packet.payload_bytes)
        if packet.ports is not None and ends[-1] < packet.payload_bytes:
            # ``ConnectionCut``: the target gets the first part and a FIN, and the source a reset.
            for piece in split(packet._replace(flags=packet.flags | FIN), ends):
                self._hold(piece, now_s)
            self.reset_source(packet.ports)
            self.reverse.streams.pop(packet.ports[::-1], None)
            self.reverse.mark_broken(packet.ports[::-1])
        elif len(ends) > 1:  # ``Splitting``.
            # ``split`` also cuts at each MTU, so a long frame has dozens of pieces.  Only the first
            # few add a pause.
            for number, piece in enumerate(split(packet, ends)):
                self._hold(piece, now_s, extra_delay_s=min(number, len(ends)) * state.split_s)
        else:
            # A frame of 64 KiB would block a throttled link for long, so it is split.  So is a
            # segment with both data and a FIN, since ``SlowClose`` must delay only the FIN.
            is_long = state.bytes_per_s and packet.payload_bytes > state.chunk_max_bytes
            has_late_fin = state.slow_close_s and packet.payload_bytes and packet.flags & FIN
            if is_long or has_late_fin:
                for piece in split(packet):
                    self._hold(piece, now_s)
            else:
                self._hold(packet, now_s)
        self.release(now_s)

    def _hold(self, packet: Packet, now_s: float, extra_delay_s: float = 0.0) -> None:
        state = self.link_state
        action = DELIVER
        if state.call_conditions:
            action = sample_request_action(state.call_conditions, "", state.rand)
        held_max_bytes = state.buffer_max_bytes if state.bytes_per_s else HELD_MAX_BYTES
        if action.is_lost or self.held_bytes >= held_max_bytes:
            state.counts.packets_dropped += 1
            return

        # Latency keeps the order within a connection; only a straggler's delay breaks it (rule 2).
        due_s = now_s + extra_delay_s + state.reserve_delay_s(packet.size_bytes, now_s)
        due_s = max(due_s, self._last_due_s.get(packet.ports, now_s))
        self._last_due_s[packet.ports] = due_s
        due_s += action.delay_ns / 1e9
        if due_s > now_s:
            state.counts.packets_delayed += 1
        state.counts.packets_repeated += action.copies - 1

        if packet.flags & (FIN | RST):
            due_s += state.slow_close_s
        for _ in range(action.copies):
            heapq.heappush(self._held, (due_s, next(self._arrivals), packet))
            self.held_bytes += packet.size_bytes


def _lru_put[K, V](table: dict[K, V], key: K, value: V, limit: int) -> None:
    """Make ``key`` the newest entry of ``table``, and forget the oldest if there are too many."""
    table.pop(key, None)
    table[key] = value
    if len(table) > limit:
        del table[next(iter(table))]
