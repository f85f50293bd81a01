"""Define the transaction checker, for use by workloads and commands.

The implementation is in ``check`` and is imported only when a history is checked: it takes long to
load, and most histories hold no transactions.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from hearsay.checker.base import Budget
from hearsay.checker.consistency_models import canonical_model_name, implied_by
from hearsay.checker.transactions.options import DEFAULT_MODELS, WORKLOADS, KeyAssumptions
from hearsay.checker.transactions.scans import with_final_scans_as_reads
from hearsay.checker.verdict import Verdict
from hearsay.histories.final_reads import final_reads_by_key
from hearsay.histories.history import History

if TYPE_CHECKING:
    from hearsay.checker.transactions.check import TransactionResult


@dataclass(frozen=True, slots=True)
class TransactionChecker:
    """Checks a run's history of transactions against the given consistency models."""

    workload: str = "append"
    models: tuple[str, ...] = DEFAULT_MODELS
    assumed: KeyAssumptions | None = None
    name: str = "transactions"
    knows_initial_state: ClassVar = True

    def check(self, history: History, budget: Budget) -> Verdict:
        from hearsay.checker.transactions.check import check  # noqa: PLC0415  Slow to import.

        return check(
            history,
            workload=self.workload,
            models=self.models,
            budget=budget,
            assumed=self.assumed,
        )

    def with_final_order(self, history: History) -> TransactionChecker | None:
        """Return a checker for which final reads order the writes; ``None`` if that adds nothing.

        A read of a list shows the order anyway, and so does any read that must not be stale.  A
        model that allows G0, such as causal consistency, has no order of writes that all share.
        """
        implied = {model: implied_by(canonical_model_name(model)) for model in self.models}
        models = tuple(
            model
            for model, weaker in implied.items()
            if "read-uncommitted" in weaker and "strong-snapshot-isolation" not in weaker
        )
        if WORKLOADS[self.workload].is_list_append or not models:
            return None
        finals = final_reads_by_key(with_final_scans_as_reads(history))
        assumed = replace(
            self.assumed or KeyAssumptions(),
            final_reads=finals,
            committed_reads=any("read-committed" in weaker for weaker in implied.values()),
        )
        return replace(self, models=models, assumed=assumed) if finals else None

    def analyze(self, history: History, budget: Budget) -> TransactionResult:
        """Return the full analysis: dependencies, anomalies, and the models that they rule out.

        Raises:
            MalformedHistory: An operation is not a transaction of the workload.
        """
        from hearsay.checker.transactions.check import analyze_history  # noqa: PLC0415  Slow.

        return analyze_history(
            history,
            self.workload,
            tuple(map(canonical_model_name, self.models)),
            budget,
            self.assumed,
        )
