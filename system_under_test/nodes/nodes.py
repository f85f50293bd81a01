"""Start, kill and pause the nodes of a system, and track the state of each.

``Nodes`` knows nothing of faults.  Injectors take part in starts and exits through ``NodeHooks``.
"""

from __future__ import annotations

import asyncio
import json
import pwd
import re
import shutil
import signal
from collections.abc import (
    Awaitable,
    Callable,
    Collection,
    Coroutine,
    Mapping,
    Sequence,
)
from contextlib import AsyncExitStack, closing, suppress
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import partial
from typing import Any, Final, Literal, TypeAlias

from hearsay.base.errors import BadOption
from hearsay.base.files import wrap_os_errors
from hearsay.base.names import NodeId
from hearsay.base.tasks import wait_all, wait_first
from hearsay.base.user_errors import UserCodeFailed
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.histories.cluster.log_lines import decode_log, normalize_line
from hearsay.histories.formats.traces import RESTART_MARKER
from hearsay.system_under_test.interface.node_handle import LOG_FILE, Node
from hearsay.system_under_test.interface.system import declares, overrides
from hearsay.system_under_test.nodes import launcher
from hearsay.system_under_test.nodes.failed_starts import RESTART_PAUSE_S, FailedStarts
from hearsay.system_under_test.nodes.hooks import NodeHooks
from hearsay.system_under_test.nodes.polling import Poller
from hearsay.system_under_test.nodes.run_channel import RunChannel
from hearsay.system_under_test.nodes.start_blockers import StartBlockers
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.programs.assertion_files import OUTPUT_ENV_VAR
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.hosts.host import HARNESS, Host, on_host
from hearsay.system_under_test.programs.images.sandbox import host_command, make_volumes
from hearsay.system_under_test.programs.processes.child import (
    ChildProcess,
    UnexpectedExit,
)
from hearsay.system_under_test.programs.processes.errors import (
    NotReady,
    ProcessControlError,
    ProcessFailed,
)
from hearsay.system_under_test.programs.processes.ports import (
    OUT_OF_RESOURCES,
    is_udp_bound,
)
from hearsay.system_under_test.programs.processes.users import fs_credentials

_EROFS: Final = re.compile(r"read-?only ?file ?system|\berofs\b", re.IGNORECASE)

TRACE_ENV_VAR: Final = "HEARSAY_TRACE"
"""The variable of a node's environment that holds ``Node.trace``."""

# These times are guesses.
POLL_INTERVAL_S: Final = 0.1
"""How often a wait looks whether it is over."""
READY_INTERVAL_S: Final = 0.5
"""The seconds between two calls of ``System.ready`` for a node that does not listen."""

CONNECT_TIMEOUT_S: Final = 2.0
"""A port that accepts no connection within this long counts as closed."""
PORT_CLOSE_TIMEOUT_S: Final = 5.0
"""Seconds that a killed node may still accept connections, since a user's ``kill`` may be slow."""

HANG_UP_TIMEOUT_S: Final = 1.0
"""The seconds in which a forwarded port closes a connection if no node is behind it."""

DEGRADED_START_WAIT_S: Final = 5.0
"""The seconds to wait for a restart while another node is down; it then goes on by itself."""

_FAILURES_UNTIL_STUCK: Final = 2
"""The first further failure may be of a start from before the others were ready; not the second."""


class State(Enum):
    """The state of a node.  Clients connect only to one that is ``SERVING`` or ``PAUSED``."""

    DOWN = auto()
    STARTING = auto()
    PAUSED_STARTING = auto()
    SERVING = auto()
    PAUSED = auto()


_Change: TypeAlias = Literal["launch", "serve", "pause", "resume", "end"]

_TRANSITIONS: Final[Mapping[State, Mapping[_Change, State]]] = {
    State.DOWN: {"launch": State.STARTING},
    State.STARTING: {"serve": State.SERVING, "pause": State.PAUSED_STARTING, "end": State.DOWN},
    # It had opened its port just before it was paused.
    State.PAUSED_STARTING: {"serve": State.PAUSED, "resume": State.STARTING, "end": State.DOWN},
    State.SERVING: {"pause": State.PAUSED, "end": State.DOWN},
    State.PAUSED: {"resume": State.SERVING, "end": State.DOWN},
}
"""Any other change leaves a node as it is: resuming a dead one, say."""


@dataclass(slots=True)
class _Member:
    """One node: a child process of Hearsay, or else controlled through the user's methods."""

    node: Node
    state: State
    process: ChildProcess | None = None
    first_command: Command | None = None
    start_task: asyncio.Task[None] | None = None
    ready_task: asyncio.Task[None] | None = None
    """Follows ``start_task`` after a restart, and asks ``System.ready`` until that holds."""
    launched_s: float = 0.0
    """When its latest process was launched, by the clock of the event loop."""
    failed_starts: FailedStarts | None = None
    has_died: bool = False
    is_in_image: bool = False
    commands: dict[str, Command] = field(default_factory=dict)
    """The latest command for each version that it has run."""
    cut_short_version: str | None = None
    """The version that was killed while it shut down, until the node has started again."""
    harmless_errors: frozenset[str] = frozenset()
    """The ``_read_only_errors`` that its first start has survived, such as a failed chmod."""

    @property
    def runs_elsewhere(self) -> bool:
        return self.process is None

    @property
    def running(self) -> bool:
        if self.process is None:
            return self.state is not State.DOWN
        return self.process.running  # It is dead a moment before its end changes ``state``.

    @property
    def is_active(self) -> bool:
        return self.running and self.state in (State.STARTING, State.SERVING)

    @property
    def is_starting(self) -> bool:
        return _is_pending(self.start_task) or (self.running and _is_pending(self.ready_task))

    def transition(self, change: _Change) -> None:
        self.state = _TRANSITIONS[self.state].get(change, self.state)


