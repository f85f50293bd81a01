"""Read TOML that people write, and find the line of a field for error messages.

This module is pure: it does no input or output.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from math import isfinite
from typing import Any, Final

from hearsay.histories.validation import Field

NUMBER_MAX: Final = 2**63 - 1

_DIGITS: Final = re.compile(r"\d{100}")
_DEEP: Final = re.compile(r"([\[{][^\[{\n]*){50}")
_SYNTAX: Final = re.compile(r"(.*) \(at (?:line (\d+), column \d+|end of document)\)")
_HEADER: Final = re.compile(r"\s*(\[\[?)\s*([^\[\]]+?)\s*\]\]?\s*(?:#.*)?")
_KEY: Final = re.compile(r"""\s*((?:[\w-]+|"[^"]*"|'[^']*')(?:\s*\.\s*(?:[\w-]+|"[^"]*"))*)\s*=""")


class MalformedToml(ValueError):
    """An error in a TOML text, at ``line`` (counted from 1) and at the key path ``field``.

    ``field`` is empty if the text cannot be parsed at all.
    """

    def __init__(self, line: int, field: Field, problem: str) -> None:
        super().__init__(f"{line}: {problem}")
        self.line = line
        self.field = field
        self.problem = problem


def parse(text: str) -> dict[str, Any]:
    """Read a TOML document whose numbers are all finite and have at most 64 bits.

    Raises:
        MalformedToml: The text is not valid TOML, or a number is out of range.
    """
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        where = _SYNTAX.fullmatch(str(error))
        line, problem = (where[2], where[1]) if where else (1, str(error))
        raise MalformedToml(int(line or text.count("\n") + 1), (), problem) from error
    except ValueError as error:  # Python refuses numbers with thousands of digits.
        raise MalformedToml(
            _line_with(_DIGITS, text), (), "a number has too many digits to fit in 64 bits"
        ) from error
    except RecursionError as error:
        raise MalformedToml(_line_with(_DEEP, text), (), "values are nested too deeply") from error
    for field, number in _numbers(document, ()):
        if not (abs(number) <= NUMBER_MAX if isinstance(number, int) else isfinite(number)):
            is_integer = isinstance(number, int)
            problem = "the number exceeds 64 bits" if is_integer else f"{number} is not finite"
            raise MalformedToml(line_of(text, field), field, problem)
    return document


def _numbers(value: object, place: Field) -> Iterator[tuple[Field, int | float]]:
    if isinstance(value, int | float):
        yield place, value
    elif isinstance(value, dict | list):
        for name, part in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _numbers(part, (*place, name))


def _line_with(pattern: re.Pattern[str], text: str) -> int:
    found = pattern.search(text)
    return 1 if found is None else text.count("\n", 0, found.start()) + 1


def line_of(text: str, field: Field) -> int:
    """Return the line (from 1) of ``field``, or of the enclosing table if the field is missing."""
    best, found = 1, 0
    for number, place in _places(text):
        if len(place) > found and place == field[: len(place)]:
            best = number
            found = len(place)
    return best


def _places(text: str) -> Iterator[tuple[int, Field]]:
    """Yield (line number, key path) for each table header and each key.

    A line within a multi-line string may be mistaken for a header or key.
    """
    table: Field = ()
    counts: dict[Field, int] = {}
    for number, line in enumerate(text.splitlines(), start=1):
        if header := _HEADER.fullmatch(line):
            table = _located(_parts(header[2]), counts)
            if header[1] == "[[":
                counts[table] = counts.get(table, -1) + 1
                table = (*table, counts[table])
            yield number, table
        elif key := _KEY.match(line):
            yield number, (*table, *_parts(key[1]))


def _located(parts: tuple[str, ...], counts: dict[Field, int]) -> Field:
    """Return the key path of a table header, with indexes into the arrays of tables above it.

    For example, ``[fault.how]`` after the third ``[[fault]]`` gives ``("fault", 2, "how")``.
    ``counts`` has the index of the latest table in each array.
    """
    place: Field = ()
    for index, part in enumerate(parts):
        place = (*place, part)
        if place in counts and index < len(parts) - 1:
            place = (*place, counts[place])
    return place


def _parts(dotted: str) -> tuple[str, ...]:
    return tuple(part.strip().strip("\"'") for part in dotted.split("."))
