"""Break the disks of a live run from outside, and tell which failures of nodes that explains.

A node may rightly exit after a write has failed, or refuse to start with a damaged file.  ``Disks``
sees every start and exit, so that it can keep those from being reported as crashes.  The faults
themselves are made by four parts, of which each node has its own:

- ``FaultyDisk`` fails or delays system calls.
- ``CrashPoints`` kills the node at a chosen system call.
- ``PowerSupply`` discards what the node has not synced.
- ``DataFiles`` damages files while the node is down.

A node is not blamed for its exit, or for its *alarms* (log lines that would fail the run), in two
cases: after a recent injected error (``InjectedErrors``), and if it *refuses* to run with damaged
files (``DamagedStarts``).  A *CPU fault*, such as a segmentation fault, is always its own.

``BypassDetector`` looks for data that the nodes keep where these faults cannot reach them.
"""

from __future__ import annotations

import asyncio
import os
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Container, Sequence
from contextlib import asynccontextmanager
from copy import copy
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, Literal, assert_never

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import pause
from hearsay.histories.cluster.log_lines import fatal_line
from hearsay.nemesis.conditions import Corruption, CrashMoment, DiskCondition, FailingSync, Tearing
from hearsay.nemesis.disks.bypasses import BypassDetector
from hearsay.nemesis.disks.crash_points import CrashPoints
from hearsay.nemesis.disks.damage import DataFiles
from hearsay.nemesis.disks.damaged_starts import DamagedStarts
from hearsay.nemesis.disks.data_places import EvadingWrites
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.disks.injected_errors import InjectedErrors
from hearsay.nemesis.disks.power.power_supply import PowerSupply, stall_all_syncs
from hearsay.nemesis.disks.power.shared import SharedSupply
from hearsay.nemesis.disks.rare_steps import RareSteps
from hearsay.nemesis.disks.refusal import is_cpu_fault, is_refusal, reports_bug, reports_cpu_fault
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.damage import DamageFault
from hearsay.nemesis.faults.disk import CrashTorn, DiskConditionFault, PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.supervisor.handler import Handler
from hearsay.nemesis.supervisor.system_call import SystemCall
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import overrides
from hearsay.system_under_test.nodes.hooks import LaunchOptions, NodeHooks
from hearsay.system_under_test.nodes.logs import AlarmScanner, LogFollower, LoggedLine
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.nodes.run_channel import RunChannel
from hearsay.system_under_test.programs.processes.child import ChildProcess, UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.tree import has_writer_in

RESTORE_AGE_S: Final = 1.0
"""The age, in seconds, of the copies that ``damage:restore`` puts back; a guess."""
_CLIENT_WRITES: Final = (
    "the shared directory lost nothing, because a client has a file open there; let only nodes"
    " open such files"
)
_OTHERS_WRITE: Final = (
    "lost nothing, because other nodes write in its directory; keep such files in"
    " node.shared_directory"
)


