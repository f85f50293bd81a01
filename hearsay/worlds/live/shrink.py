"""Shrink a failed live run of any system, by running that system again."""

from __future__ import annotations

import math
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Final, Self

from msgspec import structs

from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.base import mounts
from hearsay.base.errors import EnvironmentFailure, HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import lock_folder, wrap_os_errors, write_atomically
from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.histories.errors import HistoryError
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.kinds.kinds import names_in
from hearsay.nemesis.schedules.schedule import check_against_cluster
from hearsay.options.machine_settings import machine_settings
from hearsay.options.options import OPTIONS, RunOptions
from hearsay.planning.faults import node_names, read_run_schedule
from hearsay.shrinking.candidate import Candidate, ViolationTiming, until_violation
from hearsay.shrinking.reproduction import (
    command_of,
    describe_size,
    options_of,
    pytest_file,
    schedule_file,
)
from hearsay.shrinking.search import LiveSearch, LiveTrial, TrialCounts
from hearsay.shrinking.target_failure import stored_verdicts, target_signature, violation_timing
from hearsay.store.incomplete import EarlyEnd
from hearsay.store.project import repository_root
from hearsay.store.store import RunDirectory, RunStore
from hearsay.system_under_test.interface.definition import has_fixed_size
from hearsay.system_under_test.interface.system import overrides
from hearsay.worlds.live.plan import LivePlan, require_environment, resolve, with_images
from hearsay.worlds.make_run import make_run
from hearsay.worlds.pool import Pool, WorkerDied
from hearsay.worlds.run_result import RunResult, analyze_run
from hearsay.worlds.world import RunWatcher, ShrinkOptions, Shrunk, World

# The numbers of this module are guesses.
DEFAULT_BUDGET_S: Final = 1500.0
"""The default budget, in seconds on the clock."""
JOBS_MAX: Final = 8
"""By default two trials run on each core, since they mostly wait; but no more than this many."""
CONSECUTIVE_ERRORS_MAX: Final = 8
"""Shrinking ends when this many trials in a row had no verdict."""

_OUT_OF_BUDGET: Final = "its --budget was spent"
_SCRATCH_PREFIX: Final = ".hearsay-trials-"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShrinkResult:
    """The state of a shrinking, and at last its result.

    Attributes:
        anomaly: The signature that is kept.
        best: The smallest candidate that fails; ``None`` if no trial has failed.
        run: A stored run of ``best`` that failed, with ``schedule.toml`` and ``test_shrunk.py``.
        best_counts: The trials of ``best``: fresh ones if ``is_measured``, else those of the
            search.
        total: All trials.
        is_deterministic: True if the runs are deterministic, so that ``run`` fails in every replay.
        errors: For each trial without a verdict, the reason.
        end_reason: Why the search stopped early, such as "it was interrupted"; otherwise "".
    """

    anomaly: str
    original: Candidate
    best: Candidate | None = None
    run: RunResult | None = None
    best_counts: TrialCounts
    is_measured: bool = False
    is_deterministic: bool = False
    total: TrialCounts
    errors: tuple[str, ...] = ()
    end_reason: str = ""

    @property
    def failure_rate(self) -> str:
        """Return how often ``best`` fails, such as "fails in 4 of 5 runs"."""
        if self.is_deterministic:
            return "fails in every replay"
        rate = f"{self.best_counts.failures} of {format_count(self.best_counts.completed, 'run')}"
        return f"fails in {rate}" if self.is_measured else f"failed in {rate} during the search"


@cache  # A campaign asks for each run that it considers, and reading the cgroups takes a while.
def default_jobs() -> int:
    """Return the number of trials at a time that this machine bears."""
    return min(JOBS_MAX, 2 * cpu_count())


