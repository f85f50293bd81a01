"""Helpers for Hearsay's child processes: die with the parent, and report readiness.

Every start of a node waits for this module's imports, so it does without asyncio and msgspec.
"""

from __future__ import annotations

import ctypes
import json
import os
import select
import signal
import sys
import threading
import warnings
from typing import Final

from hearsay.system_under_test.programs.processes.errors import ChildExitCode, LiveError

_PR_SET_PDEATHSIG: Final = 1
_PR_SET_CHILD_SUBREAPER: Final = 36
_WATCH_INTERVAL_S: Final = 0.2

LOG_PREFIX: Final = "hearsay:"
"""Marks the lines that Hearsay itself writes into the log of a node."""


PARENT_HELP: Final = "process ID of the parent; end when the parent ends"
"""Help text for the option ``--parent``, which is passed to ``die_with_parent``."""


def die_with_parent(parent: int, signum: int = signal.SIGKILL) -> None:
    """Ask the kernel to kill this process when process ``parent``, which started it, ends.

    By default the signal is SIGKILL, which also ends a stopped process. The kernel sends it when
    the *thread* that started us ends, so the parent must start us from a long-lived thread. Only
    Linux offers this; elsewhere a thread watches the parent.

    Raises:
        LiveError: The ``prctl`` call failed, or ``parent`` has already ended.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    if not hasattr(libc, "prctl"):
        threading.Thread(target=_watch_parent, args=(parent,), daemon=True).start()
    elif libc.prctl(_PR_SET_PDEATHSIG, int(signum)) != 0:
        raise LiveError(f"cannot set the parent-death signal: {os.strerror(ctypes.get_errno())}")
    if os.getppid() != parent:
        raise LiveError(f"process {parent} is not the parent, or has already ended")


def _watch_parent(parent: int) -> None:
    while os.getppid() == parent:
        select.select([], [], [], _WATCH_INTERVAL_S)
    os.kill(os.getpid(), signal.SIGKILL)


def become_subreaper() -> None:
    """Make this process a subreaper, so that its orphaned descendants become its children.

    Daemons that it starts can then still be found, paused and killed with it. The setting survives
    ``exec``.
    """
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1)


def notify_ready(**fields: object) -> None:
    """Notify the parent that this process is ready, and send it ``fields``."""
    notify_parent(ready=True, **fields)


def notify_parent(**fields: object) -> None:
    """Send ``fields`` to the parent, by printing them as a JSON line."""
    sys.stdout.write(json.dumps(fields, separators=(",", ":")) + "\n")
    sys.stdout.flush()


def fail(error: Exception, code: ChildExitCode) -> ChildExitCode:
    """Print the error that ends this process on stderr; return ``code``."""
    sys.stderr.write(f"{error}\n")
    return code


def allow_fork_with_threads() -> None:
    """Switch off Python's warning of a fork in a process with threads; call this before a fork.

    Where warnings are errors, as they often are under pytest, the fork would raise although the
    child has started.  The filter stays: ``catch_warnings`` fails if two threads fork at once.
    """
    warnings.filterwarnings("ignore", r"This process .* is multi-threaded", DeprecationWarning)
