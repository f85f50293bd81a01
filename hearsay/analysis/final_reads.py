"""Add to a checker's verdict what the end of the history shows: lasting loss, and unread keys."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hearsay.checker.base import Budget, Checker
from hearsay.checker.by_workload.losses import WriteOrder, with_losses, with_unread_keys
from hearsay.checker.by_workload.missed_writes import with_proof
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.consistency_models import canonical_model_name, implied_by
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.preparation import is_stock
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.transactions.options import KeyAssumptions
from hearsay.checker.transactions.scans import with_final_scans_as_reads
from hearsay.checker.vacuity import VacuityChecker
from hearsay.checker.verdict import Invalid, Valid, Verdict, by_importance
from hearsay.histories.call import Enqueue
from hearsay.histories.history import History

_WRITE_ORDERS: Final[dict[Condition, WriteOrder]] = {
    Condition.SEQUENTIAL: "session",
    Condition.MONOTONIC_READS: "reads",
}
"""The conditions that do not order writes by real time."""


def with_final_reads(verdict: Verdict, checker: Checker, history: History) -> Verdict:
    """Return ``verdict`` with the count of lost changes, and of keys without a final read.

    The checkers of workloads count losses themselves. The general ones search for an order: they
    call a loss something else, or accept it if their order need not respect real time.
    """
    match checker:
        case VacuityChecker():
            return verdict
        case LinearizabilityChecker(model=model):
            verdict = with_losses(
                verdict, history, in_real_time=True, may_add_proof=is_stock(model)
            )
            verdict = _with_lost_enqueues(verdict, history)
        case WeakerChecker(condition=condition) if condition in _WRITE_ORDERS:
            verdict = with_losses(verdict, history, order=_WRITE_ORDERS[condition])
        case WeakerChecker():
            # A write of unknown outcome never ends, so these conditions let it come and go.
            verdict = with_losses(verdict, history, order="real time", allows_dirty_reads=True)
        case TransactionChecker(models=models, assumed=assumed):
            implied = {each for model in models for each in implied_by(canonical_model_name(model))}
            history = with_final_scans_as_reads(history)
            verdict = with_losses(
                verdict,
                history,
                in_real_time="strong-snapshot-isolation" in implied,
                order=_order_of_writes(implied, assumed or KeyAssumptions()),
                allows_dirty_reads="read-committed" not in implied,
            )
        case _:
            pass
    return with_unread_keys(verdict, history)


def with_final_order(
    verdict: Verdict, checker: Checker, history: History, budget: Budget
) -> Verdict:
    """Check valid transactions again, with the order of writes that the final reads show.

    That order presumes that no write was lost.  It comes last, or a loss would be called a cycle.
    """
    if not isinstance(verdict, Valid) or not isinstance(checker, TransactionChecker):
        return verdict
    if (stricter := checker.with_final_order(history)) is None:
        return verdict
    ordered = stricter.check(history, budget)
    return verdict if isinstance(ordered, Valid) else ordered


def _order_of_writes(models: set[str], assumed: KeyAssumptions) -> WriteOrder:
    if "strong-read-uncommitted" in models or assumed.linearizable_keys:
        return "real time"
    if "strong-session-read-uncommitted" in models or assumed.sequential_keys:
        return "session"
    return "reads"


def _with_lost_enqueues(verdict: Verdict, history: History) -> Verdict:
    """Show what never came out of a run's queues; a file does not say if they were drained."""
    if not isinstance(verdict, Invalid) or verdict.loss or not history.last_reads_from:
        return verdict
    if not any(type(op.call) is Enqueue for op in history.ops):
        return verdict
    total = TotalQueueChecker().check(history, Budget())
    if not (isinstance(total, Invalid) and total.loss):
        return verdict
    first, proof = (min(it.anomalies, key=by_importance) for it in (verdict, total))
    return replace(with_proof(verdict, proof, first), loss=total.loss)
