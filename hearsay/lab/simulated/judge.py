"""Judge a simulated run, and store it unless it is valid."""

from __future__ import annotations

from hearsay.base.wall_clock import deadline_after
from hearsay.checker.base import Budget
from hearsay.checker.verdict import Valid, combine
from hearsay.lab.simulated.files import write_run
from hearsay.lab.simulated.run import Simulated
from hearsay.library.judged_run import JudgedRun, judge_run
from hearsay.runs.provenance import record_of
from hearsay.runs.store import RunStore


def run_and_judge_simulated(
    store: RunStore,
    simulated: Simulated,
    command: str,
    *,
    check_seconds: float,
    keep_valid: bool = False,
    arguments: tuple[str, ...] = (),
    campaign: str = "",
) -> JudgedRun:
    """Judge a finished simulated run and store it; a valid run is stored only if ``keep_valid``."""
    plan = simulated.plan
    verdicts = simulated.verdicts(Budget(deadline=deadline_after(check_seconds)))
    if isinstance(combine(verdicts.values()), Valid) and not keep_valid:
        return JudgedRun(
            options=plan.options,
            command=command,
            verdicts=verdicts,
            history=simulated.history(),
            events=simulated.events,
        )
    record = record_of(
        plan.options,
        command,
        arguments,
        0,
        world=plan.world,
        script=plan.script,
        campaign=campaign,
    )
    run = write_run(store, record, simulated)
    return judge_run(store, run, Budget(deadline=deadline_after(check_seconds)))
