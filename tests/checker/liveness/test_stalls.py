"""A stall breaks the rule only while a majority is healthy, connected and asked."""

from __future__ import annotations

import dataclasses
from bisect import bisect_right
from collections.abc import Sequence
from typing import Any

import pytest
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import SECOND
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.checker.liveness.stalls import STALLS, StallChecker
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import (
    Acquire,
    Call,
    Code,
    CompareAndSet,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Write,
)
from hearsay.histories.calls.program_runs import RunFinalProgram
from hearsay.histories.cluster.event import (
    Event,
    InterferenceKind,
    JournalHeader,
    NodeDied,
    Note,
    NotRecovered,
)
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from tests.checker.journals import (
    NODES,
    REFUSED,
    Answers,
    ClusterEvent,
    at,
    fault,
    in_turn,
    journal,
)
from tests.interferences import interference, paused

ISOLATED = "01 10 02 20"
FIVE = ("n0", "n1", "n2", "n3", "n4")
HUB = "02 20 03 30 04 40 23 32 24 42 34 43"
"""The cuts that leave only the links of n1, among five nodes."""
LATE = Indeterminate("late")


def all_refuse(second: float) -> tuple[str, float, Outcome]:
    return in_turn(second), 0, REFUSED


def evidence_of(run: tuple[list[Event], History], **declared: Any) -> Evidence:
    (_, *events), history = run
    header = JournalHeader(**{"workload": "w", "live_nodes": 3, "stall_max_s": 5, **declared})
    return Evidence(history=history, events=[header, *events])


def verdict_of(run: tuple[list[Event], History], **declared: Any) -> Verdict:
    return run_checks(evidence_of(run, **declared), Budget(), STALLS)[STALLS]


def checker_of(run: tuple[list[Event], History], **declared: Any) -> StallChecker:
    evidence = evidence_of(run, **declared)
    checker = evidence.stall_checker(evidence.history)
    assert checker is not None
    return checker


def longest_s(run: tuple[list[Event], History], **declared: Any) -> int:
    stalls = checker_of(run, **declared).stalls()
    return round(max((stall.duration_ns for stall in stalls), default=0) / SECOND)


def slow_injection(kind: str) -> Sequence[ClusterEvent]:
    """Return a fault that is confirmed at 10 s, but whose injection began at 4 s."""
    began, ended = fault(kind, "n0", span=(10, 11))
    return [replace(began, injection_ns=6 * SECOND), ended]


@pytest.mark.parametrize(
    ("others", "seconds"),
    [
        ([], 6),
        (fault("kill", "n0"), 6),
        (fault("pause", "n0", span=(2, 5)), 6),  # The end of a fault gives no more time.
        (fault("crash", "n0"), 6),
        (fault("crash", "n0", "n1"), 0),
        (fault("partition:halves", "n0", cuts=ISOLATED), 6),
        (fault("partition:one-way", "n0", cuts="10 20"), 6),
        (fault("membership:transfer", "n1"), 6),
        ([*fault("membership:transfer", "n1"), *fault("kill", "n0", number=1)], 6),  # n1 counts.
        (fault("kill", "n0", "n2"), 0),
        (fault("kill", "n0", "n2", span=(2, 7)), 2),
        (fault("partition:sieve", cuts="01 12 20"), 0),
        (fault("partition:flapping"), 0),
        (fault("slow", "n0"), 0),
        (fault("disk:full", "n0"), 0),
        (fault("my-own", "n0"), 0),
        (fault("damage:wipe", "n0", span=(1, 2)), 0),
        (fault("clock:bump", "n0"), 6),
        (fault("clock:bump", "n0", "n1"), 0),
        (fault("clock:rate", "n0"), 0),
        (slow_injection("kill:terminate"), 0),
        (fault("membership:transfer", "n1", span=(6, 7)), 3),  # A new fault gives more time.
        ([NodeDied(time=at(6), node="n2", status="", last_lines=())], 3),
        ([*fault("kill", "n0"), NodeDied(time=at(1), node="n2", status="", last_lines=())], 0),
        ([Note(time=at(2), text="", topic="starting", nodes=("n0", "n1"))], 0),
        ([Note(time=at(6), text="", topic="starting", nodes=())], 6),
        ([paused(at(3), at(8))], 1),
    ],
)
def test_only_a_healthy_majority_must_serve(others: list[ClusterEvent], seconds: int) -> None:
    assert longest_s(journal(others, all_refuse)) == seconds


