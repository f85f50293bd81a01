"""Less common ways to combine generators, after Jepsen's.

The basic ones, and the rules that every generator obeys, are in ``generators.base``.

A *worker* is one of the run's clients. After an unknown outcome it goes on under a new process
number: with 5 workers, worker 2 is process 2, then 7, then 12.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final, assert_never

from msgspec import Struct, structs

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
"""``Cautious`` remembers this many reads, to notice one that recurs; a guess."""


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
        substitute: The read to make instead, once there is one.  ``inner`` has made it twice, so no
            checker can rely on its being unique.
        latest_reads: The latest answered reads.
        unanswered: The workers whose last call had an unknown outcome.
        substituting: The processes that are making that read, of which ``inner`` knows nothing.
    """

    inner: Generator
    substitute: Call | None = None
    latest_reads: tuple[Call, ...] = ()
    unanswered: frozenset[int] = frozenset()
    substituting: frozenset[ProcessId] = frozenset()
    workers: int = 1

    def next(self, context: Context) -> tuple[Decision, Generator]:
        decision, inner = self.inner.next(context)
        if (
            isinstance(decision, Invoke)
            and self.substitute is not None
            and self._is_risky(decision, context)
        ):
            # The successor ``inner`` is dropped, so the old one offers the same write again.
            after = replace(self, substituting=self.substituting | {decision.process})
            return Invoke(decision.process, self.substitute), after
        return decision, replace(self, inner=inner, workers=context.concurrency)

    def update(self, completion: Completion) -> Generator:
        process, call, outcome = completion.process, completion.call, completion.outcome
        inner = self.inner if process in self.substituting else self.inner.update(completion)

        substitute, latest_reads = self.substitute, self.latest_reads
        if call.read_only and type(outcome) is Ok:
            if call in latest_reads:
                substitute = call
            latest_reads = (*latest_reads, call)[-_LATEST_READS_MAX:]

        worker = process % self.workers
        if type(outcome) is Indeterminate:
            unanswered = self.unanswered | {worker}
        else:
            unanswered = self.unanswered - {worker}
        return Cautious(
            inner=inner,
            substitute=substitute,
            latest_reads=latest_reads,
            unanswered=unanswered,
            substituting=self.substituting - {process},
            workers=self.workers,
        )

    def _is_risky(self, invoke: Invoke, context: Context) -> bool:
        if context.is_testing_recovery:
            return False  # That test needs writes, even if all reads hang.
        return not invoke.call.read_only and invoke.process % self.workers in self.unanswered


@dataclass(frozen=True, slots=True)
class Reserve:
    """Splits the workers among generators; ``parts`` has (number of workers, generator) pairs.

    The workers left over belong to ``rest``. Each generator sees only its own workers and
    processes, numbered from 0 as if there were no others.
    """

    parts: tuple[tuple[int, Generator], ...]
    rest: Generator
    workers: int | None = None
    """The concurrency of the run; ``None`` before the first ``next``."""

    def next(self, context: Context) -> tuple[Decision, Generator]:
        inners = [inner for _, inner in self.parts] + [self.rest]
        until, is_pending = FOREVER, False
        for at, share in enumerate(self._shares(context.concurrency)):
            if share.count == 0:
                continue
            free = tuple(share.to_local(process) for process in context.free if share.has(process))
            decision, inners[at] = inners[at].next(context.for_part(free, share.count))
            match decision:
                case Invoke(process=process, call=call):
                    after = self._with(inners, context.concurrency)
                    return Invoke(share.to_global(process), call), after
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
        if self.workers is None:  # We have made no call yet, so this one is another generator's.
            return self
        inners = [inner for _, inner in self.parts] + [self.rest]
        for at, share in enumerate(self._shares(self.workers)):
            if share.has(completion.process):
                local = structs.replace(completion, process=share.to_local(completion.process))
                inners[at] = inners[at].update(local)
        return self._with(inners, self.workers)

    def _shares(self, workers: int) -> list[_Share]:
        """Return the share of each of ``parts``, and then that of ``rest``."""
        bounds = [0]
        for count, _ in self.parts:
            bounds.append(bounds[-1] + count)
        assert bounds[-1] <= workers, f"{bounds[-1]} workers are reserved, but there are {workers}"
        bounds.append(workers)
        return [_Share(first, end - first, workers) for first, end in pairwise(bounds)]

    def _with(self, inners: list[Generator], workers: int) -> Reserve:
        counts = [count for count, _ in self.parts]
        return Reserve(tuple(zip(counts, inners, strict=False)), inners[-1], workers)


class _Share(Struct, frozen=True):
    """The workers of one part of a ``Reserve``: ``count`` of all ``workers``, from ``first`` on.

    The part numbers them from 0.  If it has the workers 3 and 4 of 5, it sees the processes 3, 4, 8
    and 9 as 0, 1, 2 and 3.
    """

    first: int
    count: int
    workers: int

    def has(self, process: ProcessId) -> bool:
        return self.first <= process % self.workers < self.first + self.count

    def to_local(self, process: ProcessId) -> ProcessId:
        generation, worker = divmod(process, self.workers)
        return ProcessId(generation * self.count + worker - self.first)

    def to_global(self, process: ProcessId) -> ProcessId:
        generation, worker = divmod(process, self.count)
        return ProcessId(generation * self.workers + worker + self.first)
