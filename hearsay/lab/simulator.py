"""The simulator of the built-in cluster, as commands, campaigns and ``hearsay.run`` use it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

from hearsay.base.wall_clock import deadline_after
from hearsay.campaign.jobs import ShrinkJob, WorkerSettings
from hearsay.campaign.simulator import CampaignSimulator, ShrunkRun
from hearsay.campaign.task import Task
from hearsay.checker.base import Budget
from hearsay.checker.signature import signatures
from hearsay.checker.verdict import Verdict
from hearsay.histories.cluster.event import FaultBegan
from hearsay.lab.cli.replay import debug_simulated, replay_simulated, simulate_future
from hearsay.lab.cli.shrink import shrink_simulated
from hearsay.lab.exploration.explorers import explorer_of
from hearsay.lab.exploration.swarm import sample_plan
from hearsay.lab.faults import SIMULATED_FAULTS
from hearsay.lab.shrinking.from_live_run import plan_from_live_run, reseeded_plans
from hearsay.lab.shrinking.regression import (
    Regression,
    shrink_to_regression,
    store_regression,
)
from hearsay.lab.shrinking.shrink import describe_steps
from hearsay.lab.simulated.plan import Plan
from hearsay.lab.simulated.run import simulate
from hearsay.lab.simulated.store import analyze_simulated
from hearsay.library.progress import CHECK_SECONDS
from hearsay.library.run_result import RunResult
from hearsay.runs.options import GivenOptions
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.user_objects import UserObjects

SIMILAR_RUNS_MAX: Final = 10
"""To be shrunk, a live failure must be reproduced in simulation; this limits the attempts."""


class RaftSimulator(CampaignSimulator):
    """Simulates the built-in cluster; options that a task leaves open are sampled from its seed."""

    faults = SIMULATED_FAULTS
    run_future = staticmethod(simulate_future)
    replay = staticmethod(replay_simulated)
    debug = staticmethod(debug_simulated)
    shrink_run = staticmethod(shrink_simulated)

    def validate(self, task: Task) -> None:
        _plan(task)

    def run(
        self,
        task: Task,
        store: RunStore,
        *,
        check_seconds: float,
        keep_valid: bool = False,
        campaign: str = "",
        context: AbstractContextManager[None] = nullcontext(),
    ) -> RunResult:
        with context:
            simulated = simulate(_plan(task))
        return analyze_simulated(
            store,
            simulated,
            task.command(),
            check_seconds=check_seconds,
            keep_valid=keep_valid,
            campaign=campaign,
        )

    def shrink(self, settings: WorkerSettings, job: ShrinkJob) -> ShrunkRun | str:
        make_budget = partial(_budget, settings.budget.check_seconds)
        is_late = (
            deadline_after(job.seconds_left) if job.seconds_left is not None else lambda: False
        )
        for plan in _similar_plans(settings, job):
            if job.signature in signatures(simulate(plan).verdicts(make_budget())):
                found = shrink_to_regression(
                    plan, make_budget, settings.budget.shrink_s, is_late, job.signature
                )
                if found is None:
                    return "no smaller run was found in time"
                smallest, regression, is_unfinished = found
                return _store(settings, job, smallest, regression)._replace(
                    is_unfinished=is_unfinished
                )
        if job.task.live:
            return f"none of {SIMILAR_RUNS_MAX} similar simulated runs failed in the same way"
        return "the run did not fail in the same way when repeated, so it is not deterministic"

    def run_mutant(self, bug: str, seed: int, check_seconds: float) -> Mapping[str, Verdict]:
        return simulate(sample_plan(seed, {"bug": bug})).verdicts(_budget(check_seconds))

    def run_seed(
        self, store: RunStore, given: GivenOptions, objects: UserObjects, seed: int
    ) -> RunResult:
        task = Task(number=0, live=False, seed=seed, given_options=dict(given))
        simulated = simulate(sample_plan(seed, given, objects=objects))
        return analyze_simulated(store, simulated, task.command(), check_seconds=CHECK_SECONDS)


def _plan(task: Task) -> Plan:
    return explorer_of(task.explore)(task.seed, task.given_options)


def _similar_plans(settings: WorkerSettings, job: ShrinkJob) -> Iterator[Plan]:
    """Return the plan of a simulated run, or up to ``SIMILAR_RUNS_MAX`` plans like a live one."""
    if not job.task.live:
        return iter((_plan(job.task),))
    run = RunDirectory(Path(settings.store) / job.run)
    return islice(reseeded_plans(plan_from_live_run(run, run.read_record())), SIMILAR_RUNS_MAX)


def _store(
    settings: WorkerSettings, job: ShrinkJob, plan: Plan, regression: Regression
) -> ShrunkRun:
    """Store the shrunk run together with its regression test."""
    result = store_regression(
        RunStore(Path(settings.store)),
        plan,
        regression,
        f"hearsay shrink {job.run.rpartition('/')[2]}",
        _budget(settings.budget.check_seconds),
        campaign=settings.campaign,
    )
    assert result.directory is not None
    fault_kinds = tuple(event.kind for event in result.events if isinstance(event, FaultBegan))
    return ShrunkRun(result.directory, fault_kinds, describe_steps(plan, result.history))


def _budget(seconds: float) -> Budget:
    return Budget(deadline=deadline_after(seconds))
