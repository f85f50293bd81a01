"""Generators decide what to call next: immutable values that can be combined (after Jepsen's).

Every generator keeps these rules:

1. ``next`` and ``update`` are pure: the same arguments give the same result. Both return the
   successor generator, which the caller uses from then on.
2. If ``next`` returns an ``Invoke``, its process is one of ``context.free``.
3. ``Exhausted`` is final. ``Pending`` is not: it ends when a call completes, or at the time
   ``Pending.until``.

The caller must report every completed call with ``update``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Final, Protocol, TypeAlias, assert_never

from msgspec import Struct, structs

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Outcome
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.rng import RngState, next_random

BACKLOG_INTERVALS_MAX: Final = 10
"""After a stall, ``Stagger`` makes up for at most this many missed calls; a guess."""


class Context(Struct, frozen=True):
    """The state of the run that is passed to a generator's ``next``.

    There are ``concurrency`` clients, called *workers*.  After an indeterminate outcome, a worker
    replaces its process with a new one.  A process belongs to the worker ``process % concurrency``.
    Two workers talk to the same node if their numbers are equal modulo ``nodes``.

    Attributes:
        free: The processes without a call in flight, longest idle first.
        first_node: The node to which worker 0 talks; usually 0.  With 2 workers and 5 nodes, the
            final calls are made three times, from n0, n2 and n4 on, so that every node is asked.
        is_testing_recovery: True after healing, while the run tests whether the keys in use are
            served again.  No new keys should take their place then.
        protected_keys: Keys that were written shortly before a fault.  Writing them again before
            the test of recovery could hide a loss.
        has_fault: True while a fault is in force.
        fault_steps: Changes whenever the injection of a fault begins or has finished.  Compare it
            with its earlier value to notice a new fault.
        repeats_reads: True if the final reads are made once more, because they were incomplete.
    """

    now: Nanos
    free: tuple[ProcessId, ...]
    concurrency: int
    nodes: int = 1
    first_node: int = 0
    is_testing_recovery: bool = False
    protected_keys: tuple[str, ...] = ()
    has_fault: bool = False
    fault_steps: int = 0
    repeats_reads: bool = False

    def for_part(self, free: tuple[ProcessId, ...], concurrency: int) -> Context:
        """Return the context of a generator that gets only some workers, under new numbers."""
        return structs.replace(self, free=free, concurrency=concurrency, nodes=1, first_node=0)


class Invoke(Struct, frozen=True):
    """A generator's answer that a process must make a call now."""

    process: ProcessId
    call: Call


class Pending(Struct, frozen=True):
    """There is nothing to call now.  Ask again after a completion, or at ``until``."""

    until: Nanos = FOREVER


@dataclass(frozen=True, slots=True)
class Exhausted:
    """A generator's answer that it will never have another call."""


Decision: TypeAlias = Invoke | Pending | Exhausted
"""What a generator answers when it is asked for its next call."""
PENDING: Final = Pending()
EXHAUSTED: Final = Exhausted()


class Completion(Struct, frozen=True):
    """A call that has ended."""

    time: Nanos
    process: ProcessId
    call: Call
    outcome: Outcome


class Generator(Protocol):
    """Decides which process makes which call, and when; any class with these methods is one.

    Neither method changes the generator: each returns its successor, which is used from then on.
    """

    def next(self, context: Context) -> tuple[Decision, Generator]:
        """Return ``Invoke`` for one of ``context.free``, ``Pending()`` or ``Exhausted()``."""

    def update(self, completion: Completion) -> Generator:
        """Return the generator that knows of this call's end; ``self`` if it does not care."""


