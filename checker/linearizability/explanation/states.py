"""Explain a violation of any model: the last possible state, and the ops that cannot follow it.

Nothing is known of the model but its ``step``, so leaving an operation out may itself make a
violation. Making one indeterminate cannot: every order that was legal stays legal. The evidence is
the first impossible answer, and those concurrent answers without which it would be possible.

A *dead end* is a state that was possible just before that answer, with the model's reason why the
answer does not fit it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import Any, Final

from hearsay.checker import symptoms
from hearsay.checker.delta_debugging import ddmin
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.linearizability.answer import DeadEnd, SearchCounterexample, Undecided
from hearsay.checker.linearizability.engines import search_exactly
from hearsay.checker.linearizability.explanation.explain import (
    KIND,
    SOURCE,
    order_of,
    prefix_lines,
)
from hearsay.checker.linearizability.explanation.shrink import NOT_MINIMAL
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Indeterminate, Ok
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, answer_of, replace_fields
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.formatting import format_count, natural_key
from hearsay.histories.text.notation import (
    ANSWER_ARROW,
    describe_call,
    describe_key,
    describe_outcome,
    time_formatter_for,
)

_INDETERMINATE: Final = Indeterminate("its answer is not needed")
_STATES_MAX: Final = 100_000
_SEARCHES_MAX: Final = 40
"""Shrinking the evidence takes at most this many searches, of ``_STATES_MAX`` configurations."""
_ANSWERS_MAX: Final = 5
"""A message lists at most this many of the answers that the model would allow."""
_TEXT_CHARS_MAX: Final = 200


def explain_by_states(
    key: str, part: History, found: SearchCounterexample, model: Model[Any], budget: Budget
) -> Anomaly:
    """Build the ``Anomaly`` of an object whose operations, ``part``, a search has refuted."""
    first = search_exactly(part.ops, model, budget)
    where = f" on {describe_key(key)}" if key else ""
    if not isinstance(first, SearchCounterexample) or not first.dead_ends:
        # The possible states are unknown, so only say where the earlier search got stuck.
        return Anomaly(
            kind=KIND,
            symptom=symptoms.impossible_symptom(found.op),
            source=SOURCE,
            evidence=tuple(sorted(op.index for op in (*_overlapping(part, found.op), found.op))),
            explanation=f"no order of the operations{where} explains all their answers; the"
            f" search for one ended at {_describe_briefly(found.op)}",
            details=(NOT_MINIMAL,),
            given="all other operations",
            culprit=found.op.index,
        )

    culprit = first.op
    ends = sorted(first.dead_ends, key=lambda end: (_distance(end, culprit), -len(end.order)))
    first = replace(first, dead_ends=tuple(map(_truncate_dead_end, ends)))
    end = first.dead_ends[0]
    conflicting, is_minimal = _conflicting_ops(part, culprit, model, budget)
    cause = _cause([part.op(index) for index in end.order], culprit, model)
    evidence = {op.index: op for op in (*cause, *conflicting, culprit)}

    clock = time_formatter_for(evidence.values())
    label = f"key {describe_key(key)}: " if key else ""
    minimality_note = () if is_minimal else (NOT_MINIMAL,)
    given = f"given {' and '.join(map(_describe_briefly, conflicting))}, " if conflicting else ""
    reason = given + _describe_expected(first)
    return Anomaly(
        kind=KIND,
        symptom=symptoms.impossible_symptom(culprit),
        source=SOURCE,
        evidence=tuple(sorted(evidence)),
        headline=f"Impossible answer{where}: {_describe_briefly(culprit)}",
        why=reason,
        explanation=(
            f"{label}{_describe_briefly(culprit)} between"
            f" {clock(culprit.invoked)} and {clock(culprit.completed)} is impossible: {reason}"
        ),
        details=(*minimality_note, *prefix_lines(part, first, clock)),
        given="the answers before them",
        culprit=culprit.index,
        order=order_of(first),
    )


def _describe_expected(found: SearchCounterexample) -> str:
    """Say what the model allows in the possible states, in place of the impossible answer."""
    ends, outcome = found.dead_ends, found.op.outcome
    assert isinstance(outcome, Ok)
    if not (found.has_all_dead_ends and all(end.answer for end in ends)):
        which = (
            "the only possible state"
            if found.has_all_dead_ends and len(ends) == 1
            else "the possible state"
        )
        others = f"; it does not fit {format_count(len(ends) - 1, 'other state')} either"
        return f"in {which} {ends[0].state}: {ends[0].reason}{others if ends[1:] else ''}"

    answers = sorted({_truncate(end.answer) for end in ends}, key=natural_key)
    if len(answers) > _ANSWERS_MAX:
        answers[_ANSWERS_MAX - 1 :] = [f"one of {len(answers) - _ANSWERS_MAX + 1} others"]
    expected = " or ".join(filter(None, (", ".join(answers[:-1]), answers[-1])))
    actual = _truncate(" ".join(map(abridge, outcome.values))) or "empty"
    return f"the model would answer {expected}, but the answer was {actual}"


def _overlapping(part: History, culprit: Op) -> list[Op]:
    return [
        op
        for op in part.ops
        if isinstance(op.outcome, Ok)
        and op.index != culprit.index
        and op.invoked <= culprit.completed
        and op.completed >= culprit.invoked
    ]


def _conflicting_ops(
    part: History, culprit: Op, model: Model[Any], budget: Budget
) -> tuple[tuple[Op, ...], bool]:
    """Return the concurrent answers that rule out ``culprit``, and whether the set is minimal."""
    overlapping = _overlapping(part, culprit)
    begun = [op for op in part.ops if op.invoked <= culprit.completed]
    unused_process = max(op.process for op in begun) + 1
    budget = budget.with_states_max(_STATES_MAX)
    # One entry for each subset that was tried: whether its search came to a result.
    decided: list[bool] = []

    @cache
    def still_fails(kept: tuple[Op, ...]) -> bool:
        if len(decided) >= _SEARCHES_MAX or budget.deadline():
            decided.append(False)
            return False
        # The answers that are not kept become unknown. Such an op never ends, so it also gets a
        # process of its own, whose later ops need not wait for it.
        indeterminate = {op.index for op in overlapping} - {op.index for op in kept}
        ops = [
            replace_fields(
                op, outcome=_INDETERMINATE, completed=FOREVER, process=unused_process + op.index
            )
            if op.index in indeterminate
            else op
            for op in begun
        ]
        found = search_exactly(ops, model, budget)
        decided.append(not isinstance(found, Undecided))
        # An answer that comes later may need operations that were cut off.
        return isinstance(found, SearchCounterexample) and found.op.index == culprit.index

    return ddmin(overlapping, still_fails), all(decided)


def _cause(order: Sequence[Op], culprit: Op, model: Model[Any]) -> tuple[Op, ...]:
    """Return the op of ``order`` since which ``culprit`` is impossible, or else the last write."""
    state = model.initial
    writes: list[tuple[Op, object]] = []  # Each op that changed the state, and the state before.
    for op in order:
        before = state
        state = model.step(state, op.call, answer_of(op))
        if state != before:
            writes.append((op, before))

    for op, before in reversed(writes):
        if not isinstance(model.step(before, culprit.call, answer_of(culprit)), Inconsistent):
            return (op,)
    return tuple(op for op, _ in writes[-1:])


def _distance(end: DeadEnd, culprit: Op) -> int:
    """Count the words in which a dead end differs from the answer; the nearest explains best."""
    answer = describe_outcome(culprit.call, culprit.outcome)
    return len({*re.findall(r"\w+", end.reason)} ^ {*re.findall(r"\w+", answer)})


def _truncate_dead_end(end: DeadEnd) -> DeadEnd:
    return replace(end, state=_truncate(end.state), reason=_truncate(end.reason))


def _describe_briefly(op: Op) -> str:
    if isinstance(op.outcome, Ok):
        outcome = describe_outcome(op.call, op.outcome, abridge)
        answer = f" {outcome}" if outcome.startswith(ANSWER_ARROW) else ""
    else:
        answer = " (of unknown outcome)"
    return _truncate(f"process {op.process}'s {describe_call(op.call)}{answer}")


def _truncate(text: str) -> str:
    half = _TEXT_CHARS_MAX // 2
    return text if len(text) <= _TEXT_CHARS_MAX else f"{text[:half]} ... {text[-half:]}"
