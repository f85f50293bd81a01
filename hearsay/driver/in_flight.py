"""Keep track of the calls in flight and their deadlines."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call
from hearsay.histories.op import FOREVER, ProcessId


class CallInFlight(Struct, frozen=True):
    """A call that has not returned, of a process that contacts the node with the number ``node``.

    ``op`` is the number of its operation in the journal.  Its answer is late from ``due`` on, and
    the driver gives up on it at ``deadline``; these differ only after healing.
    """

    op: int
    call: Call
    node: int
    due: Nanos
    deadline: Nanos


class CallsInFlight(dict[ProcessId, CallInFlight]):
    """A map from each process to its one call in flight.

    Calls must expire in the order in which they are added.
    """

    def __init__(self) -> None:
        super().__init__()
        self._deadlines: deque[tuple[ProcessId, CallInFlight]] = deque()

    def add(self, process: ProcessId, call: CallInFlight) -> None:
        self[process] = call
        self._deadlines.append((process, call))

    @property
    def next_deadline(self) -> Nanos:
        """Return the earliest stored deadline, or ``FOREVER``; its call may have completed."""
        if not self._deadlines:
            return FOREVER
        _, call = self._deadlines[0]
        return call.deadline

    @property
    def last_deadline(self) -> Nanos:
        """Return the time by which all calls are over, or ``FOREVER`` if no deadline is stored."""
        return max((call.deadline for _, call in self._deadlines), default=FOREVER)

    def pop_overdue(self, now: Nanos) -> Iterator[tuple[ProcessId, CallInFlight]]:
        """Yield the calls whose deadline has passed; forget the deadlines of completed calls."""
        while self._deadlines:
            process, call = self._deadlines[0]
            if self.get(process) is not call:
                self._deadlines.popleft()
            elif now >= call.deadline:
                self._deadlines.popleft()
                yield process, call
            else:
                return
