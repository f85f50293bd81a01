"""The file operations that storage uses, in one class, so that a simulation can replace them."""

from __future__ import annotations

import fcntl
import os
from pathlib import Path


class FileOps:
    """File operations. Each method raises ``OSError`` if it fails."""

    def lock(self, directory: Path) -> int:
        """Lock ``directory``, which is made if it is missing; closing the result unlocks it.

        Raises:
            BlockingIOError: Another process has locked it.
        """
        if not directory.is_dir():
            directory.mkdir(parents=True)
            self.sync_directory(directory.parent)
        fd = os.open(directory / "lock", os.O_RDWR | os.O_CREAT, 0o644)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(fd)
            raise
        return fd

    def exists(self, path: Path) -> bool:
        return path.exists()

    def list_directory(self, path: Path) -> list[Path]:
        """Return the paths of the files in the directory ``path``, sorted."""
        return sorted(path.iterdir())

    def read(self, path: Path) -> bytes:
        return path.read_bytes()

    def open(self, path: Path, flags: int) -> int:
        return os.open(path, flags | os.O_CLOEXEC, 0o644)

    def write(self, fd: int, data: memoryview) -> int:
        """Write ``data`` or a part of it; return how many bytes were written."""
        return os.write(fd, data)

    def overwrite(self, path: Path, offset: int, data: bytes) -> None:
        """Replace the bytes of a file from ``offset`` on, which it already has, by ``data``."""
        with path.open("r+b") as file:
            file.seek(offset)
            file.write(data)

    def sync(self, fd: int) -> None:
        """Make the file's contents and size survive a power loss."""
        os.fdatasync(fd)

    def truncate(self, fd: int, size_bytes: int) -> None:
        os.ftruncate(fd, size_bytes)

    def reserve(self, fd: int, size_bytes: int) -> None:
        """Reserve space on disk for the first ``size_bytes`` bytes."""
        os.posix_fallocate(fd, 0, size_bytes)

    def close(self, fd: int) -> None:
        os.close(fd)

    def rename(self, source: Path, target: Path) -> None:
        source.replace(target)

    def remove(self, path: Path) -> None:
        path.unlink(missing_ok=True)

    def link(self, source: Path, target: Path) -> None:
        os.link(source, target)

    def sync_directory(self, path: Path) -> None:
        """Make the entries of the directory ``path`` survive a power loss."""
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