class Calls:
    """Makes these calls in order; each goes to the process that has been idle longest.

    The calls may be endless.  Each is taken from the iterator once and then remembered, so that
    asking again gives the same answer (rule 1).
    """

    __slots__ = ("_first", "_rest", "_source")

    def __init__(self, calls: Iterable[Call]) -> None:
        self._source: Iterator[Call] = iter(calls)
        self._first: tuple[Call, ...] = ()
        self._rest: Calls | None = None

    def next(self, context: Context) -> tuple[Decision, Generator]:
        # The first time, take one call from the iterator; ``_first`` stays empty if it has ended.
        if self._rest is None:
            self._first, self._rest = tuple(islice(self._source, 1)), Calls(self._source)
        if not self._first:
            return EXHAUSTED, self
        if not context.free:
            return PENDING, self
        return Invoke(context.free[0], self._first[0]), self._rest

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def once(call: Call) -> Calls:
    """Return a generator of this one call."""
    return Calls((call,))


@dataclass(frozen=True, slots=True)
class Repeat:
    """Starts ``original`` again whenever it is exhausted, for ``times`` rounds or for ever.

    Repeating an empty generator gives an empty one.
    """

    original: Generator
    times: int | None = None
    current: Generator | None = None

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if self.times == 0:
            return EXHAUSTED, self
        # ``current`` is the round in progress, or ``None`` if the next one has yet to begin.
        decision, after = (self.current or self.original).next(context)
        if not isinstance(decision, Exhausted):
            return decision, Repeat(self.original, self.times, after)
        if self.current is None:  # A round has ended without a single call.
            return EXHAUSTED, self
        left = None if self.times is None else self.times - 1
        return Repeat(self.original, left).next(context)

    def update(self, completion: Completion) -> Generator:
        if self.current is None:
            return self
        return Repeat(self.original, self.times, self.current.update(completion))


@dataclass(frozen=True, slots=True)
class Limit:
    """Passes on the calls that ``inner`` generates, but stops after ``calls_max`` of them."""

    calls_max: int
    inner: Generator

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if self.calls_max == 0:
            return EXHAUSTED, self
        decision, inner = self.inner.next(context)
        calls_left = self.calls_max - 1 if isinstance(decision, Invoke) else self.calls_max
        return decision, Limit(calls_left, inner)

    def update(self, completion: Completion) -> Generator:
        return Limit(self.calls_max, self.inner.update(completion))


@dataclass(frozen=True, slots=True)
class TimeLimit:
    """Ends ``inner`` once ``duration`` nanoseconds have passed since the first call of ``next``."""

    duration: Nanos
    inner: Generator
    until: Nanos | None = None

    def next(self, context: Context) -> tuple[Decision, Generator]:
        until = Nanos(context.now + self.duration) if self.until is None else self.until
        if context.now >= until:
            return EXHAUSTED, self
        decision, inner = self.inner.next(context)
        if isinstance(decision, Pending) and decision.until > until:
            decision = Pending(until)
        return decision, TimeLimit(self.duration, inner, until)

    def update(self, completion: Completion) -> Generator:
        return TimeLimit(self.duration, self.inner.update(completion), self.until)


class Stagger(Struct, frozen=True):
    """Makes one call per ``interval`` nanoseconds on average, over all processes together.

    The gaps are uniform in [0, 2 * ``interval``). A gap starts when the previous call was due, not
    when it was made, so delays do not lower the rate. After a stall the generator catches up, but
    by at most ``BACKLOG_INTERVALS_MAX`` intervals, to avoid a flood of calls.

    If ``burst`` is above 1, calls start together in groups of that average size, with
    proportionally longer gaps between groups. Calls then overlap even if the system is very fast.
    """

    interval: Nanos
    rng_state: RngState
    inner: Generator
    due: Nanos | None = None
    burst: int = 1

    def next(self, context: Context) -> tuple[Decision, Generator]:
        due = context.now if self.due is None else self.due
        if context.now < due:
            return Pending(due), self
        decision, inner = self.inner.next(context)
        if not isinstance(decision, Invoke):
            return decision, Stagger(self.interval, self.rng_state, inner, due, self.burst)

        # One call in ``burst`` ends its group, and is followed by a gap.
        number, rng_state = next_random(self.rng_state)
        ends_burst = number % self.burst == 0
        gap = number // self.burst % (2 * self.interval * self.burst) if ends_burst else 0
        backlog_start = context.now - BACKLOG_INTERVALS_MAX * self.interval
        due = Nanos(max(due, backlog_start) + gap)
        return decision, Stagger(self.interval, rng_state, inner, due, self.burst)

    def update(self, completion: Completion) -> Generator:
        inner = self.inner.update(completion)
        return Stagger(self.interval, self.rng_state, inner, self.due, self.burst)