class Nodes:
    """The nodes of one live run.

    A run calls ``add``, ``start``, ``await_restarts``, ``finish_first_start``, ``run_setup`` and
    ``await_restarts`` again.  One start of a node is a task::

        start, which waits for it; or restart, which does not
          _run_start_task, with the hooks around these two:
            launch          the node runs and listens
            admit_clients   it serves, but after a restart it counts as starting until it is ready
          if that fails: _retry_start, or else _fail_start

    Attributes:
        start_blockers: The reasons for which nodes must not be started.
        skip_start_wait: While it is set, ``start`` returns at once, and the nodes go on starting.
            So a fault that an event has triggered can hit a node while it starts.
        restart_timeout_min_s: Twice as long as the first start took.  A restart may take this long,
            unless the system declares ``start_timeout_s``.
        has_started_once: True once the first start is over, which is before ``System.setup`` runs.
    """

    def __init__(
        self,
        guarded: GuardedSystem,
        polling: Poller,
        host: Callable[[str], Host | None],
        view_of: Callable[[Node], Sequence[Node]],
        *,
        channel: RunChannel,
        on_start: Callable[[NodeId], None],
        blocks_clients_until_ready: bool,
    ) -> None:
        """Prepare to run nodes; ``add`` says which.

        Args:
            host: Finds a host by its name.
            view_of: Gives all nodes as one node sees them.
            channel: Is told of each crash while the run lasts.
            on_start: Called for each new process, before that is ready.
            blocks_clients_until_ready: If true, clients are kept from a system of one node until it
                is ready again.  Writes that queue up meanwhile would overtake reads, and so hide
                what a crash has lost.
        """
        self.guarded: Final = guarded
        self.start_blockers: Final = StartBlockers()
        self.skip_start_wait: Final = asyncio.Event()
        self.restart_timeout_min_s = 0.0
        self.has_started_once = False
        self._channel = channel
        self._on_start = on_start
        self._blocks_clients_until_ready = blocks_clients_until_ready
        self._hooks: Sequence[NodeHooks] = ()
        self._polling = polling
        self._host = host
        self._view_of = view_of
        self._members: dict[str, _Member] = {}
        self._bootstrap: asyncio.Task[None] | None = None
        self._early_failure: ProcessFailed | None = None
        self._is_in_setup = False
        self._is_closing = False

    async def add(self, nodes: Sequence[Node], hooks: Sequence[NodeHooks]) -> None:
        """Ask the system how to run or reach each of ``nodes``, without starting them.

        The ``hooks`` are called in their order; the first one's ``start`` surrounds the others'.

        Raises:
            BadInput: ``System.user`` does not exist, or cannot reach a node's directory.
            UserCodeFailed: A method of the system failed.
        """
        self._hooks = hooks
        self._members = {node.name: _Member(node, State.DOWN) for node in nodes}
        await wait_all(map(self._prepare, self._members.values()))

    async def _prepare(self, member: _Member) -> None:
        node = member.node
        name = NodeId(member.node.name)
        node.directory.mkdir(parents=True)
        node.shared_directory.mkdir(exist_ok=True)
        node.trace.touch()
        if not overrides(self.guarded.system, "command"):
            host, port = await self.guarded.address(node)
            ports = {next(iter(node.ports)): port}
            # This node already runs elsewhere, so it counts as started, and gets no process.  The
            # name of the run's directory keeps the keys of different runs apart.
            prefix = f"{node.directory.resolve().parents[1].name}-"
            member.node = replace(node, host=host, ports=ports, prefix=prefix, starts=1)
            member.transition("launch")
            return

        if node.user is not None:
            _chown_files(node, node.user)
        member.first_command = await self._command(node)
        options = ["--listens", f"{node.host}:{node.port()}", "--directory", str(node.directory)]
        if node.user is not None:
            options += ["--user", node.user]
        log = node.directory.resolve() / LOG_FILE
        has_ready = overrides(self.guarded.system, "ready")
        member.process = ChildProcess(
            name,
            launcher.__name__,
            options,
            log,
            self._on_exit,
            on_start=partial(self._on_start, name),
            wait_until_ready=partial(self._wait_until_ready, name) if has_ready else None,
        )

        for hook in self._hooks:
            hook.prepare(node)

    async def _command(self, node: Node) -> Command:
        views = [replace(view, version=self[view.name].version) for view in self._view_of(node)]
        command = await self.guarded.command(node, tuple(views))
        self._check_versions_differ(node, command)
        return command

    def _check_versions_differ(self, node: Node, command: Command) -> None:
        # Two names may stand for one image, so commands are compared by the image's digest.
        commands = self._members[node.name].commands
        image = node.images.get(command.image or "")
        latest = replace(command, image=image.digest) if image else command
        commands[node.version] = latest
        same = [version for version, earlier in commands.items() if earlier == latest]
        if len(same) > 1:
            self.guarded.report_user_error(
                f"command() starts the same program for the versions {' and '.join(same)}, so an"
                " upgrade would test nothing; make its arguments, env or image depend on"
                " node.version"
            )

    def finish_first_start(self, *, restart_timeout_min_s: float) -> None:
        """Note that the first start is over, and has succeeded."""
        self.has_started_once = True
        self.restart_timeout_min_s = restart_timeout_min_s
        for member in self._members.values():
            if member.is_in_image:
                log = decode_log((member.node.directory / LOG_FILE).read_bytes())
                member.harmless_errors = _read_only_errors(log.splitlines())

    async def run_setup(self) -> None:
        """Call ``System.setup``.  The nodes that keep exiting get their time anew afterwards.

        Raises:
            UserCodeFailed: The method failed.
            ProcessFailed: It failed while a node was not up, which is the likelier cause.
        """
        self._is_in_setup = True
        try:
            await self.guarded.setup(self.all)
        except UserCodeFailed as error:
            failing = self._failed_starts()
            if not failing:
                raise
            node, failed = next(iter(failing.items()))
            problem = f"{failed.last.problem} whenever it was started, and then {error}"
            raise self._start_error(node, problem, failed.last.last_log_lines) from error
        finally:
            self._is_in_setup = False
        for failed in self._failed_starts().values():
            failed.renew_deadline(self.guarded.system.start_timeout_s)

    async def await_restarts(self, *, is_setup_due: bool) -> None:
        """Wait until the nodes that have exited by design stay up, or seem to need the setup.

        Call it once the others are ready.  Raise ``ProcessFailed`` if a node's time is up.
        """
        counts_before = {node: failed.count for node, failed in self._failed_starts().items()}
        while failing := self._failed_starts():
            self.require_no_early_death()
            self.guarded.raise_user_error()
            are_stuck = all(
                failures.count - counts_before.get(node, 0) >= _FAILURES_UNTIL_STUCK
                for node, failures in failing.items()
            )
            are_others_up = len(failing) < len(self._members)
            if is_setup_due and are_stuck and are_others_up:
                return  # The setup can run, and may be what these nodes lack.
            for node, failed in failing.items():
                if failed.has_stayed_up():
                    self._members[node].failed_starts = None
            await pause(POLL_INTERVAL_S)
        self.require_no_early_death()

    def on_probation(self) -> Collection[NodeId]:
        """Return the nodes that have exited by design as they started, and have yet to stay up."""
        return self._failed_starts().keys()

    def _failed_starts(self) -> dict[NodeId, FailedStarts]:
        return {
            NodeId(name): member.failed_starts
            for name, member in self._members.items()
            if member.failed_starts is not None
        }

    async def begin_closing(self) -> None:
        """Cancel all starts, and leave the nodes that run elsewhere running, if possible."""
        self._is_closing = True
        await asyncio.gather(*map(_cancel_start, self._members.values()), return_exceptions=True)
        if self._bootstrap is not None:
            await asyncio.gather(self._bootstrap, return_exceptions=True)
        if self.has_started_once:
            await wait_all(map(self._leave_running, self._members.values()))

    async def _leave_running(self, member: _Member) -> None:
        with suppress(UserCodeFailed, ProcessFailed):  # The run has a result or an error already.
            await self.resume(NodeId(member.node.name))
            if member.runs_elsewhere and not member.running:
                await self.guarded.start(member.node)

    async def close(self) -> None:
        """Kill all processes that Hearsay has started, and remove the traces that stayed empty."""
        members = self._members.values()
        try:
            await wait_all(
                member.process.kill() for member in members if member.process is not None
            )
        finally:
            for member in members:
                with suppress(OSError):
                    if not member.node.trace.stat().st_size:
                        member.node.trace.unlink()

    # --- how the nodes are -----------------------------------------------------

    def __getitem__(self, name: str) -> Node:
        """Return a node with the ports on which it listens, past the proxies."""
        return self._members[name].node

    @property
    def all(self) -> tuple[Node, ...]:
        return tuple(member.node for member in self._members.values())

    def is_running(self, name: str) -> bool:
        """Return whether its process lives, even if it is paused."""
        return name in self._members and self._members[name].running

    def is_active(self, name: str) -> bool:
        """Return whether it runs, and is not paused."""
        return self._members[name].is_active

    def is_serving(self, name: str) -> bool:
        """Return whether clients may connect to it, even if it is paused."""
        return self._members[name].state in (State.SERVING, State.PAUSED)

    def is_up(self, node: NodeId) -> bool:
        """Return whether the node runs or has a start under way, as when it awaits a retry."""
        return self.is_running(node) or node in self.starting()

    def crashed(self) -> Collection[NodeId]:
        """Return the nodes that have died by themselves, and have not been started since."""
        return [NodeId(name) for name, member in self._members.items() if member.has_died]

    def starting(self) -> Collection[NodeId]:
        """Return the nodes that are not ready yet after their start, and still have time."""
        return [NodeId(name) for name, member in self._members.items() if member.is_starting]

    def root_pids(self) -> dict[str, int]:
        """Map each running node that Hearsay started to the ID of its top-level process."""
        return {
            name: member.process.pid
            for name, member in self._members.items()
            if member.process is not None and member.process.running
        }

    def last_log_lines(self, node: NodeId) -> tuple[str, ...]:
        """Return the end of what ``node`` has logged since its last start."""
        process = self._members[node].process
        return () if process is None else process.last_log_lines()

    def reports_leader(self) -> bool:
        """Return whether ``leader`` would name the leader, if there is one."""
        return overrides(self.guarded.system, "leader") or self._polling.knows_roles()

    async def leader(self) -> NodeId | None:
        if not overrides(self.guarded.system, "leader"):
            return self._polling.leader()
        leader = await self.guarded.leader(self.all)
        if leader and leader not in self._members:
            names = ", ".join(self._members)
            self.guarded.report_user_error(f"leader() returned {leader!r}; the nodes are {names}")
        return NodeId(leader) if leader in self._members else None

    async def sources(self) -> Mapping[NodeId, NodeId]:
        return await self.guarded.sources(self.all)

    def indexes(self) -> Mapping[NodeId, int]:
        return self._polling.lag.indexes()

    async def not_ready_reason(self, node: NodeId) -> str | None:
        """Return why ``node`` is not ready for calls; ``None`` if it is."""
        if not overrides(self.guarded.system, "ready"):
            return await self._not_listening_reason(node)
        if not self.is_running(node):
            return "it is not running"
        try:
            return await self.guarded.not_ready_reason(self[node])
        except UserCodeFailed as error:  # ready() timed out, or has a bug that was reported.
            return str(error)

    async def _wait_until_ready(self, node: NodeId) -> None:
        await pause(READY_INTERVAL_S)
        while not self.is_active(node) or await self.not_ready_reason(node) is not None:
            await pause(READY_INTERVAL_S)

    async def _not_started_reason(self, node: NodeId) -> str | None:
        """Return why ``node`` neither listens nor is ready: a standby may never listen."""
        if await self._is_listening(node):
            return None
        return await self.not_ready_reason(node)

    async def wait_for(
        self, node: NodeId, check: Callable[[NodeId], Awaitable[str | None]], timeout_s: float
    ) -> None:
        """Wait for ``check(node)`` to be ``None``; raise ``NotReady`` after ``timeout_s``."""
        expired = loop_deadline(timeout_s)
        while (problem := await check(node)) is not None:
            self.require_no_early_death()
            self.guarded.raise_user_error()
            if expired():
                message = f"{node} was not ready within {timeout_s:g} s: {problem}"
                advice = "; if it needs longer, raise start_timeout_s"
                raise NotReady(message + advice + self._log_hint(node))
            await pause(POLL_INTERVAL_S)

    async def _is_listening(self, node: NodeId) -> bool:
        return await self._not_listening_reason(node) is None

    async def _not_listening_reason(self, node: NodeId) -> str | None:
        """Return why the first port of ``node`` is not open, or ``None`` if it is."""
        info = self[node]
        try:
            with on_host(self._host(HARNESS)):
                async with asyncio.timeout(CONNECT_TIMEOUT_S):
                    _, writer = await asyncio.open_connection(info.host, info.port())
        except OSError as error:
            if error.errno in OUT_OF_RESOURCES:  # This says nothing about the node.
                raise
            if self._has_udp_port(node):
                return None
            reason = f": {error}" if str(error) else ""
            return f"nothing listens on {info.host}:{info.port()}{reason}"
        writer.close()
        return None

    def _has_udp_port(self, node: NodeId) -> bool:
        host, info = self._host(node), self[node]
        with on_host(host):
            # On loopback any program may have this UDP port, so it cannot disprove a kill.
            is_own = host is not None or node in self.root_pids()
            return is_own and is_udp_bound(info.host, info.port())

    # --- stopping and pausing --------------------------------------------------

    async def kill(self, *nodes: NodeId) -> None:
        """Kill ``nodes`` side by side.

        Raise ``ProcessControlError`` or ``UserCodeFailed`` if that fails.
        """
        await wait_all(map(self._kill, nodes))

    async def _kill(self, node: NodeId) -> None:
        await _cancel_start(self._members[node])
        self._members[node].failed_starts = None
        await self.kill_process(node)

    async def kill_process(self, node: NodeId) -> None:
        """Kill the present process of ``node``, but not the start that may have launched it.

        A hook that has launched a node on damaged files uses this if the node does not serve.
        ``kill`` would cancel the very task in which that hook runs.

        Raises:
            ProcessControlError: The process survives, or its port stays open.
            UserCodeFailed: A method of the system failed.
        """
        member = self._members[node]
        self._polling.end(node)
        was_running = member.running
        # Beforehand: a kill that fails may have ended the node all the same.
        member.transition("end")
        if overrides(self.guarded.system, "kill") and was_running:
            if member.process is not None:
                member.process.expect_exit()
            await self.guarded.control("kill", member.node)
        if member.process is not None:
            await member.process.kill()
        await self._notify_stopped(node)
        await self._wait_for_port_closed(node)

    async def terminate(self, node: NodeId) -> str | None:
        """Send SIGTERM to ``node``, and kill it if it does not end; describe an unclean end.

        A crash on the way out is a death like any other.

        Raises:
            ProcessControlError: The process survives, or its port stays open.
        """
        member = self._members[node]
        assert member.process is not None, "the catalogue refuses it for nodes that run elsewhere"
        await _cancel_start(member)
        self._polling.end(node)
        timeout_s = self.guarded.system.stop_timeout_s
        status = await member.process.terminate(timeout_s)
        if status is None:  # It was not running, which counts as a clean end.
            status = 0
        member.transition("end")
        await self._wait_for_port_closed(node)

        if status == -signal.SIGKILL:
            member.cut_short_version = member.node.version
            return f"{node} had not ended {timeout_s:g} s after SIGTERM, and was killed"
        end = UnexpectedExit(node, status, member.process.last_log_lines())
        if end.is_crash:
            self._on_exit(end)
        return f"{node} {end.cause}" if status not in (0, -signal.SIGTERM) else None

    async def _notify_stopped(self, node: NodeId) -> None:
        for hook in self._hooks:
            await hook.on_stop(node)

    async def _wait_for_port_closed(self, node: NodeId) -> None:
        """Wait until nothing listens on the port of a node that was killed.

        Raises:
            ProcessControlError: The port stays open, so the kill has not really ended the node.
        """
        expired = loop_deadline(PORT_CLOSE_TIMEOUT_S)
        info = self[node]
        runs_elsewhere = self._members[node].runs_elsewhere
        while await self._is_listening(node):
            if runs_elsewhere and await _hangs_up(info):
                return
            if expired():
                advice = (
                    "kill() must really end the node"
                    if overrides(self.guarded.system, "kill")
                    else "System.command must run the node itself, and not ask a service or a"
                    " container to start it"
                )
                raise ProcessControlError(
                    f"{node} was killed, but something still listens on {info.host}:{info.port()};"
                    f" {advice}"
                )
            await pause(POLL_INTERVAL_S)

    async def pause(self, node: NodeId) -> None:
        """Suspend ``node``; raise ``ProcessFailed`` or ``UserCodeFailed`` if that fails."""
        member = self._members[node]
        if not member.running:
            raise ProcessFailed(f"{node} is not running")
        member.transition("pause")
        if overrides(self.guarded.system, "pause"):
            await self.guarded.control("pause", member.node)
        elif member.process is not None:
            await member.process.pause()

    async def resume(self, node: NodeId) -> None:
        """Let ``node`` run again, if it is paused.

        Raises:
            UserCodeFailed: A method of the system failed.
        """
        member = self._members[node]
        if member.state not in (State.PAUSED, State.PAUSED_STARTING):
            return
        member.transition("resume")
        if overrides(self.guarded.system, "resume"):
            await self.guarded.control("resume", member.node)
        elif member.process is not None and member.process.running:
            member.process.resume()

    # --- starting --------------------------------------------------------------

    async def start(self, *nodes: NodeId) -> None:
        """Start those that are down and not blocked.  If a one-node system restarts, wait for it.

        Without that wait, the next fault might hit a system that does not serve yet, and test
        nothing. A larger cluster is not waited for: another fault may keep it from becoming ready.

        Raises:
            ProcessFailed: A node does not start.
        """
        startable = [node for node in nodes if node not in self.start_blockers]
        if not startable:
            return
        self._bootstrap_after_outage()
        starts = [self._begin_start(node) for node in startable]

        # A node may not listen before the others run.  One that stays down is restarted by a later
        # step of the nemesis, which must therefore not wait for this one.
        is_degraded = not all(self.is_up(NodeId(name)) for name in self._members)
        timeout_s = DEGRADED_START_WAIT_S if is_degraded else None
        # At the first start, the others may be waiting for a node that has failed.
        return_when = asyncio.ALL_COMPLETED if self.has_started_once else asyncio.FIRST_EXCEPTION
        try:
            await self._wait_unless_skipped(
                asyncio.wait(starts, timeout=timeout_s, return_when=return_when)
            )
        finally:
            for start in starts:
                if not start.done():
                    start.add_done_callback(_report_error)

        # This only raises the first error.  A start is cancelled if a crash point has killed its
        # node meanwhile.
        await asyncio.gather(*(start for start in starts if start.done() and not start.cancelled()))

        member, *others = self._members.values()
        if not others and member.ready_task is not None:
            await self._wait_unless_skipped(asyncio.wait([member.ready_task]))

    def restart(self, node: NodeId) -> bool:
        """Start ``node`` unless it is blocked or the run is over; return whether it starts."""
        if not self._channel.is_running or node in self.start_blockers:
            return False
        self._members[node].failed_starts = None
        self._begin_start(node).add_done_callback(_report_error)
        self._report_starting()
        return True

    def _report_starting(self) -> None:
        if self._channel.is_running:
            self._channel.listener.on_starting()

    def _begin_start(self, node: NodeId) -> asyncio.Task[None]:
        member = self._members[node]
        if member.start_task is None or member.start_task.done():
            member.start_task = asyncio.create_task(self._run_start_task(node))
            member.start_task.add_done_callback(lambda _: self._report_starting())
        return member.start_task

    async def _wait_unless_skipped(self, waiting: Coroutine[Any, Any, object]) -> None:
        """Await ``waiting``, but give it up as soon as ``skip_start_wait`` is set."""
        if not overrides(self.guarded.system, "command"):
            await waiting  # A fault could not interrupt the user's ``start``.
            return
        await wait_first(waiting, self.skip_start_wait.wait())

    async def _await_ready_again(self, member: _Member) -> None:
        """Wait until a restarted node is ready or gone, or until its time for a start is up."""
        node, loop = NodeId(member.node.name), asyncio.get_running_loop()
        began_s = member.launched_s
        while member.running and loop.time() - began_s < self.start_timeout_s():
            if not member.is_active:
                began_s = loop.time()  # A pause must not use up the time that the node needs.
            elif await self.not_ready_reason(node) is None:
                return
            await pause(POLL_INTERVAL_S)

    def _bootstrap_after_outage(self) -> None:
        """Begin ``System.bootstrap`` if no node runs or starts; each start waits for its end."""

        async def bootstrap() -> None:
            await wait_all(self._notify_stopped(NodeId(name)) for name in self._members)
            await self.guarded.bootstrap(self.all)

        if not (self.has_started_once and overrides(self.guarded.system, "bootstrap")):
            return
        if self._bootstrap is not None and not self._bootstrap.done():
            return
        if not any(self.is_up(NodeId(name)) for name in self._members):
            self._bootstrap = asyncio.create_task(bootstrap())

    async def _run_start_task(self, node: NodeId) -> None:
        async def default_start() -> None:
            is_restart = self.has_started_once and not self.is_running(node)
            await self.launch(node)
            if is_restart and self._blocks_clients_until_ready and len(self._members) == 1:
                await self._await_ready_again(self._members[node])
            self.admit_clients(node)

        if self._bootstrap is not None:
            await asyncio.shield(self._bootstrap)  # A kill ends this start, but not the others.
        start: Callable[[], Awaitable[None]] = default_start
        for hook in reversed(self._hooks):
            start = partial(hook.start, node, start)
        try:
            await start()
        except ProcessFailed as failure:
            if not isinstance(failure, NotReady) and self._retry_start(node, failure):
                return
            raise self._fail_start(node, failure) from failure

    def _fail_start(self, node: NodeId, failure: ProcessFailed) -> ProcessFailed:
        """Give up starting ``node``, report that, and return the error to raise."""
        problem = self._end_failed_starts(node, failure)
        if isinstance(failure, NotReady) and not self._members[node].runs_elsewhere:
            info = self[node]
            problem = f"{problem}: nothing listens on {info.host}:{info.port()}"
            if others := failure.ports - set(info.ports.values()):
                problem += (
                    f"; it listens on port {min(others)}, but must use node.port(), unless your"
                    " system class declares its fixed ports in loopback_ports"
                )

        error = self._start_error(node, problem, failure.last_log_lines)
        if self._channel.is_running:
            cause = f"did not start again: {problem}"
            self._report_death(node, cause, failure.last_log_lines, failure.exit_status)
        else:
            self._early_failure = self._early_failure or error
        return error

    def _retry_start(self, node: NodeId, failure: ProcessFailed) -> bool:
        """Start ``node`` again soon if it exited by design and has time left; return if it will."""
        member = self._members[node]
        if member.runs_elsewhere or not self._is_by_design(failure.last_log_lines):
            return False
        if self._is_closing or node in self.start_blockers:
            return False

        lifetime_s = asyncio.get_running_loop().time() - member.launched_s
        failed = member.failed_starts or FailedStarts(failure, self.start_timeout_s())
        member.failed_starts = failed
        failed.record_failure(failure, lifetime_s)
        if failed.is_expired() and not self._is_in_setup:
            return False

        async def start_later() -> None:
            await pause(RESTART_PAUSE_S)
            await self._run_start_task(node)

        member.start_task = asyncio.create_task(start_later())
        member.start_task.add_done_callback(lambda _: self._report_starting())
        member.start_task.add_done_callback(_report_error)
        return True

    def _end_failed_starts(self, node: NodeId, failure: ProcessFailed) -> str:
        """Forget the failed starts of ``node``, and return the problem of the last one."""
        member = self._members[node]
        failed, member.failed_starts = member.failed_starts, None
        if failed is None or failed.last is not failure:
            return failure.problem
        return (
            f"{failure.problem}, and did not stay up within {self.start_timeout_s():g} s"
            f" (start_timeout_s), although it was started {failed.count} times"
        )

    def start_timeout_s(self) -> float:
        """Return the time that a node has to get ready."""
        system = self.guarded.system
        if declares(system, "start_timeout_s"):
            return system.start_timeout_s
        return max(system.start_timeout_s, self.restart_timeout_min_s)

    async def launch(self, node: NodeId) -> None:
        """Make ``node`` run and listen, but keep clients away; raise ``ProcessFailed`` if not."""
        member = self._members[node]
        timeout_s = self.start_timeout_s()
        if not member.running:
            await self._launch_anew(member, timeout_s)
        self._polling.begin(member)
        if member.runs_elsewhere:
            await self.wait_for(node, self._not_started_reason, timeout_s)

    async def _launch_anew(self, member: _Member, timeout_s: float) -> None:
        name = NodeId(member.node.name)
        self._polling.end(name)
        if member.process is not None:
            await member.process.wait()  # Earlier faults must explain its last exit.
        member.has_died = False
        member.launched_s = asyncio.get_running_loop().time()

        # The user's methods get the old handle, so that ``starts`` is 0 at the first start.
        node_before_start = member.node
        member.node = replace(member.node, starts=member.node.starts + 1)
        record_restart(node_before_start)
        if member.process is None:
            await self.guarded.start(node_before_start)
            member.transition("launch")
            self._on_start(name)
        else:
            member.process.start_timeout_s = timeout_s
            await self._spawn(member, member.process, node_before_start)

    async def _spawn(self, member: _Member, process: ChildProcess, node: Node) -> None:
        name = NodeId(node.name)
        await self._notify_stopped(name)
        # ``_prepare`` has already asked for the command of the first start.
        command, member.first_command = member.first_command, None
        command = command or await self._command(node)

        # Before the hooks: a power loss could undo what is made after them.
        make_volumes(command, node.images, node.directory)
        assertions = node.assertions.add(node.directory, "node", node.user)
        environment = {TRACE_ENV_VAR: str(node.trace), OUTPUT_ENV_VAR: str(assertions)}
        # Otherwise Python holds back what it prints to a file, and a kill loses those lines.
        environment["PYTHONUNBUFFERED"] = "1"
        member.is_in_image = command.image is not None
        arguments = ["--sandboxed"] if member.is_in_image else []
        descriptors: list[int] = []

        async with AsyncExitStack() as launching:
            for hook in self._hooks:
                extra = await launching.enter_async_context(hook.launching(name, process))
                arguments += extra.arguments
                descriptors += extra.descriptors
                environment |= extra.environment
            command = replace(command, env={**environment, **command.env})
            writable = [node.shared_directory, node.trace, assertions]
            command = host_command(command, node.images, node.directory, writable)
            arguments += ["--command", json.dumps(command.argv)]
            arguments += ["--environment", json.dumps(command.env)]

            member.transition("launch")
            try:
                with on_host(self._host(name)):
                    await process.start(*arguments, pass_fds=descriptors)
            except BaseException as error:  # Also if it is cancelled: the process was killed.
                member.transition("end")
                if isinstance(error, ProcessFailed):
                    _require_launched(name, error.last_log_lines)
                raise
        member.cut_short_version = None

    def admit_clients(self, node: NodeId) -> None:
        """Let clients call a node that listens, since its answers must be right even now."""
        member = self._members[node]
        is_restart = self.has_started_once and not self.is_serving(node)
        member.transition("serve")
        if is_restart and overrides(self.guarded.system, "ready"):
            if member.ready_task is not None:
                member.ready_task.cancel()  # It may still wait for an answer of the last process.
            member.ready_task = asyncio.create_task(self._await_ready_again(member))
            member.ready_task.add_done_callback(lambda _: self._report_starting())
            member.ready_task.add_done_callback(_report_error)

        if self._channel.is_running:
            member.failed_starts = None  # During the run, any later exit begins a new series.
        elif member.failed_starts is not None:
            member.failed_starts.record_ready()

    def known_versions(self) -> Sequence[str]:
        return self.guarded.system.versions

    def node_versions(self) -> Mapping[NodeId, str]:
        return {NodeId(node.name): node.version for node in self.all}

    def set_version(self, node: NodeId, version: str) -> None:
        self._members[node].node = replace(self[node], version=version)

    def record_damage(self, node: NodeId, *, is_wiped: bool) -> None:
        """Let ``System.command`` know of damage; after a wipe, the next start is a first one."""
        member = self._members[node]
        member.node = info = replace(member.node, is_damaged=True)
        if is_wiped:
            member.node = replace(info, starts=0, wipes=info.wipes + 1)

    # --- deaths ----------------------------------------------------------------

    def _on_exit(self, death: UnexpectedExit) -> None:
        node = NodeId(death.name)
        self._members[node].transition("end")
        _require_launched(node, death.last_log_lines)
        if any(hook.handle_exit(death) for hook in self._hooks):
            return
        if not self._channel.is_running:
            self._on_exit_outside_run(node, death)
        elif self.is_expected_exit(death):
            self.restart(node)
        else:
            self._report_death(node, death.cause, death.last_log_lines, death.exit_status)

    def _report_death(
        self, node: NodeId, cause: str, lines: tuple[str, ...], exit_status: int | str | None
    ) -> None:
        self._members[node].has_died = True
        self.guarded.record_node_death()
        self._channel.listener.on_death(node, cause, lines, exit_status)

    def _on_exit_outside_run(self, node: NodeId, death: UnexpectedExit) -> None:
        lines = death.last_log_lines
        failure = ProcessFailed(f"{node} {death.cause} before the run began", lines)
        if not self._retry_start(node, failure):
            problem = self._end_failed_starts(node, failure)
            error = self._start_error(node, problem, lines)
            self._early_failure = self._early_failure or error
            self.skip_start_wait.set()  # This wakes ``start``, so that the error is raised.

    def describe_unclean_upgrade(self, node: NodeId) -> str:
        """Say if a new version got data that the old one had no time to leave in order; or ""."""
        member = self._members[node]
        if member.cut_short_version in (None, member.node.version):
            return ""
        return (
            f"Hearsay had killed version {member.cut_short_version} of {node} while it shut down;"
            " if it needs longer, raise stop_timeout_s"
        )

    def describe_write_to_image(self, node: NodeId) -> str:
        """Say if ``node`` has just failed to write into its image; or "".

        Docker allows such writes, but here an image is read-only.
        """
        member = self._members[node]
        lines = self.last_log_lines(node) if member.is_in_image else ()
        new_errors = _read_only_errors(lines) - member.harmless_errors
        if not new_errors:
            return ""
        return (
            f"{node} tried to write into its image, which is read-only; map that folder into"
            " node.directory with Command(volumes=...)"
        )

    def is_expected_exit(self, death: UnexpectedExit) -> bool:
        return self._is_by_design(death.last_log_lines)

    def _is_by_design(self, last_log_lines: Sequence[str]) -> bool:
        """Return whether a node has exited *by design*, only to be started again.

        A Galera node does that if it has failed to join.  It is no crash.
        """
        log_tail = "\n".join(last_log_lines)
        patterns = self.guarded.system.logs.restarts_after
        return any(re.search(pattern, log_tail) for pattern in patterns)

    def require_no_early_death(self) -> None:
        """Raise ``ProcessFailed`` if a node has died, or given up starting, before the run."""
        if self._early_failure is not None:
            raise self._early_failure

    def _start_error(self, node: str, problem: str, lines: tuple[str, ...]) -> ProcessFailed:
        """Return the error for a node that did not start; ``lines`` is its latest output."""
        if any("already in use" in line for line in lines):
            problem += " (a node must listen on node.port(), and set SO_REUSEADDR)"
        if advice := self.describe_write_to_image(NodeId(node)):
            problem += f" ({advice})"
        return ProcessFailed(problem + self._log_hint(node), lines)

    def _log_hint(self, node: str) -> str:
        log = self[node].directory.resolve() / LOG_FILE
        return f"; see {log}" if log.exists() else ""


