"""Coordinate a campaign: hand out the remaining work, and record the results.

A campaign consists of independent work items: making a run, repeating or shrinking a failed run, or
running the canary.  Each finished item yields a record; if an item is performed twice, the first
record counts.  When a campaign is resumed, the items without a record are performed.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from operator import attrgetter
from pathlib import Path
from typing import Final, Protocol, Self

import msgspec

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.wall_clock import RunClock, fresh_seed, utc_now
from hearsay.campaign.code_changes.changed_lines import ChangedLines
from hearsay.campaign.code_changes.code_under_test import code_under_test
from hearsay.campaign.code_changes.line_tracker import LineTracker
from hearsay.campaign.estimates import Estimates
from hearsay.campaign.failures.earlier_failures import EarlierFailure, with_retries
from hearsay.campaign.failures.groups import Group, group_findings
from hearsay.campaign.records import (
    KNOWN,
    CampaignDirectory,
    CampaignLocked,
    CampaignRecord,
    CampaignResults,
    EndReason,
    Record,
    ShrinkJobResult,
    TaskResult,
    pending_tasks,
    read_campaign,
)
from hearsay.campaign.sampling.applicability import adapted, has_sampled_faults
from hearsay.campaign.sampling.startup import StartupTracker
from hearsay.campaign.sampling.time_shares import TimeShares
from hearsay.campaign.spec import (
    NO_CANARY,
    Spec,
    choices_of,
    known_failures_of,
    raw_run_options,
    tasks_of,
)
from hearsay.campaign.summary.summary import is_finished, planned_tasks, unfinished_tasks
from hearsay.campaign.task import Task, required_tasks
from hearsay.campaign.triage import SHRINK_MARGIN_S, Triage
from hearsay.campaign.workers.jobs import CanaryJob, Job, RerunJob, RunJob, ShrinkJob
from hearsay.store.index import RunFilter, RunIndex
from hearsay.store.provenance import git_commit
from hearsay.store.store import CAMPAIGNS, RunDirectory, RunStore, make_unique_dir

# These numbers are guesses.
OVERRUN_FACTOR: Final = 1.05
"""At this multiple of the time limit, shrinking and repeating failed runs is given up."""
KNOWN_RUNS_KEPT_MAX: Final = 3
"""Only this many runs with the same known failures stay in the store; there may be hundreds."""


class _OutOfTime(Exception):
    """The campaign has overrun its time limit while it shrank or repeated failed runs."""


class _FailedFast(Exception):
    """A campaign with ``fail_fast`` has found a violation, and is done with shrinking it."""


class CannotRun(Exception):
    """The system does not run at all, perhaps because its server is not installed."""

    def __init__(self, result: TaskResult) -> None:
        kind = BadInput if result.is_bad_input else EnvironmentFailure
        self.error: Final = kind(result.cause)
        """What a single run would have raised."""


class Workers(Protocol):
    """A pool of processes that perform work items, on this machine or on many."""

    @property
    def count(self) -> int:
        """Return the number of jobs (such as runs or shrinks) that can be executed in parallel."""

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        """Run the work items on the workers, and yield (item, result) as each one finishes.

        ``items`` is consumed lazily, because earlier results may change which items remain.
        """


class CampaignWatcher(Protocol):
    """A listener that is notified of the progress of a campaign."""

    def on_phase(self, phase: str, total: int) -> None: ...

    def on_record(self, record: Record) -> None: ...


def open_campaign(
    store: Path,
    file: Path | None,
    spec: Spec,
    text: str,
    *,
    resume: bool = False,
    seed: int | None = None,
    changes: ChangedLines | None = None,
    earlier: tuple[EarlierFailure, ...] = (),
) -> tuple[CampaignDirectory, CampaignRecord]:
    """Create a campaign; or, if ``resume``, open an unfinished one with the same files and commit.

    Only the user knows whether the system is unchanged: git does not see a server that was rebuilt.
    Fresh seeds count up from ``seed``, if it is given.

    Raises:
        BadInput: The file of known failures, or an option of random runs, is wrong.
        EnvironmentFailure: The store cannot be written.
    """
    folder = store / CAMPAIGNS / spec.name
    now = utc_now()
    record = CampaignRecord(
        file=str(file or ""),
        text=text,
        spec=spec,
        first_fresh=fresh_seed() if seed is None else seed,
        started=now.strftime("%Y-%m-%dT%H:%M:%SZ"),
        commit=git_commit(),
        choices=choices_of(spec),
        known=known_failures_of(spec),
        subject=code_under_test(file, raw_run_options(spec)),
        changes=changes,
        earlier=earlier,
    )
    try:
        RunStore(store).make_folder(folder)
        if resume and (found := _find_resumable(folder, record)) is not None:
            return found
        directory = CampaignDirectory(make_unique_dir(folder, now.strftime("%Y%m%dT%H%M%SZ")))
    except OSError as error:
        raise EnvironmentFailure(f"cannot write {folder}: {error.strerror}") from error
    directory.write(directory.record, msgspec.json.format(msgspec.json.encode(record)) + b"\n")
    return directory, record


class Coordinator:
    """Runs or resumes one campaign, until all its items are done or its time is up.

    The *search* makes new runs, and *triage* shrinks and repeats the failed ones.  With a budget of
    600 s, for example, runs begin for as long as they fit.  Once one is invalid, up to 120 s are
    kept free for triage, and what that leaves goes to more runs.
    """

    def __init__(
        self,
        directory: CampaignDirectory,
        record: CampaignRecord,
        workers: Workers,
        watcher: CampaignWatcher,
    ) -> None:
        """Read the campaign's results so far; raise ``BadInput`` if they are malformed."""
        self.spec = record.spec
        planned = tasks_of(record.spec, record.first_fresh, record.choices)
        self.tasks = with_retries(planned, record.earlier, record.choices)
        """The planned runs; those that have begun have the sizes that they got."""
        self.results = directory.read_findings()
        self._directory = directory
        self._workers = workers
        self._watcher = watcher
        self._earlier = record.earlier
        self._choices = record.choices

        self._clock = RunClock()
        # Estimate the time that was used before the campaign was resumed. Only the records of runs
        # say when they came, so the work of all jobs, shared among the workers, is a second bound.
        last_s = max((result.at for result in self.results.by_task.values()), default=0.0)
        self._prior_elapsed_s = max(last_s, self.results.seconds / workers.count)

        self._end_reason = EndReason.COMPLETE
        self._failure_count = sum(result.has_failed for result in self.results.by_task.values())
        self._is_search_over = False
        """True once a campaign that fails fast has found a violation."""
        self._early_shrinks: set[str] = set()
        """The signatures of the failures whose shrinking began before all runs had ended."""

        self._required = required_tasks(self.tasks)
        self._interrupted = unfinished_tasks(directory.path)
        self._started = set(self.results.by_task)
        self._under_way: list[Job] = []
        self._startup = StartupTracker(self.tasks, self.results)
        self._shares = TimeShares(record.spec.matrix)
        self._lines = LineTracker(record.changes)
        self._admitted = self._admit_tasks()
        self._estimates = Estimates(record.spec)
        self._sizes: dict[int, dict[str, float]] = {}
        """The *sizes* (rate, length and failover time) of the runs that are under way."""

        for result in self.results.by_task.values():
            self._resume_from(result)

    def _resume_from(self, result: TaskResult) -> None:
        """Learn from a run that was made before the campaign was resumed."""
        task = self.tasks[result.task].with_options(result.sizes)
        if result.requested_faults and has_sampled_faults(task, self._choices):
            task = task.with_faults(result.requested_faults)
        self.tasks[result.task] = task
        self._learn_from(result)

    @property
    def elapsed_s(self) -> float:
        """Return how long the campaign has taken, including the time before it was resumed."""
        return self._prior_elapsed_s + self._clock.now() / 1e9

    @property
    def _limit_s(self) -> float:
        return self.spec.budget.seconds or math.inf

    @property
    def _seconds_left(self) -> float:
        return self._limit_s - self.elapsed_s

    @property
    def unfinished(self) -> set[int]:
        """Return the numbers of the runs that began, now or before, but have not ended."""
        return (self._interrupted | self._started) - self.results.by_task.keys()

    @property
    def has_runs_under_way(self) -> bool:
        return any(isinstance(job, RunJob) for job in self._under_way)

    @property
    def is_examining_failure(self) -> bool:
        return any(isinstance(job, ShrinkJob | RerunJob) for job in self._under_way)

    @property
    def is_unable_to_start(self) -> bool:
        """Return whether all results so far are of random runs that could not be made."""
        return all(
            result.verdict == "environment" and self.tasks[result.task].is_random
            for result in self.results.by_task.values()
        )

    def run(self) -> EndReason:
        """Run the canary, make the runs and examine the failures, as far as time allows.

        Raises:
            CannotRun: No random run could be made, not even with the system's defaults.
            EnvironmentFailure: Records cannot be written, or no workers are left.
        """
        try:
            self._run_phase("self-test", self._canary_jobs())
            self._run_tasks()
            while items := self._triage_jobs():
                # Whether a job still fits is checked again when a worker is free for it.
                self._run_phase("shrinking and replaying", self._admit_jobs(items), len(items))
                self._run_tasks()  # Time may be left.
        except KeyboardInterrupt:
            return EndReason.INTERRUPTED
        except _FailedFast:
            return EndReason.ENOUGH_FAILURES
        except _OutOfTime:
            pass

        left_out = pending_tasks(planned_tasks(self.tasks, self.results), self.results)
        if left_out and self._end_reason is EndReason.COMPLETE:
            return EndReason.BUDGET_SPENT
        return self._end_reason

    def check_deadline(self) -> None:
        """End ``run`` if the time is over; call this while it waits.

        A run that has begun is always awaited, because it knows the time limit itself. So is the
        shrinking with which a campaign fails fast, which has a time limit of its own.

        The workers call this from their ``on_tick``, so the error arises within ``run``, which
        catches it.
        """
        has_overrun = self.elapsed_s > OVERRUN_FACTOR * self._limit_s
        if has_overrun and not self.has_runs_under_way and not self._is_search_over:
            raise _OutOfTime

    def _run_tasks(self) -> None:
        self._admitted = self._admit_tasks()
        total = sum(not task.is_startup_check for task in pending_tasks(self.tasks, self.results))
        self._run_phase("running", _PollingIterator(self._next_job), total)

    def _next_job(self) -> Job | None:
        if self._is_search_over:
            return self._fail_fast_shrink()
        task = self._next_startup_check() or next(self._admitted, None)
        if task is None:
            return self._urgent_shrink()

        self._started.add(task.number)
        self._shares.on_start(task)
        limit_s = self.spec.budget.seconds
        return RunJob(
            task=task,
            seconds_left=None if limit_s is None else limit_s - self.elapsed_s,
            lines=self._lines.on_start(task),
        )

    def _next_startup_check(self) -> Task | None:
        for check in self._startup.checks_due():
            if check.number in self._started:
                continue
            # However late it is, the user must learn whether the system starts at all.
            if self.is_unable_to_start or self._has_time_for(check):
                return check
        return None

    def groups(self) -> list[Group]:
        return group_findings(self.results)

    # --- recording results -----------------------------------------------------

    def _run_phase(self, phase: str, items: Iterable[Job], total: int = 1) -> None:
        self._watcher.on_phase(phase, total)
        for job, record in self._workers.imap_unordered(map(self._hand_out, items)):
            self._under_way.remove(job)
            if isinstance(record, TaskResult):
                self._record_run(record)
            else:
                self._record_other_job(record)

    def _hand_out(self, job: Job) -> Job:
        self._under_way.append(job)
        return job

    def _record_run(self, result: TaskResult) -> None:
        sizes = self._sizes.pop(result.task, {})
        result = msgspec.structs.replace(result, at=round(self.elapsed_s, 1), sizes=sizes)
        if self._is_redundant_known(result):
            # Forget the run's path, so that ``delete_orphan_runs`` deletes it.
            result = msgspec.structs.replace(result, run="")
        if not self.results.add(result):
            return  # The job was performed twice, and only its first result counts.

        self._directory.append(result)
        self._learn_from(result)
        if result.has_failed:
            self._failure_count += 1
        if self.spec.fail_fast and result.verdict == "invalid":
            self._is_search_over = True
        self._watcher.on_record(result)
        self._record_startup(result)

    def _record_other_job(self, record: Record) -> None:
        if not self.results.add(record):
            return
        self._directory.append(record)
        self._watcher.on_record(record)
        if self._is_search_over and isinstance(record, ShrinkJobResult):
            raise _FailedFast  # The runs that are under way are not waited for.

    def _record_startup(self, result: TaskResult) -> None:
        task = self.tasks[result.task]
        self._startup.record(task, result)
        # The first check that is due tries the system's defaults. If they fail, no run can start.
        if task.is_startup_check and self.is_unable_to_start:
            raise CannotRun(result)
        if task.is_startup_check:
            self._admitted = self._admit_tasks()  # Those that had to wait for it come first.

    def _is_redundant_known(self, new: TaskResult) -> bool:
        """Return whether ``new`` shows only known failures, of which enough runs are kept."""
        if new.verdict != KNOWN or self.spec.keep == "all":
            return False
        alike = sum(result.known == new.known for result in self.results.by_task.values())
        return alike >= KNOWN_RUNS_KEPT_MAX

    def _learn_from(self, result: TaskResult) -> None:
        task = self.tasks[result.task]
        self._shares.on_end(task, result.seconds)
        self._lines.on_end(task, result)
        self._estimates.record(task, result)

    # --- choosing runs ---------------------------------------------------------

    def _canary_jobs(self) -> list[Job]:
        if self.spec.canary == NO_CANARY or self.results.canary is not None:
            return []
        return [CanaryJob(bug=self.spec.canary)]

    def _admit_tasks(self) -> Iterator[Task]:
        """Yield each waiting run that is required or still fits into the time.

        Time is reserved for shrinking and repeating failures, and that reserve grows as failures
        are found. So this is lazy: whether a run fits is decided only when a worker is free.
        """
        for task in filter(self._startup.allows, self._unstarted_tasks()):
            if self._failure_count >= (self.spec.budget.failures or math.inf):
                self._end_reason = EndReason.ENOUGH_FAILURES
                return

            sizes = self._sizes_for(task)
            sized = task.with_options(sizes)
            if self._has_time_for(sized):
                self.tasks[task.number] = sized
                self._sizes[task.number] = sizes
                yield sized

    def _unstarted_tasks(self) -> Iterator[Task]:
        """Yield the runs that have not begun: retries of earlier failures, and then the others."""
        runs = (task for task in self.tasks if not task.is_startup_check)
        waiting = [task for task in runs if task.number not in self._started]
        yield from filter(self._is_retry_due, waiting)

        for task in self._shares.in_turn(task for task in waiting if task.earlier_failure is None):
            if not task.is_random:
                yield task
            elif useful := adapted(task, self._choices, self._estimates.impact_for(task)):
                yield useful

    def _is_retry_due(self, task: Task) -> bool:
        """Return whether ``task`` repeats an earlier campaign's failure, and is still of use.

        A *retry* repeats a failure of an earlier campaign, whereas a *rerun* repeats one of this
        campaign.  Further retries are made only until the failure has come back, and within their
        share of the budget.
        """
        if task.earlier_failure is None:
            return False
        if not task.is_extra:  # The campaign has planned this very run anyway.
            return True
        if task.number in self._required:
            return True
        if self.results.has_come_back(
            self._earlier[task.earlier_failure].signature, task, self.tasks
        ):
            return False

        started = (self.tasks[number] for number in self._started)
        retries = [task, *(other for other in started if other.earlier_failure is not None)]
        allowed_s = (self.spec.budget.reserve_s or math.inf) * self._workers.count
        return sum(map(self._actual_or_expected_s, retries)) <= allowed_s

    def _actual_or_expected_s(self, task: Task) -> float:
        result = self.results.by_task.get(task.number)
        return task.expected_seconds if result is None else result.seconds

    def _has_time_for(self, task: Task) -> bool:
        # A failing run lasts longest, so an interruption most likely hits that one.  Its time was
        # granted before, and the campaign must not pass without it.
        if task.number in self._interrupted:
            return True
        if task.number in self._required and not self._has_begun_run_in(task.mode):
            return True
        expected_s = self._estimates.expected_s(RunJob(task=task))
        return self._fits(expected_s + self._triage().reserved_s())

    def _has_begun_run_in(self, mode: str) -> bool:
        return any(self.tasks[number].mode == mode for number in self._started)

    def _sizes_for(self, task: Task) -> dict[str, float]:
        # Sizing only lengthens a run, and takes too long for thousands that will not fit.
        if not task.live or not self._has_time_for(task):
            return {}
        return self._estimates.sizes_for(task, self._seconds_left)

    # --- shrinking and repeating failed runs -----------------------------------

    def _triage(self) -> Triage:
        return Triage(
            budget=self.spec.budget,
            tasks=self.tasks,
            results=self.results,
            worker_count=self._workers.count,
            seconds_left=self._seconds_left,
        )

    def _fail_fast_shrink(self) -> Job | None:
        """Return the one shrinking that follows the end of the search, unless it has begun."""
        if self._early_shrinks:
            return None
        job = self._triage().first_shrink()
        if job is None:
            raise _FailedFast
        self._early_shrinks.add(job.signature)
        return job

    def _urgent_shrink(self) -> Job | None:
        """Return a shrinking that cannot wait for the last runs.

        Shrinking usually waits until all runs have ended.  But if a slow run is still going when
        only the reserve is left, an idle worker begins at once.
        """
        has_more_than_reserve = self._fits(self._triage().reserved_s())
        if has_more_than_reserve:
            return None
        for job in self._triage_jobs():
            if isinstance(job, ShrinkJob) and job.signature not in self._early_shrinks:
                self._early_shrinks.add(job.signature)
                return job
        return None

    def _triage_jobs(self) -> list[Job]:
        return list(self._admit_jobs(self._triage().jobs()))

    def _admit_jobs(self, items: Iterable[Job]) -> Iterator[Job]:
        """Yield items lazily, skipping those that no longer fit; that makes it ``BUDGET_SPENT``."""
        limit_s = self.spec.budget.seconds
        for job in items:
            if not self._fits(self._estimates.expected_s(job)):
                self._end_reason = EndReason.BUDGET_SPENT
            elif isinstance(job, ShrinkJob) and limit_s is not None:
                yield msgspec.structs.replace(
                    job, seconds_left=limit_s - self.elapsed_s - SHRINK_MARGIN_S
                )
            else:
                yield job

    def _fits(self, seconds: float) -> bool:
        limit_s = self.spec.budget.seconds
        return limit_s is None or self.elapsed_s + seconds <= limit_s


