"""``hearsay shrink``: reduce a failing run, in a simulator if there is one, or by live trials."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from rich.console import Console

from hearsay.base.errors import BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import short_path
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.cli.run_summary import print_run_summary
from hearsay.cli.running.progress_line import ProgressLine
from hearsay.cli.signals import interrupted_once
from hearsay.cli.terminal import Terminal
from hearsay.histories.formatting import format_count
from hearsay.library.shrink import DEFAULT_BUDGET_S, ShrinkResult, shrink_live
from hearsay.library.simulator import can_simulate, simulator_of
from hearsay.planning.system_file import code_overrides
from hearsay.runs.project import resolve_for_rerun
from hearsay.runs.store import RunStore
from hearsay.shrinking.options import ShrinkOptions
from hearsay.shrinking.reproduction import describe_size


def shrink_run(shrink_options: ShrinkOptions, store: Path, system: str | None) -> ExitCode:
    """Shrink a failing run and store the result; return the exit code of ``hearsay shrink``."""
    console = Terminal()
    runs = RunStore(store)
    started_s = monotonic_seconds()
    original = runs.find(shrink_options.run)
    original = resolve_for_rerun(original, code_overrides(system, original))
    options = original.read_record().options
    if shrink_options.jobs > 1 and original.read_record().is_simulated:
        raise BadOption("--jobs", "a simulated run is shrunk in one process; leave it out")
    with interrupted_once():
        if can_simulate(options.system) and not options.deterministic:
            code = simulator_of(options.system).shrink_run(runs, original, shrink_options)
            if code is not None:
                return code
        seconds = shrink_options.seconds or DEFAULT_BUDGET_S
        with ProgressLine(console) as line:
            progress = _Progress(console, line, started_s)
            shrunk = shrink_live(
                runs,
                original,
                anomaly=shrink_options.anomaly,
                seconds=max(seconds / 2, seconds - (monotonic_seconds() - started_s)),
                runs_max=shrink_options.runs,
                jobs=shrink_options.jobs,
                on_progress=progress.on_trial,
                on_tick=progress.refresh,
            )
        return _print_result(shrunk, console)


@dataclass(slots=True)
class _Progress:
    """Shows the number of trials, and the size of the smallest run that has failed."""

    console: Console
    line: ProgressLine
    started_s: float
    message: str = ""

    def on_trial(self, state: ShrinkResult) -> None:
        trials = state.total.completed + len(state.errors)
        if not trials:
            size = describe_size(state.original)
            self.console.print(
                f"Shrinking a run with {size}. Ctrl-C keeps the smallest so far.", style="dim"
            )
        best = "none has failed" if state.best is None else f"best: {describe_size(state.best)}"
        self.message = f"{format_count(trials, 'trial')}, {best}"
        self.refresh()

    def refresh(self) -> None:
        self.line.show(monotonic_seconds() - self.started_s, self.message)


def _print_result(shrunk: ShrinkResult, console: Console) -> ExitCode:
    trials = format_count(shrunk.total.completed, "trial")
    if shrunk.best is None or shrunk.run is None or shrunk.run.directory is None:
        if not shrunk.total.completed:
            problem = "no trial ended in time. Try a larger --budget."
        elif shrunk.is_deterministic:
            problem = f"no smaller run failed in {trials}. The original fails in every replay."
        else:
            problem = (
                f"the failure ({shrunk.anomaly}) did not happen again in {trials}. It may be rare,"
                " or fixed. Try a larger --budget, or --jobs 1 if it depends on timing."
            )
        console.print(f"Nothing was shrunk: {problem}", style="bold yellow")
        _print_limits(shrunk, console)
        is_certain = shrunk.is_deterministic and shrunk.total.completed
        return ExitCode.INVALID if is_certain else ExitCode.INCONCLUSIVE
    console.print(
        f"Shrunk in {trials} to {describe_size(shrunk.best)}. It {shrunk.failure_rate}.",
        style="bold",
    )
    for line in shrunk.best.schedule.describe().splitlines():
        console.print(f"  {line}")
    _print_limits(shrunk, console)
    console.print()
    files = shrunk.run.directory
    paths = [
        f"faults  {short_path(files.schedule_toml)}",
        f"test    {short_path(files.regression_test)}",
    ]
    if shrunk.end_reason:
        options = (
            () if shrunk.run.signatures[0] == shrunk.anomaly else ("--anomaly", shrunk.anomaly)
        )
        paths.append(f"shrink  {files.command('shrink', *options)}")
    print_run_summary(shrunk.run, console, paths)
    return ExitCode.INVALID


def _print_limits(shrunk: ShrinkResult, console: Console) -> None:
    """Say what has kept the search from trying everything."""
    if shrunk.end_reason:
        console.print(f"The search stopped early, because {shrunk.end_reason}.", style="yellow")
    if shrunk.errors:
        trials = format_count(len(shrunk.errors), "more trial")
        console.print(f"{trials} reached no verdict; the last: {shrunk.errors[-1]}", style="yellow")
