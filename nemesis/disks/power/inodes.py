"""Keep hold of files whatever becomes of their names, and compare and copy their contents."""

from __future__ import annotations

import errno
import fcntl
import os
import resource
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, TypeAlias

from hearsay.nemesis.disks.power.torn_writes import SECTOR_BYTES
from hearsay.nemesis.supervisor.system_call import SystemCall

Inode: TypeAlias = tuple[int, int]
"""A file's device and inode numbers."""

CHUNK_BYTES: Final = 1 << 20
"""This much of a file is read at a time; a guess."""
_FD_SETSIZE: Final = 1024


def inode_of(status: os.stat_result) -> Inode:
    return status.st_dev, status.st_ino


def try_lstat(path: Path) -> os.stat_result | None:
    """Return ``None`` if there is no such file, or none that the node could open."""
    try:
        return path.lstat()
    except OSError:
        return None


def pin(path: Path) -> int:
    """Return a descriptor that keeps the file or link at ``path``, and its inode number, alive."""
    with open_fd(path, os.O_PATH | os.O_NOFOLLOW) as descriptor:
        return dup_high(descriptor)


def pin_descriptor(call: SystemCall) -> int:
    """Like ``pin``, for the file behind the descriptor of ``call``, which may have no name."""
    descriptor = call.open(os.O_PATH)
    try:
        return dup_high(descriptor)
    finally:
        os.close(descriptor)


def dup_high(descriptor: int) -> int:
    """Return a duplicate with a high number, or raise ``OSError`` if those are used up.

    The low ones are left to the rest of the run; clients that use ``select`` can take no others.
    """
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, min(_FD_SETSIZE, limit // 2))


def path_of(descriptor: int) -> Path:
    """Return a path that leads to a pinned file, even a deleted one."""
    return Path(f"/proc/self/fd/{descriptor}")


@contextmanager
def open_fd(path: Path, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def force_open(path: Path) -> Iterator[int]:
    """Open a dead node's file for reading and writing, whatever its mode; keep its times."""
    status = path.stat()
    mode = stat.S_IMODE(status.st_mode)
    path.chmod(mode | stat.S_IRUSR | stat.S_IWUSR)
    try:
        with open_fd(path, os.O_RDWR) as descriptor:
            yield descriptor
    finally:
        path.chmod(mode)
        os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def mirror(source: int, target: int) -> int:
    """Give ``target`` the size and content of ``source``; return how many bytes were compared."""
    size, compared = os.fstat(source).st_size, 0
    os.ftruncate(target, size)
    for offset, wanted, present in chunks(source, target, size):
        compared += len(wanted)
        if wanted != present:
            write_at(target, wanted, offset)
    if (shrunk := os.fstat(source).st_size) < size:  # Another thread has truncated it meanwhile.
        os.ftruncate(target, shrunk)
    return compared


def chunks(one: int, other: int, size: int) -> Iterator[tuple[int, bytes, bytes]]:
    """Yield offsets below ``size``, ascending, each with equally many bytes of both files.

    What is a hole or merely preallocated in both is skipped. Beyond its end, a file has zeros.
    """
    for fd in (one, other):  # Preallocated space that was read ahead would count as data.
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
    for start, end in _extents(one, other, size):
        for offset in range(start, end, CHUNK_BYTES):
            length = min(CHUNK_BYTES, end - offset)
            first, second = (os.pread(fd, length, offset) for fd in (one, other))
            # Suppose that a log is preallocated to 64 MB.  SEEK_DATA skips that space unless it is
            # in the page cache, where our reads may put it by continuing the node's readahead.
            # Each later comparison would then cover all 64 MB, so we evict chunks of zeros.  Those
            # in the first range stay: they may really be on the disk, and are costly to read again.
            is_first_range = start == 0
            if not is_first_range and first == bytes(length):
                os.posix_fadvise(one, offset, length, os.POSIX_FADV_DONTNEED)
            yield offset, first.ljust(length, b"\0"), second.ljust(length, b"\0")


def write_at(fd: int, data: bytes, offset: int) -> None:
    while data:
        written = os.pwrite(fd, data, offset)
        data = data[written:]
        offset = offset + written


def _extents(one: int, other: int, size: int) -> Iterator[tuple[int, int]]:
    """Yield the starts and ends of the ranges in which either file has data."""
    end = 0
    while end < size:
        start, end = min(_next_extent(fd, end, size) for fd in (one, other))
        end += -end % SECTOR_BYTES  # Round up: one of the files may end within a sector.
        yield start, min(end, size)


def _next_extent(fd: int, offset: int, size: int) -> tuple[int, int]:
    """Return the next range with data from ``offset`` on; an empty one at ``size`` if none."""
    try:
        start = os.lseek(fd, offset, os.SEEK_DATA)
        return start, os.lseek(fd, start, os.SEEK_HOLE)
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
        return size, size
