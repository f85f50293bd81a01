"""The monotonic clock of one simulated machine, with its offset, drift and injected faults."""

from __future__ import annotations

from collections.abc import Callable

from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import ClockCondition, Strobing
from hearsay.system_under_test.gossip_raft.simulation.faulty_clock import FaultyClock
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler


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
