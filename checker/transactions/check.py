"""Check which consistency models a history of transactions satisfies, as Elle does."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from hashlib import blake2b
from itertools import islice
from typing import Final

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.causes import Cause
from hearsay.checker.consistency_models import (
    IMPLIES,
    RULES_OUT,
    canonical_model_name,
    implied_by,
    ruled_out_by,
    strongest_without,
    weakest_of,
)
from hearsay.checker.transactions.ambiguous_reads import Decisions, ambiguity_of
from hearsay.checker.transactions.anomalies import (
    Finding,
    cycle_finding,
    describe_violated_levels,
    find_vanishing_txns,
    non_cycle_findings,
)
from hearsay.checker.transactions.common_jit import GARBAGE
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, find_cycles
from hearsay.checker.transactions.cycles.graph import cyclic_edge_mask
from hearsay.checker.transactions.cycles.simplification import simplify_cycles
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, distinct, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.lists import infer_from_lists
from hearsay.checker.transactions.inference.registers import infer_from_registers
from hearsay.checker.transactions.options import (
    DEFAULT_MODELS,
    WORKLOADS,
    HistoryKind,
    KeyAssumptions,
)
from hearsay.checker.transactions.polygraph.counterexample import explain_no_order
from hearsay.checker.transactions.polygraph.decide import (
    ANOMALIES,
    EQUIVALENT_MODEL,
    ORDER_SPECS,
    OrderSolver,
)
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.sessions import session_violations
from hearsay.checker.verdict import Inconclusive, Invalid, Observations, Verdict, conclude
from hearsay.histories.call import EMPTY_VALUES
from hearsay.histories.formatting import format_count
from hearsay.histories.history import History
from hearsay.histories.txn_columns import FAILED, OK, READ, WRITE, TxnColumns, to_txn_columns

_ALL_MODELS_TXNS_MAX: Final = 5_000
"""An invalid history of up to this many transactions is checked against every consistency model.

In larger histories, a valid order is searched for only under the models that the user asked for.
"""

_STEPS_MAX: Final = 200_000
_TRIES_MIN: Final = 64
_TRIES_MAX: Final = 1_000
"""The upper limit on attempts to guess which write each read saw, if values were written twice.

Each attempt checks the whole history, so long histories get fewer attempts: ``_STEPS_MAX`` divided
by the number of micro-operations, kept between ``_TRIES_MIN`` and ``_TRIES_MAX``.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionResult:
    """All results of analysing a history, including those about models that were not requested.

    Attributes:
        inferred: The dependencies between its transactions.
        findings: The anomalies, with a few examples of each kind.
        kinds: The names of all anomalies found, even those without an example in ``findings``.
        ruled_out: The models that forbid any of these anomalies, weakest first.
        strongest: The strongest models still possible.
        undecided: Kinds of anomalies whose search was given up.
        answers: Maps consistency models to whether some order of the transactions satisfies them.
            Models that a cycle or a simpler anomaly rules out are left out. Normally only the
            requested models are tried; in a small history with an anomaly, all are.
        ambiguity: The reason why the dependencies are incomplete, in words; empty if they are
            complete.
    """

    inferred: Inferred
    findings: tuple[Finding, ...]
    kinds: tuple[str, ...]
    ruled_out: tuple[str, ...]
    strongest: tuple[str, ...]
    undecided: tuple[str, ...]
    answers: Mapping[str, Solution]
    ambiguity: str

    def satisfies(self, models: Iterable[str]) -> bool:
        """Return whether no anomaly rules out any of these models."""
        return frozenset(self.ruled_out).isdisjoint(models)


def check(
    history: History,
    *,
    workload: str = "append",
    models: Sequence[str] = DEFAULT_MODELS,
    budget: Budget | None = None,
    assumed: KeyAssumptions | None = None,
) -> Verdict:
    """Check whether the transactions of a history may have been executed under ``models``.

    Args:
        history: Transactions, or single reads, writes and appends.
        workload: A key of ``WORKLOADS``.
        models: Names of ``hearsay.checker.consistency_models``, or aliases.
        budget: Only its deadline is used; if a search times out, the verdict is Inconclusive.
        assumed: The consistency that each register by itself may be assumed to have: sequential or
            linearizable.

    Returns:
        ``Invalid`` with the anomalies that rule out one of the models. The verdict's note names the
        weakest models that the history breaks, and the strongest that it may still satisfy.
        ``Valid`` if no such anomaly was found; a note names anomalies that only stronger models
        forbid. ``Inconclusive`` if nothing was answered, or if values were written repeatedly and
        there are too many ways to match reads with writes.

    Raises:
        KeyError: No workload or model has that name.
        MalformedHistory: An operation is not a transaction of that workload.
    """
    requested = tuple(map(canonical_model_name, models))
    columns = columns_of(history, workload)
    return verdict_of(analyze(columns, workload, requested, budget or Budget(), assumed), requested)


