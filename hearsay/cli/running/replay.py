"""``hearsay replay``: run a live run again."""

from __future__ import annotations

from pathlib import Path

from hearsay.cli.running.run import run_one
from hearsay.cli.terminal import Terminal
from hearsay.driver.planning import fitting_schedule
from hearsay.exit_codes import ExitCode
from hearsay.runs.store import RunDirectory, RunStore


def replay_live(first: RunDirectory, store: Path, arguments: tuple[str, ...]) -> ExitCode:
    """Make a new run with the calls and faults of ``first``; only its timing differs."""
    options = first.read_record().options
    schedule = fitting_schedule(first, options)
    return run_one(options, schedule, RunStore(store), arguments, Terminal()).code
