"""The clocks of the runtime. No other module of the runtime reads a clock."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Protocol

from hearsay.base.units import Nanos
from hearsay.system_under_test.programs.processes.linux import true_monotonic_ns


def unix_time_s() -> int:
    """Return the Unix time in seconds. It is the incarnation of a node that lost its disk."""
    return int(time.time())


def true_monotonic_now() -> Nanos:
    """Return this machine's monotonic time, unaffected by faults of a node's clock."""
    return Nanos(true_monotonic_ns())


async def sleep_for(duration: Nanos) -> None:
    """Wait for ``duration`` nanoseconds."""
    clock = MonotonicClock()
    expired = asyncio.Event()
    clock.wake_at(Nanos(clock.now() + duration), expired.set)
    try:
        await expired.wait()
    finally:
        clock.cancel()


class TimeSource(Protocol):
    def now(self) -> Nanos: ...


class MachineClock:
    """Reads this machine's monotonic time, without an event loop."""

    def now(self) -> Nanos:
        return true_monotonic_now()


class MonotonicClock:
    """Implements ``ports.Clock`` with the time of the running event loop, real or virtual."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = Nanos(0)
        self._pending: tuple[Nanos, Callable[[], None]] | None = None

    def now(self) -> Nanos:
        return Nanos(round(self._loop.time() * 1e9))

    def wake_at(self, time: Nanos, wake: Callable[[], None]) -> None:
        self._pending = (time, wake)
        # A busy node postpones its wake-up with every message. Setting the timer each time
        # would be slow: it fires early instead, and is then set again.
        if self._timer is None or time < self._timer_at:
            self._set_timer(time)

    def cancel(self) -> None:
        """Cancel the pending ``wake_at``, if any."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _set_timer(self, time: Nanos) -> None:
        self.cancel()
        self._timer_at = time
        # asyncio has float seconds, which are rounded. A microsecond more makes sure that the timer
        # is not early.
        seconds = (time - self.now()) / 1e9 + 1e-6
        self._timer = self._loop.call_later(seconds, self._fire)

    def _fire(self) -> None:
        self._timer = None
        assert self._pending is not None
        time, wake = self._pending
        if self.now() < time:
            self._set_timer(time)
        else:
            wake()
