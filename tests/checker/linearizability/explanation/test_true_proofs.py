"""Every statement in a printed proof is true of the history."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.models.sets import SetModel
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_op
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability import random_objects
from tests.checker.linearizability.explanation import claims as object_claims
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.oracles import random_histories
from tests.checker.statements import Facts
from tests.checker.transactions import claims as transaction_claims
from tests.checker.transactions.random_histories import any_history, small_history

LEVELS = (
    *("strict-serializable", "serializable", "strong-session-snapshot-isolation", "causal"),
    *("snapshot-isolation", "read-atomic", "causal-cerone", "prefix", "repeatable-read"),
    *("parallel-snapshot-isolation", "strong-session-read-committed", "update-serializable"),
)
MODELS: dict[str, Model[Any]] = {
    "register": CasRegister(),
    "list-append": AppendList(),
    "growing set": SetModel(),
}
SEEDS = [
    range(12),
    pytest.param(range(12, 500), marks=pytest.mark.full),
    pytest.param(range(500, 3_000), marks=pytest.mark.soak),
]


def anomalies_of(verdict: Verdict) -> tuple[Anomaly, ...]:
    return verdict.anomalies if isinstance(verdict, Invalid) else ()


def problems_of_transactions(history: History, checker: TransactionChecker) -> Iterator[str]:
    for anomaly in anomalies_of(run_checker(checker, history, Budget())):
        facts = Facts(history, anomaly, has_assumptions=checker.assumed is not None)
        yield from transaction_claims.false_statements(facts)


def random_transactions(seed: int, *, lists: bool) -> tuple[History, TransactionChecker]:
    rng = random.Random(seed)
    if seed % 2:
        history = any_history(rng, lists=lists)
    else:
        history = small_history(rng, lists=lists, read_back=rng.random() < 0.5)
    if rng.random() < 0.3:
        history = replace(history, last_reads_from=history.ops[-1].invoked)
    assumed = None if lists or rng.random() < 0.8 else KeyAssumptions(sequential_keys=True)
    level = rng.choice(LEVELS) if rng.random() < 0.7 else LEVELS[0]
    return history, TransactionChecker("append" if lists else "wr", (level,), assumed)


def problems_of_object(seed: int, name: str) -> tuple[History, list[str]]:
    rng = random.Random(seed)
    shape = random_histories.Shape(ops=rng.randint(3, 10), values=rng.choice([None, 3]))
    subject = random_objects.SUBJECTS[name]
    if name == "register":
        spoil = rng.choice([random_histories.corrupted_history, random_histories.nonsense_history])
        history = spoil(rng, shape)
    else:
        history = random_objects.corrupted_history(rng, shape, subject)
    checker, model = LinearizabilityChecker(MODELS[name]), subject.model
    found: list[str] = []
    for anomaly in anomalies_of(run_checker(checker, history, Budget())):
        found += object_claims.false_statements(Facts(history, anomaly))
        if not anomaly.given and is_linearizable(history.only(anomaly.evidence).ops, model):
            found.append(f"the operations {anomaly.evidence} alone prove nothing")
    return history, found


def printed(history: History) -> str:
    return "\n".join(map(describe_op, history.ops))


@pytest.mark.parametrize("seeds", SEEDS, ids=["few", "many", "rest"])
@pytest.mark.parametrize("lists", [True, False], ids=["lists", "registers"])
def test_proofs_about_transactions_are_true(seeds: range, *, lists: bool) -> None:
    for seed in seeds:
        history, checker = random_transactions(seed, lists=lists)
        assert not list(problems_of_transactions(history, checker)), (
            f"{checker}\n{printed(history)}"
        )


@pytest.mark.parametrize("seeds", SEEDS, ids=["few", "many", "rest"])
@pytest.mark.parametrize("name", MODELS)
def test_proofs_of_nonlinearizability_are_true(seeds: range, name: str) -> None:
    for seed in seeds:
        history, found = problems_of_object(seed, name)
        assert not found, printed(history)


INTERLEAVED = parse_history("""
    0: txn { append x 1; append x 2 } [0, 9]
    1: txn { append x 3; append x 4; append x 5 } [0, 9]
    2: txn { read x } -> [3, 4, 1, 2, 5] [10, 11]""")


def test_interleaved_appends_are_ordered_as_the_list_shows_them() -> None:
    checker = TransactionChecker(models=("serializable",))
    assert not list(problems_of_transactions(INTERLEAVED, checker))
    cycle = anomalies_of(checker.check(INTERLEAVED, Budget()))[0]
    assert "appended 5 to x after T1 appended 2" in " ".join(cycle.details)


@pytest.mark.parametrize(
    ("wrong", "problem"), [("appended 3 to x after", "false: "), ("put 5 after", "unchecked: ")]
)
def test_a_false_or_unknown_statement_is_noticed(wrong: str, problem: str) -> None:
    cycle = anomalies_of(TransactionChecker().check(INTERLEAVED, Budget()))[0]
    details = tuple(line.replace("appended 5 to x after", wrong) for line in cycle.details)
    facts = Facts(INTERLEAVED, replace(cycle, details=details))
    assert next(transaction_claims.false_statements(facts)).startswith(problem)
