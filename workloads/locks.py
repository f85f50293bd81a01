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

import random
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.checker.models.locks import FencedMutex
from hearsay.histories.call import (
    Acquire,
    Call,
    Indeterminate,
    Ok,
    Release,
)
from hearsay.histories.formats.codecs.counters import LockCodec
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import (
    Calls,
    Completion,
    Context,
    Generator,
    Invoke,
    Pending,
    Step,
)
from hearsay.workloads.keyed import KeyedWorkload, KeyState
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape, is_scalar

TOKEN: Final = Shape(
    "token",
    "the fencing token, if there is one; if the lock is held, answer Failed(...)",
    lambda it: it is not None and is_scalar(it),
    may_lack=True,
)


class PendingRelease(NamedTuple):
    """A pending ``release`` of a lock, which the owner's worker makes at time ``at`` or later."""

    at: Nanos
    release: Release


@dataclass(frozen=True, slots=True)
class LockCalls:
    """Takes acquisitions from the generator ``acquire``, and adds the releases.

    A process holds each lock for ``hold`` nanoseconds, and makes no other call meanwhile.  The
    calls that test recovery take new locks, numbered from ``fresh_key`` on.
    """

    acquire: Generator
    hold: Nanos
    releases: tuple[PendingRelease, ...] = ()
    fresh_key: int = 1_000_000

    def next(self, context: Context) -> tuple[Step, Generator]:
        free = {process % context.concurrency: process for process in context.free}
        for each in self.releases:
            process = free.get(_owner(each.release) % context.concurrency)
            if process is not None and each.at <= context.now:
                rest = tuple(other for other in self.releases if other is not each)
                return Invoke(process, each.release), replace(self, releases=rest)
        for each in self.releases:
            free.pop(_owner(each.release) % context.concurrency, None)
        idle = tuple(process for process in context.free if process in free.values())
        if context.keeps_keys and idle:  # A lock whose release was lost is refused for good reason.
            call = Acquire(f"k{self.fresh_key}", idle[0])
            return Invoke(idle[0], call), replace(self, fresh_key=self.fresh_key + 1)
        step, acquire = self.acquire.next(structs.replace(context, free=idle))
        if isinstance(step, Pending):
            later = (each.at for each in self.releases if each.at > context.now)
            step = Pending(min((step.until, *later)))
        return step, replace(self, acquire=acquire)

    def update(self, completion: Completion) -> Generator:
        now = completion.time
        match completion.call, completion.outcome:
            case Acquire(key=key, owner=owner), (Ok() | Indeterminate()) as outcome:
                until = Nanos(now + self.hold) if isinstance(outcome, Ok) else now
                due = (*self.releases, PendingRelease(until, Release(key, owner)))
                return replace(self, acquire=self.acquire.update(completion), releases=due)
            case Acquire(), _:
                return replace(self, acquire=self.acquire.update(completion))
            case Release() as release, Indeterminate():
                return replace(self, releases=(*self.releases, PendingRelease(now, release)))
            case _:
                return self


def _owner(release: Release) -> int:
    assert isinstance(release.owner, int), "owners are processes"
    return release.owner


class LockWorkload(KeyedWorkload):
    """Acquisitions, each followed by its release."""

    name = "lock"
    model = FencedMutex()
    answers = {Acquire: TOKEN, Release: None}
    codec = LockCodec()
    acknowledged_min = 20

    keys_active, ops_per_key, concurrency_per_key_max = 10, 30, 3
    hold_ms: int = option(0, "milliseconds for which a process keeps a lock", most=60_000)

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del number
        return Acquire(key.name, process)

    def generator(self, rng: random.Random) -> Generator:
        return LockCalls(super().generator(rng), Nanos(self.hold_ms * 1_000_000))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        """Return a generator without calls, because locks have no read."""
        del calls
        return Calls(())


WORKLOAD: Final = LockWorkload()
