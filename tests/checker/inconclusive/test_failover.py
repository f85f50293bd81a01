"""Faults on the leader must lead to a failover, or else the run has not tested one."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.checker.inconclusive.failover import (
    FailoverAttempt,
    check_blind_attempts,
    check_failover,
    check_leader_elected,
    explain_missing_failover,
    failover_attempts,
)
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.stalls import STALLS
from hearsay.histories.calls.call import Failed, Ok
from hearsay.histories.cluster.event import Event, JournalHeader, LagChecked, Note
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from tests.checker.metrics.test_impact import NODES, at, fault, journal


def attempts_in(events: Sequence[Event], size: int = 3) -> list[FailoverAttempt]:
    return list(failover_attempts(events, History(()), Roles.of(NODES[:size])))


@pytest.mark.parametrize(
    ("seconds", "times", "is_doubted"), [(12, 1, True), (2, 5, True), (2, 4, False)]
)
def test_a_single_run_must_have_tried_for_long_or_often(
    seconds: int, times: int, is_doubted: bool
) -> None:
    attempts = attempts_in(fault("kill", "n0", span=(0, seconds))) * times
    assert (check_failover(attempts) is not None) == is_doubted
    assert explain_missing_failover(attempts)


@pytest.mark.parametrize(("kind", "counts"), [("pause", True), ("kill:terminate", False)])
def test_one_failover_is_enough_but_not_a_handover(kind: str, counts: bool) -> None:
    began, ended = fault(kind, "n0", span=(20, 21), number=1)
    events = [*fault("kill", "n0"), began, replace(ended, successor="n1")]
    assert (check_failover(attempts_in(events)) is None) == counts


@pytest.mark.parametrize("leader", ["n0", "n1"])
def test_an_election_may_outlast_a_brief_fault(leader: str) -> None:
    settled = LagChecked(time=at(9), caught_up=True, detail="", leader=leader)
    attempts = attempts_in([*fault("kill", "n0", span=(1, 2)), settled])
    assert bool(explain_missing_failover(attempts)) == (leader == "n0")


@pytest.mark.parametrize(
    ("victims", "size", "count"),
    [("n0", 3, 1), ("n0", 2, 1), ("n0", 1, 0), ("n1", 2, 0), ("n0 n1", 3, 0), ("n0 n1", 2, 0)],
)
def test_an_attempt_leaves_a_majority_or_a_standby(victims: str, size: int, count: int) -> None:
    assert len(attempts_in(fault("kill", *victims.split()), size)) == count


def test_two_faults_on_one_leader_are_one_attempt() -> None:
    cut, healed = fault("partition:isolate", "n0", cuts="01 10 02 20")
    paused, resumed = fault("pause", "n0", span=(3, 11), number=1)
    attempts = attempts_in([cut, paused, replace(resumed, successor="n1"), healed])
    assert [(it.kind, it.has_failed_over) for it in attempts] == [("pause", True)]


@pytest.mark.parametrize(
    ("restarted", "end", "outage_s", "rejoin_s"),
    [("n0", 12, 6, None), ("n2", 12, 6, 7), ("n2", 8, None, None)],
)
def test_an_outage_lasts_until_a_write_succeeds_under_the_new_leader(
    restarted: str, end: int, outage_s: int | None, rejoin_s: int | None
) -> None:
    began, ended = fault("kill", "n0", span=(3, end), number=1)
    ended = replace(ended, successor="n1", failover_ns=at(0.5))
    events, history = journal([*fault("kill", restarted, span=(1, 2)), began, ended])
    *_, attempt = failover_attempts(events, history, Roles.of(NODES))
    measured = [it and round(it / 1e9) for it in (attempt.outage_ns, attempt.rejoin_ns)]
    assert measured == [outage_s, rejoin_s]


@pytest.mark.parametrize(("refuses_until", "is_doubted"), [(14, True), (13, False)])
def test_a_new_leader_that_accepts_no_write_shows_no_failover(
    refuses_until: int, is_doubted: bool
) -> None:
    began, ended = fault("kill", "n0", span=(2, 14))
    events, history = journal([began, replace(ended, successor="n1", failover_ns=at(0.5))])
    refused = range(at(2), at(refuses_until))
    ops = (
        replace_fields(op, outcome=Failed("no")) if op.invoked in refused else op
        for op in history.ops
    )
    evidence = Evidence(
        history=History(tuple(ops), faults=history.faults),
        events=[JournalHeader(workload="register", live_nodes=3, is_paced=True), *events[1:]],
    )
    assert bool(run_checks(evidence, Budget(), STALLS)) == is_doubted


def test_no_leader_was_elected_only_if_none_was_named_and_no_change_succeeded() -> None:
    events, served = journal([Note(time=at(15), text="all follow", topic="leader")])
    refused = History(served.ops[30:90])
    assert "no leader was ever elected (all follow)" in str(check_leader_elected(events, refused))
    assert check_leader_elected(events, served) is None
    assert check_leader_elected([], refused) is None
    assert check_leader_elected([*fault("kill", "n0"), *events], refused) is None


@pytest.mark.parametrize(
    ("writers", "leader", "evidence"),
    [
        pytest.param("000000000000011", None, "the majority accepted no write", id="late election"),
        pytest.param("01-----------01", None, "the majority accepted no write", id="no election"),
        pytest.param("11111111111111-", None, "only n1 ever accepted", id="leader never hit"),
        pytest.param("00-----11111111", None, None, id="election"),
        pytest.param("012012012012012", None, None, id="no leader"),
        pytest.param("111111111111111", None, None, id="one node has all clients"),
        pytest.param("11111111111111-", "n1", None, id="named leader"),
    ],
)
def test_answers_show_that_an_unnamed_leader_was_never_replaced(
    writers: str, leader: str | None, evidence: str | None
) -> None:
    """``writers`` has the node that accepts writes in each second; at a "-", n2 refuses them."""
    began, ended = fault("partition", "n0", cuts="01 02")
    events, history = journal([replace(began, leader=leader), ended])
    ops = tuple(
        replace_fields(op, node="n2", outcome=Failed("no"))
        if writer == "-"
        else replace_fields(op, node=f"n{writer}", outcome=Ok())
        for op, writer in zip(history.ops[1::10], writers, strict=True)
    )
    verdict = check_blind_attempts(events, History(ops), Roles.of(NODES))
    assert (verdict is None) if evidence is None else (evidence in str(verdict))
