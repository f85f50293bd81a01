"""Decide, for each consistency model, whether the transactions can be ordered as it demands.

Where the order of writes is known, dependency cycles show what is wrong. Where it is unknown, a
model is satisfied if some order explains every read.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME, RW
from hearsay.checker.transactions.consistency_models import IMPLIES, UNTESTED, implied_by
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, distinct
from hearsay.checker.transactions.polygraph.cases import FORBIDDEN_ANOMALY, CaseSearch
from hearsay.checker.transactions.polygraph.problem import (
    Accesses,
    OrderKind,
    accesses_of,
    are_writes_ordered,
    polygraph_of,
)
from hearsay.checker.transactions.polygraph.solve import Solution, solve
from hearsay.checker.transactions.polygraph.visibility import (
    check_causal,
    check_read_atomic,
)


@dataclass(frozen=True, slots=True)
class OrderSpec:
    """The kind of order that a consistency model demands.

    Attributes:
        kind: What the order must provide.
        ignored_edges: The kinds of edges (``PROCESS``, ``REALTIME``) that the order may ignore.
        anomaly: The anomaly that is reported if there is no such order, a key of ``RULES_OUT``.
    """

    kind: OrderKind
    ignored_edges: tuple[int, ...]
    anomaly: str


_NO_REALTIME: Final = (REALTIME,)
_NO_CLIENT_ORDER: Final = (PROCESS, REALTIME)

ORDER_SPECS: Final[Mapping[str, OrderSpec]] = {
    "read-atomic": OrderSpec(OrderKind.ATOMIC, _NO_CLIENT_ORDER, "no-atomic-order"),
    "causal-cerone": OrderSpec(OrderKind.CAUSAL, _NO_CLIENT_ORDER, "no-causal-order"),
    "causal": OrderSpec(OrderKind.CAUSAL_PAST, _NO_REALTIME, "missed-past-process"),
    "strong-session-read-atomic": OrderSpec(
        OrderKind.ATOMIC, _NO_REALTIME, "no-atomic-order-process"
    ),
    "strong-session-causal-cerone": OrderSpec(
        OrderKind.CAUSAL, _NO_REALTIME, "no-causal-order-process"
    ),
    "snapshot-isolation": OrderSpec(OrderKind.SNAPSHOT, _NO_CLIENT_ORDER, "no-snapshot-order"),
    "strong-session-snapshot-isolation": OrderSpec(
        OrderKind.SNAPSHOT, _NO_REALTIME, "no-snapshot-order-process"
    ),
    "strong-snapshot-isolation": OrderSpec(OrderKind.SNAPSHOT, (), "no-snapshot-order-realtime"),
    "serializable": OrderSpec(OrderKind.SERIAL, _NO_CLIENT_ORDER, "no-serial-order"),
    "strong-session-serializable": OrderSpec(
        OrderKind.SERIAL, _NO_REALTIME, "no-serial-order-process"
    ),
    "strict-serializable": OrderSpec(OrderKind.SERIAL, (), "no-serial-order-realtime"),
}
"""Maps each consistency model, from weakest to strongest, to the kind of order it requires."""

_SESSION_MODELS: Final = implied_by("causal")
"""Causal consistency and the models it implies, such as the session guarantees.

A history can violate them without having a forbidden cycle. Lists have separate checks for that.
Those for registers are incomplete, so a history of registers needs a search before it can pass.
"""

EQUIVALENT_MODEL: Final[Mapping[str, str]] = {
    "repeatable-read": "serializable",
    "view-serializable": "serializable",
    "forward-consistent-view": "consistent-view",
    "parallel-snapshot-isolation": "consistent-view",
}
"""Models that demand the same order as another one.

They differ from it only in what they say about predicates, about times that no client sees, or
about the reads within one transaction.
"""

_NEVER_DECIDED_BY_CYCLES: Final = frozenset({"monotonic-view", "monotonic-snapshot-read", "pram"})
"""Consistency models that cannot be proven merely by the absence of forbidden cycles."""

_ALWAYS_DECIDED_BY_CYCLES: Final = implied_by("strong-read-committed")
"""The variants of read committed and read uncommitted, which need no search for an order.

