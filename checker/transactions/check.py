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
    implied_by,
    model_named,
    ruled_out_by,
    strongest_without,
    weakest_of,
)
from hearsay.checker.transactions.anomalies import (
    Finding,
    levels_broken,
    of_cycle,
    vanishing,
    without_cycles,
)
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, find_cycles
from hearsay.checker.transactions.cycles.graph import on_cycles
from hearsay.checker.transactions.cycles.simplification import simplify_cycles
from hearsay.checker.transactions.inference.base import Inferred, distinct, writing
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.lists import infer_from_lists
from hearsay.checker.transactions.inference.registers import infer_from_registers
from hearsay.checker.transactions.kernels import GARBAGE
from hearsay.checker.transactions.options import (
    DEFAULT_MODELS,
    WORKLOADS,
    HistoryKind,
    KeyAssumptions,
)
from hearsay.checker.transactions.polygraph.decide import ANOMALIES, DEMANDS, SAME_AS, Orders
from hearsay.checker.transactions.polygraph.missing import no_order
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.transactions.repeated import Decisions, ambiguity_of
from hearsay.checker.transactions.sessions import broken_guarantees
from hearsay.checker.transactions.words import Words
from hearsay.checker.verdict import Inconclusive, Invalid, Observations, Verdict, conclude
from hearsay.histories.call import NOTHING
from hearsay.histories.history import History
from hearsay.histories.quantities import format_count
from hearsay.histories.txn_columns import FAILED, OK, READ, WRITE, TxnColumns, to_txn_columns

_EVERYTHING_MAX: Final = 5_000
"""An invalid history of up to this many transactions is checked against every consistency model.

In larger histories, a valid order is searched for only under the models that the user asked for.
"""

_STEPS_MAX: Final = 200_000
_TRIES_MIN: Final = 64
_TRIES_MAX: Final = 1_000
"""The upper limit on attempts to guess which write each read saw, if values were written twice.

Each attempt judges the whole history, so long histories get fewer attempts: ``_STEPS_MAX`` divided
by the number of micro-operations, kept between ``_TRIES_MIN`` and ``_TRIES_MAX``.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionJudgement:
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
        ambiguous: The reason why the dependencies are incomplete, in words; empty if they are
            complete.
    """

    inferred: Inferred
    findings: tuple[Finding, ...]
    kinds: tuple[str, ...]
    ruled_out: tuple[str, ...]
    strongest: tuple[str, ...]
    undecided: tuple[str, ...]
    answers: Mapping[str, Solution]
    ambiguous: str

    def is_kept(self, models: Iterable[str]) -> bool:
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
    wanted = tuple(map(model_named, models))
    columns = columns_of(history, workload)
    return verdict_of(judge(columns, workload, wanted, budget or Budget(), assumed), wanted)


def columns_of(history: History, workload: str) -> TxnColumns:
    """Return the transactions of a history as arrays, with its initial state."""
    lists = WORKLOADS[workload].lists
    return to_txn_columns(history.ops, lists=lists, initial=history.initial.contents)


def inferred_from(history: History, workload: str, assumed: KeyAssumptions | None) -> Inferred:
    """Return what the reads and writes of a history reveal, without looking for anomalies."""
    return _inferred(columns_of(history, workload), WORKLOADS[workload], assumed)


