"""Execute a campaign's jobs, such as runs, in processes on this machine."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from hearsay.base.operating_system import cores, idle_seconds
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.campaign.jobs import Item, WorkerSettings
from hearsay.campaign.records import (
    Record,
)
from hearsay.campaign.work import failure_record, perform
from hearsay.runs.workers import Pool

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
