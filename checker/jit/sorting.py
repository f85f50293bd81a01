"""Sort and search in JIT functions that are cached.

Numba writes its own sorts as closures, which it names by a per-process counter.  So two JIT
functions that were compiled and cached by different processes can contain different functions with
the same name, and the one loaded first serves both: a JIT function then runs a sort where it asked
for an argsort. Therefore cached JIT functions must not use ``np.sort``, ``np.argsort``,
``np.unique`` or ``np.searchsorted``.  The functions here have names of their own.
"""

from __future__ import annotations

from typing import Final, TypeAlias

import numpy as np

from hearsay.checker.jit.decorators import inner_jit, jit
from hearsay.histories.columns import Int32s, Int64s

Ints: TypeAlias = Int32s | Int64s

_BLOCK: Final = 16


@jit
def argsort(numbers: Ints) -> Int64s:
    """Return the indices that sort the numbers, like a stable ``np.argsort``.

    Cost: O(n log n), and O(n) for nearly sorted input, as only the overlapping parts of two sorted
    runs are merged.
    """
    count = numbers.size
    order = np.arange(count)
    for low in range(0, count, _BLOCK):
        for i in range(low + 1, min(low + _BLOCK, count)):
            moved = order[i]
            j = i
            while j > low and numbers[order[j - 1]] > numbers[moved]:
                order[j] = order[j - 1]
                j -= 1
            order[j] = moved
    scratch = np.empty(count, dtype=np.int64)
    width = _BLOCK
    while width < count:
        for low in range(0, count - width, 2 * width):
            _merge(numbers, order, low, low + width, min(low + 2 * width, count), scratch)
        width *= 2
    return order


@inner_jit
def _merge(numbers: Ints, order: Int64s, low: int, middle: int, high: int, scratch: Int64s) -> None:
    """Merge ``order[low:middle]`` and ``order[middle:high]``, each of which is in order already.

    ``scratch`` is scratch space for those items of the first range that have to move.
    """
    # Two binary searches narrow ``low`` and ``high`` to the part where the ranges interleave. Items
    # outside that part are already in place.
    first, last = numbers[order[middle]], numbers[order[middle - 1]]
    left, right = low, middle
    while left < right:
        half = (left + right) // 2
        if numbers[order[half]] > first:
            right = half
        else:
            left = half + 1
    low = left
    left, right = middle, high
    while left < right:
        half = (left + right) // 2
        if numbers[order[half]] >= last:
            right = half
        else:
            left = half + 1
    high = left
    size = middle - low
    for i in range(size):
        scratch[i] = order[low + i]
    taken, i = 0, low
    while taken < size:
        if middle < high and numbers[order[middle]] < numbers[scratch[taken]]:
            order[i] = order[middle]
            middle += 1
        else:
            order[i] = scratch[taken]
            taken += 1
        i += 1


@jit
def unique(numbers: Ints) -> Int64s:
    """Return the distinct numbers in ascending order, like ``np.unique``."""
    order = argsort(numbers)
    found = np.empty(numbers.size, dtype=np.int64)
    count = 0
    for i in order:
        if count == 0 or found[count - 1] != numbers[i]:
            found[count] = numbers[i]
            count += 1
    return found[:count].copy()


@jit
def lower_bound(numbers: Ints, value: int) -> int:
    """Return the first index in the sorted ``numbers`` with a value >= ``value``, else the size."""
    left, right = 0, numbers.size
    while left < right:
        middle = (left + right) // 2
        if numbers[middle] >= value:
            right = middle
        else:
            left = middle + 1
    return left
