"""Tests of the explorers."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.checker.base import Budget
from hearsay.checker.verdict import Invalid
from hearsay.lab.exploration.explorers import EXPLORERS, explorer_of, with_priorities
from hearsay.lab.exploration.ordered import PAIRED
from hearsay.lab.exploration.swarm import sample_plan
from hearsay.lab.simulated.plan import read_plan
from hearsay.lab.simulated.run import simulate
from tests.hearsay.lab.simulated.determinism import lines
from tests.hearsay.stored import store_run
from tests.tiers import full_after

GIVEN = {"workload": "register", "time_s": 5.0, "rate_hz": 50.0}


@pytest.mark.deep
@pytest.mark.parametrize("seed", full_after(1, range(20)))
def test_correct_nodes_bear_priorities_and_a_stored_run_can_be_run_again(
    seed: int, tmp_path: Path
) -> None:
    last = simulate(with_priorities(seed, GIVEN))
    assert not isinstance(last.verdict(Budget()), Invalid)
    stored = read_plan(store_run(tmp_path, last))
    assert stored == last.plan
    assert list(lines(simulate(stored))) == list(lines(last))


@pytest.mark.deep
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


def test_a_stored_run_with_broken_simulation_options_is_bad_input(tmp_path: Path) -> None:
    run = store_run(tmp_path, simulate(sample_plan(0, {"time_s": 1.0})))
    run.record.write_text(run.record.read_text().replace('"rare": ', '"rare": "x", "was": '))
    with pytest.raises(BadInput, match=r"run\.json: world: .*rare"):
        read_plan(run)


@pytest.mark.deep
def test_low_priorities_make_other_runs_and_end_with_the_faults() -> None:
    plan = next(
        plan
        for plan in (with_priorities(seed, GIVEN) for seed in range(100))
        if plan.simulation.network.priorities is not None
        and plan.simulation.network.priorities.delay_max_ns > 500_000_000
    )
    assert plan.simulation.network.priorities is not None
    assert plan.simulation.network.priorities.until_ns == plan.schedule.steps[-1].at_ns
    assert list(lines(simulate(plan))) != list(
        lines(simulate(sample_plan(plan.options.seed, GIVEN)))
    )


def test_an_explorer_that_there_is_not_is_refused() -> None:
    with pytest.raises(BadInput, match="--explore: 'luck' is not one of random, pct"):
        explorer_of("luck")
