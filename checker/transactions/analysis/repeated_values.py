"""Analyse a history in which a value was written to a key twice, so that reads are ambiguous."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import blake2b
from typing import Final, NamedTuple

from hearsay.checker.interface.base import Budget, Deadline
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.ambiguous_reads import (
    DELETE_WROTE,
    INITIAL_WRITER,
    Ambiguity,
    Decisions,
    ambiguity_of,
)
from hearsay.checker.transactions.analysis.result import (
    TransactionResult,
    with_findings_replaced,
)
from hearsay.checker.transactions.analysis.single_pass import analyze_once, infer_from_columns
from hearsay.checker.transactions.analysis.wrong_reads import non_cycle_findings
from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.consistency_models import (
    implied_by,
    ruled_out_by,
    strongest_without,
)
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, distinct
from hearsay.checker.transactions.inference.registers import (
    writes_before_final_reads,
)
from hearsay.checker.transactions.options import (
    HistoryKind,
)
from hearsay.checker.transactions.polygraph.counterexample import (
    describe_no_order,
)
from hearsay.checker.transactions.polygraph.decide import (
    EQUIVALENT_MODEL,
    ORDER_SPECS,
    OrderSpec,
)
from hearsay.checker.transactions.polygraph.open_reads import OpenReadSolver
from hearsay.checker.transactions.polygraph.problem import OrderKind
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.histories.columns.txn_columns import (
    TxnColumns,
)
from hearsay.histories.text.formatting import format_count

_STEPS_MAX: Final = 200_000
_TRIES_MIN: Final = 64
_TRIES_MAX: Final = 1_000
"""The upper limit on tries to guess which write each read saw, if values were written twice.

