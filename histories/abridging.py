"""Word long lists and sets by the few elements that matter, not in full."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from hearsay.histories.notation import describe_value
from hearsay.histories.quantities import join_names

WHOLE_MAX: Final = 12
"""A list or set with at most this many elements is printed whole."""

NAMED_MAX: Final = 3
"""A text names at most this many elements that are missing or differ."""


def abridge(value: object, about: Collection[str] = (), *, names_absent: bool = True) -> str:
    """Return ``describe_value(value)``, but only the ends of a long collection.

    ``about`` has printed elements that must be seen; if ``names_absent``, those that the value
    lacks are named.  For "57" and "99": ``[0, ..., 56, 57, 58, ..., 198, 199] (without 99)``.
    """
    if not isinstance(value, tuple | frozenset) or len(value) <= WHOLE_MAX:
        return describe_value(value)
    elements = _printed(value)
    shown = excerpt(elements, about)
    text = f"[{shown}]" if isinstance(value, tuple) else f"#{{{shown}}}"
    absent = [element for element in about if names_absent and element not in elements]
    return f"{text} (without {join_names(absent)})" if absent else text


def excerpt(
    elements: Sequence[str], about: Collection[str] = (), whole_max: int = WHOLE_MAX
) -> str:
    """Join printed elements with commas; of many, keep the ends and those around ``about``."""
    count = len(elements)
    if count <= whole_max:
        return ", ".join(elements)
    places = [place for place, element in enumerate(elements) if element in about][:NAMED_MAX]
    kept = {0, count - 2, count - 1, *(place + by for place in places for by in (-1, 0, 1))}
    parts: list[str] = []
    for place in sorted(place for place in kept if 0 <= place < count):
        if place and place - 1 not in kept:
            parts.append("...")
        parts.append(elements[place])
    return ", ".join(parts)


def describe_difference(seen: Iterable[object], due: Iterable[object]) -> str:
    """Say how the elements ``seen`` differ from those that were ``due``: "lacks 57".

    The order is mentioned only if both have the same elements.  They must differ in some way.
    """
    ours, theirs = _printed(seen), _printed(due)
    has, should = Counter(ours), Counter(theirs)
    said = []
    if lacking := [element for element in should if element not in has]:
        said.append(f"lacks {_some(lacking)}")
    if extra := [element for element in has if element not in should]:
        said.append(f"has {_some(extra)} in excess")
    if said:
        return " and ".join(said)
    for element, times in has.items():
        if times != should[element]:
            return f"has {times:,} of {element}, not {should[element]:,}"
    pairs = enumerate(zip(ours, theirs, strict=True), start=1)
    wrong = (f"has {a} at position {place}, not {b}" for place, (a, b) in pairs if a != b)
    return next(wrong, "has elements of other types")


def _printed(elements: Iterable[object]) -> list[str]:
    printed = list(map(describe_value, elements))
    return sorted(printed) if isinstance(elements, frozenset) else printed


def _some(elements: Sequence[str]) -> str:
    rest = len(elements) - NAMED_MAX
    return join_names([*elements[:NAMED_MAX], f"{rest:,} more"] if rest > 1 else elements)
