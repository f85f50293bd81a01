"""Make one run, judge it and store its verdict; used by campaigns and tests."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from hearsay.checker.base import Budget
from hearsay.checker.verdict import Cause, Inconclusive, Valid, Verdict, combine
from hearsay.driver.driver import Phase
from hearsay.driver.planning import plan_faults
from hearsay.errors import BadInput, EnvironmentFailure
from hearsay.exit_codes import ExitCode
from hearsay.histories.cluster.event import Event, FaultBegan
from hearsay.histories.history import History
from hearsay.histories.op import Nanos
from hearsay.judging.analysis import analyze
from hearsay.lab.simulated.files import write_run
from hearsay.lab.simulated.run import Simulated
from hearsay.live.run import run_live
from hearsay.report.from_run import store_verdict
from hearsay.runs.options import RunOptions
from hearsay.runs.provenance import record_of
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.systems.file import load_catalogue, prepare
from hearsay.systems.interface.system import System
from hearsay.wall_clock import RunClock, deadline_after


@dataclass(frozen=True, slots=True, kw_only=True)
class JudgedRun:
    """A run that is over, with its verdicts.

    Attributes:
        run: Its directory; ``None`` if it was valid and its files were not kept.
        command: The command line that makes the run again.
        verdicts: One for each checker, by name; ``verdict`` combines them.
        history: The operations of the clients.
        events: The journal: operations, faults and notes, as they happened.
        warnings: The ways in which the run tested less than was asked, such as a missed rate.
    """

    run: RunDirectory | None
    command: str
    verdicts: Mapping[str, Verdict]
    history: History
    events: Sequence[Event]
    warnings: tuple[str, ...] = ()

    @property
    def verdict(self) -> Verdict:
        return combine(self.verdicts.values())

    @property
    def is_unharmed(self) -> bool:
        """Return whether the run is inconclusive for one reason only: no fault took effect."""
        match {name: one for name, one in self.verdicts.items() if not isinstance(one, Valid)}:
            case {"faults": Inconclusive(cause=Cause.NOTHING_TO_CHECK), **others}:
                return not others
            case _:
                return False

    @property
    def faults(self) -> tuple[str, ...]:
        """Return the kinds of the faults that were injected, each once, in alphabetical order."""
        kinds = {event.kind for event in self.events if isinstance(event, FaultBegan)}
        return tuple(sorted(kinds))


def run_and_judge_live(
    store: RunStore,
    options: RunOptions,
    *,
    check_seconds: float,
    keep_valid: bool = True,
    campaign: str = "",
    system: System | None = None,
) -> JudgedRun:
    """Run real processes as ``options`` says, judge the run, and keep it in the store.

    Args:
        keep_valid: If true, keep the run even if it is valid.
        system: The user's system that ``options`` names, if it is already loaded.

    Raises:
        BadInput, EnvironmentFailure, HistoryError: As ``run_live`` and ``analyze`` do.
    """
    schedule = plan_faults(options, load_catalogue(options, system))
    user_system, options = prepare(options, schedule, system)
    clock = RunClock()
    record = record_of(options, options.command(), (), clock.began_at, campaign=campaign)
    run = store.create(record)
    has_failed = False
    try:
        work = run_live(options, run, schedule, clock, _Nobody(), system=user_system)
        if (incomplete := asyncio.run(work)) is not None:
            is_bad_input = incomplete.code is ExitCode.BAD_INPUT
            failure = BadInput if is_bad_input else EnvironmentFailure
            raise failure(f"{run.path.name}: the run is incomplete: {incomplete.reason}")
        judged = _judged(store, run, check_seconds)
        has_failed = not isinstance(judged.verdict, Valid)
    finally:
        if (
            user_system is not None and not has_failed
        ):  # A database may write hundreds of megabytes.
            run.drop_data()
    if has_failed or keep_valid:
        return judged
    store.forget(run)
    return replace(judged, run=None)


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
            run=None,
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
    return _judged(store, write_run(store, record, simulated), check_seconds)


def _judged(store: RunStore, run: RunDirectory, check_seconds: float) -> JudgedRun:
    analysis = analyze(run, Budget(deadline=deadline_after(check_seconds)))
    analysis = store_verdict(store, run, analysis).analysis
    return JudgedRun(
        run=run,
        command=analysis.record.command,
        verdicts=analysis.verdicts,
        history=analysis.history,
        events=analysis.events,
        warnings=analysis.warnings,
    )


class _Nobody:
    """A watcher of a live run that ignores all progress reports."""

    def saw(self, event: Event) -> None: ...

    def enter_phase(self, phase: Phase, over: Nanos) -> None: ...
