"""What the proxies and the switch share: the conditions on links, and the evidence of them."""

from __future__ import annotations

import asyncio
import random
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final, Self

from msgspec.structs import asdict

from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.errors import UnknownNode
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import (
    CUT,
    Condition,
    Cut,
    Flapping,
)
from hearsay.nemesis.links.evidence import describe_counts, evidence_of
from hearsay.nemesis.links.link_state import LinkCounts, LinkState

UNIDENTIFIED: Final = "an unidentified caller"
"""The source of a connection that was closed before a proxy could find out who had opened it."""
IN_FLIGHT_MAX_S: Final = 0.5
"""A paused node's earlier messages may still arrive this long after the pause; a guess."""


@dataclass(slots=True, kw_only=True, eq=False)
class _ActiveCondition:
    """An active condition, and the counters of its links at the time it was imposed."""

    links: frozenset[Link]
    condition: Condition
    counts_before: dict[Link, LinkCounts]
    timer: asyncio.TimerHandle | None = None
    """The timer for the next period of a flapping link, in which it is cut or restored."""
    is_cut: bool = False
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

    def __init__(self, endpoints: Collection[str], rng: random.Random) -> None:
        """Make a link between any two ``endpoints``; ``rng`` samples the faults' effects."""
        links = (Link(a, b) for a in endpoints for b in endpoints if a != b)
        self._states = {link: LinkState(link, rng) for link in links}
        self._active: list[_ActiveCondition] = []
        self._paused_at_s: dict[str, float] = {}
        self._counts_at_heal = self._snapshots(self._states)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def counts(self, link: Link) -> LinkCounts:
        """Return what happened on ``link`` since the layer was made."""
        return self._state(link).snapshot

    @property
    def has_peer_traffic(self) -> bool:
        """Return whether any node has ever opened a connection or sent a packet to another one."""
        # An unidentified caller that sends nothing may only have probed its own port.
        return any(
            state.counts.bytes_passed
            if link.source == UNIDENTIFIED
            else state.counts.connections_opened or state.counts.packets_sent
            for link, state in self._states.items()
            if CLIENTS not in (link.source, link.target)
        )

    @property
    def has_cuts(self) -> bool:
        return any(isinstance(active.condition, Cut) for active in self._active)

    def is_cut(self, link: Link) -> bool:
        """Return whether an active condition cuts ``link``, all the time or again and again."""
        cuts = (active for active in self._active if isinstance(active.condition, Cut | Flapping))
        return any(link in cut.links for cut in cuts)

    def expect_silence(self, node: str) -> None:
        """Record that ``node`` was just paused, so that it should send nothing from now on."""
        self._paused_at_s[node] = asyncio.get_running_loop().time()

    def was_silent(self, node: str) -> bool | None:
        """Return whether ``node`` has sent nothing since ``expect_silence``.

        Messages that were already under way at that time do not count.  Return ``None`` if
        ``expect_silence`` was not called.
        """
        if (paused_at_s := self._paused_at_s.pop(node, None)) is None:
            return None
        last_sent_s = max(
            state.last_sent_s for link, state in self._states.items() if link.source == node
        )
        return last_sent_s <= paused_at_s + IN_FLIGHT_MAX_S

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Impose ``condition`` on ``links``, in addition to the conditions already active there."""
        active = _ActiveCondition(
            links=frozenset(links), condition=condition, counts_before=self._snapshots(links)
        )
        self._active.append(active)
        if isinstance(condition, Flapping):
            self._flap(active, condition, period=0)
        else:
            self._begin(self._states_of(links), condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose`` with the same ``links`` and ``condition``; other conditions stay.

        Return what happened on the links while the condition was active, and whether it affected
        any traffic.
        """
        wanted = frozenset(links)
        for active in self._active:
            if active.links == wanted and active.condition == condition:
                break
        else:
            return Evidence("nothing to undo: the fault was not active", effect=False)
        self._lift(active)
        return evidence_of(condition, self._counts_since(active.counts_before))

    async def reset(self, links: Collection[Link]) -> Evidence:
        """Reset all connections that use any of ``links``, so that both sides notice.

        Return an ``Evidence`` that says how many connections were broken.
        """
        broken = self._reset(self._states_of(links))
        return Evidence(f"broke {format_count(broken, 'connection')}", effect=broken > 0)

    async def heal(self) -> str:
        """Lift all conditions; return a summary of what happened since the last ``heal``."""
        while self._active:
            self._lift(self._active[-1])
        before = self._counts_at_heal
        self._counts_at_heal = self._snapshots(self._states)
        return describe_counts(self._counts_since(before))

    def close(self) -> None:
        """Stop carrying traffic.  Repeating it is harmless."""
        for active in self._active:
            if active.timer is not None:
                active.timer.cancel()

    @abstractmethod
    def _begin(self, states: Sequence[LinkState], condition: Condition) -> None:
        """Impose ``condition`` on ``states``, and apply it to the traffic that is under way."""

    @abstractmethod
    def _end(self, states: Sequence[LinkState], condition: Condition) -> None:
        """Lift ``condition`` from ``states``, and deliver what no other one may hold."""

    @abstractmethod
    def _reset(self, states: Sequence[LinkState]) -> int:
        """Break the connections that use any of ``states``; return how many there were."""

    def _lift(self, active: _ActiveCondition) -> None:
        self._active.remove(active)
        if active.timer is None:
            self._end(self._states_of(active.links), active.condition)
            return

        # Only a flapping condition has a timer, and all that it imposes is a cut.
        active.timer.cancel()
        if active.is_cut:
            self._end(self._states_of(active.links), CUT)

    def _flap(self, active: _ActiveCondition, flapping: Flapping, period: int) -> None:
        """Cut or restore flapping links as the given period requires; schedule the next period."""
        was_cut, active.is_cut = active.is_cut, flapping.cuts_in(period)
        if active.is_cut and not was_cut:
            self._begin(self._states_of(active.links), CUT)
        elif was_cut and not active.is_cut:
            self._end(self._states_of(active.links), CUT)

        active.timer = asyncio.get_running_loop().call_later(
            flapping.period_ns / 1e9, self._flap, active, flapping, period + 1
        )

    def _counts_since(self, before: dict[Link, LinkCounts]) -> list[dict[str, int]]:
        return [asdict(self.counts(link) - before[link]) for link in sorted(before)]

    def _states_of(self, links: Iterable[Link]) -> list[LinkState]:
        return [self._state(link) for link in sorted(frozenset(links))]

    def _snapshots(self, links: Iterable[Link]) -> dict[Link, LinkCounts]:
        return {link: self._state(link).snapshot for link in links}

    def _state(self, link: Link) -> LinkState:
        try:
            return self._states[link]
        except KeyError:
            raise UnknownNode(f"there is no link from {link.source} to {link.target}") from None
