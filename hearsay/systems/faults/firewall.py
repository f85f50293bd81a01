"""Cut the links between nodes with the methods ``cut`` and ``heal`` of their ``System``."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from hearsay.mistakes import UserCodeFailed
from hearsay.system_under_test.conditions import Condition, Cut, Flapping
from hearsay.system_under_test.control import CLIENTS, Evidence, Link
from hearsay.system_under_test.processes.background import in_background
from hearsay.systems.guarded import GuardedSystem
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import overrides
from hearsay.wall_clock import pause


@dataclass(slots=True)
class _Rule:
    links: frozenset[Link]
    condition: Condition
    cuts_now: bool


class Firewall:
    """Keeps exactly those links cut that some active partition cuts.

    ``heal`` restores all links, so when one of several partitions ends, the others are cut anew.
    """

    def __init__(self, guarded: GuardedSystem, nodes: Callable[[], Sequence[Node]]) -> None:
        """Use the methods of ``guarded``; if one of them fails, the run is told to heal and end."""
        self._guarded = guarded
        self._nodes = nodes
        self._rules: list[_Rule] = []
        self._severed: set[Link] = set()
        self._periods: dict[int, asyncio.Task[None]] = {}
        self._lock = asyncio.Lock()

    def handles(self, links: Collection[Link], condition: Condition) -> bool:
        between_nodes = all(CLIENTS not in {link.source, link.target} for link in links)
        can_cut = overrides(self._guarded.system, "cut")
        return can_cut and between_nodes and isinstance(condition, Cut | Flapping)

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        cuts_now = not isinstance(condition, Flapping) or condition.cuts_in(0)
        self._rules.append(_Rule(frozenset(links), condition, cuts_now))
        if isinstance(condition, Flapping) and condition.period_ns not in self._periods:
            self._periods[condition.period_ns] = in_background(self._flap(condition.period_ns))
        await self._enforce()

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        for rule in self._rules:
            if (rule.links, rule.condition) == (frozenset(links), condition):
                self._rules.remove(rule)
                break
        await self._enforce()
        return Evidence("restored the links with heal()", effect=bool(links))

    async def heal(self) -> None:
        self._rules.clear()
        await self._enforce()
        while self._periods:
            self._periods.popitem()[1].cancel()

    async def _flap(self, period_ns: int) -> None:
        """Let all conditions with this period take their turns, by one clock."""
        for period in itertools.count(1):
            await pause(period_ns / 1e9)
            for rule in self._rules:
                if isinstance(rule.condition, Flapping) and rule.condition.period_ns == period_ns:
                    rule.cuts_now = rule.condition.cuts_in(period)
            await self._enforce()

    async def _enforce(self) -> None:
        async with self._lock:
            wanted = {link for rule in self._rules if rule.cuts_now for link in rule.links}
            system, nodes = self._guarded.system, {node.name: node for node in self._nodes()}
            try:
                if self._severed - wanted:
                    await self._guarded.order(system.heal)
                    self._severed.clear()
                for link in sorted(wanted - self._severed):
                    self._severed.add(link)  # Beforehand: a cut that fails may be half done.
                    await self._guarded.order(system.cut, nodes[link.source], nodes[link.target])
            except UserCodeFailed as error:
                self._guarded.blame_fault(str(error).removeprefix("--system: "))
