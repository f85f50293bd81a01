"""Lower the rate of a campaign's runs once it has overloaded the system.  No I/O.

For example, a job queue accepts 400 jobs a second, but its workers run only 20.  The backlog then
outlasts the run, which so proves nothing.  That is the campaign's mistake, and not the system's.
"""

from __future__ import annotations

from typing import Final

from hearsay.campaign.sampling.values import RATE
from hearsay.campaign.task import Task

RATE_DIVISOR: Final = 4
"""Later runs get at most this fraction of a rate that was too high.  A run that overloads the
system can take minutes, so a large step is cheaper than several small ones.  The value is a guess.
"""
RATE_MIN_HZ: Final = 1


def may_lower_rate(task: Task) -> bool:
    """Return whether the campaign has chosen the rate of ``task``, and could choose a lower one."""
    return RATE in task.sampled and task.options.rate_hz > RATE_MIN_HZ


class RateLimits:
    """The highest rate that is still to be tried, for each ``Task.configuration``."""

    def __init__(self) -> None:
        self._limits_hz: dict[str, float] = {}

    def record_overload(self, task: Task) -> None:
        lower_hz = float(max(RATE_MIN_HZ, task.options.rate_hz // RATE_DIVISOR))
        earlier_hz = self._limits_hz.get(task.configuration, lower_hz)
        self._limits_hz[task.configuration] = min(lower_hz, earlier_hz)

    def options_for(self, task: Task) -> dict[str, float]:
        """Return the option that lowers the rate of ``task``, if it needs one."""
        limit_hz = self._limits_hz.get(task.configuration)
        if limit_hz is None or not may_lower_rate(task) or task.options.rate_hz <= limit_hz:
            return {}
        return {"rate_hz": limit_hz}
