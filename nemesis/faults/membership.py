"""The faults that change a cluster's membership or its leader."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TypeAlias

from hearsay.base.names import NodeId
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.base import NodeFault
from hearsay.nemesis.faults.target import Leader, describe_target


class RemoveNode(NodeFault, frozen=True, tag="membership:remove"):
    """A fault that removes the target's nodes from the cluster, one after the other.

    Their processes keep running.  The fault is undone by readmitting them.
    """

    needs = (Capability.MEMBERSHIP,)
    nodes_min = 2
    hits_stopped = True
    removes = True

    def describe(self) -> str:
        return f"remove {describe_target(self.target)} from the cluster"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        return await controls.members.remove(node)

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        return Evidence(await controls.members.readmit(nodes) or "all nodes are members again")


class ReplaceNode(NodeFault, frozen=True, tag="membership:replace"):
    """A fault that replaces each targeted node by an empty one, one node after the other.

    Each node is removed from the cluster, its process is ended, and its data is deleted. Undoing
    the fault starts the node with an empty disk and adds it to the cluster again.
    """

    needs = (Capability.MEMBERSHIP, Capability.DAMAGE, Capability.KILL)
    nodes_min = 2
    silences = True
    removes = True
    damages = True

    def describe(self) -> str:
        return f"replace {describe_target(self.target)}"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        removed = await controls.members.remove(node)
        # A node that is still a member keeps its data: wiping it would be ``damage:wipe``.
        if not removed.effect:
            return removed
        return merge_evidence((removed, await controls.disks.wipe_disk(node)))

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        await controls.nodes.start(*nodes)
        return Evidence(await controls.members.readmit(nodes) or "all nodes are members again")


class TransferLeadership(NodeFault, frozen=True, tag="membership:transfer"):
    """A fault that hands leadership to the target.

    There is nothing to undo, so ``undo`` only waits for the outcome.
    """

    needs = (Capability.TRANSFER,)
    nodes_min = 2
    hits_stopped = True

    def describe(self) -> str:
        return f"hand leadership to {describe_target(self.target)}"

    def eligible(
        self, controls: Controls, active: Collection[object], leader: NodeId | None
    ) -> Collection[NodeId]:
        """Return the nodes that do not lead already, unless the leader itself is the target."""
        del active
        if self.target == Leader():
            return list(controls.names)
        return [node for node in controls.names if node != leader]

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        return await controls.members.transfer(node)

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        del nodes
        return await controls.members.await_transfer()


MembershipFault: TypeAlias = RemoveNode | ReplaceNode | TransferLeadership
