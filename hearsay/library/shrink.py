"""Shrink a failed live run of any system, by running that system again."""

from __future__ import annotations

import fcntl
import math
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final, Self

from msgspec import structs

from hearsay.base import mounts
from hearsay.base.errors import EnvironmentFailure, HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import replace_file, writing
from hearsay.base.operating_system import cores
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.histories.errors import HistoryError
from hearsay.histories.journal import read_journal
from hearsay.histories.quantities import format_count
from hearsay.library.judged_run import JudgedRun, judge_run
from hearsay.library.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.library.run import RunWatcher, make_run
from hearsay.live.run import EarlyEnd
from hearsay.machine.settings import machine_settings
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.kinds import names_in
from hearsay.nemesis.schedule import check_fits
from hearsay.planning.faults import fitting_schedule, node_names
from hearsay.planning.resolve import RunSpec, require_environment, resolve
from hearsay.runs.options import OPTIONS, RunOptions
from hearsay.runs.project import repository
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.workers import Pool, WorkerEnded
from hearsay.shrinking.candidate import Candidate, Symptom
from hearsay.shrinking.reproduction import command_of, options_of, pytest_file, schedule_file
from hearsay.shrinking.search import LiveSearch, LiveTrial, TrialCounts
from hearsay.shrinking.target_failure import stored_verdicts, symptom_of, wanted_anomalies
from hearsay.system_under_test.system import overrides

SECONDS: Final = 1500.0
"""The default budget, in seconds on the clock."""
JOBS_MAX: Final = 8
"""By default two trials run on each core, since they mostly wait; but no more than this many."""
TROUBLES_MAX: Final = 8
"""Shrinking ends when this many trials in a row had no verdict."""

_NO_TIME: Final = "reached the --budget limit"
_SCRATCH: Final = ".hearsay-trials-"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShrinkResult:
    """The state of a shrinking, and at last its result.

    Attributes:
        anomaly: The signature that is kept.
        best: The smallest candidate that fails; ``None`` if no trial has failed.
        run: A stored run of ``best`` that failed, with ``schedule.toml`` and ``test_shrunk.py``.
        tally: The trials of ``best``: fresh ones if ``is_measured``, else those of the search.
        total: All trials.
        is_exact: True if the runs are deterministic, so that ``run`` fails in every replay.
        troubles: For each trial without a verdict, the reason.
        ending: Why the search ended ("done", "interrupted" ...); "" while it goes on.
    """

    anomaly: str
    original: Candidate
    best: Candidate | None = None
    run: JudgedRun | None = None
    tally: TrialCounts
    is_measured: bool = False
    is_exact: bool = False
    total: TrialCounts
    troubles: tuple[str, ...] = ()
    ending: str = ""

    @property
    def rate(self) -> str:
        """Return how often ``best`` fails, such as "fails in 4 of 5 runs"."""
        if self.is_exact:
            return "fails in every replay"
        rate = f"{self.tally.failures} of {format_count(self.tally.judged, 'run')}"
        return f"fails in {rate}" if self.is_measured else f"failed in {rate} of the search"


def default_jobs() -> int:
    """Return the number of trials at a time that this machine bears."""
    return min(JOBS_MAX, 2 * cores())


def shrink_live(
    store: RunStore,
    run: RunDirectory,
    *,
    anomaly: str | None = None,
    seconds: float = SECONDS,
    runs_max: int = 10_000,
    jobs: int = 0,
    campaign: str = "",
    saw: Callable[[ShrinkResult], None] = lambda _: None,
) -> ShrinkResult:
    """Look for a smaller run that fails like ``run``, and keep the best so far in ``store``.

    Ctrl-C ends the search and returns its result.  No other trial stays in the store.

    Args:
        anomaly: The signature to keep; by default the run's first.
        seconds: The budget, on the clock.  With one job, a slow last trial may overrun it.
        jobs: The number of trials at a time; 0 chooses it.  One job forks no worker.
        campaign: The campaign that the result belongs to.
        saw: Called before the first trial, and after each.

    Raises:
        BadInput: The run has not failed in that way, or its system can no longer be loaded.
        EnvironmentFailure: No trial came to a verdict, or the store cannot be written.
    """
    verdicts = stored_verdicts(run)
    anomaly = wanted_anomalies(run, verdicts, anomaly)[0]
    spec, original = _original(run)
    options = spec.options
    symptom = symptom_of(anomaly, verdicts, read_journal(run.journal).events)
    assert symptom is not None
    seed = machine_settings(options.machine, options.seed).seed if options.deterministic else None
    search = LiveSearch(original, symptom, partial(_is_possible, spec, original), seed)
    jobs = jobs or (cores() if options.deterministic else default_jobs())
    if overrides(spec.system, "address"):
        jobs = 1  # Trials would share nodes that run elsewhere, and a killed worker heals nothing.
    state = ShrinkResult(
        anomaly=anomaly,
        original=original,
        tally=TrialCounts(),
        total=search.total,
        is_exact=options.deterministic,
    )
    with _scratch(store) as scratch:
        work = partial(_try, options, anomaly, scratch)
        result = _Result(store, campaign, state)
        trials = _Trials(search, seconds, runs_max, jobs)
        try:
            with Pool(work, jobs, lost=_lost if jobs > 1 else None, meanwhile=trials.check) as pool:
                saw(state)
                for trial, outcome in pool.spread(trials):
                    trials.record(trial, outcome)
                    saw(result.update(search, trials))
                    trials.check()
            ending = trials.ending
        except _Ended as ended:
            ending = str(ended)
        except KeyboardInterrupt:
            ending = "interrupted"
        if trials.troubles and not search.total.judged:
            raise EnvironmentFailure(f"no trial came to a verdict: {trials.troubles[-1]}")
        return replace(result.update(search, trials), ending=ending)


