"""A monotonic clock that faults can make wrong."""

from __future__ import annotations

from typing import Any, assert_never

from hearsay.base.units import PPM, Nanos
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing


class FaultyClock:
    """A monotonic clock that shows a wrong time.

    1. Even without faults it may start at ``offset_ns`` and run ``drift_ppm`` parts per million too
       fast, or too slow if that is negative.
    2. It can be set forward and back. When it is set back, its reading stands still until it has
       waited out the difference, so the reading never decreases.
    3. A ``Strobing`` condition sets it forward and back in turn, as in 2. The clock has no timer:
       after ``impose(strobing, ...)``, call ``flip`` once per period with that same instance.
    """

    __slots__ = (
        "_conditions",
        "_drift_ppm",
        "_forward_strobes",
        "_last_reading",
        "_offset_ns",
        "_rate_ppm",
        "_since_ns",
    )

    def __init__(self, offset_ns: int = 0, drift_ppm: int = 0) -> None:
        assert offset_ns >= 0, offset_ns
        assert drift_ppm > -PPM, drift_ppm
        # The clock shows offset + (true - since) * rate / PPM.
        self._offset_ns = offset_ns
        self._since_ns = 0
        self._drift_ppm = drift_ppm
        self._rate_ppm = PPM + drift_ppm
        self._last_reading = Nanos(0)
        self._conditions: list[ClockCondition] = []
        self._forward_strobes: set[int] = set()
        """The ``id()`` of each ``Strobing`` whose latest jump of the clock was forward."""

    def read(self, true_ns: int) -> Nanos:
        """Return what the clock shows at the true time ``true_ns``."""
        # This is a hot path, and ``Any`` saves the call that would make the sum a ``Nanos``.
        elapsed_ns: Any = true_ns - self._since_ns
        if self._rate_ppm != PPM:
            elapsed_ns = elapsed_ns * self._rate_ppm // PPM
        time: Nanos = self._offset_ns + elapsed_ns
        if time < self._last_reading:
            return self._last_reading
        self._last_reading = time
        return time

    def true_time_ns(self, local_ns: int, true_ns: int) -> int:
        """Convert ``local_ns``, a deadline on this clock, to true time.

        ``true_ns`` is the current true time, which is returned if the deadline has passed.
        """
        if local_ns <= self._last_reading:
            return true_ns
        elapsed_ns = local_ns - self._offset_ns
        if self._rate_ppm != PPM:
            elapsed_ns = -(-elapsed_ns * PPM // self._rate_ppm)  # Round up, or it is early.
        return max(self._since_ns + elapsed_ns, true_ns)

    def impose(self, condition: ClockCondition, true_ns: int) -> None:
        """Add ``condition`` to the active ones; ``true_ns`` is the current true time."""
        self._rebase(true_ns)
        self._conditions.append(condition)
        match condition:
            case Bumped(offset_ns=offset_ns) | Skewed(offset_ns=offset_ns):
                self._offset_ns += offset_ns
            case Drifting():
                self._set_rate()
            case Strobing():
                self.flip(condition, true_ns)
            case _:
                assert_never(condition)

    def lift(self, condition: ClockCondition, true_ns: int) -> None:
        """End a condition that was imposed. Do nothing if it is not active.

        After a skew, the clock jumps back by its offset.  After a bump, it goes on from the time
        that it shows, even if it was standing still.
        """
        if condition not in self._conditions:
            return
        self._rebase(true_ns)
        active = self._conditions.pop(self._conditions.index(condition))
        match active:
            case Bumped():
                self._offset_ns = self.read(true_ns)
            case Skewed(offset_ns=offset_ns):
                self._offset_ns -= offset_ns
            case Drifting():
                self._set_rate()
            case Strobing(offset_ns=offset_ns):
                if id(active) in self._forward_strobes:
                    self._forward_strobes.remove(id(active))
                    self._offset_ns -= offset_ns
            case _:
                assert_never(active)

    def heal(self, true_ns: int) -> None:
        """Lift all conditions; ``true_ns`` is the current true time.

        The clock returns to its original rate, but keeps the time that it has gained or lost.
        """
        self._offset_ns = self.read(true_ns)
        self._since_ns = true_ns
        self._conditions.clear()
        self._forward_strobes.clear()
        self._set_rate()

    def flip(self, strobing: Strobing, true_ns: int) -> bool:
        """Make the clock jump by ``strobing.offset_ns``, forward and back in turn.

        The argument ``true_ns`` is the current true time. Return whether ``strobing`` is still
        imposed; if so, ``flip`` must be called again after the next period.
        """
        if not any(active is strobing for active in self._conditions):
            return False
        self._rebase(true_ns)
        if id(strobing) in self._forward_strobes:
            self._forward_strobes.remove(id(strobing))
            self._offset_ns -= strobing.offset_ns
        else:
            self._forward_strobes.add(id(strobing))
            self._offset_ns += strobing.offset_ns
        return True

    def _set_rate(self) -> None:
        extra_ppm = sum(drift.ppm for drift in self._conditions if isinstance(drift, Drifting))
        # Keep at least a tenth of the speed, however many drifts add up: the clock must not stop.
        self._rate_ppm = max(PPM // 10, PPM + self._drift_ppm + extra_ppm)

    def _rebase(self, true_ns: int) -> None:
        self._offset_ns += (true_ns - self._since_ns) * self._rate_ppm // PPM
        self._since_ns = true_ns
