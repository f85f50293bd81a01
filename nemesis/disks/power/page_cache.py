"""What one node has written but not synced, and what a power loss does to it.

1. Nothing is discarded that a correct program may rely on. A file is rolled back only to a content
   that it had at or after its last sync; if that is unknown, it is left alone, and the evidence
   says so.
2. A file is watched from the moment before the node first opens it for writing. Comparing it with
   a copy finds all changes, also those through ``mmap``, so that most writes need no attention.
   A new file is watched from before the node's next call, while it is still empty.
3. The cache outlives the node's processes. What others change while the node is down is durable.
4. The node's *data* are the files that it has written while it served, among those that the system
   declares as possible data. A loss has taken effect only if it could roll back every one of them,
   and there is at least one: a lock file proves nothing about a log that lies elsewhere.

Each watched file has a *copy* (``DurableCopy``) of what it held at its last sync. If a file is
synced too often, the update is put off; the copy is *stale* meanwhile, and cannot be used (rule 1).

A node's life calls ``on_start`` and ``on_serving``; then, for each of its system calls, ``observe``
and one of ``open``, ``sync`` and the like; and ``on_stop``. A power loss follows with
``discard_unsynced``.
"""

from __future__ import annotations

import os
import random
import re
import stat
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from itertools import chain
from pathlib import Path
from typing import Final

from hearsay.base.mounts import mount_points_under, walk
from hearsay.nemesis.conditions import Tearing
from hearsay.nemesis.disks.power.durable_copy import DurableCopy, Loss
from hearsay.nemesis.disks.power.durable_entries import DurableEntries
from hearsay.nemesis.disks.power.inodes import (
    Inode,
    inode_of,
    path_of,
    pin,
    pin_descriptor,
    try_lstat,
)
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.system_call import SystemCall
from hearsay.system_under_test.interface.node_handle import LOG_FILE, SHARED_DIRECTORY
from hearsay.system_under_test.programs.processes.tree import find_writers

_STALE: Final = "synced too often to be followed"
_UNSEEN: Final = "not seen being opened"
_LINKED_OUTSIDE: Final = "has a name outside the node's directory"
_NOT_NAMED: Final = "not named by Files(durable=...)"
_OUTSIDE: Final = "outside the node's directory, or mounted there"
OUTSIDE_ADVICE: Final = (
    "; let Files(durable=...) name the data, and keep them in node.directory or, if several nodes"
    " open them, in node.shared_directory"
)
_STILL_POWERED: Final = "shared, and so rolled back only by a power loss of all nodes"
_LISTED_FILES_MAX: Final = 4
_UNNAMED: Final = re.compile(r"#\d+")
"""The name by which /proc shows a file that was made with O_TMPFILE, also after it is linked."""


