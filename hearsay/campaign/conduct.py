"""Conduct a campaign: hand out the remaining work, and record the results.

A campaign consists of independent work items: making a run, repeating or shrinking a failed run, or
running the canary.  Each finished item yields a record; if an item is performed twice, the first
record counts.  When a campaign is resumed, the items without a record are performed.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from itertools import chain
from operator import attrgetter
from pathlib import Path
from statistics import median_high
from typing import Final, Protocol, Self

import msgspec

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.wall_clock import RunClock, fresh_seed, utc_now
from hearsay.campaign.code_under_test import subject_of
from hearsay.campaign.groups import Group, group_findings, to_run_again, to_shrink
from hearsay.campaign.jobs import Item, Run, RunAgain, Shrink, Watch
from hearsay.campaign.records import (
    KNOWN,
    CampaignDirectory,
    CampaignRecord,
    Findings,
    InUse,
    Ran,
    Record,
    read_campaign,
    undone,
)
from hearsay.campaign.sampling import TIME
from hearsay.campaign.simulator import has_simulator
from hearsay.campaign.sizing import sizes_for
from hearsay.campaign.spec import NO_CANARY, Spec, choices_of, known_of, tasks_of, typed_runs
from hearsay.campaign.starts import Starts
from hearsay.campaign.summary import Ending, is_finished, planned
from hearsay.campaign.task import Task, required_of
from hearsay.checker.failover import FailoverAttempt
from hearsay.library.shrink import default_jobs
from hearsay.runs.index import RunFilter, RunIndex
from hearsay.runs.provenance import commit
from hearsay.runs.store import CAMPAIGNS, RunDirectory, RunStore, make_unique

KEPT_BACK: Final = 1 / 3
"""At most this share of a campaign's time is reserved for shrinking and repeating failed runs."""
LIVE_SHRINK_S: Final = 60.0
"""A short campaign reserves more than that share, up to this many seconds, for live trials."""
TRIALS_MIN: Final = 10
"""A live run is shrunk only if there is time for this many trials; else the search goes on."""
OVERRUN: Final = 1.05
"""At this multiple of the time limit, shrinking and repeating failed runs is given up."""
CONCLUDING_S: Final = 2.0
"""Shrinking ends this long before the time limit, since its result must still be stored."""
KNOWN_KEPT: Final = 3
"""Only this many runs with the same known failures stay in the store; there may be hundreds."""


class _OutOfTime(Exception): ...


class CannotRun(Exception):
    """The system does not run at all, perhaps because its server is not installed."""

    def __init__(self, ran: Ran) -> None:
        kind = BadInput if ran.is_bad_input else EnvironmentFailure
        self.error: Final = kind(ran.cause)
        """What a single run would have raised."""


class Workers(Protocol):
    """A pool of processes that perform work items, on this machine or on many."""

    @property
    def count(self) -> int:
        """Return the number of jobs (such as runs or shrinks) that can be executed in parallel."""

    def spread(self, items: Iterable[Item]) -> Iterator[tuple[Item, Record]]:
        """Run the work items on the workers, and yield (item, result) as each one finishes.

        ``items`` is consumed lazily, because earlier results may change which items remain.
        """


class CampaignWatcher(Protocol):
    """A listener that is told about the progress of a campaign."""

    def began(self, doing: str, total: int) -> None: ...

    def saw(self, record: Record) -> None: ...


def open_campaign(
    store: Path,
    file: Path | None,
    spec: Spec,
    text: str,
    *,
    resume: bool = False,
    seed: int | None = None,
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
        commit=commit(),
        choices=choices_of(spec),
        known=known_of(spec),
        subject=subject_of(file, typed_runs(spec)),
    )
    try:
        RunStore(store).make_folder(folder)
        if resume and (found := _unfinished(folder, record)) is not None:
            return found
        directory = CampaignDirectory(make_unique(folder, now.strftime("%Y%m%dT%H%M%SZ")))
    except OSError as error:
        raise EnvironmentFailure(f"cannot write {folder}: {error.strerror}") from error
    directory.write(directory.record, msgspec.json.format(msgspec.json.encode(record)) + b"\n")
    return directory, record


