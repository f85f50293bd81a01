"""Keep the threads that pass calls to each other on one core while this process is busy.

Python runs one thread at a time, so more cores gain nothing.  But waking a thread on another core,
and moving the objects to that core's cache, costs more than the rest of a short call.
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import threading
from contextlib import suppress
from typing import Any, Final

from hearsay.wall_clock import cpu_seconds, monotonic_seconds, pause

LOOK_INTERVAL_S: Final = 0.05
BUSY_SHARE: Final = 0.7
"""A process that uses more of a core than this is limited by Python, and not by the system."""


class Affinity:
    """The cores on which threads wake: one while the process is busy, and otherwise all."""

    def __init__(self) -> None:
        self._all = os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else set()
        self._cores = self._all
        self._thread = threading.local()

    async def follow_load(self) -> None:
        """Choose the cores again and again, until this is cancelled."""
        try:
            while len(self._all) > 1:
                began, used = monotonic_seconds(), cpu_seconds()
                await pause(LOOK_INTERVAL_S)
                if cpu_seconds() - used < BUSY_SHARE * (monotonic_seconds() - began):
                    self._cores = self._all  # Perhaps somebody else wants this core.
                elif self._cores is self._all:
                    self._cores = {ctypes.CDLL(None).sched_getcpu()}
        finally:
            self._cores = self._all

    def apply(self) -> None:
        """Confine this thread to the chosen cores, until it calls this again."""
        if getattr(self._thread, "cores", self._all) is not (cores := self._cores):
            self._thread.cores = cores
            _confine(cores)
            # A thread that is woken must not push its waker off the core: that still has the GIL.
            policy = os.SCHED_OTHER if cores is self._all else os.SCHED_BATCH
            with suppress(OSError):
                os.sched_setscheduler(0, policy, os.sched_param(0))

    def apply_while_waiting(self, loop: asyncio.AbstractEventLoop) -> None:
        """Confine the thread of ``loop`` only while it sleeps: no node that it starts inherits."""
        if (selector := getattr(loop, "_selector", None)) is None:  # asyncio has no hook for this.
            return

        def select(timeout: float | None = None) -> Any:
            if self._cores is self._all or timeout == 0:
                return type(selector).select(selector, timeout)
            _confine(self._cores)
            try:
                return type(selector).select(selector, timeout)
            finally:
                _confine(self._all)

        selector.select = select


def _confine(cores: set[int]) -> None:
    with suppress(OSError):  # The cores were taken from this process.
        os.sched_setaffinity(0, cores)
