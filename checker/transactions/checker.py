"""Define the transaction checker and its options, for use by workloads and commands.

The implementation is in ``check`` and is imported only when a history is judged: it takes long to
load, and most histories hold no transactions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import TYPE_CHECKING, ClassVar, Final

from hearsay.checker.base import Budget
from hearsay.checker.consistency_models import model_named
from hearsay.checker.verdict import Verdict
from hearsay.histories.history import History

if TYPE_CHECKING:
    from hearsay.checker.transactions.check import Judgement


@dataclass(frozen=True, slots=True)
class HistoryKind:
    """A kind of transactional history.

    Attributes:
        lists: True if reads return lists, and each write appends one element.
        closed: True if every write is in the history. If not, a value that nobody wrote is not an
            anomaly, since it may come from elsewhere.
    """

    lists: bool
    closed: bool


WORKLOADS: Final[Mapping[str, HistoryKind]] = MappingProxyType(
    {
        "append": HistoryKind(lists=True, closed=True),
        "list-append": HistoryKind(lists=True, closed=True),
        "wr": HistoryKind(lists=False, closed=True),
        "rw-register": HistoryKind(lists=False, closed=False),
    }
)
"""The kind of history for each workload name.

A read of a value that nobody wrote is an anomaly, except in "rw-register", where Elle accepts it.
"""

DEFAULT_MODELS: Final = ("strict-serializable",)


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyAssumptions:
    """Assumptions about each key by itself.

    ``sequential_keys``: all processes see the key's values in the same order.
    ``linearizable_keys``: that order also agrees with real time.
    """

    sequential_keys: bool = False
    linearizable_keys: bool = False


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

    def judgement(self, history: History, budget: Budget) -> Judgement:
        """Return the full analysis: dependencies, anomalies, and the models that they rule out."""
        from hearsay.checker.transactions.check import columns_of, judge  # noqa: PLC0415  Slow.

        columns = columns_of(history, self.workload)
        return judge(
            columns, self.workload, tuple(map(model_named, self.models)), budget, self.assumed
        )
