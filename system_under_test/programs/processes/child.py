"""Run a child process that reports when it is ready and is killed when its parent ends."""

from __future__ import annotations

import asyncio
import os
import re
import signal
import sys
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec

from hearsay.base.tasks import spawn, wait_first
from hearsay.histories.cluster.log_lines import crash_frame, decode_log, fatal_line
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.errors import NotReady, ProcessFailed
from hearsay.system_under_test.programs.processes.linux import SIGNAL_EXIT_BASE
from hearsay.system_under_test.programs.processes.parent import LOG_PREFIX
from hearsay.system_under_test.programs.processes.ports import listening_ports

# How long a process may take, by default, to get ready and to end after SIGTERM; both are guesses.
START_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 5.0
CPU_FAULTS: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
"""The signals for a bad instruction or address.  With these, a program did not choose to end."""
_PANIC: Final = re.compile(r"^(panic|fatal error): |^thread '.*panicked at ")  # Go and Rust.
_LOG_LINES: Final = 10
_TRACE_LINES_MAX: Final = 5_000
"""This many of a log's last lines are searched for a stack trace; a guess."""


@dataclass(frozen=True, slots=True)
class UnexpectedExit:
    """A process that ended although nobody asked it to.

    ``status`` is its exit code, or the negative number of the signal that killed it. If
    ``ChildProcess.reject`` killed it, ``kill_reason`` says why.
    """

    name: str
    status: int
    last_log_lines: tuple[str, ...]
    kill_reason: str = ""

    @property
    def cause(self) -> str:
        return self.kill_reason or describe_exit(self.status)

    @property
    def exit_status(self) -> int | str | None:
        """Return the exit code or the signal's name; ``None`` if ``reject`` ended it."""
        return None if self.kill_reason else _code_or_signal(self.status)

    @property
    def is_crash(self) -> bool:
        """Return whether the process aborted, panicked, or was stopped by the processor.

        An exit code alone is no crash, because programs answer SIGTERM with all kinds of codes.
        """
        signum = -self.status if self.status < 0 else self.status - SIGNAL_EXIT_BASE
        has_panicked = self.status > 0 and any(map(_PANIC.search, self.last_log_lines))
        return signum in (signal.SIGABRT, *CPU_FAULTS) or has_panicked

    def __str__(self) -> str:
        return "\n  ".join((f"{self.name} {self.cause}", *self.last_log_lines))


def module_command(module: str) -> tuple[str, ...]:
    """Return a command that does what ``python -m module`` does, with this copy of Hearsay.

    It does without PYTHONPATH, which a user's program would inherit.
    """
    root = str(Path(__file__).parents[4])
    program = (
        f"import runpy, sys; sys.path.insert(0, {root!r}); "
        f"runpy.run_module({module!r}, run_name='__main__', alter_sys=True)"
    )
    return sys.executable, "-P", "-c", program


@dataclass(slots=True)
class _Incarnation:
    """One lifetime of a ``ChildProcess``, from its start to its exit."""

    process: asyncio.subprocess.Process
    signal_pid: int
    """The process that gets our signals: the one that we started, or its named child."""
    has_reported: asyncio.Event = field(default_factory=asyncio.Event)
    """Set at the first line of the process.  Before that it must get no SIGSTOP: it has not yet
    asked to die with us, and would stay frozen for ever if we died."""
    is_ready: bool = False
    expects_exit: bool = False
    kill_reason: str = ""
    stopped: tuple[tree.TreeProcess, ...] = ()
    """The paused processes: this one and its descendants."""
    was_paused_during_wait: bool = False
    """True if the process was paused during the present wait for its next line."""

    @property
    def is_running(self) -> bool:
        return self.process.returncode is None

    @property
    def has_named_child(self) -> bool:
        return self.signal_pid != self.process.pid


