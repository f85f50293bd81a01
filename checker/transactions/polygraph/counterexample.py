"""Report that no order of transactions satisfies a model, with a few of them as evidence.

The history is first shrunk to transactions that have no order even by themselves. The proof then
takes one of two forms. For a model in ``ORDER_SPECS``, such as serializability, it deduces that two
writes fit in neither order. For one in ``FORBIDDEN_ANOMALY``, such as cursor stability, it lists
*cases*: orders of the writes, each with the forbidden cycle that it would create.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.anomalies import Finding, title_of
from hearsay.checker.transactions.common_jit import INITIAL_STATE, PROCESS, REALTIME, RW, WR
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.polygraph.cases import FORBIDDEN_ANOMALY, Case
from hearsay.checker.transactions.polygraph.decide import ORDER_SPECS, OrderSolver, OrderSpec
from hearsay.checker.transactions.polygraph.explain import Proof, ProofBuilder, StaleRead
from hearsay.checker.transactions.polygraph.problem import OrderKind
from hearsay.checker.transactions.polygraph.refuter import REFUTER_TXNS_MAX, TransactionRefuter
from hearsay.checker.transactions.polygraph.shrink import minimal_subset, shrink_txns
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.polygraph.subhistory import subhistory
from hearsay.histories.columns.txn_columns import OK, TxnColumns
from hearsay.histories.text.formatting import join_names

_PROOF_TXNS_MAX: Final = 200
"""If the time sufficed only to shrink the evidence to more transactions, no proof is written.

