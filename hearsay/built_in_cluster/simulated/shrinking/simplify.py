"""Shrink a failed run in the simulator, and store the result with its regression test."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Final

from hearsay.analysis.progress import CheckProgress, budget_of
from hearsay.base.errors import BadInput
from hearsay.base.files import wrap_os_errors
from hearsay.base.wall_clock import cpu_deadline_after
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.shrinking.from_live_run import reseeded_plans
from hearsay.built_in_cluster.simulated.shrinking.regression import (
    SEEDS_MAX,
    lasting_regression,
    pytest_file,
    regression_of,
    write_regression,
)
from hearsay.built_in_cluster.simulated.shrinking.shrink import (
    BudgetExhausted,
    Shrinker,
    count_steps,
    describe_steps,
)
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.text.formatting import format_count
from hearsay.report.text import failure_lines
from hearsay.report.wording import describe_planted_bugs
from hearsay.shrinking.target_failure import stored_verdicts, target_signature
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.make_run import make_run
from hearsay.worlds.world import ShrinkOptions, Shrunk, Simulator

DEFAULT_BUDGET_S: Final = 120.0
"""The default budget, in CPU seconds."""
MEASURING_SHARE: Final = 0.25
"""The share of the budget that is kept for measuring how often the smallest plan fails; a guess."""


def simplify_simulated(
    world: Simulator[SimulatedPlan], store: RunStore, run: RunDirectory, options: ShrinkOptions
) -> Shrunk:
    """Shrink the failed ``run``, and store the smallest run in ``store``, with a regression test.

    For a live run, first look for a simulated one that fails alike.  If there is none, or no
    smaller run fails, the result has only a ``problem``.
    """
    seconds = DEFAULT_BUDGET_S if options.seconds is None else options.seconds
    is_half_spent = cpu_deadline_after(seconds / 2)
    must_measure = cpu_deadline_after(seconds * (1 - MEASURING_SHARE))
    make_budget = partial(budget_of, options.check_seconds, CheckProgress())

    if run.read_record().is_simulated:
        plan = world.plan_again(run)
        verdicts = world.verdicts(plan, make_budget())
        if not signatures(verdicts):
            raise BadInput(
                f"{run.path}: a replay with the present code shows no anomaly, so there is"
                " nothing to shrink"
            )
        signature = target_signature(run, verdicts, options.anomaly)
    else:
        signature = target_signature(run, stored_verdicts(run), options.anomaly)
        # Live trials may need the other half of the time.
        found = _find_failing_plan(world, world.plan_again(run), signature, options, is_half_spent)
        if isinstance(found, Shrunk):
            return found
        plan, verdicts = found

    shrinker = Shrinker(
        plan,
        verdicts,
        signature,
        make_budget=make_budget,
        should_continue=lambda search: (
            search.runs < options.runs and not must_measure() and options.seconds_left() > 0
        ),
        on_run=lambda search: options.on_progress(_describe_progress(search)),
    )
    end_reason = _search(shrinker)
    if shrinker.best.script is None:
        return Shrunk(problem="no smaller run failed", end_reason=end_reason)

    # If the user interrupts the search for a lasting test, that of the smallest plan is written.
    regression = regression_of(shrinker.best, shrinker.failure)
    options.on_progress("trying other seeds for the test")
    with suppress(KeyboardInterrupt):
        is_over = cpu_deadline_after(seconds * MEASURING_SHARE)
        regression = lasting_regression(shrinker, lambda: is_over() or options.seconds_left() <= 0)

    anomaly = () if options.anomaly is None else ("--anomaly", options.anomaly)
    result = make_run(
        store,
        world,
        replace(shrinker.best, command=run.command("shrink", *anomaly)),
        check_seconds=options.check_seconds,
        campaign=options.campaign,
    )
    assert result.directory is not None
    headlines = filter(None, (describe_planted_bugs([result.options.bug]), result.message))
    failure = (*headlines, *failure_lines(result.verdicts, result.history))
    write_regression(result.directory.shrunk, regression)
    with wrap_os_errors(result.directory.path):
        result.directory.write_test(pytest_file(regression, result.directory.shrunk.name, failure))

    warning = "Hardly any other seed fails, so the test may miss the bug once the code changes."
    return Shrunk(
        anomaly=signature,
        run=result,
        trials=shrinker.runs,
        size=_describe_size(shrinker.best),
        steps=describe_steps(shrinker.best, result.history),
        fault_kinds=result.fault_sequence,
        end_reason=end_reason,
        warnings=(warning,) if regression.seeds == SEEDS_MAX else (),
    )


def _find_failing_plan(
    world: Simulator[SimulatedPlan],
    first: SimulatedPlan,
    signature: str,
    options: ShrinkOptions,
    is_out_of_time: Callable[[], bool],
) -> tuple[SimulatedPlan, Mapping[str, Verdict]] | Shrunk:
    """Try ``first`` with other seeds; return the plan that shows ``signature``, and its verdicts.

    If none does in time, return the result that says so.
    """
    tried = 0
    for plan in islice(reseeded_plans(first), options.attempts):
        if is_out_of_time():
            break
        tried += 1
        options.on_progress("looking for a simulated run that fails in the same way")
        verdicts = world.verdicts(plan, budget_of(options.check_seconds, CheckProgress()))
        if signature in signatures(verdicts):
            options.on_note(f"A simulated run fails in the same way (attempt {tried:,}).")
            return plan, verdicts
    return Shrunk(problem=f"none of {tried:,} similar simulated runs failed in the same way")


def _search(shrinker: Shrinker) -> str:
    """Run the shrinker; return the reason why it stopped early, or ""."""
    try:
        shrinker.search()
    except BudgetExhausted:
        return "it reached the limit of --budget or --runs"
    except KeyboardInterrupt:
        return "it was interrupted"
    return ""


def _describe_progress(search: Shrinker) -> str:
    size = "" if search.best.script is None else f": {_describe_size(search.best)}"
    return f"{format_count(search.runs, 'trial')}, {search.phase}{size}"


def _describe_size(plan: SimulatedPlan) -> str:
    return f"{format_count(count_steps(plan), 'step')}, {format_count(plan.options.nodes, 'node')}"
