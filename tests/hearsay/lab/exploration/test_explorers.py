"""An explorer's choices depend only on seeds and on what earlier runs showed."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

import msgspec
import pytest
from msgspec import structs

from hearsay.checker.base import Budget
from hearsay.checker.verdict import Invalid
from hearsay.errors import BadInput
from hearsay.lab.exploration.explorers import (
    STREAMS,
    CoverageSearch,
    Explorer,
    PrioritySearch,
    RandomSearch,
    Trial,
    explore,
    explorer_of,
)
from hearsay.lab.exploration.swarm import draw_plan
from hearsay.lab.simulated.run import Plan, Simulated, read_plan, simulate
from tests.hearsay.lab.simulated.determinism import lines
from tests.hearsay.stored import store_run
from tests.sampling import deep_after

FRESH = partial(draw_plan, given={"workload": "register", "time_s": 5.0, "rate_hz": 50.0})


def states_of(plan: Plan) -> frozenset[int]:
    """Stand in for running ``plan``: return made-up abstract states, some common and some rare."""
    rng = random.Random(msgspec.json.encode((plan.options, plan.schedule)).decode())
    return frozenset(int(rng.paretovariate(0.5)) for _ in range(20))


def chosen(explorer: Explorer, seeds: range, order: random.Random) -> dict[int, Plan]:
    """Return the plan that ``explorer`` chooses for each seed; ``order`` shuffles the results."""

    def run(trials: Iterable[Trial]) -> Iterator[tuple[Trial, Plan]]:
        given = [(trial, trial.plan) for trial in trials]
        return iter(order.sample(given, len(given)))

    return {t.seed: plan for t, plan in explore(explorer, seeds, run, states_of)}


@pytest.mark.parametrize("explorer", [RandomSearch, CoverageSearch, PrioritySearch])
def test_plans_do_not_depend_on_the_order_in_which_runs_end(explorer: type[Explorer]) -> None:
    first, again = (chosen(explorer(FRESH), range(100), random.Random(n)) for n in (1, 2))
    assert first == again
    assert sorted(first) == list(range(100))


def test_coverage_tries_near_what_was_new_and_never_just_the_same_again() -> None:
    plans = chosen(CoverageSearch(FRESH), range(200), random.Random(0))
    descend = [plan for seed, plan in plans.items() if plan != FRESH(seed)]
    assert 80 < len(descend) < 170
    for plan in descend:
        assert set(plan.options.reseeded) == set(STREAMS)
        assert plan.world.nodes == plan.options.nodes
    distinct = {repr((p.schedule, p.world, structs.replace(p.options, seed=0))) for p in descend}
    # A few plans are equal, because two mutations may drop the same fault.
    assert len(distinct) > 0.97 * len(descend)


def test_exchanged_part_of_a_plan_fits_the_rest() -> None:
    # A mutation must keep the nodes' limits in line with the network and clocks. Otherwise
    # correct nodes would be accused, for example because no link can carry their batches.
    descend = chosen(CoverageSearch(FRESH), range(600), random.Random(0)).values()
    for plan in descend:
        limits = plan.world.network.entries_bytes_max, plan.world.node.get("batch_bytes_max")
        assert limits.count(None) in {0, 2}
        assert plan.world.clock.drift_max_ppm <= 4_000 or "clock_drift_max_ppm" in plan.world.node
    assert len({plan.world.network.entries_bytes_max for plan in descend}) == 2


def test_run_that_follows_the_streams_of_another_is_that_run() -> None:
    plan = FRESH(3)
    options = structs.replace(
        plan.options, seed=77, reseeded=dict.fromkeys(STREAMS, plan.options.seed)
    )
    again = simulate(Plan(options=options, schedule=plan.schedule, world=plan.world))
    assert list(lines(again)) == list(lines(simulate(plan)))


@pytest.fixture(scope="module")
def run() -> Simulated:
    given = {"time_s": 10.0, "nodes": 5, "faults": ("kill", "pause", "partition")}
    plans = (draw_plan(seed, given) for seed in range(20))
    return simulate(next(plan for plan in plans if plan.world.clock.drift_max_ppm))


@pytest.mark.parametrize("stream", deep_after(2, STREAMS))
def test_a_stream_that_is_drawn_anew_changes_the_run(run: Simulated, stream: str) -> None:
    options = structs.replace(run.plan.options, reseeded={stream: 1234})
    other = simulate(Plan(options=options, schedule=run.plan.schedule, world=run.plan.world))
    assert list(lines(other)) != list(lines(run))


@pytest.mark.parametrize("explorer", [CoverageSearch, PrioritySearch])
def test_correct_nodes_bear_what_is_chosen_and_a_stored_run_can_be_run_again(
    explorer: type[Explorer], tmp_path: Path, depth: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The explorer mutates plans only after its first generation, so keep generations short.
    monkeypatch.setattr(CoverageSearch, "generation", 2 * depth)

    def run(trials: Iterable[Trial]) -> Iterator[tuple[Trial, Simulated]]:
        return ((trial, simulate(trial.plan)) for trial in trials)

    last = None
    for trial, simulated in explore(explorer(FRESH), range(8 * depth - 3), run, Simulated.states):
        assert not isinstance(simulated.verdict(Budget()), Invalid), trial
        last = simulated
    assert last is not None
    stored = read_plan(store_run(tmp_path, last))
    assert stored == last.plan
    assert list(lines(simulate(stored))) == list(lines(last))


def test_low_priorities_make_other_runs_and_end_with_the_faults() -> None:
    plan = next(
        plan
        for plan in map(PrioritySearch(FRESH).plan, range(100))
        if plan.world.network.priorities is not None
        and plan.world.network.priorities.delay_max_ns > 500_000_000
    )
    assert plan.world.network.priorities is not None
    assert plan.world.network.priorities.until_ns == plan.schedule.steps[-1].at_ns
    assert list(lines(simulate(plan))) != list(lines(simulate(FRESH(plan.options.seed))))


def test_an_explorer_that_there_is_not_is_refused() -> None:
    with pytest.raises(BadInput, match="--explore: 'luck' is not one of random, coverage, pct"):
        explorer_of("luck")
