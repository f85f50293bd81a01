"""Independent locks with fencing tokens, built on compare-and-set.

A process acquires a lock, and releases it with its next call.  Its token is the log index of its
request, and must grow from one holder to the next (Kleppmann 2016).  If either call has an unknown
outcome, the client's next process sends a release.  The option hold-ms makes a process wait before
it releases; the lock must not expire meanwhile.

The workload uses many locks, each for a short time, because a lock can stop being a useful test:
while it is held, other clients are just refused, and after a release of unknown outcome it may be
either held or free.

Finds: a lock held by two processes at once, a release by a process that does not hold the lock, and
a token that does not grow.  These happen if a compare-and-set wrongly succeeds.
Misses: stale reads, because nothing is read; and updates that are lost when two clients work under
one lock (--system etcd_lock shows those).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.locks import FencedMutex
from hearsay.histories.call import Acquire, Call, Indeterminate, Ok, Release
from hearsay.histories.formats.codecs.counters import Locks
from hearsay.histories.op import Nanos, ProcessId
from hearsay.workloads.generators.base import (
    Completion,
    Context,
    Generator,
    Invoke,
    Pending,
    Sequence,
    Step,
)
from hearsay.workloads.keyed import Key, KeyedCalls, KeyedWorkload, KeyOptions
from hearsay.workloads.options import option


@dataclass(frozen=True, slots=True, kw_only=True)
class LockOptions(KeyOptions):
    """The options of locks."""

    hold_ms: int = option(0, "milliseconds for which a process keeps a lock", most=60_000)


class Due(NamedTuple):
    """A pending ``release`` of a lock, which the owner's worker makes at time ``at`` or later."""

    at: Nanos
    release: Release


@dataclass(frozen=True, slots=True)
class LockCalls:
    """Takes acquisitions from the generator ``acquire``, and adds the releases.

    A process holds each lock for ``hold`` nanoseconds, and makes no other call meanwhile.
    """

    acquire: Generator
    hold: Nanos
    due: tuple[Due, ...] = ()

    def next(self, context: Context) -> tuple[Step, Generator]:
        free = {process % context.concurrency: process for process in context.free}
        for each in self.due:
            process = free.get(_owner(each.release) % context.concurrency)
            if process is not None and each.at <= context.now:
                rest = tuple(other for other in self.due if other is not each)
                return Invoke(process, each.release), replace(self, due=rest)
        for each in self.due:
            free.pop(_owner(each.release) % context.concurrency, None)
        idle = tuple(process for process in context.free if process in free.values())
        step, acquire = self.acquire.next(replace(context, free=idle))
        if isinstance(step, Pending):
            later = (each.at for each in self.due if each.at > context.now)
            step = Pending(min((step.until, *later)))
        return step, replace(self, acquire=acquire)

    def update(self, completion: Completion) -> Generator:
        now = completion.time
        match completion.call, completion.outcome:
            case Acquire(key=key, owner=owner), (Ok() | Indeterminate()) as outcome:
                until = Nanos(now + self.hold) if isinstance(outcome, Ok) else now
                due = (*self.due, Due(until, Release(key, owner)))
                return replace(self, acquire=self.acquire.update(completion), due=due)
            case Acquire(), _:
                return replace(self, acquire=self.acquire.update(completion))
            case Release() as release, Indeterminate():
                return replace(self, due=(*self.due, Due(now, release)))
            case _:
                return self


def _owner(release: Release) -> int:
    assert isinstance(release.owner, int), "owners are processes"
    return release.owner


def _held(calls: KeyedCalls) -> Generator:
    assert isinstance(calls.options, LockOptions), "the lock workload needs LockOptions"
    return LockCalls(calls, Nanos(calls.options.hold_ms * 1_000_000))


def _call(options: LockOptions, key: Key, process: ProcessId, number: int) -> Call:
    del options, number
    return Acquire(key.name, process)


def _one_more(calls: Iterable[Call]) -> Generator:
    """Return a generator that acquires one fresh lock. Locks have no read for the final phase."""
    del calls
    return Sequence((Acquire("final", "final"),))


WORKLOAD: Final = KeyedWorkload(
    name="lock",
    options=LockOptions(keys_active=10, ops_per_key=30, concurrency_per_key_max=3),
    call=_call,
    objects=Locks(),
    judges=(LinearizabilityChecker(FencedMutex()),),
    around=_held,
    last=_one_more,
    acknowledged_min=20,
)