def judge(
    columns: TxnColumns,
    workload: str,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None = None,
) -> TransactionJudgement:
    """Find every anomaly of a history, and decide which of the consistency ``models`` it meets.

    If a read may have seen one of several writes, it is enough that one choice of writes
    explains the history.

    Cost: O(n log n), plus searches if there are cycles, or if no order is obvious.
    """
    kind = WORKLOADS[workload]
    judgement = _judged(columns, kind, models, budget, assumed)
    if not judgement.ambiguous or not judgement.is_kept(models):
        return judgement
    ambiguity = ambiguity_of(columns, judgement.inferred.writes, lists=kind.lists)
    tries_left: float = min(max(_STEPS_MAX // len(columns.f), _TRIES_MIN), _TRIES_MAX)
    broken: list[tuple[tuple[str, ...], Decisions]] = []
    known: dict[bytes, bool] = {}

    def holds(decided: Decisions) -> bool:
        nonlocal tries_left
        if tries_left <= 0 or budget.deadline():
            raise TimeoutError
        # Different decisions often give the same history: cache results, and charge less for hits.
        some = ambiguity.resolve(decided)
        parts = some.offset, some.key, some.argument, some.seen_offset, some.seen
        digest = blake2b(b"".join(part.tobytes() for part in parts)).digest()
        tries_left -= 0.1 if digest in known else 1
        if digest not in known:
            tried = _judged(some, kind, models, budget, assumed, explains=False)
            known[digest] = tried.is_kept(models)
            if not known[digest]:
                broken.append((tried.ruled_out, decided))
        return known[digest]

    with suppress(TimeoutError):
        if (found := ambiguity.search(holds, {})) is not None:
            # Another choice of writers may satisfy the stronger models that this one breaks.
            guessed = _judged(ambiguity.resolve(found), kind, models, budget, assumed)
            return replace(guessed, kinds=judgement.kinds, ruled_out=judgement.ruled_out)
        always = frozenset.intersection(*(frozenset(ruled_out) for ruled_out, _ in broken))
        if kind.lists:  # The search assumed that all reads of a list agree on its order.
            always &= frozenset(ruled_out_by(["incompatible-order"]))
        if ambiguity.is_complete and not always.isdisjoint(models):
            _, mildest = min(broken, key=lambda each: (-len(each[1]), len(each[0])))
            shown = _judged(ambiguity.resolve(mildest), kind, models, budget, assumed)
            caveat = " (values were written repeatedly; invalid no matter which write was read)"
            return replace(
                shown,
                ruled_out=tuple(model for model in shown.ruled_out if model in always),
                findings=tuple(replace(f, sentence=f.sentence + caveat) for f in shown.findings),
            )
    reads = (
        f"the check left out {format_count(len(distinct(ambiguity.read)), 'read')}"
        " with no clear writer"
    )
    return replace(judgement, ambiguous=f"{judgement.ambiguous}: {reads}")


def _judged(
    columns: TxnColumns,
    kind: HistoryKind,
    models: Collection[str],
    budget: Budget,
    assumed: KeyAssumptions | None,
    *,
    explains: bool = True,
) -> TransactionJudgement:
    """Judge a history without guessing which of several equal writes a read saw (see ``judge``).

    If ``explains`` is false, only decide which of ``models`` are ruled out, without explaining why.
    """

    infer = partial(_inferred, kind=kind, assumed=assumed)
    inferred = infer(columns)
    graph = with_client_orders(inferred)
    words = Words(inferred, lists=kind.lists)
    cyclic = on_cycles(graph)
    simple = list(without_cycles(inferred, words))
    rows = [end for end in distinct(graph.src[cyclic]).tolist() if end < graph.txns]
    # For registers, the stronger models have better evidence of their own.
    if kind.lists or not implied_by("pram").isdisjoint(models):
        simple += broken_guarantees(inferred, words, rows, lists=kind.lists)
    cycles = find_cycles(
        graph,
        cyclic,
        writing(columns),
        known=[finding.kind for finding in simple],
        wanted=models if explains else (),
        deadline=budget.deadline,
    )
    findings = [
        *simple,
        *(of_cycle(cycle, words) for cycle in simplify_cycles(cycles.found, columns)),
    ]
    if any(finding.kind == "fractured-read" for finding in findings):
        vanished = vanishing(inferred, words, rows, tuple(findings), lists=kind.lists)
        findings += islice(vanished, EXAMPLES_MAX)
    broken = ruled_out_by(finding.kind for finding in findings)
    # For registers only cycles count: a read that is wrong by itself says nothing about the order.
    without = broken if kind.lists else ruled_out_by(cycle.name for cycle in cycles.found)
    orders = Orders(inferred, graph, budget, lists=kind.lists, broken=without)
    if cycles.undecided and budget.deadline():  # That no cycle was found then proves nothing.
        orders.known = dict.fromkeys(IMPLIES, Solution.TOO_LONG) | orders.known
    answers = {model: orders.answer(model) for model in models if model not in broken}
    without_order = [model for model, answer in answers.items() if answer is Solution.NO_ORDER]
    if explains and (without_order or not frozenset(broken).isdisjoint(models)):
        budget = orders.budget = budget.for_evidence()
    if explains and graph.txns <= _EVERYTHING_MAX and (broken or without_order):
        others = (model for model in IMPLIES if model not in (*broken, *answers))
        answers |= {model: orders.answer(model, tries_cases=False) for model in others}
    for model in _weakest_without_order(orders, without_order):
        if explains:
            findings.append(no_order(model, inferred, words, infer, budget, lists=kind.lists))
        else:
            findings.append(Finding(kind=ANOMALIES[model], txns=(), sentence=""))
    kinds = _kinds(findings, answers)
    ruled_out = ruled_out_by(kinds)
    unsure = [model for model, answer in answers.items() if answer is not Solution.ORDER]
    return TransactionJudgement(
        inferred=inferred,
        findings=tuple(findings),
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=strongest_without((*ruled_out, *unsure)),
        undecided=cycles.undecided,
        answers=answers,
        ambiguous=_ambiguity(inferred, words),
    )


def _inferred(columns: TxnColumns, kind: HistoryKind, assumed: KeyAssumptions | None) -> Inferred:
    inferred = infer_from_lists(columns) if kind.lists else infer_from_registers(columns, assumed)
    if not kind.closed:
        # Any value may come from elsewhere, but a key that began with one cannot be empty.
        suspects = np.flatnonzero(inferred.problem & GARBAGE)
        seen = columns.seen[columns.seen_offset[suspects]].tolist()
        is_value = np.array([columns.values[version] is not None for version in seen], np.bool_)
        inferred.problem[suspects[is_value]] &= ~np.uint8(GARBAGE)
    return inferred


def _kinds(findings: Iterable[Finding], answers: Mapping[str, Solution]) -> tuple[str, ...]:
    """Return the names of all anomalies: those in ``findings``, and those that ``answers`` implies.

    If no order of transactions satisfies a model, the matching anomaly (such as "no-serial-order")
    is added, unless an anomaly already in the list rules that model out.
    """
    kinds = list(dict.fromkeys(finding.kind for finding in findings))
    for model, demand in DEMANDS.items():
        if answers.get(model) is Solution.NO_ORDER and model not in ruled_out_by(kinds):
            kinds.append(demand.anomaly)
    return tuple(kinds)


def _weakest_without_order(orders: Orders, models: Iterable[str]) -> Iterator[str]:
    """Yield the weakest consistency models that fail because no order of transactions fits them.

    All of ``models`` fail in this way. If serializability is among them, but even read atomicity
    fails, only read atomicity is yielded. A model is skipped if an earlier result rules it out.
    """
    found: set[str] = set()
    for model in models:
        if model not in found:
            needed = implied_by(SAME_AS.get(model, model)) | implied_by(model)
            weakest = next(
                each
                for each in ANOMALIES
                if each in needed and orders.answer(each, tries_cases=False) is Solution.NO_ORDER
            )
            found.update(ruled_out_by([ANOMALIES[weakest]]))
            yield weakest


def verdict_of(judgement: TransactionJudgement, models: Sequence[str]) -> Verdict:
    """Decide from the results of ``judge`` whether the history is valid under ``models``.

    The consistency models must be given by their full names, not by aliases.
    """
    summary = _summary(judgement)
    broken = frozenset(judgement.ruled_out)
    if broken.isdisjoint(models):
        return _not_falsified(judgement, models, summary)
    needed = frozenset().union(*map(implied_by, models))
    relevant = [f for f in judgement.findings if not needed.isdisjoint(RULES_OUT[f.kind])]
    # One cycle or read may be several anomalies. It is shown once, as the first of them.
    alike: dict[object, list[Finding]] = {}
    for finding in relevant:
        alike.setdefault(finding.steps or (finding.txns, finding.sentence), []).append(finding)
    evidence = [(same[0], tuple(dict.fromkeys(f.kind for f in same))) for same in alike.values()]
    # The weakest model that is broken is named first: it says most about the system.
    evidence.sort(key=lambda each: _strength(each[1]))
    return Invalid(
        tuple(first.anomaly(judgement.inferred, kinds, models) for first, kinds in evidence),
        summary,
        undecided=_given_up(judgement, models),
    )


def _strength(kinds: Iterable[str]) -> int:
    """Return a sort key: anomalies that break weaker consistency models get smaller keys."""
    return min(len(implied_by(model)) for kind in kinds for model in RULES_OUT[kind])


def _given_up(judgement: TransactionJudgement, models: Sequence[str]) -> Inconclusive | None:
    """Say which search for an anomaly that ``models`` forbid was given up, if any."""
    needed = frozenset().union(*map(implied_by, models))
    for name in judgement.undecided:
        if not needed.isdisjoint(RULES_OUT[name]):
            return Inconclusive(Cause.TIME_LIMIT, f"the search for {name} took too long")
    return None


def _not_falsified(judgement: TransactionJudgement, models: Sequence[str], summary: str) -> Verdict:
    columns = judgement.inferred.columns
    if given_up := _given_up(judgement, models):
        return given_up
    if judgement.ambiguous:
        return Inconclusive(Cause.INCOMPLETE_EVIDENCE, judgement.ambiguous)
    for model in models:
        answer = judgement.answers[model]
        if answer in (Solution.TOO_LONG, Solution.TOO_LARGE):
            cause = Cause.TIME_LIMIT if answer is Solution.TOO_LONG else Cause.MEMORY_LIMIT
            reason = f"the search for an order that satisfies {model} was given up"
            return Inconclusive(cause, f"{reason}: {answer.value}")
        if answer is Solution.OPEN:
            reason = f"reads reveal too little of the order of writes to decide about {model}"
            return Inconclusive(Cause.INCOMPLETE_EVIDENCE, reason)
    answered = int(np.count_nonzero(columns.outcome == OK))
    share = f"{answered:,} of {len(columns.index):,} transactions answered"
    return conclude((), _observed(columns), f"{share}{summary and '; but '}{summary}")


def _observed(columns: TxnColumns) -> Observations:
    """Count the informative reads.

    A read counts if it saw a value that some operation wrote, or if it found nothing in a key that
    some operation may have written. The initial state counts as written.
    """
    made = np.zeros(len(columns.values), dtype=np.bool_)
    made[columns.argument[columns.f == WRITE]] = True
    tells = made[columns.seen]
    if any(map(columns.values.count, NOTHING)):  # Some versions stand for "nothing is there".
        nothing = [version for version, value in enumerate(columns.values) if value in NOTHING]
        tells &= ~np.isin(columns.seen, nothing)
    informative = np.diff(np.concatenate([[0], np.cumsum(tells)])[columns.seen_offset])
    outcome = np.repeat(columns.outcome, np.diff(columns.offset))
    written = np.array([value is not None for value in columns.initial], dtype=np.bool_)
    written[columns.key[(columns.f == WRITE) & (outcome != FAILED)]] = True
    answered = (columns.f == READ) & (outcome == OK)
    used = int(np.count_nonzero(answered & ((informative > 0) | written[columns.key])))
    return Observations(used=used, what="reads that revealed state")


def _summary(judgement: TransactionJudgement) -> str:
    if not judgement.ruled_out:
        return ""
    weakest = levels_broken(weakest_of(judgement.ruled_out))
    return (
        f"the history breaks {weakest} ({', '.join(judgement.kinds)}); "
        f"it may still satisfy {', '.join(judgement.strongest) or 'none'}"
    )


def _ambiguity(inferred: Inferred, words: Words) -> str:
    repeated = np.flatnonzero(inferred.writes.repeated)
    if not len(repeated):
        return ""
    version = int(repeated[0])
    key = words.key(int(inferred.columns.version_key[version]))
    if version in inferred.columns.reset:
        return (
            f"{words.value(version)} was written to {key}, which looks the same as no write at all"
        )
    return (
        f"{words.value(version)} was written to {key} more than once, so reads do not reveal "
        f"which write they saw"
    )
