"""Track the starts of a node that keeps exiting by design, until it stays up or time is up.

For example, a worker exits as long as its broker is down, or as long as ``System.setup`` has not
made the schema.  ``Logs.restarts_after`` asks Hearsay to start it again, as systemd would.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hearsay.base.wall_clock import loop_deadline
from hearsay.system_under_test.programs.processes.errors import ProcessFailed

RESTART_PAUSE_S: Final = 0.2
"""The pause before the next start, so that a node that exits at once does not hog a processor."""

_PROBATION_MAX_S: Final = 5.0
"""A node that is ready has stayed up after this long, however long its predecessor lived."""


class FailedStarts:
    """The starts of one node that have failed in a row.

    Attributes:
        count: Their number.
        last: How the latest one ended.
        is_expired: Returns whether the node has had its time.
        has_stayed_up: Returns whether the present start seems to be a success.
    """

    def __init__(self, first: ProcessFailed, timeout_s: float) -> None:
        self.count = 0
        self.last = first
        self.is_expired = loop_deadline(timeout_s)
        self.has_stayed_up: Callable[[], bool] = lambda: False
        self._lifetime_s = 0.0

    def record_failure(self, failure: ProcessFailed, lifetime_s: float) -> None:
        self.count += 1
        self.last = failure
        self.has_stayed_up = lambda: False
        self._lifetime_s = lifetime_s

    def record_ready(self) -> None:
        # A worker without a port counts as ready as soon as it runs, even if it is about to exit.
        # So it must also outlive its predecessor.
        self.has_stayed_up = loop_deadline(min(2 * self._lifetime_s, _PROBATION_MAX_S))
