"""Answer a mistyped name: first with the name that was probably meant, then with all names."""

from __future__ import annotations

from collections.abc import Iterable
from difflib import get_close_matches
from string import digits
from typing import Final

_SIMILARITY_MIN: Final = 0.7
"""The default of difflib, 0.6, takes "explode" for a misspelling of "replace"."""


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
