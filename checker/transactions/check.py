"""Check which consistency models a history of transactions satisfies, as Elle does.

The work is done by the modules of ``analysis``.  The core is ``single_pass``, which infers the
dependencies between transactions, and looks for anomalies in them.  Two kinds of history need
several passes.  If transactions scan, ``phantoms`` checks them with and without the rows that the
scans did not find.  If a value was written to a key twice, ``repeated_values`` tries out which of
the writes each read saw.  At the end, ``verdict`` turns the result into a verdict.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.analysis.columns import analyze_columns, columns_of
from hearsay.checker.transactions.analysis.phantoms import analyze_with_scans
from hearsay.checker.transactions.analysis.result import (
    TransactionResult,
)
from hearsay.checker.transactions.analysis.single_pass import infer_from_columns
from hearsay.checker.transactions.analysis.verdict import verdict_of
from hearsay.checker.transactions.consistency_models import (
    canonical_model_name,
)
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.options import (
    DEFAULT_MODELS,
    WORKLOADS,
)
from hearsay.checker.transactions.scans import has_scans
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.history import History


def check(
    history: History,
    *,
    workload: str = "append",
    models: Sequence[str] = DEFAULT_MODELS,
    budget: Budget | None = None,
    assumed: KeyAssumptions | None = None,
) -> Verdict:
    """Check whether the transactions of a history may have been executed under ``models``.

    Args:
        history: Transactions, or single reads, writes and appends.
        workload: A key of ``WORKLOADS``.
        models: Names of ``hearsay.checker.transactions.consistency_models``, or aliases.
        budget: Only its deadline is used; if a search times out, the verdict is Inconclusive.
        assumed: The consistency that each register by itself may be assumed to have: sequential or
            linearizable.

    Returns:
        ``Invalid`` with the anomalies that rule out one of the models. The verdict's note names the
        weakest models that the history breaks, and the strongest that it may still satisfy.
        ``Valid`` if no such anomaly was found; a note names anomalies that only stronger models
        forbid. ``Inconclusive`` if nothing was answered, or if values were written repeatedly and
        there are too many ways to match reads with writes.

    Raises:
        KeyError: No workload or model has that name.
        MalformedHistory: An operation is not a transaction of that workload.
    """
    requested = tuple(map(canonical_model_name, models))
    result = analyze_history(history, workload, requested, budget or Budget(), assumed)
    return verdict_of(result, requested)


def analyze_history(
    history: History,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None = None,
) -> TransactionResult:
    """Do as ``analyze_columns``, but tell phantoms from other anomalies if transactions scan.

    An anomaly is a phantom if it is gone once a scan counts as a read of only the rows it found.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    if WORKLOADS[workload].is_list_append or not has_scans(history):
        return analyze_columns(columns_of(history, workload), workload, models, budget, assumed)
    return analyze_with_scans(history, workload, models, budget, assumed)


def infer_dependencies(history: History, workload: str, assumed: KeyAssumptions | None) -> Inferred:
    """Return what the reads and writes of a history reveal, without looking for anomalies.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    return infer_from_columns(columns_of(history, workload), WORKLOADS[workload], assumed)
