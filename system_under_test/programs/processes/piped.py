"""Run a program, perhaps with pipes on stdin and stdout, and leave nothing of it running."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Final, TypeAlias

from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.guard import guarded
from hearsay.system_under_test.programs.processes.linux import pidfd_open

Stream: TypeAlias = IO[bytes] | int


class GuardedProcess:
    """A running program.  All that it starts is killed when it, the event loop or Hearsay ends."""

    def __init__(
        self,
        argv: Sequence[str],
        *,
        env: Mapping[str, str],
        cwd: Path,
        streams: tuple[Stream, Stream, Stream],
        on_end: Callable[[], None] = lambda: None,
    ) -> None:
        """Start the program with this stdin, stdout and stderr; raise ``OSError`` on failure.

        ``on_end`` is called in another thread, when nothing of the program is left.
        """
        program = cwd / argv[0] if "/" in argv[0] else argv[0]
        if shutil.which(program, path=env.get("PATH")) is None:  # The guard could only exit.
            code = errno.EACCES if (cwd / argv[0]).exists() else errno.ENOENT
            raise OSError(code, os.strerror(code), argv[0])
        stdin, stdout, stderr = streams
        with ExitStack() as cleanup:
            self._guard = subprocess.Popen(  # noqa: S603  The command is the user's own.
                guarded(argv),
                env=env,
                cwd=cwd,
                stdin=stdin,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
            )

            # These run from last to first, when ``_serve`` ends.  The guard is reaped late, because
            # until then no other process can get its ID, and with it our signals.
            cleanup.callback(on_end)
            cleanup.callback(self._guard.wait)
            cleanup.callback(self._guard.kill)
            self._pidfd = pidfd_open(self._guard.pid)
            cleanup.callback(os.close, self._pidfd)
            cleanup.callback(self._kill_tree)
            self._cleanup = cleanup.pop_all()
        self.pid = self._guard.pid
        self._is_ending = asyncio.Event()
        self._task = asyncio.create_task(self._serve())

    def begin_kill(self) -> None:
        """Kill what still runs, without waiting for that."""
        self._is_ending.set()

    async def kill(self) -> int:
        """Kill what still runs, and return what ``wait`` does."""
        self.begin_kill()
        return await self.wait()

    async def wait(self) -> int:
        """Wait until the program is gone; return its exit status, negative for a signal."""
        await asyncio.shield(self._task)
        return self._guard.returncode

    def _kill_tree(self) -> None:
        # A guard that has ended has left nothing behind, and a scan of all processes is slow.
        if os.waitid(os.P_PID, self._guard.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
            tree.kill(self._guard.pid)

    async def _serve(self) -> None:
        loop = asyncio.get_running_loop()
        with ExitStack() as pipes:
            try:
                await self._open_pipes(pipes)
                loop.add_reader(self._pidfd, self._is_ending.set)
                await self._is_ending.wait()
            finally:
                loop.remove_reader(self._pidfd)
                await asyncio.shield(loop.run_in_executor(None, self._cleanup.close))

    async def _open_pipes(self, pipes: ExitStack) -> None:
        """Connect the program's pipes, if it has any, and let ``pipes`` close them."""


class PipedProcess(GuardedProcess):
    """A running program with pipes on stdin and stdout; ``stdout`` ends when it is killed."""

    def __init__(
        self,
        argv: Sequence[str],
        *,
        env: Mapping[str, str],
        cwd: Path,
        log: Path,
        line_bytes_max: int,
        on_end: Callable[[], None],
    ) -> None:
        """Start the program as ``GuardedProcess`` does, and append its stderr to ``log``."""
        with log.open("ab") as stderr:
            streams = subprocess.PIPE, subprocess.PIPE, stderr
            super().__init__(argv, env=env, cwd=cwd, streams=streams, on_end=on_end)
        self.stdout: Final = asyncio.StreamReader(line_bytes_max)

    def write(self, data: bytes) -> None:
        """Send ``data`` without blocking.

        The pipes are connected in the background, so read something from ``stdout`` first.
        """
        self._stdin.write(data)

    async def _open_pipes(self, pipes: ExitStack) -> None:
        loop = asyncio.get_running_loop()
        self._stdin, _ = await loop.connect_write_pipe(asyncio.Protocol, self._guard.stdin)
        pipes.callback(self._stdin.close)
        stdout, _ = await loop.connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(self.stdout), self._guard.stdout
        )
        pipes.callback(stdout.close)
