"""Read JSON strictly: a repeated key is an error, because nobody knows which value was meant."""

from __future__ import annotations

import re
from math import isfinite
from typing import Any, Final

import msgspec

from hearsay.histories.formats.syntax.tokens import BadSyntax

_EXACT_MAX: Final = 2**53
"""Up to here, a float can hold every integer."""
_POSITION: Final = re.compile(r"JSON is malformed: (?P<problem>.*) \(byte (?P<byte>\d+)\)")
"""Matches msgspec's message, which is all that has the position of an error."""


def _number(text: str) -> float:
    """Return 2.0 as 2. JSON has one kind of number, and pandas writes some integers so."""
    number = float(text)
    if not isfinite(number):
        raise ValueError(f"the number {text[:40]} is too large")
    return int(number) if number.is_integer() and abs(number) <= _EXACT_MAX else number


_DECODER: Final = msgspec.json.Decoder(float_hook=_number)


def parse_values(text: str, *, has_commas: bool) -> list[Any]:
    """Return the values in a text; commas separate them if ``has_commas``, or else blanks.

    Raises:
        BadSyntax: The text is not JSON.
        ValueError: The position of the error is unknown; ``scan_spans`` can locate it.
    """
    opening, closing = ("[", "]") if has_commas else ("", "")
    encoded = f"{opening}{text}{closing}".encode()
    try:
        values: list[Any] = (_DECODER.decode if has_commas else _DECODER.decode_lines)(encoded)
    except msgspec.DecodeError as error:
        if found := _POSITION.fullmatch(str(error)):
            before = encoded[len(opening) : int(found["byte"])].decode(errors="ignore")
            raise BadSyntax(f"not JSON: {found['problem']}", len(before)) from error
        raise

    # The decoder keeps only the last value of a repeated key, and so loses a colon.
    colons = encoded.count(b":")
    if b"\\" in encoded:
        colons += encoded.replace(b"\\\\", b"").lower().count(b"\\u003a")
    if msgspec.json.encode(values).count(b":") != colons:
        raise ValueError("a key occurs twice in one map")
    return values
