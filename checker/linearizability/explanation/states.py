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
from hearsay.checker.interface.model import ANSWER_CHARS_MAX, Inconsistent, Model
from hearsay.checker.linearizability.answer import DeadEnd, SearchCounterexample, Undecided
from hearsay.checker.linearizability.engines import search_exactly
from hearsay.checker.linearizability.explanation.explain import (
    KIND,
    first_impossible_lines,
    order_of,
)
from hearsay.checker.linearizability.explanation.shrink import NOT_MINIMAL
from hearsay.checker.verdicts.proofs import Operations, indices_of
from hearsay.checker.verdicts.verdict import Anomaly, with_proof_changed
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
"""Shrinking the evidence takes at most this many searches, of ``_STATES_MAX`` configurations.

Both are guesses.
"""
_ANSWERS_MAX: Final = 5
"""A message lists at most this many of the answers that the model would allow."""


def explain_by_states(
    key: str, part: History, stuck_at: Op, model: Model[Any], budget: Budget
) -> Anomaly:
    """Build the ``Anomaly`` of an object whose search got stuck at the op ``stuck_at``."""
    first_impossible = search_exactly(part.ops, model, budget)
    if not isinstance(first_impossible, SearchCounterexample) or not first_impossible.dead_ends:
        return _anomaly_without_states(key, part, stuck_at)

    culprit = first_impossible.op
    nearest_first = _with_nearest_state_first(first_impossible)
    conflicting, is_minimal = _conflicting_ops(part, culprit, model, budget)
    if conflicting and (wrong := _wrong_by_itself(part, culprit, conflicting, model, budget)):
        return _anomaly_of_answer(key, wrong.op, _describe_expected(wrong), [wrong.op])

    order = [part.op(index) for index in nearest_first.dead_ends[0].order]
    cause = _op_that_made_impossible(order, culprit, model)
    evidence = [op for op in (cause, *conflicting, culprit) if op is not None]

    given = f"given {' and '.join(map(_describe_briefly, conflicting))}, " if conflicting else ""
    anomaly = _anomaly_of_answer(key, culprit, given + _describe_expected(nearest_first), evidence)
    minimality_note = () if is_minimal else (NOT_MINIMAL,)
    lines = first_impossible_lines(part, nearest_first, time_formatter_for(evidence))
    ordered = with_proof_changed(anomaly, order=order_of(nearest_first))
    return replace(ordered, details=(*minimality_note, *lines))


def _wrong_by_itself(
    part: History, culprit: Op, conflicting: Sequence[Op], model: Model[Any], budget: Budget
) -> SearchCounterexample | None:
    """Return a proof that one of ``conflicting`` is impossible, whatever ``culprit`` answered.

    Suppose that an exchange stores 6 and returns garbage, and that a read sees the 6 before the
    exchange is answered.  No valid order has that exchange, so the read is the first answer that
    none explains.  But the read is right.
    """
    ops = _with_unknown_answers(part.ops, {culprit.index})
    found = search_exactly(ops, model, budget.with_states_max(_STATES_MAX))
    if isinstance(found, SearchCounterexample) and found.dead_ends and found.op in conflicting:
        return _with_nearest_state_first(found)
    return None


def _anomaly_of_answer(key: str, culprit: Op, reason: str, evidence: Sequence[Op]) -> Anomaly:
    clock = time_formatter_for(evidence)
    where = f" on {describe_key(key)}" if key else ""
    label = f"key {describe_key(key)}: " if key else ""
    return Anomaly(
        kind=KIND,
        symptom=symptoms.impossible_symptom(culprit),
        headline=f"Impossible answer{where}: {_describe_briefly(culprit)}",
        why=reason,
        explanation=(
            f"{label}{_describe_briefly(culprit)} between"
            f" {clock(culprit.invoked)} and {clock(culprit.completed)} is impossible: {reason}"
        ),
        ops=evidence,
        culprit=culprit.index,
        given="the answers before them",
    )


