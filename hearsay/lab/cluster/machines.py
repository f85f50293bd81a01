"""Inject faults of clocks, disks and processes into a live gossip-Raft cluster."""

from __future__ import annotations

import random
from abc import abstractmethod
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Evidence, Moment
from hearsay.system_under_test.gossip_raft.core.log.membership import obstacle_to_loss
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.runtime.cluster import ClusterProcesses
from hearsay.system_under_test.gossip_raft.runtime.faults import damage
from hearsay.system_under_test.machine import ClockCondition, DiskCondition
from hearsay.system_under_test.names import NodeId


class MachineFaults:
    """A mixin that injects clock, disk, power, file-damage and crash faults into live nodes.

    It implements ``Skewable``, ``DiskFaulty``, ``Powered``, ``Damageable`` and ``Crashable``.
    Subclasses set ``_processes``. Clock and disk faults are sent to a running node as commands on
    its standard input; files are damaged only while their node is not running.
    """

    _processes: ClusterProcesses

    def __init__(self, rng: random.Random) -> None:
        """Store ``rng``, which decides where and how files are damaged."""
        self._damage_rng: Final = rng
        self._hurt: set[NodeId] = set()
        """Nodes whose disks were lost or damaged, and which have not been started since."""

    @abstractmethod
    async def kill(self, node: NodeId) -> None: ...

    @abstractmethod
    async def start(self, *nodes: NodeId) -> None: ...

    @abstractmethod
    async def statuses(self) -> dict[NodeId, Status]: ...

    # --- clocks ----------------------------------------------------------------

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        return await self._processes.nodes[node].impose(condition)

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> None:
        await self._processes.nodes[node].lift(condition)

    async def clock_off_ns(self, node: NodeId) -> int:
        """Return how many nanoseconds the clock of a running node is ahead."""
        return await self._processes.nodes[node].clock_off_ns()

    async def heal_clock(self, node: NodeId) -> None:
        await self._processes.nodes[node].heal_clock()

    # --- disks -----------------------------------------------------------------

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None:
        await self._processes.nodes[node].impose(condition)

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence:
        return await self._processes.nodes[node].lift(condition)

    async def repair_disk(self, node: NodeId) -> None:
        await self._processes.nodes[node].repair_disk()

    async def lose_power(self, node: NodeId, *, torn: bool) -> Evidence:
        await self._processes.nodes[node].lose_power(torn=torn)
        await self.kill(node)
        return Evidence(effect=True)

    async def tear_log(self, node: NodeId) -> Evidence:
        await self.kill(node)
        return damage.tear_log(self._directory(node), self._damage_rng)

    async def flip_bit(self, node: NodeId) -> Evidence:
        if (obstacle := await self._obstacle(node, stays=True)) is not None:
            return Evidence(obstacle, effect=False)
        await self.kill(node)
        self._hurt.add(node)
        return damage.flip_bit(self._directory(node), self._damage_rng)

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        await self.start(*nodes)
        return Evidence(f"restarted {', '.join(nodes)}")

    async def lose_disk(self, node: NodeId) -> Evidence:
        if (obstacle := await self._obstacle(node, stays=True)) is not None:
            return Evidence(obstacle, effect=False)
        await self.kill(node)
        self._hurt.add(node)
        return damage.lose_disk(self._directory(node))

    # --- failpoints ------------------------------------------------------------

    async def crash_at(self, node: NodeId, moment: Moment, count: int) -> None:
        await self._processes.nodes[node].crash_at(moment, count)

    async def let_live(self, node: NodeId) -> bool:
        return await self._processes.nodes[node].let_live()

    def _directory(self, node: NodeId) -> Path:
        return self._processes.nodes[node].spec.directory

    async def _obstacle(self, node: NodeId, *, stays: bool) -> str | None:
        """Return why ``node`` must not be wiped or removed from the cluster; ``None`` if it may.

        No cluster survives the loss of a majority. Pass ``stays=True`` if the node would only lose
        its disk, and ``False`` if it would be removed from the cluster.
        """
        statuses = await self.statuses()
        sound = [
            other
            for other, status in statuses.items()
            if other not in self._hurt and not _recovers(other, status)
        ]
        memberships = [status.membership for status in statuses.values()]
        return obstacle_to_loss(node, memberships, sound, stays=stays)


def _recovers(node: NodeId, status: Status) -> bool:
    return any(record.node == node and record.recovering for record in status.records)
