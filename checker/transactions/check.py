"""Check which consistency models a history of transactions satisfies, as Elle does.

The check has three stages, all in ``_analyze_once``. It infers the dependencies between
transactions from what they read. It looks for reads that are wrong by themselves, and for cycles of
dependencies. Then, for each model that still stands, it searches for an order of the transactions
that explains all reads.

Two kinds of history need those stages more than once. If transactions scan, ``analyze_history``
checks them with and without the rows that the scans did not find. If a value was written to a key
twice, ``_AmbiguousAnalysis`` tries out which of the writes each read saw.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from hashlib import blake2b
from itertools import islice
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.ambiguous_reads import (
    DELETE_WROTE,
    INITIAL_WRITER,
    Decisions,
    ambiguity_of,
)
from hearsay.checker.transactions.anomalies import (
    Finding,
    cycle_finding,
    describe_violated_levels,
    find_vanishing_txns,
    missed_matches,
    non_cycle_findings,
    wrong_rows,
)
from hearsay.checker.transactions.common_jit import GARBAGE
from hearsay.checker.transactions.consistency_models import (
    ALLOW_PHANTOMS,
    IMPLIES,
    PHANTOM_NAMES,
    RULES_OUT,
    canonical_model_name,
    implied_by,
    ruled_out_by,
    strongest_without,
    weakest_of,
)
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, Cycles, find_cycles
from hearsay.checker.transactions.cycles.graph import Graph, cyclic_edge_mask
from hearsay.checker.transactions.cycles.simplification import simplify_cycles
from hearsay.checker.transactions.describer import TxnDescriber, describe_scan
from hearsay.checker.transactions.inference.base import Inferred, distinct, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.lists import infer_from_lists
from hearsay.checker.transactions.inference.registers import (
    infer_from_registers,
    writes_before_final_reads,
)
from hearsay.checker.transactions.options import (
    DEFAULT_MODELS,
    WORKLOADS,
    HistoryKind,
)
from hearsay.checker.transactions.polygraph.counterexample import (
    describe_no_order,
    explain_no_order,
)
from hearsay.checker.transactions.polygraph.decide import (
    ANOMALIES,
    EQUIVALENT_MODEL,
    ORDER_SPECS,
    OrderSolver,
    OrderSpec,
    without_client_order,
)
from hearsay.checker.transactions.polygraph.open_reads import OpenReadSolver
from hearsay.checker.transactions.polygraph.problem import OrderKind
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.scans import ScannedKeys, has_scans, item_reads
from hearsay.checker.transactions.sessions import session_violations
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Observations, Verdict, conclude
from hearsay.histories.calls.call import EMPTY_VALUES
from hearsay.histories.columns.txn_columns import (
    FAILED,
    OK,
    READ,
    WRITE,
    ScanReads,
    TxnColumns,
    to_txn_columns,
)
from hearsay.histories.history import History
from hearsay.histories.text.formatting import format_count
from hearsay.histories.text.notation import describe_key

_ALL_MODELS_TXNS_MAX: Final = 5_000
"""An invalid history of up to this many transactions is checked against every consistency model.

In larger histories, a valid order is searched for only under the models that the user asked for,
with and without the order of clients.  The number is a guess.
"""

_STEPS_MAX: Final = 200_000
_TRIES_MIN: Final = 64
_TRIES_MAX: Final = 1_000
"""The upper limit on attempts to guess which write each read saw, if values were written twice.

