"""Read the values of an EDN or JSON file, whether or not one list encloses them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.base.saved_text import FILE_START, Location
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.syntax import edn, json_text
from hearsay.histories.formats.syntax.nesting import Nesting
from hearsay.histories.formats.syntax.text_file import VALUE_CHARS_MAX, Progress, TextFile
from hearsay.histories.formats.syntax.tokens import BadSyntax, Span, scan_spans

SCAN_CHARS_MAX: Final = 2**20
"""An error in a longer record than this is reported at its beginning, because scanning is slow."""

_BLANK: Final = " \t\n,"
_BRACKET: Final = re.compile(r"[\s,]*+([\[(])")
_CLOSING: Final = {"[": "]", "(": ")"}


class Chunk(NamedTuple):
    """A piece of a file that holds whole values: where it begins, its text, and those values.

    ``text`` has blanks in place of comments; ``original`` does not.
    """

    location: Location
    original: str
    text: str
    values: list[Data]


class RecordFile(Struct, frozen=True):
    """An EDN or JSON file of records, which may be enclosed in one pair of brackets."""

    source: TextFile
    is_json: bool

    def chunks(self, progress: Progress = lambda _: None) -> Iterator[Chunk]:
        """Yield all values of the file, one block of text at a time.

        Raises:
            MalformedHistory: The text is malformed.  The error has line and column.
            UnreadableHistory: The file cannot be opened or read.
        """
        parser = _ChunkParser(self.is_json)
        retry_at_chars = 0
        try:
            for block in self.source.blocks(progress):
                parser.text += block
                if len(parser.text) < retry_at_chars:
                    continue
                if chunk := parser.take_complete_values():
                    yield chunk
                # If no value is complete, to try again after each block would take quadratic time.
                retry_at_chars = min(2 * len(parser.text), VALUE_CHARS_MAX)
            if chunk := parser.take_complete_values():
                yield chunk
            yield parser.take_rest()
        except BadSyntax as error:
            location = parser.location.after(parser.text, error.offset)
            raise self.source.error_at(error.problem, location) from error

    def values(self, progress: Progress = lambda _: None) -> Iterator[Data]:
        """Yield each record of the file.  Raises the errors of ``chunks``."""
        return chain.from_iterable(chunk.values for chunk in self.chunks(progress))

    def locate(self, number: int) -> tuple[Location, dict[str, Location]]:
        """Return where the record ``number`` starts, and where the value of each field does."""
        for chunk in self.chunks():
            if number < len(chunk.values):
                spans: list[Span] = []
                with suppress(BadSyntax):  # The parsers accept a little more than the scanner.
                    spans.extend(scan_spans(chunk.text[:SCAN_CHARS_MAX]))
                span = spans[number] if number < len(spans) else Span(_first_offset(chunk.text))
                fields = {
                    name: chunk.location.after(chunk.original, offset)
                    for name, offset in span.fields.items()
                }
                return chunk.location.after(chunk.original, span.begin), fields
            number -= len(chunk.values)
        raise AssertionError("the record was not found when the file was read again")


class _ChunkParser(Struct):
    """Parses a file piece by piece.  The offset of each ``BadSyntax`` is one in ``text``.

    Attributes:
        text: What has been read, but not yet parsed.
        location: Where ``text`` begins in the file.
        closing_bracket: The bracket that must end the file, if one list encloses all its records.
        has_commas: True if commas separate the records. This matters only in JSON.
    """

    is_json: bool
    text: str = ""
    location: Location = FILE_START
    closing_bracket: str = ""
    has_commas: bool = False

    def take_complete_values(self) -> Chunk | None:
        """Remove the complete values from ``text`` and return them; ``None`` if it has none yet."""
        text = self.parsable()
        nesting = Nesting(text)
        if self.is_json and nesting.is_too_deep():  # The parser of EDN counts the levels itself.
            raise _first_error(text, "values are nested too deeply")
        if end := nesting.last_end():
            return self.take(text[:end])

        if len(self.text) > VALUE_CHARS_MAX:
            problem = f"a value is longer than {VALUE_CHARS_MAX:,} characters"
            raise _first_error(text, problem)
        return None

    def take_rest(self) -> Chunk:
        """Return the values after the last complete collection; usually there are none."""
        text = self.parsable().rstrip(_BLANK)
        is_closed = text.endswith(self.closing_bracket)
        inside = text.removesuffix(self.closing_bracket)
        spans = list(scan_spans(inside[:SCAN_CHARS_MAX]))
        is_complete = not inside[spans[-1].end if spans else 0 :].strip(_BLANK)
        if is_closed and is_complete:
            return self.take(inside)

        nesting = Nesting(text)
        if nesting.ends_in_string:
            raise BadSyntax("a string lacks its closing quote", nesting.last_quote())
        raise BadSyntax("the text ends in the middle of a value", len(text))

    def parsable(self) -> str:
        """Return ``text`` with blanks in place of what is no value, so that offsets stay."""
        text = self.text if self.is_json else edn.without_comments(self.text)
        if self.location == FILE_START and (opening := _BRACKET.match(text)):
            self.closing_bracket = _CLOSING[opening[1]]
            self.has_commas = True
            text = text[: opening.end() - 1] + " " + text[opening.end() :]
        elif self.location == FILE_START:
            # The lines may have been cut out of a list.
            first_line, _, _ = text.lstrip(_BLANK).partition("\n")
            self.has_commas = first_line.startswith(",", Nesting(first_line).last_end())
        return text

    def take(self, text: str) -> Chunk:
        """Parse ``text``, which is the parsable form of the beginning of ``self.text``."""
        try:
            values = self._parse(text)
        except BadSyntax:
            raise
        except ValueError as error:
            problem = f"not {'JSON' if self.is_json else 'EDN'}: {error}"
            raise _first_error(text, problem) from error

        chunk = Chunk(self.location, self.text, text, values)
        self.location = self.location.after(self.text, len(text))
        self.text = self.text[len(text) :]
        return chunk

    def _parse(self, text: str) -> list[Data]:
        if not self.is_json:
            return edn.parse_values(text)
        # The comma after the last value of the previous chunk begins this one.
        text = text.lstrip(_BLANK).rjust(len(text))
        return json_text.parse_values(text, has_commas=self.has_commas)


def first_record(head: str, *, is_json: bool) -> Data:
    """Return the first value in the beginning of a file; ``None`` if it is not whole."""
    parser = _ChunkParser(is_json, head)
    try:
        text = parser.parsable()
        first = next(scan_spans(text), None)
        return None if first is None else parser.take(text[: first.end]).values[0]
    except BadSyntax:
        return None


def _first_error(text: str, problem: str) -> BadSyntax:
    """Return the first error in the tokens of ``text``, or else ``problem`` at its beginning."""
    try:
        list(scan_spans(text[:SCAN_CHARS_MAX]))
    except BadSyntax as error:
        return error
    return BadSyntax(problem, _first_offset(text))


def _first_offset(text: str) -> int:
    return len(text) - len(text.lstrip(_BLANK))
