"""Tests of the explorers."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.built_in_cluster.simulated.exploration.explorers import EXPLORERS, explorer_of
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import PAIRED
from hearsay.built_in_cluster.simulated.plan import read_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from tests.hearsay.built_in_cluster.simulated.determinism import lines
from tests.hearsay.stored import store_run
from tests.tiers import full_after, soak_after

GIVEN = {"workload": "register", "time_s": 5.0, "rate_hz": 50.0}


@pytest.mark.deep
@pytest.mark.parametrize("seed", [*full_after(1, range(5)), *soak_after(0, range(5, 20))])
def test_correct_nodes_pass_and_a_stored_run_can_be_run_again(seed: int, tmp_path: Path) -> None:
    last = simulate(sample_plan(seed, GIVEN))
    assert not isinstance(last.verdict(Budget()), Invalid)
    stored = read_plan(store_run(tmp_path, last))
    assert stored == last.plan
    assert list(lines(simulate(stored))) == list(lines(last))


@pytest.mark.parametrize("explorer", EXPLORERS)
@pytest.mark.parametrize("nodes", [1, 2, 3])
def test_a_seed_chooses_only_faults_that_are_possible_with_the_given_nodes(
    explorer: str, nodes: int
) -> None:
    seeds = range(len(PAIRED) if explorer in ("random", "alone", "pairs") else 10)
    plans = [explorer_of(explorer)(seed, {"nodes": nodes}) for seed in seeds]
    assert {plan.options.nodes for plan in plans} == {nodes}
    needs_links = (explorer, nodes) == ("branches", 1)
    assert any(plan.options.faults for plan in plans) or needs_links


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [('"rare": ', '"rare": "x", "was": ', "rare"), ("pull_wait_ns", "nap_ns", "setting 'nap_ns'")],
)
def test_a_stored_run_with_broken_simulation_options_is_bad_input(
    tmp_path: Path, old: str, new: str, problem: str
) -> None:
    run = store_run(tmp_path, simulate(sample_plan(0, {"time_s": 1.0})))
    run.record.write_text(run.record.read_text().replace(old, new))
    with pytest.raises(BadInput, match=rf"run\.json: world: .*{problem}"):
        read_plan(run)


def test_an_explorer_that_there_is_not_is_refused() -> None:
    with pytest.raises(BadInput, match="--explore: 'luck' is not one of random, alone"):
        explorer_of("luck")
