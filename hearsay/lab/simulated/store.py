"""Check a simulated run, and store it with the same files as a live run."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from msgspec import structs

from hearsay.analysis.requested_checkers import checkers_of
from hearsay.base.files import wrap_os_errors
from hearsay.base.wall_clock import deadline_after
from hearsay.checker.base import Budget
from hearsay.checker.impact import impact_of
from hearsay.checker.verdict import Valid, combine
from hearsay.histories.cluster.event import JournalHeader, without_calls
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.journal import JournalWriter, write_trace
from hearsay.lab.simulated.audits import write_audits
from hearsay.lab.simulated.exercised import count_exercised, count_failovers
from hearsay.lab.simulated.run import SimulationResult
from hearsay.library.run_result import RunResult, analyze_run
from hearsay.nemesis import schedule as schedules
from hearsay.runs.provenance import new_record
from hearsay.runs.record import RunRecord
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.trace_digests import write_trace_digests

CHECK_SECONDS: Final = 60.0
"""The time that the commands give to the check of one simulated run."""


def write_run(store: RunStore, record: RunRecord, simulated: SimulationResult) -> RunDirectory:
    """Write a finished run to a new directory in ``store``.

    Raises:
        EnvironmentFailure: A file cannot be written.
        UnwritableHistory: The journal cannot be written.
    """
    run = store.create(record)
    header, *rest = simulated.events
    assert isinstance(header, JournalHeader)
    with JournalWriter(run.journal, header) as journal:
        for event in rest:
            journal.write(event)
    with wrap_os_errors(run.path):
        run.schedule.write_bytes(schedules.encode(simulated.plan.schedule))
        for node, events in simulated.traces.items():
            (run.nodes / node).mkdir()
            write_trace(run.nodes / node / "trace.jsonl", events)
    write_trace_digests(run)
    write_audits(run, simulated.audits)
    return run


def analyze_simulated(
    store: RunStore,
    simulated: SimulationResult,
    command: str,
    *,
    check_seconds: float,
    keep_valid: bool = False,
    arguments: tuple[str, ...] = (),
    campaign: str = "",
) -> RunResult:
    """Check a finished simulated run and store it; a valid run is stored only if ``keep_valid``."""
    plan = simulated.plan
    verdicts = simulated.verdicts(Budget(deadline=deadline_after(check_seconds)))
    history = simulated.history()
    impact = structs.replace(
        impact_of(
            without_calls(simulated.events), history, Roles.of(list(simulated.traces)), stalls=()
        ),
        # Only the driver of a live run watches the leader, so the journal has no failovers.
        attempts=(),
        failovers=count_failovers(simulated.traces),
        exercised=count_exercised(simulated.traces),
    )
    if isinstance(combine(verdicts.values()), Valid) and not keep_valid:
        return RunResult(
            options=plan.options,
            command=command,
            verdicts=verdicts,
            history=history,
            impact=impact,
            events=simulated.events,
            _checkers=checkers_of(plan.options, simulated.workload),
        )
    record = new_record(
        plan.options,
        command,
        arguments,
        0,
        simulation=plan.simulation,
        script=plan.script,
        campaign=campaign,
    )
    run = write_run(store, record, simulated)
    budget = Budget(deadline=deadline_after(check_seconds))
    objects = replace(plan.objects, used_workload=simulated.workload)
    return replace(analyze_run(store, run, budget, objects=objects), impact=impact)
