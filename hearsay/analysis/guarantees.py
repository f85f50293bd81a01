"""Say in plain words what holds when a checker finds nothing."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.consistency_models import canonical_model_name
from hearsay.checker.function_checker import FunctionChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdict import Valid, Verdict
from hearsay.histories.formatting import describe_duration, format_count_phrase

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
    "programs": "",  # It counts runs as well as assertions, so it writes this text itself.
    # These only support the checker of a workload, which speaks for them.
    "final-reads": "",
    "own-writes": "",
    "replication": "",
    "vacuity": "",
}
"""The guarantee of each stock checker, by its name; ``with_guarantee`` fills in ``{lost}``."""

_CONDITION_GUARANTEES: Final = {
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
    lost = "found lost" if verdict.observed.left_out_text else "lost"
    if not (guarantee := _guarantee(checker, lost)):
        return verdict
    what = verdict.observed.what
    noun = re.search(r"\w+s\b", what)  # The note has the whole phrase: "reads that saw a value".
    seen = format_count_phrase(verdict.observed.used, noun[0] if noun else what)
    return replace(verdict, holds=f"{guarantee} ({seen} checked)")


def _guarantee(checker: Checker, lost: str) -> str:
    # Two classes are known by their fields, because importing them would load numpy.
    match checker:
        case _ if not _is_stock(checker):
            return f"{checker.name} found no violation"
        case _ if wrapped := getattr(checker, "checker", None):  # ``AnyInitialStateChecker``
            return _guarantee(wrapped, lost)
        case TransactionChecker(models=models):
            *others, last = map(canonical_model_name, models)
            if others:
                return f"{', '.join(others)} and {last} hold"
            return f"the history is {last}" if last.endswith("serializable") else f"{last} holds"
        case WeakerChecker(condition=Condition.BOUNDED_STALENESS, staleness_max_ns=bound):
            return f"no read was more than {describe_duration(bound)} stale"
        case WeakerChecker(condition=condition):
            return _CONDITION_GUARANTEES[condition]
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
