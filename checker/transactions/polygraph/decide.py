"""Decide, for each consistency model, whether the transactions can be ordered as it demands.

Where the order of writes is known, dependency cycles show what is wrong. Where it is unknown, a
model is satisfied if some order explains every read.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from hearsay.checker.base import Budget
from hearsay.checker.consistency_models import UNTESTED, implied_by
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, distinct
from hearsay.checker.transactions.kernels import PROCESS, REALTIME, RW
from hearsay.checker.transactions.polygraph.cases import FORBIDS, CaseSearch
from hearsay.checker.transactions.polygraph.problem import (
    Accesses,
    accesses_of,
    are_chains,
    polygraph_of,
)
from hearsay.checker.transactions.polygraph.solve import Solution, solve
from hearsay.checker.transactions.polygraph.visibility import knows_no_better


@dataclass(frozen=True, slots=True)
class Demand:
    """The kind of order that a consistency model demands.

    Attributes:
        by: The kind of order, one of five. "serial": transactions run one after another.
            "snapshot": each reads at one moment and writes at another. "atomic": each sees all
            writes of the transactions that it read from. "causal": each sees all writes in its
            causal past, and all agree on one order of writes. "past": each sees its causal past,
            but processes may order concurrent writes differently.
        without: The kinds of edges (``PROCESS``, ``REALTIME``) that the order may ignore.
        anomaly: The anomaly that is reported if there is no such order, a key of ``RULES_OUT``.
    """

    by: str
    without: tuple[int, ...]
    anomaly: str


_SESSIONS: Final = (REALTIME,)
_FREE: Final = (PROCESS, REALTIME)

DEMANDS: Final[Mapping[str, Demand]] = {
    "read-atomic": Demand("atomic", _FREE, "no-atomic-order"),
    "causal-cerone": Demand("causal", _FREE, "no-causal-order"),
    "causal": Demand("past", _SESSIONS, "missed-past-process"),
    "strong-session-read-atomic": Demand("atomic", _SESSIONS, "no-atomic-order-process"),
    "strong-session-causal-cerone": Demand("causal", _SESSIONS, "no-causal-order-process"),
    "snapshot-isolation": Demand("snapshot", _FREE, "no-snapshot-order"),
    "strong-session-snapshot-isolation": Demand("snapshot", _SESSIONS, "no-snapshot-order-process"),
    "strong-snapshot-isolation": Demand("snapshot", (), "no-snapshot-order-realtime"),
    "serializable": Demand("serial", _FREE, "no-serial-order"),
    "strong-session-serializable": Demand("serial", _SESSIONS, "no-serial-order-process"),
    "strict-serializable": Demand("serial", (), "no-serial-order-realtime"),
}
"""Maps each consistency model, from weakest to strongest, to the kind of order it requires."""

_OF_SESSIONS: Final = implied_by("causal")
"""Causal consistency and the models it implies, such as the session guarantees.

A history can violate them without having a forbidden cycle. Lists have separate checks for that.
Those for registers are incomplete, so a history of registers needs a search before it can pass.
"""

SAME_AS: Final[Mapping[str, str]] = {
    "repeatable-read": "serializable",
    "view-serializable": "serializable",
    "forward-consistent-view": "consistent-view",
    "parallel-snapshot-isolation": "consistent-view",
}
"""Models that demand the same order as another one.

They differ from it only in what they say about predicates, about times that no client sees, or
about the reads within one transaction.
"""

_NO_CYCLES: Final = frozenset({"monotonic-view", "monotonic-snapshot-read", "pram"})
"""Consistency models that cannot be proven merely by the absence of forbidden cycles."""

_ANY_ORDER: Final = frozenset(
    f"{strong}read-{what}committed"
    for strong in ("", "strong-session-", "strong-")
    for what in ("", "un")
)
"""The variants of read committed and read uncommitted, which need no search for an order.

