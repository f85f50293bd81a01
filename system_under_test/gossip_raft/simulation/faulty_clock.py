"""A monotonic clock that faults can make wrong."""

from __future__ import annotations

from typing import Any, assert_never

from hearsay.base.names import PPM, Nanos
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing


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
