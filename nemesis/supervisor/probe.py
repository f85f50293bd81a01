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
from hearsay.nemesis.supervisor.supervisor import Supervisor
from hearsay.nemesis.supervisor.system_call import SystemCall
from hearsay.system_under_test.processes.syscalls import ARCHITECTURES

_PROBE_TIMEOUT_S: Final = 30.0
_PROBE_PROGRAM: Final = """
import os, sys
sys.path.insert(0, sys.argv[1])
from hearsay.system_under_test.processes.seccomp import install_filter
try:
    install_filter(int(sys.argv[2]), bytes.fromhex(sys.argv[3]))
    os.truncate("/", 0)
except IsADirectoryError:
    pass
except OSError as error:
    sys.exit(error.errno)
"""
_NEWER_KERNEL: Final = "it needs Linux 5.5 or later, with CONFIG_SECCOMP_FILTER"
_SANDBOX_REMEDY: Final = (
    "a sandbox forbids seccomp; leave it, or use docker run --security-opt seccomp=unconfined"
)
_REMEDIES: Final = {
    errno.EBUSY: "another supervisor watches Hearsay itself; on WSL2, set networkingMode=NAT in"
    " .wslconfig",
    errno.EPERM: _SANDBOX_REMEDY,
    errno.EACCES: _SANDBOX_REMEDY,
}


class _ProbeHandler:
    """A handler that reads the caller's memory, as the handlers of faults do."""

    traps = (Trap("truncate"),)

    def handle(self, call: SystemCall) -> None:
        _ = call.paths


@cache
def unsupported_reason() -> str | None:
    """Return why system calls cannot be supervised here, with the remedy; ``None`` if they can."""
    reason = _run_probe()
    return reason and f"this machine allows no supervisor of system calls: {reason}"


def _run_probe() -> str | None:
    machine = os.uname()
    if machine.sysname != "Linux" or machine.machine not in ARCHITECTURES:
        return "it needs Linux on x86-64 or arm64; use a virtual machine"
    failures: list[Exception] = []
    supervisor = Supervisor("a trial", [_ProbeHandler()], failures.append)
    root = Path(__file__).parents[3]
    arguments = (str(root), str(supervisor.channel), supervisor.filter.hex())
    try:
        result = subprocess.run(  # noqa: S603
            (sys.executable, "-P", "-c", _PROBE_PROGRAM, *arguments),
            pass_fds=[supervisor.channel],
            capture_output=True,
            text=True,
            timeout=_PROBE_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return f"a trapped call did not return; {_NEWER_KERNEL}"
    finally:
        supervisor.close()
    if result.stderr and result.returncode:
        return f"the trial failed: {result.stderr.splitlines()[-1]}"
    if result.returncode < 0:
        return _SANDBOX_REMEDY
    if result.returncode:
        return (
            f"{os.strerror(result.returncode)}: {_REMEDIES.get(result.returncode, _NEWER_KERNEL)}"
        )
    if failures:
        remedy = "let processes read their children's memory: sysctl kernel.yama.ptrace_scope=1"
        return f"{failures[0]}; {remedy}"
    return None
