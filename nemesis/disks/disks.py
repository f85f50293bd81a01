"""Break the disks of a live run from outside, and tell which failures of nodes that explains.

A node may rightly exit after a write has failed, or refuse to start with a damaged file.  ``Disks``
sees every start and exit, so that it can keep those from being reported as crashes.  The faults
themselves are made by four parts, of which each node has its own:

- ``FaultyDisk`` fails or delays system calls.
- ``CrashPoints`` kills the node at a chosen system call.
- ``PowerSupply`` discards what the node has not synced.
- ``DataFiles`` damages files while the node is down.

A node is not blamed for two kinds of trouble:

1. An *injected error*. Suppose that a write of n0 fails with ENOSPC. From then on its exit and
   its *alarms* (log lines that would fail the run) are explained. That ends when its process
   ends, or when the disk is repaired and n0 has acknowledged a new write.
2. A *refusal*: a node with damaged files exits or does not become ready, without a sign of a
   bug. The damage is then undone if possible, and the node is started again.

A *CPU fault*, such as a segmentation fault, is always its own. A *bypass* is data that the nodes
keep outside their directories, where these faults cannot reach them.
"""

from __future__ import annotations

import asyncio
import os
import random
import stat
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Container, Sequence
from contextlib import asynccontextmanager
from copy import copy
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, Literal, assert_never

from hearsay.base.mounts import walk
from hearsay.base.names import NodeId
from hearsay.base.wall_clock import loop_deadline, pause, utc_now
from hearsay.histories.cluster.log_lines import fatal_line, message_of
from hearsay.nemesis.conditions import (
    Corruption,
    CrashMoment,
    DiskCondition,
    FailingSync,
    SlowToSync,
    Tearing,
)
from hearsay.nemesis.disks.crash_points import CrashPoints
from hearsay.nemesis.disks.damage import DataFiles
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.disks.outside_files import OutsideFiles
from hearsay.nemesis.disks.power.page_cache import OUTSIDE_ADVICE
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
from hearsay.system_under_test.interface.node_handle import HARNESS_FILES, Node
from hearsay.system_under_test.interface.system import overrides
from hearsay.system_under_test.nodes.hooks import LaunchOptions, NodeHooks
from hearsay.system_under_test.nodes.logs import AlarmScanner, LogFollower, LoggedLine
from hearsay.system_under_test.nodes.nodes import POLL_INTERVAL_S, Nodes
from hearsay.system_under_test.nodes.run_channel import RunChannel
from hearsay.system_under_test.programs.processes.child import ChildProcess, UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.tree import has_writer_in

# These times are guesses.
DAMAGED_START_TIMEOUT_S: Final = 10.0
"""A node with damaged files counts as refusing to start if it is not ready after this long."""
UPTIME_MIN_S: Final = 1.0
"""A node with damaged files must stay up for this many seconds to count as started.

It may open its port first, and notice the damage and exit only afterwards.
"""
RESTORE_AGE_S: Final = 1.0
"""The age, in seconds, of the copies that ``damage:restore`` puts back."""
_LINE_MAX_CHARS: Final = 200
_CLIENT_WRITES: Final = (
    "the shared directory lost nothing, because a client has a file open there; let only nodes"
    " open such files"
)
_OTHERS_WRITE: Final = (
    "lost nothing, because other nodes write in its directory; keep such files in"
    " node.shared_directory"
)


@dataclass(slots=True)
class _StartAttempt:
    """The start of a node whose files are damaged; ``exit`` is its end, if it has ended."""

    exit: ProcessFailed | None = None


