"""For how long polls show that a node was watched, was at work, or was at rest."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.raft.polls.streaks import (
    Incarnation,
    Streak,
    has_committed_state,
    has_fault_between,
    incarnations_of,
)
from hearsay.histories.cluster.poll import Status, StatusPoll

MS = SECOND // 1_000
IDLE = Status()


def poll(requested_ms: int, answered_ms: int, status: Status = IDLE) -> StatusPoll:
    requested, answered = Nanos(requested_ms * MS), Nanos(answered_ms * MS)
    return StatusPoll(
        node="n0", incarnation=1, requested=requested, answered=answered, status=status
    )


def watch(statuses: Sequence[Status], *faults_ms: tuple[int, int]) -> tuple[Incarnation, Streak]:
    """Poll a node every 100 ms from time 0 on, and return it with the streak of its last term."""
    polls = [poll(100 * k, 100 * k, status) for k, status in enumerate(statuses)]
    faults = [range(began * MS, ended * MS) for began, ended in faults_ms]
    (incarnation,) = incarnations_of(polls, faults)["n0"]
    return incarnation, list(incarnation.streaks(lambda status: status.term))[-1]


def test_a_slow_answer_or_a_long_gap_adds_little_to_the_time_that_a_node_was_watched() -> None:
    times = [(0, 10), (100, 120), (200, 5_200), (15_000, 15_030), (15_100, 15_140)]
    (incarnation,) = incarnations_of([poll(*span) for span in times], [])["n0"]
    assert incarnation.observed_ns == [ms * MS for ms in (0, 100, 200, 430, 530)]


def test_a_streak_of_three_polls_has_held_from_its_first_to_its_last() -> None:
    _, streak = watch([IDLE, *[Status(term=1)] * 3])
    assert streak.held_for(200 * MS)
    assert not streak.held_for(200 * MS + 1)
    assert not watch([IDLE] * 2)[1].held_for(0)


@pytest.mark.parametrize(
    ("statuses", "ms"),
    [
        pytest.param([Status(commit_index=k) for k in range(8)], 400, id="without both ends"),
        pytest.param([Status(applied_index=k // 2) for k in range(8)], 400, id="only applies"),
        pytest.param([Status(commit_index=k // 15) for k in range(45)], 1_000, id="a long gap"),
        pytest.param(
            [Status(commit_index=k + 1, applied_index=k) for k in range(8)], 400, id="it keeps up"
        ),
        pytest.param(
            [Status(commit_index=k + 2, applied_index=k) for k in range(8)], 0, id="a backlog"
        ),
        pytest.param([Status(commit_index=0), IDLE] * 4, 0, id="an index comes and goes"),
    ],
)
def test_progress_lasts_from_the_first_step_to_the_last(statuses: list[Status], ms: int) -> None:
    _, streak = watch(statuses)
    assert streak.progressed_for(ms * MS)
    assert not streak.progressed_for(ms * MS + 1)


@pytest.mark.parametrize(
    ("count", "faults_ms", "is_settled"),
    [(31, [], True), (30, [], False), (32, [(0, 100)], True), (32, [(0, 0), (0, 101)], False)],
)
def test_a_streak_is_settled_three_seconds_after_the_last_fault(
    count: int, faults_ms: list[tuple[int, int]], *, is_settled: bool
) -> None:
    assert watch([IDLE] * count, *faults_ms)[1].is_settled == is_settled


@pytest.mark.parametrize(
    ("fault_ms", "longest_ms"), [((300, 400), 600), ((800, 900), 700), ((0, 1_000), 0)]
)
def test_a_fault_splits_the_time_in_which_a_stall_is_ruled_out(
    fault_ms: tuple[int, int], longest_ms: int
) -> None:
    incarnation, streak = watch([IDLE] * 11, fault_ms)
    assert incarnation.without_faults_ns(streak) == longest_ms * MS


@pytest.mark.parametrize(
    ("began", "ended", "is_between"),
    [(0, 9, False), (0, 10, True), (40, 50, True), (41, 50, False)],
)
def test_a_fault_is_between_two_polls_if_it_touches_either(
    began: int, ended: int, *, is_between: bool
) -> None:
    fault = range(began * MS, ended * MS)
    assert has_fault_between(poll(10, 20), poll(30, 40), [fault]) == is_between


def test_a_state_needs_a_digest_and_an_index_above_0() -> None:
    assert has_committed_state(Status(applied_index=1, digest=0))
    assert not has_committed_state(Status(applied_index=1))
    assert not has_committed_state(Status(applied_index=0, digest=0))
