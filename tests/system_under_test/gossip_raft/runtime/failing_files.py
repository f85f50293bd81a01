"""File systems that fail where a test wants them to."""

from __future__ import annotations

import errno
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps
from tests.skips import require_mounts


@contextmanager
def small_file_system(directory: Path, mebibytes: int) -> Iterator[None]:
    """Mount a small file system at ``directory``; skip the test if that is not permitted."""
    require_mounts()
    subprocess.run(["mount", "-t", "tmpfs", f"-osize={mebibytes}m", "tmpfs", directory], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", str(directory)], check=True)


class Crash(BaseException):
    """Raised by a file operation to simulate a crash of the machine at that point."""


class CrashingFiles(FileOps):
    """A file layer that simulates a crash at one operation; ``at`` is its index, from 0.

    If that operation is a write, half of it is done; any other is not done at all. If
    ``power_loss`` is true, everything that was not synced is then lost. Otherwise it stays, as if
    only the process had died.
    """

    def __init__(self, at: int, *, power_loss: bool) -> None:
        super().__init__()
        self.operations = 0
        self._at = at
        self._power_loss = power_loss
        self._synced: dict[int, int] = {}  # Maps an inode to its size at the last sync.
        self._paths: dict[int, Path] = {}
        self._names: list[tuple[Path, bytes | None]] = []

    def open(self, path: Path, flags: int) -> int:
        self._step()
        existed = path.exists()
        file = super().open(path, flags)
        self._synced.setdefault(self._inode(file), os.fstat(file).st_size if existed else 0)
        self._paths[self._inode(file)] = path
        return file

    def write(self, fd: int, data: memoryview) -> int:
        if self.operations == self._at:
            super().write(fd, data[: len(data) // 2])
        self._step()
        return super().write(fd, data)

    def sync(self, fd: int) -> None:
        self._step()
        super().sync(fd)
        self._synced[self._inode(fd)] = os.fstat(fd).st_size

    def truncate(self, fd: int, size_bytes: int) -> None:
        self._step()
        super().truncate(fd, size_bytes)

    def rename(self, source: Path, target: Path) -> None:
        self._step()
        self._remember(target)
        self._paths[source.stat().st_ino] = target
        super().rename(source, target)

    def remove(self, path: Path) -> None:
        self._step()
        if path.exists():
            self._remember(path)
        super().remove(path)

    def sync_directory(self, path: Path) -> None:
        self._step()
        super().sync_directory(path)
        self._names.clear()

    def _remember(self, path: Path) -> None:
        self._names.append((path, path.read_bytes() if path.exists() else None))

    def _step(self) -> None:
        self.operations += 1
        if self.operations == self._at + 1:
            if self._power_loss:
                self._lose_what_is_not_synced()
            raise Crash

    def _lose_what_is_not_synced(self) -> None:
        for inode, path in self._paths.items():
            if path.is_file() and path.stat().st_ino == inode:
                os.truncate(path, min(self._synced[inode], path.stat().st_size))
        for path, before in reversed(self._names):
            if before is None:
                path.unlink(missing_ok=True)
            else:
                path.write_bytes(before)

    @staticmethod
    def _inode(file: int) -> int:
        return os.fstat(file).st_ino


class SmallDisk(FileOps):
    """A disk with ``room`` bytes left; writes and reservations use them, deletions free them."""

    def __init__(self, room: int) -> None:
        super().__init__()
        self.room = room
        self.sync_error: int | None = None
        self.syncs = 0
        self._reserved = 0

    def write(self, fd: int, data: memoryview) -> int:
        fits = min(self.room, len(data))
        if not fits:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self.room -= fits
        return super().write(fd, data[:fits])

    def truncate(self, fd: int, size_bytes: int) -> None:
        self.room += os.fstat(fd).st_size - size_bytes
        super().truncate(fd, size_bytes)

    def reserve(self, fd: int, size_bytes: int) -> None:
        del fd
        if self.room < size_bytes:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self.room -= size_bytes
        self._reserved = size_bytes

    def remove(self, path: Path) -> None:
        if path.name == "ballast":
            self.room += self._reserved
            self._reserved = 0
        elif path.exists():
            self.room += path.stat().st_size
        super().remove(path)

    def sync(self, fd: int) -> None:
        self.syncs += 1
        if self.sync_error is not None:
            raise OSError(self.sync_error, os.strerror(self.sync_error))
        super().sync(fd)
