"""Calls that follow a script: which worker calls what, and when."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Ok, Put, StockCall
from hearsay.histories.calls.packed_calls import PackedCall, pack, unpack
from hearsay.histories.calls.user_calls import CallRestorer
from hearsay.histories.cluster.event import Event, Invoked
from hearsay.histories.errors import UnsupportedValue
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
    call: StockCall | PackedCall  # Scripts are stored.


class _ReadyCall(NamedTuple):
    """A ``ScriptedCall`` whose call can be given to a client."""

    at_ns: Nanos
    worker: int
    call: Call


@dataclass(frozen=True, slots=True)
class Scripted:
    """Makes each of ``calls`` when it is due; they must be sorted by time.

    This generator is never exhausted, so that the run continues through any faults after the last
    call. ``position`` is the index of the next call. ``overdue`` holds earlier calls that still
    wait for their worker to become free.  ``versions`` has, for each key, the newest version that
    the answer to a put has shown.
    """

    calls: tuple[_ReadyCall, ...]
    position: int = 0
    overdue: tuple[_ReadyCall, ...] = ()
    versions: frozendict[str, int] = frozendict()

    @classmethod
    def of(cls, script: Sequence[ScriptedCall], workload: object = None) -> Scripted:
        """Return the generator of ``script``; users' calls get the classes that ``workload`` sees.

        Raises:
            BadInput: The class of a user's call is gone, or has other fields now.
        """
        restore = CallRestorer(workload).restore
        try:
            calls = [_ReadyCall(due.at_ns, due.worker, restore(unpack(due.call))) for due in script]
        except UnsupportedValue as error:
            raise BadInput(f"the recorded calls cannot be made again: {error}") from error
        return cls(tuple(calls))

    def next(self, context: Context) -> tuple[Decision, Generator]:
        free = {process % context.concurrency: process for process in context.free}
        for at, due in enumerate(self.overdue):
            if self._may_make(due, free):
                rest = (*self.overdue[:at], *self.overdue[at + 1 :])
                return Invoke(free[due.worker], due.call), self._at(self.position, rest)
        overdue = list(self.overdue)
        for position in range(self.position, len(self.calls)):
            due = self.calls[position]
            if due.at_ns > context.now:
                return Pending(due.at_ns), self._at(position, overdue)
            if self._may_make(due, free):
                return Invoke(free[due.worker], due.call), self._at(position + 1, overdue)
            if due.at_ns == context.now:
                # Its worker may yet get an answer in this instant, and the order must then hold.
                return Pending(Nanos(due.at_ns + 1)), self._at(position, overdue)
            overdue.append(due)
        return PENDING, self._at(len(self.calls), overdue)

    def update(self, completion: Completion) -> Generator:
        call = completion.call
        if not (isinstance(call, Put) and isinstance(completion.outcome, Ok)):
            return self
        # If the put was refused, its version was outdated; so the next one exists either way.
        shown = max(call.version + 1, self.versions.get(call.key, 0))
        return replace(self, versions=self.versions | {call.key: shown})

    def _may_make(self, due: _ReadyCall, free: Container[int]) -> bool:
        # A client can name only a version that it has learned of, and the built-in cluster relies
        # on that.  So if the put that made version 3 is dropped, or now fails, a put for 3 waits.
        call = due.call
        is_early = isinstance(call, Put) and call.version > self.versions.get(call.key, 0)
        return due.worker in free and not is_early

    def _at(self, position: int, overdue: Iterable[_ReadyCall]) -> Scripted:
        return Scripted(self.calls, position, tuple(overdue), self.versions)


def script_of(events: Iterable[Event], concurrency: int) -> tuple[ScriptedCall, ...]:
    """Return a script of all calls in a run's journal ``events``, final reads included.

    ``concurrency`` is the number of workers.
    """
    return tuple(
        ScriptedCall(at_ns=event.time, worker=event.process % concurrency, call=pack(event.call))
        for event in events
        if isinstance(event, Invoked)
    )
