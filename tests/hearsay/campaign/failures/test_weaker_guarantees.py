"""What a known failure excuses in a small history, and what remains."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import Nanos
from hearsay.campaign.failures.known_failures import LOST_WRITE, STALE_READ, KnownFailure
from hearsay.campaign.failures.weaker_guarantees import SecondCheck
from hearsay.campaign.records import TaskResult
from hearsay.campaign.workers.known_runs import apply_known_failures
from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.register import CasRegister
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.worlds.run_result import RunResult
from tests.checker.journals import fault
from tests.hearsay.campaign.findings import task, task_result

REGISTER = LinearizabilityChecker(CasRegister())
TRANSACTIONS = TransactionChecker("wr")

# The fault lasts from 30 to 40, and the final reads begin at 90.
STALE = "0: write x 1 [1, 2]\n0: write x 2 [3, 4]\n1: read x -> 1 [5, 6]\n1: read x -> 2 [7, 8]"
LOST = "2: write y 1 [20, 21]\n2: read y -> nil [90, 91]"
SKEW = "3: txn { read a; write b 1 } -> nil [50, 59]\n4: txn { read b; write a 1 } -> nil [50, 59]"
BOTH = (STALE_READ, LOST_WRITE)
KILL = FaultWindow(
    kind="kill", nodes=("n0",), detail="", began=Nanos(30), ended=Nanos(40), evidence=""
)


def history_of(text: str) -> History:
    return replace(parse_history(text), faults=(KILL,), last_reads_from=Nanos(90))


def run_of(checker: Checker, history: History) -> RunResult:
    return RunResult(
        verdicts=run_checks(Evidence(history=history, checkers=[checker]), Budget()),
        history=history,
        events=[fault(window.kind)[0] for window in history.faults],
        options=RunOptions(seed=1),
        _checkers=[checker],
    )


def checked(checker: Checker, text: str, *known: str, budget: Budget | None = None) -> TaskResult:
    history = history_of(text)
    run = run_of(checker, history)
    faults = {LOST_WRITE: ("kill",)}
    entries = [
        KnownFailure(signature=name, reason="x", faults=faults.get(name, ())) for name in known
    ]
    return apply_known_failures(
        task_result(0, "invalid"), task(0), run, entries, budget or Budget()
    )


LOST_BY_KILL = "2: write y 1 [20, 21]\n2: read y -> nil [45, 46]\n2: read y -> nil [90, 91]"
LOST_BY_POWER = "3: write z 1 [42, 43]\n3: read z -> 1 [47, 48]\n3: read z -> nil [92, 93]"
LOST_BY_BOTH = f"{LOST_BY_KILL}\n{LOST_BY_POWER}"


def after_kill_and_power(text: str, *entries: KnownFailure) -> TaskResult:
    power = replace(KILL, kind="power", began=Nanos(60), ended=Nanos(70))
    history = replace(history_of(text), faults=(KILL, power))
    run = run_of(REGISTER, history)
    return apply_known_failures(task_result(0, "invalid"), task(0), run, entries, Budget())


@pytest.mark.parametrize(
    ("text", "named", "missing"),
    [
        (LOST_BY_POWER, ("power",), ()),
        (LOST_BY_POWER, ("power", "partition"), ()),
        (LOST_BY_POWER, ("kill",), ("power",)),
        (LOST_BY_KILL, ("power",), ("kill",)),
        (LOST_BY_BOTH, ("power",), ("kill",)),
        (LOST_BY_BOTH, ("kill", "power"), ()),
        (LOST_BY_BOTH, ("pause",), ("kill", "power")),
        (LOST, ("pause",), ("power",)),  # Either fault explains it, and this is the likelier one.
    ],
)
def test_a_loss_is_known_only_after_the_faults_that_its_entry_names(
    text: str, named: tuple[str, ...], missing: tuple[str, ...]
) -> None:
    result = after_kill_and_power(
        text, KnownFailure(signature=LOST_WRITE, reason="x", faults=named)
    )
    assert (result.verdict, result.loss_causes) == ("invalid" if missing else "known", missing)
    assert result.proposed == ((LOST_WRITE,) if missing else ())


@pytest.mark.parametrize(("text", "verdict"), [(LOST_BY_POWER, "known"), (LOST_BY_KILL, "invalid")])
def test_that_holds_for_the_signature_of_one_workload_too(text: str, verdict: str) -> None:
    entry = KnownFailure(signature=after_kill_and_power(text).found, reason="x", faults=("power",))
    assert after_kill_and_power(text, entry).verdict == verdict
    without_faults = KnownFailure(signature=entry.signature, reason="x")
    assert after_kill_and_power(text, without_faults).verdict == "invalid"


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


def test_a_second_check_that_cannot_decide_tolerates_nothing() -> None:
    repeated = f"{STALE}\n6: write x 1 [10, 11]\n7: write x 2 [10, 11]"
    result = checked(REGISTER, repeated, STALE_READ, budget=Budget(states_max=1))
    assert result.verdict == "inconclusive"


@pytest.mark.parametrize(
    ("nodes", "fault", "is_tolerated"),
    [
        (2, {"kind": "partition"}, True),
        (1, {"kind": "partition"}, False),
        (1, {"kind": "kill"}, True),
        (1, {"kind": "a custom fault"}, True),
        (3, {"kind": "kill", "effect": False}, False),
    ],
)
def test_a_known_loss_needs_a_fault_that_can_lose_writes(
    *, nodes: int, fault: dict[str, Any], is_tolerated: bool
) -> None:
    history = replace(history_of(LOST), faults=(replace(KILL, **fault),))
    verdicts = run_checks(Evidence(history=history, checkers=[REGISTER]), Budget())
    left = SecondCheck([REGISTER], history, nodes, Budget()).remainders(verdicts, [LOST_WRITE])
    assert isinstance(left.get(REGISTER.name), Invalid) != is_tolerated


@pytest.mark.parametrize(
    ("values", "verdict"),
    [
        ((2, 1, 1), "known"),
        ((2, 2, 1), "known"),
        ((1, 1, 1), "invalid"),
        ((1, 1, "nil"), "invalid"),
    ],
)
def test_final_reads_are_only_stale_if_one_of_them_has_the_latest_write(
    values: tuple[object, ...], verdict: str
) -> None:
    reads = (f"{node}: read x -> {value} [90, 91]" for node, value in enumerate(values))
    text = "\n".join(("0: write x 1 [1, 2]", "0: write x 2 [3, 4]", *reads))
    assert checked(REGISTER, text, STALE_READ).verdict == verdict


# --- verdicts that a second check cannot confirm -------------------------------------

HEALTHY = "0: write x 1 [50, 51]\n0: read x -> 1 [90, 91]"
ODD = Anomaly("odd", "it is odd", evidence=(0, 1))


def second_check(checker: Checker = REGISTER, text: str = HEALTHY) -> SecondCheck:
    return SecondCheck([checker], history_of(text), 3, Budget())


@pytest.mark.parametrize(
    ("anomaly", "known", "remains"),
    [
        pytest.param(ODD, LOST_WRITE, False, id="two answers"),
        pytest.param(replace(ODD, evidence=(1,)), LOST_WRITE, True, id="one answer"),
        pytest.param(
            replace(ODD, evidence=(1,), proof=Operations((1,), given="x is 2")),
            LOST_WRITE,
            False,
            id="given",
        ),
        pytest.param(replace(ODD, severity=Severity.STALE_READ), LOST_WRITE, True, id="not lost"),
        pytest.param(replace(ODD, severity=Severity.STALE_READ), STALE_READ, False, id="stale"),
        pytest.param(ODD, "other: odd", True, id="no general signature"),
    ],
)
def test_an_anomaly_that_the_second_check_misses_remains_if_nothing_known_can_cause_it(
    *, anomaly: Anomaly, known: str, remains: bool
) -> None:
    verdicts = {REGISTER.name: Invalid((anomaly,))}
    assert (second_check().remainders(verdicts, [known]) == verdicts) == remains


@pytest.mark.parametrize(("kind", "remains"), [("G2-item", False), ("G1c", True)])
def test_a_known_anomaly_of_transactions_explains_none_that_breaks_more_levels(
    *, kind: str, remains: bool
) -> None:
    verdicts = {TRANSACTIONS.name: Invalid((replace(ODD, kind=kind),))}
    left = second_check(TRANSACTIONS).remainders(verdicts, ["transactions: G2-item"])
    assert (left == verdicts) == remains


def test_a_check_that_needs_more_than_the_history_keeps_its_verdict_and_its_signature() -> None:
    verdicts = {"raft": Invalid((ODD,))}
    assert second_check().remainders(verdicts, BOTH) == verdicts
    assert second_check().general_signatures(verdicts) == {"raft: odd": ("raft: odd",)}


@pytest.mark.parametrize(
    ("cause", "is_repeated"), [(Cause.MEMORY_LIMIT, True), (Cause.BACKLOG, False)]
)
def test_a_search_that_was_given_up_is_made_again(*, cause: Cause, is_repeated: bool) -> None:
    undecided = Inconclusive(cause, "x")
    for verdict in (undecided, Invalid((ODD,), undecided=undecided)):
        verdicts: dict[str, Verdict] = {REGISTER.name: verdict}
        assert (second_check().remainders(verdicts, []) != verdicts) == is_repeated


@pytest.mark.parametrize(
    ("verdict", "general"),
    [
        (Invalid((ODD,)), STALE_READ),
        (Invalid((ODD,), loss="1 of 2 lost"), LOST_WRITE),
        (Invalid((ODD, replace(ODD, severity=Severity.LOSS))), LOST_WRITE),
    ],
)
def test_allowing_losses_is_proposed_only_for_a_loss(verdict: Invalid, general: str) -> None:
    proposed = second_check().general_signatures({REGISTER.name: verdict})
    assert proposed == {f"{REGISTER.name}: odd": (general,)}


# --- what the checkers get -----------------------------------------------------------


def histories_checked(text: str, known: str) -> list[History]:
    seen: list[History] = []

    class Spy(Checker):
        forbids_stale_reads = True

        def anomalies(self, history: History) -> Iterator[Anomaly]:
            seen.append(history)
            yield from ()

    second_check(spy := Spy(), text).remainders({spy.name: Invalid((ODD,))}, [known])
    return seen


def test_with_known_losses_only_the_calls_within_a_stretch_keep_their_answers() -> None:
    spans = [(0, 29), (28, 30), (30, 31), (39, 41), (40, 40)]
    text = "\n".join(f"{n}: write x {n} [{began}, {end}]" for n, (began, end) in enumerate(spans))
    before, after = histories_checked(f"{text}\n0: read x -> 4 [90, 91]", LOST_WRITE)
    assert [op.completed for op in before] == [29, FOREVER]
    assert [op.completed for op in after] == [*[FOREVER] * 4, 40, 91]
    assert (before.last_reads_from, after.last_reads_from) == (FOREVER, 90)
    assert len({op.process for op in after}) == len(after.ops)


def test_with_known_stale_reads_only_the_usual_final_answer_is_as_late_as_the_last_fault() -> None:
    finals = "\n".join(f"{n}: read x -> {value} [90, 91]" for n, value in enumerate((3, 2, 2)))
    text = f"0: write x 1 [50, 51]\n0: read x -> 1 [52, 53]\n{finals}"
    (history,) = histories_checked(text, STALE_READ)
    begins = [(op.invoked, op.outcome) for op in history]
    assert begins == [(0, Ok(1)), (0, Ok(3)), (30, Ok(2)), (30, Ok(2)), (50, Ok())]
    assert len({op.process for op in history}) == len(history.ops)
