"""Read the text of a history file piece by piece, whether it is compressed or not."""

from __future__ import annotations

import codecs
import gzip
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Final, NamedTuple, TypeAlias, cast

from hearsay.histories.errors import MalformedHistory, UnreadableHistory

PIECE: Final = 2**20
"""The number of bytes that are read at a time."""

VALUE_MAX: Final = 2**24
"""The most characters that a line or an entry may have, so that no file can fill the memory."""

_GZIP: Final = b"\x1f\x8b"

_UNPACKED_FREE: Final = 2**28
_UNPACKED_TIMES: Final = 200
"""A file is refused if it unpacks to more than this many times its size.

Files that unpack to at most ``_UNPACKED_FREE`` bytes are exempt.
"""

_JOURNAL: Final = "journal.jsonl"
_OF_ETCD: Final = "client-*/operations.json"
IN_STORE: Final = ("history.edn", "history.edn.gz", "history.txt", "jepsen.log", "latest")
"""The file names to try, in order, in a Jepsen store; "latest" links to a run directory."""

Progress: TypeAlias = Callable[[int], None]
"""A callback that receives the number of bytes read since its last call."""


class Place(NamedTuple):
    """A line and a column in a file, both counted from 1."""

    line: int
    column: int

    def after(self, text: str, end: int | None = None) -> Place:
        """Return the line and column right after ``text[:end]``, if ``text`` starts here."""
        end = len(text) if end is None else end
        lines = text.count("\n", 0, end)
        if not lines:
            return Place(self.line, self.column + end)
        return Place(self.line + lines, end - text.rfind("\n", 0, end))


BEGINNING: Final = Place(1, 1)


def file_of(path: Path) -> Path:
    """Return the history file in a directory, such as the results directory of a Jepsen test.

    Return any other path as it is, and also a report of etcd, which has a file for each client.

    Raises:
        UnreadableHistory: The directory holds no history.
    """
    if not path.is_dir() or any(path.glob(_OF_ETCD)):
        return path
    for name in (_JOURNAL, *IN_STORE):
        if (path / name).exists():
            return file_of(path / name)
    names = ", ".join(IN_STORE[:-1])
    problem = f"the directory has no {_JOURNAL} and no Jepsen history ({names}), nor {_OF_ETCD}"
    raise UnreadableHistory(str(path), problem)


def sources_of(path: Path) -> list[TextFile]:
    """Return the files of the history at ``path``: nearly always one.  See ``file_of``."""
    found = file_of(path)
    return [
        TextFile(file) for file in (sorted(found.glob(_OF_ETCD)) if found.is_dir() else [found])
    ]


@dataclass(frozen=True, slots=True)
class TextFile:
    """A file of text in UTF-8, perhaps compressed with gzip."""

    path: Path

    def size(self) -> int:
        """Return the size of the stored file in bytes.  Raises UnreadableHistory."""
        try:
            return self.path.stat().st_size
        except OSError as error:
            raise self._unreadable(error) from error

    def is_packed(self) -> bool:
        """Return whether the file is compressed.  Raises UnreadableHistory."""
        try:
            with self.path.open("rb") as stored:
                return stored.read(len(_GZIP)) == _GZIP
        except OSError as error:
            raise self._unreadable(error) from error

    def beginning(self, size: int) -> str:
        """Return the first ``size`` bytes as text, replacing any that are not valid UTF-8.

        Raises:
            UnreadableHistory: The file cannot be opened or read.
        """
        try:
            with self._opened() as (_, stream):
                return stream.read(size).decode("utf-8", "replace").removeprefix("\ufeff")
        except OSError as error:
            raise self._unreadable(error) from error
        except (EOFError, zlib.error):
            return ""

    def pieces(self, progress: Progress = lambda _: None) -> Iterator[str]:
        """Yield the whole text, about a megabyte at a time.

        Raises:
            UnreadableHistory: The file cannot be opened or read.
            MalformedHistory: The file is not text, or unpacks to an implausibly large size.
        """
        decoder = codecs.getincrementaldecoder("utf-8-sig")()
        place, taken, unpacked = BEGINNING, 0, 0
        try:
            with self._opened() as (packed, stream):
                while True:
                    block = stream.read(PIECE)
                    piece = self._decoded(decoder, block, place)
                    unpacked = unpacked + len(block)
                    before = taken
                    taken = packed.tell()
                    progress(taken - before)
                    if unpacked > max(_UNPACKED_FREE, _UNPACKED_TIMES * taken):
                        raise self.error_at(
                            f"the file unpacks to over {_UNPACKED_TIMES} times its size,"
                            " which is implausible for a history"
                        )
                    if (nul := piece.find("\0")) >= 0:
                        raise self.error_at(
                            "contains a zero byte: is the file damaged?", place.after(piece, nul)
                        )
                    yield piece
                    if not block:
                        return
                    place = place.after(piece)
        except OSError as error:
            raise self._unreadable(error) from error
        except (EOFError, zlib.error) as error:
            raise self.error_at(f"the gzip file is damaged: {error}", place) from error

    def lines(self, progress: Progress = lambda _: None) -> Iterator[str]:
        """Yield the text line by line.  Raises the same errors as ``pieces``."""
        rest, number = "", 1
        for piece in self.pieces(progress):
            *lines, rest = (rest + piece).split("\n")
            yield from lines
            number += len(lines)
            if len(rest) > VALUE_MAX:
                raise self.error_at(
                    f"the line is longer than {VALUE_MAX:,} characters", Place(number, 1)
                )
        if rest:
            yield rest

    def error_at(
        self, problem: str, place: Place | None = None, field: str | None = None
    ) -> MalformedHistory:
        """Return the error to raise for ``problem``; it names this file and ``place``."""
        line, column = (None, None) if place is None else place
        return MalformedHistory(problem, file=str(self.path), line=line, column=column, field=field)

    @contextmanager
    def _opened(self) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
        """Open the file.  Yield the raw stream (to measure progress) and the unpacked stream."""
        is_packed = self.is_packed()
        with self.path.open("rb") as stored:
            if not is_packed:
                yield stored, stored
                return
            with gzip.GzipFile(fileobj=stored) as unpacked:
                yield stored, cast("IO[bytes]", unpacked)

    def _decoded(self, decoder: codecs.IncrementalDecoder, block: bytes, place: Place) -> str:
        try:
            return decoder.decode(block, final=not block)
        except UnicodeDecodeError as error:
            raise self.error_at(
                f"not UTF-8: {error.reason}, byte 0x{error.object[error.start]:02x}",
                place.after(error.object[: error.start].decode()),
            ) from error

    def _unreadable(self, error: OSError) -> UnreadableHistory:
        return UnreadableHistory(str(self.path), error.strerror or str(error))
