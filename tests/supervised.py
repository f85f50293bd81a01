"""Run a Python interpreter under a supervisor, and let it evaluate expressions."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from hearsay.nemesis.supervisor.handler import Handler
from hearsay.nemesis.supervisor.supervisor import Supervisor
from tests.processes import ROOT
from tests.skips import require_supervisor

_PROGRAM = """
import ctypes, errno, mmap, os, subprocess, sys, threading
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1])
from hearsay.system_under_test.programs.processes import seccomp
exec(sys.argv[4])
seccomp.install_filter(int(sys.argv[2]), bytes.fromhex(sys.argv[3]))
for line in sys.stdin:
    try:
        exec(line)
        print("ok", flush=True)
    except OSError as error:
        print(errno.errorcode[error.errno], flush=True)
"""


@dataclass(frozen=True, slots=True)
class Supervised:
    """A supervised interpreter; ``failures`` gets what goes wrong in its supervisor."""

    process: subprocess.Popen[str]
    supervisor: Supervisor
    failures: list[Exception]

    def begin(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def outcome(self) -> str:
        """Return how the next line ended: "ok", an errno's name, or "" if the process died."""
        assert self.process.stdout is not None
        return self.process.stdout.readline().strip()

    def do(self, line: str) -> str:
        self.begin(line)
        return self.outcome()


@contextmanager
def supervised(directory: Path, *handlers: Handler, before: str = "") -> Iterator[Supervised]:
    """Start the interpreter in ``directory``; it executes ``before`` while it is still free."""
    require_supervisor()
    failures: list[Exception] = []
    with closing(Supervisor("n0", handlers, failures.append)) as supervisor:
        arguments = (str(ROOT), str(supervisor.channel), supervisor.filter.hex(), before)
        with subprocess.Popen(
            (sys.executable, "-c", _PROGRAM, *arguments),
            cwd=directory,
            pass_fds=[supervisor.channel],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                yield Supervised(process, supervisor, failures)
            finally:
                process.kill()
