"""Run checkers, and say what their verdicts guarantee; a crash of one is inconclusive."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TypeVar

from hearsay.base.errors import BadInput
from hearsay.checker.anomaly_times import in_time
from hearsay.checker.answers import check_answers
from hearsay.checker.base import Budget, Checker
from hearsay.checker.causes import Cause
from hearsay.checker.errors import ForeignCall
from hearsay.checker.fault_outcomes import check_faults
from hearsay.checker.functions import FunctionChecker
from hearsay.checker.initial_state import check_from_initial_state
from hearsay.checker.liveness import check_liveness
from hearsay.checker.verdict import Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Event, Opened
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.judging.final_reads import _with_final_order, with_ending
from hearsay.judging.guarantees import with_guarantee

Judged = TypeVar("Judged", bound=Verdict | None)


def judge(checker: Checker, history: History, budget: Budget) -> Verdict:
    """Return the verdict of ``checker``; if it crashes, the verdict is inconclusive.

    Raises:
        BadInput: The history has calls that the checker's model does not know.
    """

    def check() -> Verdict:
        verdict = check_from_initial_state(checker, history, budget)
        verdict = with_ending(verdict, checker, history)
        verdict = _with_final_order(verdict, checker, history, budget)
        return in_time(with_guarantee(verdict, checker), history)

    try:
        return run_guarded(check)
    except ForeignCall as error:
        raise BadInput(str(error)) from error


def judge_all(
    checkers: Mapping[str, Checker], history: History, budget: Budget
) -> dict[str, Verdict]:
    """Return the verdict of each checker, by name, as ``judge`` does.

    A user's functions go first. If one finds a violation, a search can only add evidence, so it
    gets no more time than the search for evidence has.
    """
    first = {
        name: judge(checker, history, budget)
        for name, checker in checkers.items()
        if isinstance(checker, FunctionChecker)
    }
    if any(isinstance(verdict, Invalid) for verdict in first.values()):
        budget = replace(budget, deadline=budget.for_evidence().deadline)
    return {
        name: first[name] if name in first else judge(checker, history, budget)
        for name, checker in checkers.items()
    }


def run_guarded(check: Callable[[], Judged]) -> Judged | Inconclusive:
    """Return the verdict of ``check``; if it crashes, the verdict is inconclusive.

    Raises:
        ForeignCall: The history has calls that the checker's model does not know.
    """
    try:
        return check()
    except (ForeignCall, BadInput):
        raise
    except Exception as error:  # noqa: BLE001  A checker that crashes has proven nothing.
        return Inconclusive(Cause.CHECKER_CRASHED, f"{type(error).__name__}: {error}")


def checks_of_journal(
    events: Sequence[Event], history: History, traces: Mapping[str, Sequence[NodeEvent]]
) -> dict[str, Callable[[], Verdict]]:
    """Return the checks that every run gets whatever its workload, as functions keyed by name.

    Args:
        history: The operations and faults in the journal ``events``.
        traces: The events that each node recorded, if any.
    """
    checks: dict[str, Callable[[], Verdict]] = {
        "answers": lambda: in_time(check_answers(history, events), history),
        "liveness": partial(check_liveness, events, traces),
    }
    if any(isinstance(event, Opened) and event.faults for event in events[:1]):
        checks["faults"] = partial(check_faults, events)
    return {name: partial(run_guarded, check) for name, check in checks.items()}
