"""Track the starts of a node that keeps exiting by design, until it stays up or time is up.

For example, a worker exits as long as its broker is down, or as long as ``System.setup`` has not
made the schema.  ``Logs.restarts_after`` asks Hearsay to start it again, as systemd would.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hearsay.base.wall_clock import loop_deadline
from hearsay.system_under_test.programs.processes.errors import ProcessFailed

# These numbers are guesses.
RESTART_PAUSE_S: Final = 0.2
"""The pause before the next start, so that a node that exits at once does not hog a processor."""

_PROBATION_FACTOR: Final = 2
"""If a node's last process lived for 1 s, the new one has stayed up after 2 s."""
_PROBATION_MAX_S: Final = 5.0
"""A new process has stayed up after this long, however long the last one lived."""


class FailedStarts:
    """The starts of one node that have failed in a row.

    Attributes:
        count: Their number.
        last: How the latest one ended.
    """

    def __init__(self, first: ProcessFailed, timeout_s: float) -> None:
        self.count = 0
        self.last = first
        self._is_expired = loop_deadline(timeout_s)
        self._is_probation_over: Callable[[], bool] | None = None
        self._lifetime_s = 0.0

    def is_expired(self) -> bool:
        """Return whether the node has had its time to start."""
        return self._is_expired()

    def renew_deadline(self, timeout_s: float) -> None:
        self._is_expired = loop_deadline(timeout_s)

    def has_stayed_up(self) -> bool:
        """Return whether the present start seems to be a success."""
        return self._is_probation_over is not None and self._is_probation_over()

    def record_failure(self, failure: ProcessFailed, lifetime_s: float) -> None:
        self.count += 1
        self.last = failure
        self._is_probation_over = None
        self._lifetime_s = lifetime_s

    def record_ready(self) -> None:
        # A worker without a port counts as ready as soon as it runs, even if it is about to exit.
        # So it must also outlive its last process.
        probation_s = min(_PROBATION_FACTOR * self._lifetime_s, _PROBATION_MAX_S)
        self._is_probation_over = loop_deadline(probation_s)
