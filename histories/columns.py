"""A history as arrays: one row per operation, with keys and values replaced by indices."""

from __future__ import annotations

from array import array
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hearsay.histories.call import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    Ok,
    Outcome,
    Put,
    Read,
    Release,
    Remove,
    Transfer,
    Txn,
    Value,
    Write,
    function_of,
    key_of,
)
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.op import Op
from hearsay.histories.values import fast_value_key

Int64s: TypeAlias = NDArray[np.int64]
Int32s: TypeAlias = NDArray[np.int32]
UInt8s: TypeAlias = NDArray[np.uint8]
Bools: TypeAlias = NDArray[np.bool_]

FUNCTIONS: Final = (
    "read",
    "write",
    "cas",
    "append",
    "add",
    "remove",
    "contains",
    "enqueue",
    "dequeue",
    "increment",
    "acquire",
    "release",
    "generate-id",
    "put",
    "transfer",
    "txn",
)
"""The function names of all calls; ``Columns.f`` holds indices into this tuple."""

SAMPLE_CALLS: Final[tuple[Call, ...]] = (
    Read(""),
    Write("", 0),
    CompareAndSet("", 0, 0),
    Append("", 0),
    Add("", 0),
    Remove("", 0),
    Contains("", 0),
    Enqueue("", 0),
    Dequeue(""),
    Increment("", 0),
    Acquire("", 0),
    Release("", 0),
    GenerateId(""),
    Put("", 0, 0),
    Transfer("", "", "", 0),
    Txn("", ()),
)
"""One call of each function, in the order of ``FUNCTIONS``."""

_FUNCTION_CODES: Final = {type(call): number for number, call in enumerate(SAMPLE_CALLS)}

OUTCOMES: Final = ("ok", "fail", "info")
"""The tags of all outcomes; ``Columns.outcome`` holds indices into this tuple."""

_OUTCOME_CODES: Final = {Ok: 0, Failed: 1, Indeterminate: 2}

NO_VALUE: Final = -1

_ARGUMENTS: Final[Mapping[type[Call], tuple[str, str]]] = {
    Write: ("value", ""),
    CompareAndSet: ("replacement", "expected"),
    Put: ("value", "version"),
    Increment: ("by", ""),
    **dict.fromkeys((Append, Add, Remove, Contains, Enqueue), ("element", "")),
    **dict.fromkeys((Acquire, Release), ("owner", "permits")),
}
"""The fields of calls that go to ``Columns.argument`` and ``Columns.expected``; "" for none."""

_MISSING: Final = object()


@dataclass(frozen=True, slots=True, kw_only=True)
class Columns:
    """Read-only arrays of equal length, with one row per operation, in the order of the history.

    Attributes:
        index: The operation's index in its run.
        invoked: Nanoseconds, as in ``Op``.
        completed: Nanoseconds, ``FOREVER`` for an indeterminate operation.
        process: The logical process.
        f: Index into ``functions``.
        outcome: Index into ``OUTCOMES``.
        key: Index into ``keys``.
        argument: Index into ``values`` of the call's first argument: the value written, installed,
            appended, added, removed, looked for or enqueued, the increment, or the owner of a lock.
        expected: Index into ``values`` of the second argument: the value that a cas expects, the
            version that a put is for, or the permits of a lock.
        result: Index into ``values`` of the first value answered.
        keys: All keys, in the order of first use.
        values: All values, in the order of first use.  Values of different types differ: 1 is not
            True.
        functions: ``FUNCTIONS``, followed by those of users' calls.  One of these may have the
            name of a stock call, but never its number.

    ``argument``, ``expected`` and ``result`` are ``NO_VALUE`` where there is none. For transfers
    and transactions, which do not fit into these columns, all three are ``NO_VALUE``; for users'
    calls the first two are.
    """

    index: Int64s
    invoked: Int64s
    completed: Int64s
    process: Int64s
    f: UInt8s
    outcome: UInt8s
    key: Int32s
    argument: Int32s
    expected: Int32s
    result: Int32s
    keys: tuple[str, ...]
    values: tuple[Value, ...]
    functions: tuple[str, ...] = FUNCTIONS

    def __post_init__(self) -> None:
        for column in (self.index, self.invoked, self.completed, self.process):
            column.flags.writeable = False
        for small in (self.key, self.argument, self.expected, self.result):
            small.flags.writeable = False
        self.f.flags.writeable = self.outcome.flags.writeable = False

    def by_function(self) -> dict[str, Bools]:
        """Return a mask of its rows, shape (n,), for each function that was called."""
        masks: dict[str, Bools] = {}
        for number in np.unique(self.f).tolist():
            name = self.functions[number]
            masks[name] = masks.get(name, False) | (self.f == number)
        return masks

    def take(self, rows: Int64s) -> Columns:
        """Return a copy with only these ``rows``, which must be ascending.  Cost: O(n log n)."""
        key, keys = factorize(self.key[rows][:, None])
        numbers = np.stack([self.argument[rows], self.expected[rows], self.result[rows]], axis=1)
        renumbered, values = factorize(numbers)
        return Columns(
            index=self.index[rows],
            invoked=self.invoked[rows],
            completed=self.completed[rows],
            process=self.process[rows],
            f=self.f[rows],
            outcome=self.outcome[rows],
            key=key[:, 0],
            argument=renumbered[:, 0],
            expected=renumbered[:, 1],
            result=renumbered[:, 2],
            keys=tuple(map(self.keys.__getitem__, keys)),
            values=tuple(map(self.values.__getitem__, values)),
            functions=self.functions,
        )


