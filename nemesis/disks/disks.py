"""Break the disks of a live run from outside, and excuse the nodes for what follows from that."""

from __future__ import annotations

import asyncio
import random
import re
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Container, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, assert_never

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.histories.cluster.log_lines import fatal_line, message_of
from hearsay.nemesis.conditions import (
    Corruption,
    DiskCondition,
    FailingSync,
    Moment,
    SlowToSync,
    Tearing,
)
from hearsay.nemesis.disks.crash_points import CrashPoints
from hearsay.nemesis.disks.damage import NamedFiles
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.disks.power.supply import PowerSupply, fail_together
from hearsay.nemesis.evidence import Evidence, together
from hearsay.nemesis.fault import Fault
from hearsay.nemesis.faults.disk import DiskConditionFault, LosePower, TearLog
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.supervisor.handler import Handler
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.nodes.hooks import Attachment, Launch
from hearsay.system_under_test.nodes.logs import LogFollower, LoggedLine, LogWatch
from hearsay.system_under_test.nodes.nodes import POLL_INTERVAL_S, Nodes
from hearsay.system_under_test.processes.child import ChildProcess, Death
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.system_under_test.processes.own import LOG_PREFIX
from hearsay.system_under_test.system import overrides

REFUSAL_MAX_S: Final = 10.0
"""A node with damaged files counts as refusing to start if it is not ready after this long."""
STEADY_S: Final = 1.0
"""A node with damaged files must stay up for this many seconds to count as started.

It may open its port first, and notice the damage and exit only afterwards.
"""
OLDER_S: Final = 1.0
"""The age, in seconds, of the copies that ``damage:restore`` puts back."""
_LINE_MAX: Final = 200
_CPU_FAULTS: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
"""The processor stops a program with these. Unlike an exit or an abort, they are no decision."""
_LOGGED_CPU_FAULT: Final = re.compile(
    r"\bSIG(SEGV|BUS|ILL|FPE)\b(?! handler)|nil pointer dereference"
    r"|Segmentation fault|Bus error|Illegal instruction|Floating.point exception"
)
"""How Go, Java, a shell or a parent process reports one, before it exits in another way."""


@dataclass(slots=True)
class _Trial:
    """The start of a node whose files are damaged; ``exit`` is its end, if it has ended."""

    exit: ProcessFailed | None = None


