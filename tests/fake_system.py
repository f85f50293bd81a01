"""Systems that only remember what was done to them."""

from __future__ import annotations

import re
from collections.abc import Collection

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import Condition, Cut
from hearsay.system_under_test.nodes.start_blockers import StartBlockers


def node_names(count: int) -> tuple[NodeId, ...]:
    return tuple(NodeId(f"n{i}") for i in range(count))


class FakeSystem:
    """A system that tracks faults in attributes that tests can inspect."""

    def __init__(self, count: int = 3, leader: str | None = "n1") -> None:
        self._nodes = node_names(count)
        self._leader = None if leader is None else NodeId(leader)
        self.failing: frozenset[str] = frozenset()
        self.did: list[str] = []
        self.start_blockers = StartBlockers()
        self.dead: set[NodeId] = set()
        self.paused: set[NodeId] = set()
        self.imposed: list[tuple[Link, Condition]] = []
        self.removed: set[NodeId] = set()
        self.resets: list[frozenset[Link]] = []

    @property
    def nodes(self) -> tuple[NodeId, ...]:
        return self._nodes

    async def leader(self) -> NodeId | None:
        return self._leader

    def note(self, what: str) -> None:
        self.did.append(what)
        if what in self.failing:
            raise RuntimeError(f"cannot {what}")

    @property
    def healthy(self) -> bool:
        return not (self.dead or self.paused or self.imposed or self.removed)

    def is_up(self, node: NodeId) -> bool:
        return node not in self.dead

    def starting(self) -> Collection[NodeId]:
        return ()

    async def sources(self) -> dict[NodeId, NodeId]:
        return {}

    def indexes(self) -> dict[NodeId, int]:
        return {}

    def damaged_nodes(self) -> None: ...

    def expect_silence(self, node: NodeId) -> None: ...

    def was_silent(self, node: NodeId) -> None: ...

    async def heal_clock(self, node: NodeId) -> None: ...

    repair_disk = cancel_crash = heal_clock

    async def kill(self, *nodes: NodeId) -> None:
        for node in nodes:
            self.note(f"kill {node}")
            self.dead.add(node)
            self.paused.discard(node)

    async def terminate(self, node: NodeId) -> None:
        await self.kill(node)

    async def start(self, *nodes: NodeId) -> None:
        for node in nodes:
            self.note(f"start {node}")
            self.dead.discard(node)

    async def pause(self, node: NodeId) -> None:
        self.note(f"pause {node}")
        self.paused.add(node)

    async def resume(self, node: NodeId) -> None:
        self.note(f"resume {node}")
        self.paused.discard(node)

    @property
    def cuts(self) -> frozenset[Link]:
        return frozenset(link for link, condition in self.imposed if condition == Cut())

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        self.note("impose")
        self.imposed += [(link, condition) for link in sorted(links)]

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        self.note("lift")
        for link in links:
            if (link, condition) in self.imposed:
                self.imposed.remove((link, condition))
        return Evidence("dropped 812 bytes on 4 links", effect=True)

    async def reset(self, links: Collection[Link]) -> Evidence:
        self.note("reset")
        self.resets.append(frozenset(links))
        return Evidence("broke 3 connections", effect=True)

    async def heal(self) -> str:
        self.note("heal")
        self.imposed = []
        return "dropped 812 bytes on 4 links"

    async def add(self, node: NodeId) -> Evidence:
        self.note(f"add {node}")
        self.removed.discard(node)
        return Evidence(f"{node} was added", effect=True)

    async def remove(self, node: NodeId) -> Evidence:
        self.note(f"remove {node}")
        self.removed.add(node)
        return Evidence(f"{node} was removed", effect=True)

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        return "; ".join(
            [(await self.add(node)).description for node in nodes if node in self.removed]
        )

    async def transfer(self, target: NodeId | None) -> Evidence:
        self.note(f"transfer to {target}")
        self._leader = target
        return Evidence("leadership was handed over", effect=True)

    async def await_transfer(self) -> Evidence:
        return Evidence()


def cuts_in(arrows: str) -> tuple[tuple[str, str], ...]:
    """Return (source, target) for each link in a text such as "n0 <-x-> n1, n2 -x-> n0"."""
    found = re.findall(r"(\w+) (<?)-x-> (\w+)", arrows)
    return tuple(sorted({(a, b) for a, _, b in found} | {(b, a) for a, both, b in found if both}))
