"""Analyse transactions once, without guessing which of several equal writes a read saw.

A pass has three stages:

  1. Infer the dependencies between transactions from what they read (``infer_from_columns``).
  2. Look for *direct* anomalies: reads that are wrong by themselves, and cycles of dependencies.
  3. For each model that still stands, search for an order of transactions that explains all reads.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from itertools import islice
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.analysis.result import (
    TransactionResult,
    strongest_possible,
)
from hearsay.checker.transactions.analysis.vanishing import find_vanishing_txns
from hearsay.checker.transactions.analysis.wrong_reads import non_cycle_findings
from hearsay.checker.transactions.anomalies import Finding, cycle_finding
from hearsay.checker.transactions.common_jit import GARBAGE
from hearsay.checker.transactions.consistency_models import (
    IMPLIES,
    implied_by,
    ruled_out_by,
)
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, Cycles, find_cycles
from hearsay.checker.transactions.cycles.graph import cyclic_edge_mask
from hearsay.checker.transactions.cycles.simplification import simplify_cycles
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, distinct, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.lists import infer_from_lists
from hearsay.checker.transactions.inference.registers import (
    infer_from_registers,
)
from hearsay.checker.transactions.options import (
    HistoryKind,
)
from hearsay.checker.transactions.polygraph.counterexample import (
    explain_no_order,
)
from hearsay.checker.transactions.polygraph.decide import (
    ANOMALIES,
    EQUIVALENT_MODEL,
    ORDER_SPECS,
    OrderSolver,
    without_client_order,
)
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.sessions import session_violations
from hearsay.histories.columns.txn_columns import (
    TxnColumns,
)

_ALL_MODELS_TXNS_MAX: Final = 5_000
"""An invalid history of up to this many transactions is checked against every consistency model.