@pytest.mark.parametrize(
    ("others", "verdict"),
    [
        (fault("kill", "n0"), Invalid),
        (fault("membership:transfer", "n1"), Invalid),
        ([], Valid),
        (fault("partition:one-way", "n0", cuts="10 20"), Valid),
        (fault("kill", "n0", "n1", span=(2, 3)), Valid),
    ],
)
def test_a_limit_that_nobody_declared_holds_only_for_the_loss_of_a_minority(
    others: list[ClusterEvent], verdict: type
) -> None:
    run = journal(others, all_refuse)
    assert isinstance(verdict_of(run), Invalid)
    assert isinstance(verdict_of(run, limits_only_failovers=True), verdict)


@pytest.mark.parametrize(
    ("others", "verdict"),
    [
        (fault("kill", "n0"), Valid),
        (fault("partition:bridge", "n1", cuts="02 20"), Valid),
        (fault("kill", "n0", span=(1, 2)), Invalid),
    ],
)
def test_a_system_without_failover_must_serve_only_while_all_nodes_are_healthy(
    others: list[ClusterEvent], verdict: type
) -> None:
    assert isinstance(verdict_of(journal(others, all_refuse), automatic_failover=False), verdict)


@pytest.mark.parametrize(
    ("others", "if_tolerated", "otherwise"),
    [
        (fault("partition:hub", "n1", cuts=HUB), Invalid, Valid),
        (fault("partition:hub", "n1", cuts=HUB, span=(2, 3.5)), Invalid, Invalid),
        (fault("partition:sieve", cuts=f"{HUB} 01 21 13"), Valid, Valid),  # n1 reaches only n4.
        ([*fault("partition:hub", "n1", cuts=HUB), *fault("kill", "n1", number=1)], Valid, Valid),
        (fault("partition:bridge", "n1", cuts="03 30 04 40 23 32 24 42"), Invalid, Invalid),
    ],
)
def test_a_partial_partition_counts_only_for_a_system_that_tolerates_it(
    others: list[ClusterEvent], if_tolerated: type, otherwise: type
) -> None:
    run = journal(others, lambda second: (in_turn(second, FIVE), 0, REFUSED))
    declared = {"live_nodes": 5, "stall_max_s": 4}
    assert isinstance(verdict_of(run, **declared), otherwise)
    assert isinstance(verdict_of(run, **declared, tolerates_partial_partitions=True), if_tolerated)


@pytest.mark.parametrize(
    ("during", "seconds"),
    [
        pytest.param(lambda _: None, 0, id="no calls"),
        pytest.param(lambda _: ("n0", 0, REFUSED), 0, id="calls only at the dead node"),
        pytest.param(lambda _: ("", 0, REFUSED), 6, id="a smart client finds no node"),
        pytest.param(lambda s: ("n1", 0, REFUSED) if s in (3, 8.9) else None, 0, id="long pause"),
        pytest.param(lambda s: ("n1", 0, REFUSED) if s in (3, 5, 7) else None, 4, id="low rate"),
        pytest.param(lambda s: ("n1", 0, REFUSED) if s in (3.5, 6) else None, 3, id="short pause"),
        pytest.param(lambda s: ("n1", 9, Ok()) if s < 3.2 else None, 6, id="late answers"),
        pytest.param(lambda s: ("n1", 9, LATE) if s < 3.2 else None, 0, id="lost calls"),
        pytest.param(lambda s: ("n1", s + 4, LATE) if s in (3, 7) else None, 4, id="time-outs"),
        pytest.param(lambda s: ("n1", 0, Ok() if s == 5 else REFUSED), 4, id="one success"),
    ],
)
def test_a_stall_is_only_as_long_as_calls_prove(during: Answers, seconds: int) -> None:
    assert longest_s(journal(fault("kill", "n0"), during)) == seconds


def test_without_faults_no_call_is_lost() -> None:
    assert longest_s(journal([], lambda second: ("n1", 9, LATE) if second < 3.2 else None)) == 6


def test_a_node_that_is_back_must_serve_from_then_on() -> None:
    others = [
        Note(time=at(2), text="", topic="starting", nodes=("n2",)),
        Note(time=at(5), text="", topic="starting", nodes=()),
    ]
    assert isinstance(verdict_of(journal(others, all_refuse)), Invalid)


def test_a_call_may_be_lost_from_the_first_fault_on() -> None:
    faults = [*fault("kill", "n0", span=(1, 2)), *fault("kill", "n0", span=(13, 14), number=1)]
    assert longest_s(journal(faults, lambda second: ("n1", 9, LATE) if second < 3.2 else None)) == 0


