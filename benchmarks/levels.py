"""Measure what each level of evidence finds in simulated runs: ``python -m benchmarks.levels``.

``correct`` checks correct nodes by their polls alone, and fails unless every run is valid.  ``zoo``
counts the planted bugs that clients, statuses, logs and events show in the same runs.
"""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace
from functools import partial
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.table import Table

from benchmarks.simulated_polls import SimulatedPolling
from hearsay.base.garbage_collection import relax_gc
from hearsay.built_in_cluster.simulated.audits import AUDITS
from hearsay.built_in_cluster.simulated.checks import trace_checks
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_invariants
from hearsay.checker.raft.polls.polls import record_polls
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.cluster.poll import NodePoll, StatusPoll
from tests.zoo.catalogue import CATALOGUE, zoo_installed
from tests.zoo.guided_swarm import plan_for_mutant

LEVELS: Final = ("clients", "status", "log", "events")

app: Final = typer.Typer(help=__doc__, add_completion=False)


@app.command()
def correct(
    seeds: Annotated[int, typer.Option(help="Number of runs.")] = 1000,
    first: Annotated[int, typer.Option(help="Seed of the first run.")] = 0,
) -> None:
    """Check correct nodes under all faults, through their statuses and logs only."""
    relax_gc()
    console, checked, valid = Console(), Counter[str](), 0
    for seed in range(first, first + seeds):
        verdict = run_check(*polled(plan_for_mutant(seed, None, guided=seed % 2 == 0)))
        if isinstance(verdict, Valid) and verdict.scope is not None:
            valid += 1
            checked.update(verdict.scope.checked)
        else:
            console.print(f"seed {seed}: {verdict}", markup=False)
        if (done := seed - first + 1) % 50 == 0:
            console.print(f"{valid:,} of {done:,} so far")
    for invariant, runs in checked.items():
        console.print(f"{invariant}: checked in {runs:,} runs")
    console.print(f"{valid:,} of {seeds:,} runs are valid")
    raise typer.Exit(valid < seeds)


@app.command()
def zoo(runs: Annotated[int, typer.Option(help="Number of runs for each bug.")] = 2) -> None:
    """Count the bugs that each level finds, in runs with the faults that each bug needs."""
    relax_gc()
    console, found = Console(), []
    for name, mutant in CATALOGUE.items():
        plans = (plan_for_mutant(seed, mutant, guided=True) for seed in range(runs))
        with zoo_installed():
            found.append({level for plan in plans for level in levels_that_object(plan)})
        console.print(f"{name}: {', '.join(sorted(found[-1], key=LEVELS.index)) or 'missed'}")
    table = Table("level", f"bugs of {len(found)}, alone", "with the levels above")
    for k, level in enumerate(LEVELS):
        together = sum(not levels.isdisjoint(LEVELS[: k + 1]) for levels in found)
        table.add_row(level, str(sum(level in levels for levels in found)), str(together))
    console.print(table)


def levels_that_object(plan: SimulatedPlan) -> set[str]:
    """Simulate ``plan``, and return the levels whose evidence makes the run invalid."""
    run, polls = polled(plan)
    verdicts = run.verdicts(Budget())
    of_traces = trace_checks(run.events, run.traces, guarantees_of(plan.simulation), Budget())
    del verdicts[AUDITS]  # They are no level, since only a simulation has them.
    by_level: dict[str, list[Verdict | None]] = {
        "clients": [verdict for name, verdict in verdicts.items() if name not in of_traces],
        "status": [run_check(run, [poll for poll in polls if isinstance(poll, StatusPoll)])],
        "log": [run_check(run, polls)],
        "events": [verdicts["raft"]],
    }
    return {level for level in LEVELS if any(isinstance(v, Invalid) for v in by_level[level])}


def polled(plan: SimulatedPlan) -> tuple[SimulationResult, list[NodePoll]]:
    """Simulate ``plan``, and return the run with the polls of its nodes."""
    polling = SimulatedPolling(random.Random(plan.options.seed))
    run = simulate(plan, observe=polling.begin)
    traces = {node: list(trace) for node, trace in run.traces.items()}
    run = replace(run, events=list(run.events), traces=traces)  # The nodes go on adding to these.
    polling.await_rest()
    return run, polling.polls


def run_check(run: SimulationResult, polls: list[NodePoll]) -> Verdict | None:
    return check_invariants([partial(record_polls, polls, run.events)])


if __name__ == "__main__":
    app()
