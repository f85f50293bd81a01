"""Store simulated runs as ``hearsay simulate`` does, without checking them."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from hearsay.built_in_cluster.simulated.guarantees import guarantees_of_run
from hearsay.built_in_cluster.simulated.run import SimulationResult
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore


def without_audits(simulated: SimulationResult) -> SimulationResult:
    """Return the run with only the evidence that a live run has: its history and its traces."""
    return replace(simulated, audits=replace(simulated.audits, violation=None))


def store_run(store: Path, simulated: SimulationResult) -> RunDirectory:
    plan = simulated.plan
    record = new_record(
        plan.options,
        "hearsay simulate",
        (),
        0,
        simulation=plan.simulation,
        guarantees=guarantees_of_run(plan),
        script=plan.script,
    )
    return simulated.write(RunStore(store).create(record))
