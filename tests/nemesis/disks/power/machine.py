"""Run small programs in a directory whose power can be cut."""

from __future__ import annotations

import os
import random
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hearsay import Files
from hearsay.nemesis.conditions import FailingSync, Tearing
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.disks.power.power_supply import PowerSupply
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.handler import Decision, Handler, SyscallResult
from hearsay.nemesis.supervisor.supervisor import Supervisor
from hearsay.nemesis.supervisor.system_call import SystemCall
from tests.processes import ROOT, TIMEOUT_S
from tests.skips import require_supervisor

# Not ``preexec_fn``: that runs gRPC's fork handlers, which abort if another test has used gRPC.
_LAUNCHER = """
import os, sys
sys.path.insert(0, sys.argv[1])
from hearsay.system_under_test.programs.processes.seccomp import install_filter
install_filter(int(sys.argv[2]), bytes.fromhex(sys.argv[3]))
os.execvp(sys.argv[4], sys.argv[4:])
"""

PWRITEV2 = """
RWF_DSYNC = 2
def pwritev2(f, data, offset, flags):
    import ctypes as c
    vector = (c.c_void_p * 2)(c.cast(data, c.c_void_p), len(data))
    return c.CDLL(None).pwritev2(f, vector, 1, c.c_long(offset), flags)
"""
"""Code for a test program: ``os.pwritev`` takes no flags if Python was built with old headers."""

_PRELUDE = f"""{PWRITEV2}
import os
from os import *
def new(name, data=b'', flags=0, mode=0o644):
    f = open(name, O_RDWR | O_CREAT | flags, mode)
    write(f, data)
    return f
def synced(name, data, mode=0o644):
    f = new(name, data, mode=mode)
    fsync(f)
    return f
def sync_name(name):
    fsync(open(name, O_RDONLY))
def queue(operation, f, data=b'', flags=0):
    import ctypes as c, struct
    context, libc_, data = c.c_long(), libc(), c.create_string_buffer(data, len(data))
    assert libc_.syscall(206, 1, c.byref(context)) == 0
    where = c.addressof(data) if len(data) else 0
    request = c.c_char_p(struct.pack('=12xIH2xIQQ24x', flags, operation, f, where, len(data)))
    assert libc_.syscall(209, context, 1, c.byref(request)) == 1
    assert libc_.syscall(208, context, 1, 1, c.create_string_buffer(32), None) == 1
def libc():
    import ctypes
    return ctypes.CDLL(None, use_errno=True)
"""


class Answering:
    """Answers some calls in place of the kernel."""

    def __init__(self, answer: SyscallResult, *names: str) -> None:
        self.traps, self._answer = tuple(map(Trap, names)), answer

    def handle(self, call: SystemCall) -> Decision:
        del call
        return self._answer


class Machine:
    def __init__(
        self, directory: Path, supply: PowerSupply, disk: FaultyDisk, supervisor: Supervisor
    ) -> None:
        self.directory, self.supply, self.disk, self.supervisor = (
            directory,
            supply,
            disk,
            supervisor,
        )

    @property
    def holds_a_call(self) -> bool:
        return bool(self.supervisor._held)

    @contextmanager
    def running(self, *command: str) -> Iterator[subprocess.Popen[bytes]]:
        """Begin one life of the node; kill it at the end."""
        require_supervisor()
        self.supply.on_start()
        channel = self.supervisor.channel
        submission = (str(ROOT), str(channel), self.supervisor.filter.hex())
        process = subprocess.Popen(
            (sys.executable, "-B", "-c", _LAUNCHER, *submission, *command),
            cwd=self.directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=[channel],
        )
        with process:
            try:
                yield process
            finally:
                process.kill()
        self.supply.on_stop()

    def execute(self, *command: str) -> None:
        with self.running(*command) as process:
            assert process.wait(TIMEOUT_S) == 0

    def run(self, program: str) -> None:
        self.execute(*python(program))

    def cut(self, torn: Tearing = False, seed: int = 1) -> Evidence:
        return self.supply.cut(torn, random.Random(seed))

    def files(self) -> dict[str, bytes]:
        paths = (path for path in self.directory.rglob("*") if path.is_file())
        return {os.path.relpath(path, self.directory): path.read_bytes() for path in paths}


def python(program: str) -> tuple[str, ...]:
    return sys.executable, "-ISBc", _PRELUDE + program


@contextmanager
def machine_in(parent: Path, *before: Handler, **settings: Any) -> Iterator[Machine]:
    """Yield the node n0 with these ``settings`` of ``Files``; it has a file "old" already."""
    directory = parent / "n0"
    directory.mkdir()
    (directory / "old").write_bytes(b"old")
    failures: list[Exception] = []
    supply = PowerSupply(directory, Files(**settings), syncs_fail=True)
    disk = FaultyDisk(directory, [FailingSync()], supply.fail_sync)
    lazy = Answering(
        SyscallResult(), "sync", "syncfs"
    )  # The kernel would write out all of our cache.
    supervisor = Supervisor("n0", (*before, disk, supply, lazy), failures.append)
    try:
        yield Machine(directory, supply, disk, supervisor)
    finally:
        supervisor.close()
        supply.close()
    assert not failures, failures
