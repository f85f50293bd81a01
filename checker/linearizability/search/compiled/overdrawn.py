"""Prove by counting that a value appeared more often than operations can have installed it.

A search would have to try all ways to use up indeterminate operations; counting them takes no
time.  An operation that found a value shows that this value, and no other, was there at some
moment of its interval.  Suppose that successive operations found another value, then v, another
value, v again, and so on.  Then v was installed again before each operation that found it, each
time by a different installer.  None of these installers returned before the sequence began, and
none began after it ended.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.checker.linearizability.search.compiled.problem import ANY
from hearsay.histories.columns import Bools, Int64s
from hearsay.histories.op import FOREVER

NOBODY: Final = -1
_BEFORE_ALL: Final = -(2**63)


@dataclass(frozen=True, slots=True)
class Overdrawn:
    """A proof that the register changed to some value more often than that value was written.

    Attributes:
        others: One row per change: an op that saw another value before it; ``NOBODY`` stands for
            the initial value.
        seers: One row per change: an op that saw the value after it.
        bringers: The rows of all ops that may have written the value; there are fewer of them than
            changes.
    """

    others: tuple[int, ...]
    seers: tuple[int, ...]
    bringers: tuple[int, ...]


def overdrawn(operations: Operations) -> Overdrawn | None:
    """Return a proof that the register changed to a value more often than it was written, or None.

    If there are proofs for several values, return the one whose last op completes first.

    Cost: O(n log n) steps in Python.
    """
    need, put = operations.need[operations.kind], operations.put[operations.kind]
    finding = (operations.completed != FOREVER) & (need != ANY)
    everybody = _Seers(operations, need, np.flatnonzero(finding))
    bringers = _rows_by(put, (put != ANY) & (put != need))
    shown: list[Overdrawn] = []
    for value, rows in _rows_by(need, finding).items():
        times = _times(value, _Seers(operations, need, rows), everybody)
        if value == operations.initial:
            del times[0]
        short = _short(operations, times, bringers.get(value, rows[:0]))
        if short is not None:
            shown.append(short)
    return min(shown, key=lambda short: operations.completed[short.seers[-1]], default=None)


def _rows_by(values: Int64s, wanted: Bools) -> dict[int, Int64s]:
    """Group the rows where ``wanted`` is true by their entry in ``values``, in ascending order."""
    rows = np.flatnonzero(wanted)
    order = rows[np.argsort(values[rows], kind="stable")]
    numbers, first = np.unique(values[order], return_index=True)
    bounds = [*first.tolist(), order.size]
    return {
        number: order[bounds[at] : bounds[at + 1]] for at, number in enumerate(numbers.tolist())
    }


class _Seers:
    """An index of ops that saw a value, to find the first to end among those begun after a time."""

    def __init__(self, operations: Operations, need: Int64s, rows: Int64s) -> None:
        self._found = dict(zip(rows.tolist(), need[rows].tolist(), strict=True))
        self._began: list[int] = operations.invoked[rows].tolist()
        ended: list[int] = operations.completed[rows].tolist()
        self._ended: dict[int, int] = dict(zip(rows.tolist(), ended, strict=True))
        self._first: list[tuple[int, int]] = []
        """Two ops for each suffix of ``rows``: the op that ends first, and the op that ends first
        among those that found a different value than it did."""
        first = second = NOBODY
        for row in reversed(self._found):
            if self._ends_before(row, first):
                if self._found[row] != self._found.get(first):
                    second = first
                first = row
            elif self._found[row] != self._found[first] and self._ends_before(row, second):
                second = row
            self._first.append((first, second))
        self._first.reverse()

    def _ends_before(self, row: int, other: int) -> bool:
        return other == NOBODY or self._ended[row] <= self._ended[other]

    def end(self, row: int) -> int:
        return self._ended[row]

    def next(self, after: int, *, but: int = ANY) -> int:
        """Return the row of the first op to end among those begun after ``after``, or ``NOBODY``.

        Operations that found the value ``but`` are skipped.
        """
        at = bisect_right(self._began, after)
        if at == len(self._began):
            return NOBODY
        first, second = self._first[at]
        return first if self._found[first] != but else second


def _times(value: int, mine: _Seers, everybody: _Seers) -> list[tuple[int, int]]:
    """Return a pair of rows for each time that the register provably changed to ``value``.

    A pair is an op that saw another value (``NOBODY`` in the first pair), and a later op that saw
    ``value``. ``mine`` indexes the ops that saw ``value``, ``everybody`` those that saw any value.
    """
    times = [(NOBODY, mine.next(_BEFORE_ALL))]
    while True:
        other = everybody.next(mine.end(times[-1][1]), but=value)
        seer = NOBODY if other == NOBODY else mine.next(everybody.end(other))
        if seer == NOBODY:
            return times
        times.append((other, seer))


def _short(
    operations: Operations, times: Sequence[tuple[int, int]], bringers: Int64s
) -> Overdrawn | None:
    """Find a period in which the register changed to a value more often than it was written.

    Return the proof, or None. ``times`` lists the changes to the value, as ``_times`` returns them.
    ``bringers`` has the rows of the operations that can write the value.
    """
    began: list[int] = operations.invoked[bringers].tolist()
    ended: list[int] = np.sort(operations.completed[bringers]).tolist()
    # Each appearance from ``start`` to ``at`` needs its own installer.  The candidates are the
    # installers that began before the end, minus those that finished before the beginning.
    # ``best`` belongs to the start with the largest shortfall.
    best, start = _BEFORE_ALL, 0
    for at, (other, seer) in enumerate(times):
        over = 0 if other == NOBODY else bisect_left(ended, int(operations.invoked[other]))
        if over - at > best:
            best, start = over - at, at
        began_in_time = bisect_right(began, int(operations.completed[seer]))
        if at + 1 + best > began_in_time:
            first, end = times[start][0], operations.completed[seer]
            since = _BEFORE_ALL if first == NOBODY else operations.invoked[first]
            within = (operations.completed[bringers] >= since) & (
                operations.invoked[bringers] <= end
            )
            others, seers = zip(*times[start : at + 1], strict=True)
            return Overdrawn(others, seers, tuple(bringers[within].tolist()))
    return None
