"""Convert a live run into a simulated one with the same calls and faults.

No seed repeats a live run, since threads and networks decide its timing.  But the same calls can
be made and the same faults injected in a simulated cluster.  Everything else is sampled from a
seed, and can be sampled again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count
from typing import Final

from msgspec.structs import replace

from hearsay.base.units import SECOND, Nanos
from hearsay.built_in_cluster.adapter.tuning import Tuning
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.shrinking.simpler_plans import with_seed
from hearsay.histories.cluster.event import Event, FaultBegan, Invoked, main_phase_start_ns
from hearsay.histories.journal.journal import read_journal
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.faults.clock import ClockSkew
from hearsay.nemesis.faults.damage import FileFault, FlipBit
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.planning.faults import read_run_schedule
from hearsay.shrinking.simplification import without_triggers
from hearsay.store.record import RunRecord, Script
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.gossip_raft.runtime.configuration import in_nanoseconds
from hearsay.system_under_test.gossip_raft.simulation.cluster import SETTLE_MAX_NS, ClusterOptions
from hearsay.workloads.generators.scripted import script_of
from hearsay.workloads.options import with_settings

_SKEW_MAX_NS: Final = 3 * SECOND
"""A live run's clock skew is cut down to this, in either direction; a guess."""


def plan_from_live_run(run: RunDirectory, record: RunRecord) -> SimulatedPlan:
    """Return the plan of a simulated run with the same calls and faults as the live ``run``.

    Raises:
        BadInput: One of the run's files is malformed.
        HistoryError: Its journal is malformed.
    """
    options = replace(record.options, deterministic=False, machine={})
    events = read_journal(run.journal).events
    main_phase = _main_phase(events, options.time_s)
    return SimulatedPlan(
        options=options,
        schedule=_resolve_triggers(read_run_schedule(run, options), events),
        simulation=ClusterOptions(nodes=options.nodes, node=_node_settings(options)),
        script=Script(
            calls=script_of(main_phase, options.concurrency),
            final_reads=True,
            settle_max_ns=SETTLE_MAX_NS,
        ),
        command=run.command("replay", "--simulated"),
    )


def _node_settings(options: RunOptions) -> dict[str, int | str]:
    """Return the fields of ``NodeConfig`` that the live nodes had."""
    tuning = with_settings(Tuning(), options.settings)
    return in_nanoseconds(tuning.timing(options.workload)) | tuning.topology()


def _resolve_triggers(schedule: Schedule, events: Sequence[Event]) -> Schedule:
    """Replace the triggers by the times at which they fired: the simulator has other events."""
    began = {event.fault: event for event in events if isinstance(event, FaultBegan)}
    *faults, healing = schedule.steps
    timed = without_triggers(faults, began, main_phase_start_ns(events))
    steps = [replace(step, fault=_to_simulated_fault(step.fault)) for step in timed]
    return Schedule(steps=(*steps, heal_at(max([healing.at_ns, *(step.end_ns for step in steps)]))))


def _to_simulated_fault(fault: Fault) -> Fault:
    """Return the nearest fault that the simulator can inject."""
    match fault:
        case CrashAt(moment=CrashMoment.RARE):
            return replace(fault, moment=CrashMoment.ANY, files="")
        case CrashAt():
            return replace(fault, files="")
        case FileFault():
            return FlipBit(fault.target)
        case ClockSkew():  # A simulated clock stands still instead of going back.
            return replace(fault, offset_ns=max(-_SKEW_MAX_NS, min(_SKEW_MAX_NS, fault.offset_ns)))
        case _:
            return fault


def _main_phase(events: Sequence[Event], time_s: float) -> list[Invoked]:
    """Return the invocations of the workload's main phase: the ``time_s`` seconds that it runs for.

    Times are counted from the start of that phase. In a simulated run it starts at time 0; in a
    live run it starts when the nodes are ready.
    """
    began = main_phase_start_ns(events)
    return [
        replace(event, time=Nanos(event.time - began))
        for event in events
        if isinstance(event, Invoked) and event.time - began <= time_s * 1e9
    ]


def reseeded_plans(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
    """Yield ``plan``, then an endless series of copies that differ only in their seeds."""
    yield plan
    for seed in count(plan.options.seed + 1):
        yield with_seed(plan, seed)
