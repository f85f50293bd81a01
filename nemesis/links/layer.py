"""What the proxies and the switch share: the conditions on links, and the evidence of them."""

from __future__ import annotations

import asyncio
import random
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final, Self

from msgspec.structs import asdict

from hearsay.histories.quantities import format_count
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.errors import UnknownNode
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import (
    Condition,
    Cut,
    Flapping,
)
from hearsay.nemesis.links.evidence import evidence_of, summary
from hearsay.nemesis.links.link_state import Gate, LinkCounts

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
