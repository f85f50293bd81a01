"""Report that no order of transactions satisfies a model, with a few of them as evidence.

The history is first shrunk to transactions that have no order even by themselves. The proof then
takes one of two forms. For a model in ``ORDER_SPECS``, such as serializability, it deduces that two
writes fit in neither order. For one in ``FORBIDDEN_ANOMALY``, such as cursor stability, it lists
*cases*: orders of the writes, each with the forbidden cycle that it would create.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import cache
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.anomalies import Finding, title_of
from hearsay.checker.transactions.common_jit import RW, WR
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.polygraph.cases import FORBIDDEN_ANOMALY, Case
from hearsay.checker.transactions.polygraph.decide import ORDER_SPECS, OrderSolver, OrderSpec
from hearsay.checker.transactions.polygraph.explain import ProofBuilder, StaleRead
from hearsay.checker.transactions.polygraph.refuter import REFUTER_TXNS_MAX, TransactionRefuter
from hearsay.checker.transactions.polygraph.shrink import minimal_subset, shrink_txns
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.polygraph.subhistory import subhistory
from hearsay.histories.columns.txn_columns import OK, TxnColumns
from hearsay.histories.text.formatting import join_names

_PROOF_TXNS_MAX: Final = 200
"""If the time sufficed only to shrink the evidence to more transactions, no proof is written."""

Infer = Callable[[TxnColumns], Inferred]

_DESCRIPTIONS: Final = {
    "atomic": "no order of writes lets every transaction see all or none of another's writes",
    "causal": "no order of writes lets every transaction see all writes in its causal past",
    "past": "a transaction read a value that was overwritten in its causal past",
    "snapshot": "no order of transaction starts and commits explains all reads",
    "serial": "no order of transactions explains all reads",
}
_ORDER_SUFFIXES: Final = {
    "process": ", given the order within each process",
    "realtime": ", given the real-time order",
}


def describe_no_order(spec: OrderSpec) -> str:
    """Say in a sentence which kind of order does not exist."""
    # The name of the anomaly ends in "-process" or "-realtime" if that order counts.
    return _DESCRIPTIONS[spec.kind] + _ORDER_SUFFIXES.get(spec.anomaly.rpartition("-")[2], "")


def explain_no_order(
    model: str,
    inferred: Inferred,
    describer: TxnDescriber,
    infer: Infer,
    budget: Budget,
    *,
    is_list_append: bool,
) -> Finding:
    """Describe why a history lacks the order that ``model`` demands.

    Args:
        model: A key of ``ANOMALIES``.
        inferred: The history, with what was inferred from its reads and writes.
        describer: The helper that describes transactions in text.
        infer: The function that made ``inferred``; it is applied to subsets of the transactions.
        budget: Limits the time spent on reducing the evidence to a few transactions.
        is_list_append: True if reads return lists.
    """

    def part(rows: tuple[int, ...]) -> Inferred:
        subset = np.array(rows, dtype=np.int64)
        return infer(
            subhistory(inferred.columns, inferred.writes, subset, is_list_append=is_list_append)
        )

    def solver_for(subset: Inferred) -> OrderSolver:
        return OrderSolver(
            subset, with_client_orders(subset), budget, is_list_append=is_list_append
        )

    @cache
    def fails(rows: tuple[int, ...]) -> bool:
        if not rows:
            return False
        orders = solver_for(part(rows))
        answer = (
            orders.case_search(model).answer()
            if model in FORBIDDEN_ANOMALY
            else orders.answer(model)
        )
        return answer is Solution.NO_ORDER

    # Shrink the history to a few transactions that fail by themselves. The refuter is faster than
    # the solver, but may find nothing.
    txns = len(inferred.columns.index)
    rows: tuple[int, ...] = ()
    if model in ORDER_SPECS and not is_list_append and txns <= REFUTER_TXNS_MAX:
        refuter = TransactionRefuter(inferred, ORDER_SPECS[model])
        rows = shrink_txns(
            refuter.failing_window(budget.deadline), txns, refuter.refutes, budget.deadline
        )
    rows = rows or minimal_subset(range(txns), fails, budget.deadline)
    # Unanswered reads prove nothing, but are still there if the time did not suffice to shrink.
    matters = writer_mask(inferred.columns) | (inferred.columns.outcome == OK)
    rows = tuple(row for row in rows if matters[row])

    if model in FORBIDDEN_ANOMALY:
        search = solver_for(part(rows)).case_search(model)
        # The answer is known. This call fills ``search.cases``.
        search.answer()
        return _explain_by_cases(FORBIDDEN_ANOMALY[model], search.cases, rows, describer)
    spec = ORDER_SPECS[model]
    if len(rows) > _PROOF_TXNS_MAX:
        return Finding(kind=spec.anomaly, txns=rows, description=describe_no_order(spec))
    return _explain_by_proof(spec, part(rows), rows, describer, is_list_append=is_list_append)


def _explain_by_proof(
    spec: OrderSpec,
    shrunk: Inferred,
    rows: tuple[int, ...],
    describer: TxnDescriber,
    *,
    is_list_append: bool,
) -> Finding:
    """Prove that ``shrunk``, the part ``rows`` of the history of ``describer``, has no order."""
    shrunk_describer = TxnDescriber(shrunk, is_list_append=is_list_append)
    proof = ProofBuilder(
        shrunk, shrunk_describer, spec.kind, spec.ignored_edges, is_list_append=is_list_append
    )
    # ``lines`` also sets ``proof.stale``, ``proof.keys`` and ``proof.alternatives``.
    lines = proof.lines() or tuple(
        f"T{reader + 1} is a final read, so {shrunk_describer.value(version)} was written last to"
        f" {shrunk_describer.key(int(shrunk.columns.version_key[version]))}"
        for version, reader in shrunk.final_reader.items()
    )

    description, headline = describe_no_order(spec), ""
    if spec.kind == "past" and proof.stale is not None:
        reader = proof.stale.reader
        what = _describe_stale_read(proof.stale, shrunk_describer, is_list_append=is_list_append)
        description = f"T{reader + 1} {what}"
        headline = f"{describer.processes(rows[reader])} {what}"

    return Finding(
        kind=spec.anomaly,
        txns=rows,
        description=description,
        headline=headline,
        details=(*describer.legend(rows, proof.keys or None), *lines),
        alternatives=_with_original_rows(proof.alternatives, rows),
        given="that the final reads must see every write" if shrunk.final_reader else "",
    )


def _describe_stale_read(stale: StaleRead, describer: TxnDescriber, *, is_list_append: bool) -> str:
    key, newer = describer.key(stale.key), describer.value(stale.later)
    if is_list_append:
        return f"read {key} without {newer}, although that append causally precedes the read"
    seen = describer.value(stale.seen) if stale.seen >= 0 else describer.describe_initial(stale.key)
    return f"read {key} -> {seen}, although a later write of {newer} causally precedes the read"


def _explain_by_cases(
    kind: str, cases: Sequence[Case], rows: Sequence[int], describer: TxnDescriber
) -> Finding:
    """Describe an anomaly that arises in each of the ``cases``, which number ``rows`` from 0."""

    def phrase(step: CycleEdge) -> str:
        one = f"T{step.src + 1}"
        other = f"T{step.dst + 1}"
        key = describer.key(step.key)
        if step.kind == RW:
            return f"{one} missed what {other} wrote to {key}"
        return f"{other} {'read' if step.kind == WR else 'came after'} what {one} wrote to {key}"

    def line(case: Case) -> str:
        order = [f"T{first + 1} wrote before T{second + 1}" for first, second in case.assumptions]
        cycle = join_names([phrase(step) for step in case.cycle])
        return f"If {join_names(order)}: {cycle}" if order else cycle

    return Finding(
        kind=kind,
        txns=tuple(rows),
        description=f"in whichever order the writes took effect, {title_of(kind)}",
        details=(*describer.legend(rows[:_PROOF_TXNS_MAX]), *dict.fromkeys(map(line, cases))),
        alternatives=_with_original_rows(dict.fromkeys(case.cycle for case in cases), rows),
    )


def _with_original_rows(
    cycles: Iterable[tuple[CycleEdge, ...]], rows: Sequence[int]
) -> tuple[tuple[CycleEdge, ...], ...]:
    """Renumber the transactions of cycles that were found in the part ``rows`` of a history."""
    return tuple(
        tuple(replace(step, src=rows[step.src], dst=rows[step.dst]) for step in cycle)
        for cycle in cycles
    )
