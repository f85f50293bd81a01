"""What one node has written but not synced, and what a power loss does to it.

1. Nothing is discarded that a correct program may rely on. A file is rolled back only to a content
   that it had at or after its last sync; if that is unknown, it is left alone, and the evidence
   says so.
2. A file is watched from the moment before the node first opens it for writing. Comparing it with
   a copy finds all changes, also those through ``mmap``, so that no write needs to be trapped.
3. The cache outlives the node's processes. What others change while the node is down is durable.
"""

from __future__ import annotations

import os
import random
import stat
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Evidence, Tearing
from hearsay.systems.faults.power.durable_copy import DurableCopy, Loss
from hearsay.systems.faults.power.entries import DurableEntries
from hearsay.systems.faults.power.inodes import Inode, inode_of, walk

_WRITTEN_THROUGH: Final = "each write is synced"
_BEHIND: Final = "synced too often to be followed"
_UNSEEN: Final = "not seen being opened"
_SHARED: Final = "has a name outside the node's directory"
_NAMED_MAX: Final = 4


class PageCache:
    """The unsynced state of the files below one directory.  It is not thread-safe."""

    def __init__(
        self,
        directory: Path,
        is_chosen: Callable[[Path], bool],
        clock: Callable[[], float],
        *,
        loses_entries: bool,
    ) -> None:
        """Begin with nothing unsynced.

        Args:
            directory: Absolute and resolved. The copies are kept in its parent.
            is_chosen: Returns whether a power loss may hit a file.
            clock: Returns seconds.
            loses_entries: Whether creations, renames and deletions need a sync of their directory.
        """
        self._directory = directory
        self._is_chosen = is_chosen
        self._clock = clock
        self._entries = DurableEntries(directory) if loses_entries else None
        self._copies: dict[Inode, DurableCopy] = {}
        self._left_alone: dict[Inode, str] = {}
        """The reason for each file that cannot be followed in this life."""
        self._creating: dict[Path, bool] = {}
        """For each file that is about to be created, whether each write will be synced."""
        self._inherited: set[Inode] = set()
        self._at_rest: Mapping[Inode, object] | None = {}
        """While the node is down: the marks by which to see whether a file is changed."""

    @property
    def watched(self) -> Collection[Inode]:
        return tuple(self._copies)

    def wake(self) -> None:
        """Call this just before the node starts."""
        self.rest()
        for inode, marks in (self._at_rest or {}).items():
            if marks != self._marks(inode):
                self._copies.pop(inode).close()
        self._at_rest, self._left_alone = None, {}
        self._inherited = set(map(inode_of, walk(self._directory).values()))
        if self._entries is not None:
            self._entries.wake()

    def rest(self) -> None:
        """Call this when the node is dead, before anybody else touches its files."""
        if self._at_rest is None:
            self.find_created()
            self._creating.clear()
            self._at_rest = {inode: self._marks(inode) for inode in self._copies}
            if self._entries is not None:
                self._entries.rest()

    def open(self, path: Path, *, creates: bool, writes_through: bool) -> None:
        """Note that the node is about to open ``path`` for writing, or to truncate it."""
        if not writes_through and not path.is_relative_to(self._directory):
            return
        if (status := _status(path)) is not None:
            self._watch(path, status, is_new=False, writes_through=writes_through)
        elif creates and _status(path.parent) is not None:
            self._creating[path] = writes_through or self._creating.get(path, False)

    def find_created(self) -> None:
        """Watch the files that have come into being; call this before noting any other call."""
        for path in tuple(self._creating):
            if (status := _status(path)) is not None:
                self._watch(path, status, is_new=True, writes_through=self._creating.pop(path))

    def name(self, old: Path, new: Path, *, moves: bool) -> None:
        """Note that the node is about to rename or link a file."""
        for path, writes_through in tuple(self._creating.items()):
            if path.is_relative_to(new) and not writes_through:
                del self._creating[path]  # What appears there now is not a new, empty file.
        if moves and self._entries is not None:
            self._entries.move(old, new)

    def write_through(self, inode: Inode) -> None:
        self._leave_alone(inode, _WRITTEN_THROUGH)

    def sync(self, files: Iterable[Inode], *, at_any_cost: bool) -> None:
        """Count the files as synced.  A copy that is too dear just now is left for ``catch_up``."""
        for inode in files:
            if (copy := self._copies.get(inode)) is not None:
                copy.is_behind = True
                if at_any_cost or copy.is_affordable(self._clock()):
                    with self._trying(inode):
                        copy.update(self._clock())

    def sync_directory(self, directory: Inode | None) -> None:
        """Count the entries of one directory as synced, or with ``None`` those of all."""
        if self._entries is None:
            return
        if directory is None:
            self._entries.sync_all()
        else:
            self._entries.sync(directory)

    def is_behind(self, inode: Inode) -> bool:
        return inode in self._copies and self._copies[inode].is_behind

    def catch_up(self, *, at_any_cost: bool = False) -> None:
        """Make the copies that were put off, and drop those of deleted files; call this often."""
        self.sync(filter(self.is_behind, self.watched), at_any_cost=at_any_cost)
        if self._at_rest is not None:
            return
        if self._entries is not None:
            self._entries.forget_deleted()
        for inode in self.watched:
            may_return = self._entries is not None and inode in self._entries
            if not may_return and not os.fstat(self._copies[inode].pin).st_nlink:
                self._copies.pop(inode).close()

    def lose(self, torn: Tearing, rng: random.Random) -> Evidence:
        """Discard what the dead node had not synced. All that remains is durable."""
        self.rest()
        undone: Sequence[Path] = ()
        originals: Mapping[Inode, Inode] = {}
        if self._entries is not None:
            undone, originals = self._entries.roll_back(self._is_chosen)
        losses: dict[Path, Loss | None] = {}
        left_alone = defaultdict(list)
        for path, found, is_shared in self._files():
            inode = originals.get(found, found)
            if (why := self._why_left_alone(inode, is_shared=is_shared)) is not None:
                left_alone[why].append(path)
            elif inode in self._copies:
                losses[path] = self._copies[inode].roll_back(path, torn, rng)
        self.close()
        return self._evidence(losses, undone, left_alone)

    def close(self) -> None:
        """Count everything as durable, and free the copies.  The node must be dead."""
        while self._copies:
            self._copies.popitem()[1].close()
        self._at_rest = {}
        if self._entries is not None:
            self._entries.close()

    def _watch(
        self, path: Path, status: os.stat_result, *, is_new: bool, writes_through: bool
    ) -> None:
        inode = inode_of(status)
        if not stat.S_ISREG(status.st_mode):
            return
        if writes_through:
            self.write_through(inode)
        elif inode not in self._copies and inode not in self._left_alone:
            with self._trying(inode):
                copy = DurableCopy(path, self._directory.parent)
                if inode_of(os.fstat(copy.pin)) != inode:  # Another thread has just replaced it.
                    copy.close()
                    return
                self._copies[inode] = copy
                if not is_new:
                    copy.update(self._clock())

    @contextmanager
    def _trying(self, inode: Inode) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            self._leave_alone(inode, f"no copy could be made: {error.strerror}")

    def _leave_alone(self, inode: Inode, why: str) -> None:
        self._left_alone[inode] = why
        if inode in self._copies:
            self._copies.pop(inode).close()

    def _marks(self, inode: Inode) -> object:
        status = os.fstat(self._copies[inode].pin)
        return status.st_size, status.st_mtime_ns

    def _files(self) -> Iterator[tuple[Path, Inode, bool]]:
        """Yield each chosen file once, and whether it has a name elsewhere, too."""
        found, names = walk(self._directory), defaultdict(list)
        for path in sorted(found):
            if stat.S_ISREG(found[path].st_mode):
                names[inode_of(found[path])].append(path)
        for inode, paths in names.items():
            if chosen := list(filter(self._is_chosen, paths)):
                yield chosen[0], inode, found[chosen[0]].st_nlink > len(paths)

    def _why_left_alone(self, inode: Inode, *, is_shared: bool) -> str | None:
        if inode not in self._copies:
            return self._left_alone.get(inode, None if inode in self._inherited else _UNSEEN)
        if is_shared:
            return _SHARED
        return _BEHIND if self.is_behind(inode) else None

    def _evidence(
        self,
        losses: Mapping[Path, Loss | None],
        undone: Sequence[Path],
        left_alone: Mapping[str, Sequence[Path]],
    ) -> Evidence:
        lost = {path: loss for path, loss in losses.items() if loss is not None}
        hit = [path for path in sorted(lost, key=lambda path: -lost[path].lost) if lost[path].lost]
        said = []
        if hit:
            count = sum(loss.lost for loss in lost.values())
            unsynced = sum(loss.unsynced for loss in lost.values())
            said.append(f"lost {count:,} of {unsynced:,} unsynced sectors of {self._list(hit)}")
        if resized := [path for path in lost if not lost[path].lost]:
            said.append(f"lost the new size of {self._list(resized)}")
        if undone:
            said.append(f"lost the changes to the names {self._list(undone)}")
        effect = bool(said or losses) or _WRITTEN_THROUGH in left_alone
        if not said:
            why = "all was synced" if effect else "no writing to its files could be followed"
            said.append(f"lost nothing, because {why}")
        said += [f"kept {self._list(paths)} ({why})" for why, paths in left_alone.items()]
        return Evidence(f"{self._directory.name} {', and '.join(said)}", effect)

    def _list(self, paths: Sequence[Path]) -> str:
        named = ", ".join(str(path.relative_to(self._directory)) for path in paths[:_NAMED_MAX])
        return named + f" and {len(paths) - _NAMED_MAX:,} more" * (len(paths) > _NAMED_MAX)


def _status(path: Path) -> os.stat_result | None:
    """Return ``None`` if there is no such file, or none that the node could open."""
    try:
        return path.lstat()
    except OSError:
        return None
