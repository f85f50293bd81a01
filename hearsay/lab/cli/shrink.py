"""``hearsay shrink`` for the built-in cluster: find the fewest steps in the simulator."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from rich.console import Console
from rich.status import Status

from hearsay.base.exit_codes import ExitCode
from hearsay.base.wall_clock import deadline_after, spent_after
from hearsay.checker.base import Budget
from hearsay.checker.signature import Signature
from hearsay.checker.verdict import Verdict
from hearsay.cli.conclusion import conclude
from hearsay.cli.running.shrink import ShrinkOptions
from hearsay.histories.quantities import format_count
from hearsay.lab.cli.simulate import CHECK_SECONDS
from hearsay.lab.shrinking.from_live_run import plan_from_live_run, worlds
from hearsay.lab.shrinking.regression import (
    regression_of,
    store_regression,
)
from hearsay.lab.shrinking.shrink import Shrinking, Spent, failures_in, steps_of
from hearsay.lab.simulated.run import Plan, can_simulate, read_plan, simulate
from hearsay.runs.record import RunRecord
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.shrinking.target_failure import stored_verdicts, wanted_anomalies

JUDGING_SECONDS: Final = 30.0
SECONDS: Final = 120.0
"""The default budget, in CPU seconds."""


def shrink_simulated(
    runs: RunStore, first: RunDirectory, chosen: ShrinkOptions, console: Console
) -> ExitCode | None:
    """Shrink a failing run and store the result; return the exit code of ``hearsay shrink``.

    Return ``None`` if ``first`` is a live run, and no similar simulated run fails like it.
    """
    record = first.read_record()
    seconds = chosen.seconds or SECONDS
    spent = spent_after(seconds)
    if not can_simulate(record.options.bug):
        return None
    if not record.is_simulated:
        # Live trials may need the other half of the time.
        found = _failing(first, record, chosen, spent_after(seconds / 2), console)
        if found is None:
            return None
        plan, failures = found
    else:
        plan = read_plan(first)
        failures = _wanted(simulate(plan).verdicts(judging()), chosen.anomaly, first)
    console.print(f"shrinking {first.path.name}")
    with console.status("") as status:
        shrinking = Shrinking(
            plan,
            failures,
            judging=judging,
            may_go_on=lambda now: now.runs < chosen.runs and not spent(),
            saw=lambda now: _show(status, now),
        )
        outcome = _search(shrinking)
    if shrinking.best.script is None:
        console.print(f"{outcome} before anything was shrunk", style="yellow")
        return ExitCode.INCONCLUSIVE
    console.print(
        f"{outcome} after {format_count(shrinking.runs, 'run')}: {_size(shrinking.best)}",
        style="bold",
    )
    regression = regression_of(shrinking.best, shrinking.failure)
    for line in regression.story:
        console.print(f"  {line}")
    anomaly = () if chosen.anomaly is None else ("--anomaly", chosen.anomaly)
    budget = Budget(deadline=deadline_after(CHECK_SECONDS))
    judged = store_regression(runs, regression, first.command("shrink", *anomaly), budget)
    assert judged.directory is not None
    return conclude(judged, console, [f"test    {judged.directory.regression_test}"])


def judging() -> Budget:
    return Budget(deadline=deadline_after(JUDGING_SECONDS))


def _failing(
    run: RunDirectory,
    record: RunRecord,
    chosen: ShrinkOptions,
    spent: Callable[[], bool],
    console: Console,
) -> tuple[Plan, tuple[Signature, ...]] | None:
    """Find a simulated run that fails like the live ``run``; return its plan and failures.

    Return ``None`` if the time or the number of runs allowed is used up first.
    """
    wanted = _wanted(stored_verdicts(run), chosen.anomaly, run)
    for number, plan in enumerate(worlds(plan_from_live_run(run, record))):
        if number == chosen.runs or spent():
            console.print(
                f"none of {number:,} similar simulated runs failed in the same way,"
                " so live runs are tried",
                style="yellow",
            )
            return None
        found = failures_in(simulate(plan).verdicts(judging()))
        if failures := tuple(failure for failure in found if failure in wanted):
            console.print(
                f"found a simulated run that fails in the same way (attempt {number + 1:,})"
            )
            return plan, failures
    return None


def _wanted(
    verdicts: dict[str, Verdict], anomaly: str | None, run: RunDirectory
) -> tuple[Signature, ...]:
    wanted = wanted_anomalies(run, verdicts, anomaly)
    return tuple(failure for failure in failures_in(verdicts) if str(failure) in wanted)


def _search(shrinking: Shrinking) -> str:
    """Run the shrinker; return a phrase that tells the user why it stopped."""
    try:
        shrinking.search()
    except Spent:
        return "reached the --budget or --runs limit"
    except KeyboardInterrupt:
        return "interrupted"
    return "done"


def _show(status: Status, now: Shrinking) -> None:
    size = "" if now.best.script is None else f": {_size(now.best)}"
    status.update(f"{now.runs:,} runs, {now.doing}{size}")


def _size(plan: Plan) -> str:
    return f"{format_count(steps_of(plan), 'step')}, {format_count(plan.options.nodes, 'node')}"
