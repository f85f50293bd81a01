"""Read clocks and the system's entropy; no other module of the harness does."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Final

from hearsay.base.units import Nanos

STARTED: Final = datetime.now(UTC)
"""About when this process began to import Hearsay."""


class RunClock:
    """The clock for journal timestamps: monotonic nanoseconds since ``origin_ns``, or now."""

    def __init__(self, origin_ns: int | None = None) -> None:
        self.origin_ns = time.monotonic_ns() if origin_ns is None else origin_ns

    def now(self) -> Nanos:
        return Nanos(time.monotonic_ns() - self.origin_ns)


def monotonic_ns() -> int:
    """Return the time of the monotonic clock that all processes of this machine share."""
    return time.monotonic_ns()


def clock_offset_ns(clock_id: int) -> int:
    """Return how far the kernel's clock ``clock_id`` is ahead of the monotonic one; 0 if none."""
    try:
        # A delay between the two readings makes the difference smaller, so the largest is the best.
        return max(time.clock_gettime_ns(clock_id) - time.monotonic_ns() for _ in range(5))
    except OSError:
        return 0


def utc_now() -> datetime:
    return datetime.now(UTC)


def fresh_seed() -> int:
    """Return a random seed.  It has only 32 bits, so that it is short enough to type again."""
    return int.from_bytes(os.urandom(4), "big")


def monotonic_seconds() -> float:
    return time.monotonic_ns() / 1e9


class _Stopwatch:
    """The monotonic time in nanoseconds, less the time in ``deadlines_suspended``."""

    suspended_ns = 0
    stopped_at_ns: int | None = None
    """The reading at which it stands still; ``None`` while it runs."""

    def now_ns(self) -> int:
        return self.stopped_at_ns or time.monotonic_ns() - self.suspended_ns


_STOPWATCH = _Stopwatch()


def deadline_after(seconds: float) -> Callable[[], bool]:
    """Return a function that tells whether ``seconds`` have passed since this call."""
    end_ns = _STOPWATCH.now_ns() + int(seconds * 1e9)
    return lambda: _STOPWATCH.now_ns() >= end_ns


@contextmanager
def deadlines_suspended() -> Iterator[None]:
    """Keep the time in this context from counting towards any ``deadline_after``.

    Contexts may be nested, but only one thread at a time may be in one.
    """
    outer = _STOPWATCH.stopped_at_ns
    now = _STOPWATCH.now_ns()
    _STOPWATCH.stopped_at_ns = now
    try:
        yield
    finally:
        # Make the stopwatch go on from ``now``. That reading includes the earlier suspensions.
        _STOPWATCH.suspended_ns = time.monotonic_ns() - now
        _STOPWATCH.stopped_at_ns = outer


def cpu_seconds() -> float:
    """Return the processor time that this process has used so far, in seconds."""
    return time.process_time()


def cpu_deadline_after(seconds: float) -> Callable[[], bool]:
    """Return a function that tells whether this process has used ``seconds`` of processor time.

    The count begins with this call.
    """
    end_s = cpu_seconds() + seconds
    return lambda: cpu_seconds() >= end_s


def loop_deadline(seconds: float) -> Callable[[], bool]:
    """Like ``deadline_after``, by the clock of the running event loop; see ``live/run_loop.py``."""
    import asyncio  # noqa: PLC0415  As in ``pause``.

    now = asyncio.get_running_loop().time
    end_s = now() + seconds
    return lambda: now() >= end_s


async def pause(seconds: float) -> None:
    """Sleep for ``seconds`` while other tasks run, for example between two polls."""
    import asyncio  # noqa: PLC0415  It takes long to load, and checking does not need it.

    await asyncio.sleep(seconds)
