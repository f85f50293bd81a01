"""Take each lock that should be free, once the system has recovered: locks have no final read."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count

from hearsay.base.units import Nanos
from hearsay.driver.ending.free_locks import FreeLocks
from hearsay.driver.ending.recovery import FAILURES_MIN
from hearsay.driver.ending.recovery_limit import RecoveryLimit
from hearsay.driver.in_flight import CallInFlight
from hearsay.driver.options import DriverOptions
from hearsay.driver.process_pool import ProcessPool
from hearsay.driver.run_state import RunState, Waiting
from hearsay.histories.calls.call import Acquire, Call, Code, Ok, Outcome, Release
from hearsay.histories.cluster.event import NotRecovered
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import Invoke
from hearsay.workloads.generators.final_reads import RETRY_DELAY


class FinalLocks:
    """The last acquisitions of a run.  A *round* tries each lock at one node after the other.

    A lock is done once it is granted.  So it is after an unknown outcome, since it may be held now.
    A refused lock is tried until the time for recovery is up, because a lease may still run.
    """

    def __init__(
        self,
        options: DriverOptions,
        locks: FreeLocks,
        *,
        state: RunState,
        processes: ProcessPool,
        limit: RecoveryLimit,
        silent_nodes: set[int],
    ) -> None:
        """``silent_nodes`` let calls time out, as standbys may; only the last round asks them."""
        self._options = options
        self._locks = locks
        self._state = state
        self._processes = processes
        self._limit = limit
        self._silent_nodes = frozenset(silent_nodes)
        self._nodes: list[int] = []
        """The nodes that this round asks."""
        self._failures: dict[str, dict[int, int]] = {}
        """For each lock that this round has not got, the operation that failed at each node."""

    def take(self) -> Waiting:
        """Make rounds until all locks are done, and journal it if one stays refused."""
        state, limit = self._state, self._limit
        began = state.now
        for number in count(1):
            state.deadline = FOREVER  # Only the calls have time limits.
            # The system may have kept the lock of a killed holder, who must be able to free it.
            if number > 1:
                yield from self._release_for_killed_holders()

            is_last = state.now >= limit.deadline and number >= FAILURES_MIN
            skipped = () if is_last else self._silent_nodes
            self._nodes = [node for node in range(self._options.node_count) if node not in skipped]
            yield from self._try_locks()

            if is_last:
                limit.report(self._failure(began))
            if is_last or not self._locks.free_keys():
                return
            state.waits_until = limit.deadline
            yield from state.sleep(RETRY_DELAY)

    def record_call(self, call: CallInFlight, outcome: Outcome) -> None:
        if type(call.call) is not Acquire:
            return
        if isinstance(outcome, Ok):
            del self._failures[call.call.key]
            return

        self._failures[call.call.key][call.node] = call.op
        if outcome.code is Code.TIMED_OUT and call.node in self._nodes:
            self._nodes.remove(call.node)  # Each further call there would leave a lock untested.

    def _try_locks(self) -> Waiting:
        processes = self._processes
        self._failures = {key: {} for key in self._locks.free_keys()}
        while self._nodes:
            for process in tuple(processes.free):
                node = processes.node_index(process)
                if (key := next(self._untried_at(node), None)) is not None:
                    self._dispatch(process, Acquire(key, process))
            if processes.in_flight:
                yield
                continue

            # With fewer workers than nodes, or after they have moved, some nodes have no worker.
            unasked = [node for node in self._nodes if any(self._untried_at(node))]
            if not unasked:
                break
            processes.reopen(processes.free[0], unasked[0])

        while processes.in_flight:
            yield

    def _untried_at(self, node: int) -> Iterator[str]:
        """Yield the locks that ``node`` can be asked for now."""
        if node not in self._nodes:
            return
        busy = {pending.call.key for pending in self._processes.in_flight.values()}
        for key, failures in self._failures.items():
            if node not in failures and key not in busy and self._locks.should_be_free(key):
                yield key

    def _release_for_killed_holders(self) -> Waiting:
        processes = self._processes
        releases: list[tuple[int, Release]] = []
        for key in self._locks.free_keys():
            releases += self._locks.killed_holders(key)

        for node, release in releases:
            at_node = processes.free_by_node().get(node)
            process = processes.reopen(processes.free[0], node) if at_node is None else at_node
            self._dispatch(process, release)
            while processes.in_flight:
                yield

    def _dispatch(self, process: ProcessId, call: Call) -> None:
        timeout_ns = self._limit.warm_up_timeout_ns()
        self._processes.dispatch(Invoke(process, call), self._state.now, timeout_min_ns=timeout_ns)

    def _failure(self, since: Nanos) -> NotRecovered | None:
        """Return a lock that the last round has not got.  It proves a violation if all refused."""
        failed = [key for key, failures in self._failures.items() if failures]
        if not failed:
            return None
        refused = [
            key
            for key in failed
            if self._locks.should_be_free(key)
            if len(self._failures[key]) == self._options.node_count
        ]
        key = (refused or failed)[0]
        return NotRecovered(
            time=self._state.now,
            service="writes",
            kind="acquire",
            key=key,
            since=since,
            ops=tuple(sorted(self._failures[key].values())),
            timeout_ns=self._options.recovery_max if refused else 0,
        )
