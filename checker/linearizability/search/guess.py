"""Guess a linearization depth first, in plain Python.

Most correct histories have so many linearizations that greedy guessing finds one of them long
before a breadth-first search would finish. This is the algorithm of Wing & Gong (1993), which is
explained in ``compiled/depth_first.py``. This version gives up early and never claims a violation.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hearsay.checker.base import Budget, Inconsistent, Model, State
from hearsay.histories.call import Indeterminate, Ok
from hearsay.histories.op import FOREVER, Op, ProcessId, answer_of

_GUESSES_PER_OP: Final = 4


def guess_order(ops: Sequence[Op], model: Model[State], budget: Budget) -> list[int] | None:
    """Return a linearization of one object's ops as op indices, or None if a short search fails.

    ``ops`` must be ascending by index.  Cost: O(n) configurations, each with a mask of n bits.
    """
    answered = [op for op in ops if isinstance(op.outcome, Ok)]
    unknown = (op for op in ops if isinstance(op.outcome, Indeterminate))
    every = [*answered, *(op for op in unknown if not model.observes_only(op.call, None))]
    answers = [answer_of(op) for op in every]

    def successors(state: State, done: int) -> Iterator[tuple[int, State, int]]:
        for at in _candidates(every, len(answered), done):
            call, answer = every[at].call, answers[at]
            after = model.step(state, call, answer)
            if isinstance(after, Inconsistent) or (answer is None and after == state):
                continue
            yield every[at].index, after, done | 1 << at
            if model.observes_only(call, answer):
                return  # This op fits and changes no state, so no other choice can do better.

    goal = (1 << len(answered)) - 1
    seen: set[tuple[State, int]] = set()
    seen_max = min(_GUESSES_PER_OP * len(every), budget.states_max)
    path = [(-1, successors(model.initial, 0))]
    while path and len(seen) < seen_max:
        for index, state, done in path[-1][1]:
            if (state, done) not in seen:
                seen.add((state, done))
                path.append((index, successors(state, done)))
                if done & goal == goal:
                    return [index for index, _ in path[1:]]
                break
        else:
            path.pop()
    return None


def _candidates(ops: Sequence[Op], answered: int, done: int) -> Iterator[int]:
    """Yield the positions of the ops that may come next, the answered ones first.

    ``ops[:answered]`` are the answered ops, and the rest are indeterminate. ``done`` is a bitmask
    of the positions that are already linearized.
    """
    deadline = FOREVER
    busy: set[ProcessId] = set()
    first = (~done & done + 1).bit_length() - 1
    for positions in (range(first, answered), range(answered, len(ops))):
        for at in positions:
            op = ops[at]
            if op.invoked > deadline:
                break
            # Two ops of one process keep their order, even if they touch in time.
            if not done >> at & 1 and op.process not in busy:
                yield at
                busy.add(op.process)
                deadline = min(deadline, op.completed)
