"""Faults that restart a node with another of the system's versions."""

from __future__ import annotations

from collections.abc import Collection
from typing import ClassVar

from hearsay.base.names import NodeId
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.errors import FaultFailed, NoTarget
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.process import StopFault
from hearsay.nemesis.faults.target import describe_target


class Upgrade(StopFault, frozen=True, tag="upgrade"):
    """A fault that ends the target (SIGTERM); undoing it starts the next version, which stays."""

    needs: ClassVar[tuple[Capability, ...]] = (Capability.UPGRADE, Capability.KILL)
    direction: ClassVar[int] = 1
    """The step through the system's list of versions: 1 for the next, and -1 for the previous."""

    def describe(self) -> str:
        return f"upgrade {describe_target(self.target)}"

    def eligible(
        self, controls: Controls, active: Collection[object], leader: NodeId | None
    ) -> Collection[NodeId]:
        """Return the nodes that are furthest behind, so that at most two versions run together."""
        del leader
        assert controls.versions is not None
        if any(isinstance(fault, Upgrade) for fault in active):
            raise NoTarget("another node is changing its version")

        order = controls.versions.known_versions()[:: self.direction]
        current = controls.versions.node_versions()
        behind = min(current.values(), key=order.index)
        if behind == order[-1]:
            raise NoTarget(f"all nodes run {behind}")
        return [node for node, version in current.items() if version == behind]

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        assert controls.versions is not None
        order = controls.versions.known_versions()[:: self.direction]
        old = controls.versions.node_versions()[node]
        if old == order[-1]:
            raise FaultFailed(f"it already runs {old}")

        ending = await controls.nodes.terminate(node)
        new = order[order.index(old) + 1]
        controls.versions.set_version(node, new)
        return Evidence("; ".join(filter(None, (f"from {old} to {new}", ending))), effect=True)


class Downgrade(Upgrade, frozen=True, tag="upgrade:back"):
    """A fault that does the same with the previous version."""

    needs = (*Upgrade.needs, Capability.DOWNGRADE)
    direction = -1

    def describe(self) -> str:
        return f"downgrade {describe_target(self.target)}"