def test_a_stall_that_lasts_exactly_as_long_as_its_limit_is_valid() -> None:
    run = journal([], lambda s: ("", 0, REFUSED) if s <= 8 else None)  # Each call takes 1 ms.
    assert isinstance(verdict_of(run, clients_choose_nodes=True, stall_max_s=5.001), Valid)
    assert isinstance(verdict_of(run, clients_choose_nodes=True, stall_max_s=5), Invalid)


@pytest.mark.parametrize(("stall_max_s", "nodes"), [(0, NODES), (5, ())])
def test_a_guarantee_needs_a_limit_and_nodes(stall_max_s: int, nodes: tuple[str, ...]) -> None:
    assert Guarantee.of(JournalHeader(stall_max_s=stall_max_s), Roles.of(nodes)) is None


def test_a_violation_under_a_degradation_names_the_declaration_behind_it() -> None:
    run = journal([*fault("slow", "n0"), *fault("kill", "n0", number=1)], all_refuse)
    (anomaly,) = anomalies_of(run, tolerates_partial_partitions=True)
    assert "although the degraded nodes left a healthy majority" in anomaly.explanation


def test_a_violation_names_both_declarations() -> None:
    run = journal(fault("kill", "n0"), all_refuse)
    assert isinstance(verdict_of(run, stall_max_s=6.5), Valid)
    verdict = verdict_of(run)
    assert isinstance(verdict, Invalid)

    (anomaly,) = verdict.anomalies  # The stall of writes is part of that of all calls.
    assert "no call succeeded for 5.8 s from 3.100 s on" in anomaly.explanation
    assert "stall_max_s" in anomaly.hint
    assert "automatic_failover = False" in anomaly.hint


@pytest.mark.parametrize(
    ("call", "outcome", "verdict"),
    [
        (Acquire("k", 1), Failed("held"), Inconclusive),
        (CompareAndSet("k", 1, 2), Failed("another value"), Inconclusive),
        (Acquire("k", 1), LATE, Invalid),
        (Acquire("k", 1), Failed("not sent", code=Code.TIMED_OUT), Invalid),
        (Write("k", 1), Failed("no leader"), Invalid),
    ],
)
def test_a_failure_that_may_be_a_proper_answer_proves_no_stall(
    call: Call, outcome: Outcome, verdict: type
) -> None:
    run = journal(
        [],
        lambda second: (in_turn(second), 0, outcome),
        lambda second: call if 3 <= second < 9 else Write("k", 1),
    )
    assert isinstance(verdict_of(run), verdict)
    assert isinstance(verdict_of(run, stall_max_s=7), Valid)


def test_reads_hide_no_stall_of_writes() -> None:
    def is_read(second: float) -> bool:
        return round(10 * second) % 2 == 1

    run = journal(
        [],
        lambda second: (in_turn(second), 0, Ok() if is_read(second) else REFUSED),
        lambda second: Read("k") if is_read(second) else Write("k", 1),
    )
    assert signatures({STALLS: verdict_of(run)}) == ("stalls: stall: writes",)


@pytest.mark.parametrize(("has_effect", "verdict"), [(True, Invalid), (False, Valid)])
def test_a_leader_that_is_cut_off_does_not_serve_for_the_majority(
    *, has_effect: bool, verdict: type
) -> None:
    def only_n0_serves(second: float) -> tuple[str, float, Outcome]:
        return in_turn(second), 0, Ok() if in_turn(second) == "n0" else REFUSED

    began, ended = fault("partition:isolate", "n0", cuts=ISOLATED)
    run = journal([began, replace(ended, effect=has_effect)], only_n0_serves)
    assert isinstance(verdict_of(run), verdict)


@pytest.mark.parametrize(
    "others",
    [
        fault("partition:bridge", "n1", cuts="02 20"),
        fault("partition:isolate", "n2", cuts="20 02 21 12", span=(2, 4)),
        fault("crash", "n2"),
        fault("kill", "n2"),
    ],
    ids=["in another majority", "back again", "not crashed yet", "restarted early"],
)
def test_any_node_that_reaches_a_majority_may_be_the_one_that_serves(
    others: list[ClusterEvent],
) -> None:
    run = journal(others, lambda s: (in_turn(s), 0, Ok() if in_turn(s) == "n2" else REFUSED))
    assert isinstance(verdict_of(run), Valid)


