"""Keep track of the calls in flight and their deadlines."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call
from hearsay.histories.op import ProcessId


class CallInFlight(Struct, frozen=True):
    """A call to the node with the number ``node`` that has not returned.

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
    def next_deadline(self) -> Nanos | None:
        """Return the earliest stored deadline, if any; its call may have completed already."""
        return self._deadlines[0][1].deadline if self._deadlines else None

    def pop_overdue(self, now: Nanos) -> Iterator[tuple[ProcessId, CallInFlight]]:
        """Yield the calls whose deadline has passed; forget the deadlines of completed calls."""
        while self._deadlines:
            process, call = self._deadlines[0]
            is_pending = self.get(process) is call
            if is_pending and now < call.deadline:
                return
            self._deadlines.popleft()
            if is_pending:
                yield process, call
