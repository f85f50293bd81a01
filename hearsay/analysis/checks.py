"""Run checkers; the verdict of one that crashes is inconclusive."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TypeVar

from hearsay.analysis.final_reads import with_final_order, with_final_reads
from hearsay.analysis.guarantees import with_guarantee
from hearsay.base.errors import BadInput
from hearsay.base.installation import installation_problem
from hearsay.checker.anomaly_times import with_anomaly_times
from hearsay.checker.answers import check_answers
from hearsay.checker.base import Budget, Checker
from hearsay.checker.causes import Cause
from hearsay.checker.errors import UnknownCall
from hearsay.checker.fault_outcomes import check_faults
from hearsay.checker.function_checker import FunctionChecker
from hearsay.checker.initial_state import check_from_initial_state
from hearsay.checker.liveness import check_liveness
from hearsay.checker.verdict import Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Event, JournalHeader
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History

VerdictT = TypeVar("VerdictT", bound=Verdict | None)


def run_checker(checker: Checker, history: History, budget: Budget) -> Verdict:
    """Return the verdict of ``checker``; if it crashes, the verdict is inconclusive.

    Raises:
        BadInput: The history has calls that the checker's model does not know.
    """

    def check() -> Verdict:
        verdict = check_from_initial_state(checker, history, budget)
        verdict = with_final_reads(verdict, checker, history)
        verdict = with_final_order(verdict, checker, history, budget)
        return with_anomaly_times(with_guarantee(verdict, checker), history)

    try:
        return run_guarded(check)
    except UnknownCall as error:
        raise BadInput(str(error)) from error


def run_checks(
    checkers: Mapping[str, Checker], history: History, budget: Budget
) -> dict[str, Verdict]:
    """Return the verdict of each checker, by name, as ``run_checker`` does.

    A user's functions go first. If one finds a violation, a search can only add evidence, so it
    gets no more time than the search for evidence has.

    Raises:
        BadInput: As for ``run_checker``.
    """
    user_verdicts = {
        name: run_checker(checker, history, budget)
        for name, checker in checkers.items()
        if isinstance(checker, FunctionChecker)
    }
    if any(isinstance(verdict, Invalid) for verdict in user_verdicts.values()):
        budget = replace(budget, deadline=budget.for_evidence().deadline)
    return {
        name: user_verdicts[name]
        if name in user_verdicts
        else run_checker(checker, history, budget)
        for name, checker in checkers.items()
    }


def run_guarded(check: Callable[[], VerdictT]) -> VerdictT | Inconclusive:
    """Return the verdict of ``check``; if it crashes, the verdict is inconclusive.

    Raises:
        UnknownCall: The history has calls that the checker's model does not know.
    """
    try:
        return check()
    except (UnknownCall, BadInput):
        raise
    except Exception as error:  # noqa: BLE001  A checker that crashes has proven nothing.
        problem = installation_problem(error) or f"{type(error).__name__}: {error}"
        return Inconclusive(Cause.CHECKER_CRASHED, problem)


def journal_checks(
    events: Sequence[Event], history: History, traces: Mapping[str, Sequence[NodeEvent]]
) -> dict[str, Callable[[], Verdict]]:
    """Return the checks that every run gets whatever its workload, as functions keyed by name.

    Args:
        history: The operations and faults in the journal ``events``.
        traces: The events that each node recorded, if any.
    """
    checks: dict[str, Callable[[], Verdict]] = {
        "answers": lambda: with_anomaly_times(check_answers(history, events), history),
        "liveness": partial(check_liveness, events, traces),
    }
    if any(isinstance(event, JournalHeader) and event.faults for event in events[:1]):
        checks["faults"] = partial(check_faults, events)
    return {name: partial(run_guarded, check) for name, check in checks.items()}
