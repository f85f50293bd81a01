"""The simulator of the built-in cluster, as campaigns and ``hearsay.run`` use it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

from hearsay.base.wall_clock import deadline_after, spent_after
from hearsay.campaign.jobs import Shrink, WorkerSettings
from hearsay.campaign.simulator import Simulator, SmallRun
from hearsay.campaign.task import Task
from hearsay.checker.base import Budget
from hearsay.checker.signature import signatures
from hearsay.checker.verdict import Verdict
from hearsay.histories.cluster.event import FaultBegan
from hearsay.lab.exploration.explorers import explorer_of, plan_of
from hearsay.lab.exploration.swarm import draw_plan
from hearsay.lab.shrinking.from_live_run import plan_from_live_run, worlds
from hearsay.lab.shrinking.regression import (
    Regression,
    shrink_to_regression,
    store_regression,
)
from hearsay.lab.simulated.run import Plan, can_simulate, mutant_of, simulate
from hearsay.lab.simulated.store import run_and_judge_simulated
from hearsay.library.judged_run import JudgedRun
from hearsay.library.progress import CHECK_SECONDS
from hearsay.runs.options import GivenOptions
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.user_objects import UserObjects
from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE

SIMILAR_RUNS_MAX: Final = 10
"""To be shrunk, a live failure must be reproduced in simulation; this limits the attempts."""


class RaftSimulator(Simulator):
    """Simulates the built-in cluster; options that a task leaves open are drawn from its seed."""

    def check(self, task: Task) -> None:
        mutant_of(_plan(task).options)

    def run(
        self,
        task: Task,
        store: RunStore,
        *,
        check_seconds: float,
        keep_valid: bool = False,
        campaign: str = "",
    ) -> JudgedRun:
        return run_and_judge_simulated(
            store,
            simulate(_plan(task)),
            task.command(),
            check_seconds=check_seconds,
            keep_valid=keep_valid,
            campaign=campaign,
        )

    def shrink(self, place: WorkerSettings, item: Shrink) -> SmallRun | str:
        judging = partial(_budget, place.budget.check_seconds)
        spent = spent_after(place.budget.shrink_seconds)
        is_late = deadline_after(item.seconds) if item.seconds is not None else lambda: False
        for plan in _similar_plans(place, item):
            if not can_simulate(plan.options.bug):
                return f"simulated runs cannot have the bug {plan.options.bug}"
            if item.signature in signatures(simulate(plan).verdicts(judging())):
                found = shrink_to_regression(
                    plan, judging, lambda: spent() or is_late(), item.signature
                )
                return _store(place, item, found) if found else "no smaller run was found in time"
        if item.task.live:
            return f"none of {SIMILAR_RUNS_MAX} similar simulated runs failed in the same way"
        return "the run did not fail in the same way when repeated, so it is not deterministic"

    def try_bug(self, bug: str, seed: int, check_seconds: float) -> Mapping[str, Verdict]:
        return simulate(plan_of(seed, CATALOGUE[bug], guided=True)).verdicts(_budget(check_seconds))


def run_seed(store: RunStore, given: GivenOptions, objects: UserObjects, seed: int) -> JudgedRun:
    """Simulate and judge one run outside a campaign; store it unless it is valid."""
    task = Task(number=0, live=False, seed=seed, given=dict(given))
    simulated = simulate(draw_plan(seed, given, objects=objects))
    return run_and_judge_simulated(store, simulated, task.command(), check_seconds=CHECK_SECONDS)


def _plan(task: Task) -> Plan:
    return explorer_of(task.explore)(draw_plan(task.seed, task.given))


def _similar_plans(place: WorkerSettings, item: Shrink) -> Iterator[Plan]:
    """Return the plan of a simulated run, or up to ``SIMILAR_RUNS_MAX`` plans like a live one."""
    if not item.task.live:
        return iter((_plan(item.task),))
    run = RunDirectory(Path(place.store) / item.run)
    return islice(worlds(plan_from_live_run(run, run.read_record())), SIMILAR_RUNS_MAX)


def _store(place: WorkerSettings, item: Shrink, regression: Regression) -> SmallRun:
    """Store the shrunk run together with its regression test."""
    judged = store_regression(
        RunStore(Path(place.store)),
        regression,
        f"hearsay shrink {item.run.rpartition('/')[2]}",
        _budget(place.budget.check_seconds),
        campaign=place.campaign,
    )
    assert judged.directory is not None
    shape = tuple(event.kind for event in judged.events if isinstance(event, FaultBegan))
    return SmallRun(judged.directory, shape, regression.story)


def _budget(seconds: float) -> Budget:
    return Budget(deadline=deadline_after(seconds))