Each attempt checks the whole history, so long histories get fewer attempts: ``_STEPS_MAX`` divided
by the number of micro-operations, kept between ``_TRIES_MIN`` and ``_TRIES_MAX``.  All three
numbers are guesses.
"""

_CACHED_TRY_COST: Final = 0.1
"""An attempt whose result is already known counts as this share of an attempt; a guess."""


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
    ambiguity: str = ""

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
        models: Names of ``hearsay.checker.transactions.consistency_models``, or aliases.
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
    result = analyze_history(history, workload, requested, budget or Budget(), assumed)
    return verdict_of(result, requested)


def columns_of(history: History, workload: str, scans: ScanReads | None = None) -> TxnColumns:
    """Return the transactions of a history as arrays, with its initial state.

    ``scans`` says which keys a scan reads; by default it reads all in its range.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    is_list_append = WORKLOADS[workload].is_list_append
    if scans is None and not is_list_append and has_scans(history):
        scans = ScannedKeys(history).reads
    return to_txn_columns(
        history.ops,
        is_list_append=is_list_append,
        initial=history.initial.contents,
        reads_of_scan=scans,
    )


def infer_dependencies(history: History, workload: str, assumed: KeyAssumptions | None) -> Inferred:
    """Return what the reads and writes of a history reveal, without looking for anomalies.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    return _infer(columns_of(history, workload), WORKLOADS[workload], assumed)


def analyze_history(
    history: History,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None = None,
) -> TransactionResult:
    """Do as ``analyze``, but tell phantoms from other anomalies if the transactions scan.

    An anomaly is a phantom if it is gone once a scan counts as a read of only the rows it found.

    Raises:
        KeyError, MalformedHistory: As for ``check``.
    """
    if WORKLOADS[workload].is_list_append or not has_scans(history):
        return analyze(columns_of(history, workload), workload, models, budget, assumed)
    return _analyze_with_scans(history, workload, models, budget, assumed)


def _analyze_with_scans(
    history: History,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None,
) -> TransactionResult:
    # First, a scan reads its whole range. A model that allows phantoms demands only read committed
    # of the rows that the scan did not find.
    keys = ScannedKeys(history)
    range_models = dict.fromkeys(
        "read-committed" if model in ALLOW_PHANTOMS else model for model in models
    )
    columns = columns_of(history, workload, keys.reads)
    with_absent_rows = analyze(columns, workload, range_models, budget, assumed)
    if (wrong_scan := _wrong_scan_result(history, with_absent_rows, models)) is not None:
        return wrong_scan

    if with_absent_rows.satisfies(range_models):
        open_models = [model for model in models if model in ALLOW_PHANTOMS]
    else:
        # The history is invalid either way.  We only want to know whether that is a phantom.
        open_models = list(models)
        budget = budget.for_evidence()
    # Even anomalies that the models allow need the right names.
    if not open_models and not with_absent_rows.ruled_out:
        return _with_undecided_scan(with_absent_rows, keys)

    # Then, a scan reads only the rows that it found. What goes wrong even so is no phantom.
    columns = columns_of(history, workload, item_reads)
    found_rows_only = analyze(columns, workload, open_models, budget, assumed)
    if not found_rows_only.satisfies(models):
        return found_rows_only
    return _with_undecided_scan(_with_phantoms(found_rows_only, with_absent_rows), keys)


def _wrong_scan_result(
    history: History, result: TransactionResult, models: Collection[str]
) -> TransactionResult | None:
    """Return ``result`` with the scans that are wrong by themselves, if they violate ``models``."""
    describer = TxnDescriber(result.inferred, is_list_append=False)
    for find in (wrong_rows, missed_matches):
        found = tuple(islice(find(history, describer), EXAMPLES_MAX))
        shown = _with_findings_replaced(result, found, (finding.kind for finding in found))
        if not shown.satisfies(models):
            return shown
    return None


def _with_undecided_scan(result: TransactionResult, keys: ScannedKeys) -> TransactionResult:
    """Return ``result`` as an ambiguous one, if it is unclear what some scan had to return."""
    if keys.undecided is None:
        return result
    scan, key = keys.undecided
    reason = (
        f"the predicate of {describe_scan(scan)!r} cannot be decided: the history does not show"
        f" whether the scan had to return {describe_key(key)}"
    )
    return replace(result, ambiguity=result.ambiguity or reason)


def _with_phantoms(
    found_rows_only: TransactionResult, with_absent_rows: TransactionResult
) -> TransactionResult:
    """Combine two results, and name the anomalies that only the second one has as phantoms.

    In the first, a scan has read only the rows that it found.  In the second, it has also read nil
    from every other key in its range.
    """
    phantom_names = {
        kind: PHANTOM_NAMES.get(kind, kind)
        for kind in with_absent_rows.kinds
        if kind not in found_rows_only.kinds
    }
    findings = tuple(
        _renamed(finding, phantom_names[finding.kind])
        for finding in with_absent_rows.findings
        if finding.kind in phantom_names
    )
    kinds = tuple(dict.fromkeys((*found_rows_only.kinds, *phantom_names.values())))

    answers = {**found_rows_only.answers, **with_absent_rows.answers}
    answers |= {
        model: answer
        for model, answer in found_rows_only.answers.items()
        if model in ALLOW_PHANTOMS
    }

    proven = _proven_violations(found_rows_only, with_absent_rows)
    ruled_out = tuple(model for model in ruled_out_by(kinds) if model in proven)
    return TransactionResult(
        inferred=with_absent_rows.inferred,
        findings=findings,
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=_strongest(ruled_out, answers),
        undecided=(*with_absent_rows.undecided, *found_rows_only.undecided),
        answers=answers,
        ambiguity=with_absent_rows.ambiguity or found_rows_only.ambiguity,
    )


def _proven_violations(
    found_rows_only: TransactionResult, with_absent_rows: TransactionResult
) -> set[str]:
    """Return the models that are certainly violated.

    The names of the anomalies may suggest more: if values were written twice, an anomaly may be an
    example for one choice of writes only.
    """
    by_absent_rows = set(with_absent_rows.ruled_out)
    # An absent row violates a model that allows phantoms only if it violates even read committed.
    if with_absent_rows.satisfies(["read-committed"]):
        by_absent_rows -= ALLOW_PHANTOMS
    return by_absent_rows.union(found_rows_only.ruled_out)


def _renamed(finding: Finding, kind: str) -> Finding:
    if kind == finding.kind:
        return finding
    remark = "; this is a phantom, because it rests on a row that a scan did not find"
    headline = finding.headline + remark if finding.headline else ""
    return replace(finding, kind=kind, description=finding.description + remark, headline=headline)


def _with_findings_replaced(
    result: TransactionResult, findings: tuple[Finding, ...], kinds: Iterable[str]
) -> TransactionResult:
    """Return ``result`` with only these anomalies, and with the models that those rule out."""
    kinds = tuple(dict.fromkeys(kinds))
    ruled_out = ruled_out_by(kinds)
    return replace(
        result,
        findings=findings,
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=_strongest(ruled_out, result.answers),
    )


def _strongest(ruled_out: Iterable[str], answers: Mapping[str, Solution]) -> tuple[str, ...]:
    """Return the strongest models that are neither ruled out nor left unproven by ``answers``."""
    unproven = [model for model, answer in answers.items() if answer is not Solution.ORDER]
    return strongest_without((*ruled_out, *unproven))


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
    history_kind = WORKLOADS[workload]
    inferred = _infer(columns, history_kind, assumed)
    if not inferred.writes.repeated.any():
        return _analyze_once(inferred, history_kind, models, budget, assumed)
    return _AmbiguousAnalysis(inferred, history_kind, models, budget, assumed).result()


class _FailedTry(NamedTuple):
    """A choice of the writes that reads saw, and the models that it rules out."""

    ruled_out: tuple[str, ...]
    decided: Decisions


class _Attempt(NamedTuple):
    """Decisions that probably explain a history, or the proof that none can, or neither."""

    guess: Decisions | None = None
    refutation: TransactionResult | None = None


class _AmbiguousAnalysis:
    """Analyzes a history in which some reads may have seen any of several writes.

    A set of *decisions* says which write each of those reads saw. The history is valid if it is so
    under one such set. ``result`` tries the cheapest way first:

      1. Leave those reads out. An anomaly that remains is certain.
      2. Guess all decisions at once, which is done only for registers.
      3. Search through the combinations, for a limited number of tries.

    A delete writes nil. It is *blind* if its transaction had not read the key, and then needs a
    decision too: it may have been *idle*, which means that it found no row and wrote nothing.
    """

    def __init__(
        self,
        inferred: Inferred,
        history_kind: HistoryKind,
        models: Collection[str],
        budget: Budget,
        assumed: KeyAssumptions | None,
    ) -> None:
        self._inferred = inferred
        self._history_kind = history_kind
        self._models = models
        self._budget = budget
        self._assumed = assumed
        self._infer = partial(_infer, history_kind=history_kind, assumed=assumed)
        needed = frozenset().union(*map(implied_by, models))
        self._before_final = writes_before_final_reads(inferred, assumed or KeyAssumptions())
        self._ambiguity = ambiguity_of(
            inferred,
            is_list_append=history_kind.is_list_append,
            final_reads=self._before_final.read,
            # Repeatable read demands the same order as serializability (``EQUIVALENT_MODEL``).
            is_serial="repeatable-read" in needed,
        )
        steps = len(inferred.columns.f)
        self._tries_left: float = min(max(_STEPS_MAX // steps, _TRIES_MIN), _TRIES_MAX)
        self._failed_tries: list[_FailedTry] = []
        self._cache: dict[bytes, bool] = {}

    def result(self) -> TransactionResult:
        certain = self._without_choices()
        if not certain.satisfies(self._models):
            return certain

        guess, refutation = self._decide_all_at_once()
        if refutation is not None:
            return refutation

        with suppress(TimeoutError):
            explained = self._satisfying_result(guess)
            if explained is not None:
                # Another choice of writers may satisfy the stronger models that this one breaks.
                return replace(explained, kinds=certain.kinds, ruled_out=certain.ruled_out)
            if (refuted := self._after_failed_search()) is not None:
                return refuted

        # Neither validity nor a violation is proven.
        if self._budget.deadline():
            return replace(certain, answers=dict.fromkeys(self._models, Solution.TIME_LIMIT))
        reads = format_count(len(distinct(self._ambiguity.step_of_sighting)), "read")
        reason = _describe_ambiguity(self._inferred, self._describer())
        return replace(
            certain, ambiguity=f"{reason}: the check left out {reads} with no clear writer"
        )

    def _satisfying_result(self, guess: Decisions | None) -> TransactionResult | None:
        """Return the analysis under ``guess`` if the models hold, or else search for a choice."""
        if guess is not None:
            guessed = self._analyze(guess)
            if guessed.satisfies(self._models):
                return guessed
        found = self._ambiguity.search(self._holds, decided={})
        return None if found is None else self._analyze(found)

    def _describer(self) -> TxnDescriber:
        return TxnDescriber(self._inferred, is_list_append=self._history_kind.is_list_append)

    def _analyze(self, decided: Decisions, *, explain: bool = True) -> TransactionResult:
        inferred = self._infer(self._ambiguity.resolve(decided))
        return _analyze_once(
            inferred, self._history_kind, self._models, self._budget, self._assumed, explain=explain
        )

    def _without_choices(self) -> TransactionResult:
        """Return what is wrong whichever writes the reads saw."""
        inferred = self._inferred
        known: tuple[Finding, ...] = ()
        if not self._history_kind.is_list_append:
            # Resolving tells the writes apart, so that more dependencies are found.  But a read
            # that it leaves out may contradict its own transaction.
            known = tuple(non_cycle_findings(inferred, self._describer()))
            inferred = self._infer(self._ambiguity.resolve({}))
        return _analyze_once(
            inferred, self._history_kind, self._models, self._budget, self._assumed, known=known
        )

    def _decide_all_at_once(self) -> _Attempt:
        if self._history_kind.is_list_append:
            return _Attempt()
        if implied_by("strong-read-committed").issuperset(self._models):
            return _Attempt(guess=self._stalest_decisions())  # These models allow any stale read.
        return self._solve_registers()

    def _stalest_decisions(self) -> Decisions:
        """Let each read see the initial state if it can, and otherwise its likeliest write."""
        return {
            choice: INITIAL_WRITER if INITIAL_WRITER in candidates else candidates[0]
            for choice, candidates in enumerate(self._ambiguity.candidates_of_choice)
        }

    def _weakest_total_order_model(self) -> str:
        """Return the weakest model with a total order that implies all requested models."""
        return next(
            model
            for model, spec in ORDER_SPECS.items()
            if spec.kind.is_total and implied_by(model).issuperset(self._models)
        )

    def _solve_registers(self) -> _Attempt:
        """Search for a total order of the transactions, which decides all reads."""
        model = self._weakest_total_order_model()
        spec = ORDER_SPECS[model]
        new_solver = partial(
            OpenReadSolver, self._ambiguity, self._inferred, self._infer, spec, self._before_final
        )
        solver = new_solver()
        answer, decisions = solver.solve(self._budget)
        if answer is Solution.ORDER:
            return _Attempt(guess=decisions)
        if model not in (EQUIVALENT_MODEL.get(requested, requested) for requested in self._models):
            return _Attempt()  # No order for a stronger model proves nothing about those requested.

        # The solver took every blind delete for a write. An idle one would conflict with nobody.
        is_snapshot = spec.kind is OrderKind.SNAPSHOT
        if answer is Solution.NO_ORDER and is_snapshot and (idle := solver.maybe_idle()):
            solver = new_solver(left_out=idle)
            answer, _ = solver.solve(self._budget)
        if answer is not Solution.NO_ORDER:
            return _Attempt()
        return _Attempt(refutation=self._refutation(solver, spec))

    def _refutation(self, solver: OpenReadSolver, spec: OrderSpec) -> TransactionResult:
        """Return the result for a history of which ``solver`` has shown that it has no order."""
        self._budget = self._budget.for_evidence()
        example = self._analyze(solver.counterexample(self._budget))
        if example.satisfies(self._models) or self._budget.deadline():
            # No order exists, but the example that we picked does not show that, or time ran out.
            # So the anomaly is reported without evidence.
            finding = Finding(kind=spec.anomaly, txns=(), description=describe_no_order(spec))
            return _with_findings_replaced(example, (finding,), (finding.kind,))
        return _whichever_write(example, frozenset(ruled_out_by([spec.anomaly])))

    def _holds(self, decided: Decisions) -> bool:
        """Return whether the models hold; raise ``TimeoutError`` if the search must give up."""
        if self._tries_left <= 0 or self._budget.deadline():
            raise TimeoutError

        # Different decisions often give the same history: cache results, and charge less for hits.
        resolved = self._ambiguity.resolve(decided)
        parts = (
            resolved.offset,
            resolved.key,
            resolved.argument,
            resolved.seen_offset,
            resolved.seen,
        )
        digest = blake2b(b"".join(part.tobytes() for part in parts)).digest()
        self._tries_left -= _CACHED_TRY_COST if digest in self._cache else 1
        if digest not in self._cache:
            tried = self._analyze(decided, explain=False)
            self._cache[digest] = tried.satisfies(self._models)
            if not self._cache[digest]:
                self._failed_tries.append(_FailedTry(tried.ruled_out, decided))
        return self._cache[digest]

    def _after_failed_search(self) -> TransactionResult | None:
        """Return the violation that every choice of writes has, if the search tried them all."""
        ruled_out_by_try = [frozenset(failed.ruled_out) for failed in self._failed_tries]
        always_ruled_out = frozenset.intersection(*ruled_out_by_try)
        if self._history_kind.is_list_append:
            # The search assumed that all reads of a list agree on its order.  So it proves nothing
            # against the models that let them disagree.
            always_ruled_out &= frozenset(ruled_out_by(["incompatible-order"]))
        if not self._ambiguity.is_complete or always_ruled_out.isdisjoint(self._models):
            return None

        def badness(failed: _FailedTry) -> tuple[int, int, int]:
            """Prefer an example with few idle deletes, many decisions and few broken models."""
            ruled_out, decided = failed
            # An idle delete would be described as a read, which its transaction does not have.
            blind = self._ambiguity.blind_delete_of_choice
            idle = sum(decided.get(choice, DELETE_WROTE) != DELETE_WROTE for choice in blind)
            return idle, -len(decided), len(ruled_out)

        _, mildest = min(self._failed_tries, key=badness)
        return _whichever_write(self._analyze(mildest), always_ruled_out)


def _whichever_write(shown: TransactionResult, ruled_out: frozenset[str]) -> TransactionResult:
    """Present the anomalies of one choice of writes as an example of what all choices have."""
    proven = tuple(model for model in shown.ruled_out if model in ruled_out)
    return replace(
        shown,
        ruled_out=proven,
        strongest=strongest_without(proven),
        findings=tuple(replace(finding, is_example=True) for finding in shown.findings),
    )


def _analyze_once(
    inferred: Inferred,
    history_kind: HistoryKind,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None,
    *,
    explain: bool = True,
    known: Iterable[Finding] = (),
) -> TransactionResult:
    """Check a history without guessing which of several equal writes a read saw (see ``analyze``).

    If ``explain`` is false, only decide which of ``models`` are ruled out, without explaining why.
    ``known`` has anomalies that were found before.
    """
    infer = partial(_infer, history_kind=history_kind, assumed=assumed)
    graph = with_client_orders(inferred)
    describer = TxnDescriber(inferred, is_list_append=history_kind.is_list_append)
    findings, cycles = _direct_findings(
        inferred,
        graph,
        describer,
        models,
        budget,
        is_list_append=history_kind.is_list_append,
        explain=explain,
        known=known,
    )
    broken_directly = ruled_out_by(finding.kind for finding in findings)

    # A model that nothing has ruled out so far holds only if the transactions can be ordered.
    # For registers only cycles count: a read that is wrong by itself says nothing about the order.
    broken_for_orders = broken_directly
    if not history_kind.is_list_append:
        broken_for_orders = ruled_out_by(cycle.name for cycle in cycles.found)
    orders = OrderSolver(
        inferred,
        graph,
        budget,
        is_list_append=history_kind.is_list_append,
        broken=broken_for_orders,
    )
    if cycles.undecided and budget.deadline():  # That no cycle was found then proves nothing.
        orders.give_up_open_models()
    answers = {model: orders.answer(model) for model in models if model not in broken_directly}
    without_order = [model for model, answer in answers.items() if answer is Solution.NO_ORDER]

    if explain:
        is_invalid = bool(without_order) or not frozenset(broken_directly).isdisjoint(models)
        isolation_levels = []
        if is_invalid:
            orders.budget = budget.for_evidence()
            isolation_levels = _isolation_levels(models, broken_directly)
        # After any violation, decide all models, so that the weakest broken one can be named.
        if graph.txn_count <= _ALL_MODELS_TXNS_MAX and (broken_directly or without_order):
            others = (model for model in IMPLIES if model not in (*broken_directly, *answers))
            answers |= {model: orders.answer(model, tries_cases=False) for model in others}

        findings += (
            explain_no_order(
                model,
                inferred,
                describer,
                infer,
                orders.budget,
                is_list_append=history_kind.is_list_append,
            )
            for model in _weakest_without_order(orders, (*without_order, *isolation_levels))
        )
        # ``_weakest_without_order`` has decided those levels on its way.
        decided_levels = (level for level in isolation_levels if level in orders.answers)
        answers = {level: orders.answers[level] for level in decided_levels} | answers
    else:
        findings += (
            Finding(kind=ANOMALIES[model], txns=(), description="")
            for model in _weakest_without_order(orders, without_order)
        )

    kinds = _anomaly_kinds(findings, answers)
    ruled_out = ruled_out_by(kinds)
    return TransactionResult(
        inferred=inferred,
        findings=tuple(findings),
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=_strongest(ruled_out, answers),
        undecided=cycles.undecided,
        answers=answers,
    )


def _isolation_levels(models: Iterable[str], broken: Collection[str]) -> list[str]:
    """Return ``models`` without the order of clients, as far as they are not yet ``broken``.

    For example, strict serializability gives serializability.  These are checked after a violation,
    because a stale read must not hide broken isolation: that is another bug, and may have no cycle.
    """
    return [level for level in map(without_client_order, models) if level not in broken]


def _direct_findings(
    inferred: Inferred,
    graph: Graph,
    describer: TxnDescriber,
    models: Collection[str],
    budget: Budget,
    *,
    is_list_append: bool,
    explain: bool,
    known: Iterable[Finding],
) -> tuple[list[Finding], Cycles]:
    """Return the anomalies that need no search for an order, and the cycles among them."""
    cyclic = cyclic_edge_mask(graph)
    cyclic_rows = [node for node in distinct(graph.src[cyclic]).tolist() if node < graph.txn_count]
    findings = list(dict.fromkeys((*known, *non_cycle_findings(inferred, describer))))
    # For registers, look only if PRAM or one of its session guarantees was requested. The stronger
    # models have better evidence of their own.
    if is_list_append or not implied_by("pram").isdisjoint(models):
        findings += session_violations(
            inferred, describer, cyclic_rows, is_list_append=is_list_append
        )

    cycles = find_cycles(
        graph,
        cyclic,
        writer_mask(inferred.columns),
        known=[finding.kind for finding in findings],
        requested=models if explain else (),
        deadline=budget.deadline,
    )
    simplified = simplify_cycles(cycles.found, inferred.columns, describer.shows_append_order)
    findings += [cycle_finding(cycle, describer) for cycle in simplified]

    if any(finding.kind == "fractured-read" for finding in findings):
        vanished = find_vanishing_txns(
            inferred, describer, cyclic_rows, tuple(findings), is_list_append=is_list_append
        )
        findings += islice(vanished, EXAMPLES_MAX)
    return findings, cycles


def _infer(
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

    If serializability is among ``models``, but even read atomicity fails, only read atomicity is
    yielded. A model is skipped if an earlier result rules it out. Each is decided only when its
    turn comes, so that a long search takes no time from the proofs before it.
    """
    found: set[str] = set()
    for model in models:
        if model not in found and orders.answer(model) is Solution.NO_ORDER:
            needed = implied_by(EQUIVALENT_MODEL.get(model, model)) | implied_by(model)
            weakest = next(
                weaker
                for weaker in ANOMALIES
                if weaker in needed
                and orders.answer(weaker, tries_cases=False) is Solution.NO_ORDER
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
    evidence = _merge_by_evidence(relevant)
    # The weakest model that is broken is named first: it says most about the system.
    evidence.sort(key=lambda pair: _strength(pair[1]))
    return Invalid(
        tuple(first.anomaly(result.inferred, kinds, models, broken) for first, kinds in evidence),
        summary,
        undecided=_timeout_verdict(result, models),
    )


def _merge_by_evidence(findings: Iterable[Finding]) -> list[tuple[Finding, tuple[str, ...]]]:
    """Return the first finding for each cycle or read, with all the anomalies that this shows."""
    groups: dict[object, list[Finding]] = {}
    for finding in findings:
        evidence = finding.edges or (finding.txns, finding.description)
        groups.setdefault(evidence, []).append(finding)
    return [(same[0], tuple(dict.fromkeys(f.kind for f in same))) for same in groups.values()]


def _strength(kinds: Iterable[str]) -> int:
    """Return a sort key: anomalies that break weaker consistency models get smaller keys."""
    return min(len(implied_by(model)) for kind in kinds for model in RULES_OUT[kind])


def _timeout_verdict(result: TransactionResult, models: Sequence[str]) -> Inconclusive | None:
    """Say which search for an anomaly that ``models`` forbid was given up, if any."""
    needed = frozenset().union(*map(implied_by, models))
    for name in result.undecided:
        if not needed.isdisjoint(RULES_OUT[name]):
            return Inconclusive(Cause.TIME_LIMIT, f"the search for {name} took too long")
    for model in (*models, *map(without_client_order, models)):
        answer = result.answers.get(model)
        if answer in (Solution.TIME_LIMIT, Solution.MEMORY_LIMIT):
            cause = Cause.TIME_LIMIT if answer is Solution.TIME_LIMIT else Cause.MEMORY_LIMIT
            reason = f"the search for an order that satisfies {model} was given up"
            return Inconclusive(cause, f"{reason}: {answer.value}")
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
        if result.answers[model] is Solution.UNKNOWN:
            reason = f"reads reveal too little of the order of writes to decide about {model}"
            return Inconclusive(Cause.INCOMPLETE_EVIDENCE, reason)

    answered = int(np.count_nonzero(columns.outcome == OK))
    share = f"{answered:,} of {len(columns.index):,} transactions answered"
    note = f"{share}; but {summary}" if summary else share
    return conclude((), _count_observations(columns), note)


def _count_observations(columns: TxnColumns) -> Observations:
    """Count the informative reads.

    A read counts if it saw a value that some operation wrote, or if it found nothing in a key that
    some operation may have written. The initial state counts as written, and a delete does not.
    """
    is_written = np.zeros(len(columns.values), dtype=np.bool_)
    is_written[columns.argument[columns.f == WRITE]] = True
    is_informative = is_written[columns.seen]
    is_write = columns.f == WRITE
    if any(map(columns.values.count, EMPTY_VALUES)):  # Some versions stand for "nothing is there".
        nothing = [version for version, value in enumerate(columns.values) if value in EMPTY_VALUES]
        is_informative &= ~np.isin(columns.seen, nothing)
        is_write &= ~np.isin(columns.argument, nothing)

    # This is the number of informative values that each step saw.
    informative = np.diff(np.concatenate([[0], np.cumsum(is_informative)])[columns.seen_offset])
    outcome = np.repeat(columns.outcome, np.diff(columns.offset))
    written = np.array([value is not None for value in columns.initial], dtype=np.bool_)
    written[columns.key[is_write & (outcome != FAILED)]] = True
    answered = (columns.f == READ) & (outcome == OK)
    used = int(np.count_nonzero(answered & ((informative > 0) | written[columns.key])))
    return Observations(used=used, what="reads that revealed state")


def _summary(result: TransactionResult) -> str:
    if not result.ruled_out:
        return ""
    weakest = describe_violated_levels(weakest_of(result.ruled_out))
    is_example = any(finding.is_example for finding in result.findings)
    kinds = "" if is_example else f" ({', '.join(result.kinds)})"
    rest = f"; it may still satisfy {', '.join(result.strongest)}" if result.strongest else ""
    return f"the history violates {weakest}{kinds}{rest}"


def _describe_ambiguity(inferred: Inferred, describer: TxnDescriber) -> str:
    version = int(inferred.writes.repeated.argmax())
    key = describer.key(int(inferred.columns.version_key[version]))
    # ``reset`` has the versions that equal their key's initial value, as the nil of a delete does.
    if version in inferred.columns.reset:
        return (
            f"{describer.value(version)} was written to {key},"
            " which looks the same as no write at all"
        )
    return (
        f"{describer.value(version)} was written to {key} more than once, so reads do not reveal "
        f"which write they saw"
    )