If the check for dependency cycles finds no violation of such a model, the model holds.
"""

_DECIDED_BY_CYCLES_FOR_LISTS: Final = _SESSION_MODELS | {"monotonic-atomic-view", "prefix"}
"""Under these models, appends that nobody saw can follow the order that is known."""

_HAVE_ANOMALIES_WITHOUT_CYCLES: Final = _SESSION_MODELS | {"monotonic-atomic-view", "update-atomic"}
"""No class of cycles covers all that these models forbid."""

ANOMALIES: Final[Mapping[str, str]] = {
    **{model: spec.anomaly for model, spec in ORDER_SPECS.items()},
    **FORBIDDEN_ANOMALY,
}
"""The anomaly to report if a search finds no order, for each model that has a search."""


def without_client_order(model: str) -> str:
    """Return the level in ``ORDER_SPECS`` that is ``model`` without process and real-time order.

    If there is none, return ``model``.
    """
    if model not in ORDER_SPECS:
        return model
    for level, spec in ORDER_SPECS.items():
        if spec.kind == ORDER_SPECS[model].kind and spec.ignored_edges == _NO_CLIENT_ORDER:
            return level
    return model


class OrderSolver:
    """Decides whether the transactions can be ordered as a model demands, and caches the answers.

    It assumes that the caller has already looked for forbidden cycles, and passes the models that
    they rule out as ``broken``. So it answers ``ORDER`` at once for a model that cycles decide.

    Args:
        inferred: The history, with what was inferred from its reads and writes.
        graph: Its dependencies, with process and realtime edges.
        budget: Time and memory limits; exceeding them gives the answer TIME_LIMIT or MEMORY_LIMIT.
        is_list_append: True if reads return lists.
        broken: Consistency models that the history is already known to violate.

    Attributes:
        answers: The answers so far, by model.
        budget: The limits for the searches that are still to come.
    """

    def __init__(
        self,
        inferred: Inferred,
        graph: Graph,
        budget: Budget,
        *,
        is_list_append: bool,
        broken: Iterable[str] = (),
    ) -> None:
        self._inferred = inferred
        self._graph = graph
        self.budget = budget
        self._is_list_append = is_list_append
        self.answers = dict.fromkeys(broken, Solution.NO_ORDER)

    @cached_property
    def _accesses(self) -> Accesses:
        return accesses_of(self._inferred, is_list_append=self._is_list_append)

    @cached_property
    def _are_writes_ordered(self) -> bool:
        if not self._is_list_append:
            return are_writes_ordered(self._accesses)
        # Reads order the appends that they saw, so at most one of each key may be unseen.
        unseen = self._accesses.key[~self._accesses.has_position]
        return len(distinct(unseen)) == len(unseen)

    def give_up_open_models(self) -> None:
        """Answer ``TIME_LIMIT`` from now on for every model that has no answer yet."""
        self.answers = dict.fromkeys(IMPLIES, Solution.TIME_LIMIT) | self.answers

    def answer(self, model: str, *, tries_cases: bool = True) -> Solution:
        """Return whether the transactions can be ordered as ``model`` demands.

        If ``tries_cases`` is false, the answer is ``UNKNOWN`` where it would take a ``CaseSearch``.
        """
        if self._is_unsupported(model):
            return Solution.UNKNOWN
        # A search that needs too much memory may still be settled by implication.
        if model in self.answers and self.answers[model] is not Solution.MEMORY_LIMIT:
            return self.answers[model]

        equivalent = EQUIVALENT_MODEL.get(model, model)
        if equivalent in ORDER_SPECS:
            searched = self._answer_for_spec(equivalent)
            if searched is not Solution.MEMORY_LIMIT:
                return searched
            implied = self._implied_answer(equivalent, ORDER_SPECS)
            return Solution.MEMORY_LIMIT if implied is None else implied
        if equivalent in _ALWAYS_DECIDED_BY_CYCLES or self._cycles_decide_model(equivalent):
            return Solution.ORDER
        return self._indirect_answer(model, equivalent, tries_cases=tries_cases)

    def _indirect_answer(self, model: str, equivalent: str, *, tries_cases: bool) -> Solution:
        """Decide a model that has no ``OrderSpec``: by other models, or else by trying cases."""
        cheapest_first = list(ORDER_SPECS)
        if self._is_list_append:
            cheapest_first.insert(0, "serializable")  # The check for cycles has decided that.
        if (implied := self._implied_answer(model, cheapest_first)) is not None:
            return implied

        if tries_cases and equivalent in FORBIDDEN_ANOMALY:
            self.answers[model] = self.answers[equivalent] = self.case_search(equivalent).answer()
            return self.answers[model]
        if tries_cases and (implied := self._implied_answer(model, FORBIDDEN_ANOMALY)) is not None:
            return implied

        # If the search for a stronger model was given up, that is why we do not know.
        limits = (Solution.TIME_LIMIT, Solution.MEMORY_LIMIT)
        for other, answer in self.answers.items():
            if model in implied_by(other) and answer in limits:
                return answer
        return Solution.UNKNOWN

    def case_search(self, model: str) -> CaseSearch:
        """Return the search that decides ``model``, a key of ``FORBIDDEN_ANOMALY``."""
        return CaseSearch(
            self._inferred, self._accesses, model, self.budget, is_list_append=self._is_list_append
        )

    def _implied_answer(self, model: str, others: Iterable[str]) -> Solution | None:
        """Return the answer that follows from a stronger or weaker one of ``others``, if any."""
        for other in others:
            decide = self._answer_for_spec if other in ORDER_SPECS else self.answer
            if model in implied_by(other) and decide(other) is Solution.ORDER:
                return Solution.ORDER
            if other in implied_by(model) and decide(other) is Solution.NO_ORDER:
                return Solution.NO_ORDER
        return None

    def _is_unsupported(self, model: str) -> bool:
        """Return whether reads disagree on a list's order, and ``model`` allows that.

        Our checks for such models assume that all reads agree.
        """
        return (
            self._is_list_append
            and model in _SESSION_MODELS
            and bool(self._inferred.unordered.any())
        )

    def _answer_for_spec(self, model: str) -> Solution:
        """Decide a model of ``ORDER_SPECS``, unless an earlier answer implies the result."""
        if self._is_unsupported(model):
            return Solution.UNKNOWN
        if (known := self._known_answer(model)) is not None:
            return known
        answer = self.answers[model] = self._decide(ORDER_SPECS[model])
        return answer

    def _known_answer(self, model: str) -> Solution | None:
        """Return the answer that the earlier answers imply, if any."""
        for other, known in self.answers.items():
            if known is Solution.ORDER and model in implied_by(other):
                return known
            if known is Solution.NO_ORDER and other in implied_by(model):
                return known
        return None

    def _decide(self, spec: OrderSpec) -> Solution:
        if self._is_list_append and self._cycles_decide_spec(spec):
            return Solution.ORDER

        ignored_edges = spec.ignored_edges
        if not spec.kind.is_total:
            ignored_edges += (RW,)  # These models allow cycles with rw edges.
        polygraph = polygraph_of(
            self._inferred,
            self._graph,
            self._accesses,
            ignored_edges=ignored_edges,
            is_snapshot=spec.kind is OrderKind.SNAPSHOT,
        )
        if spec.kind.is_total:
            return solve(polygraph, self.budget)

        sessions = PROCESS not in spec.ignored_edges
        if spec.kind is OrderKind.ATOMIC:
            return check_read_atomic(polygraph, sessions=sessions)
        return check_causal(
            polygraph,
            self._graph,
            self._inferred,
            self.budget,
            sessions=sessions,
            # The reads of a list show one order of its writes anyway.
            converges=self._is_list_append or spec.kind is OrderKind.CAUSAL,
            is_list_append=self._is_list_append,
        )

    def _cycles_decide_spec(self, spec: OrderSpec) -> bool:
        """Return whether the check for cycles decides ``spec``, with no search for an order.

        Call this only if the transactions append to lists. The result is true for serializability.
        For snapshot isolation, it is true if each key has at most one append that nobody saw. For
        other models, it is true if they ignore the order in which each process ran its
        transactions.
        """
        if spec.kind is OrderKind.SNAPSHOT:
            return self._are_writes_ordered
        return spec.kind is OrderKind.SERIAL or PROCESS in spec.ignored_edges

    def _cycles_decide_model(self, model: str) -> bool:
        """Return whether the absence of forbidden cycles proves that this history meets ``model``.

        Call this only for models that have no entry in ``ORDER_SPECS``.
        """
        if model in UNTESTED | _NEVER_DECIDED_BY_CYCLES:
            return False
        if self._is_list_append and model in _DECIDED_BY_CYCLES_FOR_LISTS:
            return True
        if model in _HAVE_ANOMALIES_WITHOUT_CYCLES:
            return False
        return self._are_writes_ordered
