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

from hearsay.base.globs import anywhere, matches
from hearsay.nemesis.disks.backup import Originals, Overwrite, own_files
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.node import RECORDS

BLOCK: Final = 1 << 12
"""The bytes in a block of a disk."""
CHUNK: Final = 1 << 16
"""The bytes that are read at a time."""
SPARED: Final = 1 << 14
"""Nothing is overwritten in this many bytes at the end of a file: it could pass for a torn write.

A file that has grown little is spared less: if the run added 1,000 bytes, about the last 500.
"""
CONTEXT: Final = 16
"""A flipped bit is known again by this many bytes around it."""
NAMED_MAX: Final = 3


class NamedFiles:
    """The files of one node that hold its durable data."""

    def __init__(
        self,
        directory: Path,
        patterns: Sequence[str],
        last_write: Callable[[Path], int] | None = None,
    ) -> None:
        """Select the data files in ``directory`` by ``patterns``; see ``Files.last_write``."""
        self._last_write = last_write
        self._directory = directory.resolve()
        self.patterns: Final = tuple(patterns)
        self._before: dict[Path, int] = {}
        self._modified: dict[Path, int] = {}
        self.originals: Final = Originals(self._directory, RECORDS)

    def begin(self) -> None:
        """Record each file's data size, to recognize new data later; call before clients start."""
        for path in self.find():
            with suppress(FileNotFoundError):
                self._modified[path] = path.stat().st_mtime_ns
                self._before[path] = content_size(path)

    def flip_bit(self, rng: random.Random, glob: str = "") -> Evidence:
        """Flip one bit of a byte that holds data."""
        if (aim := self._aim(rng, glob)) is None:
            return self._nothing(glob)
        (path, offset, _), bit = aim, rng.randrange(8)
        start = max(0, offset - CONTEXT)
        damaged = bytearray(original := _read(path, start, offset + 1))
        damaged[-1] ^= 1 << bit
        self.originals.patch(Overwrite(path, start, original, bytes(damaged)))
        return Evidence(f"flipped bit {bit} of byte {offset:,} of {self._describe(path)}", True)

    def zero_block(self, rng: random.Random, glob: str = "") -> Evidence:
        """Overwrite a block that holds data with zeros."""
        if (aim := self._aim(rng, glob)) is None:
            return self._nothing(glob)
        path, offset, stop = aim
        start = offset - offset % BLOCK
        original = _read(path, start, min(start + BLOCK, stop))
        self.originals.patch(Overwrite(path, start, original, bytes(len(original))))
        where = f"from byte {start:,} of {self._describe(path)}"
        return Evidence(f"zeroed {len(original):,} bytes {where}", True)

    def truncate(self, rng: random.Random, glob: str = "") -> Evidence:
        """Cut a file off within the data that the node has written last."""
        if not (written := self._written(glob)):
            return self._nothing(glob)
        path = rng.choice(list(written))
        span = written[path]
        file = self._describe(path)
        offset = rng.choice(span[-SPARED:])
        self.originals.expect_loss()
        os.truncate(path, offset)
        lost = f"{span.stop - offset:,} bytes of data"
        return Evidence(f"cut off {lost} from byte {offset:,} of {file}", True)

    def copy(self, folder: Path, glob: str = "") -> dict[Path, Path]:
        """Copy the files into ``folder``, while the node may run; return the copy of each."""
        copies = {}
        for number, path in enumerate(self.find(glob)):
            with suppress(FileNotFoundError):
                copies[path] = shutil.copyfile(path, folder / str(number))
        return copies

    def restore(self, copies: Mapping[Path, Path], glob: str = "") -> Evidence:
        """Put back those of ``copies`` whose files have changed since."""
        said = []
        for path in filter(copies.__contains__, self.find(glob)):
            if (offset := _first_difference(path, copies[path])) is not None:
                said.append(f"{self._describe(path)}, which differs from byte {offset:,} on")
                self.originals.expect_loss()
                shutil.copyfile(copies[path], path)
        if not said:
            return self._nothing(glob)
        more = f"; and of {len(said) - NAMED_MAX:,} more files" if len(said) > NAMED_MAX else ""
        return Evidence(f"put back an older copy of {'; of '.join(said[:NAMED_MAX])}{more}", True)

    def wipe(self) -> Evidence:
        """Delete everything in the node's directory but its output."""
        sizes = [_size(path) for path in NamedFiles(self._directory, ("**/*",)).find()]
        self.originals.expect_loss()
        self.originals.empty_directory()
        return Evidence(f"deleted all files: {len(sizes):,}, with {sum(sizes):,} bytes", True)

    def find(self, glob: str = "") -> list[Path]:
        """Return the non-empty files that match ``glob``, or else the system's globs, now.

        The node's output is left out, and so is a file that is reached through a link or a mount,
        since it may be somebody else's.
        """
        patterns = (anywhere(glob),) if glob else self.patterns
        # ``Path.glob`` fails if the node removes a directory meanwhile.
        return sorted(
            path
            for path in own_files(self._directory)
            if (name := name_in(self._directory, str(path)))
            and any(matches(name, each) for each in patterns)
            and _size(path)
        )

    def _written(self, glob: str) -> dict[Path, range]:
        """Return the offsets of the data in the files that the node has written during the run.

        Of a file that has grown, these are the new data; zeros at the end are preallocated space.
        A ``glob`` may also name files that the node has not written.
        """
        written: dict[Path, range] = {}
        idle: dict[Path, range] = {}
        for path in self.find(glob):
            start = self._before.get(path, 0)
            end = content_size(path)
            if end:
                with suppress(FileNotFoundError):
                    is_idle = start == end and path.stat().st_mtime_ns == self._modified.get(path)
                    (idle if is_idle else written)[path] = range(start if start < end else 0, end)
        return written or (idle if glob else {})

    def _aim(self, rng: random.Random, glob: str) -> tuple[Path, int, int] | None:
        """Choose a byte other than zero; return its file, its offset, and where damage must end.

        Near the end of the data, damage would look like an unfinished write, which a node may
        rightly cut off.
        """
        written = self._written(glob)
        for path in rng.sample(list(written), len(written)):
            span = written[path]
            if self._last_write is None:
                span = span[: -min(SPARED, len(span) // 2 + 1)]
            else:
                span = range(min(span.stop, self._last_write(path)))
            if span:
                for start in (rng.choice(span), span.start):
                    if (offset := _first_data(path, start, span.stop)) is not None:
                        return path, offset, span.stop
        return None

    def _describe(self, path: Path) -> str:
        return f"{path.relative_to(self._directory)} ({_size(path):,} bytes)"

    def _nothing(self, glob: str = "") -> Evidence:
        patterns = " or ".join(map(repr, (glob,) if glob else self.patterns))
        return Evidence(
            f"damaged nothing: the node has not written to any file in {self._directory} that"
            f" matches {patterns} (links and mounts are not followed)",
            effect=False,
        )


def name_in(directory: Path, path: str) -> str | None:
    """Return ``path`` relative to a node's ``directory``, or "." for the directory itself.

    Return ``None`` for a path outside it, and for the ``RECORDS``, which are Hearsay's.
    """
    prefix = f"{directory}/"
    if not f"{path}/".startswith(prefix):
        return None
    name = path[len(prefix) :] or "."
    return None if name in RECORDS else name


def _size(path: Path) -> int:
    """Return the size of a file; 0 if it is not a regular file, or the node has removed it."""
    try:
        known = path.stat()
    except FileNotFoundError:
        return 0
    return known.st_size if stat.S_ISREG(known.st_mode) else 0


def content_size(path: Path) -> int:
    """Return the size of a file without the zeros at its end; 0 if it is gone."""
    with suppress(FileNotFoundError), path.open("rb") as file:
        end = file.seek(0, 2)
        while end:
            start = max(0, end - CHUNK)
            file.seek(start)
            if content := file.read(end - start).rstrip(b"\0"):
                return start + len(content)
            end = start
    return 0


def _read(path: Path, start: int, stop: int) -> bytes:
    with path.open("rb") as file:
        file.seek(start)
        return file.read(stop - start)


def _first_data(path: Path, start: int, stop: int) -> int | None:
    """Return the first offset from ``start`` to ``stop`` whose byte is not zero, if any."""
    for at in range(start, stop, CHUNK):
        chunk = _read(path, at, min(at + CHUNK, stop))
        if data := chunk.lstrip(b"\0"):
            return at + len(chunk) - len(data)
    return None


def _first_difference(path: Path, other: Path) -> int | None:
    """Return the first offset at which two files differ; ``None`` if they are equal."""
    with path.open("rb") as one, other.open("rb") as two:
        while (ours := one.read(CHUNK)) == (theirs := two.read(CHUNK)):
            if not ours:
                return None
        same = next(at for at in count() if ours[at : at + 1] != theirs[at : at + 1])
        return one.tell() - len(ours) + same
