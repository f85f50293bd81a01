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

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.checker import symptoms
from hearsay.checker.by_workload.counter import is_impossible_sum
from hearsay.checker.linearizability.explanation.phrases import Explanation, OpDescriber, Proof
from hearsay.histories.calls.call import Failed, Increment, Ok, Put, Read
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.notation import time_formatter_for

_EARLIER_MAX: Final = 32
_LATER_MAX: Final = 8
"""Pairs are chosen among this many answers before and after the impossible one; guesses."""


class _Addition(Struct, frozen=True, eq=False):
    """An op that adds ``delta``, certainly or perhaps."""

    op: Op
    delta: int
    is_certain: bool = True


class _Answer(_Addition, frozen=True, eq=False, kw_only=True):
    """An addition whose answer shows the sum ``after`` it.  A read adds 0."""

    after: int

    @property
    def before(self) -> int:
        return self.after - self.delta


class _Rank(NamedTuple):
    """The sort key of a proof: the lowest is the best."""

    is_other_than_lost_update: bool
    completed: int
    are_answers_concurrent: bool
    length: int


class _Contradiction(NamedTuple):
    """Two answers that fit in neither order, and the writes that are needed to show it."""

    earlier: _Answer
    later: _Answer
    between: list[Op]


def explain_sums(ops: Sequence[Op], culprit: Op, *, is_version: bool) -> Proof | None:
    """Explain why two answers near ``culprit`` contradict each other; return None if none do.

    ``is_version`` is true if the number is a register's version, and not a counter's sum.
    """
    noun = "version" if is_version else "sum"

    def rank(found: _Contradiction) -> _Rank:
        earlier, later, between = found
        # A lost update after the culprit is another violation, and so gets no preference.
        is_lost_update = _is_lost_update(earlier, later) and not precedes(culprit, later.op)
        return _Rank(
            is_other_than_lost_update=not is_lost_update,
            completed=later.op.completed,
            are_answers_concurrent=not precedes(earlier.op, later.op),
            length=len(between),
        )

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
        return Proof(Explanation(symptom, description, "Lost update", brief), proof)
    description = (
        f"the {noun} was {one.after} after {describer.noun_phrase(one.op)}, and {other.before} when"
        f" {describer.noun_phrase(other.op)} took effect; but"
        f" {_why_unreachable(other.before - one.after, is_version=is_version)}"
    )
    if one.op.index == culprit.index:
        proof.reverse()  # The later answer may be right, and a proof ends with the wrong one.
    brief = describer.action(proof[-1])
    return Proof(
        Explanation(symptom, description, "Impossible answer", brief, is_generic=True), proof
    )


def _why_unreachable(gap: int, *, is_version: bool) -> str:
    """Say why the number cannot have changed by ``gap`` between two answers."""
    if not is_version:
        return f"the writes that can have come between them do not add up to {gap}"
    if gap < 0:
        return "a version never goes back"
    return f"the number of puts that took effect between them cannot have been {gap}"


def _contradictions(ops: Sequence[Op], culprit: Op) -> Iterator[_Contradiction]:
    """Yield the pairs of answers near ``culprit`` that contradict each other."""
    additions = list(_additions(ops))
    answers = [addition for addition in additions if isinstance(addition, _Answer)]
    answers.sort(key=lambda answer: answer.op.completed)
    middle = bisect_left(answers, culprit.completed, key=lambda answer: answer.op.completed)
    near = answers[max(middle - _EARLIER_MAX, 0) : middle + _LATER_MAX]
    if not near:
        return

    began, ended = min(answer.op.invoked for answer in near), near[-1].op.completed
    writes = [
        addition
        for addition in additions
        if addition.delta and began <= addition.op.completed and addition.op.invoked <= ended
    ]

    # Two answers contradict each other if neither can have come first.  The later of the two is
    # the culprit, or an answer that came after it.
    while near and near[-1].op.completed >= culprit.completed:
        later = near.pop()
        for earlier in reversed(near):
            against_order = _writes_that_refute_order(earlier, later, writes)
            if against_order is None:
                continue
            against_reverse = _writes_that_refute_order(later, earlier, writes)
            if against_reverse is not None:
                between = list(dict.fromkeys(against_order + against_reverse))
                yield _Contradiction(earlier, later, between)


def _is_lost_update(one: _Answer, other: _Answer) -> bool:
    return bool(one.delta and other.delta) and one.before == other.before


def _additions(ops: Sequence[Op]) -> Iterator[_Addition]:
    """Yield the ops that change or show a counter's sum, or a register's version."""
    for op in ops:
        match op.call, op.outcome:
            case (_, Failed()) | (Put(), Ok(values=(False,))):
                pass
            case Put(version=version), Ok(values=(True,)):
                yield _Answer(op, delta=1, after=version + 1)
            case Put(), _:
                yield _Addition(op, delta=1, is_certain=False)
            case Increment(by=by), Ok(values=(int(after),)):
                yield _Answer(op, delta=by, after=after)
            case Increment(by=by), outcome:
                yield _Addition(op, delta=by, is_certain=isinstance(outcome, Ok))
            case Read(), Ok(values=((int() | None) as total,)):  # A counter.
                yield _Answer(op, delta=0, after=total or 0)
            case Read(), Ok(values=((_, int(version)),)):  # A register.
                yield _Answer(op, delta=0, after=version)
            case _:
                pass


def _writes_that_refute_order(
    first: _Answer, second: _Answer, writes: Sequence[_Addition]
) -> list[Op] | None:
    """Return the writes which show that ``second`` cannot come after ``first``.

    The list is empty if no write is needed to show that.  Return None if it can come after it.
    """
    if precedes(second.op, first.op):
        return []

    between = [write for write in writes if _may_come_between(first, write, second)]
    gap = second.before - first.after
    if gap and not any(_narrows(gap, write) for write in between):
        return []  # Every write leads further away, so none needs to be shown.

    certain = [
        write
        for write in between
        if write.is_certain and precedes(first.op, write.op) and precedes(write.op, second.op)
    ]
    gap -= sum(write.delta for write in certain)
    optional = {*between} - {*certain}
    if not is_impossible_sum(gap, [write.delta for write in optional]):
        return None

    # The optional writes need to be shown only if one of them narrows the gap.
    narrows_gap = any(_narrows(gap, write) for write in optional)
    shown = between if narrows_gap else certain
    return [write.op for write in shown]


def _narrows(gap: int, write: _Addition) -> bool:
    return (gap > 0 and write.delta > 0) or (gap < 0 and write.delta < 0)


def _may_come_between(first: _Answer, write: _Addition, second: _Answer) -> bool:
    if write is first or write is second:
        return False
    return not precedes(write.op, first.op) and not precedes(second.op, write.op)