@pytest.mark.parametrize(("ends_s", "verdict"), [(9, Inconclusive), (12, Valid)])
def test_a_node_that_got_no_call_after_the_limit_may_have_been_the_leader(
    ends_s: int, verdict: type
) -> None:
    run = journal(
        fault("kill", "n0", span=(2, ends_s)),
        lambda second: ("n2" if second < 4 else "n1", 0, REFUSED),
    )
    found = verdict_of(run)
    assert isinstance(found, verdict)
    assert ("n2 got too few" in str(found)) == (verdict is Inconclusive)


def test_only_the_roles_that_clients_call_must_be_asked() -> None:
    run = journal([], lambda second: (in_turn(second, ("n0", "n1")), 0, REFUSED))
    assert isinstance(verdict_of(run, live_nodes=5, role_sizes=(2, 3)), Invalid)
    assert isinstance(verdict_of(run, live_nodes=5), Valid)


@pytest.mark.parametrize(
    ("asked", "leader", "successor", "verdict"),
    [
        pytest.param("n0", "n0", UNSET, Invalid, id="sent back to a leader that is not replaced"),
        pytest.param("n0", "n0", "n2", Inconclusive, id="stays with a leader that is replaced"),
        pytest.param("n0", None, UNSET, Inconclusive, id="nobody knows who leads"),
        pytest.param("n1", "n0", "n2", Inconclusive, id="never finds the successor"),
        pytest.param("n2", "n0", "n2", Invalid, id="the successor refuses"),
        pytest.param("n1", None, UNSET, Invalid, id="a healthy node refuses"),
    ],
)
def test_a_smart_client_proves_a_stall_unless_it_may_have_missed_the_failover(
    asked: str, leader: str | None, successor: str | UnsetType, verdict: type
) -> None:
    began, ended = fault("pause", "n0", span=(2, 9))
    others = [replace(began, leader=leader), replace(ended, successor=successor)]
    run = journal(others, lambda _: (asked, 0, REFUSED))
    assert isinstance(verdict_of(run, clients_choose_nodes=True), verdict)


def test_a_plain_client_at_the_lost_leader_proves_nothing() -> None:
    run = journal(fault("pause", "n0", span=(2, 9)), lambda _: ("n0", 0, REFUSED))
    assert isinstance(verdict_of(run), Inconclusive)
    assert longest_s(run) == 0


@pytest.mark.parametrize(
    ("ends_stall", "timeout_s", "verdict"),
    [(False, 5, Valid), (False, 0, Invalid), (True, 5, Invalid)],
)
def test_a_stall_that_never_ends_is_left_to_a_failed_recovery(
    *, ends_stall: bool, timeout_s: int, verdict: type
) -> None:
    failure = NotRecovered(time=at(15), since=at(3), ops=(), timeout_ns=timeout_s * SECOND)
    events, history = journal([failure], all_refuse)
    if not ends_stall:
        history = history.only(op.index for op in history.ops if op.invoked < at(9))
    assert isinstance(verdict_of((events, history)), verdict)


@pytest.mark.parametrize(("second", "verdict"), [(5, Inconclusive), (1, Invalid), (11, Invalid)])
def test_a_stall_proves_nothing_if_hearsay_slowed_a_node_down_meanwhile(
    second: int, verdict: type
) -> None:
    overload = interference(InterferenceKind.OVERLOAD, at(second - 1.5), at(second + 1.5))
    assert isinstance(verdict_of(journal([overload], all_refuse)), verdict)


@pytest.mark.parametrize(("key", "verdict"), [("k", Valid), ("other", Invalid)])
def test_final_reads_that_only_the_wrong_shards_refuse_are_no_stall(
    key: str, verdict: type[Verdict]
) -> None:
    events, history = journal([], all_refuse, lambda second: Read("k" if second < 3 else key))
    final = dataclasses.replace(history, last_reads_from=at(2))
    assert isinstance(verdict_of((events, final)), verdict)


def test_a_run_is_never_checked_again_after_damage() -> None:
    faults = [*fault("damage:wipe", "n0", span=(0.5, 1)), *fault("kill", "n0", number=1)]
    assert longest_s(journal(faults, all_refuse)) == 0


def test_only_a_partition_is_ignored_for_having_no_effect() -> None:
    began, ended = fault("disk:full", "n0")
    assert longest_s(journal([began, replace(ended, effect=False)], all_refuse)) == 0


