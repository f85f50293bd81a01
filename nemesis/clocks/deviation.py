"""Compute how wrong a node's clock is at a given time, from the conditions imposed on it.

As on Linux, only the wall clock jumps; a change of rate affects all clocks.  All times are
nanoseconds; ``now`` is the true monotonic time.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import assert_never

from hearsay.base.names import PPM
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing


@dataclass(slots=True, eq=False)
class ActiveCondition:
    """A condition that has been active ``since`` some time.

    ``seen`` says what the clock showed when the node last read it while the condition made it
    wrong; it is empty until then.
    """

    condition: ClockCondition
    since: int
    seen: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """How wrong a clock is at one moment.

    Attributes:
        gained_ns: How far drifts have put all clocks ahead, or behind if negative.
        wall_ns: How far jumps have put the wall clock ahead, in addition.
        ppm: By how many parts per million it runs too fast.
        until: The time of its next jump, if one is already known.
        causes: The conditions that contribute; a strobe does so only while it is ahead.
    """

    gained_ns: int
    wall_ns: int
    ppm: int
    until: int | None
    causes: tuple[ActiveCondition, ...]

    def note_reading(self) -> None:
        """Record in the causes that the node read the clock."""
        facts = [f"was off by {round((self.gained_ns + self.wall_ns) / 1e6):+,} ms"]
        if self.ppm:
            facts.append(f"ran at {1 + self.ppm / PPM:g} times the true speed")
        for cause in self.causes:
            cause.seen = " and ".join(facts)


class Deviation:
    """The conditions of one clock.  It keeps what bumps and drifts have added, once they end."""

    def __init__(self) -> None:
        self.imposed: list[ActiveCondition] = []
        self._bumped_ns = 0
        self._gained_ns = 0
        self._changed = 0

    def impose(self, condition: ClockCondition, now: int) -> None:
        self._advance(now)
        self.imposed.append(ActiveCondition(condition, self._changed))

    def lift(self, imposed: ActiveCondition, now: int) -> None:
        """End ``imposed``, unless it has ended already."""
        if imposed in self.imposed:
            self._advance(now)
            self.imposed.remove(imposed)
            if isinstance(imposed.condition, Bumped):
                self._bumped_ns += imposed.condition.offset_ns

    def at(self, now: int) -> Setting:
        """Return the setting at ``now``, or at the latest change if that is later."""
        now = max(now, self._changed)
        wall_ns, ppm = self._bumped_ns, 0
        causes: list[ActiveCondition] = []
        jumps: list[int] = []
        for imposed in self.imposed:
            match condition := imposed.condition:
                case Bumped() | Skewed():
                    wall_ns += condition.offset_ns
                case Drifting():
                    ppm += condition.ppm
                case Strobing():
                    turn = (now - imposed.since) // condition.period_ns
                    jumps.append(imposed.since + (turn + 1) * condition.period_ns)
                    if turn % 2:
                        continue
                    wall_ns += condition.offset_ns
                case _:
                    assert_never(condition)
            causes.append(imposed)
        # Several drifts add up and could stop the clock, so it keeps a tenth of its speed.
        ppm = max(ppm, PPM // 10 - PPM)
        return Setting(
            gained_ns=self._gained_ns + (now - self._changed) * ppm // PPM,
            wall_ns=wall_ns,
            ppm=ppm,
            until=min(jumps, default=None),
            causes=tuple(causes),
        )

    def _advance(self, now: int) -> None:
        self._gained_ns = self.at(now).gained_ns
        self._changed = max(now, self._changed)
