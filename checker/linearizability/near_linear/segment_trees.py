"""Segment trees for JIT functions: updates and queries for extremes in O(log n).

One kind of tree finds the greatest number of a range. The other kind adds to all numbers of a
range in one step, and finds the first number that is zero. A tree is an array of ``2 * s`` entries,
where s is the count of numbers rounded up to a power of two. Number ``i`` is entry ``s + i``, and
entry k is the parent of entries ``2 * k`` and ``2 * k + 1``.

Example: the tree of greatest numbers over 3, 1, 4 is [unused, 4, 3, 4, 3, 1, 4, padding].
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.jit.decorators import inner_jit
from hearsay.checker.linearizability.near_linear.base import MIN_TIME

INFINITY: Final = 2**40
"""A huge number. Add it to a leaf of a segment tree to make ``first_zero`` skip that leaf."""


@inner_jit
def build_max_tree(numbers):  # type: ignore[no-untyped-def]
    """Return a segment tree for range maxima; unused leaves hold ``MIN_TIME``."""
    size = 1
    while size < numbers.size:
        size *= 2
    tree = np.full(2 * size, MIN_TIME, dtype=np.int64)
    tree[size : size + numbers.size] = numbers
    for i in range(size - 1, 0, -1):
        tree[i] = max(tree[2 * i], tree[2 * i + 1])
    return tree


@inner_jit
def set_leaf(tree, i, number):  # type: ignore[no-untyped-def]
    """Set leaf number ``i`` to ``number``, in a tree made by ``build_max_tree``."""
    i += tree.size // 2
    tree[i] = number
    i //= 2
    while i >= 1:
        tree[i] = max(tree[2 * i], tree[2 * i + 1])
        i //= 2


@inner_jit
def range_argmax(tree, low, high):  # type: ignore[no-untyped-def]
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
def build_min_tree(numbers):  # type: ignore[no-untyped-def]
    """Build a segment tree over ``numbers`` for the functions ``range_add`` and ``first_zero``.

    Return two arrays. In the first, each node holds the minimum of its range. The second holds the
    amounts that were added to a node's whole range, but not passed down to its children.
    """
    size = 1
    while size < numbers.size:
        size *= 2
    tree = np.full(2 * size, INFINITY, dtype=np.int64)
    tree[size : size + numbers.size] = numbers
    for i in range(size - 1, 0, -1):
        tree[i] = min(tree[2 * i], tree[2 * i + 1])
    return tree, np.zeros(2 * size, dtype=np.int64)


@inner_jit
def range_add(tree, delta, low, high, number):  # type: ignore[no-untyped-def]
    """Add ``number`` to each leaf in ``low..high - 1`` of a segment tree.

    ``tree`` and ``delta`` (its lazy range additions) are the two arrays from ``build_min_tree``.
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
        i = leaf // 2
        while i >= 1:
            tree[i] = min(tree[2 * i], tree[2 * i + 1]) + delta[i]
            i //= 2


@inner_jit
def first_zero(tree, delta):  # type: ignore[no-untyped-def]
    """Return the position of the first leaf that is zero, or the number of leaves if none is.

    ``tree`` and ``delta`` are the two arrays from ``build_min_tree``. No leaf may be negative.
    """
    size = tree.size // 2
    if tree[1] != 0:
        return size
    i, target = 1, 0
    while i < size:
        target -= delta[i]
        i = 2 * i if tree[2 * i] == target else 2 * i + 1
    return i - size


@inner_jit
def find_root(parent, i):  # type: ignore[no-untyped-def]
    """Follow the links in ``parent`` from ``i``; return the entry that links to itself.

    Afterwards every link on the path points straight to the end, so that long chains are walked
    only once.
    """
    root = i
    while parent[root] != root:
        root = parent[root]
    while parent[i] != root:
        after = parent[i]
        parent[i] = root
        i = after
    return root
