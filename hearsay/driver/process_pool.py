"""Keep the processes of a run: which are free, which wait for a call, and at which node."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.driver.effects import CloseClient, Dispatch, OpenClient
from hearsay.driver.in_flight import CallInFlight, CallsInFlight
from hearsay.driver.options import DriverOptions
from hearsay.driver.outbox import Outbox
from hearsay.histories.calls.call import Call, Code, Failed, Indeterminate, Outcome
from hearsay.histories.cluster.event import Completed, Interference, InterferenceKind, Invoked
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Invoke


class ProcessPool:
    """One process for each worker.  This class keeps the driver's guarantees 1 and 3.

    Attributes:
        free: The processes without a call in flight; the one that is idle longest comes first.
        in_flight: The other processes, with their calls.
        calls: All calls so far, in the order of their operations.
        events: Their invocations and completions, if ``lacks_writes`` needs them.
        first_node: The number of the node that worker 0 contacts.
    """

    def __init__(self, options: DriverOptions, outbox: Outbox) -> None:
        self.free: deque[ProcessId] = deque()
        self.in_flight = CallsInFlight()
        self.calls: list[Call] = []
        self.events: list[Invoked | Completed] = []
        self.first_node = 0
        self._options = options
        self._outbox = outbox
        self._answered_calls = [0] * options.concurrency
        self._nodes = [worker % options.node_count for worker in range(options.concurrency)]
        self._all_busy_ns = 0
        self._all_busy_since = Nanos(0)

    @property
    def next_op(self) -> int:
        """Return the number that the next operation gets in the journal."""
        return len(self.calls)

    def worker_of(self, process: ProcessId) -> int:
        return process % self._options.concurrency

    def node_index(self, process: ProcessId) -> int:
        """Return the number of the node that ``process`` contacts."""
        return self._nodes[self.worker_of(process)]

    def free_by_node(self) -> dict[int, ProcessId]:
        """Return the process that became free last at each node: its connection is the freshest."""
        return {self.node_index(process): process for process in self.free}

    def free_process_of(self, process: ProcessId) -> ProcessId:
        """Return ``process``, whose call has just ended, or its successor if it has retired."""
        return process if process in self.free else self._successor(process)

    def all_busy_ns(self, now: Nanos) -> int:
        """Return for how long in total no process was free."""
        if self.free:
            return self._all_busy_ns
        return self._all_busy_ns + now - self._all_busy_since

    def open_all(self) -> None:
        for worker in range(self._options.concurrency):
            self._open(ProcessId(worker))

    def replace_clients(self, *, in_use_since: Nanos, now: Nanos) -> None:
        """Close all connections, which a fault may have broken; no call may be in flight."""
        self.reopen_all(first_node=0)
        # Suppose that each node accepts 16 connections, and that a campaign has opened 90.  Calls
        # may then have failed only because of those, which the new clients make only on demand.
        if self._options.is_overload:
            count = self._options.concurrency
            overload = Interference(
                time=now,
                kind=InterferenceKind.BURST,
                since=in_use_since,
                until=now,
                description=f"the nodes may not accept a campaign's {count} clients at once",
            )
            self._outbox.journal(overload)

    def reopen_all(self, *, first_node: int) -> None:
        """Replace all processes, which must be free, by ones at the nodes from ``first_node``."""
        self.first_node = first_node
        for process in tuple(self.free):
            self.reopen(process, (first_node + self.worker_of(process)) % self._options.node_count)

    def reopen(self, process: ProcessId, node: int) -> ProcessId:
        """Replace a free process by one at the node with the number ``node``, and return that."""
        self.free.remove(process)
        self._nodes[self.worker_of(process)] = node
        self._retire(process)
        return self._successor(process)

    def move_to_vacant_node(self, process: ProcessId) -> bool:
        """Move the worker of ``process``, whose call has just ended, to the next node without one.

        Return False if every node has a worker.
        """
        node, count = self.node_index(process), self._options.node_count
        for other in ((node + step) % count for step in range(1, count)):
            if other not in self._nodes:
                self.reopen(self.free_process_of(process), other)
                return True
        return False

    def close_all(self) -> None:
        """Close all clients; no call may be in flight."""
        for process in self.free:
            self._outbox.add(CloseClient(process))

    def dispatch(self, invoke: Invoke, now: Nanos, *, timeout_min_ns: int = 0) -> None:
        """Journal a call of a free process, and send it; it gets at least ``timeout_min_ns``."""
        process, call, op = invoke.process, invoke.call, self.next_op
        self.free.remove(process)
        if not self.free:
            self._all_busy_since = now

        due = Nanos(now + self._options.operation_timeout)
        deadline = max(due, Nanos(now + timeout_min_ns))
        node = self.node_index(process)
        self.in_flight.add(process, CallInFlight(op, call, node, due=due, deadline=deadline))
        self.calls.append(call)

        self._journal(Invoked(time=now, op=op, process=process, call=call))
        self._outbox.add(Dispatch(process, call))

    def complete(self, process: ProcessId, outcome: Outcome, now: Nanos) -> None:
        """Journal the end of a call, and free or retire its process."""
        op = self.in_flight.pop(process).op
        if not self.free:
            self._all_busy_ns += now - self._all_busy_since
        self._journal(Completed(time=now, op=op, process=process, outcome=outcome))

        if _ends_process(outcome) or self._count_toward_reconnect(process):
            self._retire(process)
        else:
            self.free.append(process)

    def timeout_outcome(self, call: CallInFlight) -> Indeterminate:
        """Return the outcome of a call that has reached its deadline."""
        seconds = (self._options.operation_timeout + call.deadline - call.due) / 1e9
        return Indeterminate(f"no answer in {round(seconds, 3):g} s", code=Code.TIMED_OUT)

    def postpone(self, postponed: Callable[[Nanos], Nanos]) -> None:
        """Move the times of each call in flight to ``postponed(time)``."""
        calls, self.in_flight = self.in_flight, CallsInFlight()
        for process, call in calls.items():
            due, deadline = postponed(call.due), postponed(call.deadline)
            self.in_flight.add(process, structs.replace(call, due=due, deadline=deadline))

    def revoke_extra_time(self, now: Nanos) -> None:
        """Let each call in flight end at its usual time-out, or ``now`` if that has passed."""
        calls, self.in_flight = self.in_flight, CallsInFlight()
        for process, call in calls.items():
            self.in_flight.add(process, structs.replace(call, deadline=max(call.due, now)))

    def _journal(self, event: Invoked | Completed) -> None:
        self._outbox.journal(event)
        if self._options.lacks_writes is not None:
            self.events.append(event)

    def _count_toward_reconnect(self, process: ProcessId) -> bool:
        """Count a completed call; return whether its worker is now due to reconnect."""
        if not self._options.reconnect_ops:
            return False
        worker = self.worker_of(process)
        self._answered_calls[worker] += 1
        return self._answered_calls[worker] % self._options.reconnect_ops == 0

    def _retire(self, process: ProcessId) -> None:
        self._outbox.add(CloseClient(process))
        self._open(self._successor(process))

    def _successor(self, process: ProcessId) -> ProcessId:
        return ProcessId(process + self._options.concurrency)

    def _open(self, process: ProcessId) -> None:
        self._outbox.add(OpenClient(process, self.node_index(process)))
        self.free.append(process)


def _ends_process(outcome: Outcome) -> bool:
    """Return whether the call may still be open, or the process has lost its client program.

    Another program would be another session, to which no session guarantee carries over.
    """
    if isinstance(outcome, Failed):
        return outcome.code in (Code.CLIENT_CRASHED, Code.CLIENT_GONE)
    return isinstance(outcome, Indeterminate)
