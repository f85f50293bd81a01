"""Perform the items of a campaign in processes on this machine."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Self

from hearsay.harness.campaign.records import Record
from hearsay.harness.campaign.work import Item, WorkerSettings, failed, perform
from hearsay.harness.workers import Crew


class LocalWorkers:
    """A pool of ``jobs`` worker processes.

    A worker that dies or takes too long is replaced, and its item fails.

    Leaving the context ends the workers and whatever they started.
    """

    def __init__(self, place: WorkerSettings, jobs: int, meanwhile: Callable[[], None]) -> None:
        self.count = jobs
        self._crew: Crew[Item, Record] = Crew(
            partial(perform, place),
            jobs,
            lost=lambda item, why: failed(item, why, 0.0),
            seconds_max=place.budget.task_seconds,
            meanwhile=meanwhile,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._crew.__exit__()

    def spread(self, items: Iterable[Item]) -> Iterator[tuple[Item, Record]]:
        return self._crew.spread(items)
