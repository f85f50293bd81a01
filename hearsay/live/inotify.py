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
from hearsay.system_under_test.processes.linux import call_libc

_MODIFY = 0x2
_MOVED_FROM = 0x40
_MOVED_TO = 0x80
_CREATE = 0x100
_DELETE = 0x200
_ONLY_DIRECTORY, _DONT_FOLLOW, _IS_DIRECTORY = 0x100_0000, 0x200_0000, 0x4000_0000
_WANTED: Final = _MODIFY | _MOVED_FROM | _MOVED_TO | _CREATE | _DELETE
_HEADER: Final = struct.Struct("iIII")
"""``struct inotify_event``: watch, mask, cookie, and the length of the name that follows."""
_READ_MAX: Final = 1 << 16


class FileChanges:
    """Tells ``on_change``, in the running event loop, of each file that changes under ``root``.

    A file changes when it is created, written, renamed or deleted.  Linux does not report writes
    to mapped memory.  Links are not followed.

    Raises:
        EnvironmentFailure: The user's limits for inotify are used up.
    """

    def __init__(self, root: Path, on_change: Callable[[Path], None], *, is_deep: bool) -> None:
        """Watch the directories in ``root``; if ``is_deep``, also all that are or appear below."""
        self._on_change = on_change
        self._is_deep = is_deep
        self._directories: dict[int, Path] = {}
        try:
            self._descriptor = call_libc("inotify_init1", os.O_CLOEXEC)
        except OSError as error:
            raise _used_up("max_user_instances", error) from error
        try:
            for directory in root.iterdir():
                self._watch(directory)
        except BaseException:
            os.close(self._descriptor)
            raise
        asyncio.get_running_loop().add_reader(self._descriptor, self._read)

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._descriptor)
        os.close(self._descriptor)

    def _watch(self, directory: Path) -> list[Path]:
        """Watch ``directory``, and return the files that are in it already."""
        files = []
        mask = _WANTED | _ONLY_DIRECTORY | _DONT_FOLLOW
        try:
            with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
                watch = call_libc("inotify_add_watch", self._descriptor, bytes(directory), mask)
                self._directories[watch] = directory
                if self._is_deep:
                    for path in directory.iterdir():
                        files += self._watch(path) if path.is_dir() else [path]
        except OSError as error:
            raise _used_up("max_user_watches", error) from error
        return files

    def _read(self) -> None:
        for path, mask in self._events():
            if not mask & _IS_DIRECTORY:
                self._on_change(path)
            elif self._is_deep and mask & (_CREATE | _MOVED_TO):
                for file in self._watch(path):  # These were made before the watch was.
                    self._on_change(file)

    def _events(self) -> Iterator[tuple[Path, int]]:
        data = os.read(self._descriptor, _READ_MAX)
        at = 0
        while at < len(data):
            watch, mask, _, length = _HEADER.unpack_from(data, at)
            at += _HEADER.size + length
            if name := data[at - length : at].rstrip(b"\0"):
                yield self._directories[watch] / os.fsdecode(name), mask


def _used_up(limit: str, error: OSError) -> EnvironmentFailure:
    return EnvironmentFailure(
        f"cannot watch the nodes' files for faults at events: {error.strerror}; make fewer runs at"
        f" the same time, or raise the sysctl fs.inotify.{limit}"
    )
