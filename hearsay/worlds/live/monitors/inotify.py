"""Learn at once which files change in a tree of directories, from Linux's inotify(7)."""

from __future__ import annotations

import asyncio
import os
import struct
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from hearsay.base.errors import EnvironmentFailure
from hearsay.system_under_test.programs.processes.linux import call_libc

_IN_MODIFY = 0x2
_IN_MOVED_FROM = 0x40
_IN_MOVED_TO = 0x80
_IN_CREATE = 0x100
_IN_DELETE = 0x200
_IN_ONLYDIR, _IN_DONT_FOLLOW, _IN_ISDIR = 0x100_0000, 0x200_0000, 0x4000_0000
_WATCH_MASK: Final = _IN_MODIFY | _IN_MOVED_FROM | _IN_MOVED_TO | _IN_CREATE | _IN_DELETE
_HEADER: Final = struct.Struct("iIII")
"""``struct inotify_event``: watch, mask, cookie, and the length of the name that follows."""
_READ_BYTES_MAX: Final = 1 << 16


class InotifyWatcher:
    """Notifies ``on_change``, in the running event loop, of each file that changes under ``root``.

    A file changes when it is created, written, renamed or deleted.  Linux does not report writes
    to mapped memory.  Links are not followed.

    Raises:
        EnvironmentFailure: The user's limits for inotify are used up.
    """

    def __init__(self, root: Path, on_change: Callable[[Path], None], *, recursive: bool) -> None:
        """Watch the directories in ``root``.

        If ``recursive``, also all that are or appear below.
        """
        self._on_change = on_change
        self._recursive = recursive
        self._directories: dict[int, Path] = {}
        try:
            self._fd = call_libc("inotify_init1", os.O_CLOEXEC)
        except OSError as error:
            raise _limit_error("max_user_instances", error) from error
        try:
            for directory in root.iterdir():
                self._watch(directory)
        except BaseException:
            os.close(self._fd)
            raise
        asyncio.get_running_loop().add_reader(self._fd, self._read)

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._fd)
        os.close(self._fd)

    def _watch(self, directory: Path) -> list[Path]:
        """Watch ``directory``, and return the files that are in it already."""
        files = []
        mask = _WATCH_MASK | _IN_ONLYDIR | _IN_DONT_FOLLOW
        try:
            with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
                watch = call_libc("inotify_add_watch", self._fd, bytes(directory), mask)
                self._directories[watch] = directory
                if self._recursive:
                    for path in directory.iterdir():
                        files += self._watch(path) if path.is_dir() else [path]
        except OSError as error:
            raise _limit_error("max_user_watches", error) from error
        return files

    def _read(self) -> None:
        for path, mask in self._events():
            if not mask & _IN_ISDIR:
                self._on_change(path)
            elif self._recursive and mask & (_IN_CREATE | _IN_MOVED_TO):
                for file in self._watch(path):  # These were made before the watch was.
                    self._on_change(file)

    def _events(self) -> Iterator[tuple[Path, int]]:
        data = os.read(self._fd, _READ_BYTES_MAX)
        offset = 0
        while offset < len(data):
            watch, mask, _, length = _HEADER.unpack_from(data, offset)
            offset += _HEADER.size + length
            if name := data[offset - length : offset].rstrip(b"\0"):
                yield self._directories[watch] / os.fsdecode(name), mask


def _limit_error(limit: str, error: OSError) -> EnvironmentFailure:
    return EnvironmentFailure(
        f"cannot watch the nodes' files for faults at events: {error.strerror}; make fewer runs at"
        f" the same time, or raise the sysctl fs.inotify.{limit}"
    )
