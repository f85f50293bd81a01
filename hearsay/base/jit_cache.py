"""Choose a safe folder for the machine code of JIT functions, lock it, and verify it."""

from __future__ import annotations

import fcntl
import os
import stat
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from hashlib import blake2b
from pathlib import Path
from typing import IO, Final
from zlib import crc32

from hearsay.base.files import write_atomically
from hearsay.base.operating_system import user_cache_dir
from hearsay.base.wall_clock import STARTED, monotonic_seconds

_PACKAGE: Final = Path(__file__).parents[1]
_SOURCES: Final = ("base", "checker", "histories")
"""The folders from which JIT functions can take code and constants."""
_NUMBAS_FILES: Final = "*/*.nb[ci]"
_LOCK_TIMEOUT_S: Final = 120.0
"""A process that holds the lock for longer has probably been stopped; a guess."""
_LOCK_RETRY_S: Final = 0.05


def cache_dir() -> Path | None:
    """Create and return the folder for the present sources; None if there is no safe one.

    Numba notices only edits of the file that defines a function, not of its callees and constants.
    So the folder is named after all sources. It lies in ``$NUMBA_CACHE_DIR``, the user's cache or
    the folder for temporary files, whichever is the first that we can use.
    """
    digest = blake2b(digest_size=8)
    for path in sorted(path for name in _SOURCES for path in (_PACKAGE / name).rglob("[!.]*.py")):
        digest.update(path.read_bytes())
        if path.stat().st_ctime > STARTED.timestamp():  # We may have imported an older text.
            return None

    name = f"hearsay-{os.geteuid()}"
    roots = [user_cache_dir(), Path(os.environ.get("TMPDIR") or "/tmp", name)]  # noqa: S108
    if chosen := os.environ.get("NUMBA_CACHE_DIR"):
        roots.insert(0, Path(chosen, name).absolute())
    for root in roots:
        with suppress(OSError):
            if root.is_absolute() and _ensure_private_dir(root):
                folder = root / f"jit-{digest.hexdigest()}"
                if _ensure_private_dir(folder):
                    return folder
    return None


def _ensure_private_dir(folder: Path) -> bool:
    """Create ``folder`` if it is missing; return whether only we can have written to it.

    Numba executes what it finds in its cache, so another user's folder or link must not be used.
    """
    user = os.geteuid()
    nearest_parent = next(filter(Path.exists, folder.parents))
    if nearest_parent.stat().st_uid not in {user, 0}:
        return False

    folder.parent.mkdir(mode=0o700, exist_ok=True)
    folder.mkdir(mode=0o700, exist_ok=True)
    status = folder.lstat()
    is_ours = stat.S_ISDIR(status.st_mode) and status.st_uid == user
    others_may_write = status.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return is_ours and not others_may_write and os.access(folder, os.W_OK)


@contextmanager
def cache_lock(folder: Path | None) -> Iterator[None]:
    """Keep other processes out of the cache, because numba can mix up what two write at once.

    If the lock cannot be had in time, or at all, go on without it.
    """
    with ExitStack() as held:
        if folder is not None:
            with suppress(OSError):  # Somebody has removed the folder, or it knows no locks.
                _await_lock(held.enter_context((folder / "lock").open("w")))
        yield


def _await_lock(file: IO[str]) -> None:
    deadline_s = monotonic_seconds() + _LOCK_TIMEOUT_S
    while monotonic_seconds() < deadline_s:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(_LOCK_RETRY_S)  # noqa: TID251  A blocking ``flock`` has no time-out.
        else:
            return


@contextmanager
def intact_cache(folder: Path | None) -> Iterator[None]:
    """Empty the cache unless it is as the last such context left it.  Hold ``cache_lock`` for this.

    Numba verifies nothing: it would unpickle a damaged file, and execute damaged machine code.

    Raises:
        OSError: The cache cannot be read, or is damaged and cannot be emptied.
    """
    if folder is None:
        yield
        return
    seal = folder / "checksum"
    if not seal.is_file() or seal.read_bytes() != _checksum(folder):
        for path in list(folder.glob(_NUMBAS_FILES)):
            path.unlink()
    try:
        yield
    finally:
        with suppress(OSError):  # The next process then rebuilds the cache.
            write_atomically(seal, _checksum(folder))


def _checksum(folder: Path) -> bytes:
    return repr([crc32(path.read_bytes()) for path in sorted(folder.glob(_NUMBAS_FILES))]).encode()