@dataclass(frozen=True, slots=True)
class Mix:
    """Takes each call from one of ``inners`` at random, until all are exhausted.

    If the chosen generator has no call ready yet (``Pending``), no other is tried, because that
    would favor the faster generators.
    """

    inners: tuple[Generator, ...]
    rng_state: RngState

    def next(self, context: Context) -> tuple[Decision, Generator]:
        inners, rng_state = self.inners, self.rng_state
        while inners:
            number, next_state = next_random(rng_state)
            at = number % len(inners)
            decision, inner = inners[at].next(context)
            match decision:
                case Invoke():
                    return decision, Mix((*inners[:at], inner, *inners[at + 1 :]), next_state)
                case Pending():
                    # The old random state stays, so that the same generator is chosen again.
                    return decision, Mix((*inners[:at], inner, *inners[at + 1 :]), rng_state)
                case Exhausted():
                    inners = inners[:at] + inners[at + 1 :]
                    rng_state = next_state
                case _:
                    assert_never(decision)
        return EXHAUSTED, Mix((), rng_state)

    def update(self, completion: Completion) -> Generator:
        return Mix(tuple(inner.update(completion) for inner in self.inners), self.rng_state)


@dataclass(frozen=True, slots=True)
class EachWorker:
    """Runs a separate copy of ``original`` on every worker.

    When a worker's process is replaced, the new process continues with the same copy. Each copy
    gets a context that contains only its own worker.  ``copies`` has ``None`` for an exhausted one.
    """

    original: Generator
    copies: tuple[Generator | None, ...] = ()

    def next(self, context: Context) -> tuple[Decision, Generator]:
        # The number of workers is known only now, so ``copies`` is empty before the first time.
        copies = list(self.copies) or [self.original] * context.concurrency
        until = FOREVER
        for process in context.free:
            worker = process % context.concurrency
            copy = copies[worker]
            if copy is None:
                continue
            decision, after = copy.next(context.for_part((process,), concurrency=1))
            copies[worker] = after
            match decision:
                case Invoke():
                    return decision, EachWorker(self.original, tuple(copies))
                case Pending(until=time):
                    until = min(until, time)
                case Exhausted():
                    copies[worker] = None
                case _:
                    assert_never(decision)

        after_all = EachWorker(self.original, tuple(copies))
        return (Pending(until) if any(copies) else EXHAUSTED), after_all

    def update(self, completion: Completion) -> Generator:
        if not self.copies:
            return self
        worker = completion.process % len(self.copies)
        copies = list(self.copies)
        copy = copies[worker]
        copies[worker] = None if copy is None else copy.update(completion)
        return EachWorker(self.original, tuple(copies))


@dataclass(frozen=True, slots=True)
class Phases:
    """Runs generators one after another, and waits between them until no call is in flight."""

    inners: tuple[Generator, ...]

    def next(self, context: Context) -> tuple[Decision, Generator]:
        inners = self.inners
        while inners:
            decision, inner = inners[0].next(context)
            if not isinstance(decision, Exhausted):
                return decision, Phases((inner, *inners[1:]))
            if len(context.free) < context.concurrency:
                return PENDING, Phases((inner, *inners[1:]))
            inners = inners[1:]
        return EXHAUSTED, Phases(())

    def update(self, completion: Completion) -> Generator:
        if not self.inners:
            return self
        return Phases((self.inners[0].update(completion), *self.inners[1:]))
