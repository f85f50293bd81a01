"""Run a program with pipes on stdin and stdout, and leave nothing of it running."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from hearsay.system_under_test.processes import tree
from hearsay.system_under_test.processes.guard import guarded
from hearsay.system_under_test.processes.linux import pidfd_open


class PipedProcess:
    """A running program.  All that it starts is killed when it, the event loop or Hearsay ends."""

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
        """Start the program, and append its stderr to ``log``; raise ``OSError`` on failure.

        ``on_end`` is called in another thread, when nothing of the program is left.
        """
        program = cwd / argv[0] if "/" in argv[0] else argv[0]
        if shutil.which(program, path=env.get("PATH")) is None:  # The guard could only exit.
            code = errno.EACCES if (cwd / argv[0]).exists() else errno.ENOENT
            raise OSError(code, os.strerror(code), argv[0])
        pipe = subprocess.PIPE
        with log.open("ab") as stderr, ExitStack() as cleanup:
            self._program = subprocess.Popen(  # noqa: S603  The command is the user's own.
                guarded(argv),
                env=env,
                cwd=cwd,
                stdin=pipe,
                stdout=pipe,
                stderr=stderr,
                start_new_session=True,
            )
            cleanup.callback(on_end)
            # Until it is reaped, no other process can get its ID and our signals.
            cleanup.callback(self._program.wait)
            cleanup.callback(self._program.kill)
            self._pidfd = pidfd_open(self._program.pid)
            cleanup.callback(os.close, self._pidfd)
            cleanup.callback(tree.kill, self._program.pid)
            self._cleanup = cleanup.pop_all()
        self.stdout: Final = asyncio.StreamReader(line_bytes_max)
        self._is_ending = asyncio.Event()
        self._task = asyncio.create_task(self._serve())

    def write(self, data: bytes) -> None:
        """Send ``data`` without blocking.  Something must have been read from ``stdout`` before."""
        self._stdin.write(data)

    def begin_kill(self) -> None:
        """Kill what still runs, without waiting for that; ``stdout`` then ends."""
        self._is_ending.set()

    async def kill(self) -> int:
        """Kill what still runs; return the program's exit status, negative for a signal."""
        self.begin_kill()
        await asyncio.shield(self._task)
        return self._program.returncode

    async def _serve(self) -> None:
        loop = asyncio.get_running_loop()
        with ExitStack() as pipes:
            try:
                self._stdin, _ = await loop.connect_write_pipe(
                    asyncio.Protocol, self._program.stdin
                )
                pipes.callback(self._stdin.close)
                stdout, _ = await loop.connect_read_pipe(
                    lambda: asyncio.StreamReaderProtocol(self.stdout), self._program.stdout
                )
                pipes.callback(stdout.close)
                loop.add_reader(self._pidfd, self._is_ending.set)
                await self._is_ending.wait()
            finally:
                loop.remove_reader(self._pidfd)
                await asyncio.shield(loop.run_in_executor(None, self._cleanup.close))
