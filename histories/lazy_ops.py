"""Operations that are stored as columns and become an ``Op`` only when they are accessed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Final, overload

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
    Write,
    observes,
)
from hearsay.histories.columns import (
    FUNCTIONS,
    NO_VALUE,
    OUTCOMES,
    SAMPLES,
    Columns,
    Int32s,
    Int64s,
    observing,
)
from hearsay.histories.op import Nanos, Op, ProcessId, first_of_each_function

_NOTHING: Final = Ok(())
_TXN: Final = FUNCTIONS.index("txn")
_OK: Final = OUTCOMES.index("ok")
_FAILED: Final = OUTCOMES.index("fail")
_SOME_TXN: Final = SAMPLES[_TXN]
_AT_ONCE: Final = 256
"""The number of ``Op`` objects that ``__iter__`` builds at a time, as batches are faster."""

_MAKERS: Final[Mapping[str, Callable[[str, Any, Any], Call]]] = MappingProxyType(
    {
        "read": lambda key, *_: Read(key),
        "dequeue": lambda key, *_: Dequeue(key),
        "generate-id": lambda key, *_: GenerateId(key),
        "write": lambda key, value, _: Write(key, value),
        "append": lambda key, element, _: Append(key, element),
        "add": lambda key, element, _: Add(key, element),
        "remove": lambda key, element, _: Remove(key, element),
        "contains": lambda key, element, _: Contains(key, element),
        "enqueue": lambda key, element, _: Enqueue(key, element),
        "increment": lambda key, by, _: Increment(key, by),
        "cas": lambda key, replacement, expected: CompareAndSet(key, expected, replacement),
        "put": Put,
        "acquire": Acquire,
        "release": Release,
    }
)
"""Maps each function name to a constructor that takes (key, argument, expected)."""
_MAKER_OF: Final = tuple(map(_MAKERS.get, FUNCTIONS))


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class LazyOps(Sequence[Op]):
    """A sequence of operations stored as arrays: 70 bytes per operation instead of 700.

    Each access makes a new ``Op``.  A ``LazyOps`` equals a tuple or another ``LazyOps`` with the
    same operations.

    Attributes:
        columns: The arrays, with one row for each operation of the whole run.
        reason: Shape (n,); for a failed or indeterminate operation, an index into ``reasons``.
        reasons: The distinct reasons for failed and indeterminate outcomes, in any order.
        calls: The calls that columns cannot hold (transfers, transactions), by row of the run.
        answers: The outcomes that columns cannot hold (answered transactions), by row of the run.
        rows: The rows of the run that belong to this sequence, ascending; ``None`` for all.
    """

    columns: Columns
    reason: Int32s
    reasons: Sequence[str]
    calls: Mapping[int, Call]
    answers: Mapping[int, Ok]
    rows: Int64s | None = None

    def __len__(self) -> int:
        return self.columns.index.size if self.rows is None else self.rows.size

    @overload
    def __getitem__(self, at: int) -> Op: ...
    @overload
    def __getitem__(self, at: slice) -> tuple[Op, ...]: ...
    def __getitem__(self, at: int | slice) -> Op | tuple[Op, ...]:
        if isinstance(at, slice):
            return self.at(np.arange(*at.indices(len(self))))
        if not -len(self) <= at < len(self):
            raise IndexError(at)
        row = at % len(self) if self.rows is None else int(self.rows[at])
        return self._op(row, *(column.item(row) for column in self._numbers()))

    def __iter__(self) -> Iterator[Op]:
        for start in range(0, len(self), _AT_ONCE):
            yield from self[start : start + _AT_ONCE]

    def at(self, positions: Int64s | Sequence[int]) -> tuple[Op, ...]:
        """Return the operations at these positions."""
        rows = np.asarray(positions) if self.rows is None else self.rows[positions]
        return tuple(
            map(self._op, rows.tolist(), *(column[rows].tolist() for column in self._numbers()))
        )

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, tuple | LazyOps):
            return NotImplemented
        return len(self) == len(other) and all(
            one == another for one, another in zip(self, other, strict=True)
        )

    __hash__ = None  # type: ignore[assignment]  # hashing a whole run would be too slow

    def own_columns(self) -> Columns:
        """Return ``self.columns`` with only the operations selected by ``self.rows``."""
        return self.columns if self.rows is None else self.columns.only(self.rows)

    def by_key(self) -> Mapping[str, LazyOps]:
        """Split the operations by key, with keys in order of first use."""
        rows = np.arange(len(self)) if self.rows is None else self.rows
        keys = self.columns.key[rows]
        if rows.size and (keys == keys[0]).all():
            return {self.columns.keys[int(keys[0])]: self}
        order = np.argsort(keys, kind="stable")
        numbers, begins = np.unique(keys[order], return_index=True)
        parts = [np.sort(part) for part in np.split(rows[order], begins[1:])] if rows.size else []
        first_first = sorted(range(len(parts)), key=lambda part: int(parts[part][0]))
        return {
            self.columns.keys[int(numbers[part])]: LazyOps(
                columns=self.columns,
                reason=self.reason,
                reasons=self.reasons,
                calls=self.calls,
                answers=self.answers,
                rows=parts[part],
            )
            for part in first_first
        }

    def first_of_each_function(self) -> tuple[Op, ...]:
        """Return the first operation of each kind: the first read, the first write, and so on."""
        f = self.columns.f if self.rows is None else self.columns.f[self.rows]
        # Bytes are searched much faster than arrays.
        written = f.tobytes()
        firsts = {written.find(number) for number in range(_TXN)} - {-1}
        firsts.update(np.flatnonzero(f == _TXN).tolist())
        return first_of_each_function(self[at] for at in sorted(firsts))

    def counts(self) -> tuple[int, int, int]:
        """Return how many operations are answered, failed and indeterminate."""
        outcome = self.columns.outcome if self.rows is None else self.columns.outcome[self.rows]
        ok, failed, unknown = np.bincount(outcome, minlength=len(OUTCOMES)).tolist()
        return ok, failed, unknown

    def answered(self) -> tuple[Int64s, Int64s]:
        """Return the invocation times and the completion times of the answered operations."""
        rows = np.arange(len(self)) if self.rows is None else self.rows
        rows = rows[self.columns.outcome[rows] == _OK]
        return self.columns.invoked[rows], self.columns.completed[rows]

    def observations(self) -> int:
        """Return how many operations are observations (see ``call.observes``)."""
        told = observing(self.columns)
        txns = (self.columns.f == _TXN) & (self.columns.outcome == _OK)
        if self.rows is not None:
            told, txns = told[self.rows], txns[self.rows]
        rows = np.flatnonzero(txns) if self.rows is None else self.rows[txns]
        seen = (observes(_SOME_TXN, self.answers[row]) for row in rows.tolist())
        return int(np.count_nonzero(told)) + sum(seen)

    def _numbers(self) -> tuple[NDArray[Any], ...]:
        """Return the arrays that an ``Op`` is built from, in the order of ``_op``'s parameters."""
        columns = self.columns
        return (
            *(columns.index, columns.process, columns.invoked, columns.completed),
            *(columns.f, columns.key, columns.argument, columns.expected),
            *(columns.outcome, columns.result, self.reason),
        )

    def _op(  # noqa: PLR0917  The arguments are the fields of one row.
        self,
        row: int,
        index: int,
        process: int,
        invoked: int,
        completed: int,
        f: int,
        key: int,
        argument: int,
        expected: int,
        outcome: int,
        result: int,
        reason: int,
    ) -> Op:
        values, make = self.columns.values, _MAKER_OF[f]
        if make is None or row in self.calls:
            call = self.calls[row]
        else:
            call = make(
                self.columns.keys[key],
                None if argument == NO_VALUE else values[argument],
                None if expected == NO_VALUE else values[expected],
            )
        ended: Outcome
        if outcome != _OK:
            ended = (Failed if outcome == _FAILED else Indeterminate)(self.reasons[reason])
        elif row in self.answers:
            ended = self.answers[row]
        else:
            ended = _NOTHING if result == NO_VALUE else Ok((values[result],))
        return Op(
            index=index,
            process=ProcessId(process),
            call=call,
            outcome=ended,
            invoked=Nanos(invoked),
            completed=Nanos(completed),
        )