def simplify_live(
    world: World[LivePlan], store: RunStore, run: RunDirectory, options: ShrinkOptions
) -> Shrunk:
    """Do ``World.simplify`` with ``shrink_live``, and put its progress and result into words."""
    message = ""

    def on_trial(state: ShrinkResult) -> None:
        nonlocal message
        trials = state.total.completed + len(state.errors)
        if not trials:
            size = describe_size(state.original)
            options.on_note(f"Shrinking a run with {size}. Ctrl-C keeps the smallest so far.")
        best = "none has failed" if state.best is None else f"best: {describe_size(state.best)}"
        message = f"{format_count(trials, 'trial')}, {best}"
        options.on_progress(message)

    budget_s = DEFAULT_BUDGET_S if options.seconds is None else options.seconds
    found = shrink_live(
        world,
        store,
        run,
        anomaly=options.anomaly,
        seconds=min(budget_s, options.seconds_left()),
        runs_max=options.runs,
        jobs=options.jobs,
        campaign=options.campaign,
        on_progress=on_trial,
        on_tick=lambda: options.on_progress(message),
    )
    problem, advice = _problem_and_advice(found)
    without_verdict = f"{format_count(len(found.errors), 'more trial')} reached no verdict"
    steps = () if found.best is None else found.best.schedule.describe().splitlines()
    return Shrunk(
        anomaly=found.anomaly,
        run=found.run,
        problem=problem,
        advice=advice,
        original_always_fails=found.is_deterministic and found.total.completed > 0,
        trials=found.total.completed,
        size=describe_size(found.best or found.original),
        failure_rate=found.failure_rate,
        counts=found.best_counts,
        steps=tuple(steps),
        fault_kinds=() if found.run is None else tuple(dict.fromkeys(found.run.fault_sequence)),
        end_reason=found.end_reason,
        warnings=(f"{without_verdict}; the last: {found.errors[-1]}",) if found.errors else (),
    )


def _problem_and_advice(found: ShrinkResult) -> tuple[str, str]:
    """Say why there is no smaller run, and what to do about that; if there is one, say nothing."""
    trials = format_count(found.total.completed, "trial")
    if not found.total.completed:
        return "no trial ended in time", "Try a larger --budget."
    if found.best is None and not found.is_deterministic:
        return (
            f"the failure did not happen again in {trials}",
            "It may be rare, or fixed. Try a larger --budget, or --jobs 1 if it depends on timing.",
        )
    if found.best in (None, found.original):
        return f"no smaller run failed in {trials}", "The original fails in every replay."
    return "", ""


def shrink_live(
    world: World[LivePlan],
    store: RunStore,
    run: RunDirectory,
    *,
    anomaly: str | None = None,
    seconds: float = DEFAULT_BUDGET_S,
    runs_max: int = 10_000,
    jobs: int = 0,
    campaign: str = "",
    on_progress: Callable[[ShrinkResult], None] = lambda _: None,
    on_tick: Callable[[], None] = lambda: None,
) -> ShrinkResult:
    """Look for a smaller run that fails like ``run``, and keep the best so far in ``store``.

    Ctrl-C ends the search and returns its result.  No other trial stays in the store.

    Args:
        anomaly: The signature to keep; by default that of the headline.
        seconds: The budget, on the clock.  With one job, a slow last trial may overrun it.
        jobs: The number of trials at a time; 0 chooses it.  One job forks no worker.
        campaign: The campaign that the result belongs to.
        on_progress: Called before the first trial, and after each.
        on_tick: Called a few times a second while several trials are under way.

    Raises:
        BadInput: The run has not failed in that way, or its system can no longer be loaded.
        EnvironmentFailure: No trial came to a verdict, or the store cannot be written.
    """
    verdicts = stored_verdicts(run)
    anomaly = target_signature(run, verdicts, anomaly)
    plan, original = _load_original(run)
    options = plan.options
    timing = violation_timing(anomaly, verdicts, read_journal(run.journal).events)
    assert timing is not None

    seed = machine_settings(options.machine, options.seed).seed if options.deterministic else None
    search = LiveSearch(original, timing, partial(_is_supported, plan, original), seed)
    jobs = jobs or (cpu_count() if options.deterministic else default_jobs())
    if overrides(plan.system, "address"):
        jobs = 1  # Trials would share nodes that run elsewhere, and a killed worker heals nothing.

    initial_state = ShrinkResult(
        anomaly=anomaly,
        original=original,
        best_counts=TrialCounts(),
        total=search.total,
        is_deterministic=options.deterministic,
    )
    with scratch_dir(store) as scratch:
        work = partial(_run_trial, world, options, anomaly, scratch)
        best_store = _BestRunStore(store, campaign, initial_state)
        scheduler = _TrialScheduler(search, seconds, runs_max, jobs)

        def tick() -> None:
            on_tick()
            scheduler.check_limits()

        try:
            with Pool(
                work,
                jobs,
                on_worker_death=_on_worker_lost if jobs > 1 else None,
                on_tick=tick,
            ) as pool:
                on_progress(initial_state)
                for trial, outcome in pool.imap_unordered(scheduler):
                    scheduler.record(trial, outcome)
                    on_progress(best_store.store_best(search, scheduler))
                    scheduler.check_limits()
            end_reason = scheduler.end_reason
        except _SearchStopped as ended:
            end_reason = str(ended)
        except KeyboardInterrupt:
            end_reason = "it was interrupted"

        if scheduler.errors and not search.total.completed:
            raise EnvironmentFailure(f"no trial reached a verdict: {scheduler.errors[-1]}")
        return replace(best_store.store_best(search, scheduler), end_reason=end_reason)


