"""``hearsay replay``: run a live run again."""

from __future__ import annotations

from pathlib import Path

from msgspec.structs import replace

from hearsay.base.exit_codes import ExitCode
from hearsay.cli.running.run import TerminalWatcher
from hearsay.cli.terminal import Terminal
from hearsay.driver.planning import fitting_schedule
from hearsay.library.run import make_run
from hearsay.runs.store import RunDirectory, RunStore


def replay_live(first: RunDirectory, store: Path) -> ExitCode:
    """Make a new run with the calls and faults of ``first``; only its timing differs."""
    record = first.read_record()
    options = replace(record.options, system=record.system_place or record.options.system)
    schedule = fitting_schedule(first, options)
    watcher = TerminalWatcher(Terminal())
    return make_run(RunStore(store), options, watcher, schedule=schedule).exit_code
