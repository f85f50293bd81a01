"""What the disk certainly holds of a node's directories: their entries at their last syncs.

Suppose that a node writes ``state.tmp``, renames it to ``state``, and does not sync the directory.
The directory's last synced listing still has the old file under the name ``state``, so
``roll_back`` removes the new file and brings the old one back. That is possible because each listed
file is *pinned*: we hold a descriptor of it, which keeps its content after its name is gone.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TypeAlias

from hearsay.base.mounts import mount_points_under, walk
from hearsay.nemesis.disks.power import inodes
from hearsay.nemesis.disks.power.inodes import Inode, inode_of

_Listings: TypeAlias = dict[Inode, Mapping[str, Inode]]
"""For each directory, the inode behind each of its names."""


class DurableEntries:
    """The names that files, links and directories below ``root`` have after a power loss.

    A rename is never undone by half: a sync of either of its directories counts for both.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._pins: dict[Inode, int] = {}
        """A descriptor for each inode that was seen, which keeps it alive if it is deleted."""
        self._durable: _Listings = {}
        self._listings_at_stop: _Listings = {}
        self._sync_groups: dict[Inode, frozenset[Inode]] = {}
        """For each directory, those that renames have linked with it; they are synced together."""

    def __contains__(self, inode: Inode) -> bool:
        """Return whether a power loss may bring the file back, even if it has no name now."""
        return inode in self._pins

    def on_stop(self) -> None:
        self._listings_at_stop = self._stable_listings(self._pin_directories(self._root))

    def on_start(self) -> None:
        """Count the directories as synced that somebody else has changed since ``on_stop``."""
        listings = self._stable_listings(self._pin_directories(self._root))
        for directory, names in listings.items():
            if self._listings_at_stop.get(directory) != names:
                self.sync(directory)

    def sync(self, directory: Inode) -> None:
        if directory not in self._pins:
            self._pin_directories(self._root)  # It may be new.
        if directory in self._pins:
            self._durable |= self._stable_listings(self._sync_groups.get(directory, [directory]))

    def sync_all(self) -> None:
        self._durable |= self._stable_listings(self._pin_directories(self._root))

    def move(self, old: Path, new: Path) -> None:
        """Note a rename that is about to happen.  If it fails, more entries count as synced."""
        # Within one directory, a single sync covers both names anyway.
        if old.parent == new.parent or not new.is_relative_to(self._root):
            return
        if not (os.path.lexists(old) and new.parent.is_dir()):
            return  # The rename is going to fail.
        with suppress(FileNotFoundError, NotADirectoryError):  # Another thread was faster.
            if old.is_relative_to(self._root):
                ends = [self._pin(path.parent) for path in (old, new)]
                group = frozenset(ends).union(*(self._sync_groups.get(end, ()) for end in ends))
                self._sync_groups |= dict.fromkeys(group, group)
            elif stat.S_ISDIR(old.lstat().st_mode):
                # A directory comes in from outside, where we did not watch its syncs.  So all its
                # entries count as synced.
                self._durable |= self._stable_listings(self._pin_directories(old))

    def forget_deleted(self) -> None:
        """Let go of the files that have no name, and would get none back."""
        named = {inode for names in self._durable.values() for inode in names.values()}
        for inode in self._pins.keys() - named - self._sync_groups.keys():
            if not os.fstat(self._pins[inode]).st_nlink:
                os.close(self._pins.pop(inode))
                self._durable.pop(inode, None)

    def roll_back(
        self, may_hold_data: Callable[[Path], bool]
    ) -> tuple[list[Path], dict[Inode, Inode]]:
        """Undo all creations, renames and deletions that were not synced.

        A new file is removed only if ``may_hold_data`` accepts it.

        Returns:
            The paths that changed; and for the new inode of each recreated file, its old inode.
        """
        durable_inodes = dict(self._walk_durable(self._root, self._pin(self._root), ()))
        undone = set()
        path_by_inode = {}
        old_inode_by_new = {}

        # First remove the entries that were not synced, children before their parents.
        for path, status in reversed(walk(self._root).items()):
            is_file = not stat.S_ISDIR(status.st_mode)
            if self._survives(status, durable_inodes.get(path)) or (
                is_file and not may_hold_data(path)
            ):
                path_by_inode[inode_of(status)] = path
            elif is_file:
                path.unlink()
                undone.add(path)
            elif not any(path.iterdir()):
                path.rmdir()
                undone.add(path)

        # Then bring back those whose deletion or renaming was not synced.
        mounted = mount_points_under(self._root)
        for path, inode in durable_inodes.items():
            # A path behind a link or a mount may be somebody else's.
            is_foreign = path.parent.resolve() != path.parent or mounted & set(path.parents)
            if not os.path.lexists(path) and path.parent.is_dir() and not is_foreign:
                self._recreate(self._pins[inode], path, path_by_inode.get(inode))
                path_by_inode[inode] = path
                old_inode_by_new[inode_of(path.lstat())] = inode
                undone.add(path)
        return sorted(undone), old_inode_by_new

    def close(self) -> None:
        """Forget everything; the next ``on_start`` counts all entries as synced."""
        while self._pins:
            os.close(self._pins.popitem()[1])
        self._durable, self._listings_at_stop, self._sync_groups = {}, {}, {}

    def _pin(self, path: Path) -> Inode:
        descriptor = inodes.pin(path)
        inode = inode_of(os.fstat(descriptor))
        if self._pins.setdefault(inode, descriptor) != descriptor:
            os.close(descriptor)
        return inode

    def _pin_directories(self, top: Path) -> list[Inode]:
        found = []
        below = (path for path, status in walk(top).items() if stat.S_ISDIR(status.st_mode))
        for directory in (top, *below):
            with suppress(FileNotFoundError):
                found.append(self._pin(directory))
        return found

    def _stable_listings(self, directories: Collection[Inode]) -> _Listings:
        """List them until nothing changes: a rename that is under way can hide both its names."""
        before: _Listings | None = None
        while True:
            listings: _Listings = {inode: dict(self._names(inode)) for inode in directories}
            if listings == before:
                return listings
            before = listings

    def _names(self, directory: Inode) -> Iterator[tuple[str, Inode]]:
        with (
            suppress(FileNotFoundError),
            os.scandir(inodes.path_of(self._pins[directory])) as entries,
        ):
            for entry in entries:
                if entry.is_symlink() or entry.is_file() or entry.is_dir():
                    with suppress(FileNotFoundError):
                        yield entry.name, self._pin(Path(entry))

    def _walk_durable(
        self, path: Path, inode: Inode, ancestors: tuple[Inode, ...]
    ) -> Iterator[tuple[Path, Inode]]:
        for name, child in self._durable.get(inode, {}).items():
            # Listings from different syncs can form a cycle, if directories were moved.
            if child not in ancestors:
                yield path / name, child
                yield from self._walk_durable(path / name, child, (*ancestors, inode))

    @staticmethod
    def _survives(status: os.stat_result, wanted: Inode | None) -> bool:
        """Return whether an entry stays, given the inode that its name had at the last sync."""
        # Sockets and pipes are never rolled back.
        is_tracked = stat.S_IFMT(status.st_mode) in (stat.S_IFREG, stat.S_IFLNK, stat.S_IFDIR)
        return inode_of(status) == wanted or not is_tracked

    @staticmethod
    def _recreate(pin: int, path: Path, other_name: Path | None) -> None:
        """Bring a pinned entry back, with its owner, mode, times and extended attributes."""
        status, source = os.fstat(pin), inodes.path_of(pin)
        if stat.S_ISLNK(status.st_mode):
            path.symlink_to(os.readlink("", dir_fd=pin))
            os.lchown(path, status.st_uid, status.st_gid)
        elif stat.S_ISDIR(status.st_mode):
            path.mkdir()
            os.chown(path, status.st_uid, status.st_gid)
            shutil.copystat(source, path)
        elif other_name is not None:
            path.hardlink_to(other_name)
        else:
            with (
                inodes.force_open(source) as old,  # The mode protects extended attributes, too.
                inodes.open_fd(path, os.O_RDWR | os.O_CREAT | os.O_EXCL) as new,
            ):
                inodes.mirror(old, new)
                os.chown(path, status.st_uid, status.st_gid)
                shutil.copystat(source, path)
            path.chmod(stat.S_IMODE(status.st_mode))
