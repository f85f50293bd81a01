"""What a known failure excuses in a small history, and what remains."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import Nanos
from hearsay.campaign.failures.known_failures import LOST_WRITE, STALE_READ, KnownFailure
from hearsay.campaign.records import TaskResult
from hearsay.campaign.workers.job_runner import apply_known_failures
from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.register import CasRegister
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.worlds.run_result import RunResult
from tests.hearsay.campaign.findings import task, task_result

REGISTER = LinearizabilityChecker(CasRegister())
TRANSACTIONS = TransactionChecker("wr")

# The fault lasts from 30 to 40, and the final reads begin at 90.
STALE = "0: write x 1 [1, 2]\n0: write x 2 [3, 4]\n1: read x -> 1 [5, 6]\n1: read x -> 2 [7, 8]"
LOST = "2: write y 1 [20, 21]\n2: read y -> nil [90, 91]"
SKEW = "3: txn { read a; write b 1 } -> nil [50, 59]\n4: txn { read b; write a 1 } -> nil [50, 59]"
BOTH = (STALE_READ, LOST_WRITE)


def checked(checker: Checker, text: str, *known: str, budget: Budget | None = None) -> TaskResult:
    began, ended = Nanos(30), Nanos(40)
    fault = FaultWindow(
        kind="kill", nodes=("n0",), detail="", began=began, ended=ended, evidence=""
    )
    history = replace(parse_history(text), faults=(fault,), last_reads_from=Nanos(90))
    verdicts = run_checks(Evidence(history=history, checkers=[checker]), Budget())
    run = RunResult(
        verdicts=verdicts, history=history, options=RunOptions(seed=1), _checkers=[checker]
    )
    entries = [KnownFailure(signature=signature, reason="x") for signature in known]
    return apply_known_failures(
        task_result(0, "invalid"), task(0), run, entries, budget or Budget()
    )


@pytest.mark.parametrize("checker", [REGISTER, TRANSACTIONS])
@pytest.mark.parametrize(("text", "own", "other"), [(STALE, *BOTH), (LOST, *BOTH[::-1])])
def test_each_general_signature_covers_only_its_own_bug(
    checker: Checker, text: str, own: str, other: str
) -> None:
    assert checked(checker, text).proposed == (own,)
    assert checked(checker, text, other).verdict == "invalid"
    result = checked(checker, text, other, own)
    assert (result.verdict, result.known) == ("known", (1,))


@pytest.mark.parametrize(
    ("checker", "more"),
    [
        (REGISTER, "5: cas x 1 -> 3: swapped [10, 11]"),
        (REGISTER, "5: write z 1 [50, 51]\n5: cas z nil -> 3: swapped [52, 53]"),
        (REGISTER, "5: read x -> 7 [33, 34]"),
        (TRANSACTIONS, SKEW),
    ],
)
def test_another_bug_remains_beside_both(checker: Checker, more: str) -> None:
    result = checked(checker, f"{STALE}\n{LOST}", *BOTH)
    assert (result.verdict, result.known) == ("known", (0, 1))
    result = checked(checker, f"{STALE}\n{LOST}\n{more}", *BOTH)
    assert result.verdict == "invalid"
    assert result.proposed == result.found


@pytest.mark.parametrize(
    ("checker", "texts"),
    [
        (REGISTER, (STALE, LOST)),
        (REGISTER, (STALE, LOST, "5: read x -> 7 [33, 34]")),
        (TRANSACTIONS, (STALE, LOST)),
        (TRANSACTIONS, (SKEW, LOST)),
        (TRANSACTIONS, (SKEW, STALE, LOST)),
    ],
)
@pytest.mark.parametrize("listed", [(), (STALE_READ,)])
def test_what_is_proposed_makes_the_run_known(
    checker: Checker, texts: tuple[str, ...], listed: tuple[str, ...]
) -> None:
    text = "\n".join(texts)
    proposed = checked(checker, text, *listed).proposed
    assert set(proposed).isdisjoint(listed)
    assert checked(checker, text, *listed, *proposed).verdict == "known"


def test_a_loss_with_stale_reads_gets_both_general_signatures() -> None:
    assert checked(REGISTER, f"{STALE}\n{LOST}").proposed == (LOST_WRITE, STALE_READ)


def test_what_remains_is_shown_with_the_numbers_of_the_run() -> None:
    result = checked(REGISTER, f"{STALE}\n5: cas x 1 -> 3: swapped [10, 11]", STALE_READ)
    assert "op 4: process 5: cas x 1 -> 3: swapped" in "\n".join(result.evidence)


@pytest.mark.parametrize(("read", "verdict"), [("[1]", "known"), ("[2]", "invalid")])
def test_a_stale_set_is_an_earlier_set(read: str, verdict: str) -> None:
    text = f"0: add s 1 [50, 51]\n0: add s 2 [52, 53]\n0: read s -> {read} [90, 91]"
    assert checked(SetFullChecker(linearizable=True), text, STALE_READ).verdict == verdict
    assert checked(SetFullChecker(linearizable=True), text, LOST_WRITE).verdict == "invalid"
    # Reads that may lag were repeated until they came to rest, so these are not merely stale.
    assert checked(SetFullChecker(), text, STALE_READ).verdict == "invalid"


def test_a_known_anomaly_leaves_the_next_weaker_isolation_level() -> None:
    known = "transactions: G2-item"
    assert checked(TRANSACTIONS, SKEW, known).verdict == "known"
    assert checked(TRANSACTIONS, f"{SKEW}\n{STALE}", known).verdict == "invalid"


def test_a_second_check_that_cannot_decide_excuses_nothing() -> None:
    repeated = f"{STALE}\n6: write x 1 [10, 11]\n7: write x 2 [10, 11]"
    result = checked(REGISTER, repeated, STALE_READ, budget=Budget(states_max=1))
    assert result.verdict == "inconclusive"
