"""Keep numbers in segment trees, for kernels that change them and ask for extremes in O(log n).

One kind of tree finds the greatest number of a range. The other kind adds to all numbers of a
range in one step, and finds the first number that is zero. A tree is an array of ``2 * s`` entries,
where s is the count of numbers rounded up to a power of two. Number ``i`` is entry ``s + i``, and
entry k is the parent of entries ``2 * k`` and ``2 * k + 1``.

Example: the tree of greatest numbers over 3, 1, 4 is [unused, 4, 3, 4, 3, 1, 4, padding].
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.kernels.jit import inner_jit
from hearsay.checker.linearizability.near_linear.base import START

NOWHERE: Final = 2**40
"""A huge number. Add it to a leaf of a segment tree to make ``first_zero`` skip that leaf."""


@inner_jit
def tree_of(numbers):  # type: ignore[no-untyped-def]
    """Return a segment tree for range maxima; unused leaves hold the smallest int64, ``START``."""
    size = 1
    while size < numbers.size:
        size *= 2
    tree = np.full(2 * size, START, dtype=np.int64)
    tree[size : size + numbers.size] = numbers
    for at in range(size - 1, 0, -1):
        tree[at] = max(tree[2 * at], tree[2 * at + 1])
    return tree


@inner_jit
def put(tree, at, number):  # type: ignore[no-untyped-def]
    """Set leaf number ``at`` to ``number``, in a tree made by ``tree_of``."""
    at += tree.size // 2
    tree[at] = number
    at //= 2
    while at >= 1:
        tree[at] = max(tree[2 * at], tree[2 * at + 1])
        at //= 2


@inner_jit
def greatest(tree, low, high):  # type: ignore[no-untyped-def]
    """Return the position of the greatest number in the non-empty range ``low..high - 1``."""
    size = tree.size // 2
    left, right = low + size, high + size
    best = left
    while left < right:
        if left % 2 == 1:
            if tree[left] > tree[best]:
                best = left
            left += 1
        if right % 2 == 1:
            right -= 1
            if tree[right] > tree[best]:
                best = right
        left //= 2
        right //= 2
    while best < size:
        best = 2 * best if tree[2 * best] == tree[best] else 2 * best + 1
    return best - size


@inner_jit
def tree_of_sums(numbers):  # type: ignore[no-untyped-def]
    """Build a segment tree over ``numbers`` for the functions ``add`` and ``first_zero``.

    Return two arrays. In the first, each node holds the minimum of its range. The second holds the
    amounts that were added to a node's whole range, but not passed down to its children.
    """
    size = 1
    while size < numbers.size:
        size *= 2
    tree = np.full(2 * size, NOWHERE, dtype=np.int64)
    tree[size : size + numbers.size] = numbers
    for at in range(size - 1, 0, -1):
        tree[at] = min(tree[2 * at], tree[2 * at + 1])
    return tree, np.zeros(2 * size, dtype=np.int64)


@inner_jit
def add(tree, delta, low, high, number):  # type: ignore[no-untyped-def]
    """Add ``number`` to each leaf in ``low..high - 1`` of a segment tree.

    ``tree`` and ``delta`` (its lazy range additions) are the two arrays from ``tree_of_sums``.
    """
    size = tree.size // 2
    left, right = low + size, high + size
    if left >= right:
        return
    first = left
    last = right - 1
    while left < right:
        if left % 2 == 1:
            tree[left] += number
            delta[left] += number
            left += 1
        if right % 2 == 1:
            right -= 1
            tree[right] += number
            delta[right] += number
        left //= 2
        right //= 2
    for leaf in (first, last):
        at = leaf // 2
        while at >= 1:
            tree[at] = min(tree[2 * at], tree[2 * at + 1]) + delta[at]
            at //= 2


@inner_jit
def first_zero(tree, delta):  # type: ignore[no-untyped-def]
    """Return the position of the first leaf that is zero, or the number of leaves if none is.

    ``tree`` and ``delta`` are the two arrays from ``tree_of_sums``. No leaf may be negative.
    """
    size = tree.size // 2
    if tree[1] != 0:
        return size
    at, sought = 1, 0
    while at < size:
        sought -= delta[at]
        at = 2 * at if tree[2 * at] == sought else 2 * at + 1
    return at - size


@inner_jit
def last_of(following, at):  # type: ignore[no-untyped-def]
    """Follow the links in ``following`` from ``at``; return the entry that links to itself.

    Afterwards every link on the path points straight to the end, so that long chains are walked
    only once.
    """
    last = at
    while following[last] != last:
        last = following[last]
    while following[at] != last:
        after = following[at]
        following[at] = last
        at = after
    return last