class Conductor:
    """Runs or resumes one campaign, until all its items are done or its time is up."""

    def __init__(
        self,
        directory: CampaignDirectory,
        record: CampaignRecord,
        workers: Workers,
        watcher: CampaignWatcher,
    ) -> None:
        """Read the campaign's results so far; raise ``BadInput`` if they are malformed."""
        self.spec = record.spec
        self.tasks = list(tasks_of(record.spec, record.first_fresh, record.choices))
        """The planned runs; those that have begun have the sizes that they got."""
        self.findings = directory.read_findings()
        self._directory = directory
        self._workers = workers
        self._watcher = watcher
        self._clock = RunClock()
        last = max((ran.at for ran in self.findings.ran.values()), default=0.0)
        self._before = max(last, self.findings.seconds / workers.count)
        self._overheads: list[float] = []
        """The seconds that each random run took beyond what was expected."""
        self._ending = Ending.COMPLETE
        self._failed = sum(ran.has_failed for ran in self.findings.ran.values())
        self._urgent_signatures: set[str] = set()
        self._required = required_of(self.tasks)
        self._starts = Starts(self.tasks, self.findings)
        self._begun = set(self.findings.ran)
        self._waiting = self._runs()
        self._slowest = {True: 0.0, False: 0.0}
        """The duration in seconds of the slowest live (True) and simulated (False) run so far."""
        self._choices = record.choices
        self._sizes: dict[int, dict[str, float]] = {}
        self._attempts: dict[str, list[FailoverAttempt]] = defaultdict(list)
        """The faults on a leader so far, by ``Task.configuration``."""
        for ran in self.findings.ran.values():
            self.tasks[ran.task] = _with_sizes(self.tasks[ran.task], ran.sizes)
            self._time(ran)

    @property
    def seconds(self) -> float:
        """Return how long the campaign has taken, including the time before it was resumed."""
        return self._before + self._clock.now() / 1e9

    @property
    def is_stuck(self) -> bool:
        """Return whether all results so far are of random runs that could not be made."""
        return all(
            ran.verdict == "environment" and self.tasks[ran.task].is_random
            for ran in self.findings.ran.values()
        )

    def conduct(self) -> Ending:
        """Run the canary, make the runs and examine the failures, as far as time allows.

        Raises:
            CannotRun: No random run could be made, not even with the system's defaults.
            EnvironmentFailure: Records cannot be written, or no workers are left.
        """
        try:
            self._do("self-test", self._canary())
            self._search()
            while items := self._to_look_into(self.groups()):
                self._do("examining failures", self._in_time(items), len(items))
                self._search()  # Time may be left.
        except KeyboardInterrupt:
            return Ending.INTERRUPTED
        except _OutOfTime:
            owed = undone(planned(self.tasks, self.findings), self.findings)
            return Ending.BUDGET_SPENT if owed else self._ending
        return self._ending

    def check_time(self) -> None:
        """End ``conduct`` if the time is over; call this while it waits.

        A run that has begun is always awaited: its worker interrupts it if it takes too long.
        """
        limit = self.spec.budget.seconds or math.inf
        if self.seconds > OVERRUN * limit and self._begun <= self.findings.ran.keys():
            raise _OutOfTime

    def _search(self) -> None:
        self._waiting = self._runs()
        total = sum(not task.is_probe for task in undone(self.tasks, self.findings))
        self._do("running", _Asking(self._next), total)

    def _next(self) -> Item | None:
        due = (task for task in self._starts.probes_due() if task.number not in self._begun)
        # However late it is, the user must learn whether the system starts at all.
        probes = (task for task in due if self.is_stuck or self._has_room(task))
        if (task := next(chain(probes, self._waiting), None)) is None:
            return self._urgent()
        self._begun.add(task.number)
        limit = self.spec.budget.seconds
        return Run(task=task, seconds=None if limit is None else limit - self.seconds)

    def groups(self) -> list[Group]:
        return group_findings(self.findings)

    def _do(self, doing: str, items: Iterable[Item], total: int = 1) -> None:
        self._watcher.began(doing, total)
        for _, result in self._workers.spread(items):
            record = result
            if isinstance(record, Ran):
                sizes = self._sizes.pop(record.task, {})
                record = msgspec.structs.replace(record, at=round(self.seconds, 1), sizes=sizes)
                if self._is_repetition(record):  # ``sweep`` deletes it.
                    record = msgspec.structs.replace(record, run="")
            if self.findings.add(record):
                self._directory.append(record)
                self._time(record)
                self._failed += isinstance(record, Ran) and record.has_failed
                self._watcher.saw(record)
                if isinstance(record, Ran):
                    self._learn(record)

    def _learn(self, ran: Ran) -> None:
        self._starts.note(task := self.tasks[ran.task], ran)
        if task.is_probe and self.is_stuck:
            raise CannotRun(ran)
        if task.is_probe:
            self._waiting = self._runs()  # Those that had to wait for it come first.

    def _is_repetition(self, new: Ran) -> bool:
        """Return whether ``new`` shows only known failures, of which enough runs are kept."""
        if new.verdict != KNOWN or self.spec.keep == "all":
            return False
        return sum(ran.known == new.known for ran in self.findings.ran.values()) >= KNOWN_KEPT

    def _time(self, record: Record) -> None:
        """Update the estimates of how long the next run, and the next failover, will take."""
        if isinstance(record, Ran) and record.impact is not None:
            self._attempts[self.tasks[record.task].configuration] += record.impact.attempts
        if isinstance(record, Ran) and self.tasks[record.task].is_random:
            self._overheads.append(record.seconds - self.tasks[record.task].expected_seconds)
        elif isinstance(record, Ran):
            is_live = self.tasks[record.task].live
            self._slowest[is_live] = max(self._slowest[is_live], record.seconds)

    def _canary(self) -> list[Item]:
        if self.spec.canary == NO_CANARY or self.findings.canary is not None:
            return []
        return [Watch(bug=self.spec.canary)]

    def _runs(self) -> Iterator[Task]:
        """Yield each waiting run that is required or still fits into the time.

        Time is reserved for shrinking and repeating failures, and that reserve grows as failures
        are found. So this is lazy: whether a run fits is decided only when a worker is free.
        """
        waiting = (task for task in self.tasks if task.number not in self._begun)
        for task in filter(self._starts.allows, waiting):
            if self._failed >= (self.spec.budget.failures or math.inf):
                self._ending = Ending.ENOUGH_FAILURES
                return
            # Sizing only lengthens a run, and takes too long for thousands that will not fit.
            sizes = self._sizes_for(task) if task.live and self._has_room(task) else {}
            if self._has_room(sized := _with_sizes(task, sizes)):
                self.tasks[task.number], self._sizes[task.number] = sized, sizes
                yield sized
            elif not task.is_extra:
                self._ending = Ending.BUDGET_SPENT

    def _has_room(self, task: Task) -> bool:
        is_required = task.number in self._required
        return is_required or self._fits(self._expected(Run(task=task)) + self._kept_back())

    def _sizes_for(self, task: Task) -> dict[str, float]:
        budget = self.spec.budget
        fixed = None if task.choices is None else self._choices[task.choices].fixed
        return sizes_for(
            task,
            self._attempts[task.configuration],
            seconds_left=min((budget.seconds or math.inf) - self.seconds, budget.task_seconds / 2),
            may_lengthen="time_s" not in task.given if fixed is None else TIME not in fixed,
        )

    def _urgent(self) -> Item | None:
        """Return a shrinking that cannot wait for the last runs, since its time has begun."""
        if self._fits(self._kept_back()):
            return None
        for item in self._to_look_into(self.groups()):
            if isinstance(item, Shrink) and item.signature not in self._urgent_signatures:
                self._urgent_signatures.add(item.signature)
                return item
        return None

    def _to_look_into(self, groups: list[Group]) -> list[Item]:
        tasks = {task.number: task for task in self.tasks}
        chosen = self._shrinkable(groups)
        jobs = max(1, min(self._workers.count, default_jobs()) // max(1, len(chosen)))
        items: list[Item] = [
            Shrink(task=tasks[ran.task], signature=ran.found[0], run=ran.run, jobs=jobs)
            for ran in chosen
        ]
        items += [
            RunAgain(task=tasks[ran.task], attempt=attempt)
            for ran, attempt in to_run_again(groups, tasks, self.spec.budget.reruns)
        ]
        return list(self._in_time(items))

    def _in_time(self, items: Iterable[Item]) -> Iterator[Item]:
        """Yield items lazily, skipping those that no longer fit in the campaign's time limit."""
        limit = self.spec.budget.seconds
        for item in items:
            if not self._fits(self._expected(item)):
                self._ending = Ending.BUDGET_SPENT
            elif isinstance(item, Shrink) and limit is not None:
                yield msgspec.structs.replace(item, seconds=limit - self.seconds - CONCLUDING_S)
            else:
                yield item

    def _fits(self, seconds: float) -> bool:
        limit = self.spec.budget.seconds
        return limit is None or self.seconds + seconds <= limit

    def _kept_back(self) -> float:
        """Return the seconds to reserve for shrinking and repeating the failures found so far."""
        if (limit := self.spec.budget.seconds) is None:
            return 0.0
        share = max(limit * KEPT_BACK, LIVE_SHRINK_S)
        chosen = self._shrinkable(group_findings(self._failures()), share)
        tasks = [self.tasks[ran.task] for ran in chosen]
        needed = sum(
            # Live trials keep all workers busy.
            self.spec.budget.shrink_seconds * (1 if has_simulator(task) else self._workers.count)
            + self.spec.budget.reruns * task.expected_seconds
            for task in tasks
        )
        share = limit * KEPT_BACK if all(map(has_simulator, tasks)) else share
        return min(share, needed / self._workers.count)

    def _shrinkable(self, groups: list[Group], seconds: float = math.inf) -> list[Ran]:
        """Return the failed runs to shrink, as far as their live trials fit into ``seconds``."""
        chosen = []
        budget = self.spec.budget
        seconds = min(seconds, (budget.seconds or math.inf) - self.seconds)
        for ran in to_shrink(groups, budget.groups):
            trials_s = TRIALS_MIN * ran.seconds / min(self._workers.count, default_jobs())
            needed = (
                0 if has_simulator(self.tasks[ran.task]) else min(trials_s, budget.shrink_seconds)
            )
            if needed <= seconds:
                chosen.append(ran)
                seconds -= needed
        return chosen

    def _failures(self) -> Findings:
        """Return the first hundred invalid runs: enough to estimate the number of causes."""
        failing = {n: ran for n, ran in self.findings.ran.items() if ran.verdict == "invalid"}
        return Findings(ran=dict(list(failing.items())[:100]), shrunk=self.findings.shrunk)

    def _expected(self, item: Item) -> float:
        match item:
            case Shrink():
                return min(self.spec.budget.shrink_seconds, 5.0)
            case Run(task=task) | RunAgain(task=task) if task.is_random:
                return task.expected_seconds + median_high(self._overheads or [0.0])
            case Run(task=task) | RunAgain(task=task):
                return max(task.expected_seconds, self._slowest[task.live])
            case Watch():
                return 0.0


def _with_sizes(task: Task, sizes: dict[str, float]) -> Task:
    return msgspec.structs.replace(task, given=task.given | sizes)


class _Asking:
    """An iterator that asks for each item, and so may have more after it has run dry."""

    def __init__(self, ask: Callable[[], Item | None]) -> None:
        self._ask = ask

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Item:
        if (item := self._ask()) is None:
            raise StopIteration
        return item


def sweep(store: Path, campaign: str, findings: Findings) -> int:
    """Delete the stored runs of a campaign that ``findings`` does not mention; return how many.

    These runs were interrupted, are duplicates, or repeat a known failure.  Call this only when no
    worker is running.
    """
    with closing(RunIndex(store)) as index:
        index.refresh()
        found = index.search(RunFilter(campaign=campaign))
    orphans = [run.name for run in found if run.name not in findings.runs]
    for name in orphans:
        RunStore(store).forget(RunDirectory(store / name))
    return len(orphans)


def _unfinished(
    folder: Path, wanted: CampaignRecord
) -> tuple[CampaignDirectory, CampaignRecord] | None:
    """Find the latest campaign in ``folder`` that can be resumed, or return ``None``.

    It must be unfinished, have the same files and code as ``wanted``, and not be in use by another
    process.
    """
    basis = attrgetter("text", "commit", "known", "subject")
    for path in sorted((path for path in folder.iterdir() if path.is_dir()), reverse=True):
        try:
            record = read_campaign(path)
            if basis(record) == basis(wanted) and not is_finished(path):
                return CampaignDirectory(path), record
        except (BadInput, InUse):
            continue
    return None