class _PollingIterator:
    """Unlike a generator, this can yield after ``StopIteration``: a result may make jobs due."""

    def __init__(self, poll: Callable[[], Job | None]) -> None:
        self._poll = poll

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Job:
        if (job := self._poll()) is None:
            raise StopIteration
        return job


def delete_orphan_runs(store: Path, campaign: str, results: CampaignResults) -> None:
    """Delete the stored runs of a campaign that ``results`` does not mention.

    These runs were interrupted, are duplicates, or repeat a known failure.  Call this only when no
    worker is running.
    """
    with closing(RunIndex(store)) as index:
        index.refresh()
        found = index.search(RunFilter(campaign=campaign))
    orphans = [run.name for run in found if run.name not in results.run_names]
    for name in orphans:
        RunStore(store).delete(RunDirectory(store / name))


def _find_resumable(
    folder: Path, wanted: CampaignRecord
) -> tuple[CampaignDirectory, CampaignRecord] | None:
    """Find the latest campaign in ``folder`` that can be resumed, or return ``None``.

    It must be unfinished, have the same files and code as ``wanted``, and not be in use by another
    process.
    """
    resume_key = attrgetter("text", "commit", "known", "subject", "changes")
    for path in sorted((path for path in folder.iterdir() if path.is_dir()), reverse=True):
        try:
            record = read_campaign(path)
            if resume_key(record) == resume_key(wanted) and not is_finished(path):
                return CampaignDirectory(path), record
        except BadInput, CampaignLocked:
            continue
    return None
