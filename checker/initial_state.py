"""Let checkers begin in a history's initial state (``History.initial``)."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import replace

from hearsay.base.units import Nanos
from hearsay.checker.base import Budget, Checker
from hearsay.checker.model import Inconsistent, Model, State, object_key
from hearsay.checker.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields


def check_from_initial_state(checker: Checker, history: History, budget: Budget) -> Verdict:
    """Return the verdict of any checker on a history that may not begin empty.

    A checker that reads ``History.initial`` says so with the attribute ``knows_initial_state``.
    Every checker whose orders may contradict real time must do that.
    """
    if getattr(checker, "knows_initial_state", False):
        return checker.check(history, budget)
    return check_with_initial_calls(history, lambda extended: checker.check(extended, budget))


def initial_states(history: History, model: Model[State]) -> Mapping[str, State]:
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
    extended = with_initial_calls(history)
    verdict = check(extended)
    if not isinstance(verdict, Invalid):
        return verdict
    synthetic = extended.ops[: len(history.initial.calls)]
    anomalies = (
        _strip_initial_ops(len(synthetic), synthetic[0].process, each) for each in verdict.anomalies
    )
    return replace(verdict, anomalies=tuple(anomalies))


def with_initial_calls(history: History) -> History:
    """Return a history that begins empty, and whose first calls build the initial state.

    The indices of all other operations grow by the number of these calls.
    """
    if not history.initial.calls:
        return history
    process = ProcessId(max((op.process for op in history.ops), default=-1) + 1)
    start = Nanos(0)
    first = [
        Op(index=at, process=process, call=call, outcome=answer, invoked=start, completed=start)
        for at, (call, answer) in enumerate(history.initial.calls)
    ]
    # Intervals that touch are concurrent, so the history's ops must begin after ``start``.
    shift_ns = int(any(op.invoked == start for op in history.ops[:1]))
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


def _strip_initial_ops(count: int, process: ProcessId, anomaly: Anomaly) -> Anomaly:
    """Remove the first ``count`` operations, those of ``process``, from an anomaly."""

    def reindex(indices: tuple[int, ...]) -> tuple[int, ...]:
        return tuple(index - count for index in indices if index >= count)

    def reword(text: str) -> str:
        return re.sub(rf"\bprocess {process}\b", "the initial state", text)

    culprit = -1 if anomaly.culprit is None else anomaly.culprit - count
    cycle = anomaly.cycle if all(edge.earlier >= count for edge in anomaly.cycle) else ()
    return replace(
        anomaly,
        evidence=reindex(anomaly.evidence),
        order=reindex(anomaly.order),
        culprit=culprit if culprit >= 0 else None,
        cycle=tuple(
            replace(edge, earlier=edge.earlier - count, later=edge.later - count) for edge in cycle
        ),
        explanation=reword(anomaly.explanation),
        headline=reword(anomaly.headline),
        details=tuple(map(reword, anomaly.details)),
    )
