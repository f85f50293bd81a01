"""Prove by counting that a value appeared more often than operations can have installed it.

Suppose that reads, one after the other, saw 1, 2, 1, 2, 1, 2. Then the register changed to 2 three
times, and each change needs its own write of 2. Only writes that overlap this period count: they
must not have ended before the first read began, or begun after the last read ended. If there are
fewer than three, the history is not linearizable.

Counting takes no time, whereas a search would try every way of choosing among the indeterminate
writes.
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
    """A proof that the register changed to some value v more often than v was written.

    Ops are given by their indices in ``Operations``.

    Attributes:
        others: One op before each change, which saw a different value; ``NOBODY`` stands
            for the initial value.
        seers: One op after each change, which saw v.
        bringers: All ops that may have written v; there are fewer of them than changes.
    """

    others: tuple[int, ...]
    seers: tuple[int, ...]
    bringers: tuple[int, ...]


def overdrawn(operations: Operations) -> Overdrawn | None:
    """Return a proof that some value appeared more often than it was written, or None.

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
    """Map each distinct value to the indices at which it occurs; skip those not ``wanted``."""
    rows = np.flatnonzero(wanted)
    order = rows[np.argsort(values[rows], kind="stable")]
    numbers, first = np.unique(values[order], return_index=True)
    bounds = [*first.tolist(), order.size]
    return {
        number: order[bounds[at] : bounds[at + 1]] for at, number in enumerate(numbers.tolist())
    }


class _Seers:
    """An index of ops that saw a value, for finding the next such op after a given time.

    "Next" means the op that ends first, out of all that began after that time.
    """

    def __init__(self, operations: Operations, need: Int64s, rows: Int64s) -> None:
        self._found = dict(zip(rows.tolist(), need[rows].tolist(), strict=True))
        self._began: list[int] = operations.invoked[rows].tolist()
        ended: list[int] = operations.completed[rows].tolist()
        self._ended: dict[int, int] = dict(zip(rows.tolist(), ended, strict=True))
        self._first: list[tuple[int, int]] = []
        """The precomputed answers of ``next``: one pair of op indices for each start time.

        Entry i considers the ops that began at ``_began[i]`` or later. Say that op A ends first
        among them, and saw 5. The pair is (A, B), where B ends first among those that did not see
        5. B is the answer if the caller excludes 5.
        """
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
        """Return the index of the op that ends first, out of those that began after a given time.

        ``after`` is that time. ``but`` is a value to exclude: ops that saw it are skipped. Return
        ``NOBODY`` if there is no such op.
        """
        at = bisect_right(self._began, after)
        if at == len(self._began):
            return NOBODY
        first, second = self._first[at]
        return first if self._found[first] != but else second


def _times(value: int, mine: _Seers, everybody: _Seers) -> list[tuple[int, int]]:
    """Return a pair of op indices for each time that the register provably changed to ``value``.

    In a pair (A, B), op A saw a different value, and op B saw ``value`` afterwards. For the
    earliest change, A is ``NOBODY``.

    Args:
        value: The value whose appearances are counted.
        mine: The ops that saw this value.
        everybody: The ops that saw any value.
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
    """Find a period in which the register changed to one value more often than it was written.

    Return the proof, or None. ``times`` lists the appearances of that value, as ``_times`` returns
    them. ``bringers`` has the indices of the ops that can write it.
    """
    began: list[int] = operations.invoked[bringers].tolist()
    ended: list[int] = np.sort(operations.completed[bringers]).tolist()
    # Each appearance from ``start`` to ``at`` needs its own write.  The candidates are the writes
    # that began before that period ended, minus those that ended before it began.  ``start`` is
    # chosen for the largest shortfall, and ``best`` is its value of ``over - at``.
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
