r"""Show users' text as it is, in any script, but with its control characters escaped.

"ключ" stays "ключ". An escape sequence could clear the screen, and a carriage return or a direction
mark could hide what was printed, so those appear as ``\x1b``, ``\r`` and ``\u202e``.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final

CONTROL: Final = re.compile(
    r"["
    r"\x00-\x1f\x7f-\x9f"  # The controls of ASCII and Latin-1.
    r"\u2028\u2029"  # The separators of lines and paragraphs.
    r"\u061c\u200e\u200f\u202a-\u202e\u2066-\u206f"  # These change the direction of a line.
    r"\u200b\u2060-\u2064\ufeff"  # These have no width, so that two values would look the same.
    r"\ud800-\udfff\ufffe\uffff"  # These are no characters, and UTF-8 or XML cannot hold them.
    r"]"
)
"""Matches a character that is never shown as it is.

``str.isprintable`` is too strict: it also rejects the joiners that Persian words and emoji need,
and the wide space of Japanese.
"""


def printable(text: str) -> str:
    """Return ``text`` with every control character, even a line break, as a Python escape."""
    if text.isprintable():
        return text
    return CONTROL.sub(lambda control: repr(control[0])[1:-1], text)


def printable_json(value: object, **options: Any) -> str:
    """Return ``json.dumps(value, **options)``, in which only control characters are escaped.

    The result for a text is also a string of EDN, and of Hearsay's notation.
    """
    text = json.dumps(value, ensure_ascii=False, **options)
    if text.isprintable():
        return text
    return CONTROL.sub(_json_escape, text)


def _json_escape(control: re.Match[str]) -> str:
    # ``json.dumps`` has escaped the line breaks within strings; those that remain are its layout.
    return "\n" if control[0] == "\n" else f"\\u{ord(control[0]):04x}"
