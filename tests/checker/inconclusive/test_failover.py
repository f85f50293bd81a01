"""Faults on the leader must lead to a failover, or else the run has not tested one."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from hearsay.checker.inconclusive.failover import (
    FailoverAttempt,
    check_leader_elected,
    check_leader_named,
    check_standby_took_over,
    explain_missing_failover,
    failover_attempts,
    may_have_unseen_failover,
)
from hearsay.histories.calls.call import Read
from hearsay.histories.cluster.event import Event, LagChecked, Note
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from tests.checker.journals import NODES, at, fault, journal

NEVER_NAMED = Note(time=at(15), text="all follow", topic="leader")


def attempts_in(events: Sequence[Event], size: int = 3) -> list[FailoverAttempt]:
    return list(failover_attempts(events, Roles.of(NODES[:size])))


@pytest.mark.parametrize(("size", "is_inconclusive"), [(2, True), (3, False)])
def test_only_a_standby_that_never_takes_over_makes_a_run_inconclusive(
    size: int, *, is_inconclusive: bool
) -> None:
    attempts = attempts_in(fault("kill", "n0"), size)
    assert (check_standby_took_over(attempts) is not None) == is_inconclusive
    assert ("--failover-time" in explain_missing_failover(attempts)) == is_inconclusive


def test_a_fault_without_effect_is_no_attempt() -> None:
    began, ended = fault("partition:isolate", "n0", cuts="01 10 02 20")
    assert not attempts_in([began, replace(ended, effect=False)])


def test_a_power_loss_that_dropped_no_data_has_still_ended_the_leader() -> None:
    began, ended = fault("power", "n0")
    assert attempts_in([began, replace(ended, effect=False)])


@pytest.mark.parametrize(("kind", "counts"), [("pause", True), ("kill:terminate", False)])
def test_one_failover_is_enough_but_not_a_handover(kind: str, counts: bool) -> None:
    began, ended = fault(kind, "n0", span=(20, 21), number=1)
    events = [*fault("kill", "n0"), began, replace(ended, successor="n1")]
    assert bool(explain_missing_failover(attempts_in(events))) != counts


@pytest.mark.parametrize("leader", ["n0", "n1"])
def test_an_election_may_outlast_a_brief_fault(leader: str) -> None:
    ending = LagChecked(time=at(9), caught_up=True, detail="", leader=leader)
    attempts = attempts_in([*fault("kill", "n0", span=(1, 2)), ending])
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
    assert [(attempt.kind, attempt.has_failed_over) for attempt in attempts] == [("pause", True)]


@pytest.mark.parametrize(
    ("cut_ends_s", "first_successor", "pause_successor", "kinds"),
    [
        (5, UNSET, "n1", ["partition:isolate", "pause"]),
        (12, UNSET, UNSET, ["partition:isolate", "pause"]),
        (12, "n1", "n2", ["partition:isolate", "pause"]),
    ],
    ids=["the cut ends first", "no failover", "two failovers"],
)
def test_overlapping_faults_that_share_no_failover_are_two_attempts(
    cut_ends_s: int, first_successor: object, pause_successor: object, kinds: list[str]
) -> None:
    cut, healed = fault("partition:isolate", "n0", cuts="01 10 02 20", span=(2, cut_ends_s))
    paused, resumed = fault("pause", "n0", span=(3, 11), number=1)
    ends = replace(resumed, successor=pause_successor), replace(healed, successor=first_successor)
    assert [attempt.kind for attempt in attempts_in([cut, paused, *ends])] == kinds


def test_no_leader_was_elected_only_if_none_was_named_and_no_change_succeeded() -> None:
    events, served = journal([NEVER_NAMED])
    refused = History(served.ops[30:90])
    assert "no leader was ever elected (all follow)" in str(check_leader_elected(events, refused))
    assert check_leader_elected(events, served) is None
    assert check_leader_elected([], refused) is None
    assert check_leader_elected([*fault("kill", "n0"), *events], refused) is None


def test_a_system_that_should_name_its_leader_must_do_so() -> None:
    assert "correct that method" in str(check_leader_named([NEVER_NAMED]))
    assert check_leader_named([]) is None


@pytest.mark.parametrize(
    ("victims", "leader", "notes", "is_unseen"),
    [
        ("n0", None, [], True),
        ("n0", "n0", [], False),
        ("n0", None, [NEVER_NAMED], False),
        ("n0 n1", None, [], False),
    ],
)
def test_a_failover_is_unseen_only_if_the_system_has_no_method_to_name_its_leader(
    victims: str, leader: str | None, notes: list[Note], *, is_unseen: bool
) -> None:
    began, ended = fault("kill", *victims.split())
    events = [replace(began, leader=leader), ended, *notes]
    assert may_have_unseen_failover(events, Roles.of(NODES)) == is_unseen


def test_an_attempt_lasts_until_its_failover_or_else_as_long_as_its_fault() -> None:
    began, ended = fault("kill", "n0", span=(2, 12))
    failed_over = replace(ended, successor="n1", failover_ns=at(3))
    assert attempts_in([began, ended])[0].duration_ns == at(10)
    assert attempts_in([began, failed_over])[0].duration_ns == at(3)


def test_a_handover_is_an_attempt_if_there_is_no_other() -> None:
    assert explain_missing_failover(attempts_in(fault("kill:terminate", "n0")))


@pytest.mark.parametrize(
    ("calls", "is_missing"),
    [
        pytest.param("", False, id="no calls"),
        pytest.param("R", True, id="only reads, which fail"),
        pytest.param("r W", True, id="followers answer reads"),
    ],
)
def test_a_missing_leader_shows_in_writes_or_else_in_reads(calls: str, *, is_missing: bool) -> None:
    _, reads = journal([], call_at=lambda _: Read("k"))
    _, writes = journal([])
    ops = {"r": reads.ops[0], "R": reads.ops[40], "W": writes.ops[50]}
    history = History(tuple(ops[call] for call in calls.split()))
    assert (check_leader_elected([NEVER_NAMED], history) is not None) == is_missing


def test_a_fault_without_effect_hides_no_failover() -> None:
    began, ended = fault("kill", "n0")
    events = [replace(began, leader=None), replace(ended, effect=False)]
    assert not may_have_unseen_failover(events, Roles.of(NODES))


def test_faults_that_are_no_attempts_hide_no_later_one() -> None:
    began, ended = fault("kill", "n0", span=(1, 2))
    events = [began, replace(ended, effect=False), *fault("kill", "n1", span=(3, 4), number=1)]
    assert len(attempts_in([*events, *fault("kill", "n0", span=(5, 6), number=2)])) == 1


def test_the_advice_names_the_longest_fault_and_a_standby_only_if_there_was_never_more() -> None:
    brief = FailoverAttempt(kind="kill", has_failed_over=False, duration_ns=at(1))
    assert explain_missing_failover(
        [brief, replace(brief, duration_ns=at(2), leaves_majority=False)]
    ).startswith(
        "2 faults stopped or isolated the leader, for up to 2.0 s, but no other node took over;"
        " make the faults longer"
    )
