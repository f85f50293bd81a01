"""The plan of a simulated run: everything that determines it."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import ValidationError, convert

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.nemesis.schedule import Schedule
from hearsay.planning.faults import read_run_schedule
from hearsay.runs.options import RunOptions
from hearsay.runs.record import RunRecord, Script
from hearsay.runs.store import RunDirectory
from hearsay.runs.user_objects import NO_OBJECTS, UserObjects
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """Everything that determines a simulated run: equal plans give equal runs.

    ``script`` fixes the calls that clients make. If it is ``None``, the workload generates the
    calls from the seed.
    """

    options: RunOptions
    schedule: Schedule
    simulation: ClusterOptions
    script: Script | None = None
    objects: UserObjects = NO_OBJECTS

    @property
    def settle_max(self) -> Nanos:
        return Nanos((self.simulation if self.script is None else self.script).settle_max_ns)


def read_plan(run: RunDirectory) -> Plan:
    """Return the plan of a stored simulated run.

    Raises:
        BadInput: ``run.json`` or ``schedule.json`` is broken, or the run was a live one.
    """
    record = run.read_record()
    if (simulation := simulation_options_of(run, record)) is None:
        raise BadInput(
            f"{run.path}: a live run cannot be repeated exactly; to run the same test again:"
            f" {record.command}"
        )
    return Plan(
        options=record.options,
        schedule=read_run_schedule(run, record.options),
        simulation=simulation,
        script=record.script,
    )


def simulation_options_of(run: RunDirectory, record: RunRecord) -> ClusterOptions | None:
    """Return a stored run's simulation options, ``None`` if live; raise ``BadInput`` if broken."""
    try:
        return convert(record.world, ClusterOptions, str_keys=True) if record.is_simulated else None
    except ValidationError as error:
        raise BadInput(f"{run.record}: world: {error}") from error
