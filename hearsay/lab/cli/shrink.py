"""``hearsay shrink`` for the built-in cluster: find the fewest steps in the simulator."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from rich.console import Console
from rich.status import Status

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import short_path
from hearsay.base.wall_clock import cpu_deadline_after, deadline_after
from hearsay.checker.base import Budget
from hearsay.checker.signature import signatures
from hearsay.checker.verdict import Verdict
from hearsay.cli.run_summary import print_run_summary
from hearsay.cli.terminal import Terminal
from hearsay.histories.formatting import format_count
from hearsay.lab.shrinking.from_live_run import plan_from_live_run, reseeded_plans
from hearsay.lab.shrinking.regression import (
    MEASURING_SHARE,
    SEEDS_MAX,
    lasting_regression,
    regression_of,
    store_regression,
)
from hearsay.lab.shrinking.shrink import BudgetExhausted, Shrinker, count_steps
from hearsay.lab.simulated.plan import Plan, read_plan
from hearsay.lab.simulated.run import simulate
from hearsay.lab.simulated.store import CHECK_SECONDS
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.shrinking.options import ShrinkOptions
from hearsay.shrinking.target_failure import stored_verdicts, target_signature

TRIAL_CHECK_SECONDS: Final = 30.0
DEFAULT_BUDGET_S: Final = 120.0
"""The default budget, in CPU seconds."""


def shrink_simulated(
    runs: RunStore, original: RunDirectory, options: ShrinkOptions
) -> ExitCode | None:
    """Shrink a failing run and store the result; return the exit code of ``hearsay shrink``.

    Return ``None`` if ``original`` is a live run, and no similar simulated run fails like it.
    """
    console = Terminal()
    record = original.read_record()
    seconds = options.seconds or DEFAULT_BUDGET_S
    is_out_of_time = cpu_deadline_after(seconds * (1 - MEASURING_SHARE))
    if not record.is_simulated:
        signature = target_signature(original, stored_verdicts(original), options.anomaly)
        plans = reseeded_plans(plan_from_live_run(original, record))
        # Live trials may need the other half of the time.
        with console.status("looking for a simulated run that fails in the same way"):
            found = _find_failing_plan(
                plans, signature, options.runs, cpu_deadline_after(seconds / 2), console
            )
        if found is None:
            return None
        plan, verdicts = found
    else:
        plan = read_plan(original)
        verdicts = simulate(plan).verdicts(trial_budget())
        if not signatures(verdicts):
            raise BadInput(
                f"{original.path}: a replay with the present code shows no anomaly, so there is"
                " nothing to shrink"
            )
        signature = target_signature(original, verdicts, options.anomaly)
    with console.status("") as status:
        shrinker = Shrinker(
            plan,
            verdicts,
            signature,
            make_budget=trial_budget,
            should_continue=lambda progress: progress.runs < options.runs and not is_out_of_time(),
            on_run=lambda progress: _show_progress(status, progress),
        )
        end_reason = _search(shrinker)
    if shrinker.best.script is None:
        message = f"Nothing was shrunk, because {end_reason or 'no smaller run failed'}."
        console.print(message, style="bold yellow")
        return ExitCode.INCONCLUSIVE
    trials = format_count(shrinker.runs, "simulated run")
    console.print(f"Shrunk in {trials} to {_describe_size(shrinker.best)}:", style="bold")
    regression = regression_of(shrinker.best, shrinker.failure)
    for line in regression.story:
        console.print(f"  {line}")
    if end_reason:
        console.print(f"A smaller run may exist, because {end_reason}.", style="yellow")
    with suppress(KeyboardInterrupt), console.status("trying other seeds for the test"):
        regression = lasting_regression(shrinker, cpu_deadline_after(seconds * MEASURING_SHARE))
    if regression.seeds == SEEDS_MAX:
        warning = "Hardly any other seed fails, so the test may miss the bug once the code changes."
        console.print(warning, style="yellow")
    console.print()
    anomaly = () if options.anomaly is None else ("--anomaly", options.anomaly)
    budget = Budget(deadline=deadline_after(CHECK_SECONDS))
    command = original.command("shrink", *anomaly)
    result = store_regression(runs, shrinker.best, regression, command, budget)
    assert result.directory is not None
    lines = [f"test    {short_path(result.directory.regression_test)}"]
    lines += [f"shrink  {result.directory.command('shrink', *anomaly)}"] if end_reason else []
    return print_run_summary(result, console, lines)


def trial_budget() -> Budget:
    return Budget(deadline=deadline_after(TRIAL_CHECK_SECONDS))


def _find_failing_plan(
    plans: Iterable[Plan],
    signature: str,
    runs_max: int,
    is_out_of_time: Callable[[], bool],
    console: Console,
) -> tuple[Plan, dict[str, Verdict]] | None:
    """Return the first of ``plans`` that fails with ``signature``, and its verdicts.

    Return ``None`` if the time or the number of runs allowed is used up first.
    """
    for number, plan in enumerate(plans):
        if number == runs_max or is_out_of_time():
            console.print(
                f"None of {number:,} similar simulated runs failed in the same way, so the run is"
                " shrunk with live trials.",
                style="yellow",
            )
            return None
        if signature in signatures(verdicts := simulate(plan).verdicts(trial_budget())):
            console.print(
                f"A simulated run fails in the same way (attempt {number + 1:,}).", style="dim"
            )
            return plan, verdicts
    return None


def _search(shrinker: Shrinker) -> str:
    """Run the shrinker; return the reason why it stopped early, or ""."""
    try:
        shrinker.search()
    except BudgetExhausted:
        return "the search reached the limit of --budget or --runs"
    except KeyboardInterrupt:
        return "the search was interrupted"
    return ""


def _show_progress(status: Status, progress: Shrinker) -> None:
    size = "" if progress.best.script is None else f": {_describe_size(progress.best)}"
    status.update(f"{progress.runs:,} runs, {progress.phase}{size}")


def _describe_size(plan: Plan) -> str:
    return f"{format_count(count_steps(plan), 'step')}, {format_count(plan.options.nodes, 'node')}"
