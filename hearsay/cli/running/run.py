"""``hearsay run``: call ``hearsay.run``, and show its progress."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from rich.console import Console

from hearsay.analysis.progress import CheckProgress
from hearsay.api.run import run
from hearsay.base.exit_codes import ExitCode
from hearsay.base.shell_words import join_words
from hearsay.base.units import Nanos
from hearsay.cli.inspecting.report import open_in_browser
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.cli.output.check_progress import show_progress
from hearsay.cli.output.planted_bugs import list_bugs
from hearsay.cli.output.printing import print_json
from hearsay.cli.output.run_summary import print_run_summary, summary_of
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.running.status_line import StatusLine
from hearsay.options.options import OPTIONS, RunOptions, as_arguments
from hearsay.options.system_table import BUILT_IN, SYSTEMS
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.programs.processes import tree
from hearsay.worlds.run_result import RunResult
from hearsay.worlds.world import RunWatcher

_SUBJECT_OPTIONS: Final = (
    "workload",
    "option",
    "consistency-model",
    "nodes",
    "network",
    "reads",
    "bug",
    "machine",
)
"""The options that say what is tested, besides the system and its settings."""


def make_runs(
    raw_options: Mapping[str, Any],
    store: Path,
    *,
    repeat: int = 1,
    stop_on_violation: bool = False,
    verbose: bool = False,
    quiet: bool = False,
    as_json: bool = False,
    open_report: bool = False,
) -> ExitCode:
    """Make ``repeat`` runs with consecutive seeds, and return the worst exit code of all.

    Args:
        verbose: If true, print each fault as it happens, and all details of the result.
        quiet: If true, print only results.
        as_json: If true, print the results as JSON, and everything else to standard error.
        open_report: If true, open the last report in a browser.

    Raises:
        BadInput: One of ``raw_options`` is wrong; the message names the option.
    """
    console = Terminal(stderr=as_json)
    if raw_options.get("bug") == "list":
        return list_bugs(console)

    watcher = TerminalWatcher(console, verbose=verbose, quiet=quiet, as_json=as_json)
    try:
        worst = run(
            **raw_options,
            repeat=repeat,
            stop_on_violation=stop_on_violation,
            store=store,
            watcher=watcher,
        )
    finally:
        # The user's clients may have started processes.  The first of the tree is this process.
        tree.kill_all(tree.list_tree(os.getpid())[1:])

    if open_report and watcher.report is not None:
        open_in_browser(watcher.report, console)
    if not quiet:
        if worst and repeat == 1:  # A result is true if it is valid.
            console.print(_campaign_hint(worst.options, raw_options), style="dim")
        warn_if_large(store, console)
    return worst.exit_code


def _campaign_hint(options: RunOptions, raw_options: Mapping[str, Any]) -> str:
    """Return the line that follows a valid run.

    The campaign keeps what the user chose to test. It varies the faults, the load and the seed.
    """
    typed = {name for name in _SUBJECT_OPTIONS if raw_options.get(OPTIONS[name].identifier)}
    entry = SYSTEMS.get(options.system)
    has_one_workload = entry is not None and entry.has_one_workload
    # Other workloads may not know this one's options, or its consistency model.
    if has_one_workload or not typed.isdisjoint({"option", "consistency-model"}):
        typed.add("workload")

    fields = ["settings", "deterministic", *(OPTIONS[name].field for name in typed)]
    if "workload" in typed:
        fields += ["workload_place", "workload_alias"]
    kept = {field: getattr(options, field) for field in fields}
    system = () if options.system == BUILT_IN else (options.system,)
    command = join_words(("hearsay", "campaign", *system, *as_arguments(kept)))
    return f"One run proves little. To make many: {command}"


@dataclass(slots=True)
class TerminalWatcher(RunWatcher):
    """A listener that prints the progress and the result of each run.

    Attributes:
        verbose: If true, print each fault as it happens, and all details of the result.
        quiet: If true, print only results.
        as_json: If true, print each result as JSON, too.
        report: The report of the last run.
    """

    console: Console
    verbose: bool = False
    quiet: bool = False
    as_json: bool = False
    report: Path | None = None

    def running(
        self, options: RunOptions, run: RunDirectory, now: Callable[[], Nanos], notes: list[str]
    ) -> StatusLine:
        console = Terminal(quiet=True) if self.quiet else self.console
        for line in (f"Starting run {run.name} with seed {options.seed}.", *notes):
            console.print(line, style="dim")
        return StatusLine(console, options, now, verbose=self.verbose)

    def checking(self) -> AbstractContextManager[CheckProgress]:
        return nullcontext(CheckProgress()) if self.quiet else show_progress()

    def on_interrupted(self, run: RunDirectory) -> None:
        message = f"The run is stored, but was not checked. To check it: {run.command('check')}"
        self.console.print(message, style="yellow")

    def on_result(self, run: RunResult) -> None:
        print_run_summary(run, self.console, run.shrink_lines(), verbose=self.verbose)
        self.report = run.report
        if self.as_json:
            print_json(summary_of(run))
