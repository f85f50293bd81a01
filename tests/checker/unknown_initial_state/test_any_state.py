"""If nobody knows the initial state, a history is invalid only if no state explains it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.by_workload.causal import CausalChecker
from hearsay.checker.by_workload.monotonic import MonotonicChecker
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.interface.base import Budget, Checker, no_deadline
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.locks import ReentrantMutex
from hearsay.checker.models.register import CasRegister
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.unknown_initial_state import any_state
from hearsay.checker.unknown_initial_state.any_state import AnyInitialStateChecker
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from hearsay.workloads.catalogue import all_checkers, workload
from tests.checker.examples import Checks, check_examples
from tests.checker.verdicts.verdicts import valid
from tests.golden_files import GoldenFiles


def from_any_state(checker: Checker, functions: str) -> Callable[[History], Verdict]:
    wrapped = AnyInitialStateChecker(checker, frozenset(functions.split()), run_checker)
    return lambda history: wrapped.check(history, Budget())


CHECKS: Checks = {
    "bank of 10": from_any_state(BankChecker(total=10), "transfer txn read"),
    "causal": from_any_state(CausalChecker(), "read write"),
    "reentrant lock": from_any_state(LinearizabilityChecker(ReentrantMutex()), "acquire release"),
    "monotonic": from_any_state(MonotonicChecker(), "increment read"),
    "queue": from_any_state(all_checkers(workload("queue"))[0], "enqueue dequeue"),
    "total-queue": from_any_state(TotalQueueChecker(), "enqueue dequeue"),
    **{
        condition.value: from_any_state(WeakerChecker(CasRegister(), condition), "read write")
        for condition in (Condition.SEQUENTIAL, Condition.SAFE)
    },
    **{
        model: from_any_state(TransactionChecker("wr", (model,)), "txn read write")
        for model in ("serializable", "strict-serializable")
    },
}


def test_examples(golden: GoldenFiles) -> None:
    check_examples(Path(__file__).with_name("examples.txt"), CHECKS, golden)


# Each of x and y may have begun as 1 or as 2; z can only have begun as 3.
HISTORY = parse_history("""
    0: txn { read x; read y } -> 1 | 1   [0, 9]
    1: read x -> 2                       [0, 9]
    2: read y -> 2                       [0, 9]
    3: read z -> 3                       [0, 9]
    4: txn { write x 1; write y 1 }      [0, 9]
    5: txn { write x 2; write y 2 }      [0, 9]""")
ON_BOTH, ON_X, ON_Y, ON_Z = (Anomaly("k", f"op {n}", evidence=(n,)) for n in range(4))


def search(judge: Callable[[object, object], Verdict], budget: Budget | None = None) -> Verdict:
    """Return the verdict if ``judge`` gives that for each pair of initial values of x and y."""

    def run(_: Checker, history: History, trial_budget: Budget) -> Verdict:
        assert trial_budget.on_violation is None
        return judge(history.initial.contents.get("x"), history.initial.contents.get("y"))

    checker = AnyInitialStateChecker(Checker(), frozenset({"txn", "read", "write"}), run)
    return checker.check(HISTORY, budget or Budget(on_violation=lambda: no_deadline))


def test_a_key_is_tried_again_once_a_key_that_it_depends_on_has_changed() -> None:
    def judge(x: object, y: object) -> Verdict:
        if y == 2:
            return Invalid((ON_Y,))
        return valid() if x == 2 else Invalid((ON_BOTH,))

    assert isinstance(search(judge), Valid)


def test_the_first_proof_stands_once_every_combination_is_refuted() -> None:
    assert search(lambda _, y: Invalid((ON_Y if y == 2 else ON_BOTH,))) == Invalid((ON_BOTH,))


def test_only_the_anomalies_that_no_state_avoids_are_reported() -> None:
    assert search(lambda *_: Invalid((ON_X, ON_Z), "2 found")) == Invalid((ON_Z,))
    assert search(lambda *_: Invalid((ON_Z,), "1 found")) == Invalid((ON_Z,), "1 found")


def test_nothing_is_proved_if_there_are_too_many_combinations(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(any_state, "_COMBINATIONS_MAX", 2)
    assert isinstance(search(lambda *_: Invalid((ON_BOTH,))), Inconclusive)


def test_an_unavoidable_anomaly_hides_no_other() -> None:
    also_on_z = Anomaly("other", "op 3", evidence=(3,))
    assert search(lambda *_: Invalid((ON_Z, also_on_z))) == Invalid((ON_Z, also_on_z))


def test_an_anomaly_without_evidence_may_rest_on_any_key() -> None:
    vague = Invalid((Anomaly("k", "somewhere"),))
    assert isinstance(search(lambda x, y: valid() if (x, y) == (2, 2) else vague), Valid)


def test_a_search_that_is_cut_short_tells_the_first_anomaly() -> None:
    late = Inconclusive("it took too long")
    assert search(lambda *_: late) == late

    verdicts: list[Verdict] = [Invalid((ON_X,)), late]
    for verdict in (
        search(lambda *_: verdicts.pop(0)),
        search(lambda *_: Invalid((ON_X,)), Budget(deadline=lambda: True)),
    ):
        assert isinstance(verdict, Inconclusive)
        assert verdict.detail.endswith("With the likeliest initial state: op 1")