If the check for dependency cycles finds no violation of such a model, the model holds.
"""

ANOMALIES: Final[Mapping[str, str]] = {
    **{model: demand.anomaly for model, demand in DEMANDS.items()},
    **FORBIDS,
}
"""The anomaly to report if a search finds no order, for each model that has a search."""


class Orders:
    """Decides whether the transactions can be ordered as a model demands, and caches the answers.

    Args:
        inferred: The history, with what was inferred from its reads and writes.
        graph: Its dependencies, with process and realtime edges.
        budget: Time and memory limits; exceeding them gives the answer TOO_LONG or TOO_LARGE.
        lists: True if reads return lists.
        broken: Consistency models that the history is already known to violate.

    Attributes:
        known: The answers so far, by model.
        budget: The limits for the searches that are still to come.
    """

    def __init__(
        self,
        inferred: Inferred,
        graph: Graph,
        budget: Budget,
        *,
        lists: bool,
        broken: Iterable[str] = (),
    ) -> None:
        self._inferred = inferred
        self._graph = graph
        self.budget = budget
        self._lists = lists
        self.known = dict.fromkeys(broken, Solution.NO_ORDER)

    @cached_property
    def _accesses(self) -> Accesses:
        return accesses_of(self._inferred, lists=self._lists)

    @cached_property
    def _are_writes_ordered(self) -> bool:
        if not self._lists:
            return are_chains(self._accesses)
        unseen = self._accesses.key[~self._accesses.placed]
        return len(distinct(unseen)) == len(unseen)

    def answer(self, model: str, *, tries_cases: bool = True) -> Solution:
        """Return whether the transactions can be ordered as ``model`` demands.

        If ``tries_cases`` is false, the answer is ``OPEN`` where it would take a ``CaseSearch``.
        """
        if self._is_beyond_checks(model):
            return Solution.OPEN
        # A search that needs too much memory may still be settled by implication.
        if model in self.known and self.known[model] is not Solution.TOO_LARGE:
            return self.known[model]
        same = SAME_AS.get(model, model)
        if same in DEMANDS:
            own = self._demanded(same)
            return own if own is not Solution.TOO_LARGE else self._implied(same, DEMANDS) or own
        if same in _ANY_ORDER or self._cycles_tell_of(same):
            return Solution.ORDER
        free = ["serializable"] if self._lists else []  # The check for cycles has decided it.
        if (implied := self._implied(model, [*free, *DEMANDS])) is not None:
            return implied
        if tries_cases and same in FORBIDS:
            self.known[model] = self.known[same] = self.cases(same).answer()
            return self.known[model]
        if tries_cases and (implied := self._implied(model, FORBIDS)) is not None:
            return implied
        stronger = (answer for each, answer in self.known.items() if model in implied_by(each))
        given_up = (each for each in stronger if each in (Solution.TOO_LONG, Solution.TOO_LARGE))
        return next(given_up, Solution.OPEN)

    def cases(self, model: str) -> CaseSearch:
        """Return the search that decides ``model``, a key of ``FORBIDS``."""
        return CaseSearch(self._inferred, self._accesses, model, self.budget, lists=self._lists)

    def _implied(self, model: str, others: Iterable[str]) -> Solution | None:
        """Return the answer that follows from a stronger or weaker one of ``others``, if any."""
        for other in others:
            decide = self._demanded if other in DEMANDS else self.answer
            if model in implied_by(other) and decide(other) is Solution.ORDER:
                return Solution.ORDER
            if other in implied_by(model) and decide(other) is Solution.NO_ORDER:
                return Solution.NO_ORDER
        return None

    def _is_beyond_checks(self, model: str) -> bool:
        """Return whether reads disagree on a list's order, and ``model`` allows that.

        Our checks for such models assume that all reads agree.
        """
        return self._lists and model in _OF_SESSIONS and bool(self._inferred.unordered.any())

    def _demanded(self, model: str) -> Solution:
        if self._is_beyond_checks(model):
            return Solution.OPEN
        for other, known in self.known.items():
            if known is Solution.ORDER and model in implied_by(other):
                return known
            if known is Solution.NO_ORDER and other in implied_by(model):
                return known
        answer = self.known[model] = self._decide(DEMANDS[model])
        return answer

    def _decide(self, demand: Demand) -> Solution:
        if self._lists and self._cycles_tell(demand):
            return Solution.ORDER
        is_visible = demand.by not in ("serial", "snapshot")
        polygraph = polygraph_of(
            self._inferred,
            self._graph,
            self._accesses,
            without=(*demand.without, RW) if is_visible else demand.without,
            is_snapshot=demand.by == "snapshot",
        )
        if not is_visible:
            return solve(polygraph, self.budget)
        return knows_no_better(
            polygraph,
            self._graph,
            self._inferred,
            self.budget,
            causal=demand.by != "atomic",
            sessions=PROCESS not in demand.without,
            converges=self._lists or demand.by != "past",
            lists=self._lists,
        )

    def _cycles_tell(self, demand: Demand) -> bool:
        """Return whether the check for cycles decides ``demand``, with no search for an order.

        Call this only if the transactions append to lists. The result is true for serializability.
        For snapshot isolation, it is true if each key has at most one append that nobody saw. For
        other models, it is true if they ignore the order in which each process ran its
        transactions.
        """
        if demand.by == "snapshot":
            return self._are_writes_ordered
        return demand.by == "serial" or PROCESS in demand.without

    def _cycles_tell_of(self, model: str) -> bool:
        """Return whether the absence of forbidden cycles proves that this history meets ``model``.

        Call this only for models that have no entry in ``DEMANDS``.
        """
        if model in UNTESTED | _NO_CYCLES:
            return False
        if self._lists and model in _OF_SESSIONS | {"monotonic-atomic-view", "prefix"}:
            return True  # For these, appends that nobody saw can follow the order that is known.
        # No class of cycles covers all that these models forbid.
        is_missed = model in _OF_SESSIONS | {"monotonic-atomic-view", "update-atomic"}
        return not is_missed and self._are_writes_ordered
