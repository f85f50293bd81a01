"""What the proxies and the switch share: the conditions on links, and the evidence of them."""

from __future__ import annotations

import asyncio
import operator
import random
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Sequence
from copy import copy
from dataclasses import dataclass
from typing import Final, Self, assert_never

from msgspec import Struct
from msgspec.structs import asdict, astuple

from hearsay.histories.quantities import format_count
from hearsay.nemesis.conditions import CLIENTS, Evidence, Link
from hearsay.nemesis.errors import UnknownNode
from hearsay.nemesis.links.conditions import (
    Condition,
    Crowded,
    Cut,
    Draw,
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
    drawn_latency,
    evidence_of,
    summary,
)

CUT: Final = Cut()
UNIDENTIFIED: Final = "an unidentified caller"
"""The source of a connection that was closed before a proxy could find out who had opened it."""
UNDER_WAY_S: Final = 0.5
"""A paused node's earlier messages may still arrive for this many seconds after the pause."""


@dataclass(slots=True, kw_only=True, eq=False)
class _Imposed:
    """An active condition, and the counters of its links at the time it was imposed."""

    links: frozenset[Link]
    condition: Condition
    before: dict[Link, LinkCounts]
    timer: asyncio.TimerHandle | None = None
    """The timer for the next period of a flapping link, in which it is cut or restored."""
    cuts: bool = False
    """True while flapping links are in a period in which they are cut."""


class LinkLayer(ABC):
    """Carries the traffic of a live run.

    Every change takes effect before its method returns, and no method suspends. The layer belongs
    to the event loop that runs when it is made.

    Conditions that overlap never weaken each other:

    1. Lifting one delivers nothing early while another may still delay traffic on that link.
    2. A connection that is broken or refused during a cut, of either direction, carries nothing
       from then on. Its ends get their resets when the cut is over.
    """

    def __init__(self, ends: Collection[str], rng: random.Random) -> None:
        """Make a link from each of ``ends`` to each other; ``rng`` draws the faults' effects."""
        links = (Link(a, b) for a in ends for b in ends if a != b)
        self._gates = {link: Gate(link, rng) for link in links}
        self._imposed: list[_Imposed] = []
        self._paused_at: dict[str, float] = {}
        self._healed = self._snapshots(self._gates)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def counts(self, link: Link) -> LinkCounts:
        """Return what happened on ``link`` since the layer was made."""
        return self._gate(link).snapshot

    @property
    def carries_peers(self) -> bool:
        """Return whether any node has ever opened a connection or sent a packet to another one."""
        return any(
            gate.counts.connections_opened or gate.counts.packets_sent
            for link, gate in self._gates.items()
            if {CLIENTS, UNIDENTIFIED}.isdisjoint((link.source, link.target))
        )

    def expect_silence(self, node: str) -> None:
        """Record that ``node`` was just paused, so that it should send nothing from now on."""
        self._paused_at[node] = asyncio.get_running_loop().time()

    def was_silent(self, node: str) -> bool | None:
        """Return whether ``node`` has sent nothing since ``expect_silence``.

        Messages that were already under way at that time do not count.  Return ``None`` if
        ``expect_silence`` was not called.
        """
        if (paused_at := self._paused_at.pop(node, None)) is None:
            return None
        heard_at = max(gate.heard_at for link, gate in self._gates.items() if link.source == node)
        return heard_at <= paused_at + UNDER_WAY_S

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Impose ``condition`` on ``links``, in addition to the conditions already active there."""
        imposed = _Imposed(
            links=frozenset(links), condition=condition, before=self._snapshots(links)
        )
        self._imposed.append(imposed)
        if isinstance(condition, Flapping):
            self._flap(imposed, condition, 0)
        else:
            self._begin(self._gates_of(links), condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose`` with the same ``links`` and ``condition``; other conditions stay.

        Return what happened on the links while the condition was active, and whether it affected
        any traffic.
        """
        wanted = frozenset(links)
        for imposed in self._imposed:
            if imposed.links == wanted and imposed.condition == condition:
                break
        else:
            return Evidence("nothing to undo: the fault was not active", effect=False)
        self._lift(imposed)
        return evidence_of(condition, self._since(imposed.before))

    async def reset(self, links: Collection[Link]) -> Evidence:
        """Reset all connections that use any of ``links``, so that both sides notice.

        Return an ``Evidence`` that says how many connections were broken.
        """
        broken = self._reset(self._gates_of(links))
        return Evidence(f"broke {format_count(broken, 'connection')}", broken > 0)

    async def heal(self) -> str:
        """Lift all conditions; return a summary of what happened since the last ``heal``."""
        while self._imposed:
            self._lift(self._imposed[-1])
        before = self._healed
        self._healed = self._snapshots(self._gates)
        return summary(self._since(before))

    def close(self) -> None:
        """Stop carrying traffic.  Repeating it is harmless."""
        for imposed in self._imposed:
            if imposed.timer is not None:
                imposed.timer.cancel()

    @abstractmethod
    def _begin(self, gates: Sequence[Gate], condition: Condition) -> None:
        """Impose ``condition`` on ``gates``, and apply it to the traffic that is under way."""

    @abstractmethod
    def _end(self, gates: Sequence[Gate], condition: Condition) -> None:
        """Lift ``condition`` from ``gates``, and deliver what no other one may hold."""

    @abstractmethod
    def _reset(self, gates: Sequence[Gate]) -> int:
        """Break the connections that use any of ``gates``; return how many there were."""

    def _lift(self, imposed: _Imposed) -> None:
        self._imposed.remove(imposed)
        if imposed.timer is None:
            self._end(self._gates_of(imposed.links), imposed.condition)
            return
        imposed.timer.cancel()
        if imposed.cuts:
            self._end(self._gates_of(imposed.links), CUT)

    def _flap(self, imposed: _Imposed, flapping: Flapping, period: int) -> None:
        """Cut or restore flapping links as the given period requires; schedule the next period."""
        if (cuts := flapping.cuts_in(period)) != imposed.cuts:
            imposed.cuts = cuts
            (self._begin if cuts else self._end)(self._gates_of(imposed.links), CUT)
        imposed.timer = asyncio.get_running_loop().call_later(
            flapping.period_ns / 1e9, self._flap, imposed, flapping, period + 1
        )

    def _since(self, before: dict[Link, LinkCounts]) -> list[dict[str, int]]:
        return [asdict(self.counts(link) - before[link]) for link in sorted(before)]

    def _gates_of(self, links: Iterable[Link]) -> list[Gate]:
        return [self._gate(link) for link in sorted(frozenset(links))]

    def _snapshots(self, links: Iterable[Link]) -> dict[Link, LinkCounts]:
        return {link: self._gate(link).snapshot for link in links}

    def _gate(self, link: Link) -> Gate:
        try:
            return self._gates[link]
        except KeyError:
            raise UnknownNode(f"there is no link from {link.source} to {link.target}") from None


# --------------------------------------------------------------------------------------
# The state of one link: its active conditions, and counts of what happened.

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
