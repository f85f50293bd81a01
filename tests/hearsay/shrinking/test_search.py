"""The search for a smaller live run, against systems whose failures are tosses of a coin."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable
from dataclasses import replace

import pytest

from hearsay.nemesis.faults.damage import WipeDisk
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import AnyNode, Follower, Leader
from hearsay.shrinking.candidate import Candidate
from hearsay.shrinking.search import MEASUREMENTS, REPRODUCE_TRIES_MAX, LiveSearch, LiveTrial
from tests.hearsay.shrinking.runs import ns, step, symptom

CUT, KILL = Isolate(Leader()), Kill(Leader())
FAULTS: dict[int, Fault] = {4: CUT, 11: KILL}
ORIGINAL = Candidate(
    steps=tuple(step(2 + 3 * n, 2, FAULTS.get(n, Pause(Follower()))) for n in range(16)),
    time_ns=ns(50),
    client_count=10,
    node_count=5,
)


def faults_of(candidate: Candidate) -> list[Fault]:
    return [one.fault for one in candidate.steps]


def searched(
    chance: Callable[[Candidate], float],
    seed: int = 0,
    original: Candidate = ORIGINAL,
    is_possible: Callable[[Candidate], bool] = lambda _: True,
) -> tuple[LiveSearch, list[LiveTrial]]:
    """Search to the end, four trials at a time; a violation shows at the end of the last kill."""
    rng, trials, under_way = random.Random(seed), list[LiveTrial](), deque[LiveTrial]()

    def seen_ns(candidate: Candidate) -> int:
        kills = (one.end_ns for one in candidate.steps if isinstance(one.fault, Kill))
        return max(kills, default=candidate.time_ns)

    search = LiveSearch(original, symptom(original, seen_ns(original)), is_possible)
    while True:
        while len(under_way) < 4 and (trial := search.propose()) is not None:
            under_way.append(trial)
        if not under_way:
            return search, trials
        trials.append(done := under_way.popleft())
        assert len(trials) < 1_000
        fails = rng.random() < chance(done.candidate)
        search.record(done, symptom(done.candidate, seen_ns(done.candidate)) if fails else None)


def test_the_fault_just_before_the_violation_is_tried_first() -> None:
    search, trials = searched(lambda one: KILL in faults_of(one))
    assert faults_of(trials[0].candidate) == [KILL]
    assert search.best == Candidate(
        steps=(step(0.5, 0.5, KILL),), time_ns=ns(1.5), client_count=2, node_count=3
    )
    assert len(trials) < 60


@pytest.mark.full
@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("rate", [0.8, 0.4])
def test_two_faults_far_apart_are_found_although_they_fail_by_chance(
    rate: float, seed: int
) -> None:
    search, _ = searched(lambda one: rate * ({CUT, KILL} <= set(faults_of(one))), seed)
    assert search.best is not None
    assert faults_of(search.best) == [CUT, KILL]


@pytest.mark.deep
def test_a_lucky_failure_does_not_become_the_result() -> None:
    luck = iter([1.0])
    search, trials = searched(lambda one: next(luck, {CUT, KILL} <= set(faults_of(one))))
    assert faults_of(trials[0].candidate) == [KILL]
    assert search.best is not None
    assert faults_of(search.best) == [CUT, KILL]


def test_the_rate_comes_from_the_last_trials_alone() -> None:
    search, trials = searched(lambda one: KILL in faults_of(one))
    assert search.best is not None
    last = [(one.candidate, one.is_measurement) for one in trials[-MEASUREMENTS:]]
    assert last == [(search.best, True)] * MEASUREMENTS
    assert search.counts_for(search.best, is_fresh=True).failures == MEASUREMENTS


def test_a_random_target_becomes_the_leader_if_only_that_fails() -> None:
    steps = (step(1, 1, CUT), step(9, 1, Kill(AnyNode())))
    original = Candidate(steps=steps, time_ns=ns(20), client_count=1, node_count=3)
    search, _ = searched(lambda one: KILL in faults_of(one), original=original)
    assert search.best is not None
    assert faults_of(search.best) == [KILL]


@pytest.mark.deep
@pytest.mark.parametrize("harsh", [PowerLoss(Leader(), torn=True), WipeDisk(Leader())])
@pytest.mark.parametrize("kill_rate", [0.6, 0])
def test_a_kill_replaces_a_harsher_fault_if_it_suffices(harsh: Fault, kill_rate: float) -> None:
    original = replace(ORIGINAL, steps=(step(2, 2, Pause(Follower())), step(5, 2, harsh)))

    def chance(candidate: Candidate) -> float:
        faults = faults_of(candidate)
        return 0.9 if harsh in faults else kill_rate * (KILL in faults)

    for seed in range(8):
        search, _ = searched(chance, seed, original)
        assert search.best is not None
        assert faults_of(search.best) == [KILL if kill_rate else harsh]


def test_a_run_that_never_fails_again_has_no_result() -> None:
    search, trials = searched(lambda _: 0)
    assert search.best is None
    assert sum(one.candidate == ORIGINAL for one in trials) == REPRODUCE_TRIES_MAX


def test_impossible_candidates_are_not_tried() -> None:
    _, trials = searched(lambda _: 1, is_possible=lambda one: one.node_count == 5)
    assert {one.candidate.node_count for one in trials} == {5}


def test_the_end_of_the_budget_goes_to_measuring() -> None:
    search = LiveSearch(ORIGINAL, symptom(ORIGINAL, ns(37)), lambda _: True)
    first = search.propose()
    assert first is not None
    search.record(first, symptom(first.candidate, ns(5)))
    rest = list(iter(lambda: search.propose(measure_only=True), None))
    assert [one[1:3] for one in rest] == [(first.candidate, True)] * MEASUREMENTS


@pytest.mark.parametrize("rate", [1, 0.5, 0])
def test_deterministic_trials_never_repeat_and_the_result_has_failed(rate: float) -> None:
    outcomes: dict[tuple[Candidate, int | None], bool] = {}
    rng = random.Random(1)
    search = LiveSearch(ORIGINAL, symptom(ORIGINAL, ns(37)), lambda _: True, seed=100)
    while (trial := search.propose()) is not None:
        one = trial.candidate
        assert one != ORIGINAL
        assert (one, trial.seed) not in outcomes
        assert outcomes or trial.seed == 100  # The seed that failed is the most promising.
        fails = outcomes[one, trial.seed] = {CUT, KILL} <= set(
            faults_of(one)
        ) and rng.random() < rate
        search.record(trial, symptom(one, one.time_ns) if fails else None)
    failed = [one for (one, _), fails in outcomes.items() if fails]
    assert search.best == (failed[-1] if rate else None)
    assert search.best is None or faults_of(search.best) == [CUT, KILL]
