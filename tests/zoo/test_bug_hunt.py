"""Tests of hunts: a mutant is caught, correct nodes are not accused, and results form a table."""

from __future__ import annotations

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Observations, Valid
from hearsay.store.verdict_file import anomaly_labels
from tests.zoo.bug_hunt import (
    CORRECT,
    Hunt,
    HuntBudget,
    HuntSummary,
    hunt,
    rows_of,
)
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.guided_swarm import plan_for_mutant

pytestmark = pytest.mark.full

SMALL = HuntBudget(runs_max=8, seconds_max=1e9)


def at_no_cost() -> float:
    return 0.0


def a_hunt(bug: str, seed: int | None, runs: int = 5) -> Hunt:
    found = () if seed is None else ("raft: election safety",)
    return Hunt(bug=bug, seed=seed, found=found, runs=runs, virtual_ns=runs, seconds=1.0)


def test_a_bug_is_caught_and_its_seed_catches_it_again() -> None:
    one = hunt("skips-sync", 0, SMALL, at_no_cost, Budget)
    assert one.caught
    assert one.found
    assert one == hunt("skips-sync", 0, SMALL, at_no_cost, Budget)


def test_correct_nodes_are_not_blamed() -> None:
    one = hunt(CORRECT, 0, HuntBudget(runs_max=2), at_no_cost, Budget)
    assert (one.caught, one.runs) == (False, 2)


def test_a_hunt_ends_when_its_seconds_are_spent() -> None:
    clock = iter(range(0, 1000, 10))
    one = hunt(CORRECT, 0, HuntBudget(seconds_max=10), lambda: next(clock), Budget)
    assert one.runs == 1


def test_a_guided_run_has_the_faults_that_the_bug_needs() -> None:
    plan = plan_for_mutant(3, CATALOGUE["skips-sync"], guided=True)
    assert "power" in plan.options.faults
    assert plan.options.bug == "skips-sync"


def test_a_bug_that_is_known_to_be_found_fails_the_hunt_when_missed() -> None:
    known = next(name for name, mutant in CATALOGUE.items() if mutant.found_by_random_runs)
    unknown = next(name for name, mutant in CATALOGUE.items() if not mutant.found_by_random_runs)
    for bug, is_unexpected in ((known, True), (unknown, False), (CORRECT, False)):
        assert HuntSummary(bug=bug, hunts=(a_hunt(bug, None),)).is_unexpected is is_unexpected
    assert HuntSummary(bug=CORRECT, hunts=(a_hunt(CORRECT, 7),)).is_unexpected


def test_rows_come_in_the_order_of_the_catalogue_with_medians() -> None:
    first, second = tuple(CATALOGUE)[:2]
    rows = rows_of(
        [a_hunt(CORRECT, None), a_hunt(second, 1, 2), a_hunt(first, 1, 3), a_hunt(first, None, 9)]
    )
    assert [row.bug for row in rows] == [first, second, CORRECT]
    assert (rows[0].caught, rows[0].runs) == (1, 6)


def test_earliest_visible_failure_is_named_first() -> None:
    lost = Anomaly(kind="lost", source="s", evidence=(1,), explanation="e", at=9)
    dead = Anomaly(kind="dead", source="s", evidence=(), explanation="e", at=4)
    valid = Valid(Observations(used=1, what="reads"))
    found = anomaly_labels(
        {"clients": Invalid((lost, lost)), "nodes": Invalid((dead,)), "x": valid}
    )
    assert found == ("nodes: dead", "clients: lost")
