"""The monotonic clock of one simulated machine, with its offset, drift and injected faults."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, assert_never

from hearsay.base.names import PPM, Nanos
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler, Timer


class SimulatedClock:
    """The clock of one simulated machine; faults can make it deviate from the true virtual time."""

    __slots__ = ("_scheduler", "_wrong", "on_change")

    def __init__(self, scheduler: Scheduler, offset: int = 0, drift_ppm: int = 0) -> None:
        self._scheduler = scheduler
        self._wrong = WrongClock(offset, drift_ppm)
        self.on_change: Callable[[], None] = lambda: None
        """Called when the clock is set or changes its rate, so that wake-ups are rescheduled."""

    def now(self) -> Nanos:
        return self._wrong.show(self._scheduler.now)

    def world_time(self, time: int) -> int:
        """Return the earliest true virtual time at which this clock shows ``time`` or more."""
        return self._wrong.true_time(time, self._scheduler.now)

    def impose(self, condition: ClockCondition) -> None:
        self._wrong.impose(condition, self._scheduler.now)
        if isinstance(condition, Strobing):
            self._flip_later(condition)
        self.on_change()

    def lift(self, condition: ClockCondition) -> None:
        self._wrong.lift(condition, self._scheduler.now)
        self.on_change()

    def heal(self) -> None:
        """Lift all conditions: the clock continues from the time it shows, at its original rate."""
        self._wrong.heal(self._scheduler.now)
        self.on_change()

    def _flip_later(self, strobing: Strobing) -> None:
        self._scheduler.at(self._scheduler.now + strobing.period_ns, self._flip, strobing)

    def _flip(self, strobing: Strobing) -> None:
        if self._wrong.flip(strobing, self._scheduler.now):
            self._flip_later(strobing)
            self.on_change()


class Wake:
    """A timer that wakes a node when its own, possibly wrong, clock shows a given time."""

    __slots__ = ("_clock", "_local", "_timer", "_wake")

    def __init__(self, scheduler: Scheduler, clock: SimulatedClock) -> None:
        self._clock = clock
        self._timer = Timer(scheduler, self._fire)
        self._wake: Callable[[], None] | None = None
        self._local = Nanos(0)

    def at(self, time: Nanos, wake: Callable[[], None]) -> None:
        self._local, self._wake = time, wake
        self._timer.set(self._clock.world_time(time))

    def clock_changed(self) -> None:
        if self._wake is not None:
            self._timer.set(self._clock.world_time(self._local))

    def _fire(self) -> None:
        if self._clock.now() < self._local:
            # It is too early: a clock that was set back stands still, and times are rounded.
            self._timer.set(self._clock.world_time(self._local))
            return
        wake, self._wake = self._wake, None
        if wake is not None:
            wake()


# --------------------------------------------------------------------------------------
# A monotonic clock that faults can make wrong; both simulated and live nodes use it.
#
# It is pure: callers pass the true time, in nanoseconds, which never goes back.


class WrongClock:
    """A monotonic clock that shows a wrong time.

    1. Even without faults it may start at ``offset`` and run ``drift_ppm`` parts per million too
       fast, or too slow if that is negative.
    2. It can be set forward and back. When it is set back, its reading stands still until it has
       waited out the difference, so the reading never decreases.
    3. A ``Strobing`` condition sets it forward and back in turn, as in 2. The clock has no timer:
       after ``impose(strobing, ...)``, call ``flip`` once per period with that same instance.
    """

    __slots__ = ("_ahead", "_conditions", "_drift_ppm", "_offset", "_rate_ppm", "_shown", "_since")

    def __init__(self, offset: int = 0, drift_ppm: int = 0) -> None:
        assert offset >= 0, offset
        assert drift_ppm > -PPM, drift_ppm
        # The clock shows offset + (true - since) * rate / PPM.
        self._offset = offset
        self._since = 0
        self._drift_ppm = drift_ppm
        self._rate_ppm = PPM + drift_ppm
        self._shown = Nanos(0)
        self._conditions: list[ClockCondition] = []
        self._ahead: set[int] = set()
        """The ``id()`` of each ``Strobing`` whose latest jump of the clock was forward."""

    def show(self, true: int) -> Nanos:
        """Return what the clock shows at the true time ``true``."""
        elapsed: Any = true - self._since
        if self._rate_ppm != PPM:
            elapsed = elapsed * self._rate_ppm // PPM
        time: Nanos = self._offset + elapsed
        if time < self._shown:
            return self._shown
        self._shown = time
        return time

    def true_time(self, time: int, true: int) -> int:
        """Convert ``time``, a deadline on this clock, to true time.

        ``true`` is the current true time, which is returned if the deadline has passed.
        """
        if time <= self._shown:
            return true
        elapsed = time - self._offset
        if self._rate_ppm != PPM:
            elapsed = -(-elapsed * PPM // self._rate_ppm)
        return max(self._since + elapsed, true)

    def impose(self, condition: ClockCondition, true: int) -> None:
        """Add ``condition`` to the active ones; ``true`` is the current true time."""
        self._rebase(true)
        self._conditions.append(condition)
        match condition:
            case Bumped(offset_ns=offset) | Skewed(offset_ns=offset):
                self._offset += offset
            case Drifting():
                self._set_rate()
            case Strobing():
                self.flip(condition, true)
            case _:
                assert_never(condition)

    def lift(self, condition: ClockCondition, true: int) -> None:
        """Undo one ``impose`` with the same condition. Do nothing if it is not active."""
        if condition not in self._conditions:
            return
        self._rebase(true)
        held = self._conditions.pop(self._conditions.index(condition))
        match held:
            case Bumped():
                self._offset = self.show(true)
            case Skewed(offset_ns=offset):
                self._offset -= offset
            case Drifting():
                self._set_rate()
            case Strobing(offset_ns=offset):
                if id(held) in self._ahead:
                    self._ahead.remove(id(held))
                    self._offset -= offset
            case _:
                assert_never(held)

    def heal(self, true: int) -> None:
        """Lift all conditions; ``true`` is the current true time.

        The clock returns to its original rate, but keeps the time that it has gained or lost.
        """
        self._offset = self.show(true)
        self._since = true
        self._conditions.clear()
        self._ahead.clear()
        self._set_rate()

    def flip(self, strobing: Strobing, true: int) -> bool:
        """Make the clock jump by ``strobing.offset_ns``, forward and back in turn.

        The argument ``true`` is the current true time. Return whether ``strobing`` is still
        imposed; if so, ``flip`` must be called again after the next period.
        """
        if not any(held is strobing for held in self._conditions):
            return False
        self._rebase(true)
        if id(strobing) in self._ahead:
            self._ahead.remove(id(strobing))
            self._offset -= strobing.offset_ns
        else:
            self._ahead.add(id(strobing))
            self._offset += strobing.offset_ns
        return True

    def _set_rate(self) -> None:
        gained = sum(c.ppm for c in self._conditions if isinstance(c, Drifting))
        # Keep at least a tenth of the speed, however many drifts add up: the clock must not stop.
        self._rate_ppm = max(PPM // 10, PPM + self._drift_ppm + gained)

    def _rebase(self, true: int) -> None:
        self._offset += (true - self._since) * self._rate_ppm // PPM
        self._since = true
