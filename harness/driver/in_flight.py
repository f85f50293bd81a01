"""Keep track of the calls in flight and their deadlines."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass

from hearsay.histories.call import Call
from hearsay.histories.op import Nanos, ProcessId


@dataclass(frozen=True, slots=True)
class Flight:
    """A call that has not returned.  ``op`` is the number of its operation in the journal."""

    op: int
    call: Call
    deadline: Nanos


class Flights(dict[ProcessId, Flight]):
    """The calls in flight by process, each of which has at most one.

    All calls have the same time-out, so they expire in the order in which they were made.
    """

    def __init__(self) -> None:
        super().__init__()
        self._deadlines: deque[tuple[ProcessId, Flight]] = deque()

    def depart(self, process: ProcessId, flight: Flight) -> None:
        self[process] = flight
        self._deadlines.append((process, flight))

    @property
    def next_deadline(self) -> Nanos | None:
        """Return the earliest deadline, perhaps that of a call that has returned meanwhile."""
        return self._deadlines[0][1].deadline if self._deadlines else None

    def overdue(self, now: Nanos) -> Iterator[tuple[ProcessId, Flight]]:
        """Yield the calls whose deadline has passed; forget the deadlines of returned calls."""
        while self._deadlines:
            process, flight = self._deadlines[0]
            is_open = self.get(process) is flight
            if is_open and now < flight.deadline:
                return
            self._deadlines.popleft()
            if is_open:
                yield process, flight