class Disks(NodeHooks):
    """The ``DiskControl`` of a live run.

    Attributes:
        absent: The nodes that are down because of their damaged files; the run goes on without.
        has_written: True once a node is seen to have written data since ``record_baseline``.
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
        """Prepare for the ``planned`` faults; ``removed`` has the nodes that are no members now."""
        self.absent: Final[set[str]] = set()
        self.has_written = False
        self._outside_files = OutsideFiles()
        self._outside_write = ""
        """A sentence such as "n0 wrote /tmp/db", once ``detect_bypasses`` has found one."""
        self._power_losses: list[Evidence] = []
        self._baseline_s = 0.0
        self._channel = channel
        self._nodes = nodes
        self._settings = nodes.guarded.system.files
        self._log_patterns = nodes.guarded.system.logs
        self._rng = rng
        self._logs = logs
        self._alarms = alarms
        self._removed = removed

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
        self._supplies: dict[str, PowerSupply] = {}
        self._shared: SharedSupply | None = None
        """The power of the directory that all nodes share; ``None`` if power never fails."""
        self._ever_damaged: set[NodeId] = set()
        self._start_attempts: dict[str, _StartAttempt] = {}
        self._start_messages: dict[NodeId, str] = {}
        """Says for each node that ``start_damaged`` is starting how that went; at first ""."""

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

    def handlers(self, node: Node) -> Sequence[Handler]:
        # A call that crashes or fails must not reach the power supply, which would note it.
        own = [part[node.name] for part in (self._crash_points, self._disks) if node.name in part]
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
        self._baseline_s = utc_now().timestamp()
        if self._settings.durable_at_start:
            for supply in self._all_supplies():
                await asyncio.to_thread(supply.write_back)
        if self._damages_files:  # It reads preallocated logs, which may take seconds.
            for files in self._files.values():
                files.record_baseline()

    async def catch_up(self) -> None:
        """Look for new data, and make the copies of synced data that were put off; call often."""
        self.has_written = self.has_written or self._has_new_data()
        for supply in self._all_supplies():
            await asyncio.to_thread(supply.catch_up)

    async def detect_bypasses(self) -> None:
        """Look for data outside the nodes' directories, while those have none; call this often."""
        if self.has_written or self._outside_write:
            return
        nodes = {node.name: node for node in self._nodes.all}
        found = await asyncio.to_thread(
            self._outside_files.find, self._nodes.root_pids(), nodes, self._baseline_s
        )
        if found and not self._has_new_data():  # Else it may be a node's first file in there.
            self._outside_write = found

    def describe_bypass(self) -> str:
        """Say that the nodes keep their data outside their directories; or else return ""."""
        if self._outside_write and not self.has_written:
            return (
                f"{self._outside_write}, and no node wrote in its own directory; keep the data in"
                " node.directory or node.shared_directory, and print mere messages instead"
            )

        # A node may write its PID or its messages into its directory, and its data somewhere else.
        # But if it syncs files in there, those are its data, and the one outside is incidental.
        losses = merge_evidence(self._power_losses)
        has_synced = any(supply.has_synced_data for supply in self._all_supplies())
        if losses.outside_files and not (losses.effect or has_synced):
            return (
                f"no power loss could roll back {losses.outside_files[0]}, which lies outside the"
                f" node's directory{OUTSIDE_ADVICE}"
            )
        return ""

    def _has_new_data(self) -> bool:
        nodes = self._nodes.all
        directories = {node.directory for node in nodes} | {node.shared_directory for node in nodes}
        for directory in sorted(directories):
            for path, status in walk(directory.resolve()).items():
                has_content = stat.S_ISREG(status.st_mode) and status.st_size > 0
                is_new = status.st_mtime > self._baseline_s
                if has_content and is_new and path.name not in HARNESS_FILES:
                    return True
        return False

    async def disarm(self) -> None:
        for points in self._crash_points.values():
            await points.disarm()

    def close(self) -> None:
        for supply in self._all_supplies():
            supply.close()

    async def on_stop(self, node: NodeId) -> None:
        self._forget_all_errors(node)
        if self._shared:
            await asyncio.to_thread(self._stop_supplies, node)

    def _stop_supplies(self, node: NodeId) -> None:
        if self._shared:
            self._supplies[node].on_stop()
            self._shared.on_node_stop(node)

    async def start(self, node: NodeId, start: Callable[[], Awaitable[None]]) -> None:
        """Start ``node`` by calling ``start``, and tolerate a failure that its disk explains."""
        if self._is_damaged(node) and not self._nodes.is_running(node):
            outlives = getattr(self._nodes.guarded.system, "outlives_removal", False)
            # A removed node may exit whatever its files hold, so an exit would not show that it
            # refuses the damage. It is started in the ordinary way, with the damage.
            if node in self._removed and not outlives:
                self._files[node].backup.accept_damage()
                self.absent.discard(node)
            elif await self._start_or_repair(node):
                return

        try:
            await start()
        except ProcessFailed as failure:
            if is_cpu_fault(failure):
                self._forget_all_errors(node)  # No disk error explains that, so it is raised next.
            if not self._has_recent_error(node):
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
        self._stop_supplies(node)  # Its damaged files may be repaired at once.
        if node in self._start_attempts:
            # ``_try_start`` is starting this node with damaged files, and judges the exit itself.
            self._start_attempts[node].exit = ProcessFailed(
                death.cause, death.last_log_lines, death.exit_status
            )
            return True
        if is_cpu_fault(death):
            self._forget_all_errors(node)
            return False

        # A node may serve on for a while after a disk error, and then give up and name that error
        # as the reason. But a node that a signal has ended did not decide to give up.
        exited_by_itself = death.status >= 0
        if node in self._disks and exited_by_itself:
            self._disks[node].on_log_line(
                LoggedLine(node=node, text=fatal_line(death.last_log_lines))
            )
        if self._has_recent_error(node):
            # While the disk is still faulty, the end of that fault restarts the node instead.
            if not self._disks[node].conditions and self._nodes.restart(node):
                self._report(node, f"{node} {death.cause} after an injected disk error")
            return True

        if not self._is_damaged(node) or self._nodes.is_expected_exit(death):
            return False
        if not is_refusal(self._log_patterns, death):
            return False
        self._handle_late_refusal(node, death)
        return True

    def _handle_late_refusal(self, node: NodeId, death: UnexpectedExit) -> None:
        """Repair and restart a node that noticed its damaged files only after it had started."""
        self.skip_explained_alarms(node)  # After the repair, nothing would explain them.
        is_repaired = self._files[node].backup.repair()
        if is_repaired:
            self._nodes.restart(node)
        else:
            self.absent.add(node)
        outcome = "the damage was undone" if is_repaired else "it stays down"
        reason = _summarize_failure(death.cause, death.last_log_lines)
        self._report_refusal(node, f"{node} exited with damaged files, so {outcome}: {reason}")

    def _report(self, node: NodeId, message: str) -> None:
        """Put ``message`` into the journal: at the end of the fault if that waits, or as a note."""
        if node in self._start_messages:
            self._start_messages[node] = message
        else:
            self._channel.listener.on_note(message)

    def _report_refusal(self, node: NodeId, message: str) -> None:
        """Like ``_report``, but a refusal always gets a note of its own, too."""
        self._channel.listener.on_note(message, "refusal")
        if node in self._start_messages:
            self._start_messages[node] = message

    # --- failing calls ---------------------------------------------------------

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None:
        self._disks[node].impose(condition)

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence:
        evidence = self._disks[node].lift(condition)
        if self._has_recent_error(node) and not self._nodes.is_running(node):
            return merge_evidence((evidence, Evidence(f"{node} had exited")))
        return evidence

    async def repair_disk(self, node: NodeId) -> None:
        if node in self._disks:
            for condition in self._disks[node].conditions:
                self._disks[node].lift(condition)

    def record_ack(self, node: NodeId, sent_ns: int) -> None:
        """Note that ``node`` has acknowledged a write that was sent at this ``monotonic_ns``."""
        if node in self._disks and self._disks[node].has_recovered_by(sent_ns):
            self._logs.catch_up(node)  # It may have logged the error only just now.
            if self._disks[node].has_recovered_by(sent_ns):
                self._forget_recent_error(node)

    def skip_explained_alarms(self, node: NodeId) -> None:
        """Discard the alarms in the log of ``node`` that a fault of its disk explains."""
        if self._has_recent_error(node):
            self._alarms.skip(node, unless=reports_cpu_fault)
        elif self._is_damaged(node):
            self._alarms.skip(node, unless=partial(reports_bug, self._log_patterns))

    def possible_cause(self, node: NodeId) -> str:
        """Say why an injected error may have caused the present trouble of ``node``; or ""."""
        if self._has_recent_error(node):
            return f"{node} may still be shutting down after an injected disk error"
        return ""

    def _has_recent_error(self, node: NodeId) -> bool:
        """Return whether an injected error may explain what ``node`` logs, and its exit."""
        self._logs.catch_up(node)  # A new line that names the error makes it recent again.
        return node in self._disks and self._disks[node].last_error_ns is not None

    def _fails_calls(self, node: NodeId) -> bool:
        """Return whether the disk of ``node`` has a condition that fails calls, not slows them."""
        conditions = self._disks[node].conditions if node in self._disks else ()
        return not all(isinstance(condition, SlowToSync) for condition in conditions)

    def _forget_recent_error(self, node: NodeId) -> None:
        """Hold ``node`` responsible again, until it next gets or logs an injected error."""
        if self._has_recent_error(node):
            self._alarms.skip(node, unless=reports_cpu_fault)
            self._disks[node].last_error_ns = None

    def _forget_all_errors(self, node: NodeId) -> None:
        """Let no error so far explain what ``node`` does; its process has ended."""
        if node in self._disks:
            self._forget_recent_error(node)
            self._disks[node].on_process_end()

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
        self._power_losses.append(evidence)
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
        down = [node for node in nodes if not self._nodes.is_running(node)]
        self._start_messages.update(dict.fromkeys(down, ""))
        try:
            await self._nodes.start(*down)
        finally:
            messages = {node: self._start_messages.pop(node) for node in down}

        descriptions = []
        for node, message in messages.items():
            usual = f"restarted {node}" if self._nodes.is_up(node) else f"{node} stays down"
            descriptions.append(message or usual)
        return Evidence("; ".join(descriptions))

    def is_down_with_damage(self, node: str) -> bool:
        """Return whether ``node`` has yet to show that it can run with its damaged files."""
        return self._is_damaged(node) and not self._nodes.is_serving(node)

    def _is_damaged(self, node: str) -> bool:
        return node in self._files and self._files[node].backup.is_damaged

    async def _start_or_repair(self, node: NodeId) -> bool:
        """Start a node whose files are damaged, and return whether its start has been dealt with.

        A node may rightly refuse to start, so that is not reported as a crash. The damage is then
        undone, so that the node can take part in the rest of the run with all its data. If that
        does not help, the node stays down.

        The result is false only if all damage was undone. The caller must then start the node in
        the ordinary way, in which a failure is a crash again.
        """
        backup = self._files[node].backup
        refusal = await self._try_start(node)
        if refusal is not None and self._fails_calls(node):
            # The failing disk may be the cause instead of the damage, so the damage stays for now.
            self._report(node, f"{node} does not start before its disk is repaired: {refusal}")
            return True

        if refusal is None:
            self._report(node, f"{node} started despite its damaged files")
        elif await asyncio.to_thread(backup.repair):
            message = f"{node} refused to start, so the damage was undone: {refusal}"
            self._report_refusal(node, message)
            if not backup.is_damaged:
                self.absent.discard(node)
                return False
            # Some damage remains, so the node may rightly refuse again.
            refusal = await self._try_start(node)
        self._settle_damaged_start(node, refusal)
        return True

    def _settle_damaged_start(self, node: NodeId, refusal: str | None) -> None:
        """Let ``node`` run with its damage or, if its last try was a ``refusal``, stay down."""
        if refusal is None:
            self._files[node].backup.accept_damage()
            self.absent.discard(node)
        else:
            message = (
                f"{node} does not start since its files were damaged, and stays down: {refusal}"
            )
            self._report_refusal(node, message)
            self.absent.add(node)

    async def _try_start(self, node: NodeId) -> str | None:
        """Start ``node``. Return ``None`` if it becomes ready; otherwise kill it and return why.

        Raises:
            ProcessFailed: It crashed or broke an invariant, which is no refusal.
        """
        self._start_attempts[node] = attempt = _StartAttempt()
        problem = None
        try:
            await self._nodes.launch(node)
            expired = loop_deadline(DAMAGED_START_TIMEOUT_S)
            # A removed node cannot become ready before it is a member again.
            while node not in self._removed:
                reason = await self._nodes.not_ready_reason(node)
                if not reason:
                    break
                if expired() or attempt.exit:
                    problem = reason
                    break
                await pause(POLL_INTERVAL_S)
            if problem is None:
                self._files[node].backup.record_ready()
                await pause(UPTIME_MIN_S)
        except ProcessFailed as failure:
            attempt.exit = attempt.exit or failure
        finally:
            del self._start_attempts[node]

        if problem is not None or attempt.exit:
            await self._nodes.kill_process(node)
            self.skip_explained_alarms(node)  # It may log why it refuses.
        else:
            self._nodes.admit_clients(node)  # Only now: repairing would take back their writes.

        if attempt.exit is not None:
            return self._describe_refusal(node, attempt.exit)
        if problem:
            return _summarize_failure(problem, self._nodes.last_log_lines(node))
        return None

    def _describe_refusal(self, node: NodeId, failure: ProcessFailed) -> str:
        """Say why ``node`` has refused to start; raise ``failure`` if it is no refusal."""
        if is_cpu_fault(failure):
            self._forget_all_errors(node)
            raise failure
        if not (is_refusal(self._log_patterns, failure) or self._has_recent_error(node)):
            raise failure
        return _summarize_failure(failure.problem, failure.last_log_lines)


def _summarize_failure(cause: str, lines: Sequence[str]) -> str:
    """Summarize a node's failure in one line, such as "exit status 1: bad checksum".

    ``cause`` is the first part. The second is the line that says why, among ``lines``, an excerpt
    of its log.
    """
    message = message_of(fatal_line(lines)).strip()[:_LINE_MAX_CHARS]
    return f"{cause}: {message}" if message else cause
