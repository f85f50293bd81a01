"""A directory in memory, which knows what of it is on disk and what only in the page cache."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.nemesis.conditions import Tearing
from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps

DATA_DIRECTORY: Final = Path("data")
_DIRECTORIES: Final = (DATA_DIRECTORY, DATA_DIRECTORY.parent)
_FIRST_FD: Final = 2**30
"""No real file has such a descriptor, so a node that passes one to the real ``os`` does no harm."""
OPEN_FILES_MAX: Final = 32
"""A node needs about four. A real limit is far higher, but this one shows a leak within a run."""

SECTOR_BYTES: Final = 32
"""Far less than a real sector, so that even a small record can lose a part in its middle."""

# These are the chances, both guesses, that a torn power loss keeps what was not synced.
_TRUNCATION_SURVIVES: Final = 0.5
_SECTOR_SURVIVES: Final = 0.7


class File:
    """The contents of a file: ``data`` as a process reads them, and what is on disk.

    As in Linux, a sync writes only the *dirty* ranges, and a sync that fails leaves them clean. So
    their data can still be read, but never reach the disk (Rebello et al., ATC 2020).
    """

    __slots__ = ("_dirty", "_on_disk", "_shortest_bytes", "data", "reserved_bytes")

    def __init__(self, data: bytes | bytearray = b"") -> None:
        self.data = bytearray(data)
        self.reserved_bytes = 0
        self._on_disk = bytearray(data)
        self._dirty: list[tuple[int, int]] = []
        """The (start, end) of each write since the last sync."""
        self._shortest_bytes = len(data)
        """The least size that the file has had since its last sync."""

    @property
    def is_synced(self) -> bool:
        return self.data == self._on_disk

    def write(self, offset: int, data: bytes | memoryview) -> None:
        self.data += bytes(max(0, offset - len(self.data)))
        self.data[offset : offset + len(data)] = data
        self._dirty.append((offset, offset + len(data)))

    def truncate(self, size_bytes: int) -> None:
        del self.data[size_bytes:]
        self.data += bytes(size_bytes - len(self.data))
        self._shortest_bytes = min(self._shortest_bytes, size_bytes)

    def sync(self) -> None:
        on_disk = self._on_disk
        # Bytes that were cut off, and not written again, read as zeros.
        del on_disk[self._shortest_bytes :]
        on_disk += bytes(len(self.data) - len(on_disk))
        for start, end in self._dirty:
            on_disk[start:end] = self.data[start:end]
        self._dirty.clear()
        self._shortest_bytes = len(self.data)

    def fail_sync(self) -> None:
        self._dirty.clear()

    def after_power_loss(self, rng: random.Random, torn: Tearing) -> File:
        """Return the file as a power loss would leave it; ``torn`` says what else may survive."""
        left = bytearray(self._on_disk)
        if torn:
            if rng.random() < _TRUNCATION_SURVIVES:
                del left[self._shortest_bytes :]
            for start, end in self._surviving_ranges(rng, torn):
                if survivor := self.data[start:end]:
                    left += bytes(max(0, start - len(left)))
                    left[start : start + len(survivor)] = survivor
        return File(left)

    def _surviving_ranges(self, rng: random.Random, torn: Tearing) -> Iterator[tuple[int, int]]:
        # ``True`` leaves the kind of tearing to chance.
        how = rng.choice(("prefix", "sectors", "all")) if torn is True else torn
        for start, end in self._dirty:
            if how == "sectors":
                for sector in range(start, end, SECTOR_BYTES):
                    if rng.random() < _SECTOR_SURVIVES:
                        yield sector, min(end, sector + SECTOR_BYTES)
            elif how == "all":
                yield start, end
            else:  # A prefix of each write survives.
                yield start, rng.randint(start, end)


class NameChange(NamedTuple):
    """An atomic change of a directory: ``file`` loses the name ``old``, and gets ``new``."""

    file: File
    old: str | None
    new: str | None

    def apply(self, files: dict[str, File]) -> None:
        if self.old is not None and files.get(self.old) is self.file:
            del files[self.old]
        if self.new is not None:
            files[self.new] = self.file


class Directory:
    """Files by name. Changes of names are on disk only once the directory itself is synced."""

    def __init__(self, files: dict[str, File] | None = None) -> None:
        self.files = files or {}
        self.unsynced: list[NameChange] = []
        self._on_disk = dict(self.files)

    def change(self, change: NameChange) -> None:
        change.apply(self.files)
        self.unsynced.append(change)

    def sync(self) -> None:
        self._on_disk = dict(self.files)
        self.unsynced.clear()

    def after_power_loss(
        self, rng: random.Random, torn: Tearing, survives: Callable[[NameChange], bool]
    ) -> Directory:
        """Return a copy that lacks what a power loss would drop.

        POSIX orders nothing that is not synced, so any of those changes of names may survive.
        """
        files = dict(self._on_disk)
        for change in filter(survives, self.unsynced):
            change.apply(files)
        return Directory({name: file.after_power_loss(rng, torn) for name, file in files.items()})


@dataclass(slots=True)
class OpenFile:
    file: File
    path: Path
    flags: int
    offset: int = 0


class MemoryFiles:
    """The ``SystemCalls`` of one process, whose ``DATA_DIRECTORY`` is ``directory``."""

    def __init__(self, directory: Directory) -> None:
        self.directory: Final = directory
        self._open: dict[int, OpenFile] = {}
        self._fds = count(_FIRST_FD)

    def file_ops(self) -> FileOps:
        """Return the real file operations, on these system calls."""
        return FileOps(self, flock=lambda *_: None)  # A machine runs one process at a time.

    def stat(self, path: Path) -> File:
        if path in _DIRECTORIES:
            return File()  # A stand-in, so that a directory can be opened and synced.
        if path.name not in self.directory.files:
            raise os_error(errno.ENOENT)
        return self.directory.files[path.name]

    def makedirs(self, _path: Path) -> None:
        raise os_error(errno.EEXIST)

    def listdir(self, _path: Path) -> list[str]:
        return list(self.directory.files)

    def open(self, path: Path, flags: int, _mode: int) -> int:
        if len(self._open) >= OPEN_FILES_MAX:
            raise os_error(errno.EMFILE)
        if flags & os.O_CREAT and path.name not in self.directory.files:
            self.directory.change(NameChange(File(), old=None, new=path.name))
        elif flags & os.O_EXCL:
            raise os_error(errno.EEXIST)
        file, fd = self.stat(path), next(self._fds)
        if flags & os.O_TRUNC:
            file.truncate(0)
        self._open[fd] = OpenFile(file, path, flags)
        return fd

    def read(self, fd: int, size_bytes: int) -> bytes:
        opened = self.opened(fd)
        data = bytes(opened.file.data[opened.offset : opened.offset + size_bytes])
        opened.offset += len(data)
        return data

    def write(self, fd: int, data: memoryview) -> int:
        opened = self.opened(fd)
        size_bytes = self.pwrite(fd, data, opened.offset)
        opened.offset += size_bytes
        return size_bytes

    def pwrite(self, fd: int, data: memoryview, offset: int) -> int:
        opened = self.opened(fd)
        # Linux ignores the offset if the file was opened for appending.
        opened.file.write(len(opened.file.data) if opened.flags & os.O_APPEND else offset, data)
        return len(data)

    def fsync(self, fd: int) -> None:
        opened = self.opened(fd)
        if opened.path == DATA_DIRECTORY:
            self.directory.sync()
        else:
            opened.file.sync()

    def fdatasync(self, fd: int) -> None:
        self.fsync(fd)

    def ftruncate(self, fd: int, size_bytes: int) -> None:
        self.opened(fd).file.truncate(size_bytes)

    def posix_fallocate(self, fd: int, offset: int, size_bytes: int) -> None:
        self.opened(fd).file.reserved_bytes = offset + size_bytes

    def close(self, fd: int) -> None:
        self.opened(fd)  # This raises EBADF if it is not open.
        del self._open[fd]

    def replace(self, source: Path, target: Path) -> None:
        self.directory.change(NameChange(self.stat(source), old=source.name, new=target.name))

    def unlink(self, path: Path) -> None:
        self.directory.change(NameChange(self.stat(path), old=path.name, new=None))

    def link(self, source: Path, target: Path) -> None:
        if target.name in self.directory.files:
            raise os_error(errno.EEXIST)
        self.directory.change(NameChange(self.stat(source), old=None, new=target.name))

    def opened(self, fd: int) -> OpenFile:
        if fd not in self._open:
            raise os_error(errno.EBADF)
        return self._open[fd]


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
