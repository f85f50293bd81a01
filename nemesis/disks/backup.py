"""Keep what damage has destroyed, so that a node that refuses its files can get them back."""

from __future__ import annotations

import stat
import subprocess
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Final

from hearsay.base import mounts
from hearsay.base.errors import EnvironmentFailure

CHUNK_BYTES: Final = 1 << 16
"""The bytes that are read at a time; a guess."""


@dataclass(frozen=True, slots=True)
class Overwrite:
    """Bytes of a file, from ``offset`` on, as they were and as damage has made them."""

    path: Path
    offset: int
    original: bytes
    damaged: bytes

    def apply(self) -> None:
        self._write(self.damaged)

    def revert(self) -> bool:
        """Put the original back and return true, unless the node has changed these bytes."""
        with suppress(OSError), self.path.open("rb") as file:
            file.seek(self.offset)
            if file.read(len(self.damaged)) == self.damaged:
                self._write(self.original)
                return True
        return False

    def _write(self, content: bytes) -> None:
        with self.path.open("r+b") as file:
            file.seek(self.offset)
            file.write(content)


class Backup:
    """What one node's files held before they were damaged.

    Bytes that were overwritten can be put back at any time, and nothing that the node has written
    since is lost by that.  Other data come back only with a copy of the whole directory, which is
    kept only until the node serves clients again.

    Suppose that a fault flips a bit in the log of n0 (``overwrite``). If n0 refuses to start,
    ``repair`` flips it back, and n0 is whole again. If n0 runs instead (``accept_damage``), the bit
    can still be flipped back later. But n0 may have built on it, so it stays ``is_damaged``.

    Attributes:
        is_damaged: False if the files hold no damage, and nothing that was made from it.
    """

    def __init__(self, directory: Path, excluded: Collection[str]) -> None:
        """``excluded`` names the entries of ``directory`` that are Hearsay's, and stay in place."""
        self.is_damaged = False
        self._directory = directory
        self._excluded = excluded
        self._copy = directory.with_name(f"{directory.name}.undamaged")
        self._overwrites: list[Overwrite] = []
        self._only_copy_can_repair = False
        self._copy_may_be_outdated = False
        self._has_lasting_damage = False
        """True if the files will never be as they would have been without damage."""

    def overwrite(self, overwrite: Overwrite) -> None:
        self._begin_damage()
        overwrite.apply()
        self._overwrites.append(overwrite)

    def prepare_for_loss(self) -> None:
        """Prepare for damage that takes data away; the node must be down."""
        self._begin_damage()
        self._only_copy_can_repair = True

    def _begin_damage(self) -> None:
        """Mark the files as damaged, and copy the directory unless earlier damage has done so."""
        self.is_damaged = True
        if self._copy.exists():
            return
        # Unlike shutil, cp keeps owners, holes, hard links and sockets.
        command = ("cp", "-a", str(self._directory), str(self._copy))
        result = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
        if result.returncode:
            raise EnvironmentFailure(f"cannot copy {self._directory}: {result.stderr.strip()}")

    def wipe(self) -> None:
        """Delete the node's files, and with them all their damage."""
        self._empty_directory()
        self._drop_copy()
        self._overwrites.clear()
        self.is_damaged = self._has_lasting_damage = False

    def _empty_directory(self) -> None:
        """Delete all that the node has in its directory, but nothing behind a link or a mount."""
        mounts.clear_directory(
            self._directory, keep=[self._directory / name for name in self._excluded]
        )

    def record_ready(self) -> None:
        """Note that the node became ready; the copy may lack what it has told others since."""
        self._copy_may_be_outdated = True

    def accept_damage(self) -> None:
        """Note that the node runs with the damage, which may spread from now on."""
        self._has_lasting_damage = True
        self._drop_copy()

    def repair(self) -> bool:
        """Undo as much damage as is possible while the node is down; return whether any was."""
        reverted = self._revert_overwrites()
        # Reverting is not enough if data were taken away, or if an overwrite cannot be reverted
        # because the node has changed those bytes or their file.
        needs_copy = self._copy.exists() and (
            self._only_copy_can_repair or not all(reverted) or self._has_node_dropped_data()
        )
        if needs_copy:
            if self._copy_may_be_outdated:
                self._has_lasting_damage = True
            self._empty_directory()
            mounts.move_into(self._directory, self._copy)
            self._revert_overwrites()  # Some overwrites may be older than the copy.

        self._drop_copy()
        self._overwrites.clear()
        self.is_damaged = self._has_lasting_damage
        return needs_copy or any(reverted)

    def _revert_overwrites(self) -> list[bool]:
        """Undo the overwrites, newest first; return for each whether that was still possible."""
        own = unshared_files(self._directory)
        return [
            overwrite.path in own and overwrite.revert() for overwrite in reversed(self._overwrites)
        ]

    def _has_node_dropped_data(self) -> bool:
        """Return whether a file lacks anything that it held before the damage.

        etcd takes a zeroed block for the end of its log, erases all that follows, and only then
        refuses to start.  With just that block put back, it would crash, and be blamed for that.
        """
        for before in unshared_files(self._copy):
            now = self._directory / before.relative_to(self._copy)
            differs_at = first_difference(before, now) if now.is_file() else 0
            if differs_at is not None and differs_at < content_size(before):
                return True
        return False

    def _drop_copy(self) -> None:
        self._only_copy_can_repair = self._copy_may_be_outdated = False
        mounts.remove_tree(self._copy)


def unshared_files(directory: Path) -> set[Path]:
    """Return the regular files below ``directory`` that have no other name, and are not mounted."""
    found = mounts.walk(directory).items()
    return {path for path, status in found if stat.S_ISREG(status.st_mode) and status.st_nlink == 1}


def content_size(path: Path) -> int:
    """Return the size of a file without the zeros at its end; 0 if it is gone."""
    with suppress(FileNotFoundError), path.open("rb") as file:
        end = file.seek(0, 2)
        while end:
            start = max(0, end - CHUNK_BYTES)
            file.seek(start)
            if content := file.read(end - start).rstrip(b"\0"):
                return start + len(content)
            end = start
    return 0


def first_difference(path: Path, other: Path) -> int | None:
    """Return the first offset at which two files differ; ``None`` if they are equal."""
    with path.open("rb") as one, other.open("rb") as two:
        while (ours := one.read(CHUNK_BYTES)) == (theirs := two.read(CHUNK_BYTES)):
            if not ours:
                return None
        same = next(at for at in count() if ours[at : at + 1] != theirs[at : at + 1])
        return one.tell() - len(ours) + same
