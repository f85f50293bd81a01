"""Less common ways to combine generators, after Jepsen's.

The basic ones, and the rules that every generator obeys, are in ``generators.base``.

A *worker* is one of the run's clients. After an unknown outcome it goes on under a new process
number: with 5 workers, worker 2 is process 2, then 7, then 12.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final, assert_never

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Indeterminate, Ok
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    Completion,
    Context,
    Decision,
    Exhausted,
    Generator,
    Invoke,
    Pending,
)

_LATEST_READS_MAX: Final = 32
"""``Cautious`` remembers this many reads, to notice one that recurs."""


@dataclass(frozen=True, slots=True)
class Sleep:
    """Makes no call, and ends ``duration`` nanoseconds after ``next`` is first called.

    Put it between two generators in ``Phases`` to get a pause.
    """

    duration: Nanos
    until: Nanos | None = None

    def next(self, context: Context) -> tuple[Decision, Generator]:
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

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if self.due is not None and context.now < self.due:
            return Pending(self.due), self
        decision, inner = self.inner.next(context)
        due = Nanos(context.now + self.interval) if isinstance(decision, Invoke) else self.due
        return decision, Delay(self.interval, inner, due)

    def update(self, completion: Completion) -> Generator:
        return Delay(self.interval, self.inner.update(completion), self.due)


@dataclass(frozen=True, slots=True)
class UntilOk:
    """Makes the calls of ``inner`` until one succeeds; calls still in flight are not cancelled.

    ``open`` has the processes whose calls in flight came from this generator.
    """

    inner: Generator
    answered: bool = False
    open: frozenset[ProcessId] = frozenset()

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if self.answered:
            return EXHAUSTED, self
        decision, inner = self.inner.next(context)
        opened = self.open | {decision.process} if isinstance(decision, Invoke) else self.open
        return decision, UntilOk(inner, self.answered, opened)

    def update(self, completion: Completion) -> Generator:
        ours = completion.process in self.open
        answered = self.answered or (ours and isinstance(completion.outcome, Ok))
        return UntilOk(self.inner.update(completion), answered, self.open - {completion.process})


@dataclass(frozen=True, slots=True)
class Cautious:
    """Lets a worker only read after an unknown outcome, until it is answered again.

    A write of unknown outcome can hide a loss, unless its value is unique: if an acknowledged
    "add 1" is lost, an "add 1" that timed out may have taken its place.  A client that keeps
    calling a dead node would make hundreds of those.  So when ``inner`` gives such a worker a
    write, the worker reads instead, and the write waits for another worker.

    Attributes:
        read: The read to make instead.  It is one that ``inner`` itself has repeated, because a
            checker may rely on the others being unique.
        latest: The latest answered reads.
        unanswered: The workers whose last call had an unknown outcome.
        repeating: The processes that are making ``read``; ``inner`` does not know of these calls.
    """

    inner: Generator
    read: Call | None = None
    latest: tuple[Call, ...] = ()
    unanswered: frozenset[int] = frozenset()
    repeating: frozenset[ProcessId] = frozenset()
    workers: int = 1

    def next(self, context: Context) -> tuple[Decision, Generator]:
        decision, inner = self.inner.next(context)
        if (
            isinstance(decision, Invoke)
            and not context.keeps_keys  # The test of recovery needs writes, even if all reads hang.
            and decision.process % self.workers in self.unanswered
            and not decision.call.read_only
            and self.read is not None
        ):
            # The successor ``inner`` is dropped, so the old one offers the same write again.
            after = replace(self, repeating=self.repeating | {decision.process})
            return Invoke(decision.process, self.read), after
        return decision, replace(self, inner=inner, workers=context.concurrency)

    def update(self, completion: Completion) -> Generator:
        process, call, kind = completion.process, completion.call, type(completion.outcome)
        inner = self.inner if process in self.repeating else self.inner.update(completion)

        read, latest = self.read, self.latest
        if call.read_only and kind is Ok:
            if call in latest:
                read = call
            latest = (*latest[1 - _LATEST_READS_MAX :], call)

        worker = {process % self.workers}
        unanswered = self.unanswered | worker if kind is Indeterminate else self.unanswered - worker
        return Cautious(inner, read, latest, unanswered, self.repeating - {process}, self.workers)


@dataclass(frozen=True, slots=True)
class Reserve:
    """Splits the workers among generators; ``parts`` has (number of workers, generator) pairs.

    The workers left over belong to ``rest``. Each generator sees only its own workers and
    processes, numbered from 0 as if there were no others.
    """

    parts: tuple[tuple[int, Generator], ...]
    rest: Generator
    workers: int | None = None

    def next(self, context: Context) -> tuple[Decision, Generator]:
        ranges = self._ranges(context.concurrency)
        inners = [inner for _, inner in self.parts] + [self.rest]
        until, is_pending = FOREVER, False
        for at, (first, count) in enumerate(ranges):
            free = tuple(
                _to_local_process(process, context.concurrency, first, count)
                for process in context.free
                if first <= process % context.concurrency < first + count
            )
            if count == 0:
                continue
            decision, inners[at] = inners[at].next(Context(context.now, free, count))
            match decision:
                case Invoke(process=process, call=call):
                    global_process = _to_global_process(process, context.concurrency, first, count)
                    return Invoke(global_process, call), self._with(inners, context.concurrency)
                case Pending(until=time):
                    until = min(until, time)
                    is_pending = True
                case Exhausted():
                    pass
                case _:
                    assert_never(decision)

        after = self._with(inners, context.concurrency)
        return (Pending(until) if is_pending else EXHAUSTED), after

    def update(self, completion: Completion) -> Generator:
        if self.workers is None:  # It is mixed with another generator, which made this call.
            return self
        inners = [inner for _, inner in self.parts] + [self.rest]
        for at, (first, count) in enumerate(self._ranges(self.workers)):
            if first <= completion.process % self.workers < first + count:
                process = _to_local_process(completion.process, self.workers, first, count)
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


def _to_local_process(process: ProcessId, workers: int, first: int, count: int) -> ProcessId:
    """Convert a process ID of the whole run to the ID that one part of a ``Reserve`` sees.

    That part has ``count`` of the run's workers, from worker ``first`` on, and numbers them from 0.

    Suppose that it has the workers 3 and 4 of 5. Then the processes 3, 4, 8 and 9 become 0, 1, 2
    and 3.
    """
    generation, worker = divmod(process, workers)
    return ProcessId(generation * count + worker - first)


def _to_global_process(process: ProcessId, workers: int, first: int, count: int) -> ProcessId:
    """Convert a process ID within one part of a ``Reserve`` back to its ID in the whole run."""
    generation, worker = divmod(process, count)
    return ProcessId(generation * workers + worker + first)
