"""Less common ways to combine generators, after Jepsen's.

The basic ones, and the rules that every generator obeys, are in ``generators.base``.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise
from typing import assert_never

from hearsay.base.names import Nanos
from hearsay.histories.call import Ok, StockCall
from hearsay.histories.cluster.event import Completed, Event, Invoked
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    PENDING,
    Completion,
    Context,
    Exhausted,
    Generator,
    Invoke,
    Pending,
    Step,
)


@dataclass(frozen=True, slots=True)
class Sleep:
    """Makes no call, and ends ``duration`` nanoseconds after ``next`` is first called.

    Put it between two generators in ``Phases`` to get a pause.
    """

    duration: Nanos
    until: Nanos | None = None

    def next(self, context: Context) -> tuple[Step, Generator]:
        until = Nanos(context.now + self.duration) if self.until is None else self.until
        if context.now >= until:
            return EXHAUSTED, Sleep(self.duration, until)
        return Pending(until), Sleep(self.duration, until)

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


@dataclass(frozen=True, slots=True)
class Delay:
    """Keeps calls at least ``interval`` nanoseconds apart, even those of different processes."""

    interval: Nanos
    inner: Generator
    due: Nanos | None = None

    def next(self, context: Context) -> tuple[Step, Generator]:
        if self.due is not None and context.now < self.due:
            return Pending(self.due), self
        step, inner = self.inner.next(context)
        due = Nanos(context.now + self.interval) if isinstance(step, Invoke) else self.due
        return step, Delay(self.interval, inner, due)

    def update(self, completion: Completion) -> Generator:
        return Delay(self.interval, self.inner.update(completion), self.due)


@dataclass(frozen=True, slots=True)
class UntilOk:
    """Makes the calls of ``inner`` until one succeeds; calls still in flight are not cancelled."""

    inner: Generator
    answered: bool = False
    open: frozenset[ProcessId] = frozenset()

    def next(self, context: Context) -> tuple[Step, Generator]:
        if self.answered:
            return EXHAUSTED, self
        step, inner = self.inner.next(context)
        opened = self.open | {step.process} if isinstance(step, Invoke) else self.open
        return step, UntilOk(inner, self.answered, opened)

    def update(self, completion: Completion) -> Generator:
        ours = completion.process in self.open
        answered = self.answered or (ours and isinstance(completion.outcome, Ok))
        return UntilOk(self.inner.update(completion), answered, self.open - {completion.process})


@dataclass(frozen=True, slots=True)
class Reserve:
    """Splits the workers among generators; ``parts`` has (number of workers, generator) pairs.

    The workers left over belong to ``rest``. Each generator sees only its own workers and
    processes, numbered from 0 as if there were no others.
    """

    parts: tuple[tuple[int, Generator], ...]
    rest: Generator
    workers: int | None = None

    def next(self, context: Context) -> tuple[Step, Generator]:
        ranges = self._ranges(context.concurrency)
        inners = [inner for _, inner in self.parts] + [self.rest]
        until, left = FOREVER, False
        for at, (first, count) in enumerate(ranges):
            free = tuple(
                _inward(process, context.concurrency, first, count)
                for process in context.free
                if first <= process % context.concurrency < first + count
            )
            if count == 0:
                continue
            step, inners[at] = inners[at].next(Context(context.now, free, count))
            match step:
                case Invoke(process=process, call=call):
                    outside = _outward(process, context.concurrency, first, count)
                    return Invoke(outside, call), self._with(inners, context.concurrency)
                case Pending(until=time):
                    until = min(until, time)
                    left = True
                case Exhausted():
                    pass
                case _:
                    assert_never(step)
        return (Pending(until) if left else EXHAUSTED), self._with(inners, context.concurrency)

    def update(self, completion: Completion) -> Generator:
        if self.workers is None:  # It is mixed with another generator, which made this call.
            return self
        inners = [inner for _, inner in self.parts] + [self.rest]
        for at, (first, count) in enumerate(self._ranges(self.workers)):
            if first <= completion.process % self.workers < first + count:
                process = _inward(completion.process, self.workers, first, count)
                inners[at] = inners[at].update(
                    Completion(completion.time, process, completion.call, completion.outcome)
                )
        return self._with(inners, self.workers)

    def _ranges(self, workers: int) -> list[tuple[int, int]]:
        """Return (first worker, number of workers) for each of ``parts``, and then for ``rest``."""
        bounds = [0]
        for count, _ in self.parts:
            bounds.append(bounds[-1] + count)
        assert bounds[-1] <= workers, f"{bounds[-1]} workers are reserved, but there are {workers}"
        bounds.append(workers)
        return [(first, last - first) for first, last in pairwise(bounds)]

    def _with(self, inners: list[Generator], workers: int) -> Reserve:
        counts = [count for count, _ in self.parts]
        return Reserve(tuple(zip(counts, inners, strict=False)), inners[-1], workers)


def _inward(process: ProcessId, workers: int, first: int, count: int) -> ProcessId:
    """Convert a process ID of the whole run to the ID that one part of a ``Reserve`` sees.

    That part has ``count`` of the run's workers, from worker ``first`` on, and numbers them from 0.
    """
    generation, worker = divmod(process, workers)
    return ProcessId(generation * count + worker - first)


def _outward(process: ProcessId, workers: int, first: int, count: int) -> ProcessId:
    """Convert a process ID within one part of a ``Reserve`` back to its ID in the whole run."""
    generation, worker = divmod(process, count)
    return ProcessId(generation * workers + worker + first)


# --------------------------------------------------------------------------------------
# Calls that follow a script: which worker calls what, and when.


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

    def next(self, context: Context) -> tuple[Step, Generator]:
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
            overdue.append(due)
        return PENDING, Scripted(self.calls, len(self.calls), tuple(overdue))

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def script_of(
    events: Iterable[Event], concurrency: int, *, after_answers: bool = False
) -> tuple[ScriptedCall, ...]:
    """Return a script of all calls in a run's journal ``events``, final reads included.

    ``concurrency`` is the number of workers. If ``after_answers`` is true, a call with the same
    timestamp as the preceding completion is delayed by one nanosecond. The completion may have
    caused the call, so a replay must keep that order.
    """
    calls: list[ScriptedCall] = []
    answered: Nanos | None = None
    for event in events:
        match event:
            case Invoked(time=time, process=process, call=call):
                assert isinstance(call, StockCall), call
                at_ns = Nanos(time + 1) if after_answers and time == answered else time
                calls.append(ScriptedCall(at_ns=at_ns, worker=process % concurrency, call=call))
            case Completed(time=time):
                answered = time
            case _:
                pass
    return tuple(calls)
