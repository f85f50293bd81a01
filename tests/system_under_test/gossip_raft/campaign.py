"""Simulated runs in which faults follow one another closely."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from hearsay.base.units import MS, SECOND
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.faults import SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.planning.faults import plan_faults
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT, PlantedBug

RESTLESS: Final = FaultTiming(
    first_ns=SECOND,
    duration_min_ns=300 * MS,
    duration_max_ns=1_500 * MS,
    recovery_ns=300 * MS,
    interval_ns=900 * MS,
    tail_ns=2 * SECOND,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Campaign:
    """The settings that all runs of a campaign share; ``node`` is as in ``ClusterOptions``."""

    nodes: int | None = None
    faults: tuple[str, ...]
    workload: str = "append"
    reads: str | None = None
    rate_hz: float = 30.0
    node: Mapping[str, int | str | None] = field(default_factory=dict)

    def run(self, seed: int, mutant: PlantedBug = CORRECT) -> SimulationResult:
        given = {
            "workload": self.workload,
            "nodes": self.nodes,
            "faults": self.faults,
            "time_s": 8.0,
            "concurrency": 10,
            "rate_hz": self.rate_hz,
            "reads": self.reads,
        }
        plan = sample_plan(seed, given)
        cluster_options = replace(plan.simulation, node={**plan.simulation.node, **self.node})
        schedule = plan_faults(plan.options, SIMULATED_FAULTS, timing=RESTLESS, leader_first=False)
        return simulate(replace(plan, schedule=schedule, simulation=cluster_options), mutant)

    def survived(self, seeds: int) -> list[SimulationResult]:
        """Run without a mutant for several seeds, assert that no run is invalid; return the runs.

        Up to a tenth of the runs may be inconclusive, because sometimes no fault takes effect.
        """
        runs = [self.run(seed) for seed in range(seeds)]
        verdicts = [simulated.verdict(Budget()) for simulated in runs]
        for seed, verdict in enumerate(verdicts):
            assert not isinstance(verdict, Invalid), f"seed {seed}: {verdict}"
        assert sum(isinstance(verdict, Valid) for verdict in verdicts) >= 0.9 * seeds
        return runs


COMPACTING: Final = {"snapshot_entries_max": 5, "log_keep": 1, "snapshot_chunk_bytes": 500}
