"""``hearsay run``: make live runs, one after the other."""

from __future__ import annotations

import asyncio
import os
import sys
import webbrowser
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace
from rich.console import Console

from hearsay.checker.base import Budget
from hearsay.checker.verdict import Inconclusive, Invalid
from hearsay.cli.conclusion import conclude
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.cli.inspecting.show import show_run
from hearsay.cli.planted_bug import list_bugs
from hearsay.cli.running.progress import StatusLine
from hearsay.cli.terminal import Terminal
from hearsay.driver.planning import live_options, plan_faults
from hearsay.exit_codes import ExitCode, worst
from hearsay.judging.analysis import analyze
from hearsay.live.run import run_live
from hearsay.nemesis.schedule import Schedule
from hearsay.runs.options import RunOptions
from hearsay.runs.provenance import record_of
from hearsay.runs.resolve import read_options
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.system_table import BUILT_IN
from hearsay.system_under_test.processes import tree
from hearsay.systems.file import prepare, with_defaults
from hearsay.wall_clock import RunClock, deadline_after, fresh_seed

CHECK_SECONDS: Final = 300.0


def make_runs(
    typed: Mapping[str, Any],
    store: Path,
    arguments: tuple[str, ...],
    *,
    repeat: int = 1,
    stop_on_violation: bool = False,
    quiet: bool = False,
    as_json: bool = False,
    open_report: bool = False,
) -> ExitCode:
    """Make ``repeat`` runs with consecutive seeds, and return the worst exit code of all.

    Args:
        quiet: If true, print only results.
        as_json: If true, print the results as JSON, and everything else to standard error.
        open_report: If true, open the last report in a browser.

    Raises:
        BadInput: One of the ``typed`` options is wrong; the message names the option.
    """
    console = Terminal(stderr=as_json)
    if typed.get("bug") == "list":
        return list_bugs(console)
    given = read_options(with_defaults(typed))
    first = live_options(given.pop("seed", fresh_seed()), given)
    codes: list[ExitCode] = []
    report: Path | None = None
    try:
        for number in range(repeat):
            options = replace(first, seed=first.seed + number)
            made = run_one(
                options,
                plan_faults(options),
                RunStore(store),
                arguments,
                console,
                stop_on_violation=stop_on_violation,
                quiet=quiet,
            )
            codes.append(made.code)
            report = made.run.report
            if as_json:
                show_run(str(made.run.path), store, as_json=True)
            if made.is_cut_short:
                break
        if open_report and report is not None and report.is_file() and not _opened(report):
            console.print(
                "--open: no browser was found; set $BROWSER to your browser's command",
                style="yellow",
            )
        if not quiet:
            warn_if_large(store, console)
    finally:
        if first.system != BUILT_IN:  # The user's clients may have started processes.
            tree.end(tree.living(os.getpid())[1:])
    return worst(codes)


def _opened(report: Path) -> bool:
    """Open ``report`` in a browser, and return whether a browser was found."""
    # The browser inherits standard output, where its remarks would spoil the JSON.
    sys.stdout.flush()
    output = os.dup(1)
    os.dup2(2, 1)
    try:
        return webbrowser.open(report.resolve().as_uri())
    finally:
        os.dup2(output, 1)
        os.close(output)


@dataclass(frozen=True, slots=True, kw_only=True)
class MadeRun:
    """A live run that was made and judged; ``is_cut_short`` says whether it ended early."""

    run: RunDirectory
    code: ExitCode
    is_cut_short: bool


def run_one(
    options: RunOptions,
    schedule: Schedule,
    store: RunStore,
    arguments: tuple[str, ...],
    console: Console,
    *,
    stop_on_violation: bool = False,
    quiet: bool = False,
) -> MadeRun:
    """Make and judge one live run with the faults of ``schedule``.

    If ``quiet``, print only the result.
    """
    system, options = prepare(options, schedule)
    clock, meanwhile = RunClock(), Terminal(quiet=True) if quiet else console
    run = store.create(record_of(options, options.command(), arguments, clock.began_at))
    meanwhile.print(f"seed {options.seed}, run {run.path}")
    has_failed = False
    try:
        with StatusLine(meanwhile, options, clock.now) as progress:
            incomplete = asyncio.run(
                run_live(
                    options,
                    run,
                    schedule,
                    clock,
                    progress,
                    system=system,
                    stop_on_violation=stop_on_violation,
                )
            )
        meanwhile.print("checking ...", style="dim")
        analysis = analyze(run, Budget(deadline=deadline_after(CHECK_SECONDS)))
        is_doubtful = isinstance(analysis.verdict, Inconclusive) and incomplete is None
        has_failed = isinstance(analysis.verdict, Invalid) or is_doubtful
        code = conclude(store, run, analysis, console)
    except KeyboardInterrupt:
        if not run.verdict.exists():
            said = f"The run is stored, but not judged; to judge it: hearsay check {run.path}"
            console.print(said, style="yellow")
        raise
    finally:
        if system is not None and not has_failed:  # A database may write hundreds of megabytes.
            run.drop_data()
    if incomplete is not None:
        console.print(f"The run is incomplete: {incomplete.reason}.", style="yellow")
        code = worst((code, incomplete.code))
    return MadeRun(run=run, code=code, is_cut_short=incomplete is not None)
