"""``hearsay shrink``: reduce a failing run, in a simulator if there is one, or by live trials."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from pkgutil import resolve_name

from rich.console import Console

from hearsay.base.exit_codes import ExitCode
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.cli.conclusion import conclude
from hearsay.cli.signals import interrupted_once
from hearsay.cli.terminal import Terminal
from hearsay.histories.quantities import format_count
from hearsay.library.shrink import SECONDS, ShrinkResult, shrink_live
from hearsay.planning.system_file import code_from
from hearsay.runs.project import in_project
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


def shrink_run(chosen: ShrinkOptions, store: Path, system: str | None) -> ExitCode:
    """Shrink a failing run and store the result; return the exit code of ``hearsay shrink``."""
    console = Terminal()
    runs = RunStore(store)
    began = monotonic_seconds()
    first = runs.find(chosen.run)
    first = in_project(first, code_from(system, first), repeats=True)
    options = first.read_record().options
    entry = SYSTEMS.get(options.system)
    with interrupted_once():
        if entry is not None and entry.shrinker and not options.deterministic:
            code: ExitCode | None = resolve_name(entry.shrinker)(runs, first, chosen, console)
            if code is not None:
                return code
        seconds = chosen.seconds or SECONDS
        shrunk = shrink_live(
            runs,
            first,
            anomaly=chosen.anomaly,
            seconds=max(seconds / 2, seconds - (monotonic_seconds() - began)),
            runs_max=chosen.runs,
            jobs=chosen.jobs,
            saw=_Progress(console, first, began).show,
        )
        return _conclude(shrunk, console)


@dataclass(slots=True)
class _Progress:
    """Prints a line for each trial, and names the files whenever the best candidate changes."""

    console: Console
    first: RunDirectory
    began: float
    best: Candidate | None = None

    def show(self, now: ShrinkResult) -> None:
        trials = now.total.judged + len(now.troubles)
        if not trials:
            size = describe_size(now.original)
            self.console.print(f"shrinking {self.first.path.name} ({now.anomaly}): {size}")
            self.console.print("Ctrl-C keeps the best so far.", style="dim")
            return
        said = f"{monotonic_seconds() - self.began:5.0f} s  {format_count(trials, 'trial')}, "
        said += "none failed" if now.best is None else f"best: {describe_size(now.best)}"
        if now.run is not None and now.best != self.best:
            self.console.print(f"{said}; kept in {now.run.path}")
        else:
            self.console.print(said + (f"; {now.rate}" if now.best else ""), style="dim")
        self.best = now.best


def _conclude(shrunk: ShrinkResult, console: Console) -> ExitCode:
    after = f"{shrunk.ending} after {format_count(shrunk.total.judged, 'trial')}"
    if shrunk.troubles:
        console.print(
            f"{format_count(len(shrunk.troubles), 'more trial')} had no verdict; the last:"
            f" {shrunk.troubles[-1]}",
            style="yellow",
        )
    if shrunk.best is None and shrunk.is_exact and shrunk.total.judged:
        said = f"{after}: no smaller run failed, but the original fails in every replay."
        console.print(said, style="yellow")
        return ExitCode.INVALID
    if shrunk.best is None or shrunk.run is None or shrunk.run.directory is None:
        why = (
            "It may be rare or fixed; try more --budget, or --jobs 1 if it depends on timing."
            if shrunk.total.judged
            else "No trial ended in time; try more --budget."
        )
        console.print(
            f"{after}: the failure ({shrunk.anomaly}) did not come again, so nothing was shrunk."
            f" {why}",
            style="yellow",
        )
        return ExitCode.INCONCLUSIVE
    files = shrunk.run.directory
    conclude(
        shrunk.run, console, (f"faults  {files.schedule_toml}", f"test    {files.regression_test}")
    )
    sizes = f"{describe_size(shrunk.best)} (from {describe_size(shrunk.original)})"
    console.print(f"{after}: {sizes}", style="bold")
    for line in shrunk.best.schedule.describe().splitlines():
        console.print(f"  {line}")
    console.print(f"It {shrunk.rate}.", style="bold")
    return ExitCode.INVALID
