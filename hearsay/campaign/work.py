"""Perform one campaign item in a worker process: a run, a rerun, a shrink, or the canary.

An item may be performed more than once, perhaps on different machines.  Only its first result
record counts; stored runs that no record refers to are deleted later.
"""

from __future__ import annotations

import math
import traceback
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final, assert_never

from msgspec import structs

from hearsay.base.errors import BadInput, EnvironmentFailure, ExitCode, HearsayError
from hearsay.base.operating_system import cores, idle_seconds
from hearsay.base.wall_clock import RunClock, monotonic_seconds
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
from hearsay.checker.verdict import Inconclusive, Invalid, combine, signatures
from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.histories.errors import HistoryError
from hearsay.histories.quantities import format_count
from hearsay.library.judged_run import JudgedRun
from hearsay.library.run import RunWatcher, make_run
from hearsay.library.shrink import shrink_live
from hearsay.report.text import failure_lines
from hearsay.runs.store import CAMPAIGNS, RunDirectory, RunStore
from hearsay.runs.system_table import BUILT_IN
from hearsay.runs.verdict_file import anomalies, sentence
from hearsay.runs.workers import Pool
from hearsay.shrinking.reproduction import describe_size

CANARY_RUNS_MAX: Final = 50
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
    try:
        match item:
            case Run(task=task):
                return _ran(place, task, clock)
            case RunAgain(task=task):
                return _ran_again(item, _do(place, task), clock)
            case Shrink():
                return _shrink(place, item, clock)
            case Watch(bug=bug):
                return _watch(place, bug, clock)
            case _:
                assert_never(item)
    except BadInput as error:
        record = failure_record(item, f"{error}", _seconds(clock))
        return structs.replace(record, is_bad_input=True) if isinstance(record, Ran) else record
    except (HearsayError, HistoryError, OSError) as error:
        return failure_record(item, f"{error}", _seconds(clock))
    except Exception as error:  # noqa: BLE001  One crash must not end the campaign.
        return failure_record(item, _crash(error), _seconds(clock))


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
    def judged(self, run: JudgedRun) -> None:
        if run.incomplete is not None:
            raise EnvironmentFailure(f"{run.path}: the run is incomplete: {run.incomplete.reason}")


def _do(place: WorkerSettings, task: Task) -> JudgedRun:
    seconds, keep = place.budget.check_seconds, place.keep == "all"
    if task.live:
        store = _store(place)
        done = make_run(
            store, task.options(), _Unattended(), check_seconds=seconds, campaign=place.campaign
        )
        if done and not keep and done.directory is not None:
            store.forget(done.directory)
            return replace(done, directory=None, report=None)
        return done
    return simulator_for(task).run(
        task, _store(place), check_seconds=seconds, keep_valid=keep, campaign=place.campaign
    )


def _word(done: JudgedRun) -> str:
    """Return the verdict in a word; a checker that crashed is Hearsay's own failure."""
    if done.no_fault_took_effect:
        return NO_EFFECT
    return "environment" if done.exit_code is ExitCode.ENVIRONMENT else done.word


def _cause(done: JudgedRun) -> str:
    return done.overall.cause.value if isinstance(done.overall, Inconclusive) else ""


def _ran(place: WorkerSettings, task: Task, clock: RunClock) -> Ran:
    done = _do(place, task)
    decided = {name: it for name, it in done.verdicts.items() if not isinstance(it, Inconclusive)}
    ran = Ran(
        task=task.number,
        verdict=_word(done),
        sentence=done.sentence,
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
        ran = with_findings(ran, done, place.known)
    is_drawn = task.is_random or (task.is_extra and not task.live)  # A seed chooses a whole world.
    if ran.verdict == "inconclusive" and is_drawn and ran.faults:
        ran = structs.replace(ran, verdict=TOLERATED)
    if ran.verdict == NO_EFFECT and done.directory and place.keep != "all":
        _store(place).forget(done.directory)
        ran = structs.replace(ran, run="")
    return ran


def with_findings(ran: Ran, done: JudgedRun, entries: Sequence[KnownFailure]) -> Ran:
    """Add what is new in an invalid run to its record.

    If nothing is, the run becomes ``KNOWN``, unless some check could not decide.
    """
    matches = [
        (number, signature)
        for number, entry in enumerate(entries)
        for signature in done.signatures
        if entry.names(signature) and entry.applies_to(done.options, done.faults)
    ]
    excused = tuple(dict.fromkeys(signature for _, signature in matches))
    ran = structs.replace(ran, known=tuple(dict(matches)), excused=excused)
    if not (new := without(done.verdicts, ran.excused)):
        undecided = {
            name: verdict
            for name, one in done.verdicts.items()
            if isinstance(
                verdict := one.undecided if isinstance(one, Invalid) else one, Inconclusive
            )
        }
        if not undecided:
            return structs.replace(ran, verdict=KNOWN)
        rest = replace(done, verdicts=undecided)
        return structs.replace(ran, verdict=_word(rest), sentence=rest.sentence, cause=_cause(rest))
    lines = failure_lines(new, done.history, "see the report")
    return structs.replace(
        ran,
        sentence=sentence(combine(new.values())),
        found=signatures(new),
        evidence=tuple(lines),
    )


def _effective(done: JudgedRun) -> tuple[str, ...]:
    """Return the kinds of the faults that took effect, or that may have broken the run.

    A fault proves its effect when it is undone, which fails if its node does not come back.
    """
    effects = {it.fault: it.effect for it in done.events if isinstance(it, FaultEnded)}
    began = (it for it in done.events if isinstance(it, FaultBegan))
    counted = (True, None) if done.anomalies else (True,)
    return tuple(sorted({it.kind for it in began if effects.get(it.fault) in counted}))


def _ran_again(item: RunAgain, done: JudgedRun, clock: RunClock) -> RanAgain:
    return RanAgain(
        task=item.task.number,
        attempt=item.attempt,
        verdict=_word(done),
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


# --------------------------------------------------------------------------------------
# Execute a campaign's jobs, such as runs, in processes on this machine.

_WATCHED_S: Final = 3.0
_IDLE_MIN: Final = 0.35
"""Another run begins if the cores were idle for this share of the last ``_WATCHED_S`` seconds."""


class LocalWorkers(Pool[Item, Record]):
    """A pool of ``jobs`` worker processes.

    A worker that dies or takes too long is replaced, and its item fails.

    Leaving the context ends the workers and whatever they started.
    """

    def __init__(
        self, place: WorkerSettings, jobs: int, meanwhile: Callable[[], None], *, spare: int = 0
    ) -> None:
        """Start the workers; ``spare`` of them get an item only while cores are idle."""
        self.count = jobs
        super().__init__(
            partial(perform, place),
            jobs,
            lost=lambda item, ended: failure_record(item, str(ended), 0.0),
            seconds_max=place.budget.task_seconds,
            meanwhile=meanwhile,
            has_room=_Load(jobs - spare).has_room if spare else lambda _: True,
        )


class _Load:
    """Lets more live runs begin, one by one, for as long as they leave the cores partly idle."""

    def __init__(self, jobs_min: int) -> None:
        self._jobs_min = jobs_min
        self._since = monotonic_seconds(), idle_seconds()

    def has_room(self, busy: int) -> bool:
        passed = monotonic_seconds() - self._since[0]
        if busy >= self._jobs_min and passed < _WATCHED_S:
            return False
        idle = idle_seconds() - self._since[1]
        self._since = monotonic_seconds(), idle_seconds()
        return busy < self._jobs_min or idle > _IDLE_MIN * passed * cores()
