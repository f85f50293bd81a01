"""Make the calls that find out whether a healed system serves, without putting it under load.

Two times matter.  In the *second half* of a phase, the nodes take turns, and calls are steered to
the nodes that tell most.  And the recovery is *overdue* once the time that the system has for it is
up: from then on, a call that fails counts against the system.
"""

from __future__ import annotations

from collections import Counter, abc
from collections.abc import Callable
from typing import Final

from hearsay.base.units import Nanos
from hearsay.driver.caller import Caller
from hearsay.driver.ending.recovery import RecoveryTracker
from hearsay.driver.ending.recovery_limit import RecoveryLimit
from hearsay.driver.process_pool import ProcessPool
from hearsay.driver.run_state import RETRY_INTERVAL, RunState
from hearsay.histories.calls.call import Call, Code, Ok, Outcome
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import PENDING, Decision, Exhausted, Generator, Invoke

# These three numbers are guesses.
QUICK_CALLS_MAX: Final = 400
"""During the first this many calls of a phase, a node gets its next call right after a success.

Later it waits for ``RETRY_INTERVAL``.  Healthy runs need no more calls than this.
"""

OVERDUE_QUICK_CALLS_MAX: Final = 2000
"""When the recovery becomes overdue, this many calls are quick once more.

A key that still fails must then be tried at every node, and the workload may choose it for only one
call in a hundred.
"""

RECONNECT_FAILURES: Final = 10
"""A client is replaced after this many failures, because it may have a dead socket."""

_AT_ONCE_NS: Final = 1