def test_the_final_program_may_take_longer_than_the_limit() -> None:
    run = journal(
        [],
        lambda second: ("", 9, Ok()) if second == 3 else None,
        lambda second: RunFinalProgram(1) if second == 3 else Write("k", 1),
    )
    assert longest_s(run) == 0


def test_a_lock_that_is_granted_late_was_not_refused() -> None:
    run = journal(
        [],
        lambda second: (in_turn(second), 9, Ok()) if second < 3.3 else None,
        lambda second: Acquire(f"k{second}", 1),
    )
    assert isinstance(verdict_of(run), Invalid)


def test_a_smart_client_that_stalls_within_the_limit_is_valid() -> None:
    run = journal(fault("pause", "n0", span=(2, 9)), lambda _: ("n0", 0, REFUSED))
    assert isinstance(verdict_of(run, clients_choose_nodes=True, stall_max_s=6.5), Valid)


def test_a_stall_that_nothing_forbids_is_not_even_inconclusive() -> None:
    run = journal(fault("kill", "n0", "n1", span=(2, 9)), lambda _: ("n0", 0, REFUSED))
    assert isinstance(verdict_of(run), Valid)


def test_a_failover_under_another_fault_does_not_explain_a_smart_client_s_stall() -> None:
    began, ended = fault("kill", "n0", span=(0.5, 1), number=1)
    others = [began, replace(ended, successor="n2"), *fault("pause", "n0", span=(2, 9))]
    run = journal(others, lambda _: ("n0", 0, REFUSED))
    assert isinstance(verdict_of(run, clients_choose_nodes=True), Invalid)


def test_calls_to_a_replaced_leader_are_no_stall_of_the_majority() -> None:
    began, ended = fault("pause", "n0", span=(2, 9))
    run = journal([began, replace(ended, successor="n2")], lambda _: ("n0", 0, REFUSED))
    assert longest_s(run, clients_choose_nodes=True) == 0


@pytest.mark.parametrize(
    ("victims", "during", "seconds"),
    [
        pytest.param(["n0"], lambda _: ("n0", 0, REFUSED), 6, id="calls at the lost leader"),
        pytest.param(["n0"], lambda s: ("n1", 9, LATE) if s < 3.2 else None, 6, id="lost calls"),
        pytest.param(["n0"], lambda _: None, 0, id="no calls"),
        pytest.param(["n0", "n1"], all_refuse, 0, id="no majority"),
    ],
)
def test_the_figure_for_a_tighter_limit_covers_all_that_clients_waited_for_a_majority(
    victims: list[str], during: Answers, seconds: int
) -> None:
    checker = checker_of(journal(fault("pause", *victims), during))
    assert round(checker.longest_ns() / SECOND) == seconds


@pytest.mark.parametrize(
    ("is_smart", "successor", "missing", "advice"),
    [
        (False, UNSET, "n1 and n2", "use more clients"),
        (True, UNSET, "the healthy nodes", "look at your client, or let leader()"),
        (True, "n2", "n2", "use a shorter --timeout, or look how"),
    ],
)
def test_an_unproven_stall_says_who_was_not_asked(
    *, is_smart: bool, successor: str | UnsetType, missing: str, advice: str
) -> None:
    began, ended = fault("pause", "n0", span=(2, 9))
    others = [replace(began, leader=None), replace(ended, successor=successor)]
    run = journal(others, lambda _: ("n0", 0, REFUSED))
    sentence = f"but {missing} got too few of the calls to prove a violation; {advice}"
    assert sentence in str(verdict_of(run, clients_choose_nodes=is_smart))


@pytest.mark.parametrize(("stall_max_s", "verdict"), [(5, Invalid), (7, Inconclusive)])
def test_a_run_that_left_out_faults_for_a_stall_is_never_valid(
    stall_max_s: int, verdict: type
) -> None:
    note = Note(time=at(14), text="faults were left out", topic="untried-faults")
    run = journal([*fault("pause", "n0"), note], all_refuse)
    assert isinstance(verdict_of(run, stall_max_s=stall_max_s), verdict)


def test_an_unproven_stall_that_never_ends_is_left_to_a_failed_recovery_too() -> None:
    failure = NotRecovered(time=at(15), since=at(3), ops=(), timeout_ns=5 * SECOND)
    others = [*fault("pause", "n0", span=(2, 9)), failure]
    events, history = journal(others, lambda _: ("n0", 0, REFUSED))
    history = history.only(op.index for op in history.ops if op.invoked < at(9))
    assert isinstance(verdict_of((events, history)), Valid)


