"""Files on a disk that can be made full, slow, read-only or broken, or lose its power."""

from __future__ import annotations

import errno
import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from hearsay.system_under_test.gossip_raft.runtime.disk.files import Files
from hearsay.system_under_test.machine import DiskCondition, FailingSync, Full, ReadOnly, SlowToSync

_WRITING: Final = os.O_WRONLY | os.O_RDWR


class FaultyFiles(Files):
    """File operations that are subject to the conditions imposed on the disk.

    1. While the disk is full, writes can use only space that has been freed since it filled up.
    2. When the power is lost, each open file loses what was written after the start of its last
       sync, and the process ends. Changes to directories, such as renames, are never lost.
    3. A condition that is imposed or lifted affects every operation that begins afterwards.

    It is thread-safe, because ``FileStorage`` calls it from two threads.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._conditions: list[DiskCondition] = []
        self._fails_next_sync = False
        self.hindered = 0
        """The number of operations that a condition has slowed or failed."""
        self._room = 0
        """The bytes left on a "full" disk: 0 at first, more once a file is deleted or cut."""
        self._synced: dict[int, int] = {}
        """The number of synced bytes of each open file, by file descriptor."""

    def impose(self, condition: DiskCondition) -> None:
        with self._lock:
            if condition == Full() and not self._holds(Full):
                self._room = 0
            self._fails_next_sync |= condition == FailingSync()
            self._conditions.append(condition)

    def lift(self, condition: DiskCondition) -> None:
        """Undo one ``impose`` of ``condition``. Do nothing if that condition is not active."""
        with self._lock:
            if condition in self._conditions:
                self._conditions.remove(condition)
                self._fails_next_sync &= self._holds(FailingSync)

    def lose_power(self, *, torn: bool) -> None:
        """Simulate a power loss: cut off each open file's unsynced bytes, and kill this process.

        If ``torn`` is true, the first half of those bytes survives.
        """
        with self._lock:  # Never released, so that nothing more is written.
            for file, synced in self._synced.items():
                size = os.fstat(file).st_size
                if size > synced:
                    os.ftruncate(file, synced + (size - synced) // 2 if torn else synced)
            os.kill(os.getpid(), signal.SIGKILL)
            threading.Event().wait()

    # --- operations ------------------------------------------------------------------

    def open(self, path: Path, flags: int) -> int:
        with self._writable() if flags & _WRITING else self._lock:
            freed = path.stat().st_size if flags & os.O_TRUNC and path.exists() else 0
            file = super().open(path, flags)
            self._room += freed
            self._synced[file] = os.fstat(file).st_size
            return file

    def write(self, file: int, data: memoryview) -> int:
        with self._writable():
            if not self._holds(Full):
                return super().write(file, data)
            fits = min(self._room, len(data))
            if not fits:
                raise self._hinder(errno.ENOSPC)
            self._room -= fits
            return super().write(file, data[:fits])

    def sync(self, file: int) -> None:
        with self._lock:
            latency_ns = sum(c.latency_ns for c in self._conditions if isinstance(c, SlowToSync))
            self.hindered += latency_ns > 0
            fails, self._fails_next_sync = self._fails_next_sync, False
            written = os.fstat(file).st_size
        if latency_ns:
            threading.Event().wait(latency_ns / 1e9)
        if fails:
            with self._lock:
                raise self._hinder(errno.EIO)
        super().sync(file)
        with self._lock:
            self._synced[file] = written

    def truncate(self, file: int, size: int) -> None:
        with self._writable():
            self._room += max(0, os.fstat(file).st_size - size)
            super().truncate(file, size)
            self._synced[file] = min(self._synced.get(file, 0), size)

    def reserve(self, file: int, size: int) -> None:
        with self._writable():
            if self._holds(Full):
                if self._room < size:
                    raise self._hinder(errno.ENOSPC)
                self._room -= size
            super().reserve(file, size)

    def close(self, file: int) -> None:
        with self._lock:
            self._synced.pop(file, None)
            super().close(file)

    def rename(self, source: Path, target: Path) -> None:
        with self._writable():
            self._free(target)
            super().rename(source, target)

    def remove(self, path: Path) -> None:
        with self._writable():
            self._free(path)
            super().remove(path)

    def link(self, source: Path, target: Path) -> None:
        with self._writable():
            super().link(source, target)

    def _free(self, path: Path) -> None:
        if path.exists():
            self._room += path.stat().st_size

    def _holds(self, kind: type[DiskCondition]) -> bool:
        return any(isinstance(condition, kind) for condition in self._conditions)

    @contextmanager
    def _writable(self) -> Iterator[None]:
        with self._lock:
            if self._holds(ReadOnly):
                raise self._hinder(errno.EROFS)
            yield

    def _hinder(self, number: int) -> OSError:
        """Count a failed operation, and return an ``OSError`` whose errno is ``number``."""
        self.hindered += 1
        return OSError(number, os.strerror(number))
