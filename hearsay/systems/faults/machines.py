"""Inject faults of clocks, disks and power: by a system's own means, or else by Hearsay's."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final, TypeVar

from hearsay.nemesis.fault import CrashAt, Fault, LosePower
from hearsay.nemesis.faults.clock import ClockFault, sets_only_wall_clock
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
    CLOCK_CONDITIONS,
    ClockCondition,
    DiskCondition,
)
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes import tree
from hearsay.systems.base import all_of
from hearsay.systems.faults.clock_means import library_for
from hearsay.systems.faults.clocks import NodeClock
from hearsay.systems.faults.crash_points import CrashPoints
from hearsay.systems.faults.damage import STEADY_S, Damaged
from hearsay.systems.faults.faulty_disk import FaultyDisk
from hearsay.systems.faults.power.supply import PowerSupply, fail_together
from hearsay.systems.guarded import GuardedSystem
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import Damage, System, overrides
from hearsay.systems.log_alarms import LogWatch
from hearsay.systems.member import Member
from hearsay.systems.supervisor.handler import Handler
from hearsay.systems.supervisor.supervisor import Supervisor
from hearsay.wall_clock import deadline_after, pause

_POLL_INTERVAL_S: Final = 0.05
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
        name, handlers = NodeId(node.name), list[Handler]()
        if crashes := self._planned_faults("crash", CrashAt):
            moments = [crash.moment for crash in crashes]
            files, kill = self._files[name].patterns, partial(self.kill, name)
            self._crashes[name] = CrashPoints(node.directory, files, moments, kill)
            handlers.append(self._crashes[name])
        if faults := self._planned_faults("disk", DiskConditionFault):
            self._disks[name] = FaultyDisk(node.directory, [each.condition() for each in faults])
            handlers.append(self._disks[name])
        if self._planned_faults("power", LosePower):
            supply = PowerSupply(node.directory, self.guarded.system)
            self._supplies[name] = supply
            handlers += supply.handlers
        if clock := self._clocks.get(name):
            handlers += clock.handlers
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

    def _prepare_clock(self, node: Node, command: Sequence[str]) -> Mapping[str, str]:
        """Make the clock of ``node`` if the run needs it; return the variables for ``command``."""
        if not (faults := self._planned_faults("clock", ClockFault)):
            return {}
        file = node.directory.with_name(f"{node.name}.faketime")  # Out of reach of disk faults.
        wall_only = all(map(sets_only_wall_clock, faults))
        clock = NodeClock(node.name, library_for(command), file, wall_only=wall_only)
        self._clocks[NodeId(node.name)] = clock
        return clock.environment

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        if self._injects("clock"):
            return await self._members[node].failpoints.impose(condition)
        await self._clocks[node].impose(condition)
        return Evidence()

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        if self._injects("clock"):
            await self._members[node].failpoints.lift(condition)
            return Evidence()
        return await self._clocks[node].lift(condition)

    async def heal_clock(self, node: NodeId) -> None:
        if self._injects("clock"):
            await self._members[node].failpoints.impose(SteadyClock())
        elif node in self._clocks:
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
        disk = self._disks[node]
        did = disk.lift(condition)
        if not (did.effect and disk.has_failed):
            return did
        over = deadline_after(STEADY_S)  # The node may still be exiting because of the error.
        while self._runs(node) and not over():
            await pause(_POLL_INTERVAL_S)
        if not self._runs(node):
            return together((did, Evidence(f"{node} had exited")))
        if not disk.conditions:
            self._forget_disk_errors(node)
        return did

    async def repair_disk(self, node: NodeId) -> None:
        failpoints = self._members[node].failpoints
        for condition in failpoints.conditions:
            if not isinstance(condition, CLOCK_CONDITIONS):
                await failpoints.lift(condition)
        for condition in self._disks[node].conditions if node in self._disks else ():
            await self.lift_from_disk(node, condition)

    def _had_disk_error(self, node: str) -> bool:
        """Return whether an injected error may explain what ``node`` logs, and its exit."""
        return node in self._disks and self._disks[NodeId(node)].has_failed

    def _forget_disk_errors(self, node: NodeId) -> None:
        """Hold ``node`` responsible again for what it does from now on."""
        if self._had_disk_error(node):
            self._logs.skip(node)
            self._disks[node].has_failed = False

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
        if node in self._crashes:
            return await self._crashes[node].report()
        await self._members[node].failpoints.disarm()
        return Evidence(effect=not self._runs(node))

    # --- files -----------------------------------------------------------------

    async def tear_log(self, node: NodeId) -> Evidence:
        if overrides(self.guarded.system, "damage"):
            return await self._damage(node, "tear")
        files, process = self._files[node], self._members[node].process
        among: Collection[Path] | None = None
        if files.patterns == System.files and process is not None:
            # A file that is written once and then renamed is never torn; a log is kept open.
            among = await asyncio.to_thread(tree.writing, process.pid) if process.running else ()
        await self.kill(node)
        return await asyncio.to_thread(files.tear, self._damage_rng, among)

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