def anomalies_of(run: tuple[list[Event], History], **declared: Any) -> Sequence[Anomaly]:
    verdict = verdict_of(run, **declared)
    assert isinstance(verdict, Invalid)
    return verdict.anomalies


@pytest.mark.parametrize(
    ("during", "called"),
    [(all_refuse, "n0, n1 and n2"), (lambda _: ("", 0, REFUSED), "the system")],
)
def test_a_violation_names_the_nodes_that_were_called(during: Answers, called: str) -> None:
    (anomaly,) = anomalies_of(journal([], during), clients_choose_nodes=True)
    assert f"; 60 calls went to {called}" in anomaly.explanation


def test_a_violation_under_a_partial_partition_names_the_declaration_behind_it() -> None:
    run = journal(fault("partition:hub", "n1", cuts=HUB), lambda s: (in_turn(s, FIVE), 0, REFUSED))
    (anomaly,) = anomalies_of(run, live_nodes=5, tolerates_partial_partitions=True)
    assert "(tolerates_partial_partitions)" in anomaly.explanation


@pytest.mark.parametrize(
    ("reads_fail", "writes_fail", "symptoms"),
    [
        pytest.param((3, 5), (3, 9), {""}, id="writes stall for longer than all calls"),
        pytest.param((3, 5), (4.5, 9), {"reads", "writes"}, id="only briefly both"),
        pytest.param((3, 9), (3, 5, 7, 9), {""}, id="all calls stall twice"),
        pytest.param((3, 5), (3, 5, 7, 9), {"", "writes"}, id="later only writes"),
        pytest.param((7, 9), (3, 5, 7, 9), {"", "writes"}, id="earlier only writes"),
    ],
)
def test_a_stall_of_one_class_is_left_out_only_if_it_overlaps_one_of_all_calls(
    reads_fail: tuple[float, ...], writes_fail: tuple[float, ...], symptoms: set[str]
) -> None:
    def is_read(second: float) -> bool:
        return round(10 * second) % 2 == 1

    def during(second: float) -> tuple[str, float, Outcome]:
        bounds = reads_fail if is_read(second) else writes_fail
        is_failing = bisect_right(bounds, second) % 2 == 1
        return "", 0, REFUSED if is_failing else Ok()

    run = journal([], during, lambda second: Read("k") if is_read(second) else Write("k", 1))
    anomalies = anomalies_of(run, stall_max_s=1, clients_choose_nodes=True)
    assert {anomaly.symptom for anomaly in anomalies} == symptoms


@pytest.mark.parametrize(
    ("others", "verdict"),
    [
        (fault("slow", "n0"), Invalid),
        (fault("lossy", "n0"), Invalid),
        (fault("disk:full", "n0"), Invalid),
        (fault("partition:slow", "n0", cuts=ISOLATED), Invalid),
        (fault("partition:slow", "n0", "n2", cuts="02 20"), Invalid),  # All other links are good.
        (fault("partition:slow", cuts="01 12 20"), Valid),
        (fault("slow", "n0", "n1"), Valid),
        ([*fault("disk:slow", "n0"), *fault("kill", "n1", number=1)], Valid),
        (fault("calls:drop-request", "n0", cuts=ISOLATED), Invalid),
        (fault("calls:drop-request", "n0"), Valid),  # It may hit only the calls of clients.
        (fault("slow:throttle", "n0"), Valid),
        (fault("connections:limit", "n0"), Valid),
        (fault("clock:rate", "n0"), Valid),
        (fault("my-own", "n0"), Valid),
    ],
)
def test_a_system_that_tolerates_it_must_serve_while_a_minority_is_degraded(
    others: list[ClusterEvent], verdict: type
) -> None:
    run = journal(others, all_refuse)
    assert isinstance(verdict_of(run), Valid)
    assert isinstance(verdict_of(run, tolerates_partial_partitions=True), verdict)


@pytest.mark.parametrize(("slow", "verdict"), [("n0", Invalid), ("n1", Inconclusive)])
def test_a_smart_client_at_a_slow_node_proves_a_stall_only_if_that_node_still_leads(
    slow: str, verdict: type
) -> None:
    run = journal(fault("slow", slow, span=(2, 9)), lambda _: (slow, 0, REFUSED))
    declared = {"clients_choose_nodes": True, "tolerates_partial_partitions": True}
    assert isinstance(verdict_of(run, **declared), verdict)
