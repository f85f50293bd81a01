"""Make one run in any world: execute it, store it, and check it."""

from __future__ import annotations

import sys
from dataclasses import replace

from hearsay.analysis.checks import run_checks
from hearsay.analysis.inspector import has_inspector
from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.base.errors import EnvironmentFailure, HearsayError
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, combine
from hearsay.histories.errors import HistoryError
from hearsay.planning.plan import Plan
from hearsay.store.full_disk import describe_full_disk
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.run_result import RunResult, analyze_run
from hearsay.worlds.world import SILENT, Execution, PlanExecutor, RunWatcher


def make_run[P: Plan](
    store: RunStore,
    world: PlanExecutor[P],
    plan: P,
    watcher: RunWatcher = SILENT,
    *,
    keep_valid: bool = True,
    check_seconds: float = CHECK_SECONDS,
    campaign: str = "",
) -> RunResult:
    """Execute ``plan`` in ``world``, keep the run in ``store``, and check it from its files.

    Args:
        keep_valid: If false, a run leaves no files if it ``is_unremarkable``.
        campaign: The campaign that the run belongs to.

    Raises:
        BadInput, UserCodeFailed, EnvironmentFailure: See ``hearsay.run``.
    """
    run: RunDirectory | None = None

    def create_run(
        executed_plan: Plan,
        /,
        *,
        clock_origin_ns: int,
        simulation: object,
        guarantees: object = None,
    ) -> RunDirectory:
        nonlocal run
        arguments = () if campaign else tuple(sys.argv[1:])
        record = new_record(
            executed_plan.options,
            executed_plan.command,
            arguments,
            clock_origin_ns,
            simulation=simulation,
            guarantees=guarantees,
            script=executed_plan.script,
            campaign=campaign,
        )
        run = store.create(record)
        return run

    is_worth_debugging = False
    try:
        execution = world.execute(plan, create_run, watcher)
        result = None if keep_valid else _if_valid_in_memory(plan, execution, check_seconds)
        if result is None:  # The run is to be stored, and checked from its files.
            objects = replace(plan.objects, used_workload=execution.workload)
            with watcher.checking() as progress:
                run_files = execution.files()  # A run in memory is written only now.
                budget = budget_of(check_seconds, progress)
                result = analyze_run(
                    store, run_files, budget, save_valid=keep_valid, objects=objects
                )

        is_inconclusive = isinstance(result.overall, Inconclusive) and not execution.incomplete
        is_worth_debugging = isinstance(result.overall, Invalid) or is_inconclusive
    except (HearsayError, HistoryError, OSError) as error:
        # A full disk shows as any error: in the user's code, at a node's start, or in a torn file.
        if run is not None and (problem := describe_full_disk(run.path)):
            raise EnvironmentFailure(f"{problem} ({error})") from error
        raise
    except KeyboardInterrupt:
        if run is not None and not run.verdict.exists():
            watcher.on_interrupted(run)
        raise
    finally:
        # A database may write hundreds of megabytes, but an inspector needs the files again.
        if run is not None and not is_worth_debugging and not has_inspector(plan.options):
            run.delete_node_data()

    result = replace(
        result, impact=execution.impact or result.impact, incomplete=execution.incomplete
    )
    watcher.on_result(result)

    if is_unremarkable(result) and not keep_valid and run is not None:
        store.delete(run)
        return replace(result, directory=None, report=None)
    return result


def is_unremarkable(result: RunResult) -> bool:
    """Return whether the run is valid, and shows nothing that a campaign may complain about."""
    # A run with kills is valid although its nodes have evaded the proxies.  But the campaign then
    # gives up on partitions, and is inconclusive because of this run.
    return bool(result) and not (result.impact and result.impact.bypassed)


def _if_valid_in_memory(plan: Plan, execution: Execution, seconds: float) -> RunResult | None:
    """Return the result of a run that is in memory and valid, so that it need not be written."""
    if execution.evidence is None:
        return None
    budget = budget_of(seconds, CheckProgress())
    evidence = execution.evidence(budget)
    verdicts = run_checks(evidence, budget)
    if not isinstance(combine(verdicts.values()), Valid):
        return None
    return RunResult(
        options=plan.options,
        command=plan.command,
        verdicts=verdicts,
        history=evidence.history,
        events=evidence.events,
        _checkers=evidence.checkers,
    )
