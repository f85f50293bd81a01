"""Proofs are small and sound, and contain no read that failed or got no answer."""

from __future__ import annotations

import random
from dataclasses import replace
from itertools import product
from typing import Any

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.explanation.sums import explain_sums
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.models.counter import Counter
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Valid, Verdict
from hearsay.histories.calls.call import Failed, Increment, Ok, Read
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability import random_objects
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.oracles.random_histories import Shape
from tests.tiers import deep_after, full_after

COUNT_TO_60 = [f"increment x 2 -> {2 * n}" for n in range(1, 31)]
UP_AND_DOWN = replace(
    random_objects.SUBJECTS["counter"],
    choose=lambda rng, *_: Increment("x", rng.randint(-2, 3)) if rng.random() < 0.7 else Read("x"),
)


def history_of(earlier: list[str], *last: str) -> History:
    """Return the calls ``earlier``, one after the other, and the lines ``last`` from time 100."""
    lines = (f"9: {call} [{2 * n}, {2 * n + 1}]" for n, call in enumerate(earlier))
    return parse_history("\n".join((*lines, *last)))


def first_anomaly(verdict: Verdict) -> Anomaly:
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0]


def proof_of(history: History, model: str) -> Anomaly:
    return first_anomaly(check(history, MODELS[model](None)))


def is_unanswered_read(op: Op) -> bool:
    return not isinstance(op.outcome, Ok) and op.call.read_only


BOTH_FROM_60 = ("0: increment x 2 -> 62 [100, 102]", "1: increment x 3 -> 63 [101, 103]")


@pytest.mark.parametrize(
    ("others", "size"),
    [
        ((), 2),
        (("2: increment x 5: unknown [70, ?]", "3: read x: unknown [100, ?]"), 2),
        (("2: increment x -2: failed [100, 103]",), 2),
        (("2: increment x -2 -> 58 [70, 71]", "2: increment x 2 -> 60 [72, 73]"), 2),
        (("2: read x -> 63 [102, 102]",), 2),
        (("2: increment x -7: unknown [70, ?]",), 3),
    ],
)
def test_two_increments_from_one_sum_are_a_lost_update(others: tuple[str, ...], size: int) -> None:
    anomaly = proof_of(history_of(COUNT_TO_60, *BOTH_FROM_60, *others), "counter")
    assert anomaly.headline.startswith("Lost update on x: ")
    assert (len(anomaly.evidence), anomaly.given) == (size, "")


def test_they_are_no_lost_update_if_a_decrement_can_have_brought_the_sum_back() -> None:
    calls = (*BOTH_FROM_60, "2: increment x -2: unknown [70, ?]")
    assert isinstance(check(history_of(COUNT_TO_60, *calls), Counter()), Valid)
    anomaly = proof_of(history_of(COUNT_TO_60, *calls, "0: read x -> 70 [110, 111]"), "counter")
    assert anomaly.symptom == "impossible-read"


def test_a_missed_increment_without_a_sum_is_shown_between_two_answers() -> None:
    last = ("0: increment x 1: ok [100, 101]", "1: read x -> 60 [102, 103]")
    anomaly = proof_of(history_of(COUNT_TO_60, *last), "counter")
    assert (anomaly.evidence, anomaly.given) == ((29, 30, 31), "")


def test_two_puts_for_one_version_are_a_lost_update() -> None:
    puts = [f"put x {n} {n} -> true" for n in range(30)]
    anomaly = proof_of(history_of(puts, "0: put x 77 29 -> true [100, 101]"), "versioned-kv")
    assert anomaly.headline.startswith("Lost update on x: ")
    assert anomaly.evidence == (29, 30)


def test_a_proof_that_needs_a_long_chain_says_so_and_keeps_its_headline() -> None:
    chain = ["write x 0: ok", *(f"cas x {n} -> {n + 1}: swapped" for n in range(30))]
    anomaly = proof_of(history_of(chain, "0: read x -> 29 [100, 101]"), "cas-register")
    assert anomaly.headline.startswith("Missed write on x: ")
    assert (anomaly.evidence, anomaly.given) == ((30, 31), "the answers before them")


def test_a_cycle_skips_the_appends_between_two_others() -> None:
    appends = [f"txn {{ append x {n} }}: ok" for n in range(1, 29)]
    history = history_of(
        ["txn { append x 0; read y } -> [1]", *appends, "txn { append x 29; append y 1 }: ok"],
        f"0: txn {{ read x }} -> {list(range(30))} [100, 101]",
    )
    verdict = TransactionChecker(models=("read-committed",)).check(history, Budget())
    assert len(first_anomaly(verdict).evidence) <= 3


@pytest.mark.parametrize("first_seed", full_after(1, range(0, 2_000, 100)))
def test_two_answers_of_a_counter_are_blamed_only_if_no_initial_sum_explains_them(
    first_seed: int,
) -> None:
    proofs = 0
    for seed in range(first_seed, first_seed + 100):
        rng = random.Random(seed)
        make = rng.choice([random_objects.correct_history, random_objects.corrupted_history])
        history = make(rng, Shape(ops=rng.randint(3, 9)), UP_AND_DOWN)
        if (found := explain_sums(history.ops, rng.choice(history.ops), is_version=False)) is None:
            continue
        proofs += 1
        proof = sorted(found[1], key=lambda op: op.index)
        assert not any(isinstance(op.outcome, Failed) for op in proof)
        reach = sum(abs(op.call.by) for op in history.ops if isinstance(op.call, Increment)) + 3
        for ops, initial in product((proof, history.ops), range(-reach, reach + 1)):
            assert not is_linearizable(ops, Counter(initial)), seed
    assert proofs


def with_one_lost_change(subject: random_objects.Subject, after: int) -> random_objects.Subject:
    """Return an object that forgets the first change after its first ``after`` calls."""
    calls, lost = 0, False

    def run(state: Any, call: Any) -> Any:
        nonlocal calls, lost
        calls += 1
        did = subject.run(state, call)
        if did is None or calls <= after or lost or did[1] == state:
            return did
        lost = True
        return did[0], state

    return replace(subject, run=run)


@pytest.mark.parametrize(
    "name",
    deep_after(
        1, ["counter", *sorted(random_objects.SUBJECTS.keys() & MODELS.keys() - {"counter"})]
    ),
)
def test_a_long_history_of_a_stock_model_has_a_short_proof(name: str) -> None:
    model = MODELS[name](2 if name == "semaphore" else None)
    for seed in range(4):
        subject = with_one_lost_change(random_objects.SUBJECTS[name], after=60)
        shape = Shape(ops=100, values=None, unknown=0.03)
        history = random_objects.correct_history(random.Random(seed), shape, subject)
        if isinstance(verdict := check(history, model), Invalid):
            proof = list(map(history.op, verdict.anomalies[0].evidence))
            assert len(proof) <= 12, seed
            assert not any(map(is_unanswered_read, proof)), seed
