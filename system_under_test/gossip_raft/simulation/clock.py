"""The monotonic clock of one simulated machine, with its offset, drift and injected faults."""

from __future__ import annotations

from collections.abc import Callable

from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import ClockCondition, Strobing
from hearsay.system_under_test.gossip_raft.simulation.faulty_clock import FaultyClock
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler, Timer


class SimulatedClock:
    """The clock of one simulated machine; faults can make it deviate from the true virtual time."""

    __slots__ = ("_clock", "_scheduler", "on_change")

    def __init__(self, scheduler: Scheduler, offset_ns: int = 0, drift_ppm: int = 0) -> None:
        self._scheduler = scheduler
        self._clock = FaultyClock(offset_ns, drift_ppm)
        self.on_change: Callable[[], None] = lambda: None
        """Called when the clock is set or changes its rate, so that wake-ups are rescheduled."""

    def now(self) -> Nanos:
        return self._clock.read(self._scheduler.now)

    def true_time_ns(self, local_ns: int) -> int:
        """Return the earliest true virtual time at which this clock shows ``local_ns`` or more."""
        return self._clock.true_time_ns(local_ns, self._scheduler.now)

    def impose(self, condition: ClockCondition) -> None:
        self._clock.impose(condition, self._scheduler.now)
        if isinstance(condition, Strobing):
            self._schedule_flip(condition)
        self.on_change()

    def lift(self, condition: ClockCondition) -> None:
        self._clock.lift(condition, self._scheduler.now)
        self.on_change()

    def heal(self) -> None:
        """Lift all conditions: the clock continues from the time it shows, at its original rate."""
        self._clock.heal(self._scheduler.now)
        self.on_change()

    def _schedule_flip(self, strobing: Strobing) -> None:
        self._scheduler.call_at(self._scheduler.now + strobing.period_ns, self._flip, strobing)

    def _flip(self, strobing: Strobing) -> None:
        if self._clock.flip(strobing, self._scheduler.now):
            self._schedule_flip(strobing)
            self.on_change()


class NodeTimer:
    """A timer that wakes a node when its own, possibly wrong, clock shows a given time."""

    __slots__ = ("_clock", "_local_deadline", "_timer", "_wake")

    def __init__(self, scheduler: Scheduler, clock: SimulatedClock) -> None:
        self._clock = clock
        self._timer = Timer(scheduler, self._fire)
        self._wake: Callable[[], None] | None = None
        self._local_deadline = Nanos(0)

    def at(self, time: Nanos, wake: Callable[[], None]) -> None:
        self._local_deadline, self._wake = time, wake
        self._timer.set(self._clock.true_time_ns(time))

    def reschedule(self) -> None:
        if self._wake is not None:
            self._timer.set(self._clock.true_time_ns(self._local_deadline))

    def _fire(self) -> None:
        if self._clock.now() < self._local_deadline:
            # It is too early: a clock that was set back stands still, and times are rounded.
            self._timer.set(self._clock.true_time_ns(self._local_deadline))
            return
        wake, self._wake = self._wake, None
        if wake is not None:
            wake()
