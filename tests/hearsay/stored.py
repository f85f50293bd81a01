"""Store simulated runs as ``hearsay simulate`` does, without judging them."""

from __future__ import annotations

from pathlib import Path

from hearsay.lab.simulated.run import Simulated
from hearsay.lab.simulated.store import write_run
from hearsay.runs.provenance import record_of
from hearsay.runs.store import RunDirectory, RunStore


def store_run(store: Path, simulated: Simulated) -> RunDirectory:
    plan = simulated.plan
    record = record_of(
        plan.options, "hearsay simulate", (), 0, world=plan.world, script=plan.script
    )
    return write_run(RunStore(store), record, simulated)
