"""Take each lock that should be free, once the system has recovered: locks have no final read.

A lock must be granted at as many nodes as ``LockSpread`` says.  If that is three, a client of n0
takes and releases it, then one of n1 does, and then one of n2 takes it for good.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from itertools import count

from hearsay.base.units import Nanos
from hearsay.driver.ending.recovery import FAILURES_MIN, RecoveryTracker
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


@dataclass(slots=True)
class _Tries:
    """The last acquisitions of one lock.  Nodes go by their numbers.

    Attributes:
        granting_nodes: The nodes whose clients have got the lock.
        failed_ops: The operation that has failed at each node in the latest round that tried it.
        refusals: How often each node has failed since the lock was first granted.
    """

    granting_nodes: set[int] = field(default_factory=set)
    failed_ops: dict[int, int] = field(default_factory=dict)
    refusals: Counter[int] = field(default_factory=Counter)


class FinalLocks:
    """The last acquisitions of a run.  A *round* tries each lock at one node after the other.

    A lock is done once enough nodes have granted it.  So it is after an acquisition with an unknown
    outcome, or a release that did not succeed, since it may be held now.  A refused lock is tried
    until the time for recovery is up, because a lease may still run.
    """

    def __init__(
        self,
        options: DriverOptions,
        *,
        state: RunState,
        processes: ProcessPool,
        recovery: RecoveryTracker,
        limit: RecoveryLimit,
    ) -> None:
        self._options = options
        self._state = state
        self._processes = processes
        self._recovery = recovery
        self._locks = recovery.locks
        self._spread = recovery.lock_spread
        self._limit = limit
        self._silent_nodes = frozenset(recovery.silent_nodes())
        """These let calls time out, as standbys may, so only overdue rounds ask them."""
        self._tries = defaultdict[str, _Tries](_Tries)
        self._untried: dict[int, dict[str, None]] = {}
        """For each node that this round asks, the ordered set of locks that it has yet to get."""
        self._releases = deque[tuple[ProcessId, Release]]()
        """The holders that are to release their locks, so that another node can be asked."""

    def take(self) -> Waiting:
        """Make rounds until all locks are done, and journal it if one stays refused."""
        state, limit = self._state, self._limit
        began = state.now
        for number in count(1):
            state.deadline = FOREVER  # Only the calls have time limits.
            # The system may have kept the lock of a killed holder, who must be able to free it.
            if number > 1:
                yield from self._release_for_killed_holders()

            is_overdue = state.now >= limit.deadline and number >= FAILURES_MIN
            keys = self._open_keys()
            yield from self._try_locks(keys, skipped=() if is_overdue else self._silent_nodes)

            if is_overdue and not self._may_be_unlucky():
                limit.report(self._failure(keys, began))
                return
            if not self._open_keys():
                return
            state.waits_until = limit.last_chance if is_overdue else limit.deadline
            yield from state.sleep(RETRY_DELAY)

    def record_call(self, process: ProcessId, call: CallInFlight, outcome: Outcome) -> None:
        key = call.call.key
        if type(call.call) is Acquire and isinstance(outcome, Ok):
            self._record_grant(process, key, call.node)
            return

        if type(call.call) is Acquire:
            tries = self._tries[key]
            tries.failed_ops[call.node] = call.op
            # Until the first grant, a lease may be the reason, which says nothing about this node.
            if tries.granting_nodes:
                tries.refusals[call.node] += 1
        if not isinstance(outcome, Ok) and outcome.code is Code.TIMED_OUT:
            # Each further call there would leave a lock untested.
            self._untried.pop(call.node, None)

    def _record_grant(self, process: ProcessId, key: str, node: int) -> None:
        granting_nodes = self._tries[key].granting_nodes
        granting_nodes.add(node)
        if len(granting_nodes) < self._spread.nodes_required(key):
            self._releases.append((process, Release(key, process)))
        else:
            for keys in self._untried.values():
                keys.pop(key, None)

    def _open_keys(self) -> list[str]:
        """Return the locks that need another round."""
        return [key for key in self._locks.free_keys() if self._is_open(self._tries[key])]

    @staticmethod
    def _is_open(tries: _Tries) -> bool:
        # Suppose that n0 and n1 have granted a lock, and that a call for another one timed out at
        # n2.  If that earned a new round, each time-out of a system would prolong its run.
        return not tries.granting_nodes or bool(tries.failed_ops)

    def _try_locks(self, keys: list[str], *, skipped: Collection[int]) -> Waiting:
        processes = self._processes
        self._untried = {
            node: dict.fromkeys(key for key in keys if node not in self._tries[key].granting_nodes)
            for node in range(self._options.node_count)
            if node not in skipped
        }
        for key in keys:
            self._tries[key].failed_ops.clear()

        while True:
            self._invoke_due()
            if processes.in_flight:
                yield
                continue

            # With fewer workers than nodes, or after they have moved, some nodes have no worker.
            unasked = [node for node in self._untried if any(self._untried_at(node))]
            if not unasked:
                return
            processes.reopen(processes.free[0], unasked[0])

    def _invoke_due(self) -> None:
        processes = self._processes
        while self._releases:
            holder, release = self._releases.popleft()
            self._dispatch(processes.free_process_of(holder), release)

        for process in tuple(processes.free):
            node = processes.node_index(process)
            if (key := next(self._untried_at(node), None)) is not None:
                del self._untried[node][key]
                self._dispatch(process, Acquire(key, process))

    def _untried_at(self, node: int) -> Iterator[str]:
        """Yield the locks that ``node`` can be asked for now."""
        busy = {pending.call.key for pending in self._processes.in_flight.values()}
        for key in self._untried.get(node, ()):
            if key not in busy and self._locks.should_be_free(key):
                yield key

    def _release_for_killed_holders(self) -> Waiting:
        processes = self._processes
        releases: list[tuple[int, Release]] = []
        for key in self._locks.free_keys():
            if not self._tries[key].granting_nodes:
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

    def _may_be_unlucky(self) -> bool:
        """Return whether a granted lock may fail elsewhere by chance, and there is time to see."""
        if self._state.now >= self._limit.last_chance:
            return False
        keys = self._open_keys()
        if any(self._is_proven_refused(key) for key in keys):
            return False
        granted = (self._tries[key] for key in keys if self._tries[key].granting_nodes)
        return any(self._steadily_refusing(tries) != tries.failed_ops.keys() for tries in granted)

    def _steadily_refusing(self, tries: _Tries) -> set[int]:
        """Return the nodes that keep refusing a lock which another node has granted.

        Suppose that a system fails a third of all calls.  Among a hundred locks, some are then
        refused three times in a row at one node.
        """
        return {
            node
            for node in tries.failed_ops
            if tries.refusals[node] >= FAILURES_MIN
            if not self._recovery.is_chance(failures=tries.refusals[node])
        }

    def _is_proven_refused(self, key: str) -> bool:
        """Return whether too few nodes grant this lock, even if those that were not asked would."""
        if not self._locks.should_be_free(key):
            return False
        tries, node_count = self._tries[key], self._options.node_count
        if not tries.granting_nodes:
            return len(tries.failed_ops) == node_count
        return node_count - len(self._steadily_refusing(tries)) < self._spread.nodes_required(key)

    def _failure(self, keys: list[str], since: Nanos) -> NotRecovered | None:
        """Return the clearest failure among the ``keys`` of the last round, if there is one."""
        events = [self._describe(key, since) for key in keys if self._has_failed(key)]
        return min(events, key=lambda event: (not event.is_violation, event.serving), default=None)

    def _has_failed(self, key: str) -> bool:
        tries = self._tries[key]
        # A lock that was granted is held by now if enough nodes have granted it, or may be held.
        if tries.granting_nodes and not self._locks.should_be_free(key):
            return False
        return bool(tries.failed_ops)

    def _describe(self, key: str, since: Nanos) -> NotRecovered:
        tries = self._tries[key]
        required = self._spread.nodes_required(key) if tries.granting_nodes else 1
        return NotRecovered(
            time=self._state.now,
            service="writes",
            kind="acquire",
            key=key,
            serving=len(tries.granting_nodes),
            required=required,
            since=since,
            ops=tuple(sorted(tries.failed_ops.values())),
            had_served=not tries.granting_nodes or self._spread.has_granted(key, required),
            timeout_ns=self._options.recovery_max if self._is_proven_refused(key) else 0,
        )
