"""Tell phantoms from other anomalies, by analysing a history with scans in two ways.

Suppose that a scan of the keys 1 to 3 finds only the row 2.  *With absent rows*, it counts as a
read of 2, and as reads of nil from 1 and 3.  With the *found rows only*, it counts as a read of 2.
An anomaly that shows only in the first way is a phantom, which some models allow.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from itertools import islice

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.analysis.columns import analyze_columns, columns_of
from hearsay.checker.transactions.analysis.result import (
    TransactionResult,
    strongest_possible,
    with_findings_replaced,
)
from hearsay.checker.transactions.analysis.wrong_scans import missed_matches, wrong_rows
from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.consistency_models import (
    ALLOW_PHANTOMS,
    PHANTOM_NAMES,
    ruled_out_by,
)
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX
from hearsay.checker.transactions.describer import TxnDescriber, describe_scan
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.scans import ScannedKeys, item_reads
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_key


def analyze_with_scans(
    history: History,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None,
) -> TransactionResult:
    """Analyse a history of registers in which some transactions scan."""
    # First, a scan reads its whole range.  A model that allows phantoms demands only read committed
    # of the rows that the scan did not find.
    keys = ScannedKeys(history)
    models_for_absent_rows = dict.fromkeys(
        "read-committed" if model in ALLOW_PHANTOMS else model for model in models
    )
    columns = columns_of(history, workload, keys.reads)
    with_absent_rows = analyze_columns(columns, workload, models_for_absent_rows, budget, assumed)
    if (wrong_scan := _wrong_scan_result(history, with_absent_rows, models)) is not None:
        return wrong_scan

    if with_absent_rows.satisfies(models_for_absent_rows):
        models_to_recheck = [model for model in models if model in ALLOW_PHANTOMS]
    else:
        # The history is invalid either way.  We only want to know whether that is a phantom.
        models_to_recheck = list(models)
        budget = budget.for_evidence()
    # Even an anomaly that the models allow needs the right name, which may be a phantom's.
    needs_recheck = bool(models_to_recheck or with_absent_rows.ruled_out)
    if not needs_recheck:
        return _with_undecided_scan(with_absent_rows, keys)

    # Then, a scan reads only the rows that it found. What goes wrong even so is no phantom.
    columns = columns_of(history, workload, item_reads)
    found_rows_only = analyze_columns(columns, workload, models_to_recheck, budget, assumed)
    if not found_rows_only.satisfies(models):
        return found_rows_only
    return _with_undecided_scan(_with_phantoms(found_rows_only, with_absent_rows), keys)


def _wrong_scan_result(
    history: History, result: TransactionResult, models: Collection[str]
) -> TransactionResult | None:
    """Return ``result`` with the scans that are wrong by themselves, if they violate ``models``."""
    describer = TxnDescriber(result.inferred, is_list_append=False)
    for find in (wrong_rows, missed_matches):
        found = tuple(islice(find(history, describer), EXAMPLES_MAX))
        shown = with_findings_replaced(result, found, (finding.kind for finding in found))
        if not shown.satisfies(models):
            return shown
    return None


def _with_undecided_scan(result: TransactionResult, keys: ScannedKeys) -> TransactionResult:
    """Return ``result`` as an ambiguous one, if it is unclear what some scan had to return."""
    if keys.undecided is None:
        return result
    scan, key = keys.undecided
    reason = (
        f"the predicate of {describe_scan(scan)!r} cannot be decided: the history does not show"
        f" whether the scan had to return {describe_key(key)}"
    )
    return replace(result, ambiguity=result.ambiguity or reason)


def _with_phantoms(
    found_rows_only: TransactionResult, with_absent_rows: TransactionResult
) -> TransactionResult:
    """Combine the results, and rename the anomalies that need absent rows as phantoms."""
    phantom_names = {
        kind: PHANTOM_NAMES.get(kind, kind)
        for kind in with_absent_rows.kinds
        if kind not in found_rows_only.kinds
    }
    findings = tuple(
        _as_phantom(finding, phantom_names[finding.kind])
        for finding in with_absent_rows.findings
        if finding.kind in phantom_names
    )
    kinds = tuple(dict.fromkeys((*found_rows_only.kinds, *phantom_names.values())))

    answers = _combined_answers(found_rows_only.answers, with_absent_rows.answers)
    proven = _proven_violations(found_rows_only, with_absent_rows)
    ruled_out = tuple(model for model in ruled_out_by(kinds) if model in proven)
    return TransactionResult(
        inferred=with_absent_rows.inferred,
        findings=findings,
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=strongest_possible(ruled_out, answers),
        undecided=(*with_absent_rows.undecided, *found_rows_only.undecided),
        answers=answers,
        ambiguity=with_absent_rows.ambiguity or found_rows_only.ambiguity,
    )


def _combined_answers(
    found_rows_only: Mapping[str, Solution], with_absent_rows: Mapping[str, Solution]
) -> dict[str, Solution]:
    """Return all answers; where both have one, absent rows count unless phantoms are allowed."""
    allowing_phantoms = {
        model: answer for model, answer in found_rows_only.items() if model in ALLOW_PHANTOMS
    }
    return {**found_rows_only, **with_absent_rows, **allowing_phantoms}


def _proven_violations(
    found_rows_only: TransactionResult, with_absent_rows: TransactionResult
) -> set[str]:
    """Return the models that are certainly violated.

    The names of the anomalies may suggest more: if values were written twice, an anomaly may be an
    example for one choice of writes only.
    """
    by_absent_rows = set(with_absent_rows.ruled_out)
    # An absent row violates a model that allows phantoms only if it violates even read committed.
    if with_absent_rows.satisfies(["read-committed"]):
        by_absent_rows -= ALLOW_PHANTOMS
    return by_absent_rows.union(found_rows_only.ruled_out)


def _as_phantom(finding: Finding, kind: str) -> Finding:
    if kind == finding.kind:
        return finding
    remark = "; this is a phantom, because it rests on a row that a scan did not find"
    headline = finding.headline + remark if finding.headline else ""
    return replace(finding, kind=kind, description=finding.description + remark, headline=headline)
