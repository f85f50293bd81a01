"""Decide how long an ending campaign waits for the checks of its last runs."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

AFTER_SIGNAL_S: Final = 7.0
"""The checks are given up this long after a signal.

GitHub kills a cancelled job 10 s after its first signal, and so does ``docker stop``.  The other
three seconds are for the summaries.
"""
WITHOUT_SIGNAL_S: Final = 30.0
"""The checks are given up this long after any other end of the search; a guess."""
ECHO_S: Final = 1.0
"""A signal that follows the first this soon is the same request; a guess.

For example, Ctrl-C reaches both nox and the campaign, and nox passes it on.
"""


class EndDeadline:
    """Knows whether a signal has asked the campaign to end, and by when it must have done so.

    A signal handler only calls ``on_signal``.  The campaign looks at ``is_signalled`` between its
    steps, so that none of them is ever half done.
    """

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._first_signal_s: float | None = None
        self._deadline_s = math.inf

    @property
    def is_signalled(self) -> bool:
        return self._first_signal_s is not None

    @property
    def seconds_left(self) -> float:
        """Return the time for checks; it is negative once the deadline has passed."""
        return self._deadline_s - self._now_s()

    def on_signal(self) -> None:
        """Begin to end; or, if the user asks a second time, wait no longer."""
        if self._first_signal_s is None:
            self._first_signal_s = self._now_s()
            self._limit_to(AFTER_SIGNAL_S)
        elif self._now_s() - self._first_signal_s > ECHO_S:
            self._limit_to(0)

    def on_search_over(self) -> None:
        self._limit_to(WITHOUT_SIGNAL_S)

    def _limit_to(self, seconds: float) -> None:
        self._deadline_s = min(self._deadline_s, self._now_s() + seconds)
