"""The simulated world: the built-in cluster runs in virtual time, inside this process."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from hearsay.base.shell_words import join_words
from hearsay.built_in_cluster.simulated.debugger import debug, find_step
from hearsay.built_in_cluster.simulated.exploration.explorers import EXPLORERS, explorer_of
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.faults import SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.in_memory import InMemory
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan, read_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.built_in_cluster.simulated.shrinking.from_live_run import plan_from_live_run
from hearsay.built_in_cluster.simulated.shrinking.simplify import simplify_simulated
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Verdict
from hearsay.options.options import GivenOptions, RunOptions, as_arguments
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.world import (
    RANDOM,
    Breakpoint,
    ShrinkOptions,
    Shrunk,
    Simulator,
)


class SimulatedWorld(InMemory, Simulator[SimulatedPlan]):
    """Simulates the built-in cluster; the explorer ``explore`` chooses what is not given."""

    faults = SIMULATED_FAULTS
    explorers = EXPLORERS.keys()

    def __init__(self, explore: str = RANDOM) -> None:
        self._explore = explore

    def plan(
        self, seed: int, given: GivenOptions, objects: UserObjects = NO_OBJECTS
    ) -> SimulatedPlan:
        explorer = explorer_of(self._explore)
        plan = (
            sample_plan(seed, given, objects) if explorer is sample_plan else explorer(seed, given)
        )
        return replace(plan, command=self.command(seed, given))

    def command(self, seed: int, given: GivenOptions) -> str:
        argv = ("hearsay", "simulate", "--seeds", f"{seed}..{seed}", *as_arguments(given))
        return join_words(argv if self._explore == RANDOM else (*argv, "--explore", self._explore))

    def plan_again(
        self, run: RunDirectory, continuation: RunOptions | None = None
    ) -> SimulatedPlan:
        """Return the plan of a simulated run, or one that approximates a live run."""
        record = run.read_record()
        plan = read_plan(run) if record.is_simulated else plan_from_live_run(run, record)
        return replace(plan, options=continuation or plan.options)

    def simplify(self, store: RunStore, run: RunDirectory, options: ShrinkOptions) -> Shrunk:
        return simplify_simulated(self, store, run, options)

    def verdicts(self, plan: SimulatedPlan, budget: Budget) -> Mapping[str, Verdict]:
        return simulate(plan).verdicts(budget)

    def step_to_blame(
        self, plan: SimulatedPlan, anomaly: Anomaly, diagnosis: Diagnosis
    ) -> Breakpoint | None:
        if (found := find_step(plan, anomaly, diagnosis)) is None:
            return None
        step, description = found
        return Breakpoint(step.at_ns, description, partial(debug, plan, step))
