"""Perform one campaign item in a worker process: a run, a rerun, a shrink, or the canary.

An item may be performed more than once, perhaps on different machines.  Only its first result
record counts; stored runs that no record refers to are deleted later.
"""

from __future__ import annotations

import math
import signal
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final, assert_never

from msgspec import structs

from hearsay.base.errors import BadInput, EnvironmentFailure, HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import Nanos
from hearsay.base.wall_clock import RunClock
from hearsay.campaign.jobs import Item, Run, RunAgain, Shrink, Watch, WorkerSettings
from hearsay.campaign.known import KnownFailure, without
from hearsay.campaign.records import (
    KNOWN,
    NO_EFFECT,
    TOLERATED,
    Canary,
    Ran,
    RanAgain,
    Record,
    Shrunk,
)
from hearsay.campaign.simulator import SmallRun, has_simulator, simulator_for, simulator_of
from hearsay.campaign.task import Task
from hearsay.checker.causes import RULES, Cause, Tolerance
from hearsay.checker.liveness import has_recovered
from hearsay.checker.signature import signatures
from hearsay.checker.verdict import Inconclusive, Invalid, combine
from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.histories.errors import HistoryError
from hearsay.histories.quantities import format_count
from hearsay.library.judged_run import JudgedRun
from hearsay.library.run import RunWatcher, make_run
from hearsay.library.shrink import shrink_live
from hearsay.live.executor import Watcher
from hearsay.planning.resolve import RunSpec, resolve
from hearsay.report.text import failure_lines
from hearsay.runs.store import CAMPAIGNS, RunDirectory, RunStore
from hearsay.runs.system_table import BUILT_IN
from hearsay.runs.verdict_file import anomalies, describe_verdict, sentence
from hearsay.shrinking.reproduction import describe_size
from hearsay.system_under_test.definition import recovery_timeout_s

CANARY_RUNS_MAX: Final = 50
OVERTIME_MAX_S: Final = 120.0
"""A run may outlast the budget by its system's recovery time-out, but by no more than this.

Any sooner, nobody could tell a slow system from one that is stuck.
"""
_ENDING_S: Final = 30.0
"""A run is interrupted this long before its worker is killed, so that it can still be checked."""
_FOR_LACK_OF_ANSWERS: Final = (Cause.NOT_SERVING, Cause.NOTHING_TO_CHECK, Cause.FEW_ANSWERS)
_ABOUT_THE_RUN: Final = ("answers", "faults", "vacuity")
"""These checkers judge whether a run proves anything, and not whether the system is correct."""


def perform(place: WorkerSettings, item: Item) -> Record:
    """Do one job of a campaign (a run, rerun, shrink or canary), and return its result.

    An error during the job becomes part of the result.

    Raises:
        EnvironmentFailure: This worker cannot find the campaign in the run store.
    """
    require_store(place)
    clock = RunClock()
    watcher = _Unattended()
    try:
        match item:
            case Run(task=task):
                return _ran(place, task, _do(place, task, watcher, item.seconds), clock)
            case RunAgain(task=task):
                return _ran_again(item, _do(place, task, watcher), clock)
            case Shrink():
                return _shrink(place, item, clock)
            case Watch(bug=bug):
                return _watch(place, bug, clock)
            case _:
                assert_never(item)
    except BadInput as error:
        problem = str(error)
        is_bad_input = True
    except (HearsayError, HistoryError, OSError) as error:
        problem = str(error)
        is_bad_input = False
    except Exception as error:  # noqa: BLE001  One crash must not end the campaign.
        problem = _crash(error)
        is_bad_input = False
    record = failure_record(item, problem, _seconds(clock))
    if isinstance(record, Ran):
        return structs.replace(record, is_bad_input=is_bad_input, logs=_name(watcher.directory))
    return record


def require_store(place: WorkerSettings) -> None:
    """Raise ``EnvironmentFailure`` if this worker cannot find the campaign in the run store."""
    if not (_store(place).root / CAMPAIGNS / place.campaign / "campaign.json").is_file():
        raise EnvironmentFailure(
            f"{place.store}: this worker cannot find the store of the campaign; on every machine"
            " it must have the same path"
        )


def failure_record(item: Item, problem: str, seconds: float) -> Record:
    """Return the record of an item that could not be performed; ``problem`` says why."""
    match item:
        case Run(task=task):
            return Ran(
                task=task.number,
                verdict="environment",
                sentence=f"The environment failed: {problem}",
                cause=problem,
                found=(),
                faults=(),
                run="",
                seconds=seconds,
            )
        case RunAgain(task=task, attempt=attempt):
            return RanAgain(
                task=task.number,
                attempt=attempt,
                verdict="environment",
                found=(),
                run="",
                seconds=seconds,
            )
        case Shrink(task=task):
            return Shrunk(
                task=task.number, shape=(), story=(), run="", problem=problem, seconds=seconds
            )
        case Watch(bug=bug):
            return Canary(bug=bug, seed=None, found=(), runs=0, seconds=seconds)
        case _:
            assert_never(item)


