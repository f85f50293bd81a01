"""Find out whether this machine allows a supervisor, by supervising a small program."""

from __future__ import annotations

import errno
import os
import re
import signal
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Final

from hearsay.base.errors import TrialCrashed
from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.supervisor import Supervisor
from hearsay.nemesis.supervisor.system_call import SystemCall
from hearsay.system_under_test.programs.processes.child import describe_exit
from hearsay.system_under_test.programs.processes.syscalls import ARCHITECTURES, native_architecture

_TRIAL_TIMEOUT_S: Final = 30.0
_TRIAL_PROGRAM: Final = """
import os, sys
sys.path.insert(0, sys.argv[1])
from hearsay.system_under_test.programs.processes.seccomp import install_filter
install_filter(int(sys.argv[2]), bytes.fromhex(sys.argv[3]))
try:
    os.truncate("/", 0)
except IsADirectoryError:
    pass
"""
_CONTROL_PROGRAM: Final = """
import ctypes, struct, sys
libc, long = ctypes.CDLL(None, use_errno=True), ctypes.c_long
allow_all = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0x7FFF0000))
program = struct.pack("HP", 1, ctypes.addressof(allow_all))
set_no_new_privs, set_mode_filter, new_listener = 38, 1, 8
libc.prctl(*map(long, (set_no_new_privs, 1, 0, 0, 0)))
if libc.syscall(*map(long, (int(sys.argv[1]), set_mode_filter, new_listener)), program) < 0:
    print(ctypes.get_errno())
"""
"""Installs the simplest filter without our code, and prints the error if the kernel refuses."""
_NEWER_KERNEL: Final = "it needs Linux 5.5 or later, with CONFIG_SECCOMP_FILTER"
_SANDBOX_REMEDY: Final = (
    "a sandbox forbids seccomp; leave it, or use docker run --security-opt seccomp=unconfined"
)
_REMEDIES: Final = {
    errno.EBUSY: (
        "another program already intercepts Hearsay's system calls; on WSL2, set"
        " networkingMode=NAT in .wslconfig"
    ),
    errno.EPERM: _SANDBOX_REMEDY,
    errno.EACCES: _SANDBOX_REMEDY,
}


class _TrialHandler:
    """A handler that reads the caller's memory, as the handlers of faults do."""

    traps = (Trap("truncate"),)
    denial: PermissionError | None = None

    def handle(self, call: SystemCall) -> None:
        try:
            _ = call.paths
        except PermissionError as error:
            self.denial = error


@cache
def unsupported_reason() -> str | None:
    """Return why system calls cannot be supervised here, with the remedy; ``None`` if they can.

    Raises:
        TrialCrashed: The trial failed for a reason that is not the machine's.
    """
    machine = os.uname()
    reason: str | None
    if machine.sysname != "Linux" or machine.machine not in ARCHITECTURES:
        reason = "it needs Linux on x86-64 or arm64; use a virtual machine"
    else:
        try:
            reason = _run_trial()
        except TrialCrashed:
            if (reason := _refusal()) is None:
                raise
    return f"this machine allows no supervisor of system calls: {reason}" if reason else None


def _run_trial() -> str | None:
    """Supervise one call of a new process; return why its memory cannot be read, or ``None``."""
    failures: list[Exception] = []
    handler = _TrialHandler()
    supervisor = Supervisor("a trial", [handler], failures.append)
    root = Path(__file__).parents[3]
    arguments = (str(root), str(supervisor.channel), supervisor.filter.hex())
    try:
        result = subprocess.run(  # noqa: S603
            (sys.executable, "-P", "-c", _TRIAL_PROGRAM, *arguments),
            pass_fds=[supervisor.channel],
            capture_output=True,
            text=True,
            timeout=_TRIAL_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise TrialCrashed("a trapped call of the supervisor's trial did not return") from error
    finally:
        supervisor.close()

    if failures:
        raise TrialCrashed(f"the supervisor failed in its trial: {failures[0]!r}") from failures[0]
    if result.returncode:
        last_line = "".join(result.stderr.splitlines()[-1:]) or describe_exit(result.returncode)
        crash = TrialCrashed(f"the supervisor's trial failed: {last_line}")
        crash.add_note(result.stderr)
        raise crash
    if handler.denial:
        remedy = "let processes read their children's memory: sysctl kernel.yama.ptrace_scope=1"
        return f"{handler.denial}; {remedy}"
    return None


def _refusal() -> str | None:
    """Return why this machine would fail a trial even if our code is right; else ``None``."""
    seccomp = str(native_architecture().numbers["seccomp"])
    command = (sys.executable, "-I", "-S", "-c", _CONTROL_PROGRAM, seccomp)
    result = subprocess.run(command, capture_output=True, check=False)  # noqa: S603
    if result.returncode == -signal.SIGSYS:
        return _SANDBOX_REMEDY
    if number := int(result.stdout or 0):
        return f"{os.strerror(number)}: {_REMEDIES.get(number, _NEWER_KERNEL)}"
    # Some older kernels accept the filter, but cannot let a trapped call go on.
    version = [int(part) for part in re.findall(r"\d+", os.uname().release)[:2]]
    return _NEWER_KERNEL if version < [5, 5] else None
