"""Start a batch of calls at little cost, if each client is synchronous and has its own thread.

Threads that are woken together only queue up for the GIL, and must each be woken a second time.  So
the event loop wakes only the first, A.  A wakes B and makes its call; B wakes C and makes its call.

While threads are still waiting to be woken, A and B leave their answers in a queue and do not wake
the event loop, which then collects the whole batch at once.  A timer steps in if the chain stops,
or if the last call blocks and so holds up the others' answers.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

STALL_MAX_S: Final = 0.002
"""The longest that a client which blocks can delay the delivery of another's answer."""


class WakeChain:
    """Starts a batch of calls in a chain: each thread wakes the next *before* its own call."""

    def __init__(self, collect: Callable[[], None]) -> None:
        """``collect`` fetches the answers that threads have left without waking the event loop."""
        self._loop = asyncio.get_running_loop()
        self._collect = collect
        self.waiting: Final[deque[Callable[[], None]]] = deque()
        """Each of these wakes a thread.  While any is left, ``collect`` will soon be called."""
        self._is_starting = False
        self._timer: asyncio.TimerHandle | None = None

    def add(self, wake: Callable[[], None]) -> None:
        """Have ``wake`` called soon; the thread that it wakes must first call ``wake_next``."""
        self.waiting.append(wake)
        if not self._is_starting:
            self._is_starting = True
            self._loop.call_soon(self._advance)

    def wake_next(self) -> None:
        try:
            wake = self.waiting.popleft()
        except IndexError:
            return
        wake()

    def _advance(self) -> None:
        """Begin a chain, or restart a broken one; collect answers that a blocked call holds up."""
        self._is_starting = False
        if self._timer is not None:
            self._timer.cancel()
        self.wake_next()
        self._timer = self._loop.call_later(STALL_MAX_S, self._advance) if self.waiting else None
        self._collect()
