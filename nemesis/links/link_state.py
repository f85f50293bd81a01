"""The state of one link: its active conditions, and counts of what happened."""

from __future__ import annotations

import operator
import random
from copy import copy
from typing import Final, assert_never

from msgspec import Struct
from msgspec.structs import astuple

from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import (
    Condition,
    Crowded,
    Cut,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    Severing,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.nemesis.links.sampling import Draw, drawn_latency

BUFFER_MAX: Final = 256 * 1024
READ_MAX: Final = 128 * 1024
_PIECES_PER_S: Final = 50
"""A throttled link passes data in pieces, sized so that this many pass per second."""
_PIECE_MIN: Final = 512
_SPLITS_MAX: Final = 6


class LinkCounts(Struct):
    """Counts of what happened on one link.

    Attributes:
        bytes_passed: Bytes written to the target's socket.
        bytes_dropped: Bytes that were lost in a cut, or sent on a half-open connection.
        bytes_delayed: Bytes delayed by latency or a rate limit, even if they were dropped later.
        messages_split, messages_severed: Reads or segments that were delivered in pieces, or in
            part.
        ends_delayed: Connection closes that were delivered late.
        connections_opened: Connections accepted from the link's source.
        connections_refused: New connections that the proxy reset at once.
        connections_unheard: Connections opened while this link was cut, and therefore never
            answered.
        connections_unidentified: Connections accepted from ``UNIDENTIFIED``.
        connections_broken: Connections aborted by a reset or a refusal, or on healing because they
            had lost data.
        connections_deserted: Connections closed at the link's target without its source learning of
            it.
        requests_dropped, requests_repeated, requests_delayed, requests_overtaken, requests_failed:
            Requests from the link's source that a fault dropped, repeated, and so on.
        replies_dropped: Replies lost to a fault on this link. For the link from A to B, these are
            B's replies to A under ``DROP_REPLY``, and A's replies to B under ``Lossy``.
        replies_delayed: Replies sent by the link's source that a fault delayed.
        packets_sent: Packets that the link's source handed to the switch. Proxies count no packets,
            and the switch counts no bytes, requests or replies.
        packets_dropped, packets_delayed, packets_repeated: Those that a fault dropped, and so on.
        datagrams_refused: UDP datagrams that the switch answered with "port unreachable".
        dropped, slowed, repeated, straggled: Messages that a fault dropped, and so on. A router
            counts nothing else.
    """

    bytes_passed: int = 0
    bytes_dropped: int = 0
    bytes_delayed: int = 0
    messages_split: int = 0
    messages_severed: int = 0
    ends_delayed: int = 0
    connections_opened: int = 0
    connections_refused: int = 0
    connections_unheard: int = 0
    connections_unidentified: int = 0
    connections_broken: int = 0
    connections_deserted: int = 0
    requests_dropped: int = 0
    requests_repeated: int = 0
    requests_delayed: int = 0
    requests_overtaken: int = 0
    requests_failed: int = 0
    replies_dropped: int = 0
    replies_delayed: int = 0
    packets_sent: int = 0
    packets_dropped: int = 0
    packets_delayed: int = 0
    packets_repeated: int = 0
    datagrams_refused: int = 0
    dropped: int = 0
    slowed: int = 0
    repeated: int = 0
    straggled: int = 0

    def __sub__(self, other: LinkCounts) -> LinkCounts:
        return LinkCounts(*map(operator.sub, astuple(self), astuple(other)))


class Gate:
    """The state of one link, for the switch or for the two proxies whose connections use it.

    The link from A to B carries the requests on connections that A opened, and the replies on
    connections that B opened. Both pass through this gate, so cutting it stops all traffic from A
    to B, and none from B to A.

    ``is_plain`` is true if the link passes bytes as they come. ``heard_at`` is the event loop's
    time at which A last sent anything while the link was plain.
    """

    __slots__ = (
        "_conditions",
        "_free_at",
        "_severing",
        "_slow",
        "buffer_max",
        "bytes_per_s",
        "calls",
        "connections_max",
        "counts",
        "cut",
        "draw",
        "half_open",
        "heard_at",
        "is_plain",
        "link",
        "piece_max",
        "slow_close_s",
        "split_s",
    )

    def __init__(self, link: Link, rng: random.Random) -> None:
        self.link = link
        self.draw: Draw = rng.random
        self.counts = LinkCounts()
        self.heard_at = 0.0
        self._conditions: list[Condition] = []
        self._free_at = 0.0
        self._set()

    def impose(self, condition: Condition) -> None:
        self._conditions.append(condition)
        self._set()

    def lift(self, condition: Condition) -> bool:
        """Remove one occurrence of ``condition``.  Return whether it was there."""
        if condition not in self._conditions:
            return False
        self._conditions.remove(condition)
        self._set()
        return True

    def _set(self) -> None:
        self.cut = self.half_open = False
        self._slow: tuple[Slow, ...] = ()
        self.slow_close_s = self.split_s = self._severing = 0.0
        self.bytes_per_s = 0
        self.connections_max: int | None = None
        self.calls: tuple[Lossy | RpcFault, ...] = ()
        refused = False
        for condition in self._conditions:
            match condition:
                case Cut():
                    self.cut = True
                case Refusing():
                    refused = True
                case Crowded(connections_max=most):
                    self.connections_max = min(most, self.connections_max or most)
                case Slow():
                    self._slow += (condition,)
                case Throttled(bytes_per_s=rate):
                    self.bytes_per_s = min(self.bytes_per_s or rate, rate)
                case HalfOpen():
                    self.half_open = True
                case SlowClose(latency_ns=latency_ns):
                    self.slow_close_s += latency_ns / 1e9
                case Splitting(latency_ns=latency_ns):
                    self.split_s = max(self.split_s, latency_ns / 1e9)
                case Severing(probability=probability):
                    self._severing = max(self._severing, probability)
                case Lossy() | RpcFault():
                    self.calls += (condition,)
                case Flapping():
                    pass  # ``LinkLayer`` imposes and lifts a ``Cut`` in turns.
                case _:
                    assert_never(condition)
        if refused:
            self.connections_max = 0
        if not self.bytes_per_s:
            self._free_at = 0.0
        self.piece_max, self.buffer_max = READ_MAX, BUFFER_MAX
        if self.bytes_per_s:
            self.piece_max = max(_PIECE_MIN, min(READ_MAX, self.bytes_per_s // _PIECES_PER_S))
            self.buffer_max = max(_PIECE_MIN, min(BUFFER_MAX, self.bytes_per_s))
        self.is_plain = not (
            self.cut or self._slow or self.bytes_per_s or self.split_s or self._severing
        )

    @property
    def may_hold(self) -> bool:
        """Whether a condition may hold traffic back.  Until none does, what is held stays held."""
        return not self.is_plain or bool(self.calls or self.slow_close_s)

    def pieces(self, count: int) -> list[int]:
        """Return where each piece of a message of ``count`` bytes ends.

        If the last ends before the message does, the connection must end there.
        """
        if count < 2:
            return [count]
        if self._severing and self.draw() < self._severing:
            self.counts.messages_severed += 1
            return [self._place_in(count)]
        if not self.split_s:
            return [count]
        self.counts.messages_split += 1
        splits = 1 + int(_SPLITS_MAX * self.draw() ** 2)
        return sorted({count, *(self._place_in(count) for _ in range(splits))})

    def _place_in(self, count: int) -> int:
        """Draw a place within a message; often near its end, where the rest may still parse."""
        return count - 1 - int((count - 1) * self.draw() ** 2)

    def hold_s(self, count: int, now: float) -> float:
        """Return how many seconds to hold back ``count`` bytes that arrive now."""
        hold = sum(drawn_latency(slow, self.draw) for slow in self._slow) / 1e9
        if self.bytes_per_s:
            self._free_at = max(now, self._free_at) + count / self.bytes_per_s
            hold += self._free_at - now
        return hold

    def hold_end_s(self, now: float) -> float:
        """Return for how many seconds to hide from the receiver that the sender has just closed."""
        self.counts.ends_delayed += bool(self.slow_close_s)
        return self.hold_s(0, now) + self.slow_close_s

    @property
    def snapshot(self) -> LinkCounts:
        """Return a copy of this link's counters."""
        return copy(self.counts)
