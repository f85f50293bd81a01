"""Read EDN (github.com/edn-format/edn) and JSON quickly, into the same plain data.

EDN is translated to JSON, which a decoder in C then reads:

    {:type :ok, :value [[:r 7 [1 2]]]}
    {"":["type","ok","value",[["r",7,[1,2]]]]}

A map becomes ``{"": [key, value, ...]}``, because a plain JSON object would hide a repeated key.

Integers and strings are copied, with commas between neighbours.  The pieces of text around them,
such as ``{:type :ok, :value [[:r``, recur all the time, so their translations are cached.

Nothing is evaluated, and tags are dropped.  The fast path keeps no positions: if something is
wrong, ``spans`` goes through the text again, slowly, and finds the place.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from hearsay.histories.formats.codecs.base import in_edn
from hearsay.histories.formats.entry import Data, Members

DEPTH_MAX: Final = 64
DIGITS_MAX: Final = 4000
"""Integers with more digits are refused."""

_SAME_IN_JSON: Final = re.compile(
    r"""(["0-9](?:
        (?:(?<=[\s,(\[{][0-9])|(?<=":[0-9])) [0-9]*+ (?:(?=\ [0-9])\ [0-9]++)*+ (?![^\s,)\]}])
      | (?<=(?<!\\)") [^"\\]*+ (?:\\.[^"\\]*+)*+ "))""",
    re.VERBOSE | re.DOTALL,
)
"""Matches text that is copied to JSON untranslated: a string, or integers separated by spaces.

The lookahead in the repeated group works around a bug in Python 3.11.2 (Debian's): if a repetition
matches the space but then finds no digit, that version keeps the space in the match.
"""

_TOKEN: Final = re.compile(
    r"""(?P<blank>[\s,]+|(?<="):|:(?=[\s"\[{]))
      | (?P<string>"[^"\\]*+(?:\\.[^"\\]*+)*+")
      | (?P<open>\#?\{|\[|\()
      | (?P<close>[\]})])
      | (?P<tag>\#[^\s,;"()\[\]{}_\#][^\s,;"()\[\]{}]*+)
      | (?P<character>\\(?:\w+|.))
      | (?P<atom>(?:\#\#)?[^\s,;"()\[\]{}\\\#][^\s,;"()\[\]{}\\]*+)""",
    re.VERBOSE | re.DOTALL,
)
_INTEGER: Final = re.compile(r"\+?(-?(?:0|[1-9][0-9]*))N?")
_FLOAT: Final = re.compile(r"\+?(-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?)\.?M?")
_CONTROL: Final = re.compile(r"[\x00-\x1f]")
_COMMENT: Final = re.compile(r'"[^"\\]*+(?:\\.[^"\\]*+)*+"|\\.|;[^\n]*', re.DOTALL)
_CLOSES: Final = {"[": "])", "(": "])", "{": "}", "#{": "}"}
"""Maps each opening bracket to those that may close it.  "[1 2)" is accepted as an array."""
_REMEMBERED_MAX: Final = 2**14


class Fault(Exception):
    """A text is neither EDN nor JSON.  ``at`` is the index of the first wrong character."""

    def __init__(self, problem: str, at: int) -> None:
        super().__init__(problem)
        self.problem = problem
        self.at = at


# --- fast --------------------------------------------------------------------------


def values(text: str) -> list[Any]:
    """Return the values that a text holds, one after another.

    Raises:
        ValueError: The text is malformed or ends within a value; ``spans`` can locate the error.
        RecursionError: A value is nested too deeply.
    """
    translated = _in_json(text)
    found: list[Any] = msgspec.json.decode(translated)
    is_flat = translated.count(b'":[') == len(found) and b'{"#"' not in translated
    if is_flat and set(map(type, found)) == {dict}:
        return [_map(value[""]) for value in found]
    return [_plain(value) for value in found]


def _in_json(text: str) -> bytes:
    """Translate EDN text to a JSON array of its values; raise ``ValueError`` at a bad token."""
    # Empty strings at both ends make sure that every second piece stands between two values.
    pieces = _SAME_IN_JSON.split(f'"" {text}\n""')
    pieces = pieces[2:-2]
    pieces[::2] = map(_BETWEEN.__getitem__, pieces[::2])
    if '"' in text:
        pieces[1::2] = [_in_one(piece) for piece in pieces[1::2]]
        translated = "".join(pieces)
    else:
        translated = "".join(pieces).replace(" ", ",")
    return f"[{translated[1:-1]}]".encode()


def _in_one(piece: str) -> str:
    """Translate an EDN string, or a run of integers such as ``1 2 3``, to JSON."""
    if piece[0] != '"':
        return piece.replace(" ", ",")
    return piece if piece.isprintable() else _CONTROL.sub(_escaped, piece)


def _escaped(control: re.Match[str]) -> str:
    return f"\\u{ord(control[0]):04x}"


class _Translations(dict[str, str]):
    """A cache of ``_translated``: it maps pieces of EDN to JSON, and is filled on demand."""

    def __missing__(self, text: str) -> str:
        if len(self) > _REMEMBERED_MAX:
            self.clear()
        translated = self[text] = _translated(text)
        return translated


_BETWEEN: Final = _Translations()


def _translated(text: str) -> str:
    """Translate a piece of EDN, such as ``, :value [[:r``, to JSON.

    A piece is what lies between one string or integer and the next.
    """
    parts: list[str] = []
    follows_value = True
    at = int(text.startswith(":"))  # JSON has a colon right after the name of a field.
    while at < len(text):
        token = _TOKEN.match(text, at)
        if token is None:
            raise ValueError(text[at:])
        at = token.end()
        kind = token.lastgroup
        if kind in ("blank", "tag"):
            continue
        if kind == "close":
            parts.append("]}" if token[0] == "}" else "]")
            follows_value = True
            continue
        if follows_value:
            parts.append(",")
        follows_value = kind != "open"
        parts.append(_OPENS[token[0]] if kind == "open" else _atom(token[0]))
    return "".join(parts) + ("," if follows_value else "")


_OPENS: Final = {"[": "[", "(": "[", "{": '{"":[', "#{": '{"#":['}


def _atom(text: str) -> str:
    """Translate an EDN atom (keyword, symbol, number, nil ...) to JSON.  Raises ValueError."""
    if text[0] in ":\\":
        return json.dumps(text[1:])
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    if number := _INTEGER.fullmatch(text):
        if len(number[1]) > DIGITS_MAX:
            raise ValueError(
                f"an integer has {len(number[1]):,} digits; at most {DIGITS_MAX:,} are allowed"
            )
        return number[1]
    number = _FLOAT.fullmatch(text)
    if number is not None and math.isfinite(value := float(number[1])):
        return repr(value)
    return json.dumps(text)


_CONSTANTS: Final = {"nil": "null", "null": "null", "true": "true", "false": "false"}


def _plain(value: Any) -> Data:
    """Convert EDN that was translated to JSON, and decoded, into plain data.

    The translation encodes a map as ``{"": [key, value, ...]}`` and a set as ``{"#": [...]}``.
    """
    if type(value) is list:
        return [_plain(item) if type(item) in _COLLECTIONS else item for item in value]
    if type(value) is not dict:
        return value  # type: ignore[no-any-return]  # A JSON scalar.
    if "#" in value:
        return Members(_plain(value["#"]))  # type: ignore[arg-type]  # The argument is a list.
    return _map(_plain(value[""]))  # type: ignore[arg-type]  # The argument is a list.


_COLLECTIONS: Final = frozenset({list, dict})


def _map(items: list[Data]) -> dict[Data, Data]:
    try:
        made = dict(zip(items[::2], items[1::2], strict=True))
    except TypeError:  # A key is a collection.
        names = [in_edn(key) if isinstance(key, list | dict) else key for key in items[::2]]
        made = dict(zip(names, items[1::2], strict=True))
    if 2 * len(made) != len(items):
        raise ValueError("a key occurs twice in one map")
    return made


# --- exact -------------------------------------------------------------------------


@dataclass(slots=True)
class Span:
    """The beginning and end of a value in a text.

    If the value is a map, ``fields`` maps each key (without quotes and colons) to the offset at
    which the key's value begins.
    """

    begin: int
    end: int = 0
    fields: dict[str, int] = field(default_factory=dict)


@dataclass(slots=True)
class _Open:
    """A collection that is not closed yet: its bracket, its position, and its items so far."""

    opening: str
    at: int
    items: list[str] = field(default_factory=list)


def spans(text: str) -> Iterator[Span]:
    """Yield the position of each top-level value in ``text``, except an unfinished last one.

    Raises:
        Fault: The text is wrong.  The error has the position of the first wrong character.
    """
    opened: list[_Open] = []
    span = Span(0)
    at = 0
    while at < len(text):
        token = _TOKEN.match(text, at)
        if token is None:
            if text[at] == '"':
                return  # The string may continue in the next piece of the file.
            raise Fault(f"{text[at : at + 20]!r} is not allowed here", at)
        begin = at
        at = token.end()
        kind = token.lastgroup
        if kind in ("blank", "tag"):
            continue
        if kind == "close":
            _close(opened, token[0], begin)
        else:
            _require_readable(token[0], kind or "", begin)
            if not opened:
                span = Span(begin)
            else:
                _add(opened, span, token[0], begin)
            if kind == "open":
                opened.append(_Open(token[0], begin))
                if len(opened) > DEPTH_MAX:
                    raise Fault(f"values are nested deeper than {DEPTH_MAX} levels", begin)
        if not opened:
            span.end = at
            yield span


def unfinished_error(text: str) -> Fault:
    """Return the error for a text that ends in the middle of a value."""
    at = 0
    while token := _TOKEN.match(text, at):
        at = token.end()
    if at < len(text):
        return Fault("a string lacks its closing quote", at)
    return Fault("the text ends in the middle of a value", len(text.rstrip()))


def _add(opened: list[_Open], span: Span, text: str, at: int) -> None:
    """Add an item to the innermost list, set or map that has not been closed yet."""
    items = opened[-1].items
    if opened[-1].opening == "{" and len(items) % 2 == 0 and text in items[::2]:
        raise Fault(f"{text[:60]} occurs twice in one map", at)
    items.append(text)
    if len(opened) == 1 and opened[0].opening == "{" and len(items) % 2 == 0:
        span.fields.setdefault(items[-2].strip(':"'), at)


def _close(opened: list[_Open], text: str, at: int) -> None:
    if not opened or text not in _CLOSES[opened[-1].opening]:
        raise Fault(f"{text!r} is not allowed here", at)
    closed = opened.pop()
    if closed.opening == "{" and len(closed.items) % 2:
        raise Fault("a map has a key without a value", at)


def _require_readable(text: str, kind: str, at: int) -> None:
    """Raise a syntax error (``Fault``) if the token ``text``, found at ``at``, is malformed."""
    try:
        if kind == "string":
            msgspec.json.decode(_in_one(text))
        elif kind != "open":
            _atom(text)
    except msgspec.DecodeError as error:
        raise Fault(
            f"{text[:40]} has an unpaired surrogate or an unknown escape sequence", at
        ) from error
    except ValueError as error:
        raise Fault(str(error), at) from error


def without_comments(text: str) -> str:
    """Return ``text`` with comments replaced by blanks, so that offsets do not change."""
    return _COMMENT.sub(lambda m: " " * len(m[0]) if m[0][0] == ";" else m[0], text)
