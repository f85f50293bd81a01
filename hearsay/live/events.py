"""Notice the events at a system's nodes for which faults wait."""

from __future__ import annotations

import asyncio
import os
import struct
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.names import NodeId
from hearsay.base.tasks import in_background
from hearsay.base.wall_clock import pause
from hearsay.nemesis.trigger import (
    ChangesFile,
    Leads,
    LogsLine,
    Occurrence,
    Restarts,
    Succession,
    Trigger,
)
from hearsay.system_under_test.node import OUTPUT
from hearsay.system_under_test.nodes.logs import LogFollower, LoggedLine
from hearsay.system_under_test.processes.linux import call_libc

LEADER_INTERVAL_S: Final = 0.02
"""The seconds between two questions who leads, if a fault waits for a new leader."""


class EventWatch:
    """Reports the events at the nodes of one run, from ``begin`` to ``close``.

    Args:
        directory: Has the directory of each node.
        logs: The follower of the nodes' logs.
        leader: Returns the node that leads, if that is known.
        runs: Returns whether there is a running node of this name.
    """

    def __init__(
        self,
        directory: Path,
        logs: LogFollower,
        leader: Callable[[], Awaitable[NodeId | None]],
        runs: Callable[[NodeId], bool],
    ) -> None:
        self._directory = directory
        self._logs = logs
        self._leader = leader
        self._runs = runs
        self._succession = Succession()
        self._report: Callable[[Occurrence], None] = lambda _: None
        self._watches = ExitStack()

    def begin(self, kinds: Collection[type[Trigger]], report: Callable[[Occurrence], None]) -> None:
        """Watch for the events of these kinds of triggers; what is logged already is not one.

        Raises:
            EnvironmentFailure: Files cannot be watched.
        """
        if LogsLine in kinds or ChangesFile in kinds:
            changes = FileChanges(self._directory, self._changed, is_deep=ChangesFile in kinds)
            self._watches.callback(changes.close)
        if LogsLine in kinds:
            self._logs.listeners.append(self._logged)
            self._logs.catch_up()
        if Leads in kinds:
            self._watches.callback(in_background(self._follow_leader()).cancel)
        self._report = report

    def close(self) -> None:
        self._report = lambda _: None
        self._watches.close()

    def started(self, node: NodeId) -> None:
        """Report that ``node`` has a new process."""
        self._succession.restarted(node)
        self._report(Occurrence(Restarts, node))

    def _logged(self, line: LoggedLine) -> None:
        self._report(Occurrence(LogsLine, NodeId(line.node), line.text))

    def _changed(self, path: Path) -> None:
        name, *parts = path.relative_to(self._directory).parts
        if not self._runs(node := NodeId(name)):
            return  # It was Hearsay that changed the file, or the system's ``command``.
        if parts == [OUTPUT]:
            self._logs.catch_up(node)
        else:
            file = os.fsencode("/".join(parts)).decode(errors="replace")
            self._report(Occurrence(ChangesFile, node, file))

    async def _follow_leader(self) -> None:
        while True:
            leader = await self._leader()
            if leader is not None and self._succession.is_new(leader):
                self._report(Occurrence(Leads, leader))
            await pause(LEADER_INTERVAL_S)


# --------------------------------------------------------------------------------------
# Learn at once which files change in a tree of directories, from Linux's inotify(7).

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
