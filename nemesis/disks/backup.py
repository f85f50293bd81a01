"""Keep what damage has destroyed, so that a node that refuses its files can get them back."""

from __future__ import annotations

import hashlib
import stat
import subprocess
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.base import mounts
from hearsay.base.errors import EnvironmentFailure

CHUNK_BYTES: Final = 1 << 16
"""The bytes that are read at a time; a guess."""


@dataclass(frozen=True, slots=True)
class _Undo:
    """The ``original`` bytes of an overwrite, and what all files held right after it.

    ``digests`` has, for each file, the size of its content and the digest of that many bytes.
    """

    path: Path
    offset: int
    original: bytes
    digests: Mapping[Path, tuple[int, bytes]]


class Backup:
    """What one node's files held before they were damaged.

    There are two ways to repair them.  If bytes were overwritten, and the node has only added data
    since, those bytes are put back, which loses nothing.  Otherwise it takes a copy of the whole
    directory, which is kept only until the node serves clients again.

    Suppose that a fault flips a bit in the log of n0 (``overwrite``). If n0 refuses to start,
    ``repair`` makes it whole again. If n0 runs instead (``accept_damage``), the bit may still be
    flipped back later. But n0 may have built on it, so it stays ``is_damaged``.

    Attributes:
        is_damaged: False if the files hold no damage, and nothing that was made from it.
    """

    def __init__(self, directory: Path, excluded: Collection[str]) -> None:
        """``excluded`` names the entries of ``directory`` that are Hearsay's, and stay in place."""
        self.is_damaged = False
        self._directory = directory
        self._excluded = excluded
        self._copy = directory.with_name(f"{directory.name}.undamaged")
        self._undo: _Undo | None = None
        self._copy_may_be_outdated = False
        self._has_lasting_damage = False
        """True if the files will never be as they would have been without damage."""

    def overwrite(self, path: Path, offset: int, content: bytes) -> None:
        """Write ``content`` into a file at ``offset``; the node must be down."""
        follows_other_damage = self._copy.exists()
        self.prepare_for_damage()
        sizes = {file: content_size(file) for file in self._node_files()}
        original = _replace_bytes(path, offset, content)
        if not follows_other_damage:
            digests = {file: (size, _digest(file, size)) for file, size in sizes.items()}
            self._undo = _Undo(path, offset, original, digests)

    def prepare_for_damage(self) -> None:
        """Copy the directory, unless earlier damage has done so; the node must be down."""
        self.is_damaged = True
        self._undo = None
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
        self._undo = None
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
        """Undo the latest damage while the node is down; return whether that was possible."""
        if self._undo is not None and self._has_node_only_added_data(self._undo):
            _replace_bytes(self._undo.path, self._undo.offset, self._undo.original)
        elif self._copy.exists():
            if self._copy_may_be_outdated:
                self._has_lasting_damage = True
            self._empty_directory()
            mounts.move_into(self._directory, self._copy)
        else:
            return False

        self._drop_copy()
        self._undo = None
        self.is_damaged = self._has_lasting_damage
        return True

    def _has_node_only_added_data(self, undo: _Undo) -> bool:
        """Return whether every file still holds all that it held after the overwrite.

        etcd takes a zeroed block for the end of its log, erases all that follows, and only then
        refuses to start.  With just that block put back, it would crash, and be blamed for that.
        Another store would start with a log that looks whole, and be blamed for lost writes.
        """
        files = self._node_files()
        return all(
            file in files and _digest(file, size) == digest
            for file, (size, digest) in undo.digests.items()
        )

    def _node_files(self) -> set[Path]:
        return unshared_files(self._directory) - {self._directory / name for name in self._excluded}

    def _drop_copy(self) -> None:
        self._copy_may_be_outdated = False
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


def _digest(path: Path, size: int) -> bytes:
    """Return a digest of the first ``size`` bytes of a file."""
    digest = hashlib.sha256()
    with path.open("rb") as file:
        for at in range(0, size, CHUNK_BYTES):
            digest.update(file.read(min(CHUNK_BYTES, size - at)))
    return digest.digest()


def _replace_bytes(path: Path, offset: int, content: bytes) -> bytes:
    """Write ``content`` into a file at ``offset``, and return the bytes that were there."""
    with path.open("r+b") as file:
        file.seek(offset)
        replaced = file.read(len(content))
        file.seek(offset)
        file.write(content)
    return replaced
