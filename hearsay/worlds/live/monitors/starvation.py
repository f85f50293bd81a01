"""Tell whether a live run is starved of CPU, which makes any system and any client look slow."""

from __future__ import annotations

from typing import Final

from hearsay.base.operating_system import run_queue_seconds, throttled_seconds
from hearsay.base.wall_clock import monotonic_seconds

_STARVED_SHARE_MIN: Final = 1 / 3
_STARVED_MIN_S: Final = 3.0
"""The start of the nodes alone may use up all cores for a few seconds.  Both values are guesses."""


class StarvationMeter:
    """Measures for how long the calling thread, or its cgroup, has to wait for a core."""

    def __init__(self) -> None:
        self._began_s = monotonic_seconds()
        self._throttled_s = throttled_seconds()
        self._queued_s = run_queue_seconds()

    def describe(self) -> str:
        """Say that the run has been starved since this object was made, with the remedy; or ""."""
        limit_s = max(_STARVED_MIN_S, _STARVED_SHARE_MIN * (monotonic_seconds() - self._began_s))
        if throttled_seconds() - self._throttled_s > limit_s:
            cause = "its container or cgroup kept using up its quota"
        elif run_queue_seconds() - self._queued_s > limit_s:
            cause = "all cores were busy"
        else:
            return ""
        return (
            f"the run was starved of CPU, because {cause}; give it more CPU, or lower --jobs in a"
            " campaign"
        )