def _anomaly_without_states(key: str, part: History, stuck_at: Op) -> Anomaly:
    """Only say where a search got stuck, because the possible states are unknown."""
    where = f" on {describe_key(key)}" if key else ""
    return Anomaly(
        kind=KIND,
        symptom=symptoms.impossible_symptom(stuck_at),
        explanation=f"no order of the operations{where} explains all their answers; the"
        f" search for one ended at {_describe_briefly(stuck_at)}",
        details=(NOT_MINIMAL,),
        proof=Operations(
            indices_of((*_overlapping(part, stuck_at), stuck_at)),
            culprit=stuck_at.index,
            given="all other operations",
        ),
    )


def _with_nearest_state_first(found: SearchCounterexample) -> SearchCounterexample:
    """Sort the dead ends by how well they fit the answer, and cut their texts short."""
    ends = sorted(found.dead_ends, key=lambda end: (_distance(end, found.op), -len(end.order)))
    return replace(found, dead_ends=tuple(map(_truncate_dead_end, ends)))


def _describe_expected(found: SearchCounterexample) -> str:
    """Say what the model allows in the possible states, in place of the impossible answer."""
    knows_all_answers = found.has_all_dead_ends and all(end.answer for end in found.dead_ends)
    return _describe_allowed_answers(found) if knows_all_answers else _describe_nearest_state(found)


def _describe_nearest_state(found: SearchCounterexample) -> str:
    nearest, *others = found.dead_ends
    only = "only " if found.has_all_dead_ends and not others else ""
    text = f"in the {only}possible state {nearest.state}: {nearest.reason}"
    if others:
        text += f"; it does not fit {format_count(len(others), 'other state')} either"
    return text


def _describe_allowed_answers(found: SearchCounterexample) -> str:
    answers = sorted({_truncate(end.answer) for end in found.dead_ends}, key=natural_key)
    if len(answers) > _ANSWERS_MAX:
        shown = answers[: _ANSWERS_MAX - 1]
        answers = [*shown, f"one of {len(answers) - len(shown)} others"]
    *firsts, last = answers
    expected = f"{', '.join(firsts)} or {last}" if firsts else last

    outcome = found.op.outcome
    assert isinstance(outcome, Ok)
    # A model gives several values as one tuple, so the answer is shown as one, too.
    values = outcome.values
    actual = _truncate(abridge(values[0] if len(values) == 1 else values)) if values else "empty"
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
    budget = budget.with_states_max(_STATES_MAX)
    searches = 0
    gave_up = False

    @cache
    def still_fails(kept: tuple[Op, ...]) -> bool:
        nonlocal searches, gave_up
        if searches >= _SEARCHES_MAX or budget.deadline():
            gave_up = True
            return False

        searches += 1
        dropped = {op.index for op in overlapping} - {op.index for op in kept}
        found = search_exactly(_with_unknown_answers(begun, dropped), model, budget)
        if isinstance(found, Undecided):
            gave_up = True
        # ``begun`` lacks later ops, so a later answer may look impossible when it is not.  Only a
        # failure at ``culprit`` counts.
        return isinstance(found, SearchCounterexample) and found.op.index == culprit.index

    conflicting = ddmin(overlapping, still_fails)
    return conflicting, not gave_up


def _with_unknown_answers(ops: Sequence[Op], indices: set[int]) -> list[Op]:
    """Make the ops with these ``indices`` indeterminate.

    Such an op never ends, so it gets a process of its own, and later ops need not wait for it.
    """
    unused_process = max(op.process for op in ops) + 1
    return [
        replace_fields(
            op, outcome=_INDETERMINATE, completed=FOREVER, process=unused_process + op.index
        )
        if op.index in indices
        else op
        for op in ops
    ]


def _op_that_made_impossible(order: Sequence[Op], culprit: Op, model: Model[Any]) -> Op | None:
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
            return op
    return next((op for op, _ in reversed(writes)), None)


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
    return _truncate(f"{op.who}'s {describe_call(op.call)}{answer}")


def _truncate(text: str) -> str:
    half = ANSWER_CHARS_MAX // 2
    return text if len(text) <= ANSWER_CHARS_MAX else f"{text[:half]} ... {text[-half:]}"
