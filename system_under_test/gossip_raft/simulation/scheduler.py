"""Virtual time: decide what happens next, and when.

There is one thread, and time is in integer nanoseconds. Events that are due at the same instant
happen in the order in which they were planned, so a run is decided by its inputs alone.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final, TypeAlias

from hearsay.base.units import Nanos

Callback: TypeAlias = Callable[[Any], None]

FOREVER: Final = Nanos(2**63 - 1)


class StopFlag:
    """A stop flag: ``Scheduler.run`` returns once an event has set it."""

    __slots__ = ("is_set",)

    def __init__(self) -> None:
        self.is_set = False

    def set(self) -> None:
        self.is_set = True


class Scheduler:
    """The event queue of a simulation; ``now`` is the true virtual time in nanoseconds."""

    __slots__ = ("_heap", "_sequence", "now")

    def __init__(self) -> None:
        self.now = Nanos(0)
        self._heap: list[tuple[Any, int, Callback, Any]] = []
        self._sequence = 0

    @property
    def events_run(self) -> int:
        """Return how many events have been executed so far."""
        return self._sequence - len(self._heap)

    def call_at(self, time_ns: int, callback: Callback, argument: Any = None) -> None:
        """Schedule ``callback(argument)`` for ``time_ns``, which must not be in the past."""
        assert time_ns >= self.now, f"cannot schedule at {time_ns}: the time is already {self.now}"
        self._sequence += 1
        heappush(self._heap, (time_ns, self._sequence, callback, argument))

    def run(self, stop: StopFlag, until_ns: int = FOREVER) -> None:
        """Run events in order until ``stop`` is reached, but none that is due after ``until_ns``.

        An event may call this, too: the nested call runs further events before that event returns.
        """
        heap = self._heap
        while not stop.is_set:
            if not heap or heap[0][0] > until_ns:
                if until_ns != FOREVER:
                    self.now = Nanos(max(self.now, until_ns))
                return
            self.now, _, callback, argument = heappop(heap)
            callback(argument)

    def run_for(self, duration_ns: int) -> None:
        """Run all events that are due within ``duration_ns`` nanoseconds."""
        self.run(StopFlag(), self.now + duration_ns)


class Timer:
    """A one-shot timer that can be moved or canceled. Moving it to a later time is cheap."""

    __slots__ = ("_callback", "_due_ns", "_scheduled_ns", "_scheduler")

    def __init__(self, scheduler: Scheduler, callback: Callable[[], None]) -> None:
        self._scheduler = scheduler
        self._callback = callback
        self._due_ns: int = FOREVER
        # This is the time of our earliest wake-up in the scheduler's heap; later ones are ignored.
        # When it comes, ``_wake`` checks whether the timer is really due.
        self._scheduled_ns: int = FOREVER

    def set(self, time_ns: int) -> None:
        """Set the timer to fire at ``time_ns``, replacing any earlier setting."""
        self._due_ns = time_ns
        if time_ns < self._scheduled_ns:
            self._scheduled_ns = time_ns
            self._scheduler.call_at(max(time_ns, self._scheduler.now), self._wake, time_ns)

    def cancel(self) -> None:
        self._due_ns = FOREVER

    def _wake(self, scheduled_ns: int) -> None:
        if scheduled_ns != self._scheduled_ns:
            return  # An earlier wake-up was planned since.
        self._scheduled_ns = FOREVER
        if self._due_ns > self._scheduler.now:
            if self._due_ns != FOREVER:
                self.set(self._due_ns)
            return
        self._due_ns = FOREVER
        self._callback()
