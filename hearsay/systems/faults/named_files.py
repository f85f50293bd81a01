"""Damage the data files of a user's node while the node is not running.

The globs in ``System.files`` select the files. Hearsay does not know what they contain, so it
causes only damage that every storage engine must expect from a disk.
"""

from __future__ import annotations

import os
import random
import stat
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.processes.bits import flip

OUTPUT: Final = "server.log"
"""The file in a node's directory that receives the node's output."""
BLOCK: Final = 1 << 16
SPARED: Final = 1 << 14
"""No bit is flipped in this many bytes at the end of a file: it could pass for a torn write.

A file that has grown little is spared less: if the run added 1,000 bytes, about the last 500.
"""
TORN_MAX: Final = 4
"""The most bytes that a simulated torn write appends: too few to be a whole record."""
AHEAD_MIN: Final = 4096
"""This many zeros at the end of a file mean that its space was preallocated."""


@dataclass(frozen=True, slots=True)
class Flipped:
    """A bit that was flipped; ``damaged`` is the new value of the byte at ``offset``."""

    path: Path
    offset: int
    bit: int
    damaged: int


class NamedFiles:
    """The files of one node that hold its durable data."""

    def __init__(self, directory: Path, patterns: Sequence[str]) -> None:
        """Select the node's data files by the globs ``patterns``, relative to ``directory``."""
        self._directory = directory.resolve()
        self._patterns = tuple(patterns)
        self._flipped: list[Flipped] = []
        self._before: dict[Path, int] = {}

    def begin(self) -> None:
        """Record each file's data size, to recognize new data later; call before clients start."""
        self._before = {path: content_size(path) for path in self.find()}

    @property
    def damaged(self) -> bool:
        """Return whether a bit was flipped that has not been flipped back."""
        return bool(self._flipped)

    def flip_bit(self, rng: random.Random) -> Evidence:
        """Flip one random bit in the data that the node has written since the run began.

        Two places are avoided. Near the end of the data, damage would look like an unfinished
        write, which a node may rightly cut off. In unused preallocated space, nobody would read it.
        """
        places = [place for path in self.find() if (place := self._written(path))[1]]
        if not places:
            return self._nothing()
        path, span = rng.choice(places)
        offset, bit = rng.choice(span), rng.randrange(8)
        flip(path, offset, bit)
        self._flipped.append(Flipped(path, offset, bit, _byte(path, offset)))
        where = f"byte {offset:,} of {path.relative_to(self._directory)}"
        return Evidence(f"flipped bit {bit} of {where} ({path.stat().st_size:,} bytes)", True)

    def tear(self, rng: random.Random) -> Evidence:
        """Simulate a torn write: append a partial record to the most recently modified file.

        The appended bytes are a copy of the first bytes that the node wrote to the file in this
        run, because those are known to start a record.
        """
        found = self.find()
        if not found:
            return self._nothing()
        path = max(found, key=lambda path: path.stat().st_mtime_ns)
        name, size = path.relative_to(self._directory), path.stat().st_size
        if _is_preallocated(path):
            return Evidence(
                f"did not tear a write in {name}: the file is preallocated, so the end of its data"
                " is unknown",
                effect=False,
            )
        with path.open("r+b") as file:
            before = self._before.get(path, 0)
            file.seek(before if before < size else 0)
            part = file.read(rng.randint(1, TORN_MAX))
            file.seek(0, os.SEEK_END)
            file.write(part)
        return Evidence(f"left {len(part)} bytes of an unfinished write at the end of {name}", True)

    def mend(self) -> bool:
        """Flip every damaged bit back, and return whether that was possible for all of them.

        A byte that has been overwritten since ``flip_bit`` is left as it is.
        """
        whole = True
        for one in reversed(self._flipped):
            if _byte(one.path, one.offset) == one.damaged and not _is_linked(one.path):
                flip(one.path, one.offset, one.bit)
            else:
                whole = False
        self._flipped.clear()
        return whole

    def find(self) -> list[Path]:
        """Return the non-empty files that match the globs now, except the node's output log.

        A file that is reached through a link is left out, since it may be somebody else's.
        """
        matching = {path for glob in self._patterns for path in self._directory.glob(glob)}
        node_files = matching - {self._directory / OUTPUT}
        return sorted(path for path in node_files if _size(path) and not _is_linked(path))

    def _written(self, path: Path) -> tuple[Path, range]:
        """Return ``path`` and the range of offsets in it at which a bit may be flipped.

        The range covers the data written in this run, except its end, where damage could be
        mistaken for a torn write.
        """
        start, end = self._before.get(path, 0), content_size(path)
        return path, range(start, end - min(SPARED, (end - start) // 2 + 1))

    def _nothing(self) -> Evidence:
        patterns = " or ".join(map(repr, self._patterns))
        return Evidence(
            f"damaged nothing: the node has not written to any file in {self._directory} that"
            f" matches {patterns} (links are not followed)",
            effect=False,
        )


def _size(path: Path) -> int:
    """Return the size of a file; 0 if it is not a regular file, or the node has removed it."""
    try:
        known = path.stat()
    except FileNotFoundError:
        return 0
    return known.st_size if stat.S_ISREG(known.st_mode) else 0


def _is_linked(path: Path) -> bool:
    """Return whether a symbolic link lies on the absolute ``path``, or the file has other names."""
    try:
        return path.resolve() != path or path.stat().st_nlink > 1
    except FileNotFoundError:
        return False


def _is_preallocated(path: Path) -> bool:
    """Return whether ``path`` ends in so many zeros that they must be preallocated space."""
    return _size(path) - content_size(path) >= AHEAD_MIN


def content_size(path: Path) -> int:
    """Return the size of a file without the zeros at its end; 0 if it is gone."""
    with suppress(FileNotFoundError), path.open("rb") as file:
        end = file.seek(0, 2)
        while end:
            start = max(0, end - BLOCK)
            file.seek(start)
            if content := file.read(end - start).rstrip(b"\0"):
                return start + len(content)
            end = start
    return 0


def _byte(path: Path, offset: int) -> int:
    """Return the byte at ``offset``; -1 if the file is gone or has become shorter."""
    try:
        with path.open("rb") as file:
            file.seek(offset)
            return next(iter(file.read(1)), -1)
    except FileNotFoundError:
        return -1