Each try checks the whole history, so long histories get fewer tries: ``_STEPS_MAX`` divided
by the number of micro-operations, kept between ``_TRIES_MIN`` and ``_TRIES_MAX``.  All three
numbers are guesses.
"""

_CACHED_TRY_COST: Final = 0.1
"""A try whose result is already known counts as this share of a try; a guess."""


class _FailedTry(NamedTuple):
    """A choice of the writes that reads saw, and the models that it rules out."""

    ruled_out: tuple[str, ...]
    decided: Decisions


class _GaveUp(Exception):
    """The search for a choice of writes has run out of tries or of time."""


class _Tries:
    """Tries out choices of writes for ``Ambiguity.search``, a limited number of times.

    Args:
        ambiguity: The reads to decide.
        step_count: The number of micro-operations in the history.
        ruled_out_under: Returns the models that a choice of writes rules out.
        models: The models that must hold.
        deadline: Returns true once the time is up.

    Attributes:
        failed: The tries so far under which ``models`` did not hold.
    """

    def __init__(
        self,
        ambiguity: Ambiguity,
        step_count: int,
        ruled_out_under: Callable[[Decisions], tuple[str, ...]],
        models: Collection[str],
        deadline: Deadline,
    ) -> None:
        self._ambiguity = ambiguity
        self._ruled_out_under = ruled_out_under
        self._models = frozenset(models)
        self._deadline = deadline
        self._left: float = min(max(_STEPS_MAX // step_count, _TRIES_MIN), _TRIES_MAX)
        self._holds_by_digest: dict[bytes, bool] = {}
        """Different decisions often give the same history, which is checked only once."""
        self.failed: list[_FailedTry] = []

    def try_out(self, decided: Decisions) -> bool:
        """Return whether the models hold under ``decided``, or raise ``_GaveUp``."""
        if self._left <= 0 or self._deadline():
            raise _GaveUp

        digest = _digest(self._ambiguity.resolve(decided))
        if digest in self._holds_by_digest:
            self._left -= _CACHED_TRY_COST
            return self._holds_by_digest[digest]

        self._left -= 1
        ruled_out = self._ruled_out_under(decided)
        holds = self._holds_by_digest[digest] = self._models.isdisjoint(ruled_out)
        if not holds:
            self.failed.append(_FailedTry(ruled_out, decided))
        return holds


def _digest(resolved: TxnColumns) -> bytes:
    parts = (resolved.offset, resolved.key, resolved.argument, resolved.seen_offset, resolved.seen)
    return blake2b(b"".join(part.tobytes() for part in parts)).digest()


class _Shortcut(NamedTuple):
    """Decisions that probably explain a history, or the proof that none can, or neither."""

    guess: Decisions | None = None
    refutation: TransactionResult | None = None


class AmbiguousAnalysis:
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
        self._infer = partial(infer_from_columns, history_kind=history_kind, assumed=assumed)
        needed = frozenset().union(*map(implied_by, models))
        self._before_final = writes_before_final_reads(inferred, assumed or KeyAssumptions())
        self._ambiguity = ambiguity_of(
            inferred,
            is_list_append=history_kind.is_list_append,
            final_reads=self._before_final.read,
            # Repeatable read demands the same order as serializability (``EQUIVALENT_MODEL``).
            is_serial="repeatable-read" in needed,
        )

    def result(self) -> TransactionResult:
        certain = self._without_choices()
        if not certain.satisfies(self._models):
            return certain

        guess, refutation = self._decide_all_at_once()
        if refutation is not None:
            return refutation

        if guess is not None:
            guessed = self._analyze_under(guess, self._budget)
            if guessed.satisfies(self._models):
                return _with_only_certain_violations(guessed, certain)

        with suppress(_GaveUp):
            if (searched := self._search(certain)) is not None:
                return searched
        return self._undecided(certain)

    def _undecided(self, certain: TransactionResult) -> TransactionResult:
        """Return ``certain`` with the reason why neither validity nor a violation is proven."""
        if self._budget.deadline():
            return replace(certain, answers=dict.fromkeys(self._models, Solution.TIME_LIMIT))
        reads = format_count(len(distinct(self._ambiguity.step_of_observation)), "read")
        reason = _describe_ambiguity(self._inferred, self._describer())
        return replace(
            certain, ambiguity=f"{reason}: the check left out {reads} with no clear writer"
        )

    def _search(self, certain: TransactionResult) -> TransactionResult | None:
        """Search for a choice of writes that fits the models; ``None`` if nothing is proven."""

        def ruled_out_under(decided: Decisions) -> tuple[str, ...]:
            return self._analyze_under(decided, self._budget, explain=False).ruled_out

        step_count = len(self._inferred.columns.f)
        tries = _Tries(
            self._ambiguity, step_count, ruled_out_under, self._models, self._budget.deadline
        )
        found = self._ambiguity.search(tries.try_out, decided={})
        if found is None:
            return self._violation_of_all(tries.failed)
        return _with_only_certain_violations(self._analyze_under(found, self._budget), certain)

    def _describer(self) -> TxnDescriber:
        return TxnDescriber(self._inferred, is_list_append=self._history_kind.is_list_append)

    def _analyze_under(
        self, decided: Decisions, budget: Budget, *, explain: bool = True
    ) -> TransactionResult:
        inferred = self._infer(self._ambiguity.resolve(decided))
        return analyze_once(
            inferred, self._history_kind, self._models, budget, self._assumed, explain=explain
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
        return analyze_once(
            inferred, self._history_kind, self._models, self._budget, self._assumed, known=known
        )

    def _decide_all_at_once(self) -> _Shortcut:
        if self._history_kind.is_list_append:
            return _Shortcut()
        if implied_by("strong-read-committed").issuperset(self._models):
            return _Shortcut(guess=self._stalest_decisions())  # These models allow any stale read.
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

    def _solve_registers(self) -> _Shortcut:
        """Search for a total order of the transactions, which decides all reads."""
        model = self._weakest_total_order_model()
        spec = ORDER_SPECS[model]
        new_solver = partial(
            OpenReadSolver, self._ambiguity, self._inferred, self._infer, spec, self._before_final
        )
        solver = new_solver()
        answer, decisions = solver.solve(self._budget)
        if answer is Solution.ORDER:
            return _Shortcut(guess=decisions)
        if model not in (EQUIVALENT_MODEL.get(requested, requested) for requested in self._models):
            # No order for a stronger model proves nothing about those requested.
            return _Shortcut()

        # The solver took every blind delete for a write. An idle one would conflict with nobody.
        is_snapshot = spec.kind is OrderKind.SNAPSHOT
        if answer is Solution.NO_ORDER and is_snapshot and (idle := solver.maybe_idle()):
            solver = new_solver(left_out=idle)
            answer, _ = solver.solve(self._budget)
        if answer is not Solution.NO_ORDER:
            return _Shortcut()
        return _Shortcut(refutation=self._refutation(solver, spec))

    def _refutation(self, solver: OpenReadSolver, spec: OrderSpec) -> TransactionResult:
        """Return the result for a history of which ``solver`` has shown that it has no order."""
        budget = self._budget.for_evidence()
        example = self._analyze_under(solver.counterexample(budget), budget)
        if example.satisfies(self._models) or budget.deadline():
            # No order exists, but the example that we picked does not show that, or time ran out.
            # So the anomaly is reported without evidence.
            finding = Finding(kind=spec.anomaly, txns=(), description=describe_no_order(spec))
            return with_findings_replaced(example, (finding,), (finding.kind,))
        return _whichever_write(example, frozenset(ruled_out_by([spec.anomaly])))

    def _violation_of_all(self, failed_tries: Sequence[_FailedTry]) -> TransactionResult | None:
        """Return the violation that every choice of writes has, if the search tried them all."""
        ruled_out_by_try = [frozenset(failed.ruled_out) for failed in failed_tries]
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

        _, mildest = min(failed_tries, key=badness)
        return _whichever_write(self._analyze_under(mildest, self._budget), always_ruled_out)


def _with_only_certain_violations(
    explained: TransactionResult, certain: TransactionResult
) -> TransactionResult:
    """Take back what ``explained`` says against stronger models: other choices may satisfy them."""
    return replace(explained, kinds=certain.kinds, ruled_out=certain.ruled_out)


def _whichever_write(shown: TransactionResult, ruled_out: frozenset[str]) -> TransactionResult:
    """Present the anomalies of one choice of writes as an example of what all choices have."""
    proven = tuple(model for model in shown.ruled_out if model in ruled_out)
    return replace(
        shown,
        ruled_out=proven,
        strongest=strongest_without(proven),
        findings=tuple(replace(finding, is_example=True) for finding in shown.findings),
    )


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
