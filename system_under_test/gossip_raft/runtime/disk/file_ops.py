"""The file operations that storage uses, in one class, so that tests can make any of them fail."""

from __future__ import annotations

import os
from pathlib import Path


class FileOps:
    """File operations. Each method makes one system call, and raises ``OSError`` if it fails."""

    def open(self, path: Path, flags: int) -> int:
        return os.open(path, flags | os.O_CLOEXEC, 0o644)

    def write(self, fd: int, data: memoryview) -> int:
        """Write ``data`` or a part of it; return how many bytes were written."""
        return os.write(fd, data)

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
