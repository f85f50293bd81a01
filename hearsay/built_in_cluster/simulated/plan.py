"""The plan of a simulated run: everything that determines it."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import ValidationError, convert

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.planning.faults import read_run_schedule
from hearsay.planning.plan import Plan
from hearsay.store.record import RunRecord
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
    simulation = simulation_options_of(run, record)
    assert simulation is not None, "a live run has no plan of a simulation"
    return SimulatedPlan(
        options=record.options,
        schedule=read_run_schedule(run, record.options),
        simulation=simulation,
        script=record.script,
        command=record.command,
    )


def simulation_options_of(run: RunDirectory, record: RunRecord) -> ClusterOptions | None:
    """Return a stored run's simulation options, ``None`` if live; raise ``BadInput`` if broken."""
    try:
        return convert(record.world, ClusterOptions, str_keys=True) if record.is_simulated else None
    except ValidationError as error:
        raise BadInput(f"{run.record}: world: {error}") from error
