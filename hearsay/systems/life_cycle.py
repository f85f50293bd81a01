"""Start, stop and pause the nodes of a system, and tell whether each one is up."""

from __future__ import annotations

import asyncio
import random
import re
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

from hearsay.histories.cluster.log_lines import fatal_line
from hearsay.mistakes import UserCodeFailed
from hearsay.nemesis.proxy.listener import OUT_OF_RESOURCES
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import Death
from hearsay.system_under_test.processes.errors import NotReady, OutOfControl, ProcessFailed
from hearsay.system_under_test.processes.ports import takes_datagrams
from hearsay.systems.base import DeathWatch, all_of
from hearsay.systems.events import EventWatch
from hearsay.systems.faults.machines import Machines
from hearsay.systems.faults.named_files import OUTPUT
from hearsay.systems.faults.operator import Operator
from hearsay.systems.hosts.host import HARNESS, on
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System, overrides
from hearsay.systems.launching import require_launched
from hearsay.systems.links import Linked
from hearsay.systems.logs import LoggedLine
from hearsay.systems.polling import Polling
from hearsay.wall_clock import loop_deadline, pause

POLL_INTERVAL_S: Final = 0.1
CONNECT_MAX_S: Final = 2.0
SILENCE_MAX_S: Final = 5.0
"""Seconds that a killed node may still accept connections, since a user's ``kill`` may be slow."""

HANG_UP_MAX_S: Final = 1.0
"""The seconds in which a forwarded port closes a connection if no node is behind it."""

LONE_START_MAX_S: Final = 5.0
"""The seconds to wait for a restart while another node is down; it then goes on by itself."""

RECOVERY_MAX_S: Final = 10.0
"""The time, in seconds, to wait for the node of a one-node system to be ready after a restart."""


