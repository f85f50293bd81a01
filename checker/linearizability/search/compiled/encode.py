"""Encode a model, and the operations on one object, as numbers."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any, Final, Generic

import numpy as np

from hearsay.checker.jit.decorators import jit
from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.checker.linearizability.search.compiled.precomputed import precompute
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    COUNTER,
    LOOKUP,
    REGISTER,
    TABLE,
)
from hearsay.checker.linearizability.search.compiled.rows import mix
from hearsay.checker.model import Inconsistent, Model, State, SumModel, is_sum_model, is_value_model
from hearsay.checker.models.locks import Mutex
from hearsay.checker.models.sets import SetModel
from hearsay.histories.call import (
    Call,
    MicroOp,
    Ok,
    Txn,
    Value,
    fields_of,
)
from hearsay.histories.columns import (
    FUNCTIONS,
    OUTCOMES,
    Columns,
    Int32s,
    Int64s,
)
from hearsay.histories.history import History
from hearsay.histories.op import Op, answer_of
from hearsay.histories.values import value_key

_COUNTER_OFFSET: Final = 2**50
"""An offset that keeps a counter's values positive, since negative states are error codes."""
_CODES_MAX: Final = 2**31
"""A guard against overflow in ``_kinds``, which packs the fields of each op into one int64.

If any packed value exceeds this limit, all are renumbered from 0 before the next field is added.
"""
_OK: Final = OUTCOMES.index("ok")
_FAILED: Final = OUTCOMES.index("fail")
_READ: Final = FUNCTIONS.index("read")
_BEYOND_COLUMNS: Final = FUNCTIONS.index("transfer")
"""Functions at this index of ``FUNCTIONS`` or later have more data than ``Columns`` can hold."""


class StepCache(Generic[State]):
    """The step function of a model, with states numbered in the order in which they are found."""

    def __init__(self, model: Model[State], kinds: Sequence[Op]) -> None:
        """Start with the initial state as number 0.

        Ops with the same call and answer are of one *kind*; ``kinds`` has an example of each.
        """
        self._model = model
        self._kinds = kinds
        self.states: list[State] = [model.initial]
        self._numbers: dict[State, int] = {model.initial: 0}
        self._cache: dict[tuple[int, int], int] = {}

    def __call__(self, state: int, kind: int) -> int:
        """Return the state after an op of this kind, or -1 if its answer does not fit."""
        known = self._cache.get((state, kind))
        if known is None:
            known = self._cache[state, kind] = self._compute(state, kind)
        return known

    def _compute(self, state: int, kind: int) -> int:
        op = self._kinds[kind]
        after = self._model.step(self.states[state], op.call, answer_of(op))
        if isinstance(after, Inconsistent):
            return -1
        number = self._numbers.setdefault(after, len(self.states))
        if number == len(self.states):
            self.states.append(after)
        return number


@dataclass(frozen=True, slots=True)
class Encoded(Generic[State]):
    """The operations of one object as numbers, and the tables to decode them.

    Attributes:
        operations: All operations except the failed ones.
        rows: The position of each of these in the ``ops`` passed to ``encode``.
        states: The model's state for each state number; None for a counter, whose numbers are sums.
            A number past the end of this list stands for many states. For example, all strings that
            are not a prefix of any read's answer share one number.
        steps: The model's step function on state numbers; None if the JIT function needs no
            callback.
    """

    operations: Operations
    rows: Int64s
    states: Sequence[Any] | None
    steps: StepCache[State] | None

    def state(self, number: int) -> Any:
        """Return the model's state with this number."""
        return number - _COUNTER_OFFSET if self.states is None else self.states[number]


def encode(
    ops: Sequence[Op],
    model: Model[State],
    columns: Columns | None = None,
    *,
    per_element: bool = True,
) -> Encoded[State]:
    """Encode one object's operations as numbers; pass ``columns`` if they are already computed.

    If ``per_element`` is true, a set's ops may be labelled by element, for one search per element.

    Cost: O(n log n), and O(n) steps in Python if there are no columns yet.
    """
    if columns is None:
        columns = History(tuple(ops)).columns()
    rows = np.flatnonzero(columns.outcome != _FAILED)
    model_type: type = type(model)
    per_element = per_element and model_type is SetModel and not (columns.f[rows] == _READ).any()
    # Ignore the argument if it only names a mutex's owner, or an element that is checked by itself.
    kind, first = _kinds(
        columns, rows, ops, by_argument=not per_element and model_type is not Mutex
    )
    examples = [ops[row] for row in rows[first].tolist()]
    answered = [(op.call, answer_of(op)) for op in examples]
    observes = [model.observes_only(*each) for each in answered]
    states: Sequence[Any] | None = None
    steps: StepCache[State] | None = None
    value_count = 0
    precomputed = precompute(examples, model, per_element=per_element)
    sums = _encode_counter(answered, model, len(ops)) if is_sum_model(model) else None
    if sums is not None:
        mode, initial, pairs = COUNTER, *sums
    elif is_value_model(model):
        mode, initial = REGISTER, 0
        numbers: dict[Hashable, int] = {model.initial: 0}
        pairs = [
            (
                _intern(numbers, model.needs(*each)),
                ANY if observer else _intern(numbers, model.installs(*each)),
            )
            for each, observer in zip(answered, observes, strict=True)
        ]
        states = list(numbers)
        value_count = len(numbers)
    elif precomputed is not None:
        mode = TABLE
        initial = precomputed.initial
        pairs = precomputed.pairs
        states = precomputed.states
    else:
        mode, initial = TABLE, 0
        pairs = [(ANY, LOOKUP)] * len(examples)
        steps = StepCache(model, examples)
        states = steps.states
    return Encoded(
        Operations(
            mode=mode,
            initial=initial,
            invoked=columns.invoked[rows],
            completed=columns.completed[rows],
            early=np.zeros(rows.size, dtype=np.bool_),
            process=columns.process[rows],
            kind=kind,
            observer=np.array(observes, dtype=np.uint8)[kind],
            need=np.array([need for need, _ in pairs], dtype=np.int64),
            put=np.array([put for _, put in pairs], dtype=np.int64),
            call_id=_call_ids(examples, columns),
            value_count=value_count,
            steps=None if precomputed is None else precomputed.steps,
            object_id=columns.argument[rows] if per_element else None,
        ),
        rows,
        states,
        steps,
    )