The number is a guess.
"""

Infer = Callable[[TxnColumns], Inferred]

_DESCRIPTIONS: Final = {
    OrderKind.ATOMIC: (
        "no order of writes lets every transaction see all or none of another's writes"
    ),
    OrderKind.CAUSAL: "no order of writes lets every transaction see all writes in its causal past",
    OrderKind.CAUSAL_PAST: "a transaction read a value that was overwritten in its causal past",
    OrderKind.SNAPSHOT: "no order of transaction starts and commits explains all reads",
    OrderKind.SERIAL: "no order of transactions explains all reads",
}


def describe_no_order(spec: OrderSpec) -> str:
    """Say in a sentence which kind of order does not exist."""
    description = _DESCRIPTIONS[spec.kind]
    if REALTIME not in spec.ignored_edges:
        return f"{description}, given the real-time order"
    if PROCESS not in spec.ignored_edges:
        return f"{description}, given the order within each process"
    return description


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
    parts = _Subhistories(model, inferred, infer, budget, is_list_append=is_list_append)
    rows = parts.failing_rows()

    if model in FORBIDDEN_ANOMALY:
        cases = parts.solver_for(rows).case_search(model).refuting_cases()
        return _explain_by_cases(FORBIDDEN_ANOMALY[model], cases, rows, describer)
    spec = ORDER_SPECS[model]
    if len(rows) > _PROOF_TXNS_MAX:
        return Finding(kind=spec.anomaly, txns=rows, description=describe_no_order(spec))
    return _explain_by_proof(spec, parts.part(rows), rows, describer, is_list_append=is_list_append)


@dataclass(frozen=True, slots=True)
class _Subhistories:
    """The parts of a history that violates ``model``; the fields are as in ``explain_no_order``."""

    model: str
    inferred: Inferred
    infer: Infer
    budget: Budget
    is_list_append: bool

    def part(self, rows: tuple[int, ...]) -> Inferred:
        columns, writes = self.inferred.columns, self.inferred.writes
        subset = np.array(rows, dtype=np.int64)
        return self.infer(subhistory(columns, writes, subset, is_list_append=self.is_list_append))

    def solver_for(self, rows: tuple[int, ...]) -> OrderSolver:
        part = self.part(rows)
        graph = with_client_orders(part)
        return OrderSolver(part, graph, self.budget, is_list_append=self.is_list_append)

    def failing_rows(self) -> tuple[int, ...]:
        """Return a few transactions that violate the model by themselves."""
        columns = self.inferred.columns
        rows = self._rows_from_refuter()
        if not rows:
            all_rows = range(len(columns.index))
            rows = minimal_subset(all_rows, cache(self._fails), self.budget.deadline)
        # Unanswered reads prove nothing, but are still there if the time did not suffice to shrink.
        matters = writer_mask(columns) | (columns.outcome == OK)
        return tuple(row for row in rows if matters[row])

    def _rows_from_refuter(self) -> tuple[int, ...] | None:
        """Shrink with the refuter, which is faster than the solver, but may find nothing."""
        txn_count = len(self.inferred.columns.index)
        if self.model not in ORDER_SPECS or self.is_list_append or txn_count > REFUTER_TXNS_MAX:
            return None
        refuter = TransactionRefuter(self.inferred, ORDER_SPECS[self.model])
        deadline = self.budget.deadline
        return shrink_txns(refuter.failing_window(deadline), txn_count, refuter.refutes, deadline)

    def _fails(self, rows: tuple[int, ...]) -> bool:
        if not rows:
            return False
        orders = self.solver_for(rows)
        if self.model in FORBIDDEN_ANOMALY:
            return orders.case_search(self.model).answer() is Solution.NO_ORDER
        return orders.answer(self.model) is Solution.NO_ORDER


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
    ).prove()
    if proof is None:
        # Deduction found no proof, so at least state what was assumed about final reads.
        proof = Proof(lines=_final_read_lines(shrunk, shrunk_describer))

    description, headline = describe_no_order(spec), ""
    if spec.kind is OrderKind.CAUSAL_PAST and proof.stale is not None:
        reader = proof.stale.reader
        what = _describe_stale_read(proof.stale, shrunk_describer, is_list_append=is_list_append)
        description = f"T{reader + 1} {what}"
        headline = f"{describer.processes(rows[reader])} {what}"

    return Finding(
        kind=spec.anomaly,
        txns=rows,
        description=description,
        headline=headline,
        details=(*describer.legend(rows, proof.keys or None), *proof.lines),
        alternatives=_with_original_rows(proof.alternatives, rows),
        given="that the final reads must see every write" if shrunk.final_reader else "",
    )


def _final_read_lines(inferred: Inferred, describer: TxnDescriber) -> tuple[str, ...]:
    return tuple(
        f"T{reader + 1} is a final read, so {describer.value(version)} was written last to"
        f" {describer.key(int(inferred.columns.version_key[version]))}"
        for version, reader in inferred.final_reader.items()
    )


def _describe_stale_read(stale: StaleRead, describer: TxnDescriber, *, is_list_append: bool) -> str:
    key, newer = describer.key(stale.key), describer.value(stale.later)
    if is_list_append:
        return f"read {key} without {newer}, although that append causally precedes the read"
    is_initial = stale.seen == INITIAL_STATE
    seen = describer.describe_initial(stale.key) if is_initial else describer.value(stale.seen)
    return f"read {key} -> {seen}, although a later write of {newer} causally precedes the read"


def _explain_by_cases(
    kind: str, cases: Sequence[Case], rows: Sequence[int], describer: TxnDescriber
) -> Finding:
    """Describe an anomaly that arises in each of the ``cases``, which number ``rows`` from 0."""

    def phrase(edge: CycleEdge) -> str:
        one = f"T{edge.src + 1}"
        other = f"T{edge.dst + 1}"
        key = describer.key(edge.key)
        if edge.kind == RW:
            return f"{one} missed what {other} wrote to {key}"
        return f"{other} {'read' if edge.kind == WR else 'came after'} what {one} wrote to {key}"

    def line(case: Case) -> str:
        order = [f"T{first + 1} wrote before T{second + 1}" for first, second in case.assumptions]
        cycle = join_names([phrase(edge) for edge in case.cycle])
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
        tuple(replace(edge, src=rows[edge.src], dst=rows[edge.dst]) for edge in cycle)
        for cycle in cycles
    )
