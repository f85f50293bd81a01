"""A proof is a proof: if its caption claims no premise, its operations alone are invalid.

The tests go through all registered models, conditions and workloads, so new ones are covered
automatically.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import pytest

import hearsay
from hearsay.analysis.checks import run_checker
from hearsay.base.units import Nanos
from hearsay.checker.by_workload.failed_sources import attempted_writes
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.model import is_value_model
from hearsay.checker.interface.observations import elements_of
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.verdicts.anomalies import caption_of, premise_of
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.calls.call import (
    Add,
    Append,
    Call,
    Enqueue,
    Failed,
    Indeterminate,
    Ok,
    Txn,
    Write,
    functions_of,
    item_steps,
    key_of,
)
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.workloads.catalogue import WORKLOADS, all_checkers
from tests.checker.linearizability.explanation.test_true_proofs import (
    anomalies_of,
    printed,
    random_transactions,
)
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape, corrupted_history
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.workloads.flawed_stores import FLAWS, Store

SEEDS: Final = [
    range(6),
    pytest.param(range(6, 100), marks=pytest.mark.full),
    pytest.param(range(100, 1_000), marks=pytest.mark.soak),
]


def false_proofs(checker: Checker, history: History) -> Iterator[tuple[Anomaly, History]]:
    """Yield each anomaly whose operations are said to prove it but do not, with these."""
    for anomaly in anomalies_of(run_checker(checker, history, Budget())):
        if premise_of(anomaly) or not anomaly.evidence:
            continue
        # A reader of the proof does not know which reads are final.
        ops = [replace_fields(history.op(index), final=False) for index in anomaly.evidence]
        for proof in (ops, with_unknown_sources(ops, history)):
            alone = History(tuple(proof), initial=history.initial)
            if not isinstance(run_checker(checker, alone, Budget()), Invalid):
                yield anomaly, alone
                break


def with_unknown_sources(proof: list[Op], history: History) -> list[Op]:
    """Return ``proof`` after a write of unknown outcome for each value that it reads but lacks.

    Otherwise any read without its write would pass for a proof: of a value from nowhere.
    """
    steps = (step for op in history.ops for step in steps_of(op.call))
    kinds = {type(step) for step in steps if isinstance(step, Write | Append | Add | Enqueue)}
    if len(kinds) != 1:
        return proof
    (write,) = kinds

    written = {(key, value) for op in proof for key, value, _ in attempted_writes(op)}
    calls: dict[Call, None] = {}
    for op in proof:
        for step, answer in item_steps(op.call, op.outcome):
            for value in elements_of(answer):
                if type(value) is int and (key_of(step), value) not in written:
                    call: Any = write(key_of(step), value)
                    calls[Txn(op.call.key, (call,)) if isinstance(op.call, Txn) else call] = None

    sources = [
        Op(
            index=number,
            process=ProcessId(1_000_000 + number),
            call=call,
            outcome=Indeterminate("timed out"),
            invoked=Nanos(0),
            completed=FOREVER,
        )
        for number, call in enumerate(calls)
    ]
    return [*sources, *(replace_fields(op, index=op.index + len(sources)) for op in proof)]


def assert_true_proofs(cases: Iterable[tuple[Checker, History]]) -> None:
    for checker, history in cases:
        for anomaly, alone in false_proofs(checker, history):
            pytest.fail(f"{checker.name}: {anomaly.explanation}, but:\n{printed(alone)}")


def cases_of_model(name: str, seeds: range) -> Iterator[tuple[Checker, History]]:
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    conditions = list(Condition) if is_value_model(model) else [Condition.SEQUENTIAL]
    checkers = [WeakerChecker(model, condition, staleness_max_ns=1) for condition in conditions]
    for seed in seeds:
        rng = random.Random(seed)
        shape = Shape(ops=rng.randint(3, 10), spread=rng.choice([1, 4]))
        if name == "register":  # Its twin, the cas-register, has values that repeat.
            history = corrupted_history(rng, replace(shape, ops=2 * shape.ops, values=None))
        else:
            history = random_history(rng, shape, vocabulary, model, errs=0.3)
        if seed % 3 == 0:
            history = replace(history, last_reads_from=history.ops[-2].invoked)
        for checker in (LinearizabilityChecker(model), *checkers):
            yield checker, history


def cases_of_workload(name: str, seeds: range) -> Iterator[tuple[Checker, History]]:
    """Yield runs of stores with flaws, and a correct run in which some answers are replaced."""
    correct = pair_events(Store(name, seed=1, rate_hz=10).fake.journal())
    for seed in seeds:
        rng = random.Random(seed)
        if seed % 3 == 0:
            flaw = rng.choice(list(FLAWS.values()))
            history = pair_events(flaw(name, seed, rate_hz=10).fake.journal())
        else:
            history = with_wrong_answers(correct, rng)
        for checker in all_checkers(WORKLOADS[name]):
            yield checker, history


def with_wrong_answers(history: History, rng: random.Random) -> History:
    """Give some calls the answers of similar calls, or let them fail although they took effect."""
    ops = list(history.ops)
    answered = [(op, op.outcome) for op in ops if isinstance(op.outcome, Ok)]
    for op, outcome in rng.sample(answered, rng.randint(1, 3)):
        is_same_call = rng.random() < 0.7
        others = [
            answer
            for other, answer in answered
            if other.call == op.call or not is_same_call
            if functions_of(other.call) == functions_of(op.call)
            if len(answer.values) == len(outcome.values)
        ]
        wrong = rng.choice(others) if outcome.values else Failed("spoiled")
        ops[op.index] = replace_fields(op, outcome=wrong)
    return replace(history, ops=tuple(ops))


def cases_of_transactions(seeds: range) -> Iterator[tuple[Checker, History]]:
    for seed in seeds:
        for lists in (True, False):
            history, checker = random_transactions(seed, lists=lists)
            yield checker, history


@pytest.mark.parametrize("seeds", SEEDS, ids=["few", "many", "rest"])
@pytest.mark.parametrize("name", MODELS)
def test_a_proof_for_a_model_is_invalid_by_itself_under_each_condition(
    name: str, seeds: range
) -> None:
    assert_true_proofs(cases_of_model(name, seeds))


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(range(3), marks=pytest.mark.deep),
        pytest.param(range(3, 20), marks=pytest.mark.full),
        pytest.param(range(20, 200), marks=pytest.mark.soak),
    ],
    ids=["few", "many", "rest"],
)
@pytest.mark.parametrize("name", WORKLOADS)
def test_a_proof_for_a_workload_is_invalid_by_itself(name: str, seeds: range) -> None:
    assert_true_proofs(cases_of_workload(name, seeds))


@pytest.mark.parametrize("seeds", SEEDS, ids=["few", "many", "rest"])
def test_a_proof_about_transactions_is_invalid_by_itself(seeds: range) -> None:
    assert_true_proofs(cases_of_transactions(range(3 * seeds.start, 3 * seeds.stop)))


OVERWRITTEN: Final = parse_history("""
    0: write x 11     [1, 2]
    2: write x 22     [3, 4]
    3: write x 33     [5, 6]
    1: read x -> 11   [7, 8]""")


@pytest.mark.parametrize(
    ("condition", "caption"),
    [
        (Condition.REGULAR, "These operations alone prove it"),
        (Condition.BOUNDED_STALENESS, "These operations alone prove it"),
        (Condition.SAFE, "These operations show it, given that no other write overlapped the read"),
    ],
)
def test_a_stale_read_is_shown_with_the_first_overwriting_write(
    condition: Condition, caption: str
) -> None:
    checker = WeakerChecker(MODELS["register"](None), condition)
    (anomaly,) = anomalies_of(run_checker(checker, OVERWRITTEN, Budget()))
    assert anomaly.evidence == (0, 1, 3)
    assert caption_of(anomaly) == caption


def test_a_value_from_nowhere_needs_the_absence_of_its_write() -> None:
    history = parse_history("0: write x 1 [1, 2]\n1: read x -> 7 [3, 4]")
    checker = WeakerChecker(MODELS["register"](None), Condition.REGULAR)
    (anomaly,) = anomalies_of(run_checker(checker, history, Budget()))
    assert caption_of(anomaly).endswith("given that no other operation had written what was read")


@pytest.mark.parametrize("dropped", [0, 1], ids=["source", "overwriter"])
def test_an_incomplete_proof_is_noticed(dropped: int) -> None:
    class Careless(WeakerChecker):
        def check(self, history: History, budget: Budget) -> Verdict:
            verdict = super().check(history, budget)
            if history is not OVERWRITTEN:
                return verdict
            (anomaly,) = anomalies_of(verdict)
            return Invalid((replace(anomaly, evidence=(1 - dropped, 3)),))

    assert list(false_proofs(Careless(MODELS["register"](None), Condition.REGULAR), OVERWRITTEN))


def test_a_proof_can_be_pasted_into_a_file_and_checked(tmp_path: Path) -> None:
    shown = str(hearsay.check(OVERWRITTEN, model="register")).splitlines()
    pasted = tmp_path / "proof.txt"
    pasted.write_text("\n".join(line for line in shown if line.lstrip().startswith("op ")))
    assert hearsay.check(pasted, model="register").word == "invalid"