class PageCache:
    """The unsynced state of the files below one directory.  It is not thread-safe."""

    def __init__(
        self,
        directory: Path,
        may_hold_data: Callable[[Path], bool],
        clock: Callable[[], float],
        *,
        loses_entries: bool,
    ) -> None:
        """Begin with nothing unsynced.

        Args:
            directory: Absolute and resolved. The copies are kept in its parent.
            may_hold_data: Returns whether a file may hold data, wherever it lies.
            clock: Returns seconds.
            loses_entries: Whether creations, renames and deletions need a sync of their directory.
        """
        self._directory = directory
        self._may_hold_data = may_hold_data
        self._clock = clock
        self._entries = DurableEntries(directory) if loses_entries else None
        self._copies: dict[Inode, DurableCopy] = {}
        self._copy_errors: dict[Inode, str] = {}
        """The reason for each file of which no copy could be made."""
        self._observers: dict[SystemCall, Callable[[], None]] = {}
        """For each call whose effect may be still to come, a function that looks for it."""
        self._unnamed: set[Inode] = set()
        """The watched files that were made with O_TMPFILE, and may yet get their first name."""
        self._outside: set[Path] = set()
        """The files out of reach that the node has opened for writing."""
        self._written_data: set[Path] = set()
        """The data (rule 4) of all incarnations since the last power loss."""
        self._serving_since_s = 0.0
        self._is_running = False
        self._stamps_at_stop: Mapping[Inode, tuple[int, int]] = {}
        """While the node is down: the size and time of each file, to see if it is changed."""

    @property
    def watched(self) -> Collection[Inode]:
        return tuple(self._copies)

    def on_start(self, now: datetime) -> None:
        """Call this just before the node starts."""
        self.on_stop()  # Perhaps nobody has reported the end of its last process.
        for inode, stamp in self._stamps_at_stop.items():
            # The copy is gone if it could not be brought up to date while the node was down.
            if inode in self._copies and stamp != self._stamp(inode):  # See rule 3.
                self._copies.pop(inode).close()

        self._is_running = True
        self._copy_errors = {}
        self.on_serving(now)
        if self._entries is not None:
            self._entries.on_start()

    def on_serving(self, now: datetime) -> None:
        """Note that the node's start is over: what it writes from ``now`` on is data."""
        self._serving_since_s = now.timestamp()

    def on_stop(self) -> None:
        """Call this when the node is dead, before anybody else touches its files."""
        if not self._is_running:
            return

        self.observe()
        self._observers.clear()
        self._copy_completed_writes()
        self._stamps_at_stop = {inode: self._stamp(inode) for inode in self._copies}
        self._is_running = False

        for path in (*walk(self._directory), *self._outside):
            if self._was_written_serving(path) and self._may_hold_data(path):
                self._written_data.add(path)
        if self._entries is not None:
            self._entries.on_stop()

    def observe_after(self, call: SystemCall, observer: Callable[[], None]) -> None:
        """Have ``observe`` call ``observer``, until it has seen all that ``call`` has done."""
        self._observers[call] = observer

    @property
    def awaits_effects(self) -> bool:
        return bool(self._observers)

    def observe(self, idle_thread: int | None = None) -> None:
        """Look at what earlier calls have done; do this before any other call can hide that.

        ``idle_thread`` is making another call, so its earlier ones have returned.
        """
        for call, observer in tuple(self._observers.items()):
            # Ask first, and look afterwards: the call may return in between.
            if call.tid == idle_thread or call.has_returned():
                del self._observers[call]
            observer()

    def open(self, path: Path) -> None:
        """Note that the node opens ``path`` for writing, and watch the file if there is one."""
        if not path.is_relative_to(self._directory):
            self._outside.add(path)
        elif (status := try_lstat(path)) is not None and self._should_watch(status):
            with self._drop_copy_on_error(inode_of(status)):
                if self._is_in_directory(path):
                    self._watch(inode_of(status), pin(path))
                else:
                    self._outside.add(path)

    def open_unnamed(self, call: SystemCall, status: os.stat_result) -> None:
        """Watch the file that ``call`` is about to change, if it was made here with O_TMPFILE."""
        if not (self._should_watch(status) and call.paths):
            return
        path = Path(call.paths[0])
        with self._drop_copy_on_error(inode_of(status)):
            if _UNNAMED.fullmatch(path.name) and self._is_in_directory(path):
                self._watch(inode_of(status), pin_descriptor(call))
                self._unnamed.add(inode_of(status))

    def rename_or_link(self, old: Path, new: Path, *, is_rename: bool) -> None:
        """Note that the node is about to rename or link a file."""
        if old in self._outside:
            self._outside.add(new)
        if is_rename and self._entries is not None and self._is_in_directory(new):
            self._entries.move(old, new)

    def hand_over(self, path: Path, heir: PageCache) -> None:
        """Leave the unsynced state of a file, or of those in a folder, to the cache ``heir``.

        A node writes a file in its own directory, and then moves it into the one that all nodes
        share.  The move does not sync it.
        """
        for status in filter(None, (try_lstat(path), *walk(path).values())):
            if (inode := inode_of(status)) in self._copies and inode not in heir._copies:
                heir._copies[inode] = self._copies.pop(inode)

    def change(self, inode: Inode, update: Callable[[DurableCopy], None]) -> None:
        """Apply ``update`` to the copy of a file, if it is watched."""
        if inode in self._copies:
            with self._drop_copy_on_error(inode):
                update(self._copies[inode])

    def sync(self, files: Iterable[Inode], *, force: bool) -> None:
        """Count the files as synced.  A copy that is too costly now is left for ``catch_up``."""
        for inode in files:
            if (copy := self._copies.get(inode)) is not None:
                copy.is_stale = True  # The file is now more durable than its copy shows.
                if force or copy.is_within_budget(self._clock()):
                    with self._drop_copy_on_error(inode):
                        copy.update(self._clock())

    def sync_directory(self, directory: Inode) -> None:
        if self._entries is not None:
            self._entries.sync(directory)

    def sync_all_directories(self) -> None:
        if self._entries is not None:
            self._entries.sync_all()

    def is_stale(self, inode: Inode) -> bool:
        return inode in self._copies and self._copies[inode].is_stale

    def catch_up(self, *, force: bool = False) -> None:
        """Make the copies that were put off, and drop those of deleted files; call this often."""
        self.observe()
        self.sync(filter(self.is_stale, self.watched), force=force)
        if not self._is_running:
            return

        self._copy_completed_writes()
        if self._entries is not None:
            self._entries.forget_deleted()
        self._unnamed = set(filter(self._may_get_a_name, self._unnamed))
        for inode in self.watched:
            may_return = self._entries is not None and inode in self._entries
            if not (may_return or inode in self._unnamed or self._status(inode).st_nlink):
                self._copies.pop(inode).close()

    def _may_get_a_name(self, inode: Inode) -> bool:
        """Return whether a file that was made with O_TMPFILE is still open, and has no name."""
        if inode not in self._copies or self._status(inode).st_nlink:
            return False
        return bool(find_writers(os.getpid(), path_of(self._copies[inode].pin_fd)))

    def discard_unsynced(
        self,
        torn: Tearing,
        rng: random.Random,
        also_cut: Collection[Path] = (),
        *,
        has_synced: bool = False,
    ) -> Evidence:
        """Discard what the dead node had not synced. All that remains is durable.

        ``also_cut`` are directories that lose power at the same time, such as the shared one.  What
        the node wrote there is not reported as out of reach.  If the node ``has_synced`` files in
        its directory, those are its data, and a file outside, such as a log, does not matter.
        """
        self.on_stop()
        undone: Sequence[Path] = ()
        originals: Mapping[Inode, Inode] = {}
        if self._entries is not None:
            undone, originals = self._entries.roll_back(self._may_hold_data)

        losses: dict[Path, Loss | None] = {}
        skipped = defaultdict(list)  # The files that keep their unsynced data, by the reason.
        for path, present_inode, has_name_outside in self._files():
            # A file that was just brought back has a new inode, but its copy is under the old one.
            inode = originals.get(present_inode, present_inode)
            if inode not in self._copies:
                # If an older file has its name back, the data that were written there are gone.
                if path in self._written_data and path not in undone:
                    skipped[self._copy_errors.get(inode, _UNSEEN)].append(path)
            elif has_name_outside:
                skipped[_LINKED_OUTSIDE].append(path)
            elif self.is_stale(inode):
                skipped[_STALE].append(path)
            else:
                losses[path] = self._copies[inode].roll_back(path, torn, rng)
        for reason, path in self._out_of_reach(also_cut):
            skipped[reason].append(path)

        evidence = self._evidence(losses, undone, skipped, has_synced=has_synced)
        self.close()
        return evidence

    def _out_of_reach(self, also_cut: Collection[Path]) -> Iterator[tuple[str, Path]]:
        """Yield (reason, file) for what the node has written where no rollback was even tried."""
        shared = self._directory.with_name(SHARED_DIRECTORY)
        for path in sorted(self._written_data & self._outside):
            is_covered = self._is_in_directory(path) or any(map(path.is_relative_to, also_cut))
            if path.exists() and not is_covered:
                is_shared = path.is_relative_to(shared) and shared != self._directory
                yield _STILL_POWERED if is_shared else _OUTSIDE, path

        if not self._written_data:  # Perhaps the globs miss the files that hold the data.
            for path in sorted(filter(self._was_written_serving, walk(self._directory))):
                if path.name != LOG_FILE and not self._may_hold_data(path):
                    yield _NOT_NAMED, path

    def close(self) -> None:
        """Count everything as durable, and free the copies.  The node must be dead."""
        while self._copies:
            self._copies.popitem()[1].close()
        self._is_running = False
        self._stamps_at_stop, self._written_data, self._outside = {}, set(), set()
        if self._entries is not None:
            self._entries.close()

    def _is_in_directory(self, path: Path) -> bool:
        if not path.is_relative_to(self._directory):
            return False
        return not any(map(path.is_relative_to, mount_points_under(self._directory)))

    def _was_written_serving(self, path: Path) -> bool:
        if (status := try_lstat(path)) is None or not stat.S_ISREG(status.st_mode):
            return False
        return status.st_size > 0 and status.st_mtime > self._serving_since_s

    def _copy_completed_writes(self) -> None:
        for inode in self.watched:
            self.change(inode, DurableCopy.copy_completed_writes)

    def _should_watch(self, status: os.stat_result) -> bool:
        return stat.S_ISREG(status.st_mode) and inode_of(status) not in self._copies

    def _watch(self, inode: Inode, pin_fd: int) -> None:
        """Begin to watch a file; what it holds now counts as durable."""
        copy = DurableCopy(pin_fd, self._directory.parent)
        if inode_of(os.fstat(pin_fd)) != inode:  # Another thread has just replaced it.
            copy.close()
            return
        self._copies[inode] = copy
        copy.update(self._clock())

    @contextmanager
    def _drop_copy_on_error(self, inode: Inode) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            self._copy_errors[inode] = f"no copy could be made: {error.strerror}"
            if inode in self._copies:
                self._copies.pop(inode).close()

    def _stamp(self, inode: Inode) -> tuple[int, int]:
        status = self._status(inode)
        return status.st_size, status.st_mtime_ns

    def _status(self, inode: Inode) -> os.stat_result:
        """Return the status of a watched file, even if it has been renamed or deleted."""
        return os.fstat(self._copies[inode].pin_fd)

    def _files(self) -> Iterator[tuple[Path, Inode, bool]]:
        """Yield (path, inode, has a name outside) once for each file that may hold data."""
        found = walk(self._directory)
        names = defaultdict(list)
        for path in sorted(found):
            if stat.S_ISREG(found[path].st_mode):
                names[inode_of(found[path])].append(path)
        for inode, paths in names.items():
            if chosen := list(filter(self._may_hold_data, paths)):
                yield chosen[0], inode, found[chosen[0]].st_nlink > len(paths)

    def _evidence(
        self,
        losses: Mapping[Path, Loss | None],
        undone: Sequence[Path],
        skipped: Mapping[str, Sequence[Path]],
        *,
        has_synced: bool,
    ) -> Evidence:
        """Describe the loss.  ``losses`` has ``None`` for a file that was wholly synced."""
        lost = {path: loss for path, loss in losses.items() if loss is not None}
        damaged = [path for path in lost if lost[path].lost_sectors]
        damaged.sort(key=lambda path: lost[path].lost_sectors, reverse=True)
        resized = [path for path in lost if not lost[path].lost_sectors]

        parts = []
        if damaged:
            count = sum(loss.lost_sectors for loss in lost.values())
            unsynced = sum(loss.unsynced_sectors for loss in lost.values())
            parts.append(
                f"lost {count:,} of {unsynced:,} unsynced sectors of {self._format_paths(damaged)}"
            )
        if resized:
            parts.append(f"lost the new size of {self._format_paths(resized)}")
        if undone:
            parts.append(f"lost the changes to the names {self._format_paths(undone)}")

        # The fault has taken effect if it reached some data, and missed none (rule 4).
        covered_data = self._written_data & {*losses, *undone}
        missed = self._written_data.intersection(chain.from_iterable(skipped.values()))
        if has_synced:
            missed.difference_update(skipped.get(_OUTSIDE, ()))
        if not parts:
            reason = (
                "all was synced"
                if covered_data
                else "it had no unsynced data in any file that this fault covers"
            )
            parts.append(f"lost nothing, because {reason}")
        elif not covered_data:
            # It lost only files from its start, such as a lock file, which prove nothing.
            parts.append("had written no data since its start")
        parts += [
            f"kept {self._format_paths(paths)} ({reason})" for reason, paths in skipped.items()
        ]

        advice = OUTSIDE_ADVICE if _OUTSIDE in skipped else ""
        node = self._directory.name
        lost_paths = dict.fromkeys([*damaged, *resized, *undone])
        return Evidence(
            f"{node} {', and '.join(parts)}{advice}",
            effect=bool(covered_data) and not missed,
            lost_files=tuple((node, self._relative_name(path)) for path in lost_paths),
            outside_files=tuple(map(self._relative_name, skipped.get(_OUTSIDE, ()))),
        )

    def _relative_name(self, path: Path) -> str:
        name = str(path).removeprefix(f"{self._directory}/")
        return name.removeprefix(f"{self._directory.parent}/")

    def _format_paths(self, paths: Sequence[Path]) -> str:
        named = ", ".join(map(self._relative_name, paths[:_LISTED_FILES_MAX]))
        if len(paths) > _LISTED_FILES_MAX:
            return f"{named} and {len(paths) - _LISTED_FILES_MAX:,} more"
        return named
