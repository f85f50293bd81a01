"""Read the text of a history file piece by piece, whether it is compressed or not."""

from __future__ import annotations

import gzip
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from io import BytesIO, TextIOWrapper
from pathlib import Path
from typing import IO, Final, TypeAlias, cast

from msgspec import Struct

from hearsay.base.files import open_input
from hearsay.base.saved_text import ENCODING, Location, NotText, decode_blocks
from hearsay.histories.errors import MalformedHistory, UnreadableHistory

BLOCK_BYTES: Final = 2**17
"""The bytes that are read at a time; so few that the work on them stays in the CPU's cache."""

VALUE_CHARS_MAX: Final = 2**24
"""The most characters that a line or an entry may have, so that no file can fill the memory."""

_GZIP_MAGIC: Final = b"\x1f\x8b"

_RATIO_EXEMPT_BYTES: Final = 2**28
_GZIP_RATIO_MAX: Final = 200
"""A file is refused if it unpacks to more than this many times its size.

Files that unpack to at most ``_RATIO_EXEMPT_BYTES`` bytes are exempt.
"""

_JOURNAL: Final = "journal.jsonl"
_ETCD_REPORT_GLOB: Final = "client-*/operations.json"
JEPSEN_STORE_FILES: Final = ("history.edn", "history.edn.gz", "history.txt", "jepsen.log", "latest")
"""The file names to try, in order, in a Jepsen store; "latest" links to a run directory."""

Progress: TypeAlias = Callable[[int], None]
"""A callback that receives the number of bytes read since its last call."""


def find_history_file(path: Path) -> Path:
    """Return the history file in a directory, such as the results directory of a Jepsen test.

    Return any other path as it is, and also a report of etcd, which has a file for each client.

    Raises:
        UnreadableHistory: The directory holds no history.
    """
    if not path.is_dir() or any(path.glob(_ETCD_REPORT_GLOB)):
        return path
    for name in (_JOURNAL, *JEPSEN_STORE_FILES):
        if (path / name).exists():
            return find_history_file(path / name)
    names = ", ".join(JEPSEN_STORE_FILES[:-1])
    problem = (
        f"the directory has no {_JOURNAL} and no Jepsen history ({names}), nor {_ETCD_REPORT_GLOB}"
    )
    raise UnreadableHistory(str(path), problem)


def sources_of(path: Path) -> list[TextFile]:
    """Return the files of the history at ``path``: nearly always one.

    Raises:
        UnreadableHistory: As for ``find_history_file``.
    """
    found = find_history_file(path)
    files = sorted(found.glob(_ETCD_REPORT_GLOB)) if found.is_dir() else [found]
    return [TextFile(file) for file in files]


class TextFile(Struct, frozen=True):
    """A file of text in UTF-8, perhaps compressed with gzip."""

    path: Path

    def size_bytes(self) -> int:
        """Return the size of the stored file in bytes.  Raises UnreadableHistory."""
        try:
            return self.path.stat().st_size
        except OSError as error:
            raise self._unreadable(error) from error

    def is_gzipped(self) -> bool:
        """Return whether the file is compressed.  Raises UnreadableHistory."""
        try:
            with open_input(self.path) as raw:
                return raw.read(len(_GZIP_MAGIC)) == _GZIP_MAGIC
        except OSError as error:
            raise self._unreadable(error) from error

    def head(self, size_bytes: int) -> str:
        """Return the first ``size_bytes`` bytes as text, replacing any that are not valid UTF-8.

        Raises:
            UnreadableHistory: The file cannot be opened or read.
        """
        try:
            with self._open() as (_, stream):
                text = TextIOWrapper(BytesIO(stream.read(size_bytes)), ENCODING, errors="replace")
                return text.read()
        except OSError as error:
            raise self._unreadable(error) from error
        except EOFError, zlib.error:
            return ""

    def blocks(self, progress: Progress = lambda _: None) -> Iterator[str]:
        """Yield the whole text, one block at a time.

        Raises:
            UnreadableHistory: The file cannot be opened or read.
            MalformedHistory: The file is not text, or unpacks to an implausibly large size.
        """
        try:
            yield from decode_blocks(self._byte_blocks(progress))
        except NotText as error:
            raise self.error_at(error.problem, error.location) from error

    def _byte_blocks(self, progress: Progress) -> Iterator[bytes]:
        read_bytes = unpacked_bytes = 0
        try:
            with self._open() as (raw, stream):
                while block := stream.read(BLOCK_BYTES):
                    unpacked_bytes += len(block)
                    progress(raw.tell() - read_bytes)
                    read_bytes = raw.tell()
                    if unpacked_bytes > max(_RATIO_EXEMPT_BYTES, _GZIP_RATIO_MAX * read_bytes):
                        raise self.error_at(
                            f"the file unpacks to over {_GZIP_RATIO_MAX} times its size,"
                            " which is implausible for a history"
                        )
                    yield block
        except OSError as error:
            raise self._unreadable(error) from error
        except (EOFError, zlib.error) as error:
            raise self.error_at(f"the gzip file is damaged: {error}") from error

    def lines(self, progress: Progress = lambda _: None) -> Iterator[str]:
        """Yield the text line by line.  Raises the same errors as ``blocks``."""
        rest, number = "", 1
        for piece in self.blocks(progress):
            first, *others = piece.split("\n")
            rest += first
            if len(rest) > VALUE_CHARS_MAX:
                raise self.error_at(
                    f"the line is longer than {VALUE_CHARS_MAX:,} characters", Location(number, 1)
                )
            if others:
                yield rest
                yield from others[:-1]
                rest = others[-1]
                number += len(others)
        if rest:
            yield rest

    def error_at(
        self, problem: str, location: Location | None = None, field: str | None = None
    ) -> MalformedHistory:
        """Return the error to raise for ``problem``; it names this file and ``location``."""
        line, column = (None, None) if location is None else location
        return MalformedHistory(problem, file=str(self.path), line=line, column=column, field=field)

    @contextmanager
    def _open(self) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
        """Open the file.  Yield the raw stream (to measure progress) and the unpacked stream."""
        is_gzipped = self.is_gzipped()
        with open_input(self.path) as raw:
            if not is_gzipped:
                yield raw, raw
                return
            with gzip.GzipFile(fileobj=raw) as unpacked:
                yield raw, cast("IO[bytes]", unpacked)

    def _unreadable(self, error: OSError) -> UnreadableHistory:
        return UnreadableHistory(str(self.path), error.strerror or str(error))
