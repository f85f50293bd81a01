"""Make the system calls of Linux that Python lacks.

Python offers a call only if the headers that it was built with know it.  conda-forge builds with
old headers, so its ``os`` has no ``pidfd_open``, whatever the kernel has.
"""

from __future__ import annotations

import ctypes
import os
import time
from typing import Final

# Calls that were added since Linux 5.1 have the same number on every common architecture.
_PIDFD_OPEN: Final = 434
_PIDFD_GETFD: Final = 438
_TGKILL: Final = {"x86_64": 234, "aarch64": 131}
_CLOCK_GETTIME: Final = 228
_MACHINE: Final = os.uname().machine
_LIBC: Final = ctypes.CDLL(None, use_errno=True)

TRUE_TIME_MAGIC: Final = 0x48534159
"""As a third argument, which Linux ignores, it lets ``clock_gettime`` past the supervisor."""

SIGNAL_EXIT_BASE: Final = 128
"""A shell, or bubblewrap, exits with this plus the signal that has killed its child."""

# The kinds of namespaces, for ``unshare``.
CLONE_NEWNS, CLONE_NEWUTS, CLONE_NEWIPC = 0x20000, 0x4000000, 0x8000000
CLONE_NEWUSER, CLONE_NEWPID, CLONE_NEWNET = 0x10000000, 0x20000000, 0x40000000
# The flags of ``mount``.
MS_BIND: Final = 0x1000
MS_NOSUID_NODEV_NOEXEC: Final = 0xE
"""No devices, no programs and no set-user-ID: a machine may allow a new /proc only like this."""
MS_REC_PRIVATE: Final = 0x44000
"""Later mounts at or below the target are not passed on to other namespaces."""


def pidfd_open(pid: int) -> int:
    """Return a descriptor that becomes readable when the process ``pid`` ends.

    Raises:
        OSError: There is no such process (``ProcessLookupError``), or Linux is older than 5.3.
    """
    return call_libc("syscall", _PIDFD_OPEN, pid, 0)


def pidfd_getfd(pidfd: int, descriptor: int) -> int:
    """Return a duplicate of another process's ``descriptor``; raise ``OSError`` on failure."""
    return call_libc("syscall", _PIDFD_GETFD, pidfd, descriptor, 0)


def tgkill(pid: int, thread: int, signum: int) -> None:
    """Send a signal to one thread, on x86-64 and arm64; raise ``OSError`` if it has ended."""
    if (call := _TGKILL.get(_MACHINE)) is not None:
        call_libc("syscall", call, pid, thread, signum)


def true_monotonic_ns() -> int:
    """Return the machine's monotonic time, even in a node whose clocks a fault has made wrong."""
    if _MACHINE != "x86_64":  # Only there can clocks be made wrong.
        return time.monotonic_ns()  # noqa: TID251  This is the true clock.
    timespec = (ctypes.c_long * 2)()
    _LIBC.syscall(_CLOCK_GETTIME, time.CLOCK_MONOTONIC, timespec, TRUE_TIME_MAGIC)
    return int(timespec[0] * 10**9 + timespec[1])


def unshare(namespaces: int) -> None:
    """Move this thread into new namespaces of these kinds; raise ``OSError`` on failure."""
    call_libc("unshare", namespaces)


def setns(namespace: int) -> None:
    """Move this thread into the namespace of a descriptor; raise ``OSError`` on failure."""
    call_libc("setns", namespace, 0)


def mount(source: str, target: str, fstype: str = "", flags: int = 0) -> None:
    """Mount a file system, as mount(2) does; raise ``OSError`` on failure."""
    call_libc("mount", *map(os.fsencode, (source, target, fstype)), flags, 0)


def call_libc(function: str, *arguments: int | bytes) -> int:
    """Call a function of the C library; raise ``OSError`` if it returns a negative number."""
    c_arguments = (
        ctypes.c_long(argument) if isinstance(argument, int) else argument for argument in arguments
    )
    result: int = _LIBC[function](*c_arguments)
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
