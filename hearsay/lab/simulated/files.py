"""Store a simulated run as a run directory, with the same files as a live run."""

from __future__ import annotations

from hearsay.base.files import writing
from hearsay.histories.cluster.event import Opened
from hearsay.histories.journal import JournalWriter, write_trace
from hearsay.lab.simulated.run import Simulated
from hearsay.nemesis import schedule as schedules
from hearsay.runs.record import RunRecord
from hearsay.runs.seal import seal
from hearsay.runs.store import RunDirectory, RunStore


def write_run(store: RunStore, record: RunRecord, simulated: Simulated) -> RunDirectory:
    """Write a finished run to a new directory in ``store``.

    Raises:
        EnvironmentFailure: A file cannot be written.
        UnwritableHistory: The journal cannot be written.
    """
    run = store.create(record)
    opening, *rest = simulated.events
    assert isinstance(opening, Opened)
    with JournalWriter(run.journal, opening) as journal:
        for event in rest:
            journal.write(event)
    with writing(run.path):
        run.schedule.write_bytes(schedules.encode(simulated.plan.schedule))
        for node, events in simulated.traces.items():
            (run.nodes / node).mkdir()
            write_trace(run.nodes / node / "trace.jsonl", events)
    seal(run)
    return run
