"""Coordinate a campaign: hand out the remaining work, and record the results.

A campaign consists of independent work items: making a run, repeating or shrinking a failed run, or
running the canary.  Each finished item yields a record.  When a campaign is resumed, the items
without a record are performed.

However ``Coordinator.run`` ends, ``Coordinator.wind_down`` follows.  It stops the runs that are
under way, and checks them.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final, Protocol, Self

import msgspec

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.wall_clock import RunClock, monotonic_seconds
from hearsay.campaign import kept_runs
from hearsay.campaign.code_changes.line_tracker import LineTracker
from hearsay.campaign.ending.deadline import EndDeadline
from hearsay.campaign.ending.reserve import full_disk_error
from hearsay.campaign.ending.stopped_runs import StoppedRuns
from hearsay.campaign.estimates import Estimates
from hearsay.campaign.failures.groups import Group, group_findings
from hearsay.campaign.planner import Planner
from hearsay.campaign.records import (
    CampaignDirectory,
    CampaignRecord,
    CanaryResult,
    EndReason,
    Record,
    RerunResult,
    ShrinkJobResult,
    TaskResult,
    pending_tasks,
)
from hearsay.campaign.sampling.applicability import adapted, has_sampled_faults
from hearsay.campaign.sampling.startup import StartupTracker
from hearsay.campaign.sampling.time_shares import TimeShares
from hearsay.campaign.spec import NO_CANARY
from hearsay.campaign.summary.summary import planned_tasks, unfinished_tasks
from hearsay.campaign.task import Task, required_tasks
from hearsay.campaign.triage import SHRINK_MARGIN_S, Triage
from hearsay.campaign.workers.jobs import CanaryJob, CheckJob, Job, RerunJob, RunJob, ShrinkJob
from hearsay.campaign.workers.run_notes import RunNotes
from hearsay.store.store import RunDirectory, RunStore

CHECKING_PHASE: Final = "checking the runs that were under way"

OVERRUN_FACTOR: Final = 1.05
"""At this multiple of the time limit, shrinking and repeating failed runs is given up; a guess."""


class _OutOfTime(Exception):
    """The campaign has overrun its time limit while it shrank or repeated failed runs."""


class _Interrupted(Exception):
    """A signal has asked the campaign to end."""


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

    def imap_unordered(self, items: Iterable[Job], /) -> Iterator[tuple[Job, Record]]:
        """Run the work items on the workers, and yield (item, result) as each one finishes.

        ``items`` is consumed lazily, because earlier results may change which items remain.  If the
        iterator is abandoned, the next call also yields the items that are still under way.
        """


class CampaignWatcher(Protocol):
    """A listener that is notified of the progress of a campaign."""

    def on_phase(self, phase: str, total: int) -> None: ...

    def on_record(self, record: Record) -> None: ...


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
        deadline: EndDeadline | None = None,
    ) -> None:
        """Read the campaign's results so far; raise ``BadInput`` if they are malformed."""
        self.spec = record.spec
        self.planner: Final = Planner(record)
        self.tasks = self.planner.tasks
        """The runs that are planned so far; those that have begun have the sizes that they got."""
        self.results = directory.read_findings()
        self._directory = directory
        self._workers = workers
        self._watcher = watcher
        self._earlier = record.earlier
        self._choices = record.choices
        self._has_known_failures = bool(record.known)
        self._store = RunStore(directory.store)

        self.deadline: Final = deadline or EndDeadline(monotonic_seconds)
        self.notes: Final = RunNotes(directory.path)
        self.stopped: Final = StoppedRuns(directory.store, directory.name, self.notes, self.tasks)
        self.is_winding_down = False
        self._trouble: EnvironmentFailure | None = None
        """A full disk, or another reason why results cannot be stored."""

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
        self._interrupted |= {note.task for note in self.stopped.unchecked()}
        self._started = set(self.results.by_task)
        for number in self._started | self._interrupted:
            self.planner.plan_beyond(number)
        self.under_way: list[tuple[Job, float]] = []
        """The jobs that workers have, each with the ``elapsed_s`` at which it began."""
        self._startup = StartupTracker(self.tasks, self.results)
        self._shares = TimeShares(record.spec.matrix)
        self._lines = LineTracker(record.changes)
        self._admitted = self._admit_tasks()
        self._estimates = Estimates(record.spec)
        self._sizes: dict[int, dict[str, float]] = {}
        """The *sizes* (rate, length and failover time) of the runs that are about to begin."""

        for result in self.results.by_task.values():
            self._adopt_options(result)
            self._learn_from(result)

    def _adopt_options(self, result: TaskResult) -> None:
        """Give a task the options that its run had, perhaps before the campaign was resumed."""
        task = self.tasks[result.task].with_options(result.sizes)
        if result.requested_faults and has_sampled_faults(task, self._choices):
            task = task.with_faults(result.requested_faults)
        self.tasks[result.task] = task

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
        return any(isinstance(job, RunJob | CheckJob) for job, _ in self.under_way)

    @property
    def is_examining_failure(self) -> bool:
        return any(isinstance(job, ShrinkJob | RerunJob) for job, _ in self.under_way)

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
            EnvironmentFailure: The disk is full, or no workers are left.
        """
        self.notes.open()
        try:
            if self.stopped.unchecked():
                self._run_phase(CHECKING_PHASE, _PollingIterator(self._next_check))
            self._run_phase("self-test", self._canary_jobs())
            self._run_tasks()
            while items := self._triage_jobs():
                # Whether a job still fits is checked again when a worker is free for it.
                self._run_phase("shrinking and replaying", self._admit_jobs(items), len(items))
                self._run_tasks()  # Time may be left.
        except _Interrupted:
            return EndReason.INTERRUPTED
        except _FailedFast:
            return EndReason.ENOUGH_FAILURES
        except _OutOfTime:
            pass

        left_out = pending_tasks(planned_tasks(self.tasks, self.results), self.results)
        if left_out and self._end_reason is EndReason.COMPLETE:
            return EndReason.BUDGET_SPENT
        return self._end_reason

    def wind_down(self) -> None:
        """Stop the runs that are under way and check them, for as long as ``deadline`` allows."""
        self.is_winding_down = True
        self.deadline.on_search_over()
        self.notes.request_stop()
        if self._busy_tasks() or self.stopped.unchecked():
            with suppress(_OutOfTime):
                self._run_phase(CHECKING_PHASE, _PollingIterator(self._next_check))

    def close(self) -> None:
        """Record the violations that workers have stored, but had no time to report."""
        # Only a check can tell whether a violation is a known one, so these runs stay unchecked.
        if not self._has_known_failures:
            for result in self.stopped.stored_violations():
                self._adopt_options(result)
                self._record_run(result)
        self.notes.close()

    def check_deadline(self) -> None:
        """End ``run`` or ``wind_down`` if its time is over; call this while it waits.

        A run that has begun is always awaited, because it knows the time limit itself. So is the
        shrinking with which a campaign fails fast, which has a time limit of its own.

        The workers call this from their ``on_tick``, so the error arises within that method,
        which catches it.
        """
        if self.is_winding_down:
            # Shrinking is not awaited: the violation is recorded, and the user can go on with it.
            if self.deadline.seconds_left <= 0 or not self._busy_tasks():
                raise _OutOfTime
            return

        self._raise_if_stopped()
        has_overrun = self.elapsed_s > OVERRUN_FACTOR * self._limit_s
        if has_overrun and not self.has_runs_under_way and not self._is_search_over:
            raise _OutOfTime

    def _raise_if_stopped(self) -> None:
        if self.is_winding_down:
            return
        if self._trouble is not None:
            raise self._trouble
        if self.deadline.is_signalled:
            raise _Interrupted

    def _busy_tasks(self) -> set[int]:
        """Return the tasks whose run a worker is making or checking."""
        jobs = (job for job, _ in self.under_way)
        return {job.task.number for job in jobs if isinstance(job, RunJob | CheckJob | RerunJob)}

    def _next_check(self) -> Job | None:
        return self.stopped.next_check(self._busy_tasks())

    def _run_tasks(self) -> None:
        self._admitted = self._admit_tasks()
        total = sum(not task.is_startup_check for task in pending_tasks(self.tasks, self.results))
        total += self.planner.unplanned_count
        self._run_phase("running", _PollingIterator(self._next_job), total)

    def _next_job(self) -> Job | None:
        if self._is_search_over:
            return self._fail_fast_shrink()
        task = self._next_startup_check() or next(self._admitted, None)
        if task is None:
            return self._urgent_shrink()

        self._started.add(task.number)
        if self.planner.plan_beyond(task.number):
            self._admitted = self._admit_tasks()
        self._shares.on_start(task)
        limit_s = self.spec.budget.seconds
        return RunJob(
            task=task,
            seconds_left=None if limit_s is None else limit_s - self.elapsed_s,
            lines=self._lines.on_start(task),
            sizes=self._sizes.pop(task.number, {}),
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
        self._raise_if_stopped()
        self._watcher.on_phase(phase, total)
        for job, record in self._workers.imap_unordered(map(self._hand_out, items)):
            del self.under_way[[other for other, _ in self.under_way].index(job)]
            if isinstance(record, TaskResult):
                assert isinstance(job, RunJob | CheckJob)
                self._on_result(job, msgspec.structs.replace(record, sizes=job.sizes))
            else:
                self._record_other_job(record)
            self._raise_if_stopped()

    def _hand_out(self, job: Job) -> Job:
        self.under_way.append((job, self.elapsed_s))
        return job

    @property
    def _is_stopping(self) -> bool:
        return self.is_winding_down or self.deadline.is_signalled or self._trouble is not None

    def _on_result(self, job: RunJob | CheckJob, result: TaskResult) -> None:
        if result.verdict == "environment":
            self._trouble = self._trouble or full_disk_error(self._store.root)

        # A run that we have stopped, or that the disk had no room for, says nothing about its task
        # unless it has come to a verdict.  If that were recorded, --resume would not make it again.
        is_stopped = isinstance(job, CheckJob) or self._is_stopping
        if is_stopped and result.verdict in ("inconclusive", "environment"):
            if result.run:
                self.stopped.on_checked(result)
            return

        if isinstance(job, CheckJob):
            self._started.add(result.task)
            self._adopt_options(result)
        self._record_run(result)

    def _append(self, record: Record, run: str) -> None:
        """Store a record, and only then remove the note of its ``run``."""
        try:
            self._directory.append(record)
        except EnvironmentFailure as error:
            self._trouble = self._trouble or full_disk_error(self._store.root) or error
        else:
            self.notes.remove(run)

    def _record_run(self, result: TaskResult) -> None:
        run = result.run or result.logs
        is_redundant = self.spec.keep != "all" and kept_runs.is_redundant(
            result, self.results.by_task.values(), self.tasks
        )
        result = msgspec.structs.replace(
            result, at=round(self.elapsed_s, 1), run="" if is_redundant else result.run
        )
        if not self.results.add(result):
            self.notes.remove(run)  # Another run of its task counts.
            return

        self._append(result, run)
        if is_redundant:
            self._store.delete(RunDirectory(self._store.root / run))
        self._learn_from(result)
        if result.has_failed:
            self._failure_count += 1
        if self.spec.fail_fast and result.verdict == "invalid":
            self._is_search_over = True
        self._watcher.on_record(result)
        if not self._is_stopping:
            self._record_startup(result)

    def _record_other_job(self, record: Record) -> None:
        run = record.run if isinstance(record, RerunResult) else ""
        if self._is_stopping and _may_be_cut_off(record):
            self.notes.remove(run)
            return
        if not self.results.add(record):
            return
        self._append(record, run)
        self._watcher.on_record(record)
        if self._is_search_over and isinstance(record, ShrinkJobResult) and not self._is_stopping:
            raise _FailedFast

    def _record_startup(self, result: TaskResult) -> None:
        task = self.tasks[result.task]
        self._startup.record(task, result)
        # The first check that is due tries the system's defaults. If they fail, no run can start.
        if task.is_startup_check and self.is_unable_to_start:
            raise CannotRun(result)
        if task.is_startup_check:
            self._admitted = self._admit_tasks()  # Those that had to wait for it come first.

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


def _may_be_cut_off(record: Record) -> bool:
    """Return whether a job may lack its result only because the campaign is ending."""
    match record:
        case RerunResult():
            return record.verdict in ("inconclusive", "environment")
        case ShrinkJobResult():
            return bool(record.problem)
        case _:
            return isinstance(record, CanaryResult) and not record.runs