def _crash(error: Exception) -> str:
    """Describe a bug in Hearsay, with the line at which it raised ``error``."""
    frame = traceback.extract_tb(error.__traceback__)[-1]
    where = f"{Path(frame.filename).name}:{frame.lineno}"
    return f"a bug in Hearsay: {type(error).__name__}: {error} ({where})"


class _Unattended(RunWatcher):
    directory: RunDirectory | None = None
    """The directory of the live run, once it has one."""

    def running(
        self, spec: RunSpec, run: RunDirectory, now: Callable[[], Nanos]
    ) -> AbstractContextManager[Watcher]:
        self.directory = run
        return super().running(spec, run, now)

    def judged(self, run: JudgedRun) -> None:
        if run.incomplete is not None and run.exit_code is ExitCode.BAD_INPUT:
            raise EnvironmentFailure(f"{run.path}: the run is incomplete: {run.incomplete.reason}")


def _do(
    place: WorkerSettings, task: Task, watcher: RunWatcher, seconds_left: float | None = None
) -> JudgedRun:
    seconds = place.budget.check_seconds
    keep = place.keep == "all"
    if task.live:
        store = _store(place)
        spec = resolve(task.options())
        limit_s = max(place.budget.task_seconds - _ENDING_S, place.budget.task_seconds / 2)
        if seconds_left is not None:
            planned_s = task.expected_seconds + (spec.options.failover_time_s or 0)
            overtime_s = min(recovery_timeout_s(spec.system), OVERTIME_MAX_S)
            limit_s = min(limit_s, max(seconds_left, planned_s) + overtime_s)
        with _interrupting_after(limit_s):
            done = make_run(store, spec, watcher, check_seconds=seconds, campaign=place.campaign)
        if done and not keep and done.directory is not None:
            store.forget(done.directory)
            return replace(done, directory=None, report=None)
        return done
    return simulator_for(task).run(
        task, _store(place), check_seconds=seconds, keep_valid=keep, campaign=place.campaign
    )


@contextmanager
def _interrupting_after(seconds: float) -> Iterator[None]:
    """Interrupt the live run in this context as Ctrl-C does; it then heals, ends and is checked."""
    # A run handles SIGINT only once its nodes have started, so the signal is repeated.
    on_interrupt = signal.signal(signal.SIGINT, signal.SIG_IGN)
    on_alarm = signal.signal(signal.SIGALRM, lambda *_: signal.raise_signal(signal.SIGINT))
    timer = signal.setitimer(signal.ITIMER_REAL, seconds, 1)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, *timer)
        signal.signal(signal.SIGALRM, on_alarm)
        signal.signal(signal.SIGINT, on_interrupt)


def verdict_in_campaign(done: JudgedRun, task: Task) -> str:
    """Return the word by which a campaign counts a run, according to ``RULES``."""
    if not isinstance(overall := done.overall, Inconclusive):
        return done.word
    is_random = task.is_random or (task.is_extra and not task.live)  # A seed chooses a whole world.
    rule = RULES[overall.cause]
    match rule.tolerance:
        case Tolerance.IN_ANY_RUN:
            return NO_EFFECT if overall.cause is Cause.NO_EFFECT else TOLERATED
        case Tolerance.IN_RANDOM_RUNS if is_random and done.faults:
            return TOLERATED
        case Tolerance.IN_RANDOM_RUNS | Tolerance.NEVER:
            return "environment" if rule.exit_code is ExitCode.ENVIRONMENT else done.word
        case _:
            assert_never(rule.tolerance)


def _cause(done: JudgedRun) -> str:
    return done.overall.cause.value if isinstance(done.overall, Inconclusive) else ""


def _ran(place: WorkerSettings, task: Task, done: JudgedRun, clock: RunClock) -> Ran:
    decided = {name: it for name, it in done.verdicts.items() if not isinstance(it, Inconclusive)}
    early_end = f" ({done.incomplete.reason})" if done.incomplete else ""
    ran = Ran(
        task=task.number,
        verdict=verdict_in_campaign(done, task),
        sentence=done.sentence + early_end,
        description=describe_verdict(done.overall) + early_end,
        cause=_cause(done),
        found=(),
        faults=done.faults,
        run=_name(done.directory),
        seconds=_seconds(clock),
        effective=_effective(done),
        impact=done.impact,
        checked=tuple(name for name in decided if name not in _ABOUT_THE_RUN),
        invariants=tuple(name for it in decided.values() if it.scope for name in it.scope.checked),
    )
    if ran.verdict == "invalid":
        ran = with_findings(ran, task, done, place.known)
    if ran.verdict == NO_EFFECT and done.directory and place.keep != "all":
        _store(place).forget(done.directory)
        ran = structs.replace(ran, run="")
    return ran