class Disks(NodeHooks):
    """The ``DiskControl`` of a live run.

    Attributes:
        absent: The nodes that are down because of their damaged files; the run goes on without.
    """

    def __init__(
        self,
        nodes: Nodes,
        planned: Collection[Fault],
        rng: random.Random,
        *,
        logs: LogFollower,
        alarms: AlarmScanner,
        removed: Container[str],
        channel: RunChannel,
    ) -> None:
        """Prepare for the ``planned`` faults; the ``removed`` nodes are no members now."""
        self._nodes = nodes
        self._settings = nodes.guarded.system.files
        self._log_patterns = nodes.guarded.system.logs
        self._rng = rng
        self._logs = logs
        self._alarms = alarms

        self._moments = [fault.moment for fault in planned if isinstance(fault, CrashAt)]
        # A torn write is a crash before the write, of which Hearsay then does the beginning.
        self._moments += [
            CrashMoment.BEFORE_WRITE for fault in planned if isinstance(fault, CrashTorn)
        ]
        self._conditions = [
            fault.condition() for fault in planned if isinstance(fault, DiskConditionFault)
        ]
        self._loses_power = any(isinstance(fault, PowerLoss) for fault in planned)
        self._damages_files = any(isinstance(fault, DamageFault | CrashTorn) for fault in planned)

        self._files: dict[str, DataFiles] = {}
        self._crash_points: dict[str, CrashPoints] = {}
        self._steps = RareSteps(copy(rng))  # The supervisors draw at times that no seed fixes.
        self._disks: dict[str, FaultyDisk] = {}
        self._evading_writes: dict[str, EvadingWrites] = {}
        self._supplies: dict[str, PowerSupply] = {}
        self._shared: SharedSupply | None = None
        """The power of the directory that all nodes share; ``None`` if power never fails."""
        self._ever_damaged: set[NodeId] = set()

        self._bypasses = BypassDetector(nodes)
        self._errors = InjectedErrors(self._disks, logs, alarms)
        self._damaged = DamagedStarts(
            nodes,
            self._files,
            errors=self._errors,
            removed=removed,
            channel=channel,
            skip_explained_alarms=self.skip_explained_alarms,
        )
        self.absent: Final = self._damaged.absent

    # --- starts and exits ------------------------------------------------------

    def prepare(self, node: Node) -> None:
        name, settings = node.name, self._settings
        directory = node.directory.resolve()  # The supervisor sees the real paths of files.
        targets = settings.targets or settings.durable
        self._files[name] = DataFiles(directory, targets, settings.last_write)
        if self._moments:
            kill = partial(self._nodes.kill, NodeId(name))
            self._crash_points[name] = CrashPoints(
                directory, targets, self._moments, kill, self._steps
            )
        if self._loses_power:
            syncs_fail = FailingSync() in self._conditions
            if self._shared is None:
                self._shared = SharedSupply(node.shared_directory, settings, syncs_fail=syncs_fail)
            self._supplies[name] = PowerSupply(
                directory, settings, syncs_fail=syncs_fail, shared=self._shared
            )
        if self._conditions:
            on_failed_sync = partial(self._fail_sync, name) if self._loses_power else None
            self._disks[name] = FaultyDisk(directory, self._conditions, on_failed_sync)
            self._logs.listeners.append(self._disks[name].on_log_line)
            self._evading_writes[name] = EvadingWrites(
                directory, tuple(settings.durable), lambda: bool(self._disks[name].conditions)
            )

    def handlers(self, node: Node) -> Sequence[Handler]:
        # A call that crashes or fails must not reach the power supply, which would note it.
        parts = (self._evading_writes, self._crash_points, self._disks)
        own = [part[node.name] for part in parts if node.name in part]
        return [*own, *self._supplies_of(node.name)]

    def _supplies_of(self, *nodes: str) -> list[PowerSupply]:
        """Return the supplies of ``nodes``, and then the shared one; none if power never fails."""
        return [*(self._supplies[node] for node in nodes), self._shared] if self._shared else []

    def _all_supplies(self) -> list[PowerSupply]:
        return self._supplies_of(*self._supplies)

    def _fail_sync(self, node: str, call: SystemCall) -> None:
        for supply in self._supplies_of(node):
            supply.fail_sync(call)

    async def record_baseline(self) -> None:
        """Note what the files hold before the first call."""
        self._bypasses.record_baseline()
        if self._settings.durable_at_start:
            for supply in self._all_supplies():
                await asyncio.to_thread(supply.write_back)
        if self._damages_files:  # It reads preallocated logs, which may take seconds.
            for files in self._files.values():
                files.record_baseline()

    async def catch_up(self) -> None:
        """Look for new data, and make the copies of synced data that were put off; call often."""
        self._bypasses.look_for_new_data()
        for supply in self._all_supplies():
            await asyncio.to_thread(supply.catch_up)

    async def detect_bypasses(self) -> None:
        await self._bypasses.detect()

    def describe_bypass(self) -> str:
        writes = list(self._evading_writes.values())
        has_synced = any(supply.has_synced_data for supply in self._all_supplies())
        has_synced |= any(own.has_synced_data for own in writes)
        evading_file = next((own.file for own in writes if own.file), "")
        return self._bypasses.describe(evading_file, has_synced=has_synced)

    @property
    def has_written(self) -> bool:
        """Return whether a node is seen to have written data since ``record_baseline``."""
        return self._bypasses.has_written

    async def disarm(self) -> None:
        for points in self._crash_points.values():
            await points.disarm()

    def close(self) -> None:
        for supply in self._all_supplies():
            supply.close()

    async def on_stop(self, node: NodeId) -> None:
        self._errors.forget_all(node)
        if self._shared:
            await asyncio.to_thread(self._stop_supplies, node)

    def _stop_supplies(self, node: NodeId) -> None:
        if self._shared:
            self._supplies[node].on_stop()
            self._shared.on_node_stop(node)

    async def start(self, node: NodeId, start: Callable[[], Awaitable[None]]) -> None:
        """Start ``node`` by calling ``start``, and tolerate a failure that its disk explains."""
        may_refuse = self._damaged.is_damaged(node) and not self._nodes.is_running(node)
        if may_refuse and await self._damaged.start(node):
            return

        try:
            await start()
        except ProcessFailed as failure:
            if is_cpu_fault(failure):
                self._errors.forget_all(node)
                raise
            if not self._errors.has_recent(node):
                raise
            # If the disk is still faulty, its repair starts the node.  Otherwise it was repaired
            # during this start, so try again.
            if not self._disks[node].conditions:
                await self.start(node, start)

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[LaunchOptions]:
        del process
        if self._shared:
            await asyncio.to_thread(self._supplies[node].on_start)
            await asyncio.to_thread(self._shared.on_node_start, node)
        yield LaunchOptions()
        for supply in self._supplies_of(node):
            supply.on_serving()

    def handle_exit(self, death: UnexpectedExit) -> bool:
        """Return whether a fault of its disk explains why a node has exited."""
        node = NodeId(death.name)
        self._stop_supplies(node)
        if self._damaged.claims_exit(death):
            return True
        if is_cpu_fault(death):
            self._errors.forget_all(node)
            return False

        # A node may serve on for a while after a disk error, and then give up and name that error
        # as the reason. But a node that a signal has ended did not decide to give up.
        exited_by_itself = death.status >= 0
        if node in self._disks and exited_by_itself:
            self._disks[node].on_log_line(
                LoggedLine(node=node, text=fatal_line(death.last_log_lines))
            )
        if self._errors.has_recent(node):
            # While the disk is still faulty, the end of that fault restarts the node instead.
            if not self._disks[node].conditions and self._nodes.restart(node):
                self._damaged.report(node, f"{node} {death.cause} after an injected disk error")
            return True

        if not self._damaged.is_damaged(node) or self._nodes.is_expected_exit(death):
            return False
        if not is_refusal(self._log_patterns, death):
            return False
        self._damaged.handle_late_refusal(node, death)
        return True

    # --- failing calls ---------------------------------------------------------

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None:
        self._disks[node].impose(condition)

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence:
        evidence = self._disks[node].lift(condition)
        if self._errors.has_recent(node) and not self._nodes.is_running(node):
            return merge_evidence((evidence, Evidence(f"{node} had exited")))
        return evidence

    async def repair_disk(self, node: NodeId) -> None:
        if node in self._disks:
            for condition in self._disks[node].conditions:
                self._disks[node].lift(condition)

    def record_ack(self, node: NodeId, sent_ns: int) -> None:
        """Note that ``node`` has acknowledged a write that was sent at this ``monotonic_ns``."""
        self._errors.record_ack(node, sent_ns)

    def skip_explained_alarms(self, node: NodeId) -> None:
        """Discard the alarms in the log of ``node`` that a fault of its disk explains."""
        if self._errors.has_recent(node):
            self._alarms.skip(node, unless=reports_cpu_fault)
        elif self._damaged.is_damaged(node):
            self._alarms.skip(node, unless=partial(reports_bug, self._log_patterns))

    def possible_cause(self, node: NodeId) -> str:
        """Say why an injected error may have caused the present trouble of ``node``; or ""."""
        if self._errors.has_recent(node):
            return f"{node} may still be shutting down after an injected disk error"
        return ""

    # --- power and crashes -----------------------------------------------------

    async def lose_power(self, *nodes: NodeId, torn: Tearing) -> Evidence:
        shared = self._shared
        assert shared is not None, "no power loss was planned"
        supplies = [self._supplies[node] for node in nodes]
        # The shared directory loses power only together with the last nodes that run.
        hits_shared = shared.running <= {*nodes} and any(shared.directory.iterdir())
        await stall_all_syncs([*supplies, shared] if hits_shared else supplies)
        await self._nodes.kill(*nodes)
        if shared.running:  # Another node may have started meanwhile.
            hits_shared = False

        parts = []
        if hits_shared:
            lost = await asyncio.to_thread(self._cut_shared, shared, torn)
            names = [f"{shared.directory.name}/{file}" for _, file in lost.lost_files]
            # A shared file is listed as lost at every node that has lost power.
            files = tuple((node, name) for node in nodes for name in names)
            parts.append(replace(lost, lost_files=files))
        also_cut = [shared.directory] if hits_shared else []
        parts += [await asyncio.to_thread(self._cut_node, node, torn, also_cut) for node in nodes]

        evidence = merge_evidence(parts)
        self._bypasses.record_power_loss(evidence)
        return evidence

    def _cut_shared(self, shared: SharedSupply, torn: Tearing) -> Evidence:
        if has_writer_in(os.getpid(), shared.directory):
            shared.close()
            return Evidence(_CLIENT_WRITES, effect=False)
        return shared.cut(torn, self._rng, [supply.directory for supply in self._supplies.values()])

    def _cut_node(self, node: NodeId, torn: Tearing, also_cut: Collection[Path]) -> Evidence:
        supply = self._supplies[node]
        # If another node has opened files in this node's directory, a rollback could discard what
        # that node has synced: this supply sees only the system calls of its own node.
        opened = (other.opened_siblings for other in self._supplies.values() if other is not supply)
        if any(supply.directory in directories for directories in opened):
            supply.close()
            return Evidence(f"{node} {_OTHERS_WRITE}", effect=False)
        return supply.cut(torn, self._rng, also_cut)

    async def crash_at(
        self, node: NodeId, moment: CrashMoment, count: int, files: str = ""
    ) -> None:
        if self._nodes.is_running(node):
            await self._crash_points[node].arm(moment, count, files)

    async def cancel_crash(self, node: NodeId) -> Evidence:
        return await self._crash_points[node].report() if node in self._crash_points else Evidence()

    async def tear_log(self, node: NodeId) -> Evidence:
        evidence = await self._crash_points[node].tear(self._rng)
        await self._nodes.kill(node)
        return evidence

    # --- damage ----------------------------------------------------------------

    def damaged_nodes(self) -> Collection[NodeId] | None:
        system_decides = overrides(self._nodes.guarded.system, "indispensable")
        return None if system_decides else self._ever_damaged

    async def corrupt(self, node: NodeId, how: Corruption, files: str) -> Evidence:
        return await self._damage(node, how, files)

    async def wipe_disk(self, node: NodeId) -> Evidence:
        return await self._damage(node, how="wipe", glob="")

    async def _damage(self, node: NodeId, how: Corruption | Literal["wipe"], glob: str) -> Evidence:
        """Kill ``node`` and damage its files.

        Do nothing if the system says that it cannot do without this node's data now.
        """
        nodes, files = self._nodes, self._files[node]
        if (reason := await nodes.guarded.indispensable(nodes[node], nodes.all)) is not None:
            return Evidence(reason, effect=False)

        with TemporaryDirectory(prefix=f"{node}.", dir=nodes[node].directory.parent) as folder:
            match how:
                case "wipe":
                    damage = partial(files.wipe)
                case "flip-bit":
                    damage = partial(files.flip_bit, self._rng, glob)
                case "zero-block":
                    damage = partial(files.zero_block, self._rng, glob)
                case "truncate":
                    damage = partial(files.truncate, self._rng, glob)
                case "restore":
                    copies = await asyncio.to_thread(files.copy, Path(folder), glob)
                    await pause(RESTORE_AGE_S)
                    damage = partial(files.restore, copies, glob)
                case _:
                    assert_never(how)
            await nodes.kill(node)
            evidence = await asyncio.to_thread(damage)

        if evidence.effect:
            self._ever_damaged.add(node)
            nodes.record_damage(node, is_wiped=how == "wipe")
        if how == "wipe":  # It has nothing left to refuse, so it must start like a new node.
            self.absent.discard(node)
        return evidence

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        return await self._damaged.start_and_describe(nodes)

    def is_down_with_damage(self, node: str) -> bool:
        """Return whether ``node`` has yet to show that it can run with its damaged files."""
        return self._damaged.is_damaged(node) and not self._nodes.is_serving(node)
