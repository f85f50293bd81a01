"""Take a healed system through the end of its run.  ``Ending._run`` lists the steps."""

from __future__ import annotations

from collections.abc import Callable, Generator
from enum import Enum, auto
from typing import Final

from hearsay.base.units import SECOND, Nanos
from hearsay.driver.caller import Caller
from hearsay.driver.effects import AwaitCatchUp, ProbeConnectivity
from hearsay.driver.ending.final_locks import FinalLocks
from hearsay.driver.ending.final_reads import FinalReads
from hearsay.driver.ending.recovery import RecoveryTracker
from hearsay.driver.ending.recovery_calls import RecoveryCalls
from hearsay.driver.ending.recovery_limit import RecoveryLimit
from hearsay.driver.in_flight import CallInFlight
from hearsay.driver.options import DriverOptions
from hearsay.driver.outbox import Outbox
from hearsay.driver.process_pool import ProcessPool
from hearsay.driver.read_back import ReadBack
from hearsay.driver.run_state import RETRY_INTERVAL, Phase, RunState, Waiting
from hearsay.histories.calls.call import Outcome
from hearsay.histories.calls.op_classes import kind_of
from hearsay.histories.cluster.event import LagChecked, Wait
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import Calls, Invoke, Repeat, Stagger

# These three times are guesses.
UNFAILED_NEEDS_WAIT_NS: Final = 2 * SECOND
"""A kind of call or a key that has not failed since healing is waited for only this long.

So healthy runs stay short.
"""

CATCH_UP_AFTER_WRITES_NS: Final = 2 * SECOND
"""Nodes that have lagged until the deadline get this much more time, after a few writes."""

CATCH_UP_MARGIN: Final = Nanos(12 * SECOND)
"""The driver waits this much longer than ``AwaitCatchUp.until`` for the result.

The run asks the cluster whether it has caught up, and then which nodes it is waiting for.  If the
cluster does not answer, both questions time out.
"""


class _ReadWait(Enum):
    """How the wait for the first read after healing has ended."""

    UNDECIDED = auto()
    """There was no such wait, or no node had to serve the read."""
    SERVED = auto()
    IN_VAIN = auto()


