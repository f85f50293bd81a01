"""Go through EDN or JSON token by token, to find where a value or an error is.

This is slow, so the parsers keep no positions and come here only when something is wrong.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec import Struct, field

DEPTH_MAX: Final = 64
DIGITS_MAX: Final = 4300
"""Python and msgspec read no longer integer."""

STRING_BODY: Final = r'[^"\\]*+(?:\\.[^"\\]*+)*+'
"""A pattern for the text between the quotes of a string."""

TOKEN: Final = re.compile(
    rf"""(?P<blank>[\s,]+|(?<="):|:(?=[\s"\[{{]))  # The colon of JSON counts as a blank.
      | (?P<string>\#?"{STRING_BODY}")
      | (?P<open>\#?\{{|\[|\()
      | (?P<close>[\]}})])
      | (?P<tag>\#[^\s,;"()\[\]{{}}_\#'0-9][^\s,;"()\[\]{{}}]*+)
      | (?P<character>\\(?:\w+|.))
      | (?P<atom>(?:\#[\#'])?[^\s,;"()\[\]{{}}\\\#][^\s,;"()\[\]{{}}\\]*+)""",
    re.VERBOSE | re.DOTALL,
)
_INTEGER: Final = re.compile(r"\+?(-?)([0-9]+)N?")
_FLOAT: Final = re.compile(r"\+?(-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?)\.?M?")
_CONSTANTS: Final = {"nil": "null", "null": "null", "true": "true", "false": "false"}
_ESCAPES: Final = {code: f"\\u{code:04x}" for code in range(ord(" "))}
_CLOSES: Final = {"[": "])", "(": "])", "{": "}", "#{": "}"}
"""Maps each opening bracket to those that may close it.  "[1 2)" is accepted as an array."""


class BadSyntax(ValueError):
    """A text is not EDN, or not JSON.  ``offset`` is the index of the first wrong character."""

    def __init__(self, problem: str, offset: int) -> None:
        super().__init__(problem)
        self.problem = problem
        self.offset = offset


def atom_to_json(text: str) -> str:
    """Translate an EDN atom (keyword, symbol, number, nil ...) to JSON.  Raises ValueError."""
    if text[0] in ":\\":
        return json.dumps(text[1:])
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    if number := _INTEGER.fullmatch(text):
        sign, digits = number.groups()
        if len(digits) > DIGITS_MAX:
            raise ValueError(
                f"an integer has {len(digits):,} digits; at most {DIGITS_MAX:,} are allowed"
            )
        if digits[0] == "0" and len(digits) > 1:  # EDN forbids 010, and Clojure reads it as 8.
            raise ValueError(f"the integer {text[:40]} must not begin with 0")
        return sign + digits
    number = _FLOAT.fullmatch(text)
    if number is not None and math.isfinite(value := float(number[1])):
        return repr(value)
    return json.dumps(text)


def string_to_json(text: str) -> str:
    """Translate an EDN string to JSON.  A pattern, such as ``#"n[1-5]"``, becomes its text."""
    if text[0] == "#":
        return json.dumps(text[2:-1])
    return text if text.isprintable() else text.translate(_ESCAPES)


class Span(Struct):
    """The beginning and end of a value in a text.

    If the value is a map, ``fields`` maps each key (without quotes and colons) to the offset at
    which the key's value begins.
    """

    begin: int
    end: int = 0
    fields: dict[str, int] = field(default_factory=dict)


class _OpenCollection(Struct):
    """A collection that is not closed yet, with the keys that it has so far if it is a map."""

    opening: str
    keys: set[str] = field(default_factory=set)
    key_without_value: str | None = None


def scan_spans(text: str, offset: int = 0) -> Iterator[Span]:
    """Yield the position of each top-level value from ``offset`` on, except an unfinished last one.

    Raises:
        BadSyntax: The text is wrong.  The error has the position of the first wrong character.
    """
    stack: list[_OpenCollection] = []
    span = Span(0)
    while offset < len(text):
        token = TOKEN.match(text, offset)
        if token is None:
            if text.startswith(('"', '#"'), offset):
                return  # The string may continue in the next piece of the file.
            raise BadSyntax(f"{text[offset : offset + 20]!r} is not allowed here", offset)

        begin = offset
        offset = token.end()
        kind = token.lastgroup
        if kind in ("blank", "tag"):
            continue
        if kind == "close":
            _close(stack, token[0], begin)
        else:
            _validate_token(token[0], kind or "", begin)
            if not stack:
                span = Span(begin)
            elif stack[-1].opening == "{":
                _add_to_map(stack, span, token)
            if kind == "open":
                _open(stack, token[0], begin)
        if not stack:
            span.end = offset
            yield span


def _add_to_map(stack: list[_OpenCollection], span: Span, token: re.Match[str]) -> None:
    """Add a key or a value to the innermost open map, and to ``span`` if that is a record."""
    collection = stack[-1]
    is_record = len(stack) == 1
    if (key := collection.key_without_value) is not None:
        if is_record:
            span.fields.setdefault(key, token.start())
        collection.key_without_value = None
        return

    text = token[0]
    is_collection = token.lastgroup == "open"
    is_name = token.lastgroup == "string" or (not is_collection and atom_to_json(text)[0] == '"')
    if is_record and not is_name:
        raise BadSyntax(f"{text[:60]} cannot begin the name of a field", token.start())

    key = text.strip(':"') if is_record else text
    if key in collection.keys and not is_collection:
        raise BadSyntax(f"{text[:60]} occurs twice in one map", token.start())
    collection.keys.add(key)
    collection.key_without_value = key


def _open(stack: list[_OpenCollection], text: str, offset: int) -> None:
    if len(stack) == DEPTH_MAX:
        raise BadSyntax(f"values are nested deeper than {DEPTH_MAX} levels", offset)
    stack.append(_OpenCollection(text))


def _close(stack: list[_OpenCollection], text: str, offset: int) -> None:
    if not stack or text not in _CLOSES[stack[-1].opening]:
        raise BadSyntax(f"{text!r} is not allowed here", offset)
    if stack.pop().key_without_value is not None:
        raise BadSyntax("a map has a key without a value", offset)


def _validate_token(text: str, kind: str, offset: int) -> None:
    """Raise ``BadSyntax`` if the token ``text``, found at ``offset``, is malformed."""
    try:
        if kind == "string":
            msgspec.json.decode(string_to_json(text))
        elif kind != "open":
            atom_to_json(text)
    except msgspec.DecodeError as error:
        raise BadSyntax(
            f"{text[:40]!r} has an unpaired surrogate or an unknown escape sequence", offset
        ) from error
    except ValueError as error:
        raise BadSyntax(str(error), offset) from error
