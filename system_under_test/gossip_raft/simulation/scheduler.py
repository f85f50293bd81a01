"""Virtual time: decide what happens next, and when.

There is one thread, and time is in integer nanoseconds. Events that are due at the same instant
happen in the order in which they were planned, so a run is decided by its inputs alone.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final, TypeAlias

from hearsay.base.names import Nanos

Act: TypeAlias = Callable[[Any], None]

FOREVER: Final = Nanos(2**63 - 1)


class Goal:
    """A stop flag: ``Scheduler.run`` returns once an event has set ``is_reached``."""

    __slots__ = ("is_reached",)

    def __init__(self) -> None:
        self.is_reached = False


class Scheduler:
    """The event queue of a simulation; ``now`` is the true virtual time in nanoseconds."""

    __slots__ = ("_heap", "_planned", "now")

    def __init__(self) -> None:
        self.now = Nanos(0)
        self._heap: list[tuple[Any, int, Act, Any]] = []
        self._planned = 0

    @property
    def events(self) -> int:
        """Return how many events have been executed so far."""
        return self._planned - len(self._heap)

    def at(self, time: int, act: Act, argument: Any = None) -> None:
        """Arrange for ``act(argument)`` to be called at ``time``, which must not be in the past."""
        assert time >= self.now, f"cannot schedule at {time}: the time is already {self.now}"
        self._planned += 1
        heappush(self._heap, (time, self._planned, act, argument))

    def run(self, goal: Goal, until: int = FOREVER) -> None:
        """Run events in order until ``goal`` is reached, but none that is due after ``until``.

        An event may call this, too: the nested call runs further events before that event returns.
        """
        heap = self._heap
        while not goal.is_reached:
            if not heap or heap[0][0] > until:
                if until != FOREVER:
                    self.now = Nanos(max(self.now, until))
                return
            self.now, _, act, argument = heappop(heap)
            act(argument)

    def run_for(self, duration: int) -> None:
        """Run all events that are due within ``duration`` nanoseconds."""
        self.run(Goal(), self.now + duration)


class Timer:
    """A one-shot timer that can be moved or canceled. Moving it to a later time is cheap."""

    __slots__ = ("_act", "_due", "_planned_at", "_scheduler")

    def __init__(self, scheduler: Scheduler, act: Callable[[], None]) -> None:
        self._scheduler = scheduler
        self._act = act
        self._due: int = FOREVER
        # This is the time of our earliest wake-up in the scheduler's heap; later ones are ignored.
        # When it comes, ``_wake`` checks whether the timer is really due.
        self._planned_at: int = FOREVER

    def set(self, time: int) -> None:
        """Set the timer to fire at ``time``, replacing any earlier setting."""
        self._due = time
        if time < self._planned_at:
            self._planned_at = time
            self._scheduler.at(max(time, self._scheduler.now), self._wake, time)

    def cancel(self) -> None:
        self._due = FOREVER

    def _wake(self, planned_at: int) -> None:
        if planned_at != self._planned_at:
            return  # An earlier wake-up was planned since.
        self._planned_at = FOREVER
        if self._due > self._scheduler.now:
            if self._due != FOREVER:
                self.set(self._due)
            return
        self._due = FOREVER
        self._act()
