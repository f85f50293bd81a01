"""Wake the threads of plain clients at little cost, although each call needs another thread.

Python runs one thread at a time.  Threads that are woken together only queue up for that turn, and
passing it to a thread on another core costs several times as much as a short call.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from hearsay.wall_clock import cpu_seconds, monotonic_seconds

STALL_MAX_S: Final = 0.001
"""The longest that a client which blocks can delay the news of another's answer."""

LOOK_INTERVAL_S: Final = 0.05
BUSY_SHARE: Final = 0.7
"""A process that uses more of a core than this is limited by Python, and not by the system."""


class Relay:
    """Starts the calls of one batch in a chain: each thread wakes the next *before* its own call.

    While the process is busy, the threads also keep to one core.
    """

    def __init__(self, collect: Callable[[], None]) -> None:
        """``collect`` fetches the answers that threads have left without waking the event loop."""
        self._loop = asyncio.get_running_loop()
        self._collect = collect
        self.waiting: Final[deque[Callable[[], None]]] = deque()
        """Each of these wakes a thread.  While any is left, ``collect`` will soon be called."""
        self._is_starting = self._is_guarded = False
        self._free = os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else set()
        self._cores = self._free
        self._thread = threading.local()
        self._looked = monotonic_seconds(), cpu_seconds()

    def add(self, wake: Callable[[], None]) -> None:
        """Have ``wake`` called soon; the thread that it wakes must first call ``pass_on``."""
        self.waiting.append(wake)
        if not self._is_starting:
            self._is_starting = True
            self._loop.call_soon(self._start)

    def pass_on(self) -> None:
        if getattr(self._thread, "cores", self._free) is not (cores := self._cores):
            self._thread.cores = cores
            with suppress(OSError):  # The core was taken away.
                os.sched_setaffinity(0, cores)
        self._wake_next()

    def _wake_next(self) -> None:
        try:
            wake = self.waiting.popleft()
        except IndexError:
            return
        wake()

    def _start(self) -> None:
        self._is_starting = False
        self._choose_cores()
        self._wake_next()
        self._guard_soon()

    def _guard_soon(self) -> None:
        if not self._is_guarded:
            self._is_guarded = True
            self._loop.call_later(STALL_MAX_S, self._guard)

    def _guard(self) -> None:
        """Fetch the answers that a blocked call has left lying, and mend a broken chain."""
        self._is_guarded = False
        if self.waiting:
            self._guard_soon()
            self._wake_next()
        self._collect()

    def _choose_cores(self) -> None:
        then, used = self._looked
        if (now := monotonic_seconds()) - then < LOOK_INTERVAL_S or len(self._free) < 2:
            return
        self._looked = now, cpu_seconds()
        if self._looked[1] - used < BUSY_SHARE * (now - then):
            self._cores = self._free
        elif self._cores is self._free:
            self._cores = {ctypes.CDLL(None).sched_getcpu()}
