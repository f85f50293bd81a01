"""Shrink a failing input while it still fails: lists by delta debugging, other values greedily.

The callback ``fails`` returns whether a variant of the input shows the same failure. It is called
often, and for some variants twice, so callers should cache its answers. All searches are
deterministic.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

SUBSETS_MAX: Final = 8
"""``ddmin`` tests each part alone only while the input is split into at most this many parts.

A finer split gives parts so small that they rarely fail alone.  The number is a guess.
"""


def ddmin[Item](
    items: Sequence[Item], fails: Callable[[tuple[Item, ...]], bool]
) -> tuple[Item, ...]:
    """Return a failing subsequence of ``items`` that stops failing if any one item is removed.

    This is guaranteed only if ``fails`` is deterministic. The caller must ensure that ``items`` as
    a whole fails.

    Source: ddmin, Zeller and Hildebrandt 2002, section 3, with three changes.  The empty list is
    tried first.  Small parts are not tried alone, since they rarely fail.  Later parts are dropped
    before earlier ones, because causes come before effects.

    Cost: O(n^2) calls of ``fails`` at worst, O(log n) if one item is to blame.
    """
    remaining = tuple(items)
    if not remaining or fails(()):
        return ()

    parts = 2
    while len(remaining) > 1:
        parts = min(parts, len(remaining))
        bounds = [len(remaining) * number // parts for number in range(parts + 1)]
        subset = _reduce_to_subset(remaining, bounds, fails)
        if subset is not None:
            remaining, parts = subset, 2
            continue

        complement = _reduce_to_complement(remaining, bounds, fails)
        if complement is not None:
            remaining = complement
            parts = max(2, parts - 1)
        elif parts == len(remaining):
            break
        else:
            parts *= 2
    return remaining


def shrink_greedily[Value](
    value: Value, simpler: Callable[[Value], Iterable[Value]], fails: Callable[[Value], bool]
) -> Value:
    """Shrink ``value`` greedily, and return the simplest failing value that was reached.

    Each round moves on to the first variant in ``simpler(value)`` that fails, until no variant
    fails. The caller must ensure that ``simpler`` cannot simplify a value forever.
    """
    while True:
        variant = next(filter(fails, simpler(value)), None)
        if variant is None:
            return value
        value = variant


def _reduce_to_subset[Item](
    items: tuple[Item, ...], bounds: Sequence[int], fails: Callable[[tuple[Item, ...]], bool]
) -> tuple[Item, ...] | None:
    """Return the first part that fails alone; part n lies between ``bounds`` n and n + 1."""
    parts = len(bounds) - 1
    # Dropping items one by one reaches a lone culprit, too.  With two items, that is the same test.
    are_single_items = parts > 2 and parts == len(items)
    if parts > SUBSETS_MAX or are_single_items:
        return None
    for number in range(parts):
        part = items[bounds[number] : bounds[number + 1]]
        if fails(part):
            return part
    return None


def _reduce_to_complement[Item](
    items: tuple[Item, ...], bounds: Sequence[int], fails: Callable[[tuple[Item, ...]], bool]
) -> tuple[Item, ...] | None:
    """Return ``items`` without the last part that the failure does not need, if there is one."""
    for number in reversed(range(len(bounds) - 1)):
        complement = items[: bounds[number]] + items[bounds[number + 1] :]
        if fails(complement):
            return complement
    return None
