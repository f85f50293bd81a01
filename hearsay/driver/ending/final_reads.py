"""Read everything at every node, and again for as long as that may still show more."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from hearsay.base.units import SECOND, Nanos
from hearsay.driver.caller import Caller
from hearsay.driver.ending.reading_progress import ReadingProgress, Uncertainty
from hearsay.driver.ending.recovery import RecoveryTracker
from hearsay.driver.ending.recovery_limit import RecoveryLimit
from hearsay.driver.in_flight import CallInFlight
from hearsay.driver.options import DriverOptions
from hearsay.driver.process_pool import ProcessPool
from hearsay.driver.read_back import ReadBack
from hearsay.driver.run_state import RETRY_INTERVAL, RunState, Waiting
from hearsay.histories.calls.call import Ok, Outcome
from hearsay.histories.journal.pairing import pair_events
from hearsay.workloads.generators.base import Phases
from hearsay.workloads.generators.final_reads import read_all

# All times here are guesses.
FUTILE_ROUND_NS: Final = SECOND
"""A round gets only this long if no answer is to be expected, so that a failed run ends soon."""

MALFORMED_ROUND_NS: Final = 2 * SECOND
"""A round ends after this time if it gets nothing but malformed answers.

Most workloads give up sooner, but a queue is drained until it is empty.
"""

LAG_PAUSE_MIN_NS: Final = SECOND // 2
"""The first pause before reads that lack a write are repeated.  Later pauses about double."""


class FinalReads:
    """The final reads, which begin now.  A *round* makes each of them at every node.

    Args:
        is_last: False if the workload goes on after them, and they can be made once more then.
        has_served_read: Whether the system has served a read while the driver waited for one.

    Attributes:
        evidence_from: When the reads began that the checkers are to take for the final ones.
        evidence_until: When they were over, if the workload went on after them.
        has_failed_reads: Whether some reads that must be served have failed in the latest round.
        uncertainty: Why the writes that they lack may not be lost, if there is such a reason.
    """

    def __init__(
        self,
        options: DriverOptions,
        *,
        state: RunState,
        processes: ProcessPool,
        caller: Caller,
        read_back: ReadBack,
        recovery: RecoveryTracker,
        limit: RecoveryLimit,
        is_last: bool,
        has_served_read: bool,
    ) -> None:
        self.evidence_from = state.now
        self.evidence_until: Nanos | None = None
        self.has_failed_reads = False
        self.uncertainty: Uncertainty | None = None
        self._options = options
        self._state = state
        self._processes = processes
        self._caller = caller
        self._read_back = read_back
        self._recovery = recovery
        self._limit = limit
        self._is_last = is_last
        self._has_served_read = has_served_read
        self._has_answer = False
        self._is_given_up = False
        self._first_round_began = self._round_began = state.now
        # A system that keeps showing new writes gets twice its time for recovery, and no more.
        self._progress = ReadingProgress(
            advanced_at=state.now, deadline=Nanos(state.now + 2 * options.recovery_max)
        )

    def read(self) -> Waiting:
        """Make rounds of reads while some are not served, or while they lack a write."""
        state = self._state
        # A *thorough* round gives each call more time, and needs more empty answers before it ends.
        # Repeated rounds always are, and the first only if the verdict may depend on it.
        is_thorough = self._is_last and not self._limit.is_missed
        has_awaited_late_writes = False
        while True:
            yield from self._read_round(is_thorough=is_thorough)
            is_whole_round = not state.has_expired
            if has_awaited_late_writes and is_whole_round:
                self.evidence_from = (
                    self._round_began
                )  # What the earlier rounds lacked was only late.
            self.has_failed_reads = self._recovery.have_reads_failed(self._round_began)
            if self._is_last:
                self._limit.report_violation()

            if self._can_retry_failed_reads():
                state.waits_until = self._service_deadline()
                yield from state.sleep(RETRY_INTERVAL)
            elif not self._may_lack_writes(is_whole_round=is_whole_round):
                break  # The reads have shown everything.
            elif self._can_wait_for_late_writes():
                has_awaited_late_writes = True
                state.waits_until = self._writes_deadline()
                yield from state.sleep(self._lag_pause_ns())
            else:  # Writes are missing, and the time for them is up.
                self.uncertainty = self._progress.uncertainty()
                break

            is_thorough = True
            self._processes.reopen_all(first_node=0)

        if not self._is_last:
            self.evidence_until = state.now

    def record_call(self, call: CallInFlight, outcome: Outcome, node: str) -> None:
        """Record the end of a final read, which ``node`` has answered if it has succeeded."""
        if type(outcome) is Ok:
            self._record_answer(call, outcome, node)
        elif not self._has_answer and self._state.now >= self._round_began + MALFORMED_ROUND_NS:
            self._is_given_up = self._recovery.gets_only_malformed_answers(call.call)

    def _record_answer(self, call: CallInFlight, outcome: Ok, node: str) -> None:
        self._has_answer = True
        now, progress = self._state.now, self._progress
        ops_during_call = range(call.op, self._processes.next_op)
        progress.record(node, call.call, outcome, ops_during_call, now)

        # A long queue may take minutes to drain, so a round goes on while it shows something new.
        has_just_advanced = progress.advanced_at == now
        if has_just_advanced and not progress.advanced_after_deadline:
            self._state.deadline = Nanos(now + self._options.final_max)

    def postpone(self, postponed: Callable[[Nanos], Nanos]) -> None:
        """Give late writes back the time in which Hearsay did not run, and perhaps no node did."""
        self._progress.advanced_at = postponed(self._progress.advanced_at)
        self._progress.deadline = postponed(self._progress.deadline)

    def _read_round(self, *, is_thorough: bool) -> Waiting:
        options, state = self._options, self._state
        self._round_began = state.now
        self._is_given_up = False
        duration_ns = FUTILE_ROUND_NS if self._is_futile() else options.final_max
        state.deadline = Nanos(state.now + duration_ns)

        # Usually every node has a worker, and this loop runs once.  Two workers for four nodes read
        # at n0 and n1 first, and then at n2 and n3.
        for first_node in range(0, options.node_count, options.concurrency):
            if options.concurrency < options.node_count:
                self._processes.reopen_all(first_node=first_node)
            yield from self._read_at_current_nodes(is_thorough=is_thorough)

        # The nodes may have refused reads only because of too many connections.
        if options.is_overload:
            self._processes.replace_clients(in_use_since=self._round_began, now=state.now)

    def _is_futile(self) -> bool:
        if self._has_served_read:
            return False
        return self._limit.is_missed or self._recovery.lacks_quorum

    def _read_at_current_nodes(self, *, is_thorough: bool) -> Waiting:
        caller = self._caller
        of_unknown_transactions = read_all(self._read_back.joint_reads())
        reads = Phases((of_unknown_transactions, caller.new_final_generator()))
        caller.switch_to(reads, repeats_reads=is_thorough)
        while not (self._state.has_expired or self._is_given_up):
            caller.invoke_due(timeout_min_ns=self._thorough_timeout_ns() if is_thorough else 0)
            if caller.is_exhausted:
                break
            yield

        while self._processes.in_flight:
            yield

    def _thorough_timeout_ns(self) -> int:
        if self._options.has_final_check:
            return self._options.recovery_max  # The check may itself wait for the recovery.
        return self._limit.warm_up_timeout_ns()

    def _can_retry_failed_reads(self) -> bool:
        """Return whether reads have failed that there is still time and reason to repeat."""
        if not self.has_failed_reads or self._limit.is_missed:
            return False
        return self._state.now < self._service_deadline()

    def _service_deadline(self) -> Nanos:
        return self._limit.last_chance if self._is_last else self._limit.reads_deadline

    def _may_lack_writes(self, *, is_whole_round: bool) -> bool:
        # A round that was cut short while it still delivered has not seen all that there is.
        if not is_whole_round and self._progress.advanced_after_deadline:
            return True
        lacks_writes = self._options.lacks_writes
        if lacks_writes is None:
            return False  # Reads must not be stale, so what they lack now is lost.
        history = pair_events(self._processes.events)
        return lacks_writes(replace(history, last_reads_from=self.evidence_from))

    def _can_wait_for_late_writes(self) -> bool:
        """Return whether a missing write may yet appear, as a job does that waits in a backlog.

        It is lost only if a round lacks it after nothing new has come for ``recovery_max``.
        """
        if self._progress.advanced_after_deadline:
            return False
        return self._round_began < self._writes_deadline()

    def _writes_deadline(self) -> Nanos:
        return Nanos(self._progress.advanced_at + self._options.recovery_max)

    def _lag_pause_ns(self) -> int:
        # The longest pause still leaves about ten rounds before a write counts as lost.
        elapsed_ns = self._state.now - self._first_round_began
        return min(elapsed_ns + LAG_PAUSE_MIN_NS, self._options.recovery_max // 10)
