"""The base classes of all faults: what they hit and need, and how they are done and undone."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from msgspec import Struct

from hearsay.nemesis.target import Resolved, Target, resolve
from hearsay.system_under_test.control import Evidence, Link
from hearsay.system_under_test.names import NodeId


@dataclass(frozen=True, slots=True)
class Scene:
    """The state of the cluster when a fault begins.

    ``sources`` says which node each node pulls from, as far as that is known.  ``rng`` makes the
    fault's random choices.
    """

    nodes: tuple[NodeId, ...]
    leader: NodeId | None
    rng: random.Random
    sources: Mapping[NodeId, NodeId] = field(default_factory=dict)

    def resolve(self, target: Target, among: Sequence[NodeId] = ()) -> Resolved:
        """Return the nodes that ``target`` stands for now, chosen from ``among`` (default: all)."""
        return resolve(target, among or self.nodes, self.leader, self.rng, self.sources)


class NodeFault(Struct, frozen=True, tag_field="kind"):
    """A fault that hits the nodes of its target, one after the other.

    Attributes:
        needs: The capabilities that a system must have for the fault to be injected and undone.
        nodes_min: The size of the smallest cluster in which it can be injected.
        silences: True if the node serves no requests while the fault is active, or may stop at any
            moment.
        removes: True if the node does not belong to the cluster while the fault is active.
        hits_stopped: True if the fault may also hit a node that is not running.
    """

    needs: ClassVar[tuple[type, ...]]
    nodes_min: ClassVar[int] = 1
    silences: ClassVar[bool] = False
    removes: ClassVar[bool] = False
    hits_stopped: ClassVar[bool] = False

    target: Target

    def describe(self) -> str:
        """Return the planned fault in words, such as "kill the leader"."""
        raise NotImplementedError

    async def do(self, node: NodeId, system: Any) -> Evidence:
        """Inject the fault into ``node``, and return once it is active.

        The returned evidence has any details that the fault's kind does not convey.
        """
        raise NotImplementedError

    async def undo(self, nodes: Sequence[NodeId], system: Any) -> Evidence:
        """Undo the fault, and return when that is done.

        The evidence says what was undone ("restarted n0"), and, if ``do`` could not know it,
        whether the fault took effect.
        """
        raise NotImplementedError


class LinkFault(Struct, frozen=True, tag_field="kind"):
    """A fault that hits links.  For its class attributes see ``NodeFault``."""

    needs: ClassVar[tuple[type, ...]]
    nodes_min: ClassVar[int] = 1
    silences: ClassVar[bool] = False

    def describe(self) -> str:
        """Return the planned fault in words, such as "isolate the leader"."""
        raise NotImplementedError

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        """Return the nodes that the fault is aimed at, and the links that it hits."""
        raise NotImplementedError

    async def do(self, links: frozenset[Link], system: Any) -> Evidence:
        """Inject the fault into ``links``, and return once it is active."""
        raise NotImplementedError

    async def undo(self, links: frozenset[Link], system: Any) -> Evidence:
        """Undo the fault, and return when that is done.

        The evidence says what the fault did meanwhile: "dropped 812 bytes on 4 links".
        """
        raise NotImplementedError

    def unsuited(self, system: Any) -> str | None:
        """Return why ``system`` cannot take the fault despite its capabilities, or ``None``."""
        del system
        return None
