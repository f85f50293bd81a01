"""Execute a simulated run in memory, and hand it over to be checked and stored."""

from __future__ import annotations

from msgspec import structs

from hearsay.built_in_cluster.simulated.exercised import count_exercised, count_failovers
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of_run
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.metrics.impact import Impact, impact_of
from hearsay.histories.cluster.roles import Roles
from hearsay.worlds.world import (
    CreateRun,
    Execution,
    PlanExecutor,
    RunWatcher,
)


class InMemory(PlanExecutor[SimulatedPlan]):
    """Executes the plans of the simulated world."""

    def execute(self, plan: SimulatedPlan, create_run: CreateRun, watcher: RunWatcher) -> Execution:
        with watcher.simulating():
            simulated = simulate(plan)
        return Execution(
            workload=simulated.workload,
            # The 0 is the origin of the run's clock.
            files=lambda: simulated.write(
                create_run(
                    plan,
                    clock_origin_ns=0,
                    simulation=plan.simulation,
                    guarantees=guarantees_of_run(plan),
                )
            ),
            evidence=simulated.evidence,
            impact=_impact_of(simulated),
        )


def _impact_of(simulated: SimulationResult) -> Impact:
    roles = Roles.of(list(simulated.traces))
    return structs.replace(
        impact_of(simulated.events, simulated.history(), roles),
        # Only the driver of a live run watches the leader, so the journal has no failovers.
        attempts=(),
        failovers=count_failovers(simulated.traces),
        exercised=count_exercised(simulated.traces),
    )
