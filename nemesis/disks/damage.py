"""Damage the data files of a user's node while the node is not running.

The globs in ``Files.targets`` select the files. Hearsay does not know what they contain, so it
causes only damage that every storage engine must expect from a disk.
"""

from __future__ import annotations

import os
import random
import shutil
import stat
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final

from hearsay.base import mounts
from hearsay.base.globs import matches, recursive_glob
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.interface.node_handle import HARNESS_FILES, SHARED_DIRECTORY

BLOCK_BYTES: Final = 1 << 12
"""The bytes in a block of a disk."""
# The sizes below are guesses.
PROTECTED_TAIL_BYTES: Final = 1 << 14
"""Nothing is overwritten in this many bytes at the end of a file: it could pass for a torn write.

Less is protected in a file that has grown little: if the run added 1,000 bytes, about the last 500.
"""
TRUNCATED_BYTES_MAX: Final = 1 << 14
"""A truncation cuts off at most this many bytes of data."""
CHUNK_BYTES: Final = 1 << 16
"""The bytes that are read at a time."""
LISTED_FILES_MAX: Final = 3


class DataFiles:
    """The files of one node that hold its durable data.

    Attributes:
        is_damaged: Whether the files may hold damage, or something that was made from it.
    """

    def __init__(
        self,
        directory: Path,
        patterns: Sequence[str],
        last_write: Callable[[Path], int] | None = None,
    ) -> None:
        """Select the data files in ``directory`` by ``patterns``; see ``Files.last_write``."""
        self._last_record_offset = last_write
        self._directory = directory.resolve()
        self.patterns: Final = tuple(patterns)
        self._initial_sizes: dict[Path, int] = {}
        self._initial_mtimes_ns: dict[Path, int] = {}
        self.is_damaged = False

    def record_baseline(self) -> None:
        """Record each file's data size, to recognize new data later; call before clients start."""
        for path in self.find():
            with suppress(FileNotFoundError):
                self._initial_mtimes_ns[path] = path.stat().st_mtime_ns
                self._initial_sizes[path] = content_size(path)

    def flip_bit(self, rng: random.Random, glob: str = "") -> Evidence:
        """Flip one bit of a byte that holds data."""
        if (target := self._choose_byte(rng, glob)) is None:
            return self._no_effect(glob)
        path, offset, _ = target
        bit = rng.randrange(8)
        (byte,) = _read(path, offset, offset + 1)
        self._overwrite(path, offset, bytes([byte ^ (1 << bit)]))
        where = f"byte {offset:,} of {self._describe(path)}"
        return Evidence(f"flipped bit {bit} of {where}", effect=True)

    def zero_block(self, rng: random.Random, glob: str = "") -> Evidence:
        """Overwrite a block that holds data with zeros."""
        if (target := self._choose_byte(rng, glob)) is None:
            return self._no_effect(glob)
        path, offset, protected_from = target
        start = offset - offset % BLOCK_BYTES
        size = min(BLOCK_BYTES, protected_from - start)
        self._overwrite(path, start, bytes(size))
        where = f"from byte {start:,} of {self._describe(path)}"
        return Evidence(f"zeroed {size:,} bytes {where}", effect=True)

    def _overwrite(self, path: Path, offset: int, content: bytes) -> None:
        self.is_damaged = True
        with path.open("r+b") as file:
            file.seek(offset)
            file.write(content)

    def truncate(self, rng: random.Random, glob: str = "") -> Evidence:
        """Cut a file off within the data that the node has written last."""
        if not (written := self._written_ranges(glob)):
            return self._no_effect(glob)
        path = rng.choice(list(written))
        span = written[path]
        file = self._describe(path)
        offset = rng.choice(span[-TRUNCATED_BYTES_MAX:])
        self.is_damaged = True
        os.truncate(path, offset)
        lost = f"{span.stop - offset:,} bytes of data"
        return Evidence(f"cut off {lost} from byte {offset:,} of {file}", effect=True)

    def copy(self, folder: Path, glob: str = "") -> dict[Path, Path]:
        """Copy the files into ``folder``, while the node may run; return the copy of each."""
        copies = {}
        for number, path in enumerate(self.find(glob)):
            with suppress(FileNotFoundError):
                copies[path] = shutil.copyfile(path, folder / str(number))
        return copies

    def restore(self, copies: Mapping[Path, Path], glob: str = "") -> Evidence:
        """Put back those of ``copies`` whose files have changed since."""
        descriptions = []
        for path in filter(copies.__contains__, self.find(glob)):
            if (offset := _first_difference(path, copies[path])) is not None:
                descriptions.append(
                    f"{self._describe(path)}, which differs from byte {offset:,} on"
                )
                self.is_damaged = True
                shutil.copyfile(copies[path], path)
        if not descriptions:
            return self._no_effect(glob)

        listed = "; of ".join(descriptions[:LISTED_FILES_MAX])
        if len(descriptions) > LISTED_FILES_MAX:
            listed += f"; and of {len(descriptions) - LISTED_FILES_MAX:,} more files"
        return Evidence(f"put back an older copy of {listed}", effect=True)

    def wipe(self) -> Evidence:
        """Delete everything in the node's directory but its output."""
        sizes = [_size(path) for path in DataFiles(self._directory, ("**/*",)).find()]
        output = [self._directory / name for name in HARNESS_FILES]
        mounts.clear_directory(self._directory, keep=output)
        self.is_damaged = False
        description = f"deleted all files: {len(sizes):,}, with {sum(sizes):,} bytes"
        return Evidence(description, effect=True)

    def find(self, glob: str = "") -> list[Path]:
        """Return the non-empty files that match ``glob``, or else the system's globs, now.

        The node's output is left out, and so is a file that is reached through a link or a mount,
        since it may be somebody else's.
        """
        patterns = (recursive_glob(glob),) if glob else self.patterns
        # ``Path.glob`` fails if the node removes a directory meanwhile.
        found = []
        for path in _unshared_files(self._directory):
            name = relative_name(self._directory, str(path))
            if name and any(matches(name, pattern) for pattern in patterns) and _size(path):
                found.append(path)
        return sorted(found)

    def _written_ranges(self, glob: str) -> dict[Path, range]:
        """Return the offsets of the data in the files that the node has written during the run.

        Of a file that has grown, these are the new data; zeros at the end are preallocated space.
        A ``glob`` may also name files that the node has not written.
        """
        written: dict[Path, range] = {}
        untouched: dict[Path, range] = {}
        for path in self.find(glob):
            initial_size = self._initial_sizes.get(path, 0)
            size = content_size(path)
            if not size:
                continue
            with suppress(FileNotFoundError):
                if size > initial_size:
                    written[path] = range(initial_size, size)
                elif size == initial_size and self._is_untouched(path):
                    untouched[path] = range(size)
                else:  # It was rewritten in place, or has shrunk.
                    written[path] = range(size)
        if glob and not written:
            return untouched  # The user has asked for these very files.
        return written

    def _is_untouched(self, path: Path) -> bool:
        return path.stat().st_mtime_ns == self._initial_mtimes_ns.get(path)

    def _choose_byte(self, rng: random.Random, glob: str) -> tuple[Path, int, int] | None:
        """Choose a byte other than zero; return its file, its offset, and where protection begins.

        Near the end of the data, damage would look like an unfinished write, which a node may
        rightly cut off.
        """
        written = self._written_ranges(glob)
        for path in rng.sample(list(written), len(written)):
            span = written[path]
            if self._last_record_offset is None:
                # Leave out the protected tail, which is at most about half of the data.
                protected_bytes = min(PROTECTED_TAIL_BYTES, len(span) // 2 + 1)
                span = span[:-protected_bytes]
            else:
                # The system says where its last record begins; all before that may be hit.
                span = range(min(span.stop, self._last_record_offset(path)))
            if span:
                # If only zeros follow the random offset, look again from the beginning.
                for start in (rng.choice(span), span.start):
                    if (offset := _first_nonzero_offset(path, start, span.stop)) is not None:
                        return path, offset, span.stop
        return None

    def _describe(self, path: Path) -> str:
        return f"{path.relative_to(self._directory)} ({_size(path):,} bytes)"

    def _no_effect(self, glob: str = "") -> Evidence:
        patterns = " or ".join(map(repr, (glob,) if glob else self.patterns))
        return Evidence(
            f"found no data to damage: {self._directory.name} has not written to any file that"
            f" matches {patterns} in {self._directory}. If it keeps its data elsewhere, or behind"
            " a link or a mount, let it use node.directory instead; shared files are never"
            " damaged, because they have no other copy",
            effect=False,
        )


def relative_name(directory: Path, path: str) -> str | None:
    """Return ``path`` relative to a node's ``directory``, or "." for the directory itself.

    Return ``None`` for a path outside it, and for the ``HARNESS_FILES``, which are Hearsay's.
    """
    prefix = f"{directory}/"
    if not f"{path}/".startswith(prefix):
        return None
    name = path[len(prefix) :] or "."
    return None if name in HARNESS_FILES else name


def reachable_name(directory: Path, path: str) -> str | None:
    """Return the ``relative_name`` of ``path`` in a node's ``directory`` or in the shared one."""
    return relative_name(directory, path) or relative_name(
        directory.with_name(SHARED_DIRECTORY), path
    )


def _unshared_files(directory: Path) -> set[Path]:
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


def _size(path: Path) -> int:
    """Return the size of a file; 0 if it is not a regular file, or the node has removed it."""
    try:
        status = path.stat()
    except FileNotFoundError:
        return 0
    return status.st_size if stat.S_ISREG(status.st_mode) else 0


def _read(path: Path, start: int, stop: int) -> bytes:
    with path.open("rb") as file:
        file.seek(start)
        return file.read(stop - start)


def _first_nonzero_offset(path: Path, start: int, stop: int) -> int | None:
    """Return the first offset from ``start`` to ``stop`` whose byte is not zero, if any."""
    for at in range(start, stop, CHUNK_BYTES):
        chunk = _read(path, at, min(at + CHUNK_BYTES, stop))
        if data := chunk.lstrip(b"\0"):
            return at + len(chunk) - len(data)
    return None


def _first_difference(path: Path, other: Path) -> int | None:
    """Return the first offset at which two files differ; ``None`` if they are equal."""
    with path.open("rb") as one, other.open("rb") as two:
        while (ours := one.read(CHUNK_BYTES)) == (theirs := two.read(CHUNK_BYTES)):
            if not ours:
                return None
        same = next(at for at in count() if ours[at : at + 1] != theirs[at : at + 1])
        return one.tell() - len(ours) + same
