"""The times and outcomes of a history's operations as arrays, for statistics."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hearsay.histories.calls.call import (
    STOCK_FUNCTIONS,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    function_of,
)
from hearsay.histories.op import Op

Int64s: TypeAlias = NDArray[np.int64]
Int32s: TypeAlias = NDArray[np.int32]
UInt8s: TypeAlias = NDArray[np.uint8]
Bools: TypeAlias = NDArray[np.bool_]

OUTCOMES: Final = ("ok", "fail", "info")
"""The tags of all outcomes; ``Columns.outcome`` holds indices into this tuple."""

_OUTCOME_CODES: Final = {Ok: 0, Failed: 1, Indeterminate: 2}


@dataclass(frozen=True, slots=True, kw_only=True)
class Columns:
    """Read-only arrays of equal length, with one row per operation, in the order of the history.

    Attributes:
        index: The operation's index in its run.
        invoked: Nanoseconds, as in ``Op``.
        completed: Nanoseconds, ``FOREVER`` for an indeterminate operation.
        f: Index into ``functions``.
        outcome: Index into ``OUTCOMES``.
        functions: The names of the stock calls, followed by those of users' calls.
    """

    index: Int64s
    invoked: Int64s
    completed: Int64s
    f: Int64s
    outcome: UInt8s
    functions: tuple[str, ...]

    def __post_init__(self) -> None:
        for column in (self.index, self.invoked, self.completed, self.f, self.outcome):
            column.flags.writeable = False

    def by_function(self) -> dict[str, Bools]:
        """Return a mask of its rows, shape (n,), for each function that was called."""
        return {self.functions[number]: self.f == number for number in np.unique(self.f).tolist()}

    def take(self, rows: Int64s) -> Columns:
        """Return a copy with only these ``rows``."""
        return Columns(
            index=self.index[rows],
            invoked=self.invoked[rows],
            completed=self.completed[rows],
            f=self.f[rows],
            outcome=self.outcome[rows],
            functions=self.functions,
        )


def to_columns(ops: Sequence[Op]) -> Columns:
    """Convert operations to arrays with one row per operation.  Cost: O(n)."""
    numbers = {name: number for number, name in enumerate(STOCK_FUNCTIONS.values())}
    f = [numbers.setdefault(function_of(op.call), len(numbers)) for op in ops]
    return Columns(
        index=np.fromiter((op.index for op in ops), np.int64),
        invoked=np.fromiter((op.invoked for op in ops), np.int64),
        completed=np.fromiter((op.completed for op in ops), np.int64),
        f=np.array(f, dtype=np.int64),
        outcome=np.fromiter((outcome_code(op.outcome) for op in ops), np.uint8),
        functions=tuple(numbers),
    )


def outcome_code(outcome: Outcome) -> int:
    """Return the index of the outcome in ``OUTCOMES``."""
    return _OUTCOME_CODES[type(outcome)]
