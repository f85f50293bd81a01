"""``hearsay run``: call ``hearsay.run``, and show its progress."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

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
from hearsay.options.options import RunOptions, as_arguments
from hearsay.options.system_table import BUILT_IN, SYSTEMS
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.programs.processes import tree
from hearsay.worlds.run_result import RunResult
from hearsay.worlds.world import RunWatcher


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
            console.print(_campaign_hint(worst.options), style="dim")
        warn_if_large(store, console)
    return worst.exit_code


def _campaign_hint(options: RunOptions) -> str:
    """Return the line that follows a valid run."""
    system = () if options.system == BUILT_IN else (options.system,)
    kept: dict[str, Any] = {"settings": options.settings, "deterministic": options.deterministic}
    entry = SYSTEMS.get(options.system)
    if entry is not None and entry.has_one_workload:
        kept["workload"] = options.workload_alias or options.workload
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
