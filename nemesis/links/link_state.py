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
    ConnectionCut,
    ConnectionLimit,
    Cut,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.nemesis.links.sampling import RandomFloat, sample_latency_ns

# These numbers are guesses, and so is the squaring that skews the random choices below.
BUFFER_MAX_BYTES: Final = 256 * 1024
"""One direction of a connection buffers this much before its sender must wait."""
READ_MAX_BYTES: Final = 128 * 1024
"""The most bytes of one read."""
_CHUNKS_PER_S: Final = 50
"""A throttled link passes data in pieces, sized so that this many pass per second."""
_CHUNK_MIN_BYTES: Final = 512
"""The smallest such piece, however slow the link is."""
_SPLITS_MAX: Final = 6
"""A message is split at no more than this many places, and mostly at few."""


class LinkCounts(Struct):
    """Counts of what happened on one link.

    Attributes:
        bytes_passed: Bytes written to the target's socket.
        bytes_dropped: Bytes that were lost in a cut, or sent on a half-open connection.
        bytes_delayed: Bytes delayed by latency or a rate limit, even if they were dropped later.
        messages_split, messages_truncated: Reads or segments that were delivered in pieces, or in
            part.
        closes_delayed: Connection closes that were delivered late.
        connections_opened: Connections accepted from the link's source.
        connections_refused: New connections that the proxy reset at once.
        connections_ignored: Connections opened while this link was cut, and therefore never
            answered.
        connections_unidentified: Connections accepted from ``UNIDENTIFIED``.
        connections_broken: Connections aborted by a reset or a refusal, or on healing because they
            had lost data.
        connections_half_open: Connections closed at the link's target without its source learning
            of it.
        requests_dropped, requests_repeated, requests_delayed, requests_reordered, requests_failed:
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
    messages_truncated: int = 0
    closes_delayed: int = 0
    connections_opened: int = 0
    connections_refused: int = 0
    connections_ignored: int = 0
    connections_unidentified: int = 0
    connections_broken: int = 0
    connections_half_open: int = 0
    requests_dropped: int = 0
    requests_repeated: int = 0
    requests_delayed: int = 0
    requests_reordered: int = 0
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
        return LinkCounts(*map(operator.sub, astuple(self), astuple(other), strict=True))


class LinkState:
    """The state of one link, for the switch or for the two proxies whose connections use it.

    The link from A to B carries the requests on connections that A opened, and the replies on
    connections that B opened. Both pass through this state, so cutting it stops all traffic from A
    to B, and none from B to A.

    ``is_passthrough`` is true if no condition acts on raw bytes; conditions on calls and closes may
    still be active.  ``last_sent_s`` is when A was last known to send, by the event loop's clock;
    see ``LinkLayer.was_silent``.
    """

    __slots__ = (
        "_conditions",
        "_free_at_s",
        "_slow",
        "_truncate_probability",
        "buffer_max_bytes",
        "bytes_per_s",
        "call_conditions",
        "chunk_max_bytes",
        "connections_max",
        "counts",
        "cut",
        "half_open",
        "is_passthrough",
        "last_sent_s",
        "link",
        "rand",
        "slow_close_s",
        "split_s",
    )

    def __init__(self, link: Link, rng: random.Random) -> None:
        self.link = link
        self.rand: RandomFloat = rng.random
        self.counts = LinkCounts()
        self.last_sent_s = 0.0
        self._conditions: list[Condition] = []
        self._free_at_s = 0.0
        """When a throttled link will have sent all the bytes that it has been given so far."""
        self._recompute()

    def impose(self, condition: Condition) -> None:
        self._conditions.append(condition)
        self._recompute()

    def lift(self, condition: Condition) -> bool:
        """Remove one occurrence of ``condition``.  Return whether it was there."""
        if condition not in self._conditions:
            return False
        self._conditions.remove(condition)
        self._recompute()
        return True

    def _recompute(self) -> None:
        """Derive the attributes that the traffic depends on from the list of conditions."""
        self._clear_effects()
        for condition in self._conditions:
            self._add_effect(condition)

        if self.bytes_per_s:
            self.chunk_max_bytes = max(
                _CHUNK_MIN_BYTES, min(READ_MAX_BYTES, self.bytes_per_s // _CHUNKS_PER_S)
            )
            self.buffer_max_bytes = max(_CHUNK_MIN_BYTES, min(BUFFER_MAX_BYTES, self.bytes_per_s))
        else:
            self.chunk_max_bytes, self.buffer_max_bytes = READ_MAX_BYTES, BUFFER_MAX_BYTES
            self._free_at_s = 0.0

        self.is_passthrough = not (
            self.cut or self._slow or self.bytes_per_s or self.split_s or self._truncate_probability
        )

    def _clear_effects(self) -> None:
        self.cut = self.half_open = False
        self._slow: tuple[Slow, ...] = ()
        self.slow_close_s = self.split_s = self._truncate_probability = 0.0
        self.bytes_per_s = 0  # No limit.
        self.connections_max: int | None = None  # No limit, whereas 0 refuses all.
        self.call_conditions: tuple[Lossy | RpcFault, ...] = ()

    def _add_effect(self, condition: Condition) -> None:  # noqa: C901  It is a flat match.
        """Combine ``condition`` with the others: latencies add up, and the tightest limit wins."""
        match condition:
            case Cut():
                self.cut = True
            case Refusing():
                self.connections_max = 0
            case ConnectionLimit(connections_max=limit):
                so_far = self.connections_max
                self.connections_max = limit if so_far is None else min(so_far, limit)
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
            case ConnectionCut(probability=probability):
                self._truncate_probability = max(self._truncate_probability, probability)
            case Lossy() | RpcFault():
                self.call_conditions += (condition,)
            case Flapping():
                pass  # ``LinkLayer`` imposes and lifts a ``Cut`` in turns.
            case _:
                assert_never(condition)

    @property
    def affects_traffic(self) -> bool:
        """Whether any condition drops, delays or splits traffic.  If not, held data is released."""
        return not self.is_passthrough or bool(self.call_conditions or self.slow_close_s)

    def sample_piece_ends(self, size_bytes: int) -> list[int]:
        """Decide how a message of ``size_bytes`` bytes arrives, and count that.

        For 100 bytes, [100] is whole, and [40, 100] is in two pieces.  [40] is cut short, after
        which the caller must end the connection.
        """
        if size_bytes < 2:
            return [size_bytes]
        if self._truncate_probability and self.rand() < self._truncate_probability:
            self.counts.messages_truncated += 1
            return [self._random_offset(size_bytes)]
        if not self.split_s:
            return [size_bytes]
        self.counts.messages_split += 1
        splits = 1 + int(_SPLITS_MAX * self.rand() ** 2)
        return sorted({size_bytes, *(self._random_offset(size_bytes) for _ in range(splits))})

    def _random_offset(self, size_bytes: int) -> int:
        """Choose an offset in a message; often near its end, where the rest may still parse."""
        return size_bytes - 1 - int((size_bytes - 1) * self.rand() ** 2)

    def reserve_delay_s(self, size_bytes: int, now_s: float) -> float:
        """Book bytes that arrive now on the link; return for how many seconds to hold them back."""
        delay_s = sum(sample_latency_ns(slow, self.rand) for slow in self._slow) / 1e9
        if self.bytes_per_s:
            self._free_at_s = max(now_s, self._free_at_s) + size_bytes / self.bytes_per_s
            delay_s += self._free_at_s - now_s
        return delay_s

    def reserve_close_delay_s(self, now_s: float) -> float:
        """Return for how many seconds to hide from the receiver that the sender has just closed."""
        if self.slow_close_s:
            self.counts.closes_delayed += 1
        return self.reserve_delay_s(0, now_s) + self.slow_close_s

    @property
    def snapshot(self) -> LinkCounts:
        """Return a copy of this link's counters."""
        return copy(self.counts)