def columns_of(history: History, workload: str) -> TxnColumns:
    """Return the transactions of a history as arrays, with its initial state.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    is_list_append = WORKLOADS[workload].is_list_append
    return to_txn_columns(
        history.ops, is_list_append=is_list_append, initial=history.initial.contents
    )


def infer_dependencies(history: History, workload: str, assumed: KeyAssumptions | None) -> Inferred:
    """Return what the reads and writes of a history reveal, without looking for anomalies.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    return _infer(columns_of(history, workload), WORKLOADS[workload], assumed)


def analyze(
    columns: TxnColumns,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None = None,
) -> TransactionResult:
    """Find every anomaly of a history, and decide which of the consistency ``models`` it meets.

    If a read may have seen one of several writes, it is enough that one choice of writes
    explains the history.

    Cost: O(n log n), plus searches if there are cycles, or if no order is obvious.
    """
    kind = WORKLOADS[workload]
    result = _analyze_once(columns, kind, models, budget, assumed)
    if not result.ambiguity or not result.satisfies(models):
        return result
    ambiguity = ambiguity_of(columns, result.inferred.writes, is_list_append=kind.is_list_append)
    tries_left: float = min(max(_STEPS_MAX // len(columns.f), _TRIES_MIN), _TRIES_MAX)
    broken: list[tuple[tuple[str, ...], Decisions]] = []
    cache: dict[bytes, bool] = {}

    def holds(decided: Decisions) -> bool:
        nonlocal tries_left
        if tries_left <= 0 or budget.deadline():
            raise TimeoutError
        # Different decisions often give the same history: cache results, and charge less for hits.
        resolved = ambiguity.resolve(decided)
        parts = (
            resolved.offset,
            resolved.key,
            resolved.argument,
            resolved.seen_offset,
            resolved.seen,
        )
        digest = blake2b(b"".join(part.tobytes() for part in parts)).digest()
        tries_left -= 0.1 if digest in cache else 1
        if digest not in cache:
            tried = _analyze_once(resolved, kind, models, budget, assumed, explain=False)
            cache[digest] = tried.satisfies(models)
            if not cache[digest]:
                broken.append((tried.ruled_out, decided))
        return cache[digest]

    with suppress(TimeoutError):
        if (found := ambiguity.search(holds, {})) is not None:
            # Another choice of writers may satisfy the stronger models that this one breaks.
            decided = _analyze_once(ambiguity.resolve(found), kind, models, budget, assumed)
            return replace(decided, kinds=result.kinds, ruled_out=result.ruled_out)
        always_ruled_out = frozenset.intersection(
            *(frozenset(ruled_out) for ruled_out, _ in broken)
        )
        if kind.is_list_append:  # The search assumed that all reads of a list agree on its order.
            always_ruled_out &= frozenset(ruled_out_by(["incompatible-order"]))
        if ambiguity.is_complete and not always_ruled_out.isdisjoint(models):
            _, mildest = min(broken, key=lambda each: (-len(each[1]), len(each[0])))
            shown = _analyze_once(ambiguity.resolve(mildest), kind, models, budget, assumed)
            caveat = " (values were written repeatedly; invalid no matter which write was read)"
            return replace(
                shown,
                ruled_out=tuple(model for model in shown.ruled_out if model in always_ruled_out),
                findings=tuple(
                    replace(f, description=f.description + caveat) for f in shown.findings
                ),
            )
    reads = (
        f"the check left out {format_count(len(distinct(ambiguity.read)), 'read')}"
        " with no clear writer"
    )
    return replace(result, ambiguity=f"{result.ambiguity}: {reads}")


def _analyze_once(
    columns: TxnColumns,
    kind: HistoryKind,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None,
    *,
    explain: bool = True,
) -> TransactionResult:
    """Check a history without guessing which of several equal writes a read saw (see ``analyze``).

    If ``explain`` is false, only decide which of ``models`` are ruled out, without explaining why.
    """

    infer = partial(_infer, kind=kind, assumed=assumed)
    inferred = infer(columns)
    graph = with_client_orders(inferred)
    describer = TxnDescriber(inferred, is_list_append=kind.is_list_append)
    cyclic = cyclic_edge_mask(graph)
    simple = list(non_cycle_findings(inferred, describer))
    rows = [end for end in distinct(graph.src[cyclic]).tolist() if end < graph.txn_count]
    # For registers, the stronger models have better evidence of their own.
    if kind.is_list_append or not implied_by("pram").isdisjoint(models):
        simple += session_violations(inferred, describer, rows, is_list_append=kind.is_list_append)
    cycles = find_cycles(
        graph,
        cyclic,
        writer_mask(columns),
        known=[finding.kind for finding in simple],
        requested=models if explain else (),
        deadline=budget.deadline,
    )
    findings = [
        *simple,
        *(cycle_finding(cycle, describer) for cycle in simplify_cycles(cycles.found, columns)),
    ]
    if any(finding.kind == "fractured-read" for finding in findings):
        vanished = find_vanishing_txns(
            inferred, describer, rows, tuple(findings), is_list_append=kind.is_list_append
        )
        findings += islice(vanished, EXAMPLES_MAX)
    broken = ruled_out_by(finding.kind for finding in findings)
    # For registers only cycles count: a read that is wrong by itself says nothing about the order.
    known_violated = (
        broken if kind.is_list_append else ruled_out_by(cycle.name for cycle in cycles.found)
    )
    orders = OrderSolver(
        inferred, graph, budget, is_list_append=kind.is_list_append, broken=known_violated
    )
    if cycles.undecided and budget.deadline():  # That no cycle was found then proves nothing.
        orders.answers = dict.fromkeys(IMPLIES, Solution.TIME_LIMIT) | orders.answers
    answers = {model: orders.answer(model) for model in models if model not in broken}
    without_order = [model for model, answer in answers.items() if answer is Solution.NO_ORDER]
    if explain and (without_order or not frozenset(broken).isdisjoint(models)):
        budget = orders.budget = budget.for_evidence()
    if explain and graph.txn_count <= _ALL_MODELS_TXNS_MAX and (broken or without_order):
        others = (model for model in IMPLIES if model not in (*broken, *answers))
        answers |= {model: orders.answer(model, tries_cases=False) for model in others}
    for model in _weakest_without_order(orders, without_order):
        if explain:
            findings.append(
                explain_no_order(
                    model, inferred, describer, infer, budget, is_list_append=kind.is_list_append
                )
            )
        else:
            findings.append(Finding(kind=ANOMALIES[model], txns=(), description=""))
    kinds = _anomaly_kinds(findings, answers)
    ruled_out = ruled_out_by(kinds)
    unproven = [model for model, answer in answers.items() if answer is not Solution.ORDER]
    return TransactionResult(
        inferred=inferred,
        findings=tuple(findings),
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=strongest_without((*ruled_out, *unproven)),
        undecided=cycles.undecided,
        answers=answers,
        ambiguity=_describe_ambiguity(inferred, describer),
    )


def _infer(columns: TxnColumns, kind: HistoryKind, assumed: KeyAssumptions | None) -> Inferred:
    inferred = (
        infer_from_lists(columns) if kind.is_list_append else infer_from_registers(columns, assumed)
    )
    if not kind.has_all_writes:
        # Any value may come from elsewhere, but a key that began with one cannot be empty.
        suspects = np.flatnonzero(inferred.problem_flags & GARBAGE)
        seen = columns.seen[columns.seen_offset[suspects]].tolist()
        is_value = np.array([columns.values[version] is not None for version in seen], np.bool_)
        inferred.problem_flags[suspects[is_value]] &= ~np.uint8(GARBAGE)
    return inferred


def _anomaly_kinds(findings: Iterable[Finding], answers: Mapping[str, Solution]) -> tuple[str, ...]:
    """Return the names of all anomalies: those in ``findings``, and those that ``answers`` implies.

    If no order of transactions satisfies a model, the matching anomaly (such as "no-serial-order")
    is added, unless an anomaly already in the list rules that model out.
    """
    kinds = list(dict.fromkeys(finding.kind for finding in findings))
    for model, demand in ORDER_SPECS.items():
        if answers.get(model) is Solution.NO_ORDER and model not in ruled_out_by(kinds):
            kinds.append(demand.anomaly)
    return tuple(kinds)


def _weakest_without_order(orders: OrderSolver, models: Iterable[str]) -> Iterator[str]:
    """Yield the weakest consistency models that fail because no order of transactions fits them.

    All of ``models`` fail in this way. If serializability is among them, but even read atomicity
    fails, only read atomicity is yielded. A model is skipped if an earlier result rules it out.
    """
    found: set[str] = set()
    for model in models:
        if model not in found:
            needed = implied_by(EQUIVALENT_MODEL.get(model, model)) | implied_by(model)
            weakest = next(
                each
                for each in ANOMALIES
                if each in needed and orders.answer(each, tries_cases=False) is Solution.NO_ORDER
            )
            found.update(ruled_out_by([ANOMALIES[weakest]]))
            yield weakest


def verdict_of(result: TransactionResult, models: Sequence[str]) -> Verdict:
    """Decide from the results of ``analyze`` whether the history is valid under ``models``.

    The consistency models must be given by their full names, not by aliases.
    """
    summary = _summary(result)
    broken = frozenset(result.ruled_out)
    if broken.isdisjoint(models):
        return _verdict_without_anomaly(result, models, summary)
    needed = frozenset().union(*map(implied_by, models))
    relevant = [f for f in result.findings if not needed.isdisjoint(RULES_OUT[f.kind])]
    # One cycle or read may be several anomalies. It is shown once, as the first of them.
    by_evidence: dict[object, list[Finding]] = {}
    for finding in relevant:
        by_evidence.setdefault(finding.steps or (finding.txns, finding.description), []).append(
            finding
        )
    evidence = [
        (same[0], tuple(dict.fromkeys(f.kind for f in same))) for same in by_evidence.values()
    ]
    # The weakest model that is broken is named first: it says most about the system.
    evidence.sort(key=lambda each: _strength(each[1]))
    return Invalid(
        tuple(first.anomaly(result.inferred, kinds, models) for first, kinds in evidence),
        summary,
        undecided=_timeout_verdict(result, models),
    )


def _strength(kinds: Iterable[str]) -> int:
    """Return a sort key: anomalies that break weaker consistency models get smaller keys."""
    return min(len(implied_by(model)) for kind in kinds for model in RULES_OUT[kind])


def _timeout_verdict(result: TransactionResult, models: Sequence[str]) -> Inconclusive | None:
    """Say which search for an anomaly that ``models`` forbid was given up, if any."""
    needed = frozenset().union(*map(implied_by, models))
    for name in result.undecided:
        if not needed.isdisjoint(RULES_OUT[name]):
            return Inconclusive(Cause.TIME_LIMIT, f"the search for {name} took too long")
    return None


def _verdict_without_anomaly(
    result: TransactionResult, models: Sequence[str], summary: str
) -> Verdict:
    columns = result.inferred.columns
    if given_up := _timeout_verdict(result, models):
        return given_up
    if result.ambiguity:
        return Inconclusive(Cause.INCOMPLETE_EVIDENCE, result.ambiguity)
    for model in models:
        answer = result.answers[model]
        if answer in (Solution.TIME_LIMIT, Solution.MEMORY_LIMIT):
            cause = Cause.TIME_LIMIT if answer is Solution.TIME_LIMIT else Cause.MEMORY_LIMIT
            reason = f"the search for an order that satisfies {model} was given up"
            return Inconclusive(cause, f"{reason}: {answer.value}")
        if answer is Solution.UNKNOWN:
            reason = f"reads reveal too little of the order of writes to decide about {model}"
            return Inconclusive(Cause.INCOMPLETE_EVIDENCE, reason)
    answered = int(np.count_nonzero(columns.outcome == OK))
    share = f"{answered:,} of {len(columns.index):,} transactions answered"
    note = f"{share}; but {summary}" if summary else share
    return conclude((), _count_observations(columns), note)


def _count_observations(columns: TxnColumns) -> Observations:
    """Count the informative reads.

    A read counts if it saw a value that some operation wrote, or if it found nothing in a key that
    some operation may have written. The initial state counts as written.
    """
    is_written = np.zeros(len(columns.values), dtype=np.bool_)
    is_written[columns.argument[columns.f == WRITE]] = True
    is_informative = is_written[columns.seen]
    if any(map(columns.values.count, EMPTY_VALUES)):  # Some versions stand for "nothing is there".
        nothing = [version for version, value in enumerate(columns.values) if value in EMPTY_VALUES]
        is_informative &= ~np.isin(columns.seen, nothing)
    informative = np.diff(np.concatenate([[0], np.cumsum(is_informative)])[columns.seen_offset])
    outcome = np.repeat(columns.outcome, np.diff(columns.offset))
    written = np.array([value is not None for value in columns.initial], dtype=np.bool_)
    written[columns.key[(columns.f == WRITE) & (outcome != FAILED)]] = True
    answered = (columns.f == READ) & (outcome == OK)
    used = int(np.count_nonzero(answered & ((informative > 0) | written[columns.key])))
    return Observations(used=used, what="reads that revealed state")


def _summary(result: TransactionResult) -> str:
    if not result.ruled_out:
        return ""
    weakest = describe_violated_levels(weakest_of(result.ruled_out))
    return (
        f"the history violates {weakest} ({', '.join(result.kinds)}); "
        f"it may still satisfy {', '.join(result.strongest) or 'none'}"
    )


def _describe_ambiguity(inferred: Inferred, describer: TxnDescriber) -> str:
    repeated = np.flatnonzero(inferred.writes.repeated)
    if not len(repeated):
        return ""
    version = int(repeated[0])
    key = describer.key(int(inferred.columns.version_key[version]))
    if version in inferred.columns.reset:
        return (
            f"{describer.value(version)} was written to {key},"
            " which looks the same as no write at all"
        )
    return (
        f"{describer.value(version)} was written to {key} more than once, so reads do not reveal "
        f"which write they saw"
    )
