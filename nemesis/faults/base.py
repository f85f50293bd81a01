"""The base classes of all faults.  A fault picks its nodes or links, and can be done and undone."""

from __future__ import annotations

import random
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, TypeAlias

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.errors import Missed, NobodyToHit
from hearsay.nemesis.evidence import Evidence, together
from hearsay.nemesis.parts import Capability, Parts
from hearsay.nemesis.target import (
    AnyNode,
    ChainRole,
    Follower,
    Leader,
    Resolved,
    Role,
    Target,
    resolve,
)

Hit: TypeAlias = tuple[Sequence[NodeId], Evidence]
"""The nodes that a fault has hit, and what it did there."""


@dataclass(frozen=True, slots=True)
class Scene:
    """The state of the cluster when a fault begins.

    ``sources`` maps each node to its sync source, if that is known, and ``roles`` each role to its
    nodes. ``rng`` is the random generator for the fault's choices. ``there`` is the node whose
    event has fired the fault, if it had a trigger. ``damaged`` is the answer of
    ``DiskControl.damaged_nodes``.  For ``names_leaders`` see ``Parts``.
    """

    nodes: tuple[NodeId, ...]
    leader: NodeId | None
    rng: random.Random
    sources: Mapping[NodeId, NodeId] = field(default_factory=dict)
    roles: Mapping[str, Sequence[NodeId]] = field(default_factory=dict)
    there: NodeId | None = None
    damaged: Collection[NodeId] | None = None
    names_leaders: bool = True

    def resolve(self, target: Target, among: Sequence[NodeId] = ()) -> Resolved:
        """Return the nodes that ``target`` stands for now, chosen from ``among`` (default: all)."""
        nodes = among or self.nodes
        if not (self.names_leaders or self.sources) and isinstance(
            target, Leader | Follower | ChainRole
        ):
            target = AnyNode()
        if isinstance(target, Role):
            nodes = [node for node in nodes if node in self.roles.get(target.name, ())]
            if not nodes:
                raise NobodyToHit(f"no {target.name} is left to hit")
        return resolve(target, nodes, self.leader, self.rng, self.sources, there=self.there)


class NodeFault(Struct, frozen=True, tag_field="kind"):
    """A fault that hits the nodes of its target, one after the other.

    Attributes:
        needs: The capabilities that a system must have for the fault to be injected and undone.
        nodes_min: The size of the smallest cluster in which it can be injected.
        silences: True if the fault keeps the node from serving requests, or may do so at any
            moment.  Nothing starts such a node until the fault is undone.
        removes: True if the node does not belong to the cluster while the fault is active.
        damages: True if it destroys data that the node had synced.
        hits_stopped: True if the fault may also hit a node that is not running.
    """

    needs: ClassVar[tuple[Capability, ...]] = ()
    nodes_min: ClassVar[int] = 1
    silences: ClassVar[bool] = False
    removes: ClassVar[bool] = False
    damages: ClassVar[bool] = False
    hits_stopped: ClassVar[bool] = False

    target: Target

    def describe(self) -> str:
        """Return the planned fault in words, such as "kill the leader"."""
        raise NotImplementedError

    async def do(self, nodes: Sequence[NodeId], parts: Parts) -> Hit:
        """Inject the fault into ``nodes``, and return once it is active.

        Raises:
            Missed: It failed on each of them.
        """
        hit, did = [], []
        for node in nodes:
            try:
                did.append(await self.hit(node, parts))
            except Missed as miss:
                did.append(Evidence(f"missed {node}: {miss}", effect=False))
            else:
                hit.append(node)
        if not hit:
            raise Missed(together(did).words)
        return hit, together(did)

    async def hit(self, node: NodeId, parts: Parts) -> Evidence:
        """Inject the fault into one node; return any details beyond the kind of the fault."""
        raise NotImplementedError

    async def undo(self, nodes: Sequence[NodeId], parts: Parts) -> Evidence:
        """Undo the fault, and return when that is done.

        Return an ``Evidence`` that says what was undone ("restarted n0"). It also says whether the
        fault took effect, if ``do`` could not know that yet.
        """
        raise NotImplementedError


class LinkFault(Struct, frozen=True, tag_field="kind"):
    """A fault that hits links.  For its class attributes see ``NodeFault``."""

    needs: ClassVar[tuple[Capability, ...]] = ()
    nodes_min: ClassVar[int] = 1
    silences: ClassVar[bool] = False

    def describe(self) -> str:
        """Return the planned fault in words, such as "isolate the leader"."""
        raise NotImplementedError

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        """Return the nodes that the fault is aimed at, and the links that it hits."""
        raise NotImplementedError

    async def do(self, links: frozenset[Link], parts: Parts) -> Evidence:
        """Inject the fault into ``links``; once it is active, return a record of what was done."""
        raise NotImplementedError

    async def undo(self, links: frozenset[Link], parts: Parts) -> Evidence:
        """Undo the fault, and return when that is done.

        Return an ``Evidence`` with the effect of the fault: "dropped 812 bytes on 4 links".
        """
        raise NotImplementedError
