"""Answer a mistyped name: first with the name that was probably meant, then with all names."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable
from difflib import get_close_matches
from string import digits
from typing import Final

_SIMILARITY_MIN: Final = 0.7
"""The default of difflib, 0.6, takes "explode" for a misspelling of "replace"."""


_QUOTED_CHARS_MAX: Final = 20
_LOOKALIKES: Final = {
    "Pi": 'type " instead',
    "Pf": 'type " instead',
    "Zs": "type a plain space instead",
    "Pd": "type - instead",
    "Cf": "delete it",
}
"""The advice for each category of Unicode that word processors and web pages put into text."""


def explain_syntax_error(problem: str, text: str, offset: int) -> str:
    """Add to a parser's ``problem`` what stands at ``offset``, such as a curly quote."""
    if not text.strip():
        return "the file is empty"

    start = text.rfind("\n", 0, offset) + 1
    # The error of `kind = "kill”` is at the end of the line, so look before the offset, too.
    for character in reversed(text[start : offset + 1]):
        advice = _LOOKALIKES.get(unicodedata.category(character))
        if advice and not character.isascii():
            name = unicodedata.name(character).lower()
            return f"{problem}; the line has U+{ord(character):04X} ({name}), so {advice}"

    found = text[offset : offset + _QUOTED_CHARS_MAX].partition("\n")[0]
    return f"{problem}; found {found!r}" if found else problem


def not_one_of(name: str, known: Iterable[str]) -> str:
    """Return the whole message for a ``name`` that is not ``known``."""
    names = tuple(known)
    if did_you_mean(name, names):
        return f"{name!r} is unknown; {suggest_choices(name, names)}"
    return f"{name!r} is not one of {', '.join(names)}"


def suggest_choices(name: str, known: Iterable[str]) -> str:
    """Return the advice that follows "unknown field; " or the like."""
    names = tuple(known)
    suggestion = did_you_mean(name, names)
    choices = f"choose one of {', '.join(names)}"
    return f"{suggestion} If not, {choices}" if suggestion else choices


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Return "did you mean X?" for the ``known`` name that is closest; "" if none is close.

    A name is close if it is spelled similarly, has the same letters, or has a word that begins with
    ``name``: "edn" finds "jepsen-edn".
    """
    typed, stem = _normalize(name), name.rstrip(digits)  # n10 is no misspelling of n1.
    names = {_normalize(other): other for other in known if other.rstrip(digits) != stem}

    close = get_close_matches(typed, names, n=1, cutoff=_SIMILARITY_MIN)
    close += [other for other in names if sorted(other) == sorted(typed)]
    if len(typed) > 2:
        close += sorted((other for other in names if f"-{typed}" in f"-{other}"), key=len)
    return f"did you mean {names[close[0]]}?" if close else ""


def _normalize(name: str) -> str:
    """Drop what tells no names apart: case, the dashes of a flag, underscores for dashes."""
    return name[:100].lower().replace("_", "-").lstrip("-")