def factorize(numbers: Int32s | Int64s) -> tuple[Int32s, list[int]]:
    """Renumber the elements by first occurrence: [[7, 3], [9, 7]] becomes [[0, 1], [2, 0]].

    ``NO_VALUE`` stays as it is.

    Returns:
        The new numbers, in the same shape, and the old number for each new one.
    """
    flat = numbers.ravel()
    used = flat != NO_VALUE
    codes: Int32s | Int64s = flat[used]
    if codes.max(initial=NO_VALUE) < 2 * flat.size:
        old = np.arange(codes.max(initial=NO_VALUE) + 1)
    else:  # The numbers are sparse: sorting them is cheaper than a table over their range.
        old, codes = np.unique(codes, return_inverse=True)
    first = np.full(old.size, codes.size)
    # The last assignment to an entry wins, so assigning in reverse records each number's first use.
    first[codes[::-1]] = np.arange(codes.size)[::-1]
    order = np.argsort(first)[: np.count_nonzero(first < codes.size)]
    new = np.empty(old.size, dtype=np.int32)
    new[order] = np.arange(order.size, dtype=np.int32)
    renumbered = np.full(flat.size, NO_VALUE, dtype=np.int32)
    renumbered[used] = new[codes]
    return renumbered.reshape(numbers.shape), old[order].tolist()


def to_columns(ops: Sequence[Op]) -> Columns:
    """Convert operations to arrays with one row per operation.  Cost: O(n)."""
    keys: dict[str, int] = {}
    user_functions: dict[str, int] = {}
    count = len(ops)
    f = bytearray()
    key = array("i")
    outcome = bytearray()
    operands: list[object] = []  # For each op: its argument, what it expected, and its result.
    for op in ops:
        call, op_outcome = op.call, op.outcome
        kind = type(call)
        name = call.key
        function = _FUNCTION_CODES.get(kind)
        if function is None:
            name = key_of(call)
            function = user_functions.setdefault(
                function_of(call), len(FUNCTIONS) + len(user_functions)
            )
            if function > 255:
                raise MalformedHistory(f"op {op.index}: there are too many kinds of calls")
        key.append(keys.setdefault(name, len(keys)))
        f.append(function)
        outcome.append(_OUTCOME_CODES[type(op_outcome)])
        first, second = _ARGUMENTS.get(kind, ("", ""))
        operands += (
            getattr(call, first) if first else _MISSING,
            getattr(call, second) if second else _MISSING,
            op_outcome.values[0]
            if type(op_outcome) is Ok and op_outcome.values and kind is not Txn
            else _MISSING,
        )
    numbers, values = _intern_values(operands)
    argument, expected, result = numbers.reshape(count, 3).T.copy()
    return Columns(
        index=np.fromiter((op.index for op in ops), np.int64, count),
        invoked=np.fromiter((op.invoked for op in ops), np.int64, count),
        completed=np.fromiter((op.completed for op in ops), np.int64, count),
        process=np.fromiter((op.process for op in ops), np.int64, count),
        f=np.frombuffer(f, dtype=np.uint8),
        outcome=np.frombuffer(outcome, dtype=np.uint8),
        key=np.frombuffer(key, dtype=np.int32),
        argument=argument,
        expected=expected,
        result=result,
        keys=tuple(keys),
        values=values,
        functions=(*FUNCTIONS, *user_functions),
    )


def _intern_values(operands: list[Any]) -> tuple[Int32s, tuple[Value, ...]]:
    """Number the distinct values by first appearance; return each one's number, and the values."""
    numbers: dict[Hashable, int] = {}
    values: list[Value] = []

    def number(value: Any) -> int:
        name = fast_value_key(value)
        if name not in numbers:
            numbers[name] = len(values)
            values.append(value)
        return numbers[name]

    found = [NO_VALUE if value is _MISSING else number(value) for value in operands]
    return np.array(found, dtype=np.int32), tuple(values)


def outcome_code(outcome: Outcome) -> int:
    """Return the index of the outcome in ``OUTCOMES``."""
    return _OUTCOME_CODES[type(outcome)]
