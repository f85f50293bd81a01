"""Execute a campaign's jobs, such as runs, in processes on this machine."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from hearsay.campaign.jobs import Item, WorkerSettings
from hearsay.campaign.records import Record
from hearsay.campaign.work import failure_record, perform
from hearsay.workers import Pool


class LocalWorkers(Pool[Item, Record]):
    """A pool of ``jobs`` worker processes.

    A worker that dies or takes too long is replaced, and its item fails.

    Leaving the context ends the workers and whatever they started.
    """

    def __init__(self, place: WorkerSettings, jobs: int, meanwhile: Callable[[], None]) -> None:
        self.count = jobs
        super().__init__(
            partial(perform, place),
            jobs,
            lost=lambda item, why: failure_record(item, why, 0.0),
            seconds_max=place.budget.task_seconds,
            meanwhile=meanwhile,
        )