def portable_test(run: RunDirectory, anomaly: str, tally: TrialCounts, top: Path) -> str:
    """Return a test that repeats a stored live run in any copy of the project in ``top``.

    Raises:
        BadInput: The run cannot be read, or its system can no longer be loaded.
    """
    spec, candidate = _original(run)
    options = options_of(spec.options, candidate)
    return pytest_file(options, candidate, anomaly, tally, top, stays=False)


def _original(run: RunDirectory) -> tuple[RunSpec, Candidate]:
    """Return a stored run, resolved, and the candidate that repeats it."""
    record = run.read_record()
    options = structs.replace(record.options, system=record.system_place or record.options.system)
    schedule = fitting_schedule(run, options)
    spec = resolve(options, schedule)
    require_environment(spec)
    return (
        spec,
        Candidate(
            steps=schedule.steps[:-1],
            time_ns=max(round(options.time_s * 1e9), schedule.steps[-1].at_ns),
            clients=options.concurrency,
            nodes=options.nodes,
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _Outcome:
    """The end of a trial: ``trouble``, a pass, or a failure with its ``symptom`` and ``run``."""

    trouble: str = ""
    symptom: Symptom | None = None
    run: RunDirectory | None = None
    seconds: float = 0.0


class _Ended(Exception):
    """The search cannot go on; the message says why."""


class _Trials:
    """The trials that a budget allows; an iterator that may have more after each ``record``."""

    def __init__(self, search: LiveSearch, seconds: float, runs_max: int, jobs: int) -> None:
        self.failed: dict[Candidate, RunDirectory] = {}
        self.troubles: list[str] = []
        self.ending = "done"
        self._is_late = False
        self._search = search
        self._seconds = seconds
        self._runs_max = runs_max
        self._jobs = jobs
        self._deadline = monotonic_seconds() + seconds
        self._overhead_s = 0.0
        self._troubles_in_a_row = 0

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> LiveTrial:
        runs_left = self._runs_max - self._search.total.begun
        best = self._search.best
        trial_s = 0 if best is None else best.time_ns / 1e9 + self._overhead_s
        # One round more, since the trials under way must end first.
        measuring_s = trial_s * (math.ceil(self._search.measurements / self._jobs) + 1)
        if runs_left <= min(self._search.measurements, self._runs_max // 2):
            self.ending, self._is_late = "reached the --runs limit", True
        elif self._deadline - monotonic_seconds() < min(measuring_s, self._seconds / 2):
            self.ending, self._is_late = _NO_TIME, True
        if runs_left <= 0 or (trial := self._search.propose(is_late=self._is_late)) is None:
            raise StopIteration
        ends = monotonic_seconds() + trial.candidate.time_ns / 1e9 + self._overhead_s
        if self._jobs == 1 and ends > self._deadline:  # No other process could stop this trial.
            raise _Ended(_NO_TIME)
        return trial

    def record(self, trial: LiveTrial, outcome: _Outcome) -> None:
        self._troubles_in_a_row = self._troubles_in_a_row + 1 if outcome.trouble else 0
        if outcome.trouble:
            self.troubles.append(outcome.trouble)
            return
        overhead_s = outcome.seconds - trial.candidate.time_ns / 1e9
        self._overhead_s = max(overhead_s, (self._overhead_s + overhead_s) / 2)
        if outcome.run is not None:
            self.failed.setdefault(trial.candidate, outcome.run)
        self._search.record(trial, outcome.symptom)

    def check(self) -> None:
        """Raise ``_Ended`` if the time is up, or the system no longer runs at all."""
        if monotonic_seconds() >= self._deadline:
            raise _Ended(_NO_TIME)
        if self._troubles_in_a_row >= TROUBLES_MAX:
            raise _Ended("gave up")


class _Result:
    """The best candidate so far, as a run in the store; each replaces the one before."""

    def __init__(self, store: RunStore, campaign: str, state: ShrinkResult) -> None:
        self._store = store
        self._campaign = campaign
        self._state = state
        self._stored: list[RunDirectory] = []

    def update(self, search: LiveSearch, trials: _Trials) -> ShrinkResult:
        """Store what the search has found, and return its state."""
        state = replace(self._state, troubles=tuple(trials.troubles))
        if (best := search.best) is not None:
            fresh = search.tally(best, fresh=True)
            tally = search.tally(best, fresh=bool(fresh.judged))
            options = trials.failed[best].read_record().options
            test = pytest_file(options, best, state.anomaly, tally, repository() or Path.cwd())
            if best != state.best:
                state = replace(state, best=best, run=self._keep(trials.failed[best], best, test))
            with writing(self._stored[-1].path):
                replace_file(self._stored[-1].regression_test, test.encode())
            state = replace(state, tally=tally, is_measured=bool(fresh.judged))
        self._state = state
        while state.run is not None and len(self._stored) > 1:
            self._store.forget(self._stored.pop(0))
        return state

    def _keep(self, trial: RunDirectory, best: Candidate, test: str) -> JudgedRun:
        record = structs.replace(trial.read_record(), campaign=self._campaign)
        run = self._store.create(record)
        self._stored.append(run)
        command = command_of(record.options, run.schedule_toml)
        with writing(run.path):
            replace_file(
                run.schedule_toml, schedule_file(best, self._state.anomaly, command).encode()
            )
            replace_file(run.regression_test, test.encode())
            shutil.copytree(trial.path, run.path, symlinks=True, dirs_exist_ok=True)
            run.write_record(structs.replace(record, command=command))
        return judge_run(self._store, run, budget_of(CHECK_SECONDS, CheckProgress()))


class _Unattended(RunWatcher):
    def judged(self, run: JudgedRun) -> None:
        if run.incomplete is not None and run.incomplete.kind is EarlyEnd.INTERRUPTED:
            raise KeyboardInterrupt


def _try(original: RunOptions, anomaly: str, scratch: Path, trial: LiveTrial) -> _Outcome:
    """Make the run of a trial; its files stay in ``scratch`` only if it shows ``anomaly``."""
    options = options_of(original, trial.candidate)
    began = monotonic_seconds()
    if trial.seed is not None:
        options = structs.replace(options, machine=options.machine | {"seed": str(trial.seed)})
    store = RunStore(scratch / str(trial.number))
    try:
        # Not with ``stop_on_violation``: its checks hold up the run, and so change the faults.
        made = make_run(store, resolve(options, trial.candidate.schedule), _Unattended())
    except (HearsayError, HistoryError, OSError) as error:
        outcome = _Outcome(trouble=str(error))
    else:
        outcome = replace(_outcome_of(made, anomaly), seconds=monotonic_seconds() - began)
    if outcome.run is None:
        mounts.remove(store.root)
    return outcome


def _outcome_of(made: JudgedRun, anomaly: str) -> _Outcome:
    if made.incomplete is not None:
        return _Outcome(trouble=f"the run is incomplete: {made.incomplete.reason}")
    if made.exit_code is ExitCode.ENVIRONMENT:
        return _Outcome(trouble=made.sentence)
    if (symptom := symptom_of(anomaly, made.verdicts, made.events)) is None:
        return _Outcome()
    assert made.directory is not None
    if not made.options.inspector:
        made.directory.drop_data()  # A database may write hundreds of megabytes in each trial.
    return _Outcome(symptom=symptom, run=made.directory)


def _lost(trial: LiveTrial, ended: WorkerEnded) -> _Outcome:
    return _Outcome(trouble=f"trial {trial.number}: {ended.how}")


def _is_possible(spec: RunSpec, original: Candidate, candidate: Candidate) -> bool:
    """Return whether the system declares the size and the faults that ``original`` did not have.

    Beyond its guarantee a system may show the same symptom, but for another reason.
    """
    system = spec.system
    sizes = (system.defaults.nodes or OPTIONS["nodes"].default, *system.campaign.nodes)
    is_fixed = system.roles or overrides(system, "address")
    if candidate.nodes != original.nodes and (is_fixed or candidate.nodes not in sizes):
        return False
    new, old = (set(names_in(step.fault for step in it.steps)) for it in (candidate, original))
    if not all(map(system.campaign.allows, new - old)):
        return False
    try:
        check_fits(candidate.schedule, node_names(options_of(spec.options, candidate)))
        spec.catalogue.check(candidate.schedule)
    except MalformedSchedule:
        return False
    return True


@contextmanager
def _scratch(store: RunStore) -> Iterator[Path]:
    """Lend a hidden folder for trials, and remove those that a killed shrinking has left.

    It lies in the store, since the speed of the disk may decide whether a run fails.
    """
    # A folder is locked before anything is put into it.
    for left in {path.parent for path in store.root.glob(f"{_SCRATCH}*/*")}:
        with suppress(OSError), _lock(left):
            mounts.remove(left)
    with writing(store.root):
        store.make_folder(store.root)
        scratch = Path(tempfile.mkdtemp(prefix=_SCRATCH, dir=store.root)).resolve()
        shutil.copymode(store.root, scratch)  # Some databases run as another user.
    try:
        with _lock(scratch):
            yield scratch
    finally:
        mounts.remove(scratch)


@contextmanager
def _lock(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)
