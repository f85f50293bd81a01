"""Let checkers begin in a history's initial state (``History.initial``).

A history describes that state in two ways: by the ``contents`` of each key, and by ``calls`` that
would build it. A checker that knows only empty objects gets those calls before all others. For
example, if x begins as 5, its history begins with an acknowledged write of 5 to x.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.model import Inconsistent, Model, object_key
from hearsay.checker.verdicts.proofs import Operations, Transactions
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, with_proof_changed
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import FOREVER, INITIAL_STATE, Op, replace_fields

ADDED_OP: Final = -1
"""The original index of an operation that was added to a history only for a check."""


def check_from_initial_state(checker: Checker, history: History, budget: Budget) -> Verdict:
    """Return the verdict of any checker on a history that may not begin empty."""
    if checker.knows_initial_state:
        return checker.check(history, budget)
    return check_with_initial_calls(history, lambda extended: checker.check(extended, budget))


def initial_states[State](history: History, model: Model[State]) -> Mapping[str, State]:
    """Return the state of ``model`` in which each key begins; every key has an entry."""
    states = defaultdict[str, State](lambda: model.initial)
    for call, outcome in history.initial.calls:
        key = object_key(call, model)
        after = model.step(states[key], call, outcome)
        assert not isinstance(after, Inconsistent), f"no {model.name} begins like this: {after}"
        states[key] = after
    return states


def check_with_initial_calls(history: History, check: Callable[[History], Verdict]) -> Verdict:
    """Apply a check that respects real time, and that knows only objects that begin empty.

    For such a check, a state is the same as the calls that build it, if they ended before all
    others began. The verdict names only operations of ``history``, by their own indices.
    """
    if not history.initial.calls:
        return check(history)

    extended = prepend_initial_calls(history)
    added_count = len(history.initial.calls)

    def original(index: int) -> int:
        return ADDED_OP if index < added_count else index - added_count

    return renumbered(check(extended), original)


def prepend_initial_calls(history: History) -> History:
    """Return a history that begins empty, and whose first calls build the initial state.

    The indices of all other operations grow by the number of these calls.
    """
    if not history.initial.calls:
        return history
    start = Nanos(0)
    first = [
        Op(
            index=at,
            process=INITIAL_STATE,
            call=call,
            outcome=answer,
            invoked=start,
            completed=start,
        )
        for at, (call, answer) in enumerate(history.initial.calls)
    ]

    # Intervals that touch are concurrent, so the history's ops must begin after ``start``.
    shift_ns = 1 if history.ops and history.ops[0].invoked == start else 0
    rest = (
        replace_fields(
            op,
            index=len(first) + op.index,
            invoked=op.invoked + shift_ns,
            completed=min(op.completed + shift_ns, FOREVER),
        )
        for op in history.ops
    )
    return replace(history, ops=(*first, *rest), initial=InitialState(history.initial.contents))


def renumbered(verdict: Verdict, original: Callable[[int], int]) -> Verdict:
    """Return the verdict on an extended history with the ``original`` indices of its operations.

    An operation for which that is ``ADDED_OP`` is left out.
    """

    def reindex(indices: Iterable[int]) -> tuple[int, ...]:
        return tuple(index for index in map(original, indices) if index != ADDED_OP)

    def restore(anomaly: Anomaly) -> Anomaly:
        indices = reindex(anomaly.evidence)
        match anomaly.proof:
            case Operations(culprit=culprit, order=order):
                (culprit,) = reindex(() if culprit is None else (culprit,)) or (None,)
                return with_proof_changed(
                    anomaly, indices=indices, culprit=culprit, order=reindex(order)
                )
            case Transactions(cycle=edges):
                cycle = tuple(
                    replace(edge, earlier=original(edge.earlier), later=original(edge.later))
                    for edge in edges
                )
                # In a cycle, every operation begins one edge.
                if any(edge.earlier == ADDED_OP for edge in cycle):
                    cycle = ()
                return with_proof_changed(anomaly, indices=indices, cycle=cycle)
            case _:
                return anomaly

    if not isinstance(verdict, Invalid):
        return verdict
    return replace(verdict, anomalies=tuple(map(restore, verdict.anomalies)))