class Ending:
    """The end of one run, from the moment at which its faults have been healed.

    Args:
        expire_calls: Ends the calls in flight whose deadlines have passed.
    """

    def __init__(
        self,
        options: DriverOptions,
        *,
        state: RunState,
        outbox: Outbox,
        processes: ProcessPool,
        caller: Caller,
        read_back: ReadBack,
        recovery: RecoveryTracker,
        expire_calls: Callable[[], None],
    ) -> None:
        self.limit = RecoveryLimit(
            options.recovery_max, state=state, outbox=outbox, recovery=recovery
        )
        self._options = options
        self._state = state
        self._outbox = outbox
        self._processes = processes
        self._caller = caller
        self._read_back = read_back
        self._recovery = recovery
        self._expire_calls = expire_calls

        workload = caller.generator
        self._workload = workload.inner if isinstance(workload, Stagger) else workload
        """The rest of the workload's calls, without the limit on their rate."""
        self._recovery_calls: RecoveryCalls | None = None
        self._final_reads: FinalReads | None = None
        self._final_locks: FinalLocks | None = None
        self._is_connected = False
        self._connectivity_error: str | None = None
        self._lag_result: bool | None = None
        """The answer to ``AwaitCatchUp``: whether the nodes have caught up; ``None`` until then."""
        self._steps = self._run()

    def advance(self) -> None:
        """Do what is due.  After the last step, the run is in the phase ``CLOSING``."""
        state = self._state
        if not state.is_aborted:
            next(self._steps, None)
        if state.is_aborted:  # That step, too, may have aborted the run.
            state.enter(Phase.CLOSING)

    def postpone(self, postponed: Callable[[Nanos], Nanos]) -> None:
        """Move each deadline to ``postponed(time)``."""
        self.limit.postpone(postponed)
        if self._final_reads is not None:
            self._final_reads.postpone(postponed)

    def record_call(
        self, process: ProcessId, call: CallInFlight, outcome: Outcome, node: str
    ) -> None:
        """Record the end of a call, which ``node`` has answered if it has succeeded."""
        if self._final_locks is not None:
            self._final_locks.record_call(process, call, outcome)
        elif self._recovery_calls is not None:
            self._recovery_calls.record_call(process, outcome)
        elif self._final_reads is not None:
            self._final_reads.record_call(call, outcome, node)

    def record_connectivity(self, error: str | None) -> None:
        # A node that stays down would fill the report with sixty equal lines.
        if error not in (None, self._connectivity_error):
            self._state.note(f"not connected: {error}")
        self._connectivity_error = error

        if self._state.phase is Phase.PROBING:
            self._is_connected = error is None
            self._state.retry_at = Nanos(self._state.now + RETRY_INTERVAL)

    def record_lag(
        self, detail: str, waits: tuple[Wait, ...], *, caught_up: bool, leader: str | None
    ) -> None:
        state = self._state
        if state.phase is Phase.CATCHING_UP:
            self._lag_result = caught_up
        # After an interrupt, the nodes have had too little time to catch up.
        elif state.phase is Phase.CHECKING_LAG and not state.is_aborted:
            self._lag_result = caught_up
            reads_from, reads_until = self._final_reads_interval()
            checked = LagChecked(
                time=state.now,
                caught_up=caught_up,
                detail=detail,
                waits=waits,
                last_reads_from=reads_from,
                last_reads_until=reads_until,
                timeout_ns=0 if caught_up else self._options.recovery_max,
                leader=leader,
            )
            self._outbox.journal(checked)

    def _run(self) -> Waiting:
        yield from self._await_connectivity()
        self._recovery.record_healing(self._processes.next_op, self._read_back.protected_keys)
        self.limit.begin_reads()
        read_wait = yield from self._await_reads()

        # The final reads come first, because a write could overwrite the evidence of a loss.  But
        # some systems serve reads only after a write, and a user's checker may need them last.
        caught_up = True  # No lag has been seen yet.
        if read_wait is not _ReadWait.IN_VAIN and not self._options.must_end_with_reads:
            caught_up = yield from self._let_nodes_converge()
            yield from self._read_finally(read_wait, is_last=False)

        # A node may need a write to notice that it lags.  But many writes could also free a node
        # that would never have caught up, and so hide that bug.  So it gets only a few: one success
        # for each kind of call.
        if not caught_up:
            yield from self._test_recovery(only_kinds=True)
            caught_up = yield from self._await_catch_up(CATCH_UP_AFTER_WRITES_NS)

        if caught_up:
            yield from self._test_recovery(only_kinds=False)

        if self._needs_final_reads():
            caught_up = yield from self._let_nodes_converge()
            yield from self._read_finally(read_wait, is_last=True)
        assert self._final_reads is not None
        if (uncertainty := self._final_reads.uncertainty) is not None:
            self._state.note(uncertainty.text, uncertainty.topic)
        self.limit.report_unproven_failure()
        yield from self._take_free_locks()

        # Nodes that have lagged for the whole time of the recovery do not get that time again.
        yield from self._check_lag(self._options.recovery_max if caught_up else 0)
        self._state.enter(Phase.CLOSING)

    def _await_connectivity(self) -> Waiting:
        state = self._state
        state.retry_at = state.now
        while not (state.has_expired or self._is_connected):
            if state.now >= state.retry_at:
                state.retry_at = FOREVER
                self._outbox.add(ProbeConnectivity())
            yield

    def _await_reads(self) -> Generator[None, None, _ReadWait]:
        """Repeat the first of the final reads until it is served, or half the time is up."""
        state, caller, recovery = self._state, self._caller, self._recovery
        first, _ = caller.peek(caller.new_final_generator(), self._processes.free)
        if not isinstance(first, Invoke):
            return _ReadWait.UNDECIDED
        # If the final calls are a user's check, that fails when it is made too early.
        if self._options.has_final_check:
            return _ReadWait.UNDECIDED
        # Some workloads give the nodes a *quiet period* without calls, in which they must converge.
        has_latest_read_failed = recovery.lacks_service.get("reads", False)
        if self._options.final_pause and not has_latest_read_failed:
            # A read could repair what the quiet period is to bring out.
            return _ReadWait.UNDECIDED

        # Other keys take turns with it, since that one key may be all that is broken.
        kind = kind_of(first.call)
        others = [read for read in self._read_back.latest_reads() if kind_of(read) == kind]
        calls = self._begin_recovery_calls(Phase.READING, self.limit.reads_deadline)

        def goes_on() -> bool:
            if state.has_expired:
                return False
            if calls.has_succeeded:
                # One node serves, but another one that fails may still be starting.
                return recovery.have_reads_failed(since=calls.began, kind=kind)
            if calls.has_failed:
                # One try is enough if no node has to serve such reads, as when a majority is dead.
                return recovery.expects(kind)
            return True  # No read has ended yet.

        yield from calls.make(Repeat(Calls([first.call, *others])), goes_on)
        self._recovery_calls = None
        if calls.has_succeeded:
            return _ReadWait.SERVED
        return _ReadWait.IN_VAIN if state.has_expired else _ReadWait.UNDECIDED

    def _let_nodes_converge(self) -> Generator[None, None, bool]:
        """Wait for the quiet period, if any, and for the nodes; return whether they caught up."""
        state, pause_ns = self._state, self._options.final_pause
        if pause_ns:
            state.enter(Phase.QUIET)
            yield from state.sleep(pause_ns)
        return (yield from self._await_catch_up(self.limit.deadline - state.now))

    def _read_finally(self, read_wait: _ReadWait, *, is_last: bool) -> Waiting:
        self._state.enter(Phase.FINAL)
        self._final_reads = FinalReads(
            self._options,
            state=self._state,
            processes=self._processes,
            caller=self._caller,
            read_back=self._read_back,
            recovery=self._recovery,
            limit=self.limit,
            is_last=is_last,
            has_served_read=read_wait is _ReadWait.SERVED,
        )
        yield from self._final_reads.read()

    def _test_recovery(self, *, only_kinds: bool) -> Waiting:
        """Go on with the workload, gently, until ``RecoveryTracker`` awaits no more calls.

        With ``only_kinds``, stop once each kind of call is served at enough nodes, and ignore
        single keys and failure rates.
        """
        state, limit, recovery = self._state, self.limit, self._recovery
        limit.begin_writes()
        calls = self._begin_recovery_calls(Phase.RECOVERING, limit.deadline)

        def is_undecided() -> bool:
            return not limit.is_missed and state.now < limit.last_chance

        def watch_limit() -> None:
            limit.report_violation()
            if is_undecided() and state.has_expired:
                state.waits_until = limit.last_chance

        def goes_on() -> bool:
            if not is_undecided():
                return False
            if not only_kinds and recovery.awaits_rates(limit.deadline):
                return True
            return recovery.awaits_calls(
                first_op=calls.first_op,
                next_op=self._processes.next_op,
                only_failing=state.now >= calls.began + UNFAILED_NEEDS_WAIT_NS,
                only_kinds=only_kinds,
            )

        # Keep only the rest of the workload, because no value may be written a second time.
        self._workload = yield from calls.make(self._workload, goes_on, before_step=watch_limit)
        self._recovery_calls = None

    def _take_free_locks(self) -> Waiting:
        recovery = self._recovery
        # A lock may be gone with a dead node, and a system that is down refuses any lock.
        if not self._options.takes_free_locks or recovery.absent_nodes or self.limit.is_missed:
            return

        self._caller.switch_to(Calls(()))  # No generator is to learn of these calls.
        self.limit.begin_writes()
        self._state.enter(Phase.RECOVERING, self.limit.deadline)
        self._final_locks = FinalLocks(
            self._options,
            state=self._state,
            processes=self._processes,
            recovery=recovery,
            limit=self.limit,
        )
        yield from self._final_locks.take()

    def _needs_final_reads(self) -> bool:
        if self._final_reads is None:
            return True
        # The reads that failed may be served by now.  If not, they have yet to prove a violation.
        return self._final_reads.has_failed_reads and not self.limit.is_missed

    def _await_catch_up(self, duration_ns: int) -> Generator[None, None, bool]:
        """Return whether the nodes are known to have caught up within ``duration_ns``."""
        result = yield from self._await_lag_result(Phase.CATCHING_UP, duration_ns)
        return result is True

    def _check_lag(self, duration_ns: int) -> Waiting:
        """Wait for the nodes a last time; in this phase, ``record_lag`` journals the result."""
        result = yield from self._await_lag_result(Phase.CHECKING_LAG, duration_ns)
        if result is None:
            self._state.note("the check whether the nodes agree did not finish in time")

    def _await_lag_result(
        self, phase: Phase, duration_ns: int
    ) -> Generator[None, None, bool | None]:
        """Return whether the nodes have caught up; ``None`` if no result comes in time."""
        state = self._state
        until = Nanos(state.now + max(0, duration_ns))
        state.enter(phase, Nanos(until + CATCH_UP_MARGIN))
        self._lag_result = None
        self._outbox.add(AwaitCatchUp(until))
        while not (self._has_lag_result() or state.has_expired):
            yield
        return self._lag_result

    def _has_lag_result(self) -> bool:
        return self._lag_result is not None

    def _begin_recovery_calls(self, phase: Phase, deadline: Nanos) -> RecoveryCalls:
        self._state.enter(phase, deadline)
        self._recovery_calls = RecoveryCalls(
            state=self._state,
            processes=self._processes,
            caller=self._caller,
            recovery=self._recovery,
            limit=self.limit,
            expire_calls=self._expire_calls,
        )
        return self._recovery_calls

    def _final_reads_interval(self) -> tuple[Nanos | None, Nanos | None]:
        reads = self._final_reads
        assert reads is not None, "the final reads come before the check for replication lag"
        if reads.uncertainty is not None:
            return None, None  # Without final reads, no checker declares a loss.
        return reads.evidence_from, reads.evidence_until