def _call_ids(examples: Sequence[Op], columns: Columns) -> Int32s:
    """Number the ops' calls, ignoring answers: "read -> 1", "write 2", "read -> 2" get 0, 1, 0.

    ``examples`` has one op for each distinct pair of call and answer. The numbers only serve to
    match indeterminate ops with answered ones, so a history without any just gets 0, 1, 2, ...
    """
    if not (columns.outcome > _FAILED).any():  # No operation is indeterminate.
        return np.arange(len(examples), dtype=np.int32)
    ids: dict[Hashable, int] = {}
    return np.array(
        [ids.setdefault(_call_signature(op.call), len(ids)) for op in examples], np.int32
    )


def _encode_counter(
    answered: Sequence[tuple[Call, Ok | None]], model: SumModel, count: int
) -> tuple[int, list[tuple[int, int]]] | None:
    """Encode a counter: return its initial value, and (value afterwards, amount added) per op.

    "Add 2 -> 7" gives (7 + ``_COUNTER_OFFSET``, 2): all values are shifted to make them positive.
    An op that does not reveal the value gives (``ANY``, 2). Return None if an answer is not a
    possible value, or if the counter could reach ``_COUNTER_OFFSET`` in size. ``count`` is the
    length of the history.
    """
    first = model.initial_sum
    pairs: list[tuple[int, int]] = []
    for call, answer in answered:
        amount = model.adds(call, answer)
        if amount is None:
            return None
        need, added = amount
        if (
            abs(first) + (count + 1) * abs(added) >= _COUNTER_OFFSET
            or abs(need or 0) >= _COUNTER_OFFSET
        ):
            return None
        pairs.append((ANY if need is None else need + _COUNTER_OFFSET, added))
    return first + _COUNTER_OFFSET, pairs


def _kinds(
    columns: Columns, rows: Int64s, ops: Sequence[Op], *, by_argument: bool
) -> tuple[Int32s, Int64s]:
    """Return the kind of each row, and for each kind the position of the first row that has it.

    Rows have the same kind if their calls and answers are equal; the first argument of a call
    counts only if ``by_argument``.  Kinds are numbered in the order of first use.
    """
    if len(columns.keys) > 1 or (columns.f >= _BEYOND_COLUMNS).any():
        known: dict[Hashable, int] = {}
        numbers = (known.setdefault(_op_signature(ops[row]), len(known)) for row in rows.tolist())
        kind = np.fromiter(numbers, np.int32, rows.size)
        return kind, np.unique(kind, return_index=True)[1]
    compared = [columns.expected, columns.result]
    if by_argument:
        compared.append(columns.argument)
    radix = np.int64(len(columns.values) + 1)
    code: Int64s = columns.f[rows] * np.int64(2) + (columns.outcome[rows] == _OK)
    for column in compared:
        code = code * radix + column[rows] + 1
        if int(code.max(initial=0)) > _CODES_MAX:
            code = _renumber(code)[0].astype(np.int64)
    return _renumber(code)


@jit
def _renumber(codes: Int64s) -> tuple[Int32s, Int64s]:
    """Replace the distinct ``codes`` by 0, 1, 2, ... in the order of their first occurrence.

    Return the renumbered array, and the index of each new number's first occurrence.
    """
    size = 16
    while size < 2 * codes.size:
        size *= 2
    buckets = np.full(size, -1, dtype=np.int32)  # A hash table from codes to their new numbers.
    numbers = np.empty(codes.size, dtype=np.int32)
    first = np.empty(codes.size, dtype=np.int64)
    count = 0
    for i, code in enumerate(codes):
        bucket = mix(code) & (size - 1)
        while buckets[bucket] >= 0 and codes[first[buckets[bucket]]] != code:
            bucket = (bucket + 1) & (size - 1)
        if buckets[bucket] < 0:
            buckets[bucket], first[count] = count, i
            count += 1
        numbers[i] = buckets[bucket]
    return numbers, first[:count]


def _intern(numbers: dict[Hashable, int], value: Hashable | None) -> int:
    return ANY if value is None else numbers.setdefault(value, len(numbers))


def _op_signature(op: Op) -> Hashable:
    answer = None if not isinstance(op.outcome, Ok) else _identity(op.outcome.values)
    return _call_signature(op.call), answer


def _call_signature(call: Call | MicroOp) -> Hashable:
    if isinstance(call, Txn):
        return call.key, tuple(_call_signature(micro) for micro in call.micro)
    return type(call), *map(value_key, fields_of(call).values())


def _identity(values: tuple[Value, ...]) -> Hashable:
    return tuple(value_key(value) for value in values)
