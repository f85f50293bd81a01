"""Turn the result of analysing transactions into a verdict about the requested models."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.analysis.result import (
    TransactionResult,
)
from hearsay.checker.transactions.anomalies import (
    Finding,
    describe_violated_levels,
)
from hearsay.checker.transactions.consistency_models import (
    RULES_OUT,
    implied_by,
    weakest_of,
)
from hearsay.checker.transactions.polygraph.decide import (
    without_client_order,
)
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Observations, Verdict, conclude
from hearsay.histories.calls.call import EMPTY_VALUES
from hearsay.histories.columns.txn_columns import (
    FAILED,
    OK,
    READ,
    WRITE,
    TxnColumns,
)

_UNWRITTEN_READS: Final = "reads of unwritten values, since the history may be partial"


def verdict_of(result: TransactionResult, models: Sequence[str]) -> Verdict:
    """Decide from ``result`` whether the history is valid under ``models``.

    The consistency models must be given by their full names, not by aliases.
    """
    summary = _summary(result)
    broken = frozenset(result.ruled_out)
    if broken.isdisjoint(models):
        return _verdict_without_anomaly(result, models, summary)

    relevant = [finding for finding in result.findings if _is_forbidden(finding.kind, models)]
    evidence = _merge_by_evidence(relevant)
    # The weakest model that is broken is named first: it says most about the system.
    evidence.sort(key=lambda pair: _strength(pair[1]))
    return Invalid(
        tuple(first.anomaly(result.inferred, kinds, models, broken) for first, kinds in evidence),
        summary,
        undecided=_timeout_verdict(result, models),
    )


def _is_forbidden(anomaly_kind: str, models: Iterable[str]) -> bool:
    return any(not implied_by(model).isdisjoint(RULES_OUT[anomaly_kind]) for model in models)


def _merge_by_evidence(findings: Iterable[Finding]) -> list[tuple[Finding, tuple[str, ...]]]:
    """Return the first finding for each cycle or read, with all the anomalies that this shows."""
    groups: dict[object, list[Finding]] = {}
    for finding in findings:
        evidence = finding.edges or (finding.txns, finding.description)
        groups.setdefault(evidence, []).append(finding)
    return [(same[0], tuple(dict.fromkeys(f.kind for f in same))) for same in groups.values()]


def _strength(kinds: Iterable[str]) -> int:
    """Return a sort key: anomalies that break weaker consistency models get smaller keys."""
    return min(len(implied_by(model)) for kind in kinds for model in RULES_OUT[kind])


def _timeout_verdict(result: TransactionResult, models: Sequence[str]) -> Inconclusive | None:
    """Say which search for an anomaly that ``models`` forbid was given up, if any."""
    for name in result.undecided:
        if _is_forbidden(name, models):
            return Inconclusive(Cause.TIME_LIMIT, f"the search for {name} took too long")
    for model in (*models, *map(without_client_order, models)):
        answer = result.answers.get(model)
        if answer in (Solution.TIME_LIMIT, Solution.MEMORY_LIMIT):
            cause = Cause.TIME_LIMIT if answer is Solution.TIME_LIMIT else Cause.MEMORY_LIMIT
            reason = f"the search for an order that satisfies {model} was given up"
            return Inconclusive(cause, f"{reason}: {answer.value}")
    return None


def _verdict_without_anomaly(
    result: TransactionResult, models: Sequence[str], summary: str
) -> Verdict:
    columns = result.inferred.columns
    if given_up := _timeout_verdict(result, models):
        return given_up
    if result.ambiguity:
        return Inconclusive(Cause.INCOMPLETE_EVIDENCE, result.ambiguity)
    for model in models:
        if result.answers[model] is Solution.UNKNOWN:
            reason = f"reads reveal too little of the order of writes to decide about {model}"
            return Inconclusive(Cause.INCOMPLETE_EVIDENCE, reason)

    answered = int(np.count_nonzero(columns.outcome == OK))
    share = f"{answered:,} of {len(columns.index):,} transactions answered"
    note = f"{share}; but {summary}" if summary else share
    return conclude((), _count_observations(columns), note)


def _count_observations(columns: TxnColumns) -> Observations:
    """Count the informative reads.

    A read counts if it saw a value that some operation wrote, or if it found nothing in a key that
    some operation may have written. The initial state counts as written, and a delete does not.
    """
    is_write = columns.f == WRITE
    is_written_version = np.zeros(len(columns.values), dtype=np.bool_)
    is_written_version[columns.argument[is_write]] = True
    is_nothing = np.zeros(len(columns.values), dtype=np.bool_)
    if any(map(columns.values.count, EMPTY_VALUES)):  # Some versions stand for "nothing is there".
        nothing = [version for version, value in enumerate(columns.values) if value in EMPTY_VALUES]
        is_nothing[nothing] = True
        is_write &= ~np.isin(columns.argument, nothing)

    outcome_of_step = np.repeat(columns.outcome, np.diff(columns.offset))
    is_written_key = np.array([value is not None for value in columns.initial], dtype=np.bool_)
    is_written_key[columns.key[is_write & (outcome_of_step != FAILED)]] = True

    is_answered_read = (columns.f == READ) & (outcome_of_step == OK)
    saw_written_value = _saw_any(columns, is_written_version & ~is_nothing)
    counts = is_answered_read & (saw_written_value | is_written_key[columns.key])

    # A history that may lack some writes is valid with such reads, but the user must hear of them.
    saw_unwritten_value = is_answered_read & _saw_any(columns, ~is_written_version & ~is_nothing)
    unwritten_count = int(np.count_nonzero(saw_unwritten_value))
    return Observations(
        used=int(np.count_nonzero(counts)),
        what="reads that revealed state",
        noun="read",
        allowed=((_UNWRITTEN_READS, unwritten_count),) if unwritten_count else (),
    )


def _saw_any(columns: TxnColumns, is_wanted: NDArray[np.bool_]) -> NDArray[np.bool_]:
    """Return, for each step, whether it saw one of the versions that ``is_wanted`` marks."""
    wanted_before_step = np.concatenate([[0], np.cumsum(is_wanted[columns.seen])])
    return np.diff(wanted_before_step[columns.seen_offset]) > 0


def _summary(result: TransactionResult) -> str:
    if not result.ruled_out:
        return ""
    weakest = describe_violated_levels(weakest_of(result.ruled_out))
    is_example = any(finding.is_example for finding in result.findings)
    kinds = "" if is_example else f" ({', '.join(result.kinds)})"
    rest = f"; it may still satisfy {', '.join(result.strongest)}" if result.strongest else ""
    return f"the history violates {weakest}{kinds}{rest}"