In larger histories, a valid order is searched for only under the models that the user asked for,
with and without the order of clients.  The number is a guess.
"""


def infer_from_columns(
    columns: TxnColumns, history_kind: HistoryKind, assumed: KeyAssumptions | None
) -> Inferred:
    inferred = (
        infer_from_lists(columns)
        if history_kind.is_list_append
        else infer_from_registers(columns, assumed)
    )
    if not history_kind.has_all_writes:
        _forgive_unwritten_values(inferred)
    return inferred


def _forgive_unwritten_values(inferred: Inferred) -> None:
    """Clear the ``GARBAGE`` flag of each read that saw a value, which may come from elsewhere.

    A read of nil keeps it, because a key that began with a value cannot be empty.
    """
    columns = inferred.columns
    suspects = np.flatnonzero(inferred.problem_flags & GARBAGE)
    seen = columns.seen[columns.seen_offset[suspects]].tolist()
    is_value = np.array([columns.values[version] is not None for version in seen], np.bool_)
    inferred.problem_flags[suspects[is_value]] &= ~np.uint8(GARBAGE)


def analyze_once(
    inferred: Inferred,
    history_kind: HistoryKind,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None,
    *,
    explain: bool = True,
    known: Iterable[Finding] = (),
) -> TransactionResult:
    """Find the anomalies in ``inferred``, and decide which of the consistency ``models`` it meets.

    If ``explain`` is false, only decide which of ``models`` are ruled out, without explaining why.
    ``known`` has anomalies that were found before.
    """
    return _Pass(inferred, history_kind, models, budget, assumed).result(known, explain=explain)


class _Pass:
    """The second and third stage of one pass."""

    def __init__(
        self,
        inferred: Inferred,
        history_kind: HistoryKind,
        models: Collection[str],
        budget: Budget,
        assumed: KeyAssumptions | None,
    ) -> None:
        self._inferred = inferred
        self._models = models
        self._budget = budget
        self._is_list_append = history_kind.is_list_append
        self._infer = partial(infer_from_columns, history_kind=history_kind, assumed=assumed)
        self._graph = with_client_orders(inferred)
        self._describer = TxnDescriber(inferred, is_list_append=self._is_list_append)

    def result(self, known: Iterable[Finding], *, explain: bool) -> TransactionResult:
        direct_findings, cycles = self._direct_findings(known, explain=explain)
        broken = ruled_out_by(finding.kind for finding in direct_findings)

        # A model that nothing has ruled out so far holds only if the transactions can be ordered.
        solver = self._order_solver(broken, cycles)
        answers = {model: solver.answer(model) for model in self._models if model not in broken}
        if explain:
            order_findings, answers = self._explain_orders(solver, answers, broken)
        else:
            order_findings = [
                Finding(kind=ANOMALIES[model], txns=(), description="")
                for model in _weakest_without_order(solver, _without_order(answers))
            ]

        findings = (*direct_findings, *order_findings)
        kinds = _anomaly_kinds(findings, answers)
        ruled_out = ruled_out_by(kinds)
        return TransactionResult(
            inferred=self._inferred,
            findings=findings,
            kinds=kinds,
            ruled_out=ruled_out,
            strongest=strongest_possible(ruled_out, answers),
            undecided=cycles.undecided,
            answers=answers,
        )

    def _direct_findings(
        self, known: Iterable[Finding], *, explain: bool
    ) -> tuple[list[Finding], Cycles]:
        """Return the anomalies that need no search for an order, and the cycles among them."""
        inferred, graph, describer = self._inferred, self._graph, self._describer
        cyclic = cyclic_edge_mask(graph)
        cyclic_rows = [
            node for node in distinct(graph.src[cyclic]).tolist() if node < graph.txn_count
        ]
        findings = list(dict.fromkeys((*known, *non_cycle_findings(inferred, describer))))
        # For registers, look only if PRAM or one of its session guarantees was requested.  The
        # stronger models have better evidence of their own.
        if self._is_list_append or not implied_by("pram").isdisjoint(self._models):
            findings += session_violations(
                inferred, describer, cyclic_rows, is_list_append=self._is_list_append
            )

        cycles = find_cycles(
            graph,
            cyclic,
            writer_mask(inferred.columns),
            known=[finding.kind for finding in findings],
            requested=self._models if explain else (),
            deadline=self._budget.deadline,
        )
        simplified = simplify_cycles(cycles.found, inferred.columns, describer.shows_append_order)
        findings += [cycle_finding(cycle, describer) for cycle in simplified]

        if any(finding.kind == "fractured-read" for finding in findings):
            vanished = find_vanishing_txns(
                inferred,
                describer,
                cyclic_rows,
                tuple(findings),
                is_list_append=self._is_list_append,
            )
            findings += islice(vanished, EXAMPLES_MAX)
        return findings, cycles

    def _order_solver(self, broken: Collection[str], cycles: Cycles) -> OrderSolver:
        """Return a solver that knows for which of the ``broken`` models no order can exist."""
        # For registers only cycles count: a read that is wrong by itself says nothing about order.
        is_list = self._is_list_append
        unorderable = broken if is_list else ruled_out_by(cycle.name for cycle in cycles.found)
        solver = OrderSolver(
            self._inferred, self._graph, self._budget, is_list_append=is_list, broken=unorderable
        )
        if cycles.undecided and self._budget.deadline():
            solver.give_up_open_models()  # That no cycle was found then proves nothing.
        return solver

    def _explain_orders(
        self, solver: OrderSolver, requested: Mapping[str, Solution], broken: Collection[str]
    ) -> tuple[list[Finding], dict[str, Solution]]:
        """Explain why models have no order; also return the answers for all models decided by then.

        ``requested`` has the answers for the requested models, except those that are ``broken`` by
        direct anomalies.
        """
        without_order = _without_order(requested)
        isolation_levels = []
        is_invalid = bool(without_order) or any(model in broken for model in self._models)
        if is_invalid:
            solver.budget = self._budget.for_evidence()
            isolation_levels = _isolation_levels(self._models, broken)

        # After any violation, decide all models, so that the weakest broken one can be named.
        answers = dict(requested)
        if self._graph.txn_count <= _ALL_MODELS_TXNS_MAX and (broken or without_order):
            others = [model for model in IMPLIES if model not in (*broken, *requested)]
            answers |= {model: solver.answer(model, tries_cases=False) for model in others}

        findings = [
            self._explain_no_order(model, solver.budget)
            for model in _weakest_without_order(solver, (*without_order, *isolation_levels))
        ]

        # In a large history, the isolation levels were decided only for those findings.
        for level in isolation_levels:
            if level in solver.answers:
                answers.setdefault(level, solver.answers[level])
        return findings, answers

    def _explain_no_order(self, model: str, budget: Budget) -> Finding:
        return explain_no_order(
            model,
            self._inferred,
            self._describer,
            self._infer,
            budget,
            is_list_append=self._is_list_append,
        )


def _without_order(answers: Mapping[str, Solution]) -> list[str]:
    return [model for model, answer in answers.items() if answer is Solution.NO_ORDER]


def _isolation_levels(models: Iterable[str], broken: Collection[str]) -> list[str]:
    """Return ``models`` without the order of clients, as far as they are not yet ``broken``.

    For example, strict serializability gives serializability.  These are checked after a violation,
    because a stale read must not hide broken isolation: that is another bug, and may have no cycle.
    """
    return [level for level in map(without_client_order, models) if level not in broken]


def _anomaly_kinds(findings: Iterable[Finding], answers: Mapping[str, Solution]) -> tuple[str, ...]:
    """Return the names of all anomalies: those in ``findings``, and those that ``answers`` implies.

    If no order of transactions satisfies a model, the matching anomaly (such as "no-serial-order")
    is added, unless an anomaly already in the list rules that model out.
    """
    kinds = list(dict.fromkeys(finding.kind for finding in findings))
    for model, spec in ORDER_SPECS.items():
        if answers.get(model) is Solution.NO_ORDER and model not in ruled_out_by(kinds):
            kinds.append(spec.anomaly)
    return tuple(kinds)


def _weakest_without_order(solver: OrderSolver, models: Iterable[str]) -> Iterator[str]:
    """Yield the weakest consistency models that fail because no order of transactions fits them.

    If serializability is among ``models``, but even read atomicity fails, only read atomicity is
    yielded. A model is skipped if an earlier result rules it out. Each is decided only when its
    turn comes, so that a long search takes no time from the proofs before it.
    """
    found: set[str] = set()
    for model in models:
        if model not in found and solver.answer(model) is Solution.NO_ORDER:
            needed = implied_by(EQUIVALENT_MODEL.get(model, model)) | implied_by(model)
            weakest = next(
                weaker
                for weaker in ANOMALIES
                if weaker in needed
                and solver.answer(weaker, tries_cases=False) is Solution.NO_ORDER
            )
            found.update(ruled_out_by([ANOMALIES[weakest]]))
            yield weakest