class RecoveryCalls:
    """The calls of the current phase, one at a time at each node.  Nodes go by their numbers.

    Attributes:
        began: When the phase began.
        first_op: The number of its first operation.
        has_succeeded: Whether one of its calls has succeeded.
    """

    def __init__(
        self,
        *,
        state: RunState,
        processes: ProcessPool,
        caller: Caller,
        recovery: RecoveryTracker,
        limit: RecoveryLimit,
        expire_calls: Callable[[], None],
    ) -> None:
        self.began = state.now
        self.first_op = processes.next_op
        self.has_succeeded = False
        self._state = state
        self._processes = processes
        self._caller = caller
        self._recovery = recovery
        self._limit = limit
        self._expire_calls = expire_calls
        # The first call must be later than the last final read, so that they can be told apart.
        self._first_call_at = Nanos(state.now + 1)
        self._next_call_at: dict[int, Nanos] = {}
        """When each node that has had a call gets its next; ``FOREVER`` while it has one."""
        self._failures = Counter[ProcessId]()
        self._timed_out_nodes: set[int] = set()
        self._overdue_calls = 0

    @property
    def has_failed(self) -> bool:
        """Return whether one of the calls has failed."""
        return bool(self._failures)

    @property
    def _halfway(self) -> Nanos:
        phase_ends_at = self._state.deadline
        return Nanos((self.began + phase_ends_at) // 2)

    @property
    def _is_second_half(self) -> bool:
        return self._state.now > self._halfway

    @property
    def _overdue_from(self) -> Nanos:
        return self._limit.deadline

    @property
    def _is_overdue(self) -> bool:
        return self._state.now >= self._overdue_from

    def make(
        self,
        generator: Generator,
        goes_on: Callable[[], bool],
        *,
        before_step: Callable[[], None] = lambda: None,
    ) -> abc.Generator[None, None, Generator]:
        """Make calls of ``generator`` while ``goes_on()``, and wait for the last of them.

        Return what is left of ``generator``.
        """
        state, processes = self._state, self._processes
        self._caller.switch_to(generator)
        while True:
            state.retry_at = Nanos(state.now + RETRY_INTERVAL)
            before_step()
            if goes_on():
                self._invoke_due()
                is_done = self._caller.is_exhausted
            else:
                # A standby that never answers must not hold up the run with its longer time-out.
                processes.revoke_extra_time(state.now)
                self._expire_calls()
                is_done = True

            if is_done and not processes.in_flight:
                return self._caller.generator
            yield

    def record_call(self, process: ProcessId, outcome: Outcome) -> None:
        """Decide when and where the worker of ``process`` makes its next call."""
        processes, now = self._processes, self._state.now
        node = processes.node_index(process)
        if self._is_overdue:
            self._overdue_calls += 1

        if isinstance(outcome, Ok):
            self.has_succeeded = True
            pause_ns = _AT_ONCE_NS if self._is_quick() else RETRY_INTERVAL
            self._next_call_at[node] = Nanos(now + pause_ns)
            return

        self._next_call_at[node] = Nanos(now + RETRY_INTERVAL)
        self._failures[process] += 1
        if outcome.code is Code.TIMED_OUT:
            self._timed_out_nodes.add(node)

        # With fewer workers than nodes, the leader may have moved to a node that has none.
        has_moved = processes.move_to_vacant_node(process)
        if not has_moved and self._failures[process] == RECONNECT_FAILURES:
            processes.reopen(processes.free_process_of(process), node)

    def _is_quick(self) -> bool:
        """Return whether a node gets its next call right after a success."""
        if self._processes.next_op - self.first_op < QUICK_CALLS_MAX:
            return True
        has_become_overdue = self._overdue_calls > 0
        return has_become_overdue and self._overdue_calls < OVERDUE_QUICK_CALLS_MAX

    def _invoke_due(self) -> None:
        state, processes, caller = self._state, self._processes, self._caller
        while (ready := self._ready_processes()) and not self._waits_for_turn():
            decision, successor = self._steer_next_call(ready)
            caller.advance(decision, successor)
            if isinstance(decision, Exhausted):
                return
            if not isinstance(decision, Invoke):
                break
            self._next_call_at[processes.node_index(decision.process)] = FOREVER
            processes.dispatch(decision, state.now, timeout_min_ns=self._limit.warm_up_timeout_ns())

        times = (state.retry_at, self._first_call_at, *self._next_call_at.values())
        state.retry_at = min(time for time in times if time > state.now)

    def _ready_processes(self) -> list[ProcessId]:
        """Return the free processes whose nodes are due for a call, the longest due first."""
        processes = self._processes

        def is_due(process: ProcessId) -> bool:
            node = processes.node_index(process)
            return self._next_call_at.get(node, self._first_call_at) <= self._state.now

        def order(process: ProcessId) -> tuple[int, int]:
            # A node that has had no call goes first.  Within a node, the same workers come first
            # each time, so that few connections are needed, and stay warm.
            due_at = self._next_call_at.get(processes.node_index(process), 0)
            return due_at, processes.worker_of(process)

        return sorted(filter(is_due, processes.free), key=order)

    def _waits_for_turn(self) -> bool:
        """Return whether the next call must wait for one at another node.

        A system may serve one call at a time and refuse the others.  Three calls at once would then
        keep two nodes failing, although they have recovered.  So in the second half of a phase,
        the nodes take turns.  Nobody waits for a call that is late, or for a node that has timed
        out before, since that may be a standby which never answers.
        """
        if not self._is_second_half:
            return False
        return any(
            self._state.now < call.due and call.node not in self._timed_out_nodes
            for call in self._processes.in_flight.values()
        )

    def _steer_next_call(self, ready: list[ProcessId]) -> tuple[Decision, Generator]:
        """Return the generator's next decision and its successor, at the node that tells most."""
        caller = self._caller
        decision, successor = caller.peek(caller.generator, ready)
        if not isinstance(decision, Invoke):
            return decision, successor
        if not self._is_second_half:
            return self._at_node_yet_to_serve(decision, ready) or (decision, successor)

        node = self._node_to_ask(decision.call)
        if node is None:
            return decision, successor
        process = self._prepare_process_at(node, decision)
        return caller.peek(caller.generator, [process])

    def _at_node_yet_to_serve(
        self, offer: Invoke, ready: list[ProcessId]
    ) -> tuple[Decision, Generator] | None:
        """Move ``offer`` to a node that has yet to serve its key; ``None`` if it may stay.

        By chance alone, it would take hundreds of calls until each node has had each key.
        """
        caller, processes = self._caller, self._processes
        nodes = self._recovery.nodes_yet_to_serve(offer.call)
        if not nodes or processes.node_index(offer.process) in nodes:
            return None
        if at_nodes := [process for process in ready if processes.node_index(process) in nodes]:
            return caller.peek(caller.generator, at_nodes)

        now, busy = self._state.now, processes.in_flight.values()
        is_free_soon = any(call.node in nodes and now < call.due for call in busy)
        return (PENDING, caller.generator) if is_free_soon else None

    def _node_to_ask(self, call: Call) -> int | None:
        """Return the node at which ``call`` tells most; ``None`` if any node will do.

        Suppose that only the leader n0 serves, and that 20 keys are in use.  By chance, every write
        of k7 may go to n1 or n2.  So a call for what still fails goes to a node that has not been
        asked for it.
        """
        # A slow node that is being asked already must not draw all workers away from the others.
        being_asked = {
            pending.node
            for pending in self._processes.in_flight.values()
            if pending.node in self._unasked_nodes(pending.call)
        }
        return next((node for node in self._unasked_nodes(call) if node not in being_asked), None)

    def _unasked_nodes(self, call: Call) -> list[int]:
        # Only overdue failures prove anything, so all nodes are then asked once more.
        since = self._overdue_from if self._is_overdue else self._halfway
        return self._recovery.unasked_nodes(call, since)

    def _prepare_process_at(self, node: int, decision: Invoke) -> ProcessId:
        """Return a free process that takes the call to ``node``; this may replace a client."""
        processes, caller, recovery = self._processes, self._caller, self._recovery
        own = [process for process in processes.free if processes.node_index(process) == node]
        for process in sorted(own, key=processes.worker_of):
            # A workload may reserve its writes for some workers, and give this one only reads.
            offer, _ = caller.peek(caller.generator, [process])
            if isinstance(offer, Invoke) and node in self._unasked_nodes(offer.call):
                # A roaming client could take the call anywhere, but a new one begins at its node.
                if node in recovery.diverting_nodes:
                    return processes.reopen(process, node)
                return process

        # The node has no worker, or none that is free and gets such calls.
        return processes.reopen(decision.process, node)
