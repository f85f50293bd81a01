"""Keep the time that a healed system has for its recovery, and journal it if that was in vain."""

from __future__ import annotations

from collections.abc import Callable

from hearsay.base.units import Nanos
from hearsay.driver.ending.recovery import RecoveryTracker
from hearsay.driver.outbox import Outbox
from hearsay.driver.run_state import RunState
from hearsay.histories.cluster.event import NotRecovered
from hearsay.histories.op import FOREVER


class RecoveryLimit:
    """The times of one recovery, which begins now.  They all follow from ``recovery_max``.

    The shares of that time which the steps get are guesses.

    Attributes:
        deadline: A call that begins after this time, and fails, counts against the system.
        reads_deadline: Until then, writes wait for reads to be served, so that they hide no loss.
        is_missed: Whether the journal says that the system has not recovered.
    """

    def __init__(
        self, recovery_max: Nanos, *, state: RunState, outbox: Outbox, recovery: RecoveryTracker
    ) -> None:
        self.deadline = Nanos(state.now + recovery_max)
        self.reads_deadline = FOREVER
        self.is_missed = False
        self._healed_at = state.now
        self._recovery_max = recovery_max
        self._step_min_ns = recovery_max // 4
        """Reads and writes each get this long, even if an earlier step has used up the time."""
        self._state = state
        self._outbox = outbox
        self._recovery = recovery

    @property
    def last_chance(self) -> Nanos:
        """Return when the run gives up on the calls that would prove a missed deadline."""
        return Nanos(self.deadline + self._recovery_max)

    def begin_reads(self) -> None:
        """Give the reads half of the time that is left."""
        left_ns = max(self.deadline - self._state.now, self._step_min_ns)
        self.reads_deadline = Nanos(self._state.now + left_ns // 2)

    def begin_writes(self) -> None:
        """Make sure that the workload gets some time, since a few calls can fail by chance."""
        earliest = Nanos(self._state.now + self._step_min_ns)
        self.deadline = max(self.deadline, earliest, self._state.aftermath_until)

    def postpone(self, postponed: Callable[[Nanos], Nanos]) -> None:
        """Move each time to ``postponed(time)``, after a pause of Hearsay itself."""
        self.reads_deadline = postponed(self.reads_deadline)
        # Only a call after the aftermath can show that the system has not recovered.
        self.deadline = max(postponed(self.deadline), self._state.aftermath_until)

    def warm_up_timeout_ns(self) -> int:
        """Return the time for a call whose connection may be new; it grows as the recovery goes on.

        Suppose that the first call on each connection takes 2 s, and the time-out is 0.5 s.  Each
        time-out replaces the client, so no call would ever be served.
        """
        since_healing_ns = self._state.now - self._healed_at
        left_in_phase_ns = self._state.deadline - self._state.now
        return min(since_healing_ns, self._step_min_ns, left_in_phase_ns)

    def report_violation(self) -> None:
        """Journal it if the calls so far prove that the system has missed the deadline."""
        self.report(self._recovery.violation(self._state.now, self.deadline))

    def report_unproven_failure(self) -> None:
        """Journal calls that kept failing without such a proof; the run is then inconclusive."""
        self.report(self._recovery.unproven_failure(self._state.now, self.deadline))

    def report(self, failure: NotRecovered | None) -> None:
        """Journal ``failure``, unless an earlier one is there."""
        if failure is not None and not self.is_missed:
            self.is_missed = True
            self._outbox.journal(failure)
