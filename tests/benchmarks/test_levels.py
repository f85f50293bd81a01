"""The built-in cluster, seen only through its statuses and logs."""

from __future__ import annotations

import pytest

from benchmarks.levels import LEVELS, levels_that_object, polled, run_check
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.verdicts.verdict import Valid
from tests.zoo.renewal import failing_plan


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_correct_nodes_are_valid_and_undisturbed(seed: int) -> None:
    plan = sample_plan(seed, {"nodes": 3, "time_s": 6.0})
    run, polls = polled(plan)
    assert isinstance(verdict := run_check(run, polls), Valid), verdict
    assert run.events == simulate(plan).events


@pytest.mark.full
def test_every_level_finds_two_leaders_of_one_term() -> None:
    assert levels_that_object(failing_plan("votes-twice")) == set(LEVELS)
