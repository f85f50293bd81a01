"""Calls that follow a script: which worker calls what, and when."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import StockCall
from hearsay.histories.cluster.event import Event, Invoked
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
    Pending,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptedCall:
    """A call that ``worker`` makes at ``at_ns``, or as soon afterwards as it is idle."""

    at_ns: Nanos
    worker: int
    call: StockCall  # Scripts are stored, and only the built-in cluster follows them.


@dataclass(frozen=True, slots=True)
class Scripted:
    """Makes each of ``calls`` when it is due; they must be sorted by time.

    This generator is never exhausted, so that the run continues through any faults after the last
    call. ``position`` is the index of the next call. ``overdue`` holds earlier calls that still
    wait for their worker to become free.
    """

    calls: tuple[ScriptedCall, ...]
    position: int = 0
    overdue: tuple[ScriptedCall, ...] = ()

    def next(self, context: Context) -> tuple[Decision, Generator]:
        free = {process % context.concurrency: process for process in context.free}
        for at, due in enumerate(self.overdue):
            if due.worker in free:
                rest = (*self.overdue[:at], *self.overdue[at + 1 :])
                after = Scripted(self.calls, self.position, rest)
                return Invoke(free[due.worker], due.call), after
        overdue = list(self.overdue)
        for position in range(self.position, len(self.calls)):
            due = self.calls[position]
            if due.at_ns > context.now:
                return Pending(due.at_ns), Scripted(self.calls, position, tuple(overdue))
            if due.worker in free:
                after = Scripted(self.calls, position + 1, tuple(overdue))
                return Invoke(free[due.worker], due.call), after
            if due.at_ns == context.now:
                # Its worker may yet get an answer in this instant, and the order must then hold.
                after = Scripted(self.calls, position, tuple(overdue))
                return Pending(Nanos(due.at_ns + 1)), after
            overdue.append(due)
        return PENDING, Scripted(self.calls, len(self.calls), tuple(overdue))

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def script_of(events: Iterable[Event], concurrency: int) -> tuple[ScriptedCall, ...]:
    """Return a script of all calls in a run's journal ``events``, final reads included.

    ``concurrency`` is the number of workers.
    """
    calls: list[ScriptedCall] = []
    for event in events:
        if isinstance(event, Invoked):
            assert isinstance(event.call, StockCall), event.call
            worker = event.process % concurrency
            calls.append(ScriptedCall(at_ns=event.time, worker=worker, call=event.call))
    return tuple(calls)
