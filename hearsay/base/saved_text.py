"""Turn the bytes of a file that a person has saved into text.

Such a file is UTF-8, and may begin with the byte-order mark that Windows programs write. No other
encoding is read, because the bytes cannot tell which one it is.
"""

from __future__ import annotations

import codecs
from collections.abc import Iterable, Iterator
from io import IncrementalNewlineDecoder
from itertools import chain
from typing import Final, NamedTuple

ENCODING: Final = "utf-8-sig"


class Location(NamedTuple):
    """A line and a column in a file, both counted from 1."""

    line: int
    column: int

    def after(self, text: str, end: int | None = None) -> Location:
        """Return the line and column right after ``text[:end]``, if ``text`` starts here."""
        end = len(text) if end is None else end
        lines = text.count("\n", 0, end)
        if not lines:
            return Location(self.line, self.column + end)
        return Location(self.line + lines, end - text.rfind("\n", 0, end))


FILE_START: Final = Location(1, 1)


class NotText(ValueError):
    """A file has a byte at ``location`` that no text in UTF-8 has there."""

    def __init__(self, byte: int, location: Location) -> None:
        super().__init__(byte, location)
        self.location = location
        self.problem = (
            f"the byte 0x{byte:02x} is no text in UTF-8; unless the file is damaged,"
            " save it as UTF-8"
        )

    def __str__(self) -> str:
        return f"line {self.location.line}: {self.problem}"


def decode_blocks(blocks: Iterable[bytes]) -> Iterator[str]:
    """Yield the text of the blocks of a file, with "\\n" for any line end.  Raises NotText."""
    utf8 = codecs.getincrementaldecoder(ENCODING)()
    decoder = IncrementalNewlineDecoder(utf8, translate=True)
    location = FILE_START
    try:
        for block in chain(blocks, [b""]):
            piece = decoder.decode(block, final=not block)
            # A crash leaves zero bytes in a file, and so does UTF-16 without a byte-order mark.
            if (zero := piece.find("\0")) >= 0:
                raise NotText(0, location.after(piece, zero))
            yield piece
            location = location.after(piece)
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode()
        raise NotText(error.object[error.start], location.after(before)) from error


def decode(content: bytes) -> str:
    """Return the text of a whole file.  Raises NotText."""
    return "".join(decode_blocks([content]))
