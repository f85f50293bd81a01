"""The entry point of the compiled search, with the same interface as the search in Python."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, Generic, assert_never

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.search.compiled.counterexample import CompiledCounterexample
from hearsay.checker.linearizability.search.compiled.encode import Encoded, encode
from hearsay.checker.linearizability.search.compiled.engine import decide, decide_from_any_value
from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.checker.linearizability.search.compiled.steps import MODEL_STEP_COST
from hearsay.checker.linearizability.search.search import (
    DeadEnd,
    SearchCounterexample,
)
from hearsay.checker.model import Inconsistent, Model, State
from hearsay.histories.call import Indeterminate, Ok
from hearsay.histories.columns import Columns, Int64s
from hearsay.histories.op import FOREVER, Op, replace_fields

_INDETERMINATE: Final = Indeterminate("in flight at the start or end of the interval shown")


def search_compiled(
    ops: Sequence[Op],
    model: Model[State],
    budget: Budget,
    *,
    traced: bool = False,
    looks_ahead: bool = True,
    columns: Columns | None = None,
) -> Answer[SearchCounterexample]:
    """Decide whether the operations of one object are linearizable, however many there are.

    The arguments are those of the Python ``search``, plus the ``columns`` of ``ops`` if the caller
    has them.  Here ``budget.states_max`` bounds the configurations kept at one time; fifty times as
    many may be made in total.

    Cost: the first call imports numba. The encoded operations take O(n) memory. The search itself
    needs memory only for the ops in flight at one time, unless ``traced`` asks it to record the
    linearization.
    """
    # Objects that are checked separately have no common order, and no first impossible answer.
    encoded = encode(ops, model, columns, per_element=looks_ahead and not traced)
    answer = decide(
        encoded.operations, budget, step=encoded.steps, traced=traced, look_ahead=looks_ahead
    )
    match answer:
        case Linearizable(order=order):
            return replace(
                answer,
                order=lambda: np.array(_indices(ops, encoded, order().tolist()), dtype=np.int64),
            )
        case CompiledCounterexample(row=row, returned=returned, excerpt=excerpt):
            op = ops[encoded.rows[row]]
            printable = _with_printable_ends(encoded, answer)
            return SearchCounterexample(
                op=op,
                explained=returned,
                dead_ends=_dead_ends(ops, encoded, model, op, printable),
                excerpt=None if excerpt is None else CompiledExcerpt(ops, encoded, model, *excerpt),
                has_all_dead_ends=printable.has_all_dead_ends,
            )
        case Undecided(op_index=row):
            return replace(answer, op_index=ops[encoded.rows[row]].index)
        case _:
            assert_never(answer)


class CompiledExcerpt(Generic[State]):
    """A short excerpt of the history that is a violation by itself, found around a dead end.

    This is the compiled search's implementation of ``Excerpt``.
    """

    def __init__(
        self,
        ops: Sequence[Op],
        encoded: Encoded[State],
        model: Model[State],
        rows: Int64s,
        part: Operations,
    ) -> None:
        self._all_ops = ops
        self._encoded = encoded
        self._model = model
        self._rows = rows
        self._part = part
        self.gave_up = False
        indeterminate = (part.completed == FOREVER).tolist()
        self.ops = [
            replace_fields(op, outcome=_INDETERMINATE, completed=FOREVER) if is_open else op
            for op, is_open in zip(self._original(range(rows.size)), indeterminate, strict=True)
        ]

    def _original(self, positions: Sequence[int]) -> list[Op]:
        return [self._all_ops[self._encoded.rows[self._rows[i]]] for i in positions]

    def counterexample(
        self, positions: Sequence[int], budget: Budget
    ) -> SearchCounterexample | None:
        part = self._part.select(np.array(positions, dtype=np.int64))
        answer = decide_from_any_value(part, budget, look_ahead=False)
        self.gave_up |= isinstance(answer, Undecided)
        if not isinstance(answer, CompiledCounterexample):
            return None
        op = self._original(positions)[answer.row]
        printable = _with_printable_ends(self._encoded, answer)
        return SearchCounterexample(
            op=op,
            explained=answer.returned,
            dead_ends=_dead_ends(self._all_ops, self._encoded, self._model, op, printable),
            has_all_dead_ends=printable.has_all_dead_ends,
        )


class Refuter(Generic[State]):
    """Checks many subsets of one history for linearizability, encoding the history only once."""

    def __init__(self, ops: Sequence[Op], model: Model[State]) -> None:
        self._encoded = encode(ops, model)
        self._row_of = np.full(len(ops), -1, dtype=np.int64)
        self._row_of[self._encoded.rows] = np.arange(self._encoded.rows.size)
        self.work = 0
        """The effort so far: 1 per op or configuration, ``MODEL_STEP_COST`` per model call."""

    def refutes(self, positions: Sequence[int], budget: Budget) -> bool | None:
        """Return whether the ops at these sorted positions are a violation; None if unknown."""
        rows = self._row_of[list(positions)]
        # Failed operations have no row.
        part = self._encoded.operations.select(rows[rows >= 0])
        steps = self._encoded.steps
        answer = decide(part, budget, step=None if steps is None else self._step)
        self.work += rows.size + answer.configurations
        return None if isinstance(answer, Undecided) else isinstance(answer, CompiledCounterexample)

    def _step(self, state: int, kind: int) -> int:
        assert self._encoded.steps is not None
        self.work += MODEL_STEP_COST
        return self._encoded.steps(state, kind)


def _indices(ops: Sequence[Op], encoded: Encoded[State], rows: Sequence[int]) -> tuple[int, ...]:
    return tuple(ops[encoded.rows[row]].index for row in rows)


def _with_printable_ends(
    encoded: Encoded[State], counterexample: CompiledCounterexample
) -> CompiledCounterexample:
    """Return ``counterexample`` with only those ``dead_ends`` that a report can print.

    A state number past the end of ``encoded.states`` cannot be printed, because it stands for many
    model states at once, such as all strings that are not a prefix of any read's answer.
    """
    if encoded.states is None:
        return counterexample
    printable = tuple(end for end in counterexample.dead_ends if end[0] < len(encoded.states))
    all_ends = counterexample.has_all_dead_ends and len(printable) == len(counterexample.dead_ends)
    return replace(counterexample, dead_ends=printable, has_all_dead_ends=all_ends)


def _dead_ends(
    ops: Sequence[Op],
    encoded: Encoded[State],
    model: Model[State],
    op: Op,
    counterexample: CompiledCounterexample,
) -> tuple[DeadEnd, ...]:
    assert isinstance(op.outcome, Ok), "the search got stuck at an op that was never answered"
    ends: list[DeadEnd] = []
    for number, order in counterexample.dead_ends:
        state = encoded.state(number)
        after = model.step(state, op.call, op.outcome)
        if isinstance(after, Inconsistent):
            ends.append(
                DeadEnd(
                    state=model.describe(state),
                    reason=after.reason,
                    order=_indices(ops, encoded, order),
                    answer=after.answer,
                )
            )
    return tuple(ends)
