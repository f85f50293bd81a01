"""Find a small proof that a counter, or the version of a register, is not linearizable.

Every answer of a counter depends on all earlier increments, so none of them can simply be left out.
But two answers fix the sum at two moments, and only the changes between them matter::

    increment 2 -> 122     it began at 120
    increment 3 -> 123     so did this one

Whichever came first, the sum would have had to fall back to 120 before the other. If no decrement
can have come between them, these two operations prove a lost update. If some can, but they
do not add up to the difference, the proof includes them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

from msgspec import Struct

from hearsay.checker import symptoms
from hearsay.checker.by_workload.counter import can_add_up_to
from hearsay.checker.linearizability.explanation.phrases import Explanation, OpDescriber
from hearsay.histories.calls.call import Failed, Increment, Ok, Put, Read
from hearsay.histories.op import FOREVER, Op, precedes
from hearsay.histories.text.notation import time_formatter_for

_EARLIER_MAX: Final = 32
_LATER_MAX: Final = 8
"""Pairs are chosen among this many answers before and after the impossible one."""


class _Addition(Struct, frozen=True, eq=False):
    """An op that adds ``delta``, certainly or perhaps; its answer may show the sum ``after``."""

    op: Op
    delta: int
    after: int | None
    is_certain: bool = True

    @property
    def before(self) -> int:
        return (self.after or 0) - self.delta


def explain_sums(ops: Sequence[Op], culprit: Op, noun: str) -> tuple[Explanation, list[Op]] | None:
    """Explain why two answers near ``culprit`` contradict each other; return None if none do.

    ``noun`` names the number: "sum" or "version". The list has the proof, and ends with the answer
    to blame. A lost update is preferred, and then the earliest and shortest proof.
    """
    steps = list(_steps(ops))
    answers = sorted((it for it in steps if it.after is not None), key=lambda it: it.op.completed)
    at = sum(it.op.completed < culprit.completed for it in answers)
    near = answers[max(at - _EARLIER_MAX, 0) : at + _LATER_MAX]
    began = min((it.op.invoked for it in near), default=FOREVER)
    changes = [
        it
        for it in steps
        if it.delta and began <= it.op.completed and near and it.op.invoked <= near[-1].op.completed
    ]
    proofs = [
        (one, other, list(dict.fromkeys(forth + back)))
        for other, one in combinations(reversed(near), 2)
        if other.op.completed >= culprit.completed
        and (forth := _refute(one, other, changes)) is not None
        and (back := _refute(other, one, changes)) is not None
    ]
    if not proofs:
        return None
    one, other, between = min(
        proofs,
        key=lambda it: (
            precedes(culprit, it[1].op) or not _is_lost_update(*it[:2]),
            it[1].op.completed,
            not precedes(it[0].op, it[1].op),
            len(it[2]),
        ),
    )
    proof = [one.op, *between, other.op]
    describer = OpDescriber(time_formatter_for(proof))
    symptom = symptoms.impossible_symptom(culprit)  # It must not depend on the proof.
    if _is_lost_update(one, other):
        brief = (
            f"{describer.action(one.op)} and {describer.action(other.op)} both began at the"
            f" {noun} {one.before}"
        )
        description = f"{brief}, and nothing between them can have brought that {noun} back"
        return Explanation(symptom, description, "Lost update", brief), proof
    description = (
        f"the {noun} was {one.after} after {describer.noun_phrase(one.op)}, and {other.before} when"
        f" {describer.noun_phrase(other.op)} took effect; but the changes that can have come"
        f" between them do not add up to {other.before - (one.after or 0)}"
    )
    brief = describer.action(other.op)
    return Explanation(symptom, description, "Impossible answer", brief, is_generic=True), proof


def _is_lost_update(one: _Addition, other: _Addition) -> bool:
    return bool(one.delta and other.delta) and one.before == other.before


def _steps(ops: Sequence[Op]) -> Iterator[_Addition]:
    """Yield the ops that change or show a counter's sum, or a register's version."""
    for op in ops:
        match op.call, op.outcome:
            case (_, Failed()) | (Put(), Ok(values=(False,))):
                pass
            case Put(version=version), Ok(values=(True,)):
                yield _Addition(op, 1, version + 1)
            case Put(), _:
                yield _Addition(op, 1, None, is_certain=False)
            case Increment(by=by), Ok(values=(int(after),)):
                yield _Addition(op, by, after)
            case Increment(by=by), outcome:
                yield _Addition(op, by, None, isinstance(outcome, Ok))
            case Read(), Ok(values=((int() | None) as after,) | ((_, int(after)),)):
                yield _Addition(op, 0, after or 0)
            case _:
                pass


def _refute(first: _Addition, second: _Addition, changes: Sequence[_Addition]) -> list[Op] | None:
    """Return the changes which show that ``second`` cannot come after ``first``; None if it can."""
    if precedes(second.op, first.op):
        return []
    between = [
        it
        for it in changes
        if it is not first
        and it is not second
        and not (precedes(it.op, first.op) and it.op.completed != FOREVER)
        and not precedes(second.op, it.op)
    ]
    gap = second.before - (first.after or 0)
    if gap and all(gap * it.delta < 0 for it in between):
        return []  # Every change leads further away, so none needs to be shown.
    certain = [
        it
        for it in between
        if it.is_certain and precedes(first.op, it.op) and precedes(it.op, second.op)
    ]
    gap -= sum(it.delta for it in certain)
    optional = {*between} - {*certain}
    if can_add_up_to(gap, [it.delta for it in optional]) is not False:
        return None
    return [it.op for it in (between if any(gap * it.delta > 0 for it in optional) else certain)]
