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
Registers have none, so a history of registers needs a search for an order before it can pass.
"""

_NO_CYCLES: Final = frozenset(
    {"view-serializable", "monotonic-view", "monotonic-snapshot-read", "pram"}
)
"""Consistency models that cannot be proven merely by the absence of forbidden cycles."""

_ANY_ORDER: Final = frozenset(
    f"{strong}read-{what}committed"
    for strong in ("", "strong-session-", "strong-")
    for what in ("", "un")
)
"""The variants of read committed and read uncommitted, which need no search for an order.

If the check for dependency cycles finds no violation of such a model, the model holds.
"""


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
        self._budget = budget
        self._lists = lists
        self.known = dict.fromkeys(broken, Solution.NO_ORDER)

    @cached_property
    def _accesses(self) -> Accesses:
        return accesses_of(self._inferred, lists=self._lists)

    @cached_property
    def _are_writes_ordered(self) -> bool:
        return not self._accesses.placed.all() and are_chains(self._accesses)

    def answer(self, model: str) -> Solution:
        """Return whether the transactions can be ordered as ``model`` demands."""
        if self._lists and model in _OF_SESSIONS and self._inferred.unordered.any():
            # These models allow reads to disagree on a list's order, but our checks for them assume
            # that all reads agree.
            return Solution.OPEN
        if model in DEMANDS:
            return self._demanded(model)
        if model in self.known:
            return self.known[model]
        if model in _ANY_ORDER or self._cycles_tell_of(model):
            return Solution.ORDER
        stronger = [self._demanded(each) for each in DEMANDS if model in implied_by(each)]
        weaker = [self._demanded(each) for each in DEMANDS if each in implied_by(model)]
        for answer, answers in ((Solution.ORDER, stronger), (Solution.NO_ORDER, weaker)):
            if answer in answers:
                return answer
        given_up = (each for each in stronger if each in (Solution.TOO_LONG, Solution.TOO_LARGE))
        return next(given_up, Solution.OPEN)

    def _demanded(self, model: str) -> Solution:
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
            return solve(polygraph, self._budget)
        return knows_no_better(
            polygraph,
            self._graph,
            self._inferred,
            self._budget,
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
            unseen = self._accesses.key[~self._accesses.placed]
            return len(distinct(unseen)) == len(unseen)
        return demand.by == "serial" or PROCESS in demand.without

    def _cycles_tell_of(self, model: str) -> bool:
        """Return whether the absence of forbidden cycles proves that this history meets ``model``.

        Call this only for models that have no search for an order (no entry in ``DEMANDS``).
        """
        if model in UNTESTED | _NO_CYCLES or (model in _OF_SESSIONS and not self._lists):
            return False
        if self._lists and "update-atomic" not in implied_by(model):
            return True
        return self._are_writes_ordered
