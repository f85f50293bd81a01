"""Inject faults of clocks, disks and power: by a system's own means, or else by Hearsay's."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial
from typing import TypeGuard, TypeVar

from hearsay.nemesis.fault import CrashAt, Fault, LosePower, TearLog
from hearsay.nemesis.faults.clock import ClockFault
from hearsay.nemesis.faults.disk import DiskConditionFault
from hearsay.system_under_test.control import (
    Corruption,
    Evidence,
    Moment,
    Tearing,
    together,
)
from hearsay.system_under_test.failpoints import CrashPoint, PowerLoss, SteadyClock
from hearsay.system_under_test.machine import (
    ClockCondition,
    DiskCondition,
    Drifting,
    FailingSync,
)
from hearsay.system_under_test.names import NodeId
from hearsay.systems.base import all_of
from hearsay.systems.faults.clocks import NodeClock
from hearsay.systems.faults.crash_points import CrashPoints
from hearsay.systems.faults.damage import Damaged
from hearsay.systems.faults.faulty_disk import FaultyDisk
from hearsay.systems.faults.leased_time import vdso_obstacle
from hearsay.systems.faults.power.supply import PowerSupply, fail_together
from hearsay.systems.guarded import GuardedSystem
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import Damage, overrides
from hearsay.systems.log_alarms import LogWatch
from hearsay.systems.logs import LogFollower
from hearsay.systems.member import Member
from hearsay.systems.supervisor.handler import Handler
from hearsay.systems.supervisor.supervisor import Supervisor

_Kind = TypeVar("_Kind")


class Machines(Damaged):
    """A base class for all faults of a node's machine; subclasses set the attributes below.

    What ``System.failpoints`` and ``System.damage`` cover is left to the system.  The rest is done
    from outside, by ``NodeClock`` and ``Damaged``.
    """

    guarded: GuardedSystem
    _members: dict[NodeId, Member]
    _clocks: dict[NodeId, NodeClock]
    _faults: Collection[Fault]
    _supervisors: dict[NodeId, Supervisor]
    _supplies: dict[NodeId, PowerSupply]
    _crashes: dict[NodeId, CrashPoints]
    _disks: dict[NodeId, FaultyDisk]
    logs: LogFollower
    _logs: LogWatch
    _ever_damaged: frozenset[NodeId] = frozenset()

    def _injects(self, group: str) -> bool:
        return group in self.guarded.system.failpoints

    def _planned_faults(self, group: str, kinds: type[_Kind]) -> list[_Kind]:
        """Return the run's faults of these ``kinds``, unless the failpoints ``group`` do them."""
        if self._injects(group):
            return []
        return [fault for fault in self._faults if isinstance(fault, kinds)]

    def _handlers(self, node: Node) -> list[Handler]:
        """Make the handlers that the run's faults need, in the order crash, disk, power, clock."""
        name = NodeId(node.name)
        moments = [crash.moment for crash in self._planned_faults("crash", CrashAt)]
        tears = any(isinstance(fault, TearLog) for fault in self._faults)
        if tears and not overrides(self.guarded.system, "damage"):
            moments.append(Moment.BEFORE_WRITE)
        if moments:
            files, kill = self._files[name].patterns, partial(self.kill, name)
            self._crashes[name] = CrashPoints(node.directory, files, moments, kill)
        disk = [each.condition() for each in self._planned_faults("disk", DiskConditionFault)]
        if self._planned_faults("power", LosePower):
            system, syncs_fail = self.guarded.system, FailingSync() in disk
            self._supplies[name] = PowerSupply(node.directory, system, syncs_fail=syncs_fail)
        if disk:
            on_failed_sync = self._supplies[name].fail_sync if name in self._supplies else None
            self._disks[name] = FaultyDisk(node.directory, disk, on_failed_sync)
            self.logs.listeners.append(self._disks[name].hear)
        parts: tuple[Mapping[NodeId, Handler], ...] = (self._crashes, self._disks, self._supplies)
        handlers = [part[name] for part in parts if name in part]
        planned = (fault.condition() for fault in self._faults if isinstance(fault, ClockFault))
        clock = [condition for condition in planned if not self._is_for_failpoints(condition)]
        if clock and not vdso_obstacle():
            self._clocks[name] = NodeClock(name, clock)
            handlers += self._clocks[name].handlers
        return handlers

    def _supervise(self, node: Node) -> Supervisor | None:
        """Start the supervisor of ``node``, if a fault of the run needs one."""
        if not (handlers := self._handlers(node)):
            return None
        loop = asyncio.get_running_loop()
        supervisor = Supervisor(
            node.name, handlers, lambda error: loop.call_soon_threadsafe(_raise, error)
        )
        self._supervisors[NodeId(node.name)] = supervisor
        return supervisor

    # --- clocks ----------------------------------------------------------------

    def _is_for_failpoints(self, condition: ClockCondition) -> TypeGuard[Drifting]:
        """Return whether the system itself imposes ``condition``: a jump is always left to us."""
        return self._injects("clock") and isinstance(condition, Drifting)

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        if self._is_for_failpoints(condition):
            return await self._members[node].failpoints.impose(condition)
        if node not in self._clocks:
            return Evidence(vdso_obstacle() or "", effect=False)
        await self._clocks[node].impose(condition)
        return Evidence()

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        if self._is_for_failpoints(condition):
            await self._members[node].failpoints.lift(condition)
        elif node in self._clocks:
            return await self._clocks[node].lift(condition)
        return Evidence()

    async def heal_clock(self, node: NodeId) -> None:
        if self._injects("clock"):
            await self._members[node].failpoints.impose(SteadyClock())
        if node in self._clocks:
            await self._clocks[node].heal()

    # --- disks -----------------------------------------------------------------

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None:
        if self._injects("disk"):
            await self._members[node].failpoints.impose(condition)
        else:
            self._disks[node].impose(condition)

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence:
        if self._injects("disk"):
            return await self._members[node].failpoints.lift(condition)
        did = self._disks[node].lift(condition)
        has_exited = self._had_disk_error(node) and not self._runs(node)
        return together((did, Evidence(f"{node} had exited"))) if has_exited else did

    async def repair_disk(self, node: NodeId) -> None:
        failpoints = self._members[node].failpoints
        for condition in failpoints.conditions:
            if not isinstance(condition, Drifting):
                await failpoints.lift(condition)
        for condition in self._disks[node].conditions if node in self._disks else ():
            await self.lift_from_disk(node, condition)

    def _had_disk_error(self, node: str) -> bool:
        """Return whether an injected error may explain what ``node`` logs, and its exit."""
        self.logs.catch_up(node)
        return node in self._disks and self._disks[NodeId(node)].failed_at is not None

    def _forget_disk_errors(self, node: NodeId) -> None:
        """Hold ``node`` responsible again for what it does from now on."""
        if self._had_disk_error(node):
            self._logs.skip(node)
            self._disks[node].failed_at = None

    def acknowledged(self, node: NodeId, sent_ns: int) -> None:
        if node in self._disks and self._disks[node].has_recovered_by(sent_ns):
            self.logs.catch_up(node)
            if self._disks[node].has_recovered_by(sent_ns):
                self._forget_disk_errors(node)

    def excuse(self, *nodes: NodeId) -> str:
        for node in nodes:
            if node in self._supervisors and (what := self._supervisors[node].side_effect):
                return f"Hearsay may have caused the trouble of {node}: {what}"
            if self._had_disk_error(node):
                return f"{node} may still be shutting down after an injected disk error"
            if node in self._disks and self._disks[node].has_failed and not self._runs(node):
                return f"{node} had seemed to recover from an injected disk error, but may not have"
        return ""

    # --- crashes ---------------------------------------------------------------

    async def lose_power(self, *nodes: NodeId, torn: Tearing) -> Evidence:
        if self._injects("power"):
            did = await asyncio.gather(*(self._ask_to_lose_power(node, torn) for node in nodes))
            return together(did)
        supplies = [self._supplies[node] for node in nodes]
        await fail_together(supplies)
        await all_of(map(self.kill, nodes))
        return together(
            [await asyncio.to_thread(supply.cut, torn, self._damage_rng) for supply in supplies]
        )

    async def _ask_to_lose_power(self, node: NodeId, torn: Tearing) -> Evidence:
        did = await self._members[node].failpoints.impose(PowerLoss(bool(torn)))
        await self.kill(node)
        return Evidence(did.words, effect=did.effect is not False)

    async def _keep_setup(self) -> None:
        """Make durable what ``System.setup`` has stored: without tables, nothing can be read."""
        for supply in self._supplies.values() if overrides(self.guarded.system, "setup") else ():
            await asyncio.to_thread(supply.write_back)

    async def _catch_up_with_syncs(self) -> None:
        for supply in self._supplies.values():
            await asyncio.to_thread(supply.catch_up)

    async def crash_at(self, node: NodeId, moment: Moment, count: int, files: str = "") -> None:
        if self._injects("crash"):
            await self._members[node].failpoints.impose(CrashPoint(moment, count))
        elif self._runs(node):
            await self._crashes[node].arm(moment, count, files)

    async def let_live(self, node: NodeId) -> Evidence:
        if node in self._crashes and not self._injects("crash"):
            return await self._crashes[node].report()
        await self._members[node].failpoints.disarm()
        return Evidence(effect=not self._runs(node))

    # --- files -----------------------------------------------------------------

    async def tear_log(self, node: NodeId) -> Evidence:
        if overrides(self.guarded.system, "damage"):
            return await self._damage(node, "tear")
        did = await self._crashes[node].tear(self._damage_rng)
        await self.kill(node)
        return did

    async def flip_bit(self, node: NodeId) -> Evidence:
        if overrides(self.guarded.system, "damage"):
            return await self._destroy(node, partial(self._damage, node, "flip-bit"))
        return await self.corrupt(node, "flip-bit", "")

    async def corrupt(self, node: NodeId, how: Corruption, files: str) -> Evidence:
        return await self._destroy(node, partial(self._corrupt, node, how, files))

    async def lose_disk(self, node: NodeId) -> Evidence:
        return await self._destroy(node, partial(self._wipe, node))

    def damaged_nodes(self) -> Collection[NodeId] | None:
        return None if overrides(self.guarded.system, "indispensable") else self._ever_damaged

    async def _destroy(self, node: NodeId, damage: Callable[[], Awaitable[Evidence]]) -> Evidence:
        """Do ``damage``, which destroys synced data, unless the system cannot spare them now."""
        at, nodes = self._members[node].node, [member.node for member in self._members.values()]
        why = await self.guarded.reason(self.guarded.system.indispensable, at, nodes)
        if why is not None:
            return Evidence(why, effect=False)
        did = await damage()
        if did.effect is not False:
            self._ever_damaged |= {node}
        return did

    async def _wipe(self, node: NodeId) -> Evidence:
        if overrides(self.guarded.system, "damage"):
            return await self._damage(node, "wipe")
        await self.kill(node)
        self._members[node].begin_anew()
        return await asyncio.to_thread(self._files[node].wipe)

    async def _damage(self, node: NodeId, how: Damage) -> Evidence:
        await self.kill(node)
        return await self.guarded.damage(self._members[node].node, how)


def _raise(error: Exception) -> None:
    """Raise ``error`` in the event loop, which ends the run as Hearsay's own trouble."""
    raise error
