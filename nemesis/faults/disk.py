"""The faults of disks: failing calls, lost power, and torn writes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis import conditions
from hearsay.nemesis.conditions import Tearing
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.base import Hit, NodeFault
from hearsay.nemesis.faults.process import StopFault
from hearsay.nemesis.faults.target import describe_target


class PowerLoss(StopFault, frozen=True, tag="power"):
    """A fault that cuts the target's power: writes that were not synced are lost, or torn."""

    torn: Tearing = False

    needs = (Capability.POWER, Capability.KILL)

    def describe(self) -> str:
        part = f" ({self.torn})" if isinstance(self.torn, str) else ""
        tearing = f", tearing its last write{part}" if self.torn else ""
        return f"cut the power of {describe_target(self.target)}{tearing}"

    async def inject(self, nodes: Sequence[NodeId], controls: Controls) -> Hit:
        # All at once: a node that outlived another could still sync what that one has lost.
        return nodes, await controls.disks.lose_power(*nodes, torn=self.torn)


class CrashTorn(StopFault, frozen=True, tag="crash:torn"):
    """A fault that kills the target during a write, so that its log ends in a part of a record.

    On restart the node must drop the partial record and nothing more, because Raft is not safe if a
    node loses entries that it has acknowledged.
    """

    needs = (Capability.CRASH, Capability.KILL)

    def describe(self) -> str:
        return f"leave half a record at the end of the log of {describe_target(self.target)}"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        return await controls.disks.tear_log(node)


class DiskConditionFault(NodeFault, frozen=True):
    """The base of faults that impose a condition on the target's disks.

    They are undone by lifting the condition, and by restarting the node's process if it has ended.
    """

    needs = (Capability.DISK, Capability.KILL)

    def condition(self) -> conditions.DiskCondition:
        """Return what is wrong with the disk while the fault is active."""
        raise NotImplementedError

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        await controls.disks.impose_on_disk(node, self.condition())
        return Evidence()

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        evidence = []
        for node in nodes:
            evidence.append(await controls.disks.lift_from_disk(node, self.condition()))
            if self.silences:  # The node may still be stopping, or may not have hit the error.
                await controls.nodes.kill(node)
        await controls.nodes.start(*nodes)

        merged = merge_evidence(evidence)
        names = ", ".join(nodes)
        description = f"repaired the disk of {names}"
        if self.silences:
            description += f", then killed and restarted {names}"
        return merge_evidence((Evidence(description, merged.effect), merged))


class DiskFull(DiskConditionFault, frozen=True, omit_defaults=True, tag="disk:full"):
    """A fault that leaves no room on the target's disks; see ``Full`` for ``reclaims``."""

    reclaims: bool = False

    def describe(self) -> str:
        exception = ", except for what it deletes" if self.reclaims else ""
        return f"fill the disk of {describe_target(self.target)}{exception}"

    def condition(self) -> conditions.Full:
        return conditions.Full(self.reclaims)


class DiskSlow(DiskConditionFault, frozen=True, tag="disk:slow"):
    """A fault that makes every sync of the target take longer."""

    latency_ns: Nanos

    def __post_init__(self) -> None:
        self.condition()  # The condition's constructor validates the latency.

    def describe(self) -> str:
        return f"slow the disk of {describe_target(self.target)} by {self._format_latency()}"

    def condition(self) -> conditions.SlowToSync:
        return conditions.SlowToSync(self.latency_ns)

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        await controls.disks.impose_on_disk(node, self.condition())
        return Evidence(self._format_latency())

    def _format_latency(self) -> str:
        return f"{self.latency_ns / 1e6:g} ms"


class DiskReadOnly(DiskConditionFault, frozen=True, tag="disk:read-only"):
    """A fault that makes the target's next write fail, so that the node stops."""

    silences = True

    def describe(self) -> str:
        return f"make the disk of {describe_target(self.target)} read-only"

    def condition(self) -> conditions.ReadOnly:
        return conditions.ReadOnly()


class DiskFailSync(DiskConditionFault, frozen=True, tag="disk:fail-sync"):
    """A fault that makes the target's next sync fail, so that the node stops."""

    silences = True

    def describe(self) -> str:
        return f"fail the next sync of {describe_target(self.target)}"

    def condition(self) -> conditions.FailingSync:
        return conditions.FailingSync()


AnyDiskFault: TypeAlias = PowerLoss | CrashTorn | DiskFull | DiskSlow | DiskReadOnly | DiskFailSync
