"""Read and append to the files of a run that have one JSON value on each line.

If the writer is killed, only the last line can be *torn*, that is, partly written.
"""

from __future__ import annotations

from codecs import BOM_UTF8
from collections.abc import Callable, Iterator
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Final

import msgspec

from hearsay.base.files import open_input
from hearsay.base.stored_data.format import Format, UnknownVersion, is_version_line
from hearsay.histories.errors import MalformedHistory, UnreadableHistory
from hearsay.histories.journal.validation import parse_validation_error

LINE_BYTES_MAX: Final = 16 * 2**20
"""Longer lines are refused, so that an untrusted file cannot fill the memory; a guess."""

_BLOCK_BYTES: Final = 2**16
"""About this much is read and decoded at once; a guess."""
_QUOTED_CHARS_MAX: Final = 60


def append_lines(path: Path, file_format: Format, lines: bytes) -> None:
    """Add ``lines`` to a file, which begins with its version line; or raise ``OSError``."""
    with path.open("ab") as file:
        is_new = file.tell() == 0
        file.write(file_format.version_line + lines if is_new else lines)


def stored_lines(path: Path, file_format: Format) -> Iterator[tuple[int, bytes]]:
    """Yield the lines after the version line in today's format, with their newlines and numbers.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: Its version is unknown, or a line is too long.
    """
    file = str(path)
    version = file_format.first_version
    must_convert = file_format.needs_conversion(version)
    number = 0
    for block in blocks(path):
        for number, line in lines_of(block, file, first=number + 1):  # noqa: B020  It goes on.
            if number == 1 and is_version_line(line):
                version = version_in(line, file_format, file)
                must_convert = file_format.needs_conversion(version)
            elif must_convert:
                yield number, upgraded_line(line, file_format, version, file, number)
            else:
                yield number, line


def version_in(first_line: bytes, file_format: Format, file: str) -> int:
    """Return the version of the file that begins so; raise ``MalformedHistory`` if unknown."""
    try:
        return file_format.version_of(first_line)
    except UnknownVersion as error:
        raise MalformedHistory(str(error), file=file, line=1) from error


def upgraded_line(line: bytes, file_format: Format, version: int, file: str, number: int) -> bytes:
    """Return a line of ``version`` in today's format, or raise ``MalformedHistory``."""
    return decode_line(partial(file_format.upgrade, version=version), line, file, number)


def blocks(path: Path) -> Iterator[bytes]:
    """Yield the file in blocks of whole lines; the last line may be torn or cut for its length."""
    try:
        with open_input(path) as stream:
            if stream.peek().startswith(BOM_UTF8):  # An editor may have saved the file.
                stream.read(len(BOM_UTF8))
            while block := stream.read(_BLOCK_BYTES) + stream.readline(LINE_BYTES_MAX + 1):
                yield block
                if not block.endswith(b"\n"):
                    return  # If a run is still writing, what follows would be half a line.
    except OSError as error:
        raise UnreadableHistory(str(path), error.strerror or str(error)) from error


def lines_of(block: bytes, file: str, *, first: int) -> Iterator[tuple[int, bytes]]:
    """Yield the lines of a block, numbered from ``first``; refuse one that is too long."""
    for number, line in enumerate(BytesIO(block), start=first):
        if len(line) > LINE_BYTES_MAX:
            raise MalformedHistory(
                f"the line is longer than {LINE_BYTES_MAX:,} bytes", file=file, line=number
            )
        yield number, line


def decode_line[EventType](
    decode: Callable[[bytes], EventType], line: bytes, file: str, number: int
) -> EventType:
    """Return ``decode(line)``; raise ``MalformedHistory``, with the location, on an error."""
    try:
        return decode(line)
    except msgspec.ValidationError as error:
        field, problem = parse_validation_error(error)
        field_path = ".".join(map(str, field)) or None
        raise MalformedHistory(problem, file=file, line=number, field=field_path) from error
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise MalformedHistory(
            f"not JSON: {error}: {_quoted(line)}", file=file, line=number
        ) from error


def describe_torn_line(number: int, line: bytes) -> str:
    """Describe an unfinished last line, for ``Journal.torn``."""
    return f"line {number} is incomplete and was left out: {_quoted(line)}"


def _quoted(line: bytes) -> str:
    text = line.rstrip(b"\n").decode("utf-8", "backslashreplace")
    return repr(text if len(text) <= _QUOTED_CHARS_MAX else text[:_QUOTED_CHARS_MAX] + "...")