class LifeCycle(Linked, Machines, Operator):
    """A base class for the faults of a node's processes; subclasses set the attributes below."""

    polling: Polling
    events: EventWatch

    _bootstrap: asyncio.Task[None] | None = None
    patience_s = 0.0
    """The least time limit for coming back after a fault, which grows on a slow machine."""

    def __init__(
        self, nodes: tuple[NodeId, ...], directory: Path, system: System, rng: random.Random
    ) -> None:
        super().__init__(nodes, directory, system.target_files or system.files, rng)
        Operator.__init__(self)
        self.nodes: Final = nodes
        self.on_death: DeathWatch | None = None
        self.hurry = asyncio.Event()
        self._directory = directory
        self._starting: dict[NodeId, asyncio.Task[None]] = {}
        self._serving: set[str] = set()
        self._is_set_up = False
        self._early_death: Death | None = None

    # --- stopping and pausing --------------------------------------------------

    async def kill(self, node: NodeId) -> None:
        await self._stop_starting(node)
        self.polling.end(node)
        await self._members[node].kill()
        self._serving.discard(node)
        await self._require_silence(node)

    async def kill_at_once(self, nodes: Collection[NodeId]) -> None:
        """Kill ``nodes`` side by side: one that outlived another could save what that has lost."""
        await all_of(map(self.kill, nodes))

    async def terminate(self, node: NodeId) -> None:
        await self._stop_starting(node)
        self.polling.end(node)
        await self._members[node].terminate()
        self._serving.discard(node)
        await self._require_silence(node)

    async def _require_silence(self, node: NodeId) -> None:
        """Wait until nothing listens on the port of a node that was killed.

        Raises:
            OutOfControl: The port stays open, so the kill has not really ended the node.
        """
        over = loop_deadline(SILENCE_MAX_S)
        at, runs_elsewhere = self._members[node].node, self._members[node].process is None
        while await self._unconnected(node) is None:
            if runs_elsewhere and await _hangs_up(at):
                return
            if over():
                must = (
                    "System.kill must really end the node"
                    if overrides(self.guarded.system, "kill")
                    else "System.command must run the node itself, and not ask a service or a"
                    " container to start it"
                )
                raise OutOfControl(
                    f"{node} was killed, but something still listens on {at.host}:{at.port()};"
                    f" {must}"
                )
            await pause(POLL_INTERVAL_S)

    async def pause(self, node: NodeId) -> None:
        await self._members[node].pause()
        self._network.links.expect_silence(node)

    async def resume(self, node: NodeId) -> bool | None:
        silent = self._network.links.was_silent(node)
        await self._members[node].resume()
        return silent

    # --- starting --------------------------------------------------------------

    async def start(self, *nodes: NodeId) -> None:
        """Start the nodes that are down.  If a one-node system restarts, wait until it is ready.

        Without that wait, the next fault might hit a system that does not serve yet, and test
        nothing. A larger cluster is not waited for: another fault may keep it from becoming ready.

        Raises:
            ProcessFailed: A node does not start.
        """
        has_crashed = any(node in self._crashes and not self._runs(node) for node in nodes)
        await self._start_side_by_side(nodes)
        if self._is_set_up and len(self.nodes) == 1:
            recovery = self._await_recovery(self.nodes[0], keeps_clients_out=has_crashed)
            await self._unless_hurried(recovery)

    async def _await_recovery(self, node: NodeId, *, keeps_clients_out: bool) -> None:
        """Wait until the only node is ready, or down again.

        Writes that queue up meanwhile overtake reads, and so hide what a crash has lost.
        """
        if keeps_clients_out:
            self._serving.discard(node)
        over = loop_deadline(RECOVERY_MAX_S)
        try:
            while self._runs(node) and await self._unready(node) and not over():
                await pause(POLL_INTERVAL_S)
        finally:
            if self._runs(node):
                self._serving.add(node)

    def starting(self) -> Collection[NodeId]:
        return [node for node, start in self._starting.items() if not start.done()]

    async def _unless_hurried(self, waiting: Coroutine[Any, Any, object]) -> None:
        """Await ``waiting``, but give it up as soon as ``hurry`` is set."""
        if not overrides(self.guarded.system, "command"):
            await waiting  # A fault could not interrupt the user's ``start``.
            return
        tasks = asyncio.create_task(waiting), asyncio.create_task(self.hurry.wait())
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            await asyncio.gather(*done)
        finally:
            for task in tasks:
                task.cancel()

    async def _start_side_by_side(self, nodes: Sequence[NodeId]) -> None:
        self._bootstrap_after_outage()
        for node in nodes:
            if node not in self._starting or self._starting[node].done():
                await self._stop_starting(node)
                self._starting[node] = asyncio.create_task(self._start(node))
        # A node may not listen before the others run.  One that stays down is restarted by a later
        # step of the nemesis, which must therefore not wait for this one.
        is_lone = any(node not in self._starting and not self._runs(node) for node in self.nodes)
        starts = {node: self._starting[node] for node in nodes}
        if starts:
            timeout = LONE_START_MAX_S if is_lone else None
            await self._unless_hurried(asyncio.wait(starts.values(), timeout=timeout))
        # A start is gone if a crash point has killed its node meanwhile.
        ended = [node for node in starts if node in self._starting and starts[node].done()]
        await asyncio.gather(*map(self._starting.pop, ended))

    def _bootstrap_after_outage(self) -> None:
        """Begin ``System.bootstrap`` if no node runs or starts; each start waits for its end."""
        if not (self._is_set_up and overrides(self.guarded.system, "bootstrap")):
            return
        is_going_on = self._bootstrap is not None and not self._bootstrap.done()
        if not (is_going_on or self.running_nodes() or self.starting()):
            for supply in self._supplies.values():
                supply.rest()
            self._bootstrap = asyncio.create_task(self.guarded.bootstrap(self._direct))

    async def _stop_starting(self, node: NodeId) -> None:
        """Cancel the start of ``node`` if it is still going on by itself."""
        if self._starting.get(node) is asyncio.current_task():
            return  # The start itself kills a node that refuses its damaged files.
        if (start := self._starting.pop(node, None)) is not None:
            start.cancel()
            await asyncio.wait([start])
            if not start.cancelled():
                with suppress(ProcessFailed):  # The journal already says that it did not start.
                    start.result()

    async def _start(self, node: NodeId) -> None:
        if self._bootstrap is not None:
            await asyncio.shield(self._bootstrap)  # A kill ends this start, but not the others.
        member = self._members[node]
        at = member.node
        if self._is_damaged(node) and not member.running:
            if node in self._removed:  # It cannot become ready before it is a member again.
                self._files[node].originals.accept()
                self._absent.discard(node)
                try:
                    await self._launch(node)
                except ProcessFailed:
                    self._departed.add(node)
                return
            if await self._start_or_mend(node):
                return
            self._logs.skip(node)  # The node may log why it refused to start; raise no alarm.
        try:
            await self._launch(node)
        except ProcessFailed as failure:
            problem, *lines = str(failure).splitlines()
            require_launched(node, lines)
            if self._had_disk_error(node):
                if not self._disks[node].conditions:  # Otherwise the repair starts it again.
                    await self._start(node)
                return
            if isinstance(failure, NotReady) and member.process is not None:
                problem = f"{problem}: nothing listens on {at.host}:{at.port()}"
            if self.on_death is not None:
                self.on_death(node, f"did not start again: {problem}", tuple(lines))
            raise self._failure(node, problem, lines) from failure

    def _failure(self, node: str, problem: str, lines: Sequence[str]) -> ProcessFailed:
        """Return the error for a node that did not start; ``lines`` is its latest output."""
        if any("already in use" in line for line in lines):
            problem += " (a node must listen on node.port(), and set SO_REUSEADDR)"
        if (log := self._directory / node / OUTPUT).exists():
            problem += f"; see {log}"
        return ProcessFailed("\n".join((problem, *lines)))

    def _require_no_early_death(self) -> None:
        """Raise ``ProcessFailed`` if a node started but then died before the run began."""
        if (death := self._early_death) is not None:
            problem = f"{death.name} {death.cause} before the run began"
            raise self._failure(death.name, problem, death.last_log_lines)

    async def _launch(self, node: NodeId) -> None:
        member = self._members[node]
        if was_down := not member.running:
            self.polling.end(node)
            if member.process is not None:
                await member.process.ended()  # Its last exit is judged by what it had suffered.
            if node in self._crashes:
                await self._crashes[node].disarm()
            self._forget_disk_errors(node)
            if node in self._disks:
                self._disks[node].has_failed = False
        seconds = max(self.guarded.system.start_timeout_s, self.patience_s)
        if member.process is not None:
            member.process.start_timeout_s = seconds
        await member.start()
        if was_down and node in self._supervisors:
            self._supervisors[node].forget_side_effect()  # It has started all the same.
        if was_down and node in self._supplies:
            self._supplies[node].serve()
        self.polling.begin(member)
        if member.process is None:
            if was_down:
                self.events.started(node)
            await self._await(node, self._unconnected, seconds)
        self._serving.add(node)

    def _died(self, death: Death) -> None:
        self._serving.discard(death.name)
        if (supply := self._supplies.get(NodeId(death.name))) is not None:
            supply.rest()  # Its damaged files may be mended at once.
        require_launched(death.name, death.last_log_lines)
        if self._has_refused(death) or self._has_departed(death.name):
            return
        node, farewell = NodeId(death.name), "\n".join(death.last_log_lines)
        # It may have served on for a while before it gave up; but no signal is such a decision.
        if node in self._disks and death.status >= 0:
            self._disks[node].hear(LoggedLine(node=node, text=fatal_line(death.last_log_lines)))
        if self._had_disk_error(node):
            if self.on_death is not None and not self._disks[node].conditions:
                self._tell(node, f"{node} {death.cause} after an injected disk error")
                self._starting[node] = asyncio.create_task(self._start(node))
            return
        is_meant = any(re.search(it, farewell) for it in self.guarded.system.restarts_after)
        if self.on_death is None:
            self._early_death = self._early_death or death
        elif not (is_meant or self._is_damaged(node)):
            self.on_death(node, death.cause, death.last_log_lines)
        elif is_meant or self._recovers_from(death):
            self._starting[node] = asyncio.create_task(self._start(node))

    # --- how the nodes are -----------------------------------------------------

    async def _await(
        self, node: NodeId, obstacle: Callable[[NodeId], Awaitable[str | None]], seconds: float
    ) -> None:
        """Wait for ``obstacle(node)`` to be ``None``; raise ``NotReady`` after ``seconds``."""
        over = loop_deadline(seconds)
        while (problem := await obstacle(node)) is not None:
            self._require_no_early_death()
            self.guarded.check()
            if over():
                log = self._directory / node / OUTPUT
                where = f"; see {log}" if log.exists() else ""
                raise NotReady(f"{node} was not ready within {seconds:g} s: {problem}{where}")
            await pause(POLL_INTERVAL_S)

    async def _unready(self, node: NodeId) -> str | None:
        if (problem := await self._unconnected(node)) is not None:
            return problem
        try:
            return await self.guarded.unready(self._members[node].node)
        except UserCodeFailed as error:  # ready() timed out, or has a bug that was reported.
            return str(error)

    async def _unconnected(self, node: NodeId) -> str | None:
        """Return why the first port of ``node`` is not open, or ``None`` if it is."""
        at = self._members[node].node
        try:
            with on(self._network.host(HARNESS)):
                async with asyncio.timeout(CONNECT_MAX_S):
                    _, writer = await asyncio.open_connection(at.host, at.port())
        except OSError as error:
            if error.errno in OUT_OF_RESOURCES:  # This says nothing about the node.
                raise
            with on(host := self._network.host(node)):
                # On loopback any program may have this UDP port, so it cannot disprove a kill.
                is_own = host is not None or node in self._first_processes()
                if is_own and takes_datagrams(at.host, at.port()):
                    return None
            why = f": {error}" if str(error) else ""
            return f"nothing listens on {at.host}:{at.port()}{why}"
        writer.close()
        return None

    def _runs(self, node: NodeId) -> bool:
        return self._members[node].running

    def running_nodes(self) -> frozenset[str]:
        return frozenset(name for name, member in self._members.items() if member.running)

    def _first_processes(self) -> Mapping[str, int]:
        """Map each running node that Hearsay started to the ID of its top-level process."""
        return {
            name: member.process.pid
            for name, member in self._members.items()
            if member.process is not None and member.process.running
        }

    @property
    def _direct(self) -> tuple[Node, ...]:
        """Return all nodes with the ports on which they listen, bypassing the proxies."""
        return tuple(self._members[node].node for node in self.nodes)


async def _hangs_up(node: Node) -> bool:
    """Return whether the port of ``node`` closes a new connection at once, without a word.

    Docker's published ports and SSH tunnels do that: they still accept when their node is dead.
    """
    try:
        async with asyncio.timeout(HANG_UP_MAX_S):
            reader, writer = await asyncio.open_connection(node.host, node.port())
            with closing(writer):
                return not await reader.read(1)
    except OSError as error:  # A timeout is one, too.
        return isinstance(error, ConnectionError)
