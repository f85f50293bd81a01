"""The input of the near-linear algorithms, and their proof of a violation."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from hearsay.checker.linearizability.answer import NotLinearizable
from hearsay.histories.call import Scalar, Value
from hearsay.histories.columns import FUNCTIONS, Columns, Int64s
from hearsay.histories.values import value_key

OK, FAILED, UNKNOWN = range(3)
"""Outcomes of operations, numbered as in ``hearsay.histories.columns.OUTCOMES``."""

MIN_TIME: Final = -(2**63)
"""A time before all others."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PatternCounterexample(NotLinearizable):
    """A few operations that rule out every linearization.

    Attributes:
        evidence: The row numbers, ascending, of a non-linearizable subset of the ops. The subset
            includes every possible writer of the values seen in it, so no other op of the history
            can explain them.
        culprits: The few rows of ``evidence`` that contradict each other, in the order in which
            ``hint`` mentions them.
        hint: The reason as a general sentence; explanations add the values and times.
    """

    evidence: tuple[int, ...]
    culprits: tuple[int, ...]
    hint: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Rows:
    """The operations of a history as arrays for JIT functions, sorted by key and invocation.

    All arrays are int64, contiguous and writable, so that numba compiles each JIT function for one
    signature only.

    Attributes:
        row: Shape (n,), the position of each row in the ``Columns`` that it came from.
        starts: Shape (keys + 1,); the rows of key ``k`` are ``starts[k]:starts[k + 1]``.
        values: The values that the numbers in ``argument``, ``expected`` and ``result`` stand for.

    The other attributes are as in ``Columns``.
    """

    row: Int64s
    starts: Int64s
    invoked: Int64s
    completed: Int64s
    process: Int64s
    f: Int64s
    outcome: Int64s
    argument: Int64s
    expected: Int64s
    result: Int64s
    values: Sequence[Value]

    @classmethod
    def of(cls, columns: Columns) -> Rows:
        """Return the operations of ``columns``, sorted by key and then by invocation time.

        Cost: O(n) if they have one key and are already sorted, else O(n log n).
        """
        count = max(len(columns.keys), 1)
        row = np.arange(columns.invoked.size, dtype=np.int64)
        sorted_already = not np.any(columns.invoked[1:] < columns.invoked[:-1])
        if not sorted_already:
            row = np.argsort(columns.invoked, kind="stable")
        if count > 1:
            # Numpy sorts 16-bit numbers by radix, which is faster.
            key_dtype = np.uint16 if count <= 2**16 else np.int32
            row = row[np.argsort(columns.key[row].astype(key_dtype), kind="stable")]
        sizes = np.bincount(columns.key, minlength=count)
        rows = cls(
            row=row,
            starts=np.concatenate(([0], np.cumsum(sizes))).astype(np.int64),
            values=columns.values,
            **{name: getattr(columns, name).astype(np.int64) for name in _PER_ROW},
        )
        return rows if count == 1 and sorted_already else rows._take(row)

    @property
    def key_count(self) -> int:
        return self.starts.size - 1

    def span(self, key: int) -> tuple[int, int]:
        return int(self.starts[key]), int(self.starts[key + 1])

    def select(self, positions: Int64s, starts: Int64s) -> Rows:
        """Return the ops at ``positions``; ``starts`` must give each key's first row among them."""
        return replace(self._take(positions), row=self.row[positions], starts=starts)

    def kinds(self, *names: str) -> Int64s:
        """Return, for each row, the index in ``names`` of its function; -1 if it is not listed."""
        table = np.full(len(FUNCTIONS), -1, dtype=np.int64)
        for kind, name in enumerate(names):
            table[FUNCTIONS.index(name)] = kind
        return table[self.f]

    def value_index(self, value: Scalar) -> int:
        """Return the index of ``value`` in ``self.values``; -2 if absent (-1 means "no value").

        Cost: O(values).
        """
        # ``index`` finds what is equal, and 1 == True == 1.0: compare types as well.
        wanted = value_key(value)
        start = 0
        values = self.values
        while True:
            try:
                found = values.index(value, start)
            except ValueError:
                return -2
            if value_key(values[found]) == wanted:
                return found
            start = found + 1

    def _take(self, positions: Int64s) -> Rows:
        return replace(self, **{name: getattr(self, name)[positions] for name in _PER_ROW})


_PER_ROW: Final = (
    "invoked",
    "completed",
    "process",
    "f",
    "outcome",
    "argument",
    "expected",
    "result",
)


def counterexample_of(
    evidence: set[int], culprits: Sequence[int], hint: str
) -> PatternCounterexample:
    """Build the proof of a violation from row numbers of ops.

    ``culprits`` has the few ops that contradict each other, and ``hint`` says why. ``evidence`` has
    the further ops that the proof needs.
    """
    return PatternCounterexample(
        evidence=tuple(sorted({*evidence, *culprits})), culprits=tuple(culprits), hint=hint
    )


def unique_indices(numbers: Int64s) -> Int64s:
    """Return the distinct ``numbers``, ascending. The caller must ensure that none is negative."""
    return np.flatnonzero(np.bincount(numbers))
