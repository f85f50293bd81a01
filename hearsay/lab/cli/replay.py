"""``hearsay replay``: run a stored run again in simulation, or other futures of it."""

from __future__ import annotations

from pathlib import Path

from rich.console import Console

from hearsay.base.errors import BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.wall_clock import deadline_after
from hearsay.checker.base import Budget
from hearsay.cli.conclusion import conclude
from hearsay.cli.terminal import Terminal
from hearsay.lab.cli.simulate import CHECK_SECONDS
from hearsay.lab.shrinking.from_live_run import plan_from_live_run
from hearsay.lab.simulated.run import Plan, read_plan, simulate
from hearsay.lab.simulated.store import write_run
from hearsay.library.judged_run import judge_run
from hearsay.runs.provenance import record_of
from hearsay.runs.store import RunDirectory, RunStore


def replay_simulated(
    first: RunDirectory, store: Path, arguments: tuple[str, ...], *, is_asked: bool
) -> ExitCode:
    """Repeat a run in simulation as a new run, judge it, and return its exit code.

    A simulated run is repeated exactly, and the two journals are compared.  A live run is
    approximated, and the result can then be repeated exactly.  ``is_asked`` is ``--simulated``.
    """
    console = Terminal()
    runs = RunStore(store)
    record = first.read_record()
    if not record.is_simulated:
        command = first.command("replay", "--simulated")
        plan = plan_from_live_run(first, record)
        code, again = _simulated(plan, runs, command, arguments, console)
        console.print(
            f"This simulation only approximates the live run {first.path.name}."
            f" To repeat the simulation exactly: {again.command('replay')}"
        )
        return code
    if is_asked:
        raise BadOption(
            "--simulated", f"{first.path} is already a simulated run; leave out the option"
        )
    code, again = _simulated(read_plan(first), runs, record.command, arguments, console)
    if first.journal.read_bytes() == again.journal.read_bytes():
        console.print(f"The journal is identical to that of {first.path.name}.")
    else:
        console.print(
            f"The journal differs from that of {first.path.name}: the code has changed"
            " since that run.",
            style="yellow",
        )
    return code


def _simulated(
    plan: Plan, runs: RunStore, command: str, arguments: tuple[str, ...], console: Console
) -> tuple[ExitCode, RunDirectory]:
    record = record_of(plan.options, command, arguments, 0, world=plan.world, script=plan.script)
    run = write_run(runs, record, simulate(plan))
    judged = judge_run(runs, run, Budget(deadline=deadline_after(CHECK_SECONDS)))
    return conclude(judged, console), run
