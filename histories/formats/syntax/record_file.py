"""Read the values of an EDN or JSON file, whether or not one vector encloses them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.base.saved_text import FILE_START, Location
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.syntax.edn import (
    EdnSyntaxError,
    parse_values,
    scan_spans,
    unfinished_error,
    without_comments,
)
from hearsay.histories.formats.syntax.text_file import VALUE_CHARS_MAX, Progress, TextFile

_BLANK: Final = " \t\r\n,"
_BRACKET: Final = re.compile(r"[\s,]*([\[(])")
_CLOSING: Final = {"[": "]", "(": ")"}
_BETWEEN_MAPS: Final = re.compile(r"\}[\s,]*(?:\#[\w.]+\s*)?\Z")
"""The text between two entries: "}", blanks, and perhaps a tag such as #jepsen.history.Op."""
_LOOKBACK_CHARS: Final = 200
"""The number of characters to search backwards from an entry for the end of the previous entry."""


class Chunk(NamedTuple):
    """A piece of a file that holds whole values: where it begins, its text, and those values."""

    location: Location
    text: str
    values: list[Data]


class RecordFile(Struct, frozen=True):
    """An EDN or JSON file of history entries, which may be enclosed in one pair of brackets."""

    source: TextFile

    def chunks(self, progress: Progress = lambda _: None) -> Iterator[Chunk]:
        """Yield all values of the file, about a megabyte at a time.

        Raises:
            MalformedHistory: The text is neither EDN nor JSON.  The error has line and column.
            UnreadableHistory: The file cannot be opened or read.
        """
        parser = _ChunkParser()
        retry_at_chars = 0
        for block in self.source.blocks(progress):
            parser.text += block
            if len(parser.text) < retry_at_chars:
                continue
            if chunk := self._take_chunk(parser, is_last=False):
                yield chunk
                retry_at_chars = 0
            else:
                # No value is complete yet. To try again after each block would take quadratic time.
                retry_at_chars = 2 * len(parser.text)
        if chunk := self._take_chunk(parser, is_last=True):
            yield chunk

    def _take_chunk(self, parser: _ChunkParser, *, is_last: bool) -> Chunk | None:
        try:
            return parser.take_chunk(is_last=is_last)
        except EdnSyntaxError as error:
            location = parser.location.after(parser.text, error.offset)
            raise self.source.error_at(error.problem, location) from error

    def records(self, progress: Progress = lambda _: None) -> Iterator[tuple[int, Data]]:
        """Yield (index, value) for each record of the file.  Raises the errors of ``chunks``."""
        return enumerate(chain.from_iterable(chunk.values for chunk in self.chunks(progress)))

    def locate(self, number: int, field: str) -> Location:
        """Return where ``field`` starts in entry ``number``; if absent, where the entry starts."""
        for chunk in self.chunks():
            if number < len(chunk.values):
                span = list(scan_spans(chunk.text))[number]
                return chunk.location.after(chunk.text, span.fields.get(field, span.begin))
            number -= len(chunk.values)
        raise AssertionError("the entry was not found when the file was read again")

    def nesting_error(self) -> MalformedHistory:
        """Return the error for a value that is nested too deeply, with its location."""
        for chunk in self.chunks():
            try:
                list(scan_spans(chunk.text))
            except EdnSyntaxError as error:
                return self.source.error_at(
                    error.problem, chunk.location.after(chunk.text, error.offset)
                )
        raise AssertionError("no deeply nested value was found when the file was read again")


class _ChunkParser(Struct):
    """Parses a file piece by piece.

    Attributes:
        text: What has been read, but not yet parsed.
        location: Where ``text`` begins in the file.
        closing_bracket: The bracket that must end the file, if one list encloses all its entries.
    """

    text: str = ""
    location: Location = FILE_START
    closing_bracket: str | None = None

    def take_chunk(self, *, is_last: bool) -> Chunk | None:
        """Remove the complete values from ``text`` and return them; ``None`` if it has none yet.

        Raises:
            EdnSyntaxError: Its offset is one in ``text``.
        """
        # Both steps keep the offsets, by putting blanks in place of what they remove.
        parsable = self._without_comments(is_last=is_last)
        parsable = self._without_enclosing_list(parsable, is_last=is_last)

        likely_end = len(parsable) if is_last else _likely_end(parsable)
        values, end = _parse_complete_values(parsable, likely_end)
        if is_last:
            if parsable[end:].strip(_BLANK) or self.closing_bracket:
                raise unfinished_error(parsable)
            end = len(self.text)
        if end == 0:
            self._check_length()
            return None

        chunk = Chunk(self.location, parsable[:end], values)
        self.location = self.location.after(self.text, end)
        self.text = self.text[end:]
        return chunk

    def _without_comments(self, *, is_last: bool) -> str:
        if ";" not in self.text:
            return self.text
        if is_last:
            return without_comments(self.text)
        # The last line may end inside a string or a comment, so it waits for the next block.
        return without_comments(self.text[: self.text.rfind("\n") + 1])

    def _without_enclosing_list(self, text: str, *, is_last: bool) -> str:
        if self.location == FILE_START and (opening := _BRACKET.match(text)):
            self.closing_bracket = _CLOSING[opening[1]]
            text = text[: opening.end() - 1] + " " + text[opening.end() :]

        content = text.rstrip(_BLANK)
        if self.closing_bracket is None or not content.endswith(self.closing_bracket):
            return text
        # Hold the bracket back. If more text follows, it closed a value, and is parsed with that.
        if is_last:
            self.closing_bracket = None
        return content[:-1]

    def _check_length(self) -> None:
        if len(self.text) > VALUE_CHARS_MAX:
            begin = len(self.text) - len(self.text.lstrip(_BLANK))
            raise EdnSyntaxError(f"a value is longer than {VALUE_CHARS_MAX:,} characters", begin)


def _parse_complete_values(text: str, end: int) -> tuple[list[Data], int]:
    """Parse the complete values that begin ``text``; return them and the offset just past them.

    ``end`` is a guess at that offset, so ``parse_values(text[:end])`` is tried first. If that
    fails, as when the guess cuts a value in two, a slower scan finds the true offset.
    """
    try:
        return parse_values(text[:end]), end
    except ValueError, RecursionError:
        pass
    end = max((span.end for span in scan_spans(text)), default=0)
    try:
        return parse_values(text[:end]), end
    except (ValueError, RecursionError) as error:
        raise EdnSyntaxError(f"neither EDN nor JSON: {error}", 0) from error


def _likely_end(text: str) -> int:
    """Estimate where the last complete history entry in ``text`` ends; 0 if none is found."""
    begin = len(text)
    while (begin := text.rfind("{", 0, begin)) > 0:
        if between := _BETWEEN_MAPS.search(text, max(begin - _LOOKBACK_CHARS, 0), begin):
            return between.start() + 1
    return 0
