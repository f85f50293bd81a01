"""The entry point of the compiled search, with the same interface as the search in Python."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import Final, Generic, assert_never

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Inconsistent, Model, State
from hearsay.checker.linearizability.answer import (
    Answer,
    DeadEnd,
    Linearizable,
    SearchCounterexample,
    Undecided,
)
from hearsay.checker.linearizability.search.compiled.answer import (
    CompiledCounterexample,
    CompiledOrder,
)
from hearsay.checker.linearizability.search.compiled.encode import Encoded, encode
from hearsay.checker.linearizability.search.compiled.engine import decide, decide_from_any_value
from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.checker.linearizability.search.compiled.steps import MODEL_STEP_COST
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.verdicts.causes import Cause
from hearsay.histories.calls.call import Indeterminate, Ok
from hearsay.histories.columns.columns import Int64s
from hearsay.histories.op import FOREVER, Op, replace_fields

_INDETERMINATE: Final = Indeterminate("in flight at the start or end of the interval shown")


def search_compiled(
    ops: Sequence[Op], model: Model[State], budget: Budget, *, looks_ahead: bool = True
) -> Answer[SearchCounterexample]:
    """Decide whether the operations of one object are linearizable, however many there are.

    ``budget.states_max`` bounds the configurations kept at one time; fifty times as many may be
    made in total. If ``looks_ahead`` is true, later answers prune the search, which is much faster.
    ``SearchCounterexample.op`` is then merely where the search noticed the violation; otherwise it
    is the first completion that nothing explains.
    """
    encoded = encode(ops, model)
    take_turn = _DepthFirstTurns(ops, model, budget).take if looks_ahead else None
    try:
        answer = decide(
            encoded.operations,
            budget,
            step=encoded.steps,
            look_ahead=looks_ahead,
            on_work=take_turn,
        )
        if take_turn and isinstance(answer, Undecided) and answer.cause is Cause.MEMORY_LIMIT:
            # The depth-first search gets a last turn, because it may still have room.
            take_turn(MODEL_STEP_COST * budget.states_max)
    except _DecidedDepthFirst as decided:
        return decided.answer

    match answer:
        case CompiledOrder(rows=rows):
            return Linearizable([encoded.ops[row] for row in rows], answer.configurations)
        case CompiledCounterexample(row=row, returned=returned, excerpt=excerpt):
            op = encoded.ops[row]
            printable = _with_printable_ends(encoded, answer)
            return SearchCounterexample(
                op=op,
                explained=returned,
                dead_ends=_dead_ends(encoded, model, op, printable),
                excerpt=None if excerpt is None else CompiledExcerpt(encoded, model, *excerpt),
                has_all_dead_ends=printable.has_all_dead_ends,
                configurations=answer.configurations,
            )
        case Undecided(op_index=row):
            return replace(answer, op_index=encoded.ops[row].index)
        case _:
            assert_never(answer)


class _DecidedDepthFirst(Exception):
    def __init__(self, answer: Answer[SearchCounterexample]) -> None:
        self.answer = answer


class _DepthFirstTurns:
    """Lets the depth-first search take turns with the compiled one, which can lose its way.

    That happens where many states are possible for long, and any of them would do. The search that
    prefers early returns has failed already, so this one prefers early invocations.
    """

    def __init__(self, ops: Sequence[Op], model: Model[State], budget: Budget) -> None:
        self._search = cache(lambda: DepthFirstSearch(ops, model, by_invocation=True))
        self._budget = budget.with_states_max(budget.states_max // 2)  # Both keep theirs at once.
        self._states_max = -len(ops)  # Setting it up costs about one configuration for each op.

    def take(self, work: int) -> None:
        """Search for about as long as ``work`` took; raise ``_DecidedDepthFirst`` on success."""
        self._states_max += work // MODEL_STEP_COST
        if self._states_max > 0:
            answer = self._search().run(self._budget.with_states_max(self._states_max))
            if not isinstance(answer, Undecided):
                raise _DecidedDepthFirst(answer)


class CompiledExcerpt(Generic[State]):
    """A short excerpt of the history that is a violation by itself, found around a dead end.

    This is the compiled search's implementation of ``Excerpt``.
    """

    def __init__(
        self,
        encoded: Encoded[State],
        model: Model[State],
        rows: Int64s,
        part: Operations,
    ) -> None:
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
        return [self._encoded.ops[self._rows[i]] for i in positions]

    def counterexample(
        self, positions: Sequence[int], budget: Budget
    ) -> SearchCounterexample | None:
        part = self._part.select(np.array(positions, dtype=np.int64))
        answer = decide_from_any_value(part, budget, look_ahead=False)
        if isinstance(answer, Undecided):
            self.gave_up = True
        if not isinstance(answer, CompiledCounterexample):
            return None
        op = self._original(positions)[answer.row]
        printable = _with_printable_ends(self._encoded, answer)
        return SearchCounterexample(
            op=op,
            explained=answer.returned,
            dead_ends=_dead_ends(self._encoded, self._model, op, printable),
            has_all_dead_ends=printable.has_all_dead_ends,
        )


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
                    order=tuple(encoded.ops[row].index for row in order),
                    answer=after.answer,
                )
            )
    return tuple(ends)