def _is_pending(task: asyncio.Task[None] | None) -> bool:
    return task is not None and not task.done()


async def _cancel_start(member: _Member) -> None:
    tasks = [task for task in (member.start_task, member.ready_task) if task is not None]
    member.start_task = member.ready_task = None
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)


def _report_error(start: asyncio.Task[None]) -> None:
    """Let the error of a start that nobody waits for end the run, unless the journal has it.

    ``result`` raises the error into the event loop's handler.  ``_fail_start`` has already reported
    a ``ProcessFailed``.
    """
    if not start.cancelled():
        with suppress(ProcessFailed):
            start.result()


def _chown_files(node: Node, user: str) -> None:
    """Make ``user`` the owner of the node's directories and trace.

    Raises:
        BadInput: There is no such user, or the user cannot access a directory above it.
    """
    try:
        account = pwd.getpwnam(user)
        for path in (node.directory, node.shared_directory, node.trace):
            shutil.chown(path, account.pw_uid, account.pw_gid)
        with fs_credentials(account.pw_uid, account.pw_gid):
            list(node.directory.iterdir())
    except KeyError:
        raise BadOption("--system", f"System.user is {user!r}, but there is no such user") from None
    except PermissionError as error:
        raise BadOption(
            "--store",
            f"the user {user!r}, who runs the nodes, cannot access {node.directory.resolve()};"
            " choose a directory that every user can access, such as /tmp/runs",
        ) from error


