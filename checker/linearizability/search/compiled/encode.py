"""Encode a model, and the operations on one object, as numbers.

States are numbered, and so are the *kinds* of ops: those with the same call and answer are of one
kind. Each kind gets a pair (need, put), the state that it requires and the one that it leaves. For
a register, "cas 1 to 5" has the numbers of 1 and 5, a write needs ``ANY``, and a read puts ``ANY``.
The put ``LOOKUP`` means that the next state depends on the current one, and comes from a table.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import numpy as np

from hearsay.checker.interface.model import (
    Inconsistent,
    Model,
    SumModel,
    is_sum_model,
    is_value_model,
)
from hearsay.checker.linearizability.search.compiled.layout import (
    KnownSteps,
    NeedAndPut,
    Operations,
)
from hearsay.checker.linearizability.search.compiled.precomputed import precompute
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    BLOCKED,
    COUNTER,
    LOOKUP,
    REGISTER,
    TABLE,
)
from hearsay.checker.linearizability.search.operations import call_key, kind_of
from hearsay.checker.models.text import Text
from hearsay.histories.calls.call import Call, Failed, Ok
from hearsay.histories.columns.columns import Int32s
from hearsay.histories.op import Op, answer_of

_COUNTER_OFFSET: Final = 2**50
"""An offset that keeps a counter's values positive, since negative states are error codes."""


class StepCache[State]:
    """The step function of a model, with states numbered in the order in which they are found."""

    def __init__(self, model: Model[State], examples: Sequence[Op]) -> None:
        """Start with the initial state as number 0.

        Ops with the same call and answer are of one *kind*; ``examples`` has an op of each.
        """
        self._model = model
        self._examples = examples
        self.states: list[State] = [model.initial]
        self._numbers: dict[State, int] = {model.initial: 0}
        self._cache: dict[tuple[int, int], int] = {}

    def __call__(self, state: int, kind: int) -> int:
        """Return the state after an op of this kind, or ``BLOCKED`` if its answer does not fit."""
        known = self._cache.get((state, kind))
        if known is None:
            known = self._cache[state, kind] = self._compute(state, kind)
        return known

    def _compute(self, state: int, kind: int) -> int:
        op = self._examples[kind]
        after = self._model.step(self.states[state], op.call, answer_of(op))
        if isinstance(after, Inconsistent):
            return BLOCKED
        number = self._numbers.setdefault(after, len(self.states))
        if number == len(self.states):
            self.states.append(after)
        return number


@dataclass(frozen=True, slots=True)
class Encoded[State]:
    """The operations of one object as numbers, and the tables to decode them.

    Attributes:
        operations: All operations except the failed ones.
        ops: The same operations, as they were passed to ``encode``.
        states: The model's state for each state number; None for a counter, whose numbers are sums.
            A number past the end of this list stands for many states. For example, all strings that
            are not a prefix of any read's answer share one number.
        step_cache: The model's step function on state numbers; None if the JIT function needs no
            callback.
    """

    operations: Operations
    ops: Sequence[Op]
    states: Sequence[Any] | None
    step_cache: StepCache[State] | None

    def state(self, number: int) -> Any:
        """Return the model's state with this number."""
        return number - _COUNTER_OFFSET if self.states is None else self.states[number]


def encode[State](ops: Sequence[Op], model: Model[State]) -> Encoded[State]:
    """Encode one object's operations as numbers.  Cost: O(n)."""
    ops = [op for op in ops if not isinstance(op.outcome, Failed)]
    kind_of_op = _numbered(kind_of(op, model) for op in ops)
    example_of_kind = dict(zip(kind_of_op.tolist(), ops, strict=True))
    examples = list(example_of_kind.values())
    observes = [model.observes_only(op.call, answer_of(op)) for op in examples]
    encoded_model = _encode_model(model, examples, observes, op_count=len(ops))

    operations = Operations(
        mode=encoded_model.mode,
        initial=encoded_model.initial,
        invoked=np.array([op.invoked for op in ops], dtype=np.int64),
        completed=np.array([op.completed for op in ops], dtype=np.int64),
        early=np.zeros(len(ops), dtype=np.bool_),
        process=np.array([op.process for op in ops], dtype=np.int64),
        kind=kind_of_op,
        observer=np.array(observes, dtype=np.uint8)[kind_of_op],
        need=np.array([need for need, _ in encoded_model.pairs], dtype=np.int64),
        put=np.array([put for _, put in encoded_model.pairs], dtype=np.int64),
        call_id=_numbered(call_key(op.call) for op in examples),
        value_count=encoded_model.value_count,
        known_steps=encoded_model.known_steps,
    )
    return Encoded(operations, ops, encoded_model.states, encoded_model.step_cache)


