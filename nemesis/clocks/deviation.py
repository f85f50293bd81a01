"""Compute how wrong a node's clock is at a given time, from the conditions imposed on it.

As on Linux, only the wall clock jumps; a change of rate affects all clocks.  All times are
nanoseconds; ``now_ns`` is the true monotonic time.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import assert_never

from hearsay.base.units import PPM
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing


@dataclass(slots=True, eq=False)
class ActiveCondition:
    """A condition that has been active since the time ``since_ns``.

    ``last_reading`` says what the clock showed when the node last read it while the condition made
    it wrong; it is empty until then.
    """

    condition: ClockCondition
    since_ns: int
    last_reading: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClockState:
    """How wrong a clock is at one moment.

    Attributes:
        gained_ns: How far drifts have put all clocks ahead, or behind if negative.
        wall_ns: How far jumps have put the wall clock ahead, in addition.
        ppm: By how many parts per million it runs too fast.
        until_ns: The time of its next jump, if one is already known.
        causes: The conditions that contribute; a strobe does so only while it is ahead.
    """

    gained_ns: int
    wall_ns: int
    ppm: int
    until_ns: int | None
    causes: tuple[ActiveCondition, ...]

    def record_reading(self) -> None:
        """Record in the causes that the node read the clock."""
        facts = [f"was off by {round((self.gained_ns + self.wall_ns) / 1e6):+,} ms"]
        if self.ppm:
            facts.append(f"ran at {1 + self.ppm / PPM:g} times the true speed")
        for cause in self.causes:
            cause.last_reading = " and ".join(facts)


class Deviation:
    """The conditions of one clock.  It keeps what bumps and drifts have added, once they end."""

    def __init__(self) -> None:
        self.active: list[ActiveCondition] = []
        self._bumped_ns = 0
        self._gained_ns = 0
        self._changed_ns = 0

    def impose(self, condition: ClockCondition, now_ns: int) -> None:
        self._advance(now_ns)
        self.active.append(ActiveCondition(condition, self._changed_ns))

    def lift(self, active: ActiveCondition, now_ns: int) -> None:
        """End ``active``, unless it has ended already."""
        if active in self.active:
            self._advance(now_ns)
            self.active.remove(active)
            if isinstance(active.condition, Bumped):
                self._bumped_ns += active.condition.offset_ns

    def at(self, now_ns: int) -> ClockState:
        """Return the clock's state at ``now_ns``, or at the latest change if that is later.

        Suppose that a drift of 100,000 ppm began 2 s ago, and that a skew of 8 s is active. Then
        ``gained_ns`` is 0.2 s and ``wall_ns`` is 8 s, so the monotonic clock is 0.2 s ahead and the
        wall clock 8.2 s. If both are lifted now, the 8 s disappear, but the 0.2 s stay.
        """
        now_ns = max(now_ns, self._changed_ns)
        wall_ns, ppm = self._bumped_ns, 0
        causes: list[ActiveCondition] = []
        jumps_ns: list[int] = []
        for active in self.active:
            match condition := active.condition:
                case Bumped() | Skewed():
                    wall_ns += condition.offset_ns
                case Drifting():
                    ppm += condition.ppm
                case Strobing():
                    period = (now_ns - active.since_ns) // condition.period_ns
                    jumps_ns.append(active.since_ns + (period + 1) * condition.period_ns)
                    if period % 2:  # The clock is right in every second period.
                        continue
                    wall_ns += condition.offset_ns
                case _:
                    assert_never(condition)
            causes.append(active)
        # Several drifts could add up and stop the clock, so it keeps 1/10 of its speed; a guess.
        ppm = max(ppm, PPM // 10 - PPM)
        return ClockState(
            gained_ns=self._gained_ns + (now_ns - self._changed_ns) * ppm // PPM,
            wall_ns=wall_ns,
            ppm=ppm,
            until_ns=min(jumps_ns, default=None),
            causes=tuple(causes),
        )

    def _advance(self, now_ns: int) -> None:
        """Add up what the drifts have gained until ``now_ns``, before the conditions change."""
        self._gained_ns = self.at(now_ns).gained_ns
        self._changed_ns = max(now_ns, self._changed_ns)
