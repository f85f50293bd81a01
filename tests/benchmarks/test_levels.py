"""The built-in cluster, seen only through its statuses and logs."""

from __future__ import annotations

import pytest

from benchmarks.levels import LEVELS, levels_that_object, polled, run_check
from hearsay.checker.verdict import Valid
from hearsay.lab.exploration.explorers import plan_for_mutant
from hearsay.lab.exploration.swarm import sample_plan
from hearsay.lab.simulated.run import simulate
from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE


@pytest.mark.deep
@pytest.mark.parametrize("seed", range(3))
def test_correct_nodes_are_valid_and_undisturbed(seed: int) -> None:
    plan = sample_plan(seed, {"nodes": 3, "time_s": 6.0})
    run, polls = polled(plan)
    assert isinstance(verdict := run_check(run, polls), Valid), verdict
    assert run.events == simulate(plan).events


@pytest.mark.full
def test_every_level_finds_a_deposed_leader_that_goes_on_leading() -> None:
    plans = (
        plan_for_mutant(seed, CATALOGUE["heartbeat-skips-role"], guided=True) for seed in range(2)
    )
    assert {level for plan in plans for level in levels_that_object(plan)} == set(LEVELS)
