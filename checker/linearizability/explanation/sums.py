"""Find a small proof that a counter, or the version of a register, is not linearizable.

Every answer of a counter depends on all earlier increments, so none of them can simply be left out.
But two answers fix the sum at two moments, and only the writes between them matter::

    increment 2 -> 122     it began at 120
    increment 3 -> 123     so did this one

Whichever came first, the sum would have had to fall back to 120 before the other. If no decrement
can have come between them, these two operations prove a lost update. If some can, but they
do not add up to the difference, the proof includes them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final, NamedTuple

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
        """Return the sum just before the op; this means something only if ``after`` is known."""
        return (self.after or 0) - self.delta


class _Contradiction(NamedTuple):
    """Two answers that fit in neither order, and the writes that are needed to show it."""

    earlier: _Addition
    later: _Addition
    between: list[Op]


def explain_sums(ops: Sequence[Op], culprit: Op, noun: str) -> tuple[Explanation, list[Op]] | None:
    """Explain why two answers near ``culprit`` contradict each other; return None if none do.

    ``noun`` names the number: "sum" or "version". The list has the proof, and ends with the answer
    to blame. A lost update is preferred, and then the earliest and shortest proof.
    """

    def rank(found: _Contradiction) -> tuple[bool, int, bool, int]:
        earlier, later, between = found
        is_preferred = _is_lost_update(earlier, later) and not precedes(culprit, later.op)
        are_concurrent = not precedes(earlier.op, later.op)
        return not is_preferred, later.op.completed, are_concurrent, len(between)

    best = min(_contradictions(ops, culprit), key=rank, default=None)
    if best is None:
        return None

    one, other, between = best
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
        f" {describer.noun_phrase(other.op)} took effect; but the writes that can have come"
        f" between them do not add up to {other.before - (one.after or 0)}"
    )
    brief = describer.action(other.op)
    return Explanation(symptom, description, "Impossible answer", brief, is_generic=True), proof


def _contradictions(ops: Sequence[Op], culprit: Op) -> Iterator[_Contradiction]:
    """Yield the pairs of answers near ``culprit`` that contradict each other."""
    additions = list(_additions(ops))
    answers = [addition for addition in additions if addition.after is not None]
    answers.sort(key=lambda answer: answer.op.completed)
    at = sum(answer.op.completed < culprit.completed for answer in answers)
    near = answers[max(at - _EARLIER_MAX, 0) : at + _LATER_MAX]
    if not near:
        return

    began, ended = min(answer.op.invoked for answer in near), near[-1].op.completed
    writes = [
        addition
        for addition in additions
        if addition.delta and began <= addition.op.completed and addition.op.invoked <= ended
    ]

    for later, earlier in combinations(reversed(near), 2):
        if later.op.completed < culprit.completed:
            continue
        forth = _refute(earlier, later, writes)
        if forth is None:
            continue
        back = _refute(later, earlier, writes)
        if back is not None:
            yield _Contradiction(earlier, later, list(dict.fromkeys(forth + back)))


def _is_lost_update(one: _Addition, other: _Addition) -> bool:
    return bool(one.delta and other.delta) and one.before == other.before


def _additions(ops: Sequence[Op]) -> Iterator[_Addition]:
    """Yield the ops that change or show a counter's sum, or a register's version."""
    for op in ops:
        match op.call, op.outcome:
            case (_, Failed()) | (Put(), Ok(values=(False,))):
                pass
            case Put(version=version), Ok(values=(True,)):
                yield _Addition(op, delta=1, after=version + 1)
            case Put(), _:
                yield _Addition(op, delta=1, after=None, is_certain=False)
            case Increment(by=by), Ok(values=(int(after),)):
                yield _Addition(op, delta=by, after=after)
            case Increment(by=by), outcome:
                yield _Addition(op, delta=by, after=None, is_certain=isinstance(outcome, Ok))
            case Read(), Ok(values=((int() | None) as after,) | ((_, int(after)),)):
                # A counter returns its sum or nil, and a register returns (value, version).
                yield _Addition(op, delta=0, after=after or 0)
            case _:
                pass


def _refute(first: _Addition, second: _Addition, writes: Sequence[_Addition]) -> list[Op] | None:
    """Return the writes which show that ``second`` cannot come after ``first``; None if it can."""
    if precedes(second.op, first.op):
        return []

    between = [write for write in writes if _may_come_between(first, write, second)]
    gap = second.before - (first.after or 0)
    if gap and all(gap * write.delta < 0 for write in between):
        return []  # Every write leads further away, so none needs to be shown.

    certain = [
        write
        for write in between
        if write.is_certain and precedes(first.op, write.op) and precedes(write.op, second.op)
    ]
    gap -= sum(write.delta for write in certain)
    optional = {*between} - {*certain}
    if can_add_up_to(gap, [write.delta for write in optional]) is not False:
        return None

    # The optional writes need to be shown only if one of them narrows the gap.
    narrows_gap = any(gap * write.delta > 0 for write in optional)
    shown = between if narrows_gap else certain
    return [write.op for write in shown]


def _may_come_between(first: _Addition, write: _Addition, second: _Addition) -> bool:
    if write is first or write is second:
        return False
    if precedes(write.op, first.op) and write.op.completed != FOREVER:
        return False
    return not precedes(second.op, write.op)
