"""``hearsay replay``: run a stored run again in simulation."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console

from hearsay.base.errors import BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.wall_clock import deadline_after
from hearsay.checker.base import Budget
from hearsay.checker.failure import failure_of
from hearsay.checker.verdict import Invalid
from hearsay.cli.run_summary import print_run_summary
from hearsay.cli.terminal import Terminal
from hearsay.lab.diagnosis.steps import debug, find_step
from hearsay.lab.shrinking.from_live_run import plan_from_live_run
from hearsay.lab.simulated.plan import Plan, read_plan
from hearsay.lab.simulated.run import simulate
from hearsay.lab.simulated.store import CHECK_SECONDS, analyze_simulated, write_run
from hearsay.library.run_result import RunResult, analyze_run
from hearsay.runs.options import RunOptions
from hearsay.runs.provenance import new_record
from hearsay.runs.store import RunDirectory, RunStore


def replay_simulated(
    original: RunDirectory, store: Path, arguments: tuple[str, ...], *, simulated_flag: bool
) -> ExitCode:
    """Repeat a run in simulation as a new run, check it, and return its exit code.

    A simulated run is repeated exactly, and the two journals are compared.  A live run is
    approximated, and the result can then be repeated exactly.  ``simulated_flag`` is
    ``--simulated``.

    Raises:
        BadInput: The run cannot be read or simulated, or ``simulated_flag`` does not apply.
    """
    console = Terminal()
    runs = RunStore(store)
    record = original.read_record()
    if not record.is_simulated:
        command = original.command("replay", "--simulated")
        plan = plan_from_live_run(original, record)
        code, rerun = _simulate_and_check(plan, runs, command, arguments, console)
        console.print(
            f"This simulation only approximates the live run {original.path.name}."
            f" To repeat the simulation exactly: {rerun.command('replay')}"
        )
        return code
    if simulated_flag:
        raise BadOption(
            "--simulated", f"{original.path} is already a simulated run; leave out the option"
        )
    code, rerun = _simulate_and_check(read_plan(original), runs, record.command, arguments, console)
    if original.journal.read_bytes() == rerun.journal.read_bytes():
        console.print(f"The journal is identical to that of {original.path.name}.")
    else:
        console.print(
            f"The journal differs from that of {original.path.name}: the code has changed"
            " since that run.",
            style="yellow",
        )
    return code


def debug_simulated(run: RunDirectory) -> ExitCode:
    """Repeat an invalid simulated run, and enter pdb before the step that caused its violation.

    Raises:
        BadInput: The run cannot be read, is of another kind, or has no such step.
    """
    if not run.read_record().is_simulated:
        command = run.command("shrink")
        raise BadOption(
            "--pdb", f"{run.path} is a live run; to look for a simulated one: {command}"
        )
    plan = read_plan(run)
    # The stored verdict will not do, because the code may have changed since.
    with TemporaryDirectory() as scratch:
        store = RunStore(Path(scratch))
        result = analyze_simulated(store, simulate(plan), "", check_seconds=CHECK_SECONDS)
    if not isinstance(verdict := result.overall, Invalid):
        raise BadOption(
            "--pdb", f"the replay of {run.path} is {result.word}: no step breaks a rule"
        )
    if (found := find_step(plan, failure_of(verdict).leading[-1])) is None:
        raise BadOption("--pdb", f"no step of a node is to blame; see {run.command('log')}")
    step, description = found
    console = Terminal()
    console.print(result.message, style="bold red")
    console.print(f"Stopping at {step.at_ns / 1e9:.6f} s, before {description}.")
    console.print("Type 'a' for its arguments, 's' to step into it, or 'q' to quit.", style="dim")
    debug(plan, step)
    return result.exit_code


def simulate_future(
    store: RunStore, original: RunDirectory, options: RunOptions, command: str
) -> RunResult:
    """Simulate ``original`` with the ``options`` of a future; store that unless it is valid."""
    simulated = simulate(replace(read_plan(original), options=options))
    return analyze_simulated(
        store, simulated, command, check_seconds=CHECK_SECONDS, arguments=tuple(sys.argv[1:])
    )


def _simulate_and_check(
    plan: Plan, runs: RunStore, command: str, arguments: tuple[str, ...], console: Console
) -> tuple[ExitCode, RunDirectory]:
    record = new_record(
        plan.options, command, arguments, 0, simulation=plan.simulation, script=plan.script
    )
    run = write_run(runs, record, simulate(plan))
    result = analyze_run(runs, run, Budget(deadline=deadline_after(CHECK_SECONDS)))
    return print_run_summary(result, console), run
