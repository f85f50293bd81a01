"""The base classes of all faults.  A fault picks its nodes or links, and can be done and undone."""

from __future__ import annotations

import random
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, TypeAlias

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.histories.cluster.roles import Roles
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.errors import FaultFailed, NoTarget
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.target import (
    AnyNode,
    ChainTarget,
    Follower,
    Leader,
    Minority,
    ResolvedTarget,
    Role,
    Target,
    Victim,
    describe_target,
    resolve,
)

Hit: TypeAlias = tuple[Sequence[NodeId], Evidence]
"""The nodes that a fault has hit, and what it did there."""


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The state of the cluster when a fault begins.

    Attributes:
        leader: The node that is taken for the leader; ``None`` if none is known.
        rng: Makes the fault's random choices.
        sources: The node from which each node pulls its log (its *sync source*), if known.
        roles: The nodes of each role that the system declares.
        trigger_node: The node whose event has fired the fault, if it had a trigger.
        damaged: The nodes that have ever lost synced data, so that damage can stay on a minority.
            It is ``None`` if the system itself decides whose data it can spare.
        reports_leader: False if nobody can tell who leads. Any node then stands for "the leader".
        victims: The nodes that each of the targets ``Held``, ``Released`` and ``Lagging`` may stand
            for. These depend on what other faults have done.
    """

    nodes: tuple[NodeId, ...]
    leader: NodeId | None
    rng: random.Random
    sources: Mapping[NodeId, NodeId] = field(default_factory=dict)
    roles: Mapping[str, Sequence[NodeId]] = field(default_factory=dict)
    trigger_node: NodeId | None = None
    damaged: Collection[NodeId] | None = None
    reports_leader: bool = True
    victims: Mapping[Victim, Collection[NodeId]] = field(default_factory=dict)

    @property
    def by_role(self) -> Roles:
        return Roles.of(self.nodes, map(len, self.roles.values()))

    def resolve(self, target: Target, candidates: Sequence[NodeId] = ()) -> ResolvedTarget:
        """Return the nodes that ``target`` stands for now, among ``candidates`` (default: all)."""
        knows_nothing_of_leader = not self.reports_leader and not self.sources
        if knows_nothing_of_leader and isinstance(target, Leader | Follower | ChainTarget):
            target = AnyNode()
        nodes = self._narrow(candidates or self.nodes, target)
        return resolve(
            target, nodes, self.leader, self.rng, self.sources, trigger_node=self.trigger_node
        )

    def _narrow(self, nodes: Sequence[NodeId], target: Target) -> Sequence[NodeId]:
        """Return those of ``nodes`` among which ``target`` must be chosen."""
        if isinstance(target, Role):
            nodes = [node for node in nodes if node in self.roles.get(target.name, ())]
            if not nodes:
                raise NoTarget(f"no {target.name} is left to hit")
        elif isinstance(target, Minority) and self.roles:  # Take a minority of one random role.
            group = self.by_role.group_of(self.rng.choice(nodes))
            nodes = [node for node in nodes if node in group]
        elif isinstance(target, Victim):
            nodes = [node for node in nodes if node in self.victims.get(target, ())]
            if not nodes:
                raise NoTarget(
                    f"{describe_target(target)} does not exist, or is already unavailable"
                )
        return nodes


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

    def eligible(
        self, controls: Controls, active: Collection[object], leader: NodeId | None
    ) -> Collection[NodeId]:
        """Return the nodes whose turn it is beside the ``active`` faults, or raise ``NoTarget``.

        Usually these are all nodes. An upgrade, for example, allows only those that still run the
        old version, and none while another upgrade is active.
        """
        del active, leader
        return controls.names

    async def inject(self, nodes: Sequence[NodeId], controls: Controls) -> Hit:
        """Inject the fault into ``nodes``, and return once it is active.

        Raises:
            FaultFailed: It failed on each of them.
        """
        hit, evidence = [], []
        for node in nodes:
            try:
                evidence.append(await self.inject_node(node, controls))
            except FaultFailed as error:
                evidence.append(Evidence(f"missed {node}: {error}", effect=False))
            else:
                hit.append(node)
        if not hit:
            raise FaultFailed(merge_evidence(evidence).description)
        return hit, merge_evidence(evidence)

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        """Inject the fault into one node; return any details beyond the kind of the fault."""
        raise NotImplementedError

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        """Undo the fault, and return when that is done.

        Return an ``Evidence`` that says what was undone ("restarted n0"). It also says whether the
        fault took effect, if ``inject`` could not know that yet.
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

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        """Return the nodes that the fault is aimed at, and the links that it hits."""
        raise NotImplementedError

    async def inject(self, links: frozenset[Link], controls: Controls) -> Evidence:
        """Inject the fault into ``links``; once it is active, return a record of what was done."""
        raise NotImplementedError

    async def undo(self, links: frozenset[Link], controls: Controls) -> Evidence:
        """Undo the fault, and return when that is done.

        Return an ``Evidence`` with the effect of the fault: "dropped 812 bytes on 4 links".
        """
        raise NotImplementedError
