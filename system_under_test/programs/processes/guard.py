"""Run a program, and kill all that is left of it when it or Hearsay ends.

    python -I -S guard.py PARENT [UID GID GROUP...] -- PROGRAM ARGUMENT...

The guard adopts orphans, so no descendant of the program can get away.  It ends as the program did.
A system may run a program for every poll, so this file imports neither Hearsay nor anything slow:
it starts four times as fast as the nodes' launcher.
"""

from __future__ import annotations

import ctypes
import os
import resource
import select
import signal
import sys
from contextlib import suppress

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import NoReturn

_PR_SET_CHILD_SUBREAPER = 36
_PIDFD_OPEN = 434
_CANNOT_EXECUTE = 127


def guarded(argv: Iterable[object], account: Iterable[int] = ()) -> list[str]:
    """Return the command that runs ``argv`` for this process; ``account`` is UID, GID and groups.

    Start it in a session of its own, so that no signal to our process group hits the guard.
    """
    return list(
        map(str, (sys.executable, "-I", "-S", __file__, os.getpid(), *account, "--", *argv))
    )


def main() -> None:
    separator = sys.argv.index("--")
    parent, *account = map(int, sys.argv[1:separator])
    libc = ctypes.CDLL(None)
    libc.prctl(_PR_SET_CHILD_SUBREAPER, 1)
    parent_pidfd = libc.syscall(_PIDFD_OPEN, parent, 0)
    if parent_pidfd < 0:
        sys.exit(f"cannot watch process {parent}: it has ended, or Linux is older than 5.3")
    if (program := os.fork()) == 0:
        _exec_program(sys.argv[separator + 1 :], account)
    try:
        select.select([parent_pidfd, libc.syscall(_PIDFD_OPEN, program, 0)], [], [])
    finally:
        status, _ = kill_and_reap(program)
    exit_with(status)


def kill_and_reap(program: int) -> tuple[int, set[int]]:
    """Kill the child ``program``, and then all other descendants of this subreaper.

    Return the program's exit status, which is negative for a signal, and the IDs of the others.
    """
    os.kill(program, signal.SIGKILL)
    status = os.waitstatus_to_exitcode(os.waitpid(program, 0)[1])
    killed = set[int]()
    with suppress(ChildProcessError):  # Each survivor is, or has as ancestor, a child.
        while True:
            reaped, _ = os.waitpid(-1, os.WNOHANG)
            if not reaped:  # There are children, but none of them has ended.
                for child in _children():
                    os.kill(child, signal.SIGKILL)
                    killed.add(child)
                os.wait()
    return status, killed


def exit_with(status: int) -> NoReturn:
    """Exit with the code ``status``, or die of the signal ``-status``."""
    if status < 0:
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        with suppress(OSError):  # SIGKILL has no handler to remove.
            signal.signal(-status, signal.SIG_DFL)
        signal.raise_signal(-status)
    os._exit(status)


def _exec_program(argv: list[str], account: list[int]) -> NoReturn:
    try:
        os.setsid()  # A script that signals its whole process group must not hit the guard.
        for signum in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores these.
            signal.signal(signum, signal.SIG_DFL)
        if account:
            user, group, *groups = account
            os.get_exec_path()  # ``execvp`` needs a module that the user may be unable to read.
            os.setgroups(groups)
            os.setgid(group)
            os.setuid(user)
        os.execvp(argv[0], argv)  # noqa: S606  The user's own.
    except OSError as error:
        sys.stderr.write(f"{argv[0]}: {error.strerror}\n")
    os._exit(_CANNOT_EXECUTE)


def _children() -> list[int]:
    found = []
    for name in filter(str.isdecimal, os.listdir("/proc")):  # noqa: PTH208  pathlib is slow to import.
        with suppress(OSError), open(f"/proc/{name}/stat", "rb") as file:  # noqa: PTH123
            # The file is "pid (name) state parent ...", and a name may hold brackets.
            if int(file.read().rpartition(b")")[2].split()[1]) == os.getpid():
                found.append(int(name))
    return found


if __name__ == "__main__":
    main()
