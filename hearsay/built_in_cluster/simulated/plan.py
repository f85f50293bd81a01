"""The plan of a simulated run: everything that determines it."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import ValidationError, convert

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.planning.faults import read_run_schedule
from hearsay.planning.plan import Plan
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulatedPlan(Plan):
    """Everything that determines a simulated run: equal plans give equal runs."""

    simulation: ClusterOptions

    @property
    def settle_max(self) -> Nanos:
        return Nanos((self.simulation if self.script is None else self.script).settle_max_ns)


def read_plan(run: RunDirectory) -> SimulatedPlan:
    """Return the plan of a stored simulated run; raise ``BadInput`` if its files are broken."""
    record = run.read_record()
    assert record.is_simulated, "a live run has no plan of a simulation"
    try:
        simulation = convert(record.world, ClusterOptions, str_keys=True)
    except ValidationError as error:
        raise BadInput(f"{run.record}: world: {error}") from error
    return SimulatedPlan(
        options=record.options,
        schedule=read_run_schedule(run, record.options),
        simulation=simulation,
        script=record.script,
        command=record.command,
    )
