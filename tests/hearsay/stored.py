"""Store simulated runs as ``hearsay simulate`` does, without checking them."""

from __future__ import annotations

from pathlib import Path

from hearsay.lab.simulated.run import SimulationResult
from hearsay.lab.simulated.store import write_run
from hearsay.runs.provenance import new_record
from hearsay.runs.store import RunDirectory, RunStore


def store_run(store: Path, simulated: SimulationResult) -> RunDirectory:
    plan = simulated.plan
    record = new_record(
        plan.options, "hearsay simulate", (), 0, simulation=plan.simulation, script=plan.script
    )
    return write_run(RunStore(store), record, simulated)
