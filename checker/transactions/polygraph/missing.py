"""Report that no order of transactions satisfies a model, with a small subset as evidence."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache
from typing import Final

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.inference.base import Inferred, steps_of
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.polygraph.decide import DEMANDS, Orders
from hearsay.checker.transactions.polygraph.explain import Reasons
from hearsay.checker.transactions.polygraph.part import part_of
from hearsay.checker.transactions.polygraph.refuter import TXNS_MAX, TransactionRefuter
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.words import Words
from hearsay.histories.txn_columns import TxnColumns

_QUESTIONS: Final = 100
"""An estimate of how many subsets will be checked, used to decide whether to start numba."""

_FOLLOWED_MAX: Final = 6
"""The most transactions in a proof that is still easy to follow; above it, ``fewest`` retries."""
_PRIME: Final = 1009
_FACTORS: Final = (541, 547, 557, 563)
"""Each factor gives one shuffle of the transactions: sorted by ``row * factor % _PRIME``."""

Infer = Callable[[TxnColumns], Inferred]

_EXPLAINS: Final = {
    "atomic": "no order of writes explains what each transaction read from others",
    "causal": "no order of writes explains what each transaction saw, directly or indirectly",
    "past": "a transaction read a value that it knew to be overwritten",
    "snapshot": "no order of snapshots and commits explains all reads",
    "serial": "no order of transactions explains all reads",
}
_KEEPING: Final = {
    "process": ", given the order within each process",
    "realtime": ", given the real-time order",
}


def no_order(
    model: str, inferred: Inferred, words: Words, infer: Infer, budget: Budget, *, lists: bool
) -> Finding:
    """Describe why a history lacks the order that ``model`` demands.

    Args:
        model: A key of ``DEMANDS``.
        inferred: The history.
        words: Describes its transactions.
        infer: The function that inferred its dependencies.
        budget: Its deadline ends the search for fewer transactions.
        lists: True if reads return lists.
    """

    def part(rows: tuple[int, ...]) -> Inferred:
        some = np.array(rows, dtype=np.int64)
        return infer(part_of(inferred.columns, inferred.writes, some, lists=lists))

    @cache
    def fails(rows: tuple[int, ...]) -> bool:
        if budget.deadline() or not rows:
            return False
        some = part(rows)
        orders = Orders(some, with_client_orders(some), budget, lists=lists)
        return orders.answer(model) is Solution.NO_ORDER

    demand = DEMANDS[model]
    engine(_QUESTIONS * steps_of(inferred.columns))
    txns = len(inferred.columns.index)
    rows: tuple[int, ...] = ()
    if not lists and txns <= TXNS_MAX:
        refuter = TransactionRefuter(inferred, demand)
        rows = fewest(refuter.narrowed(), txns, refuter.refutes)
    rows = rows or _smallest(range(txns), fails)
    few = part(rows)
    few_words = Words(few, lists=lists)
    reasons = Reasons(few, few_words, demand.by, demand.without, lists=lists)
    lines = reasons.lines()
    sentence = f"{_EXPLAINS[demand.by]}{_KEEPING.get(demand.anomaly.rpartition('-')[2], '')}"
    headline = ""
    if demand.by == "past" and reasons.stale is not None:
        reader, key, seen, later = reasons.stale
        what = f"read {few_words.key(key)} -> {few_words.value(seen) if seen >= 0 else 'nil'}"
        what += f", although it depends on the later write of {few_words.value(later)}"
        sentence, headline = f"T{reader + 1} {what}", f"{words.processes(rows[reader])} {what}"
    return Finding(
        kind=demand.anomaly,
        txns=rows,
        sentence=sentence,
        headline=headline,
        details=(*words.named(rows, reasons.keys or None), *lines),
        alternatives=tuple(
            tuple(replace(step, src=rows[step.src], dst=rows[step.dst]) for step in cycle)
            for cycle in reasons.alternatives
        ),
    )


def fewest(near: range, txns: int, fails: Callable[[tuple[int, ...]], bool]) -> tuple[int, ...]:
    """Return a small set of transactions for which ``fails`` is true, searching ``near`` first.

    ``txns`` is the number of all transactions. The result depends on the order in which they are
    tried. So if it has more than ``_FOLLOWED_MAX`` members, the search is repeated on a wider range
    around ``near``, in several shuffled orders.
    """
    rows = min((_smallest(left, fails) for left in (near, near[::-1])), key=len)
    if len(rows) <= _FOLLOWED_MAX:
        return rows
    margin = len(near) // 2
    wide = range(max(0, near[0] - margin), min(txns, near[-1] + 1 + margin))
    orders = (sorted(wide, key=lambda row: (row * factor % _PRIME, row)) for factor in _FACTORS)
    return min((rows, *(_smallest(left, fails) for left in orders)), key=len)


def _smallest(left: Sequence[int], fails: Callable[[tuple[int, ...]], bool]) -> tuple[int, ...]:
    """Return a failing subset of ``left`` that stops failing if any one member is removed.

    ``fails`` must be monotonic: every superset of a failing set fails too. Each round bisects for
    the shortest prefix of ``left`` that fails together with the members found so far. The last
    element of that prefix is a new member, and the next round searches the rest of the prefix. That
    rest is reversed, so that ``left`` shrinks fast if the members lie close together.

    Cost: O(log n) calls of ``fails`` for each number returned.
    """
    needed: list[int] = []
    while left and not fails(tuple(sorted(needed))):
        low, high = 0, len(left)
        while high - low > 1:
            middle = (low + high) // 2
            part = tuple(sorted((*left[:middle], *needed)))
            low, high = (low, middle) if fails(part) else (middle, high)
        needed.append(left[high - 1])
        left = left[: high - 1][::-1]
    return tuple(sorted(needed))
