"""Convert a history of transactions to arrays, and analyse them in one pass or in several."""

from __future__ import annotations

from collections.abc import Collection

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.analysis.repeated_values import AmbiguousAnalysis
from hearsay.checker.transactions.analysis.result import (
    TransactionResult,
)
from hearsay.checker.transactions.analysis.single_pass import analyze_once, infer_from_columns
from hearsay.checker.transactions.options import (
    WORKLOADS,
)
from hearsay.checker.transactions.scans import ScannedKeys, has_scans
from hearsay.histories.columns.txn_columns import (
    ScanReads,
    TxnColumns,
    to_txn_columns,
)
from hearsay.histories.history import History


def columns_of(history: History, workload: str, scans: ScanReads | None = None) -> TxnColumns:
    """Return the transactions of a history as arrays, with its initial state.

    ``scans`` says which keys a scan reads; by default it reads all in its range.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    is_list_append = WORKLOADS[workload].is_list_append
    if scans is None and not is_list_append and has_scans(history):
        scans = ScannedKeys(history).reads
    return to_txn_columns(
        history.ops,
        is_list_append=is_list_append,
        initial=history.initial.contents,
        reads_of_scan=scans,
    )


def analyze_columns(
    columns: TxnColumns,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None = None,
) -> TransactionResult:
    """Find every anomaly of a history, and decide which of the consistency ``models`` it meets.

    If a read may have seen one of several writes, it is enough that one choice of writes
    explains the history.

    Cost: O(n log n), plus searches if there are cycles, or if no order is obvious.
    """
    history_kind = WORKLOADS[workload]
    inferred = infer_from_columns(columns, history_kind, assumed)
    if not inferred.writes.repeated.any():
        return analyze_once(inferred, history_kind, models, budget, assumed)
    return AmbiguousAnalysis(inferred, history_kind, models, budget, assumed).result()