def with_findings(ran: Ran, task: Task, done: JudgedRun, entries: Sequence[KnownFailure]) -> Ran:
    """Add what is new in an invalid run to its record.

    If nothing is, the run becomes ``KNOWN``, unless a check could not decide, for a cause that is
    neither tolerated nor a consequence of the known failure.
    """
    matches = {
        number: entry.signature
        for number, entry in enumerate(entries)
        if entry.signature in done.signatures and entry.applies_to(done.options, done.faults)
    }
    ran = structs.replace(ran, known=tuple(matches))
    if not (new := without(done.verdicts, matches.values())):
        rest = replace(done, verdicts=dict(_undecided(done)))
        verdict = verdict_in_campaign(rest, task)
        if not rest.verdicts or verdict in (NO_EFFECT, TOLERATED):
            return structs.replace(ran, verdict=KNOWN)
        return structs.replace(
            ran,
            verdict=verdict,
            sentence=rest.sentence,
            description=describe_verdict(rest.overall),
            cause=_cause(rest),
        )
    overall = combine(new.values())
    lines = failure_lines(new, done.history, "see the report")
    return structs.replace(
        ran,
        sentence=sentence(overall),
        description=describe_verdict(overall),
        found=signatures(new),
        evidence=tuple(lines),
    )


def _undecided(done: JudgedRun) -> Iterator[tuple[str, Inconclusive]]:
    """Yield the checks of an invalid run that could not decide, unless its failure is why."""
    liveness = done.verdicts.get("liveness")
    is_down = isinstance(liveness, Invalid) and not has_recovered(done.events)
    for name, verdict in done.verdicts.items():
        doubt = verdict.undecided if isinstance(verdict, Invalid) else verdict
        if isinstance(doubt, Inconclusive):
            follows = is_down and verdict is not liveness and doubt.cause in _FOR_LACK_OF_ANSWERS
            if not follows:
                yield name, doubt


def _effective(done: JudgedRun) -> tuple[str, ...]:
    """Return the kinds of the faults that took effect, or that may have broken the run."""
    effects = {it.fault: it.effect for it in done.events if isinstance(it, FaultEnded)}
    began = (it for it in done.events if isinstance(it, FaultBegan))
    counted = (True, None) if done.anomalies else (True,)
    return tuple(sorted({it.kind for it in began if effects.get(it.fault) in counted}))


def _ran_again(item: RunAgain, done: JudgedRun, clock: RunClock) -> RanAgain:
    return RanAgain(
        task=item.task.number,
        attempt=item.attempt,
        verdict=verdict_in_campaign(done, item.task),
        found=done.signatures,
        run=_name(done.directory),
        seconds=_seconds(clock),
    )


def _shrink(place: WorkerSettings, item: Shrink, clock: RunClock) -> Record:
    found = simulator_for(item.task).shrink(place, item) if has_simulator(item.task) else ""
    if isinstance(found, str) and item.task.live:
        left = math.inf if item.seconds is None else item.seconds - _seconds(clock)
        found = _shrink_live(place, item, min(left, place.budget.shrink_seconds))
    if isinstance(found, str):
        return failure_record(item, found, _seconds(clock))
    return Shrunk(
        task=item.task.number,
        shape=found.shape,
        story=found.story,
        run=_name(found.run),
        problem="",
        failures=found.failures,
        trials=found.trials,
        seconds=_seconds(clock),
    )


def _shrink_live(place: WorkerSettings, item: Shrink, seconds: float) -> SmallRun | str:
    """Shrink a failed run by running its system again, and store the result; or say why not."""
    found = shrink_live(
        _store(place),
        RunDirectory(Path(place.store) / item.run),
        anomaly=item.signature,
        seconds=seconds,
        jobs=item.jobs,
        campaign=place.campaign,
    )
    if not found.total.judged:
        return "time ran out"
    if found.best is None or found.run is None or found.run.directory is None:
        what = "no smaller run failed" if found.is_exact else "it did not fail again"
        return f"{what} in {format_count(found.total.judged, 'trial')}"
    if found.best == found.original:
        return f"no smaller run failed in {format_count(found.total.judged, 'trial')}"
    kinds = (event.kind for event in found.run.events if isinstance(event, FaultBegan))
    size = f"{describe_size(found.best)}; {found.rate}"
    story = (size, *map(str.strip, found.best.schedule.describe().splitlines()))
    shape = tuple(dict.fromkeys(kinds))
    return SmallRun(found.run.directory, shape, story, found.tally.failures, found.tally.judged)


def _watch(place: WorkerSettings, bug: str, clock: RunClock) -> Canary:
    for seed in range(CANARY_RUNS_MAX):
        if found := anomalies(
            simulator_of(BUILT_IN).try_bug(bug, seed, place.budget.check_seconds)
        ):
            return Canary(bug=bug, seed=seed, found=found, runs=seed + 1, seconds=_seconds(clock))
    return Canary(bug=bug, seed=None, found=(), runs=CANARY_RUNS_MAX, seconds=_seconds(clock))


def _seconds(clock: RunClock) -> float:
    return round(clock.now() / 1e9, 3)


def _store(place: WorkerSettings) -> RunStore:
    return RunStore(Path(place.store))


def _name(run: RunDirectory | None) -> str:
    return "" if run is None else f"{run.path.parent.name}/{run.path.name}"
