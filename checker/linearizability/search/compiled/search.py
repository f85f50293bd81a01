"""The entry point of the compiled search, with the same interface as the search in Python."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, Final, assert_never

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.linearizability.answer import (
    Answer,
    DeadEnd,
    Linearizable,
    SearchCounterexample,
    Undecided,
)
from hearsay.checker.linearizability.search.compiled.answer import (
    CompiledAnswer,
    CompiledCounterexample,
    CompiledOrder,
    CompiledUndecided,
)
from hearsay.checker.linearizability.search.compiled.encode import Encoded, encode
from hearsay.checker.linearizability.search.compiled.engine import decide, decide_from_any_value
from hearsay.checker.linearizability.search.compiled.layout import ExcerptOps
from hearsay.checker.linearizability.search.compiled.steps import MODEL_STEP_COST
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.verdicts.causes import Cause
from hearsay.histories.calls.call import Indeterminate, Ok
from hearsay.histories.op import FOREVER, Op, replace_fields

_INDETERMINATE: Final = Indeterminate("in flight at the start or end of the interval shown")

_DEPTH_FIRST_SHARE: Final = 0.5
"""The depth-first search, which runs beside the compiled one, gets this share of the
configurations; a guess."""


def search_compiled[State](
    ops: Sequence[Op], model: Model[State], budget: Budget, *, looks_ahead: bool = True
) -> Answer[SearchCounterexample]:
    """Decide whether the operations of one object are linearizable, however many there are.

    ``budget.states_max`` bounds the configurations kept at one time; fifty times as many may be
    made in total. If ``looks_ahead`` is true, later answers prune the search, which is much faster.
    ``SearchCounterexample.op`` is then merely where the search noticed the violation; otherwise it
    is the first completion that nothing explains.
    """
    encoded = encode(ops, model)
    if not looks_ahead:
        answer = decide(encoded.operations, budget, step=encoded.step_cache, look_ahead=False)
        return _decode(answer, encoded, model)

    # The depth-first search gets turns through a callback.  If it finds the answer first, it
    # raises that, to end the compiled search.
    take_turn = _DepthFirstTurns(ops, model, budget).search_or_raise_answer
    try:
        answer = decide(encoded.operations, budget, step=encoded.step_cache, on_work=take_turn)
        if isinstance(answer, CompiledUndecided) and answer.cause is Cause.MEMORY_LIMIT:
            # The depth-first search gets a last turn, because it may still have room.
            take_turn(MODEL_STEP_COST * budget.states_max)
    except _DecidedDepthFirst as decided:
        return decided.answer
    return _decode(answer, encoded, model)


def _decode[State](
    answer: CompiledAnswer, encoded: Encoded[State], model: Model[State]
) -> Answer[SearchCounterexample]:
    """Replace the positions and numbers in ``answer`` by ops and states."""
    match answer:
        case CompiledOrder(positions=positions):
            return Linearizable([encoded.ops[at] for at in positions], answer.configurations)
        case CompiledCounterexample(position=position, returned=returned, excerpt=excerpt):
            op = encoded.ops[position]
            printable = _with_printable_ends(encoded, answer)
            return SearchCounterexample(
                op=op,
                explained=returned,
                dead_ends=_dead_ends(encoded, model, op, printable),
                excerpt=None if excerpt is None else CompiledExcerpt(encoded, model, excerpt),
                has_all_dead_ends=printable.has_all_dead_ends,
                configurations=answer.configurations,
            )
        case CompiledUndecided(cause=cause, position=position):
            index = encoded.ops[position].index
            return Undecided(cause=cause, op_index=index, configurations=answer.configurations)
        case _:
            assert_never(answer)


class _DecidedDepthFirst(Exception):
    def __init__(self, answer: Answer[SearchCounterexample]) -> None:
        self.answer = answer


class _DepthFirstTurns:
    """Lets a depth-first search take turns with the compiled one.

    It helps where the compiled search keeps many states for long, of which any would do.
    ``engines.py`` has already tried the depth-first search that prefers early returns, so this one
    prefers early invocations.
    """

    def __init__(self, ops: Sequence[Op], model: Model[Any], budget: Budget) -> None:
        self._ops = ops
        self._model = model
        self._budget = budget.with_states_max(int(_DEPTH_FIRST_SHARE * budget.states_max))
        self._earned_states = 0

    @cached_property
    def _search(self) -> DepthFirstSearch:
        return DepthFirstSearch(self._ops, self._model, by_invocation=True)

    def search_or_raise_answer(self, work: int) -> None:
        """Search for about as long as ``work`` took; raise ``_DecidedDepthFirst`` on success."""
        self._earned_states += work // MODEL_STEP_COST
        setup_cost = len(self._ops)  # That is about one configuration for each op.
        if self._earned_states > setup_cost:
            budget = self._budget.with_states_max(self._earned_states - setup_cost)
            answer = self._search.run(budget)
            if not isinstance(answer, Undecided):
                raise _DecidedDepthFirst(answer)


class CompiledExcerpt[State]:
    """A short excerpt of the history that is a violation by itself, found around a dead end.

    This is the compiled search's implementation of ``Excerpt``.
    """

    def __init__(self, encoded: Encoded[State], model: Model[State], excerpt: ExcerptOps) -> None:
        self._encoded = encoded
        self._model = model
        self._operations = excerpt.operations
        self._original_ops = [encoded.ops[at] for at in excerpt.positions.tolist()]
        self.gave_up = False
        ends = excerpt.operations.completed.tolist()
        self.ops = [
            replace_fields(op, outcome=_INDETERMINATE, completed=FOREVER) if end == FOREVER else op
            for op, end in zip(self._original_ops, ends, strict=True)
        ]

    def counterexample(
        self, positions: Sequence[int], budget: Budget
    ) -> SearchCounterexample | None:
        part = self._operations.select(np.array(positions, dtype=np.int64))
        answer = decide_from_any_value(part, budget, look_ahead=False)
        if isinstance(answer, CompiledUndecided):
            self.gave_up = True
        if not isinstance(answer, CompiledCounterexample):
            return None
        op = self._original_ops[positions[answer.position]]
        printable = _with_printable_ends(self._encoded, answer)
        return SearchCounterexample(
            op=op,
            explained=answer.returned,
            dead_ends=_dead_ends(self._encoded, self._model, op, printable),
            has_all_dead_ends=printable.has_all_dead_ends,
        )


def _with_printable_ends[State](
    encoded: Encoded[State], counterexample: CompiledCounterexample
) -> CompiledCounterexample:
    """Return ``counterexample`` with only those ``dead_ends`` that a report can print.

    A state number past the end of ``encoded.states`` cannot be printed, because it stands for many
    model states at once, such as all strings that are not a prefix of any read's answer.
    """
    if encoded.states is None:
        return counterexample
    printable = tuple(end for end in counterexample.dead_ends if end.state < len(encoded.states))
    all_ends = counterexample.has_all_dead_ends and len(printable) == len(counterexample.dead_ends)
    return replace(counterexample, dead_ends=printable, has_all_dead_ends=all_ends)


def _dead_ends[State](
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
                    order=tuple(encoded.ops[at].index for at in order),
                    answer=after.answer,
                )
            )
    return tuple(ends)
