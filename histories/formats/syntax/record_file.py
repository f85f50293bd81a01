"""Read the values of an EDN or JSON file, whether or not one vector encloses them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.syntax.edn import (
    EdnSyntaxError,
    parse_values,
    scan_spans,
    unfinished_error,
    without_comments,
)
from hearsay.histories.formats.syntax.text_file import (
    FILE_START,
    VALUE_CHARS_MAX,
    Location,
    Progress,
    TextFile,
)

_BLANK: Final = " \t\r\n,"
_BRACKET: Final = re.compile(r"[\s,]*([\[(])")
_CLOSING: Final = {"[": "]", "(": ")"}
_BETWEEN_MAPS: Final = re.compile(r"\}[\s,]*(?:\#[\w.]+\s*)?\Z")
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
        text = ""  # What has been read, but not yet parsed; it begins at ``location``.
        location = FILE_START
        min_chars = 0
        closing = ""  # The bracket that must end the file, if one list encloses all its entries.
        for piece in chain(self.source.blocks(progress), (None,)):  # ``None`` marks the end.
            text += piece or ""
            if piece is not None and len(text) < min_chars:
                continue
            try:
                chunk, end, closing = _parse_chunk(text, location, closing, is_last=piece is None)
            except EdnSyntaxError as error:
                raise self.source.error_at(
                    error.problem, location.after(text, error.offset)
                ) from error

            if end:
                yield chunk
                location = location.after(text, end)
                text = text[end:]
                min_chars = 0
            elif len(text) > VALUE_CHARS_MAX:
                begin = len(text) - len(text.lstrip(_BLANK))
                raise self.source.error_at(
                    f"a value is longer than {VALUE_CHARS_MAX:,} characters",
                    location.after(text, begin),
                )
            else:
                # No value is complete yet. To try again after each block would take quadratic time.
                min_chars = 2 * len(text)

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


def _parse_chunk(
    text: str, location: Location, closing: str, *, is_last: bool
) -> tuple[Chunk, int, str]:
    """Parse ``text``, the next piece of a file, up to the end of its last complete value.

    Return the parsed chunk, the number of characters consumed, and ``closing`` for the next call.
    ``closing`` is the bracket still expected at the end of a file that wraps all its entries in one
    list; otherwise it is "". The list's opening bracket and all comments are replaced by blanks, so
    that offsets do not change.
    """
    whole = text
    if ";" in text:
        whole = without_comments(text if is_last else text[: text.rfind("\n") + 1])
    if location == FILE_START and (first := _BRACKET.match(whole)):
        closing = _CLOSING[first[1]]
        whole = whole[: first.end() - 1] + " " + whole[first.end() :]
    if closing and (content := whole.rstrip(_BLANK)).endswith(closing):
        # Only the end of the file shows whether this bracket closes the list or one of its values.
        whole = content[:-1]
        if is_last:
            closing = ""

    likely_end = len(whole) if is_last else _likely_end(whole)
    found, end = _parse_complete_values(whole, likely_end)
    if is_last:
        if whole[end:].strip(_BLANK) or closing:
            raise unfinished_error(whole)
        end = len(text)
    return Chunk(location, whole[:end], found), end, closing


def _parse_complete_values(text: str, end: int) -> tuple[list[Data], int]:
    """Parse the complete values that begin ``text``; return them and the offset just past them.

    ``end`` is a guess at that offset, so ``parse_values(text[:end])`` is tried first. If that
    fails, as when the guess cuts a value in two, a slower scan finds the true offset.
    """
    try:
        return parse_values(text[:end]), end
    except (ValueError, RecursionError):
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
