"""Add to a checker's verdict what the end of the history shows: lasting loss, and unread keys."""

from __future__ import annotations

from dataclasses import replace

from hearsay.checker.base import Budget, Checker
from hearsay.checker.by_workload.losses import with_losses, with_unread_keys
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.consistency_models import implied_by, model_named
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import WeakerChecker
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.vacuity import VacuityChecker
from hearsay.checker.verdict import Invalid, Verdict
from hearsay.histories.call import Enqueue
from hearsay.histories.history import History


def with_ending(verdict: Verdict, checker: Checker, history: History) -> Verdict:
    """Return ``verdict`` with the count of lost changes, and of keys without a final read.

    The checkers of workloads count losses themselves. The general ones search for an order: they
    call a loss something else, or accept it if their order need not respect real time.
    """
    match checker:
        case VacuityChecker():
            return verdict
        case LinearizabilityChecker():
            verdict = _with_lost_enqueues(with_losses(verdict, history, in_real_time=True), history)
        case WeakerChecker():
            verdict = with_losses(verdict, history)
        case TransactionChecker(models=models):
            implied = (implied_by(model_named(model)) for model in models)
            in_real_time = any("strong-snapshot-isolation" in each for each in implied)
            verdict = with_losses(verdict, history, in_real_time=in_real_time)
        case _:
            pass
    return with_unread_keys(verdict, history)


def _with_lost_enqueues(verdict: Verdict, history: History) -> Verdict:
    """Count what never came out of a run's queues; a file does not say if they were drained."""
    if not isinstance(verdict, Invalid) or verdict.loss or not history.last_reads_from:
        return verdict
    if not any(type(op.call) is Enqueue for op in history.ops):
        return verdict
    total = TotalQueueChecker().check(history, Budget())
    return replace(verdict, loss=total.loss) if isinstance(total, Invalid) else verdict