class _EncodedModel(NamedTuple):
    """A model as numbers; ``Operations`` and ``Encoded`` describe the fields."""

    mode: int
    initial: int
    pairs: Sequence[NeedAndPut]
    """One for each kind of op."""
    states: Sequence[Any] | None = None
    value_count: int = 0
    known_steps: KnownSteps | None = None
    step_cache: StepCache[Any] | None = None


def _encode_model[State](
    model: Model[State], examples: Sequence[Op], observes: Sequence[bool], *, op_count: int
) -> _EncodedModel:
    """Choose the fastest mode that suits the model; ``examples`` has one op of each kind."""
    calls_and_answers = [(op.call, answer_of(op)) for op in examples]
    if is_sum_model(model) and (counter := _encode_counter(calls_and_answers, model, op_count)):
        return counter

    if is_value_model(model):
        numbers: dict[Hashable, int] = {model.initial: 0}
        pairs = []
        for (call, answer), is_observer in zip(calls_and_answers, observes, strict=True):
            need = _intern(numbers, model.needs(call, answer))
            put = ANY if is_observer else _intern(numbers, model.installs(call, answer))
            pairs.append(NeedAndPut(need, put))
        return _EncodedModel(
            REGISTER, initial=0, pairs=pairs, states=list(numbers), value_count=len(numbers)
        )

    if type(model) is Text:
        known = precompute(examples, model)
        return _EncodedModel(
            TABLE, known.initial, known.pairs, states=known.states, known_steps=known.steps
        )

    # The search asks any other model for each transition when it first needs it.
    cache = StepCache(model, examples)
    pairs = [NeedAndPut(ANY, LOOKUP)] * len(examples)
    return _EncodedModel(TABLE, initial=0, pairs=pairs, states=cache.states, step_cache=cache)


def _numbered(keys: Iterable[Hashable]) -> Int32s:
    """Replace the distinct ``keys`` by 0, 1, 2, ... in the order of their first occurrence."""
    numbers: dict[Hashable, int] = {}
    return np.array([numbers.setdefault(key, len(numbers)) for key in keys], dtype=np.int32)


def _encode_counter(
    calls_and_answers: Sequence[tuple[Call, Ok | None]], model: SumModel, op_count: int
) -> _EncodedModel | None:
    """Encode a counter, given the call and the answer of each kind of op.

    "Add 2 -> 7" needs 7 + ``_COUNTER_OFFSET``, and puts 2. An op that does not reveal the sum needs
    ``ANY``. Return None if an answer is no possible sum, or if a sum could reach the offset.
    """
    initial_sum = model.initial_sum
    pairs: list[NeedAndPut] = []
    for call, answer in calls_and_answers:
        effect = model.adds(call, answer)
        if effect is None:
            return None
        sum_after, added = effect
        largest_sum = max(abs(initial_sum) + (op_count + 1) * abs(added), abs(sum_after or 0))
        if largest_sum >= _COUNTER_OFFSET:
            return None
        need = ANY if sum_after is None else sum_after + _COUNTER_OFFSET
        pairs.append(NeedAndPut(need, put=added))
    return _EncodedModel(COUNTER, initial_sum + _COUNTER_OFFSET, pairs)


def _intern(numbers: dict[Hashable, int], value: Hashable | None) -> int:
    return ANY if value is None else numbers.setdefault(value, len(numbers))
