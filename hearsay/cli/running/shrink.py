"""``hearsay shrink``: reduce a failing run, in a simulator if there is one, or by live trials."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from pkgutil import resolve_name

from rich.console import Console

from hearsay.base.exit_codes import ExitCode
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.cli.run_summary import print_run_summary
from hearsay.cli.signals import interrupted_once
from hearsay.cli.terminal import Terminal
from hearsay.histories.formatting import format_count
from hearsay.library.shrink import DEFAULT_BUDGET_S, ShrinkResult, shrink_live
from hearsay.planning.system_file import code_overrides
from hearsay.runs.project import resolve_for_rerun
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.system_table import SYSTEMS
from hearsay.shrinking.candidate import Candidate
from hearsay.shrinking.reproduction import describe_size


@dataclass(frozen=True, slots=True, kw_only=True)
class ShrinkOptions:
    """The options of ``hearsay shrink`` as they were typed."""

    run: str
    anomaly: str | None
    seconds: float | None
    runs: int
    jobs: int


def shrink_run(shrink_options: ShrinkOptions, store: Path, system: str | None) -> ExitCode:
    """Shrink a failing run and store the result; return the exit code of ``hearsay shrink``."""
    console = Terminal()
    runs = RunStore(store)
    started_s = monotonic_seconds()
    original = runs.find(shrink_options.run)
    original = resolve_for_rerun(original, code_overrides(system, original))
    options = original.read_record().options
    entry = SYSTEMS.get(options.system)
    with interrupted_once():
        if entry is not None and entry.shrinker and not options.deterministic:
            code: ExitCode | None = resolve_name(entry.shrinker)(
                runs, original, shrink_options, console
            )
            if code is not None:
                return code
        seconds = shrink_options.seconds or DEFAULT_BUDGET_S
        shrunk = shrink_live(
            runs,
            original,
            anomaly=shrink_options.anomaly,
            seconds=max(seconds / 2, seconds - (monotonic_seconds() - started_s)),
            runs_max=shrink_options.runs,
            jobs=shrink_options.jobs,
            on_progress=_Progress(console, original, started_s).show,
        )
        return _print_result(shrunk, console)


@dataclass(slots=True)
class _Progress:
    """Prints a line for each trial, and names the files whenever the best candidate changes."""

    console: Console
    original: RunDirectory
    started_s: float
    best: Candidate | None = None

    def show(self, state: ShrinkResult) -> None:
        trials = state.total.completed + len(state.errors)
        if not trials:
            size = describe_size(state.original)
            self.console.print(f"shrinking {self.original.path.name} ({state.anomaly}): {size}")
            self.console.print("Ctrl-C keeps the best so far.", style="dim")
            return
        message = (
            f"{monotonic_seconds() - self.started_s:5.0f} s  {format_count(trials, 'trial')}, "
        )
        message += "none failed" if state.best is None else f"best: {describe_size(state.best)}"
        if state.run is not None and state.best != self.best:
            self.console.print(f"{message}; kept in {state.run.path}")
        else:
            self.console.print(
                message + (f"; {state.failure_rate}" if state.best else ""), style="dim"
            )
        self.best = state.best


def _print_result(shrunk: ShrinkResult, console: Console) -> ExitCode:
    prefix = f"{shrunk.end_reason} after {format_count(shrunk.total.completed, 'trial')}"
    if shrunk.errors:
        console.print(
            f"{format_count(len(shrunk.errors), 'more trial')} had no verdict; the last:"
            f" {shrunk.errors[-1]}",
            style="yellow",
        )
    if shrunk.best is None and shrunk.is_deterministic and shrunk.total.completed:
        message = f"{prefix}: no smaller run failed, but the original fails in every replay."
        console.print(message, style="yellow")
        return ExitCode.INVALID
    if shrunk.best is None or shrunk.run is None or shrunk.run.directory is None:
        reason = (
            "It may be rare or fixed; try more --budget, or --jobs 1 if it depends on timing."
            if shrunk.total.completed
            else "No trial ended in time; try more --budget."
        )
        console.print(
            f"{prefix}: the failure ({shrunk.anomaly}) did not come again, so nothing was shrunk."
            f" {reason}",
            style="yellow",
        )
        return ExitCode.INCONCLUSIVE
    files = shrunk.run.directory
    print_run_summary(
        shrunk.run, console, (f"faults  {files.schedule_toml}", f"test    {files.regression_test}")
    )
    sizes = f"{describe_size(shrunk.best)} (from {describe_size(shrunk.original)})"
    console.print(f"{prefix}: {sizes}", style="bold")
    for line in shrunk.best.schedule.describe().splitlines():
        console.print(f"  {line}")
    console.print(f"It {shrunk.failure_rate}.", style="bold")
    return ExitCode.INVALID
