"""The event loop of a live run. Its clock stands still while Hearsay does not run.

After Ctrl-Z or on a frozen machine, every time-out would otherwise be over at once, and the system
would be blamed for it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, Final

from hearsay.base.wall_clock import monotonic_ns
from hearsay.system_under_test.programs.hosts.host import HostLoop

TICK_NS: Final = 100_000_000
PAUSE_MIN_NS: Final = 1_000_000_000
"""The loop reads its clock at least at each tick, so a gap of this length is a *pause*.

Both values are guesses.
"""


class RunLoop(HostLoop):
    """An event loop whose time is that of ``clock``, in nanoseconds, less all pauses."""

    def __init__(self, clock: Callable[[], int] = monotonic_ns) -> None:
        super().__init__()
        self._clock = clock
        self._last_read_ns = clock()
        self._paused_ns = 0
        self._tick()

    def time(self) -> float:
        """Return the time without the pauses.  A long gap since the last reading is a new pause."""
        previous_ns = self._last_read_ns
        self._last_read_ns = self._clock()
        if self._last_read_ns - previous_ns >= PAUSE_MIN_NS:
            self._paused_ns += self._last_read_ns - previous_ns - TICK_NS
        return (self._last_read_ns - self._paused_ns) / 1e9

    def paused_ns(self) -> int:
        """Return the length of all pauses until now."""
        self.time()  # This notices a pause that has just ended.
        return self._paused_ns

    def _tick(self) -> None:
        self.call_later(TICK_NS / 1e9, self._tick)


def run_in_loop[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Do what ``asyncio.run`` does, in a new ``RunLoop``."""
    with asyncio.Runner(loop_factory=RunLoop) as runner:
        return runner.run(coroutine)


def paused_ns() -> int:
    """Return the length of all pauses of the running loop until now."""
    loop = asyncio.get_running_loop()
    return loop.paused_ns() if isinstance(loop, RunLoop) else 0