class Disks(Attachment):
    """The ``DiskControl`` of a live run.

    Attributes:
        absent: The nodes that are down because of their damaged files; the run goes on without.
        on_note: Gets what the journal should say about a node's start or exit.
    """

    def __init__(
        self,
        nodes: Nodes,
        planned: Collection[Fault],
        rng: random.Random,
        *,
        logs: LogFollower,
        alarms: LogWatch,
        removed: Container[str],
    ) -> None:
        """Prepare for the ``planned`` faults; ``removed`` has the nodes that are no members now."""
        self.absent: Final[set[str]] = set()
        self.on_note: Callable[[str], None] = lambda _: None
        self._nodes = nodes
        self._settings = nodes.guarded.system.files
        self._rng = rng
        self._logs = logs
        self._alarms = alarms
        self._removed = removed
        self._moments = [fault.moment for fault in planned if isinstance(fault, CrashAt)]
        self._moments += [Moment.BEFORE_WRITE for fault in planned if isinstance(fault, TearLog)]
        self._conditions = [it.condition() for it in planned if isinstance(it, DiskConditionFault)]
        self._loses_power = any(isinstance(fault, LosePower) for fault in planned)
        self._files: dict[str, NamedFiles] = {}
        self._crashes: dict[str, CrashPoints] = {}
        self._disks: dict[str, FaultyDisk] = {}
        self._supplies: dict[str, PowerSupply] = {}
        self._ever_damaged: set[NodeId] = set()
        self._trials: dict[str, _Trial] = {}
        self._stories: dict[NodeId, str] = {}
        """Says for each node that ``start_damaged`` is starting how that went."""
        nodes.recovers_alone = bool(self._moments)

    # --- the life of a node ----------------------------------------------------

    def prepare(self, node: Node) -> None:
        name, settings = node.name, self._settings
        targets = settings.targets or settings.durable
        self._files[name] = NamedFiles(node.directory, targets, settings.last_write)
        if self._moments:
            kill = partial(self._nodes.kill, NodeId(name))
            self._crashes[name] = CrashPoints(node.directory, targets, self._moments, kill)
        if self._loses_power:
            syncs_fail = FailingSync() in self._conditions
            self._supplies[name] = PowerSupply(node.directory, settings, syncs_fail=syncs_fail)
        if self._conditions:
            on_failed_sync = self._supplies[name].fail_sync if self._loses_power else None
            self._disks[name] = FaultyDisk(node.directory, self._conditions, on_failed_sync)
            self._logs.listeners.append(self._disks[name].hear)

    def handlers(self, node: Node) -> Sequence[Handler]:
        # A call that crashes or fails must not reach the power supply, which would note it.
        parts = (self._crashes, self._disks, self._supplies)
        return [part[node.name] for part in parts if node.name in part]

    async def begin(self) -> None:
        """Note what the files hold before the first call."""
        if self._settings.durable_at_start:
            for supply in self._supplies.values():
                await asyncio.to_thread(supply.write_back)
        for files in self._files.values():
            files.begin()

    async def catch_up(self) -> None:
        """Make the copies of synced data that were put off; call this often."""
        for supply in self._supplies.values():
            await asyncio.to_thread(supply.catch_up)

    async def disarm(self) -> None:
        for points in self._crashes.values():
            await points.disarm()

    def close(self) -> None:
        for supply in self._supplies.values():
            supply.close()

    async def rest(self, node: NodeId) -> None:
        self._end_excuses(node)
        if node in self._supplies:
            await asyncio.to_thread(self._supplies[node].rest)

    async def start(self, node: NodeId, start: Callable[[], Awaitable[None]]) -> None:
        if self._is_damaged(node) and not self._nodes.runs(node):
            outlives = getattr(self._nodes.guarded.system, "outlives_removal", False)
            if node in self._removed and not outlives:  # It may exit whatever its files hold.
                self._files[node].originals.accept()
                self.absent.discard(node)
            elif await self._start_or_mend(node):
                return
        try:
            await start()
        except ProcessFailed as failure:
            if _is_cpu_fault(failure):
                self._end_excuses(node)
            if not self._had_error(node):
                raise
            if not self._disks[node].conditions:  # Otherwise the repair starts it again.
                await self.start(node, start)

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[Launch]:
        del process
        if (supply := self._supplies.get(node)) is not None:
            await asyncio.to_thread(supply.wake)
        yield Launch()
        if supply is not None:
            supply.serve()

    def explains(self, death: Death) -> bool:
        node = NodeId(death.name)
        if node in self._supplies:
            self._supplies[node].rest()  # Its damaged files may be mended at once.
        if node in self._trials:
            self._trials[node].exit = ProcessFailed(
                death.cause, death.last_log_lines, death.exit_status
            )
            return True
        if _is_cpu_fault(death):
            self._end_excuses(node)
            return False
        # It may have served on for a while before it gave up; but no signal is such a decision.
        if node in self._disks and death.status >= 0:
            self._disks[node].hear(LoggedLine(node=node, text=fatal_line(death.last_log_lines)))
        if self._had_error(node):
            if not self._disks[node].conditions and self._nodes.restart(node):
                self._tell(node, f"{node} {death.cause} after an injected disk error")
            return True
        if not self._is_damaged(node) or self._nodes.is_by_design(death):
            return False
        if is_mended := self._files[node].originals.mend():
            self._nodes.restart(node)
        else:
            self.absent.add(node)
        outcome = "the damage was undone" if is_mended else "it stays down"
        why = _short(death.cause, death.last_log_lines)
        self._tell(node, f"{node} exited with damaged files, so {outcome}: {why}")
        return True

    def _tell(self, node: NodeId, story: str) -> None:
        """Put ``story`` into the journal: at the end of the fault if that waits, or as a note."""
        if node in self._stories:
            self._stories[node] = story
        else:
            self.on_note(story)

    # --- failing calls ---------------------------------------------------------

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None:
        self._disks[node].impose(condition)

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence:
        did = self._disks[node].lift(condition)
        has_exited = self._had_error(node) and not self._nodes.runs(node)
        return together((did, Evidence(f"{node} had exited"))) if has_exited else did

    async def repair_disk(self, node: NodeId) -> None:
        if node in self._disks:
            for condition in self._disks[node].conditions:
                self._disks[node].lift(condition)

    def acknowledged(self, node: NodeId, sent_ns: int) -> None:
        """Note that ``node`` has acknowledged a change that was sent at this ``monotonic_ns``."""
        if node in self._disks and self._disks[node].has_recovered_by(sent_ns):
            self._logs.catch_up(node)  # It may have logged the error only just now.
            if self._disks[node].has_recovered_by(sent_ns):
                self._forget_errors(node)

    def skip_explained_alarms(self, node: NodeId) -> None:
        """Discard the alarms in the log of ``node`` that a fault of its disk explains."""
        if self._had_error(node) or self._is_damaged(node):
            self._alarms.skip(node, unless=_LOGGED_CPU_FAULT)

    def excuse(self, node: NodeId) -> str:
        """Say why an injected error may have caused the present trouble of ``node``; or ""."""
        if self._had_error(node):
            return f"{node} may still be shutting down after an injected disk error"
        return ""

    def _had_error(self, node: NodeId) -> bool:
        """Return whether an injected error may explain what ``node`` logs, and its exit."""
        self._logs.catch_up(node)
        return node in self._disks and self._disks[node].failed_at is not None

    def _fails_calls(self, node: NodeId) -> bool:
        conditions = self._disks[node].conditions if node in self._disks else ()
        return not all(isinstance(condition, SlowToSync) for condition in conditions)

    def _forget_errors(self, node: NodeId) -> None:
        """Hold ``node`` responsible again for what it does from now on."""
        if self._had_error(node):
            self._alarms.skip(node, unless=_LOGGED_CPU_FAULT)
            self._disks[node].failed_at = None

    def _end_excuses(self, node: NodeId) -> None:
        """Let no error so far explain or excuse what ``node`` does; its process has ended."""
        if node in self._disks:
            self._forget_errors(node)
            self._disks[node].forget_errors()

    # --- power and crashes -----------------------------------------------------

    async def lose_power(self, *nodes: NodeId, torn: Tearing) -> Evidence:
        supplies = [self._supplies[node] for node in nodes]
        await fail_together(supplies)
        await self._nodes.kill(*nodes)
        return together([await asyncio.to_thread(it.cut, torn, self._rng) for it in supplies])

    async def crash_at(self, node: NodeId, moment: Moment, count: int, files: str = "") -> None:
        if self._nodes.runs(node):
            await self._crashes[node].arm(moment, count, files)

    async def let_live(self, node: NodeId) -> Evidence:
        return await self._crashes[node].report() if node in self._crashes else Evidence()

    async def tear_log(self, node: NodeId) -> Evidence:
        did = await self._crashes[node].tear(self._rng)
        await self._nodes.kill(node)
        return did

    # --- damage ----------------------------------------------------------------

    def damaged_nodes(self) -> Collection[NodeId] | None:
        knows_best = overrides(self._nodes.guarded.system, "indispensable")
        return None if knows_best else self._ever_damaged

    async def corrupt(self, node: NodeId, how: Corruption, files: str) -> Evidence:
        return await self._destroy(node, how, files)

    async def lose_disk(self, node: NodeId) -> Evidence:
        return await self._destroy(node, None, "")

    async def _destroy(self, node: NodeId, how: Corruption | None, glob: str) -> Evidence:
        """Kill ``node`` and damage its files, or else wipe them; unless it cannot be spared now."""
        nodes, files = self._nodes, self._files[node]
        if (why := await nodes.guarded.indispensable(nodes[node], nodes.all)) is not None:
            return Evidence(why, effect=False)
        with TemporaryDirectory(prefix=f"{node}.", dir=nodes[node].directory.parent) as folder:
            match how:
                case None:
                    damage = partial(files.wipe)
                case "flip-bit":
                    damage = partial(files.flip_bit, self._rng, glob)
                case "zero-block":
                    damage = partial(files.zero_block, self._rng, glob)
                case "truncate":
                    damage = partial(files.truncate, self._rng, glob)
                case "restore":
                    copies = await asyncio.to_thread(files.copy, Path(folder), glob)
                    await pause(OLDER_S)
                    damage = partial(files.restore, copies, glob)
                case _:
                    assert_never(how)
            await nodes.kill(node)
            did = await asyncio.to_thread(damage)
        if did.effect:
            self._ever_damaged.add(node)
            nodes.note_damage(node, is_wiped=how is None)
        return did

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        down = [node for node in nodes if not self._nodes.runs(node)]
        self._stories.update(dict.fromkeys(down, ""))
        try:
            await self._nodes.start(*down)
        finally:
            stories = {node: self._stories.pop(node) for node in down}
        said = (
            story or (f"restarted {node}" if self._nodes.is_up(node) else f"{node} stays down")
            for node, story in stories.items()
        )
        return Evidence("; ".join(said))

    def is_on_trial(self, node: str) -> bool:
        """Return whether ``node`` has yet to show that it can run with its damaged files."""
        return self._is_damaged(node) and not self._nodes.serves(node)

    def _is_damaged(self, node: str) -> bool:
        return node in self._files and self._files[node].originals.is_damaged

    async def _start_or_mend(self, node: NodeId) -> bool:
        """Start a node whose files are damaged; return false if it is whole, and yet to be started.

        A node may rightly refuse to start, so that is not reported as a crash. The damage is then
        undone, so that the node can take part in the rest of the run with all its data. If that
        does not help, the node stays down.
        """
        originals = self._files[node].originals
        story = f"{node} started despite its damaged files"
        refusal = await self._refusal(node)
        if refusal is not None and self._fails_calls(node):
            self._tell(node, f"{node} does not start before its disk is repaired: {refusal}")
            return True
        if refusal is not None and await asyncio.to_thread(originals.mend):
            story = f"{node} refused to start, so the damage was undone: {refusal}"
            if not originals.is_damaged:
                self.absent.discard(node)
                self._tell(node, story)
                return False
            refusal = await self._refusal(node)
        if refusal is None:
            originals.accept()
            self.absent.discard(node)
        else:
            story = f"{node} does not start since its files were damaged, and stays down: {refusal}"
            self.absent.add(node)
        self._tell(node, story)
        return True

    async def _refusal(self, node: NodeId) -> str | None:
        """Start ``node``. Return ``None`` if it becomes ready; otherwise kill it and return why.

        Raises:
            ProcessFailed: It crashed, which is no refusal.
        """
        self._trials[node] = trial = _Trial()
        problem = None
        try:
            await self._nodes.launch(node)
            over = loop_deadline(REFUSAL_MAX_S)
            # A removed node cannot become ready before it is a member again.
            while node not in self._removed and (problem := await self._nodes.unready(node)):
                if over() or trial.exit:
                    break
                await pause(POLL_INTERVAL_S)
            if problem is None:
                await pause(STEADY_S)
        except ProcessFailed as failure:
            trial.exit = trial.exit or failure
        finally:
            del self._trials[node]
        if problem is not None or trial.exit:
            await self._nodes.end_process(node)
            self._alarms.skip(node, unless=_LOGGED_CPU_FAULT)  # It may log why it refuses.
        else:
            self._nodes.admit_clients(node)  # Only now: mending would take back their writes.
        if trial.exit is None:
            return problem
        if _is_cpu_fault(trial.exit):
            self._end_excuses(node)
            raise trial.exit
        return _short(trial.exit.problem, trial.exit.last_log_lines)


def _is_cpu_fault(end: Death | ProcessFailed) -> bool:
    """Return whether a process ended by a segmentation fault or the like, which nothing excuses."""
    # A shell exits with 128 plus the signal that has killed its child.
    is_signalled = any(end.exit_status in (it.name, 128 + it) for it in _CPU_FAULTS)
    return is_signalled or any(map(_LOGGED_CPU_FAULT.search, end.last_log_lines))


def _short(what: str, lines: Sequence[str]) -> str:
    """Summarize a node's failure in one line, such as "exit status 1: bad checksum".

    ``what`` is the first part. The second is the last line that the node itself wrote among
    ``lines``, an excerpt of its log.
    """
    node_lines = [line.strip() for line in lines if not line.strip().startswith(LOG_PREFIX)]
    return ": ".join((what, *(message_of(line)[:_LINE_MAX] for line in node_lines[-1:])))
