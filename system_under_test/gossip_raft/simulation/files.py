"""A directory in memory, which knows what of it is on disk and what only in the page cache."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.nemesis.conditions import Tearing
from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps

SECTOR_BYTES: Final = 32
"""Far less than a real sector, so that even a small record can lose a part in its middle."""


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
        self._shortest_bytes = len(data)
        """The least size that the file has had since its last sync."""

    @property
    def is_synced(self) -> bool:
        return self.data == self._on_disk

    def write(self, offset: int, data: bytes | memoryview) -> None:
        self.data[offset : offset + len(data)] = data
        self._dirty.append((offset, offset + len(data)))

    def truncate(self, size_bytes: int) -> None:
        del self.data[size_bytes:]
        self.data += bytes(size_bytes - len(self.data))
        self._shortest_bytes = min(self._shortest_bytes, size_bytes)

    def sync(self) -> None:
        on_disk = self._on_disk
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
            if rng.random() < 0.5:
                del left[self._shortest_bytes :]
            for start, end in self._surviving_ranges(rng, torn):
                if survivor := self.data[start:end]:
                    left += bytes(max(0, start - len(left)))
                    left[start : start + len(survivor)] = survivor
        return File(left)

    def _surviving_ranges(self, rng: random.Random, torn: Tearing) -> Iterator[tuple[int, int]]:
        how = rng.choice(("prefix", "sectors", "all")) if torn is True else torn
        for start, end in self._dirty:
            if how == "sectors":
                for sector in range(start, end, SECTOR_BYTES):
                    if rng.random() < 0.7:
                        yield sector, min(end, sector + SECTOR_BYTES)
            else:
                yield start, end if how == "all" else rng.randint(start, end)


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


class MemoryFiles(FileOps):
    """The file operations of one process on a ``Directory``. Every write goes to the file's end."""

    def __init__(self, directory: Directory) -> None:
        self.directory: Final = directory
        self._open: dict[int, File] = {}
        self._last_fd = 0

    def lock(self, directory: Path) -> int:
        del directory  # A simulated machine runs one process at a time.
        return self._new_fd(File())

    def exists(self, path: Path) -> bool:
        return path.name in self.directory.files

    def list_directory(self, path: Path) -> list[Path]:
        return [path / name for name in sorted(self.directory.files)]

    def read(self, path: Path) -> bytes:
        return bytes(self._named(path).data)

    def open(self, path: Path, flags: int) -> int:
        if flags & os.O_CREAT and not self.exists(path):
            self.directory.change(NameChange(File(), None, path.name))
        file = self._named(path)
        if flags & os.O_TRUNC:
            file.truncate(0)
        return self._new_fd(file)

    def write(self, fd: int, data: memoryview) -> int:
        file = self.opened(fd)
        file.write(len(file.data), data)
        return len(data)

    def overwrite(self, path: Path, offset: int, data: bytes) -> None:
        self._named(path).write(offset, data)

    def sync(self, fd: int) -> None:
        self.opened(fd).sync()

    def truncate(self, fd: int, size_bytes: int) -> None:
        self.opened(fd).truncate(size_bytes)

    def reserve(self, fd: int, size_bytes: int) -> None:
        self.opened(fd).reserved_bytes = size_bytes

    def close(self, fd: int) -> None:
        self.opened(fd)
        del self._open[fd]

    def rename(self, source: Path, target: Path) -> None:
        self.directory.change(NameChange(self._named(source), source.name, target.name))

    def remove(self, path: Path) -> None:
        if self.exists(path):
            self.directory.change(NameChange(self._named(path), path.name, None))

    def link(self, source: Path, target: Path) -> None:
        if self.exists(target):
            raise os_error(errno.EEXIST)
        self.directory.change(NameChange(self._named(source), None, target.name))

    def sync_directory(self, path: Path) -> None:
        del path
        self.directory.sync()

    def opened(self, fd: int) -> File:
        if fd not in self._open:
            raise os_error(errno.EBADF)
        return self._open[fd]

    def _named(self, path: Path) -> File:
        if not self.exists(path):
            raise os_error(errno.ENOENT)
        return self.directory.files[path.name]

    def _new_fd(self, file: File) -> int:
        self._last_fd += 1
        self._open[self._last_fd] = file
        return self._last_fd


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
