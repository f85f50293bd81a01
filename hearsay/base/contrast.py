"""Show two long values side by side, at the place where they differ.

To cut each value by itself would often leave two equal texts: "is X instead of X".
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

WHOLE_CHARS_MAX: Final = 80
"""Two texts are shown whole unless one is longer than this."""
_CHARS_BEFORE: Final = 24
_CHARS_AFTER: Final = 40
"""An excerpt has about this much before the first difference, and from it on."""

_OPENING: Final = re.compile(r"""(b?['"]|#?[{\[(])?""")
_CLOSING: Final = """'"}])"""
_SEPARATOR: Final = ", "


def contrast(one: str, other: str) -> tuple[str, str]:
    """Return two printed values, cut down to their first difference if one of them is long.

    Two long lists may give ``[..., 48, 49, 50, 51, ...]`` and ``[..., 48, 49, 777, 51, ...]``.
    """
    if max(len(one), len(other)) <= WHOLE_CHARS_MAX:
        return one, other
    at = first_difference(one, other)
    return _excerpt(one, at), _excerpt(other, at)


def first_difference(one: Sequence[object], other: Sequence[object]) -> int:
    """Return the first position at which two sequences differ, or at which the shorter one ends."""
    # A search for a linearization may ask this very often, and slices are compared much faster
    # than a loop over their elements runs.
    positions = range(min(len(one), len(other)))
    return bisect_left(positions, True, key=lambda at: one[: at + 1] != other[: at + 1])


def _excerpt(text: str, at: int) -> str:
    """Return the part of ``text`` around the position ``at``, within its brackets or quotes."""
    start, end = at - _CHARS_BEFORE, at + _CHARS_AFTER

    # Half of the element 1234 would look like the element 34, so a list is cut at its commas.
    before = ""
    if start > len("[..."):
        comma = text.find(_SEPARATOR, start, at)
        opening = _OPENING.match(text)
        assert opening is not None, "the pattern also matches nothing"
        before, start = f"{opening[0]}...", start if comma < 0 else comma
    else:
        start = 0

    after = ""
    if end < len(text) - len("...]"):
        comma = text.rfind(_SEPARATOR, at + 1, end)
        closing = text[-1] if text[-1] in _CLOSING else ""
        after, end = f"...{closing}", end if comma < 0 else comma + len(_SEPARATOR)
    else:
        end = len(text)
    return f"{before}{text[start:end]}{after}"
