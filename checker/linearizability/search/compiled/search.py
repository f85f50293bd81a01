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
from hearsay.checker.linearizability.search.compiled.steps import STEP_COSTS
from hearsay.checker.linearizability.search.search import (
    DeadEnd,
    SearchCounterexample,
)
from hearsay.checker.model import Inconsistent, Model, State
from hearsay.histories.call import Indeterminate, Ok
from hearsay.histories.columns import Columns, Int64s
from hearsay.histories.op import FOREVER, Op, replace_fields

_OPEN: Final = Indeterminate("in flight at the start or end of the interval shown")


def search_window(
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
    # Objects that are judged separately have no common order, and no first impossible answer.
    encoded = encode(ops, model, columns, apart=looks_ahead and not traced)
    answer = decide(
        encoded.operations, budget, step=encoded.steps, traced=traced, look_ahead=looks_ahead
    )
    match answer:
        case Linearizable(order=order):
            return replace(
                answer,
                order=lambda: np.array(_indices(ops, encoded, order().tolist()), dtype=np.int64),
            )
        case CompiledCounterexample(row=row, returned=returned, within=within):
            op = ops[encoded.rows[row]]
            known = _known_ends(encoded, answer)
            return SearchCounterexample(
                op=op,
                explained=returned,
                dead_ends=_dead_ends(ops, encoded, model, op, known),
                nearby=None if within is None else Nearby(ops, encoded, model, *within),
                all_ends=known.all_ends,
            )
        case Undecided(at=row):
            return replace(answer, at=ops[encoded.rows[row]].index)
        case _:
            assert_never(answer)


class Nearby(Generic[State]):
    """A short excerpt of the history that is a violation by itself, found around a dead end.

    This is the compiled search's implementation of ``Stretch``.
    """

    def __init__(
        self,
        ops: Sequence[Op],
        encoded: Encoded[State],
        model: Model[State],
        rows: Int64s,
        part: Operations,
    ) -> None:
        self._whole = ops
        self._encoded = encoded
        self._model = model
        self._rows = rows
        self._part = part
        self.left_open = False
        open_ones = (part.completed == FOREVER).tolist()
        self.ops = [
            replace_fields(op, outcome=_OPEN, completed=FOREVER) if is_open else op
            for op, is_open in zip(self._original(range(rows.size)), open_ones, strict=True)
        ]

    def _original(self, positions: Sequence[int]) -> list[Op]:
        return [self._whole[self._encoded.rows[self._rows[at]]] for at in positions]

    def counterexample(
        self, positions: Sequence[int], budget: Budget
    ) -> SearchCounterexample | None:
        part = self._part.only(np.array(positions, dtype=np.int64))
        answer = decide_from_any_value(part, budget, look_ahead=False)
        self.left_open |= isinstance(answer, Undecided)
        if not isinstance(answer, CompiledCounterexample):
            return None
        op = self._original(positions)[answer.row]
        known = _known_ends(self._encoded, answer)
        return SearchCounterexample(
            op=op,
            explained=answer.returned,
            dead_ends=_dead_ends(self._whole, self._encoded, self._model, op, known),
            all_ends=known.all_ends,
        )


class Refuter(Generic[State]):
    """Checks many subsets of one history for linearizability, encoding the history only once."""

    def __init__(self, ops: Sequence[Op], model: Model[State]) -> None:
        self._encoded = encode(ops, model)
        self._place = np.full(len(ops), -1, dtype=np.int64)
        self._place[self._encoded.rows] = np.arange(self._encoded.rows.size)
        self.work = 0
        """The effort so far: 1 per op or configuration, ``STEP_COSTS`` per call of the model."""

    def refutes(self, positions: Sequence[int], budget: Budget) -> bool | None:
        """Return whether the ops at these sorted positions are a violation; None if unknown."""
        rows = self._place[list(positions)]
        # Failed operations have no row.
        part = self._encoded.operations.only(rows[rows >= 0])
        steps = self._encoded.steps
        answer = decide(part, budget, step=None if steps is None else self._step)
        self.work += rows.size + answer.configurations
        return None if isinstance(answer, Undecided) else isinstance(answer, CompiledCounterexample)

    def _step(self, state: int, kind: int) -> int:
        assert self._encoded.steps is not None
        self.work += STEP_COSTS
        return self._encoded.steps(state, kind)


def _indices(ops: Sequence[Op], encoded: Encoded[State], rows: Sequence[int]) -> tuple[int, ...]:
    return tuple(ops[encoded.rows[row]].index for row in rows)


def _known_ends(
    encoded: Encoded[State], counterexample: CompiledCounterexample
) -> CompiledCounterexample:
    """Return ``counterexample`` with only those final states (``ends``) that a report can print.

    A state number past the end of ``encoded.states`` cannot be printed, because it stands for many
    model states at once, such as all strings that are not a prefix of any read's answer.
    """
    if encoded.states is None:
        return counterexample
    known = tuple(end for end in counterexample.ends if end[0] < len(encoded.states))
    all_ends = counterexample.all_ends and len(known) == len(counterexample.ends)
    return replace(counterexample, ends=known, all_ends=all_ends)


def _dead_ends(
    ops: Sequence[Op],
    encoded: Encoded[State],
    model: Model[State],
    op: Op,
    counterexample: CompiledCounterexample,
) -> tuple[DeadEnd, ...]:
    assert isinstance(op.outcome, Ok), "the search got stuck at an op that was never answered"
    ends: list[DeadEnd] = []
    for number, order in counterexample.ends:
        state = encoded.state(number)
        after = model.step(state, op.call, op.outcome)
        if isinstance(after, Inconsistent):
            ends.append(
                DeadEnd(
                    state=model.describe(state),
                    reason=after.reason,
                    order=_indices(ops, encoded, order),
                )
            )
    return tuple(ends)