def record_restart(node: Node) -> None:
    """Mark the end of the last incarnation, if it wrote events.  Raises EnvironmentFailure."""
    with wrap_os_errors(node.trace):
        if node.trace.exists() and node.trace.stat().st_size:
            with node.trace.open("ab") as file:
                file.write(RESTART_MARKER)


def _read_only_errors(lines: Sequence[str]) -> frozenset[str]:
    return frozenset(map(normalize_line, filter(_EROFS.search, lines)))


def _require_launched(node: str, lines: Sequence[str]) -> None:
    """Raise ``ProcessControlError`` if a node's last log lines blame its exit on our launcher."""
    for line in lines:
        if launcher.FAILURE_PREFIX in line:
            details = (other for other in lines if other.startswith("bwrap: "))
            reason = "; ".join((line.partition(launcher.FAILURE_PREFIX)[2], *details))
            raise ProcessControlError(f"cannot run {node}:{reason}")


async def _hangs_up(node: Node) -> bool:
    """Return whether the port of ``node`` closes a new connection at once, without any data.

    Docker's published ports and SSH tunnels do that: they still accept when their node is dead.
    """
    try:
        async with asyncio.timeout(HANG_UP_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(node.host, node.port())
            with closing(writer):
                return not await reader.read(1)
    except OSError as error:  # A timeout is one, too.
        return isinstance(error, ConnectionError)
