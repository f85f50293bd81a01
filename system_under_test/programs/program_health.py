"""Decide when a client program that still runs is replaced by a new one.

A restart is expensive, and a cold runtime causes the next time-outs, so a program is kept as long
as there is hope.  But one that hangs, or that clings to a dead connection, must not make a healthy
system look unavailable.

A program is *cold* until its first successful call, and *warm* from then on.  The numbers here are
guesses.
"""

from __future__ import annotations

import math
from typing import Final, NamedTuple, Self

from hearsay.base.units import SECOND
from hearsay.histories.calls.call import Indeterminate, Ok, Outcome
from hearsay.histories.op import FOREVER

LATE_ANSWER_WAIT_NS: Final = 5 * SECOND
"""A warm program that is not shared gets this long to answer a call that has timed out.

That outlasts most pauses and elections, after which the answer usually comes.
"""

UNKNOWN_IN_A_ROW_MAX: Final = 5
"""After this many answers "info" in a row, a program has probably lost its only connection."""


_PROGRAMS_PER_RECOVERY: Final = 3
"""A stuck program must be replaced, and its successor succeed, within the time for recovery."""


class ProgramTimeouts(NamedTuple):
    """How long a program may go without a successful call: at first, and once it has had one."""

    cold_ns: int
    warm_ns: int

    @classmethod
    def of(cls, connect_timeout_s: float, recovery_timeout_s: float = math.inf) -> Self:
        warm_s = min(connect_timeout_s, recovery_timeout_s / _PROGRAMS_PER_RECOVERY)
        return cls(round(connect_timeout_s * SECOND), round(warm_s * SECOND))


class ProgramHealth:
    """What one program has done lately.  All times are nanoseconds of one monotonic clock."""

    def __init__(self, started_ns: int, timeouts: ProgramTimeouts, *, is_shared: bool) -> None:
        self._timeouts = timeouts
        self._is_shared = is_shared
        self._has_served = False
        self._failing_since_ns: int | None = started_ns
        """Since when it has been unready, or without a success; ``None`` while it works."""
        self._overdue_since_ns: int | None = None
        """When a call timed out, if it has not answered since."""
        self._unknown_in_a_row = 0

    def record_ready(self) -> None:
        self._failing_since_ns = None

    def record_timeout(self, now_ns: int) -> None:
        self._record_failure(now_ns)
        self._overdue_since_ns = now_ns

    def record_answer(self, outcome: Outcome, now_ns: int) -> None:
        """Record an answer, even if it came too late for its call."""
        self._overdue_since_ns = None
        if isinstance(outcome, Ok):
            self._has_served = True
            self._failing_since_ns = None
        else:
            self._record_failure(now_ns)

        if isinstance(outcome, Indeterminate):
            self._unknown_in_a_row += 1
        else:
            self._unknown_in_a_row = 0

    def _record_failure(self, now_ns: int) -> None:
        if self._failing_since_ns is None:
            self._failing_since_ns = now_ns

    def replace_at_ns(self) -> int:
        """Return when to give up on the program if nothing changes; ``FOREVER`` if it works."""
        if self._failing_since_ns is None:
            return FOREVER
        cold_ns, warm_ns = self._timeouts
        latest_ns = self._failing_since_ns + (warm_ns if self._has_served else cold_ns)

        # The quicker rules do not apply to a program that has never served, so that an outage or a
        # slow first call cannot cause one restart after the other.
        if self._is_shared or not self._has_served:
            return latest_ns
        if self._unknown_in_a_row >= UNKNOWN_IN_A_ROW_MAX:
            return self._failing_since_ns  # That is in the past, so it means at once.
        if self._overdue_since_ns is not None:
            return min(latest_ns, self._overdue_since_ns + LATE_ANSWER_WAIT_NS)
        return latest_ns
