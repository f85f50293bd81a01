"""Store simulated runs as ``hearsay simulate`` does, without judging them."""

from __future__ import annotations

from pathlib import Path

from hearsay.harness.run.provenance import record_of
from hearsay.harness.run.store import RunDirectory, RunStore
from hearsay.harness.simulated.files import write_run
from hearsay.harness.simulated.run import Simulated


def store_run(store: Path, simulated: Simulated) -> RunDirectory:
    plan = simulated.plan
    record = record_of(plan.config, "hearsay simulate", (), 0, world=plan.world, script=plan.script)
    return write_run(RunStore(store), record, simulated)
