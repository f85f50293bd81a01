"""Report that no order of transactions satisfies a model, with a few of them as evidence."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import cache
from typing import Final

import numpy as np

from hearsay.checker.base import Budget, Deadline, never
from hearsay.checker.transactions.anomalies import Finding, title_of
from hearsay.checker.transactions.cycles.classes import Step
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.inference.base import Inferred, steps_of
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.kernels import RW, WR
from hearsay.checker.transactions.polygraph.cases import FORBIDS, Case
from hearsay.checker.transactions.polygraph.decide import DEMANDS, Orders
from hearsay.checker.transactions.polygraph.explain import Reasons
from hearsay.checker.transactions.polygraph.refuter import TXNS_MAX, TransactionRefuter
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.polygraph.subhistory import part_of
from hearsay.checker.transactions.words import Words
from hearsay.histories.quantities import join_names
from hearsay.histories.txn_columns import TxnColumns

_QUESTIONS: Final = 100
"""Shrinking a history to a small counterexample checks roughly this many subsets of it.

This is not a limit. It only estimates the work, to decide whether compiled kernels would save more
time than they take to load.
"""

_FOLLOWED_MAX: Final = 6
"""A counterexample with more transactions is hard to follow, so a smaller one is searched for."""
_PROVEN_MAX: Final = 200
"""If the time sufficed only to shrink the evidence to more transactions, no proof is worded."""
_PRIME: Final = 1009
_FACTORS: Final = (541, 547, 557, 563)
"""Multipliers that shuffle the transactions when the search for a counterexample is retried.

Each gives one repeatable shuffle: transaction i is sorted by ``i * factor % _PRIME``.
"""

Infer = Callable[[TxnColumns], Inferred]

_EXPLAINS: Final = {
    "atomic": "no order of writes lets every transaction see all or none of another's writes",
    "causal": "no order of writes lets every transaction see all writes in its causal past",
    "past": "a transaction read a value that was overwritten in its causal past",
    "snapshot": "no order of transaction starts and commits explains all reads",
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
        model: A key of ``ANOMALIES``.
        inferred: The history, with what was inferred from its reads and writes.
        words: The helper that describes transactions in text.
        infer: The function that made ``inferred``; it is applied to subsets of the transactions.
        budget: Limits the time spent on reducing the evidence to a few transactions.
        lists: True if reads return lists.
    """

    def part(rows: tuple[int, ...]) -> Inferred:
        some = np.array(rows, dtype=np.int64)
        return infer(part_of(inferred.columns, inferred.writes, some, lists=lists))

    def orders_of(some: Inferred) -> Orders:
        return Orders(some, with_client_orders(some), budget, lists=lists)

    @cache
    def fails(rows: tuple[int, ...]) -> bool:
        if not rows:
            return False
        orders = orders_of(part(rows))
        answer = orders.cases(model).answer() if model in FORBIDS else orders.answer(model)
        return answer is Solution.NO_ORDER

    engine(_QUESTIONS * steps_of(inferred.columns))
    txns = len(inferred.columns.index)
    rows: tuple[int, ...] = ()
    if model in DEMANDS and not lists and txns <= TXNS_MAX:
        refuter = TransactionRefuter(inferred, DEMANDS[model])
        rows = fewest(refuter.narrow(budget.deadline), txns, refuter.refutes, budget.deadline)
    rows = rows or _smallest(range(txns), fails, budget.deadline)
    if model in FORBIDS:
        search = orders_of(part(rows)).cases(model)
        search.answer()
        return _by_cases(FORBIDS[model], search.cases, rows, words)
    demand = DEMANDS[model]
    sentence = f"{_EXPLAINS[demand.by]}{_KEEPING.get(demand.anomaly.rpartition('-')[2], '')}"
    if len(rows) > _PROVEN_MAX:
        return Finding(kind=demand.anomaly, txns=rows, sentence=sentence)
    few = part(rows)
    few_words = Words(few, lists=lists)
    reasons = Reasons(few, few_words, demand.by, demand.without, lists=lists)
    lines = reasons.lines() or tuple(
        f"T{reader + 1} is a final read, so {few_words.value(version)} was written last to"
        f" {few_words.key(int(few.columns.version_key[version]))}"
        for version, reader in few.final_reader.items()
    )
    headline = ""
    if demand.by == "past" and reasons.stale is not None:
        reader, key, seen, later = reasons.stale
        value = few_words.value(seen) if seen >= 0 else few_words.initial(key)
        what = f"read {few_words.key(key)} -> {value}"
        what += f", although its causal past has the newer value {few_words.value(later)}"
        sentence, headline = f"T{reader + 1} {what}", f"{words.processes(rows[reader])} {what}"
    return Finding(
        kind=demand.anomaly,
        txns=rows,
        sentence=sentence,
        headline=headline,
        details=(*words.name_transactions(rows, reasons.keys or None), *lines),
        alternatives=_in_whole(reasons.alternatives, rows),
    )