class ChildProcess:
    """A process that runs ``python -m module arguments --parent PID``, where PID is this process.

    It can be started again whenever it is not running. It runs in its own session, so that Ctrl-C
    in our terminal does not reach it. Its stderr is appended to ``log``. Its descendants are paused
    and killed with it. Start it from a long-lived thread, such as the main one: the kernel kills
    the process when that thread ends (see ``die_with_parent``).

    Before it is ready, it may name a child of its own in the field "pid" of a JSON line. That child
    then gets all signals in its place, and the process must end when that child does.
    """

    def __init__(
        self,
        name: str,
        module: str,
        arguments: Sequence[str],
        log: Path,
        on_death: Callable[[UnexpectedExit], None],
        *,
        on_start: Callable[[], None] = lambda: None,
        wait_until_ready: Callable[[], Coroutine[Any, Any, object]] | None = None,
    ) -> None:
        """Prepare the process without starting it.

        Args:
            on_start: Called whenever there is a new process, before that is ready.
            wait_until_ready: Returns when the child that the process has named is ready, even if
                it stays silent.
        """
        self.name: Final = name
        self._command = (*module_command(module), *arguments)
        self._log = log
        self._log_start_offset = 0
        """The size in bytes of the child's output file when the child was last started."""
        self._on_death = on_death
        self._on_start = on_start
        self._wait_until_ready = wait_until_ready
        self.start_timeout_s = START_TIMEOUT_S
        self._latest: _Incarnation | None = None
        """The incarnation that was started last; it may have ended."""
        self._exit_watcher: asyncio.Task[None] | None = None

    @property
    def paused(self) -> bool:
        latest = self._latest
        return latest is not None and latest.is_running and bool(latest.stopped)

    @property
    def running(self) -> bool:
        return self._latest is not None and self._latest.is_running

    @property
    def pid(self) -> int:
        """Return the process ID.

        Raises:
            ProcessFailed: The child is not running.
        """
        return self._require_running().signal_pid

    async def start(self, *extra_arguments: str, pass_fds: Sequence[int] = ()) -> dict[str, Any]:
        """Start the process; wait for the JSON line that says it is ready, and return its fields.

        ``extra_arguments`` are arguments, and ``pass_fds`` descriptors, for this start only. If the
        process is already running, do nothing and return an empty dictionary.

        Raises:
            ProcessFailed: It ended, or was not ready in time and was killed.
        """
        if self.running:
            return {}
        await self.wait()
        with self._log.open("ab") as log:
            self._log_start_offset = log.tell()
            process = await asyncio.create_subprocess_exec(
                *self._command,
                *extra_arguments,
                "--parent",
                str(os.getpid()),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=log,
                pass_fds=pass_fds,
                start_new_session=True,
                env={"GRPC_VERBOSITY": "ERROR", **os.environ},
            )

        self._latest = incarnation = _Incarnation(process, signal_pid=process.pid)
        self._exit_watcher = spawn(self._watch_exit(incarnation))

        try:
            self._on_start()
            message = await self._await_ready(incarnation)
        except BaseException:  # Also if cancelled.
            await self.kill()
            raise
        if not incarnation.is_running:
            raise self._error(incarnation.kill_reason or "exited right after it became ready")
        incarnation.is_ready = True
        return message

    async def forward_output(self, on_line: Callable[[str], None]) -> None:
        """Pass each line that the ready process prints on stdout to ``on_line``, until it ends."""
        assert self._latest is not None
        assert self._latest.process.stdout is not None
        async for line in self._latest.process.stdout:
            on_line(line.decode(errors="replace").rstrip())

    def expect_exit(self) -> None:
        """Expect the process to end by itself, so that its end is not reported as a death."""
        if self._latest is not None:
            self._latest.expects_exit = True

    def reject(self, reason: str) -> None:
        """Kill the process as if it had crashed; ``reason`` says why, after its name.

        For example, a Maelstrom node does not answer ``init`` in time.
        """
        if self._latest is not None:
            self._latest.kill_reason = reason
        if self.running:
            with suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)

    def append_to_log(self, text: str) -> None:
        """Add a line of our own to the process's log."""
        with suppress(OSError), self._log.open("a", encoding="utf-8") as log:
            log.write(f"{LOG_PREFIX} {text}\n")

    async def wait(self) -> None:
        """Wait until the process started last, if any, has exited and its exit has been handled."""
        if self._exit_watcher is not None:
            # A cancelled caller must not cancel the watch.
            await asyncio.shield(self._exit_watcher)

    async def kill(self) -> None:
        """Kill the process and its descendants (SIGKILL); return when all are dead.

        Do nothing if it is not running.

        Raises:
            ProcessControlError: One of them survives.
        """
        self.expect_exit()
        if self.running:
            incarnation = self._require_running()
            pid = incarnation.signal_pid
            if incarnation.has_reported.is_set():
                tree.stop_root(pid)
                await asyncio.to_thread(tree.kill, pid)
            else:  # It must get no SIGSTOP yet.
                await asyncio.to_thread(tree.kill_all, tree.list_tree(pid))
        await self.wait()

    async def terminate(self, timeout_s: float = STOP_TIMEOUT_S) -> int | None:
        """Ask the process to end (SIGTERM), and kill it if it does not; return its exit status.

        Return ``None`` if it was not running. The process may be paused. Children that it leaves
        behind are killed.
        """
        if not self.running:
            return None
        incarnation = self._require_running()
        processes = await asyncio.to_thread(tree.list_tree, incarnation.signal_pid)
        incarnation.expects_exit = True
        tree.send_signal(tree.behind_wrappers(processes), signal.SIGTERM)
        tree.send_signal(processes, signal.SIGCONT)
        incarnation.stopped = ()
        try:
            async with asyncio.timeout(timeout_s):
                await self.wait()
        except TimeoutError:
            await self.kill()
        await asyncio.to_thread(tree.kill_all, processes)
        return incarnation.process.returncode

    async def pause(self) -> None:
        """Stop the process and its descendants (SIGSTOP); return when none of them runs.

        Raises:
            ProcessFailed: The process is not running, or it or a descendant does not stop.
        """
        await wait_first(self._require_running().has_reported.wait(), self.wait())
        incarnation = self._require_running()  # It may have ended instead of reporting.
        pid = incarnation.signal_pid
        incarnation.was_paused_during_wait = True
        try:
            tree.stop_root(pid)
            incarnation.stopped = await asyncio.to_thread(tree.stop, pid)
        except BaseException:  # Also if cancelled: no process may stay stopped.
            tree.send_signal(tree.list_tree(pid), signal.SIGCONT)
            raise
        if not incarnation.stopped:
            raise ProcessFailed(f"{self.name} ended instead of pausing")

    def resume(self) -> None:
        """Let all paused processes run again (SIGCONT). Do nothing if none is paused.

        Raises:
            ProcessFailed: The child is not running.
        """
        incarnation = self._require_running()
        stopped = incarnation.stopped
        incarnation.stopped = ()
        tree.send_signal(stopped, signal.SIGCONT)

    def _require_running(self) -> _Incarnation:
        if self._latest is None or not self._latest.is_running:
            raise ProcessFailed(f"{self.name} is not running")
        return self._latest

    async def _await_ready(self, incarnation: _Incarnation) -> dict[str, Any]:
        """Read JSON lines until the process is ready, and return the fields of the last one."""
        while True:
            line = await self._read_line_in_time(incarnation)
            if line is None:  # The named child is ready without saying so.
                return {"ready": True}
            if line == b"":  # The process has closed its stdout.
                raise await self._await_early_exit(incarnation)

            message: dict[str, Any] = msgspec.json.decode(line, type=dict[str, Any])
            incarnation.has_reported.set()
            if "ready" in message:
                return message
            incarnation.signal_pid = message["pid"]

    async def _await_early_exit(self, incarnation: _Incarnation) -> ProcessFailed:
        status = await incarnation.process.wait()
        if incarnation.kill_reason:
            return self._error(incarnation.kill_reason)
        return self._error(describe_exit(status), _code_or_signal(status))

    async def _read_line_in_time(self, incarnation: _Incarnation) -> bytes | None:
        """Raise ``NotReady`` at the time limit; but after a pause, the whole time begins again."""
        while True:
            incarnation.was_paused_during_wait = self.paused
            try:
                async with asyncio.timeout(self.start_timeout_s):
                    return await self._read_line(incarnation)
            except TimeoutError as error:
                if not incarnation.was_paused_during_wait:
                    problem = f"{self.name} was not ready within {self.start_timeout_s:g} s"
                    failure = NotReady(problem, self.last_log_lines())
                    failure.ports = frozenset(listening_ports(incarnation.process.pid))
                    raise failure from error

    async def _read_line(self, incarnation: _Incarnation) -> bytes | None:
        """Return the next line of stdout; ``None`` if ``wait_until_ready`` returns before that."""
        stdout = incarnation.process.stdout
        assert stdout is not None
        if self._wait_until_ready is None or not incarnation.has_named_child:
            return await stdout.readline()
        first_result = await wait_first(stdout.readline(), self._wait_until_ready())
        return first_result if isinstance(first_result, bytes) else None

    async def _watch_exit(self, incarnation: _Incarnation) -> None:
        status = await incarnation.process.wait()
        # If it was not ready yet, ``start`` raises an error instead.
        if incarnation.is_ready and not incarnation.expects_exit:
            self._on_death(
                UnexpectedExit(self.name, status, self.last_log_lines(), incarnation.kill_reason)
            )

    def _error(self, problem: str, exit_status: int | str | None = None) -> ProcessFailed:
        return ProcessFailed(f"{self.name} {problem}", self.last_log_lines(), exit_status)

    def last_log_lines(self) -> tuple[str, ...]:
        """Return the end of what the process has written since its last start."""
        if not self._log.exists():
            return ()
        logged = self._log.read_bytes()[self._log_start_offset :]
        lines = decode_log(logged).splitlines()[-_TRACE_LINES_MAX:]
        older, last = lines[:-_LOG_LINES], lines[-_LOG_LINES:]

        # A long stack trace must not push out the lines that say what went wrong, and where.
        kept = []
        fatal = fatal_line(lines)
        if fatal and fatal not in "\n".join(last):
            kept.append(fatal)
        frame = crash_frame(lines)
        if frame is not None and frame.line in older:
            is_shown = crash_frame([*kept, *last]) == frame
            if not is_shown:
                kept.append(frame.line)
        return (*kept, *last)


def describe_exit(status: int) -> str:
    """Describe an exit status in words; as in ``subprocess``, a negative status is a signal."""
    if status >= 0:
        return f"ended with exit code {status}"
    return f"was killed by {_code_or_signal(status)}"


def _code_or_signal(status: int) -> int | str:
    if status >= 0:
        return status
    try:
        return signal.Signals(-status).name
    except ValueError:  # Most real-time signals have no name.
        return f"signal {-status}"
