"""Execute a campaign's jobs, such as runs, in processes on this machine."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from hearsay.base.operating_system import cpu_count, idle_seconds, throttled_seconds
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.campaign.records import (
    Record,
)
from hearsay.campaign.workers.job_runner import failure_record, run_job
from hearsay.campaign.workers.jobs import Job, WorkerSettings
from hearsay.worlds.pool import Pool

# These three numbers are guesses.
_LOAD_WINDOW_S: Final = 3.0
_IDLE_SHARE_MIN: Final = 0.35
"""Another run begins if the cores were idle for this share of the last ``_LOAD_WINDOW_S``."""
_THROTTLED_SHARE_MAX: Final = 0.1
"""Idle cores are of no use if a cgroup's quota ran out in more than this share of that time."""


class LocalWorkers(Pool[Job, Record]):
    """A pool of worker processes.

    A worker that dies or takes too long is replaced, and its job fails.

    Leaving the context ends the workers and whatever they started.
    """

    def __init__(
        self, settings: WorkerSettings, count: int, on_tick: Callable[[], None], *, extra: int = 0
    ) -> None:
        """Start ``count`` workers; ``extra`` of them get a job only while cores are idle."""
        self.count = count
        super().__init__(
            partial(run_job, settings),
            count,
            on_worker_death=lambda job, ended: failure_record(job, str(ended), 0.0),
            timeout_s=settings.budget.timeout_s,
            on_tick=on_tick,
            has_capacity=_LoadLimiter(count - extra).admit_run if extra else lambda _: True,
        )


class _LoadSample(NamedTuple):
    """A moment, and for how long the cores had been idle and throttled by then."""

    time_s: float
    idle_s: float
    throttled_s: float


def _sample_load() -> _LoadSample:
    return _LoadSample(monotonic_seconds(), idle_seconds(), throttled_seconds())


class _LoadLimiter:
    """Lets more live runs begin, one by one, for as long as they leave the cores partly idle."""

    def __init__(self, always_admitted: int) -> None:
        self._always_admitted = always_admitted
        self._last = _sample_load()

    def admit_run(self, busy: int) -> bool:
        """Return whether one more run may begin.  This may also restart the measurement."""
        if busy < self._always_admitted:
            self._last = _sample_load()  # The load must be measured with this run, too.
            return True
        if monotonic_seconds() - self._last.time_s < _LOAD_WINDOW_S:
            return False

        before, now = self._last, _sample_load()
        self._last = now
        elapsed_s = now.time_s - before.time_s
        is_idle = now.idle_s - before.idle_s > _IDLE_SHARE_MIN * elapsed_s * cpu_count()
        is_throttled = now.throttled_s - before.throttled_s > _THROTTLED_SHARE_MAX * elapsed_s
        return is_idle and not is_throttled
