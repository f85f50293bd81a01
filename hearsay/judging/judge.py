"""Run checkers, and say what their verdicts guarantee; a crash of one is inconclusive."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar

from hearsay.base.errors import BadInput
from hearsay.checker.anomalies import in_time
from hearsay.checker.answers import check_answers
from hearsay.checker.base import Budget, Checker
from hearsay.checker.by_workload.losses import WriteOrder, with_losses, with_unread_keys
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.causes import Cause
from hearsay.checker.consistency_models import implied_by, model_named
from hearsay.checker.functions import FunctionChecker
from hearsay.checker.initial_state import check_from_initial_state
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.liveness import check_liveness
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.transactions.options import KeyAssumptions
from hearsay.checker.vacuity import VacuityChecker, check_faults
from hearsay.checker.verdict import ForeignCall, Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.call import Enqueue
from hearsay.histories.cluster.event import Event, Opened
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.histories.quantities import counted_phrase, describe_duration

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


# --------------------------------------------------------------------------------------
# Add to a checker's verdict what the end of the history shows: lasting loss, and unread keys.

_ORDERS: Final[dict[Condition, WriteOrder]] = {
    Condition.SEQUENTIAL: "session",
    Condition.MONOTONIC_READS: "reads",
}
"""The conditions that do not order writes by real time."""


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
        case WeakerChecker(condition=condition):
            verdict = with_losses(verdict, history, order=_ORDERS.get(condition, "real time"))
        case TransactionChecker(models=models, assumed=assumed):
            implied = {each for model in models for each in implied_by(model_named(model))}
            in_real_time = "strong-snapshot-isolation" in implied
            order = _order_of_writes(implied, assumed or KeyAssumptions())
            verdict = with_losses(verdict, history, in_real_time=in_real_time, order=order)
        case _:
            pass
    return with_unread_keys(verdict, history)


def _with_final_order(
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
    """Count what never came out of a run's queues; a file does not say if they were drained."""
    if not isinstance(verdict, Invalid) or verdict.loss or not history.last_reads_from:
        return verdict
    if not any(type(op.call) is Enqueue for op in history.ops):
        return verdict
    total = TotalQueueChecker().check(history, Budget())
    return replace(verdict, loss=total.loss) if isinstance(total, Invalid) else verdict


# --------------------------------------------------------------------------------------
# Say in plain words what holds when a checker finds nothing.

GUARANTEES: Final = {
    "bank": "the balances add up",
    "causal": "the history is causally consistent",
    "causal-reverse": "reads see writes in real-time order",
    "counter": "the sums agree with the additions",
    "echo": "every echo is what was sent",
    "insert": "no key was inserted twice",
    "kafka": "no message was {lost}, doubled or reordered",
    "linearizable": "the history is linearizable",
    "log": "no entry was {lost}, doubled or reordered",
    "long-fork": "reads agree on the order of writes",
    "monotonic": "no number went back",
    "sequential": "reads see keys in the order of writing",
    "session-guarantees": "the four session guarantees hold on each key",
    "set": "no element was {lost} or invented",
    "set-full": "no element was {lost} or invented",
    "total-queue": "no element was {lost} or invented",
    "unique-ids": "no identifier was given out twice",
    "watch": "watches saw events in order, without gaps",
    # These only support the checker of a workload, which speaks for them.
    "final-reads": "",
    "own-writes": "",
    "replication": "",
    "vacuity": "",
}
"""The guarantee of each stock checker, by its name; ``with_guarantee`` fills in ``{lost}``."""

_CONDITIONS: Final = {
    Condition.SEQUENTIAL: "the history is sequentially consistent",
    Condition.REGULAR: "the registers are regular",
    Condition.SAFE: "the registers are safe",
    Condition.MONOTONIC_READS: "no process's reads went back in time",
}


def with_guarantee(verdict: Verdict, checker: Checker) -> Verdict:
    """Return ``verdict``; if it is valid, with what holds and how much was seen of it."""
    if not isinstance(verdict, Valid):
        return verdict
    # What nobody read may be lost.
    lost = "found lost" if verdict.observed.left_out_in_words else "lost"
    if not (guarantee := _guarantee(checker, lost)):
        return verdict
    what = verdict.observed.what
    noun = re.search(r"\w+s\b", what)  # The note has the whole phrase: "reads that saw a value".
    seen = counted_phrase(verdict.observed.used, noun[0] if noun else what)
    return replace(verdict, holds=f"{guarantee} ({seen} checked)")


def _guarantee(checker: Checker, lost: str) -> str:
    # Two classes are known by their fields, because importing them would load numpy.
    match checker:
        case _ if not _is_stock(checker):
            return f"{checker.name} found no violation"
        case _ if wrapped := getattr(checker, "checker", None):  # ``FromAnyBeginning``
            return _guarantee(wrapped, lost)
        case TransactionChecker(models=models):
            *others, last = map(model_named, models)
            if others:
                return f"{', '.join(others)} and {last} hold"
            return f"the history is {last}" if last.endswith("serializable") else f"{last} holds"
        case WeakerChecker(condition=Condition.BOUNDED_STALENESS, staleness_max_ns=bound):
            return f"no read was more than {describe_duration(bound)} stale"
        case WeakerChecker(condition=condition):
            return _CONDITIONS[condition]
        case _ if getattr(checker, "linearizable", False):  # ``SetFullChecker``
            return f"no element was {lost}, stale or invented"
        case TotalQueueChecker(exactly_once=True):
            return f"no element was {lost}, doubled or invented"
        case _ if checker.name in GUARANTEES:
            return GUARANTEES[checker.name].format(lost=lost)
        case _:
            return f"{checker.name} found no violation"


def _is_stock(checker: Checker) -> bool:
    """Return whether ``checker`` is Hearsay's own; a user's may have the same name or fields."""
    is_ours = type(checker).__module__.startswith("hearsay.checker.")
    return is_ours and not isinstance(checker, FunctionChecker)
