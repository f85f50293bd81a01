"""Read TOML that people write, and find the line of a field for error messages.

This module is pure: it does no input or output.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from math import isfinite
from typing import Any, Final

from hearsay.base.names import FieldPath
from hearsay.base.spelling import explain_syntax_error

NUMBER_MAX: Final = 2**63 - 1
DEPTH_MAX: Final = 64
_TOO_DEEP: Final = f"values are nested deeper than {DEPTH_MAX} levels"

# The patterns do not backtrack (*+ and ++), so that they take linear time on any file.
_DEEP_KEY: Final = re.compile(rf"""^[ \t\[]*+(?:[\w \t"'-]++\.){{{DEPTH_MAX}}}""", re.MULTILINE)
"""Matches the beginning of a line such as ``a.a.a.a`` with too many parts."""

# If tomllib fails without naming a line, these two find the likely one.
_LONG_NUMBER: Final = re.compile(r"\d{100}")
_DEEP_NESTING: Final = re.compile(rf"^(?:[^\[{{.\n]*+[\[{{.]){{{DEPTH_MAX}}}", re.MULTILINE)

_HEADER: Final = re.compile(r"\s*+(?P<brackets>\[\[?)(?P<name>[^\[\]]++)\]\]?\s*+(?:#.*)?")
"""Matches a line such as ``[budget]`` or ``[[fault]]  # The first.``"""
_KEY: Final = re.compile(
    r"""\s*+(?P<name>(?:[\w-]++|"[^"]*+"|'[^']*+')(?:\s*+\.\s*+(?:[\w-]++|"[^"]*+"))*+)\s*+="""
)
"""Matches the beginning of a line such as ``nodes = 3`` or ``set."log keep" = 0``."""


class MalformedToml(ValueError):
    """An error in a TOML text, at ``line`` (counted from 1) and at the key path ``field``.

    ``field`` is empty if the text cannot be parsed at all.
    """

    def __init__(self, line: int, field: FieldPath, problem: str) -> None:
        super().__init__(f"{line}: {problem}")
        self.line = line
        self.field = field
        self.problem = problem


def parse(text: str) -> dict[str, Any]:
    """Read a TOML document whose numbers are all finite and have at most 64 bits.

    Raises:
        MalformedToml: The text is not valid TOML, is nested too deeply, or has a number that is out
            of range.
    """
    # tomllib needs seconds for a small file whose keys have hundreds of parts.
    if _DEEP_KEY.search(text):
        raise MalformedToml(_line_with(_DEEP_KEY, text), (), _TOO_DEEP)
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise MalformedToml(
            error.lineno, (), explain_syntax_error(error.msg, text, error.pos)
        ) from error
    except ValueError as error:  # Python refuses numbers with thousands of digits.
        raise MalformedToml(
            _line_with(_LONG_NUMBER, text), (), "a number has too many digits to fit in 64 bits"
        ) from error
    except RecursionError as error:
        raise MalformedToml(_line_with(_DEEP_NESTING, text), (), _TOO_DEEP) from error

    for field, value in _values(document, ()):
        if len(field) > DEPTH_MAX:
            raise MalformedToml(line_of(text, field), (), _TOO_DEEP)
        if isinstance(value, int) and abs(value) > NUMBER_MAX:
            raise MalformedToml(line_of(text, field), field, "the number exceeds 64 bits")
        if isinstance(value, float) and not isfinite(value):
            raise MalformedToml(line_of(text, field), field, f"{value} is not finite")
    return document


def _values(value: object, path: FieldPath) -> Iterator[tuple[FieldPath, object]]:
    """Yield ``value`` and then all that it contains, each with its key path."""
    yield path, value
    if isinstance(value, dict | list):
        for name, part in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _values(part, (*path, name))


def _line_with(pattern: re.Pattern[str], text: str) -> int:
    found = pattern.search(text)
    return 1 if found is None else text.count("\n", 0, found.start()) + 1


def line_of(text: str, field: FieldPath) -> int:
    """Return the line (from 1) of ``field``, or of the enclosing table if the field is missing."""
    best, best_depth = 1, 0
    for number, path in _key_paths(text):
        if len(path) > best_depth and path == field[: len(path)]:
            best = number
            best_depth = len(path)
    return best


def _key_paths(text: str) -> Iterator[tuple[int, FieldPath]]:
    """Yield (line number, key path) for each table header and each key.

    A line within a multi-line string may be mistaken for a header or key.
    """
    table: FieldPath = ()
    last_index: dict[FieldPath, int] = {}
    for number, line in enumerate(text.split("\n"), start=1):
        if header := _HEADER.fullmatch(line):
            table = _table_path(_split_key(header["name"]), last_index)
            if header["brackets"] == "[[":
                last_index[table] = last_index.get(table, -1) + 1
                table = (*table, last_index[table])
            yield number, table
        elif key := _KEY.match(line):
            yield number, (*table, *_split_key(key["name"]))


def _table_path(parts: tuple[str, ...], last_index: dict[FieldPath, int]) -> FieldPath:
    """Return the key path of a table header, with indexes into the arrays of tables above it.

    For example, ``[fault.how]`` after the third ``[[fault]]`` gives ``("fault", 2, "how")``.
    ``last_index`` has the index of the latest table in each array.
    """
    path: FieldPath = ()
    for index, part in enumerate(parts):
        path = (*path, part)
        if path in last_index and index < len(parts) - 1:
            path = (*path, last_index[path])
    return path


def _split_key(dotted: str) -> tuple[str, ...]:
    return tuple(part.strip().strip("\"'") for part in dotted.split("."))
