"""Describe long lists and sets by the few elements that matter, not in full."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from hearsay.histories.text.formatting import join_names
from hearsay.histories.text.notation import describe_value

UNABRIDGED_MAX: Final = 12
"""A list or set with at most this many elements is printed whole."""

NAMED_MAX: Final = 3
"""A text names at most this many elements that are missing or differ."""


def abridge(value: object, focus: Collection[str] = (), *, show_absent: bool = True) -> str:
    """Return ``describe_value(value)``, but only the ends of a long collection.

    ``focus`` has printed elements that must be seen; if ``show_absent``, those that the value
    lacks are named.  For "57" and "99": ``[0, ..., 56, 57, 58, ..., 198, 199] (without 99)``.
    """
    if not isinstance(value, tuple | frozenset) or len(value) <= UNABRIDGED_MAX:
        return describe_value(value)
    elements = _format_elements(value)
    shown = excerpt(elements, focus)
    text = f"[{shown}]" if isinstance(value, tuple) else f"#{{{shown}}}"
    absent = [element for element in focus if show_absent and element not in elements]
    return f"{text} (without {join_names(absent)})" if absent else text


def excerpt(
    elements: Sequence[str], focus: Collection[str] = (), limit: int = UNABRIDGED_MAX
) -> str:
    """Join printed elements with commas; of many, keep the ends and those around ``focus``."""
    count = len(elements)
    if count <= limit:
        return ", ".join(elements)

    indices = [index for index, element in enumerate(elements) if element in focus][:NAMED_MAX]
    kept = {0, count - 2, count - 1}
    for index in indices:
        kept |= {index - 1, index, index + 1}

    parts: list[str] = []
    for index in sorted(index for index in kept if 0 <= index < count):
        if index and index - 1 not in kept:
            parts.append("...")
        parts.append(elements[index])
    return ", ".join(parts)


def describe_difference(seen: Iterable[object], expected: Iterable[object]) -> str:
    """Say how the elements ``seen`` differ from those that were ``expected``: "lacks 57".

    The order is mentioned only if both have the same elements.  They must differ in some way.
    """
    seen_texts, expected_texts = _format_elements(seen), _format_elements(expected)
    seen_counts, expected_counts = Counter(seen_texts), Counter(expected_texts)
    parts = []
    if lacking := [element for element in expected_counts if element not in seen_counts]:
        parts.append(f"lacks {_first_few(lacking)}")
    if extra := [element for element in seen_counts if element not in expected_counts]:
        parts.append(f"has {_first_few(extra)} in excess")
    if parts:
        return " and ".join(parts)

    # Both have the same elements, so they differ in how often, or in which order.
    for element, times in seen_counts.items():
        if times != expected_counts[element]:
            return f"has {times:,} of {element}, not {expected_counts[element]:,}"
    pairs = enumerate(zip(seen_texts, expected_texts, strict=True), start=1)
    wrong = (f"has {a} at position {index}, not {b}" for index, (a, b) in pairs if a != b)
    return next(wrong, "has elements of other types")


def _format_elements(elements: Iterable[object]) -> list[str]:
    printed = list(map(describe_value, elements))
    return sorted(printed) if isinstance(elements, frozenset) else printed


def _first_few(elements: Sequence[str]) -> str:
    rest = len(elements) - NAMED_MAX
    return join_names([*elements[:NAMED_MAX], f"{rest:,} more"] if rest > 1 else elements)
