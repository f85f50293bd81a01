"""Define the transaction checker, for use by workloads and commands.

The implementation is in ``check`` and is imported only when a history is judged: it takes long to
load, and most histories hold no transactions.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from hearsay.checker.base import Budget
from hearsay.checker.consistency_models import model_named
from hearsay.checker.transactions.options import DEFAULT_MODELS, KeyAssumptions
from hearsay.checker.verdict import Verdict
from hearsay.histories.history import History

if TYPE_CHECKING:
    from hearsay.checker.transactions.check import TransactionJudgement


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

    def judgement(self, history: History, budget: Budget) -> TransactionJudgement:
        """Return the full analysis: dependencies, anomalies, and the models that they rule out."""
        from hearsay.checker.transactions.check import columns_of, judge  # noqa: PLC0415  Slow.

        columns = columns_of(history, self.workload)
        return judge(
            columns, self.workload, tuple(map(model_named, self.models)), budget, self.assumed
        )
