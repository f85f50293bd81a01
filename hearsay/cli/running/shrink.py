"""``hearsay shrink``: reduce a failing run, and print the smallest one that still fails."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from rich.console import Console

from hearsay.base.errors import BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import short_path
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.cli.output.run_summary import print_run_summary
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.running.progress_line import ProgressLine
from hearsay.cli.signals import interrupted_once
from hearsay.histories.text.formatting import format_count
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live.shrink import DEFAULT_BUDGET_S
from hearsay.worlds.world import ShrinkOptions, Shrunk
from hearsay.worlds.world_choice import shrink


def shrink_run(run: RunDirectory, store: Path, options: ShrinkOptions) -> ExitCode:
    """Shrink a failing run and store the result; return the exit code of ``hearsay shrink``."""
    if options.jobs > 1 and run.read_record().is_simulated:
        raise BadOption("--jobs", "a simulated run is shrunk in one process; leave it out")
    console = Terminal()
    started_s = monotonic_seconds()
    budget_s = options.seconds or DEFAULT_BUDGET_S

    def seconds_left() -> float:
        # The built-in cluster is tried in the simulator first.  If that uses up the budget without
        # finding the failure, the live trials still get half a budget more (a guess).
        return max(budget_s / 2, started_s + budget_s - monotonic_seconds())

    with interrupted_once():
        with ProgressLine(console) as line:
            options = replace(
                options,
                seconds_left=seconds_left,
                on_note=lambda note: console.print(note, style="dim"),
                on_progress=lambda message: line.show(monotonic_seconds() - started_s, message),
            )
            shrunk = shrink(RunStore(store), run, options)
        return _print_result(shrunk, console)


def _print_result(shrunk: Shrunk, console: Console) -> ExitCode:
    _print_search(shrunk, console)
    if shrunk.run is None or (directory := shrunk.run.directory) is None:
        return ExitCode.INVALID if shrunk.original_always_fails else ExitCode.INCONCLUSIVE

    console.print()
    written = {"faults": directory.schedule_toml, "test": directory.regression_test}
    lines = [f"{name:8}{short_path(path)}" for name, path in written.items() if path.exists()]
    if shrunk.end_reason:  # The search stopped early, so show the command that continues it.
        # Without --anomaly, shrinking keeps the first signature.
        is_headline = shrunk.run.signatures[:1] == (shrunk.anomaly,)
        anomaly_option = () if is_headline else ("--anomaly", shrunk.anomaly)
        lines.append(f"shrink  {directory.command('shrink', *anomaly_option)}")
    print_run_summary(shrunk.run, console, lines)
    return ExitCode.INVALID


def _print_search(shrunk: Shrunk, console: Console) -> None:
    """Print what the search has achieved, and why it ended."""
    if shrunk.run is None:
        message = f"Nothing was shrunk, because {shrunk.problem}. {shrunk.advice}"
        console.print(message.strip(), style="bold yellow")
    else:
        trials = format_count(shrunk.trials, "trial")
        console.print(
            f"Shrunk in {trials} to {shrunk.size}. It {shrunk.failure_rate}.", style="bold"
        )
    for line in shrunk.steps:
        console.print(f"  {line}")
    if shrunk.end_reason:
        console.print(f"The search stopped early, because {shrunk.end_reason}.", style="yellow")
    for warning in shrunk.warnings:
        console.print(warning, style="yellow")
