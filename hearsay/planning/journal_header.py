"""Describe a planned run in the first line of its journal."""

from __future__ import annotations

from msgspec import UNSET

from hearsay.histories.cluster.event import JournalHeader
from hearsay.nemesis.schedule import Schedule
from hearsay.runs.options import RunOptions


def journal_header(options: RunOptions, schedule: Schedule) -> JournalHeader:
    """Return the first line of the run's journal."""
    faults = tuple(step.describe() for step in schedule.fault_steps)
    return JournalHeader(
        workload=options.workload,
        workload_place=options.workload_place or UNSET,
        options=options.workload_options,
        faults=faults,
        is_paced=schedule.is_paced or UNSET,
        consistency_model=options.consistency_model or UNSET,
    )