def _by_cases(kind: str, cases: Sequence[Case], rows: Sequence[int], words: Words) -> Finding:
    """Describe an anomaly that arises in each of the ``cases``, which number ``rows`` from 0."""

    def phrase(step: Step) -> str:
        one = f"T{step.src + 1}"
        other = f"T{step.dst + 1}"
        key = words.key(step.key)
        if step.kind == RW:
            return f"{one} missed what {other} wrote to {key}"
        return f"{other} {'read' if step.kind == WR else 'came after'} what {one} wrote to {key}"

    def line(case: Case) -> str:
        order = [f"T{first + 1} wrote before T{second + 1}" for first, second in case.guesses]
        cycle = join_names([phrase(step) for step in case.cycle])
        return f"If {join_names(order)}: {cycle}" if order else cycle

    return Finding(
        kind=kind,
        txns=tuple(rows),
        sentence=f"in whichever order the writes took effect, {title_of(kind)}",
        details=(*words.name_transactions(rows[:_PROVEN_MAX]), *dict.fromkeys(map(line, cases))),
        alternatives=_in_whole(dict.fromkeys(case.cycle for case in cases), rows),
    )


def _in_whole(
    cycles: Iterable[tuple[Step, ...]], rows: Sequence[int]
) -> tuple[tuple[Step, ...], ...]:
    """Renumber the transactions of cycles that were found in the part ``rows`` of a history."""
    return tuple(
        tuple(replace(step, src=rows[step.src], dst=rows[step.dst]) for step in cycle)
        for cycle in cycles
    )


def fewest(
    near: range, txns: int, fails: Callable[[tuple[int, ...]], bool], deadline: Deadline = never
) -> tuple[int, ...]:
    """Return a small set of transactions for which ``fails`` is true.

    Transactions are numbered from 0 to ``txns - 1``. First shrink the set ``near``. If more than
    ``_FOLLOWED_MAX`` transactions remain, try again from a range twice as wide. Those tries use
    several shuffled orders, because the order affects how far a set shrinks.
    """
    rows = min((_smallest(left, fails, deadline) for left in (near, near[::-1])), key=len)
    if len(rows) <= _FOLLOWED_MAX:
        return rows
    margin = len(near) // 2
    wide = range(max(0, near[0] - margin), min(txns, near[-1] + 1 + margin))
    orders = (sorted(wide, key=lambda row: (row * factor % _PRIME, row)) for factor in _FACTORS)
    return min((rows, *(_smallest(left, fails, deadline) for left in orders)), key=len)


def _smallest(
    left: Sequence[int], fails: Callable[[tuple[int, ...]], bool], deadline: Deadline
) -> tuple[int, ...]:
    """Return a failing subset of the candidates that stops failing if any one member is removed.

    ``left`` holds the candidates. Every superset of a failing set must fail too. Each round finds
    one member: it bisects for the shortest prefix of ``left`` that fails together with the members
    so far, and takes that prefix's last element. The next round searches the rest of the prefix in
    reverse, because members usually lie close together. At the ``deadline``, all candidates that
    are left become members.

    Cost: O(log n) calls of ``fails`` for each member.
    """
    needed: list[int] = []
    while left and not fails(tuple(sorted(needed))):
        if deadline():
            return tuple(sorted((*left, *needed)))
        low = 0
        high = len(left)
        while high - low > 1 and not deadline():
            middle = (low + high) // 2
            part = tuple(sorted((*left[:middle], *needed)))
            low, high = (low, middle) if fails(part) else (middle, high)
        needed.append(left[high - 1])
        left = left[: high - 1][::-1]
    return tuple(sorted(needed))
