"""Measure the speed of simulated runs: ``python -m benchmarks.simulation``.

Each run simulates 60 virtual seconds with clients and faults, and is checked by every checker. The
result is the CPU time of one core. The output also counts events, meaning anything that the
scheduler executes: the arrival of a message, the end of a sync, a wake-up.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

import typer
from rich.console import Console
from rich.table import Table

from hearsay.base.garbage_collection import relax_gc
from hearsay.base.wall_clock import cpu_seconds
from hearsay.built_in_cluster.simulated.faults import SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Valid
from hearsay.options.options import RunOptions
from hearsay.planning.faults import plan_faults
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions

SECONDS = 60.0
CONCURRENCY = 10
RATE_HZ = 20.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """The cost of one run: CPU seconds, events, operations, virtual seconds."""

    simulating_s: float
    checking_s: float
    events: int
    ops: int
    virtual_s: float


def plan_of(nodes: int, seed: int, rate_hz: float) -> SimulatedPlan:
    options = RunOptions(
        seed=seed,
        nodes=nodes,
        faults=("partition", "kill", "pause", "lossy", "power", "crash"),
        time_s=SECONDS,
        concurrency=CONCURRENCY,
        rate_hz=rate_hz,
    )
    return SimulatedPlan(
        options=options,
        schedule=plan_faults(options, SIMULATED_FAULTS),
        simulation=ClusterOptions(nodes=nodes),
    )


def measure(plan: SimulatedPlan) -> Measured:
    began = cpu_seconds()
    simulated = simulate(plan)
    done = cpu_seconds()
    verdict = simulated.verdict(Budget())
    checked = cpu_seconds()
    assert isinstance(verdict, Valid), verdict
    return Measured(
        simulating_s=done - began,
        checking_s=checked - done,
        events=simulated.steps,
        ops=len(simulated.history().ops),
        virtual_s=simulated.time / 1e9,
    )


def main(
    runs: Annotated[
        int, typer.Option(help="Number of runs per cluster size; the fastest is reported.")
    ] = 5,
    rate: Annotated[
        float, typer.Option(help="Operations per second of all clients together.")
    ] = RATE_HZ,
) -> None:
    relax_gc()  # The worker processes of ``hearsay simulate`` do the same.
    table = Table("nodes", "events", "ops", "simulating, s", "checking, s", "us per event")
    table.add_column("events/s")
    table.add_column("virtual s per CPU s")
    for nodes in (3, 5):
        measure(plan_of(nodes, 0, rate))  # This imports the checkers.
        best = min(
            (measure(plan_of(nodes, seed, rate)) for seed in range(runs)),
            key=lambda m: m.simulating_s / m.events,
        )
        table.add_row(
            str(nodes),
            f"{best.events:,}",
            f"{best.ops:,}",
            f"{best.simulating_s:.2f}",
            f"{best.checking_s:.2f}",
            f"{1e6 * best.simulating_s / best.events:.1f}",
            f"{best.events / best.simulating_s:,.0f}",
            f"{best.virtual_s / best.simulating_s:,.0f}",
        )
    Console().print(table)


if __name__ == "__main__":
    typer.run(main)
