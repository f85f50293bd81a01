"""Act as another user: to start a program, or to read the /proc files of that user's process.

Root in a container usually lacks the capability to trace other users' processes, and so cannot
see their open files and environment in /proc. The user who owns a process can.
"""

from __future__ import annotations

import ctypes
import os
import pwd
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any


def read_as_owner[T](process: Path, read: Callable[[Path], T]) -> T:
    """Return ``read(process)`` for a directory in /proc; if denied, retry as its owner.

    Raises:
        OSError: Even the owner may not read it, or the process is gone.
    """
    try:
        return read(process)
    except PermissionError:
        owner = process.stat()
        with fs_credentials(owner.st_uid, owner.st_gid):
            return read(process)


@contextmanager
def fs_credentials(uid: int, gid: int) -> Iterator[None]:
    """Give the calling thread, and no other, the file permissions of this user and group.

    This has no effect unless we are root.
    """
    libc = ctypes.CDLL(None)
    libc.setfsgid(gid)
    libc.setfsuid(uid)
    try:
        yield
    finally:
        libc.setfsuid(os.geteuid())
        libc.setfsgid(os.getegid())


def subprocess_user_args(name: str | None) -> dict[str, Any]:
    """Return the arguments with which ``subprocess`` starts a program as the user ``name``."""
    if name is None:
        return {}
    user = pwd.getpwnam(name)
    groups = os.getgrouplist(name, user.pw_gid)
    # Our own TMPDIR may be closed to others, as it is with libpam-tmpdir.
    user_variables = {"HOME": user.pw_dir, "USER": name, "LOGNAME": name, "TMPDIR": ""}
    environment = {**os.environ, **user_variables}
    return {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": groups, "env": environment}