def portable_test(
    run: RunDirectory, anomaly: str, counts: TrialCounts, project_root: Path, *, is_minimal: bool
) -> str:
    """Return a test that repeats a stored live run in any copy of the project in ``project_root``.

    Unless the run ``is_minimal``, the test leaves out what came after the violation.

    Raises:
        BadInput, HistoryError: The run cannot be read, or its system can no longer be loaded.
    """
    plan, candidate = _load_original(run)
    timing = violation_timing(anomaly, stored_verdicts(run), read_journal(run.journal).events)
    if timing is not None and not is_minimal:
        candidate = until_violation(candidate, timing)
    options = options_of(plan.options, candidate)
    return pytest_file(options, candidate, anomaly, counts, project_root, is_local=False)


def _load_original(run: RunDirectory) -> tuple[LivePlan, Candidate]:
    """Return a stored run, resolved, and the candidate that repeats it."""
    record = run.read_record()
    options = structs.replace(record.options, system=record.system_place or record.options.system)
    schedule = read_run_schedule(run, options)
    plan = resolve(options, schedule)
    require_environment(plan)
    plan = with_images(plan)
    return (
        plan,
        Candidate(
            steps=schedule.fault_steps,
            time_ns=max(round(options.time_s * 1e9), schedule.steps[-1].at_ns),
            client_count=options.concurrency,
            node_count=options.nodes,
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _TrialOutcome:
    """The end of a trial: ``error``, a pass, or a failure with its ``timing`` and ``run``."""

    error: str = ""
    timing: ViolationTiming | None = None
    run: RunDirectory | None = None
    seconds: float = 0.0


class _SearchStopped(Exception):
    """The search cannot go on; the message says why."""


class _TrialScheduler:
    """The trials that a budget allows; an iterator that may have more after each ``record``."""

    def __init__(self, search: LiveSearch, seconds: float, runs_max: int, jobs: int) -> None:
        self.failed: dict[Candidate, RunDirectory] = {}
        self.errors: list[str] = []
        self.end_reason = ""
        self._only_measures = False
        """True once the rest of the budget is needed to measure how often the best run fails."""
        self._search = search
        self._seconds = seconds
        self._runs_max = runs_max
        self._jobs = jobs
        self._deadline_s = monotonic_seconds() + seconds
        self._overhead_s = 0.0
        """How much longer a trial takes than its time under load."""
        self._consecutive_errors = 0

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> LiveTrial:
        runs_left = self._runs_max - self._search.total.started
        self._switch_to_measuring_if_due(runs_left)
        if runs_left <= 0:
            raise StopIteration
        trial = self._search.propose(measure_only=self._only_measures)
        if trial is None:
            raise StopIteration

        end_s = monotonic_seconds() + self._expected_s(trial.candidate)
        if self._jobs == 1 and end_s > self._deadline_s:  # No other process could stop this trial.
            raise _SearchStopped(_OUT_OF_BUDGET)
        return trial

    def _switch_to_measuring_if_due(self, runs_left: int) -> None:
        """Stop searching when the rest of the budget is needed to measure the best run.

        At most half of the budget is reserved for that.
        """
        best, measurements = self._search.best, self._search.measurements
        trial_s = 0 if best is None else self._expected_s(best)
        # One round more, since the trials under way must end first.
        measuring_s = trial_s * (math.ceil(measurements / self._jobs) + 1)

        if runs_left <= min(measurements, self._runs_max // 2):
            self.end_reason, self._only_measures = "it reached the limit of --runs", True
        elif self._deadline_s - monotonic_seconds() < min(measuring_s, self._seconds / 2):
            self.end_reason, self._only_measures = _OUT_OF_BUDGET, True

    def _expected_s(self, candidate: Candidate) -> float:
        return candidate.time_ns / 1e9 + self._overhead_s

    def record(self, trial: LiveTrial, outcome: _TrialOutcome) -> None:
        self._consecutive_errors = self._consecutive_errors + 1 if outcome.error else 0
        if outcome.error:
            self.errors.append(outcome.error)
            return

        overhead_s = outcome.seconds - trial.candidate.time_ns / 1e9
        # The estimate rises at once, but falls only by half the difference.
        self._overhead_s = max(overhead_s, (self._overhead_s + overhead_s) / 2)
        if outcome.run is not None:
            self.failed.setdefault(trial.candidate, outcome.run)
        self._search.record(trial, outcome.timing)

    def check_limits(self) -> None:
        """Raise ``_SearchStopped`` if the time is up, or the system no longer runs at all."""
        if monotonic_seconds() >= self._deadline_s:
            raise _SearchStopped(_OUT_OF_BUDGET)
        if self._consecutive_errors >= CONSECUTIVE_ERRORS_MAX:
            raise _SearchStopped("too many trials in a row reached no verdict")


class _BestRunStore:
    """The best candidate so far, as a run in the store; each replaces the one before."""

    def __init__(self, store: RunStore, campaign: str, state: ShrinkResult) -> None:
        self._store = store
        self._campaign = campaign
        self._state = state
        self._stored: list[RunDirectory] = []
        """The best run comes last; older or half-written ones before it are yet to be deleted."""

    def store_best(self, search: LiveSearch, trials: _TrialScheduler) -> ShrinkResult:
        """Store what the search has found, and return its state."""
        state = replace(self._state, errors=tuple(trials.errors))
        if (best := search.best) is not None:
            # Fresh trials give a fairer rate than those by which the search chose this candidate.
            is_measured = search.counts_for(best, is_fresh=True).completed > 0
            counts = search.counts_for(best, is_fresh=is_measured)
            options = trials.failed[best].read_record().options
            test = pytest_file(
                options, best, state.anomaly, counts, repository_root() or Path.cwd()
            )

            if best != state.best:
                state = replace(state, best=best, run=self._save(trials.failed[best], best, test))
            with wrap_os_errors(self._stored[-1].path):
                self._stored[-1].write_test(test)
            state = replace(state, best_counts=counts, is_measured=is_measured)

        self._state = state
        # The earlier best runs are deleted only now that the new one is stored.
        while state.run is not None and len(self._stored) > 1:
            self._store.delete(self._stored.pop(0))
        return state

    def _save(self, trial: RunDirectory, best: Candidate, test: str) -> RunResult:
        record = structs.replace(trial.read_record(), campaign=self._campaign)
        run = self._store.create(record)
        self._stored.append(run)
        command = command_of(record.options, run.schedule_toml)
        with wrap_os_errors(run.path):
            write_atomically(
                run.schedule_toml, schedule_file(best, self._state.anomaly, command).encode()
            )
            run.write_test(test)
            trial.copy_to(run.path)
            run.write_record(structs.replace(record, command=command))
        return analyze_run(self._store, run, budget_of(CHECK_SECONDS, CheckProgress()))


class _UnattendedWatcher(RunWatcher):
    def on_result(self, run: RunResult) -> None:
        if run.incomplete is not None and run.incomplete.kind is EarlyEnd.INTERRUPTED:
            raise KeyboardInterrupt


def _run_trial(
    world: World[LivePlan], original: RunOptions, anomaly: str, scratch: Path, trial: LiveTrial
) -> _TrialOutcome:
    """Make the run of a trial; its files stay in ``scratch`` only if it shows ``anomaly``."""
    options = options_of(original, trial.candidate)
    started_s = monotonic_seconds()
    if trial.seed is not None:
        options = structs.replace(options, machine=options.machine | {"seed": str(trial.seed)})
    store = RunStore(scratch / str(trial.number))
    try:
        # Not with ``stop_on_violation``: its checks hold up the run, and so change the faults.
        result = make_run(
            store, world, resolve(options, trial.candidate.schedule), _UnattendedWatcher()
        )
    except (HearsayError, HistoryError, OSError) as error:
        outcome = _TrialOutcome(error=str(error))
    else:
        outcome = replace(_outcome_of(result, anomaly), seconds=monotonic_seconds() - started_s)
    if outcome.run is None:
        mounts.remove_tree(store.root)
    return outcome


def _outcome_of(result: RunResult, anomaly: str) -> _TrialOutcome:
    if result.incomplete is not None:
        return _TrialOutcome(error=f"the run is incomplete: {result.incomplete.reason}")
    if result.exit_code is ExitCode.ENVIRONMENT:
        return _TrialOutcome(error=result.message)
    if (timing := violation_timing(anomaly, result.verdicts, result.events)) is None:
        return _TrialOutcome()  # It has passed.
    assert result.directory is not None
    if not result.options.inspector:
        # A database may write hundreds of megabytes in each trial.
        result.directory.delete_node_data()
    return _TrialOutcome(timing=timing, run=result.directory)


def _on_worker_lost(trial: LiveTrial, ended: WorkerDied) -> _TrialOutcome:
    return _TrialOutcome(error=f"trial {trial.number}: {ended.reason}")


def _is_supported(plan: LivePlan, original: Candidate, candidate: Candidate) -> bool:
    """Return whether the system supports what is new in ``candidate``: its size and faults.

    Beyond its guarantee a system may show the same symptom, but for another reason.
    """
    system = plan.system
    sizes = (system.defaults.nodes or OPTIONS["nodes"].default, *system.campaign.nodes)
    may_have_size = not has_fixed_size(system) and candidate.node_count in sizes
    if candidate.node_count != original.node_count and not may_have_size:
        return False

    new_kinds = _fault_names(candidate) - _fault_names(original)
    if not all(map(system.campaign.allows, new_kinds)):
        return False

    try:
        check_against_cluster(candidate.schedule, node_names(options_of(plan.options, candidate)))
        plan.catalogue.check(candidate.schedule)
    except MalformedSchedule, EnvironmentFailure:
        return False
    return True


def _fault_names(candidate: Candidate) -> set[str]:
    return set(names_in(step.fault for step in candidate.steps))


@contextmanager
def scratch_dir(store: RunStore) -> Iterator[Path]:
    """Lend a hidden folder for trials, and remove those that a killed command has left.

    It lies in the store, since the speed of the disk may decide whether a run fails.
    """
    # A folder is locked before anything is put into it.
    for leftover in {path.parent for path in store.root.glob(f"{_SCRATCH_PREFIX}*/*")}:
        with suppress(OSError), lock_folder(leftover):
            mounts.remove_tree(leftover)
    with wrap_os_errors(store.root):
        store.make_folder(store.root)
        scratch = Path(tempfile.mkdtemp(prefix=_SCRATCH_PREFIX, dir=store.root)).resolve()
        shutil.copymode(store.root, scratch)  # Some databases run as another user.
    try:
        with lock_folder(scratch):
            yield scratch
    finally:
        mounts.remove_tree(scratch)
