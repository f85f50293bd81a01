"""Find out whether this machine allows a supervisor, by supervising a small program."""

from __future__ import annotations

import errno
import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Final

from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.call import SystemCall
from hearsay.nemesis.supervisor.supervisor import Supervisor
from hearsay.system_under_test.processes.syscalls import ARCHITECTURES

_TRIAL_MAX_S: Final = 30.0
_PROGRAM: Final = """
import os, sys
sys.path.insert(0, sys.argv[1])
from hearsay.system_under_test.processes.hand_over import submit
try:
    submit(int(sys.argv[2]), bytes.fromhex(sys.argv[3]))
    os.truncate("/", 0)
except IsADirectoryError:
    pass
except OSError as error:
    sys.exit(error.errno)
"""
_NEWER_KERNEL: Final = "it needs Linux 5.5 or later, with CONFIG_SECCOMP_FILTER"
_NO_SANDBOX: Final = (
    "a sandbox forbids seccomp; leave it, or use docker run --security-opt seccomp=unconfined"
)
_REMEDIES: Final = {
    errno.EBUSY: "another supervisor watches Hearsay itself; on WSL2, set networkingMode=NAT in"
    " .wslconfig",
    errno.EPERM: _NO_SANDBOX,
    errno.EACCES: _NO_SANDBOX,
}


class _Reader:
    """A handler that reads the caller's memory, as the handlers of faults do."""

    traps = (Trap("truncate"),)

    def handle(self, call: SystemCall) -> None:
        _ = call.paths


@cache
def obstacle() -> str | None:
    """Return why system calls cannot be supervised here, with the remedy; ``None`` if they can."""
    why = _try()
    return why and f"this machine allows no supervisor of system calls: {why}"


def _try() -> str | None:
    machine = os.uname()
    if machine.sysname != "Linux" or machine.machine not in ARCHITECTURES:
        return "it needs Linux on x86-64 or arm64; use a virtual machine"
    failures: list[Exception] = []
    supervisor = Supervisor("a trial", [_Reader()], failures.append)
    root = Path(__file__).parents[3]
    arguments = (str(root), str(supervisor.channel), supervisor.filter.hex())
    try:
        done = subprocess.run(  # noqa: S603
            (sys.executable, "-P", "-c", _PROGRAM, *arguments),
            pass_fds=[supervisor.channel],
            capture_output=True,
            text=True,
            timeout=_TRIAL_MAX_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return f"a trapped call did not return; {_NEWER_KERNEL}"
    finally:
        supervisor.close()
    if done.stderr and done.returncode:
        return f"the trial failed: {done.stderr.splitlines()[-1]}"
    if done.returncode < 0:
        return _NO_SANDBOX
    if done.returncode:
        return f"{os.strerror(done.returncode)}: {_REMEDIES.get(done.returncode, _NEWER_KERNEL)}"
    if failures:
        remedy = "let processes read their children's memory: sysctl kernel.yama.ptrace_scope=1"
        return f"{failures[0]}; {remedy}"
    return None
