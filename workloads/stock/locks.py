"""Independent locks with fencing tokens, built on compare-and-set.

A process acquires a lock, and releases it with its next call, after hold-ms.  Its token must grow
from one holder to the next (Kleppmann 2016).  If either call has an unknown outcome, the client's
next process sends a release.  The lock may then be held or free, so each is used only briefly.

Some clients keep their locks until a fault is over, while others try to take these.  If a lock
may end when its holder's node is killed, say so in your system: locks_end_with_holder = True.

Finds: a lock held by two processes at once, a release by a process that does not hold the lock, and
a token that does not grow.  These happen if a lock is forgotten, or a swap wrongly succeeds.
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
from hearsay.histories.calls.call import (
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
    Decision,
    Generator,
    Invoke,
    Pending,
)
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape, is_scalar

TOKEN: Final = Shape(
    "token",
    "the fencing token, if there is one; if the lock is held, answer Failed(...)",
    lambda token: token is not None and is_scalar(token),
    may_lack=True,
)


FRESH_KEY: Final = 1_000_000
"""Locks that are used only once are numbered from here on, far from those of the key pool."""
CHALLENGES: Final = 3
"""A keeper's lock is released once others have tried to take it this often outside of faults."""
CHALLENGE_INTERVAL: Final = 5
"""One in this many acquisitions is such a try, so a lock is kept for a fraction of a second."""


class PendingRelease(NamedTuple):
    """A pending ``release`` of a lock, which the owner's worker makes at time ``at`` or later.

    Before that, others must have tried to take the lock ``challenges`` more times.
    """

    at: Nanos
    release: Release
    challenges: int = 0


@dataclass(frozen=True, slots=True)
class LockCalls:
    """Takes acquisitions from the generator ``acquire``, and adds the releases.

    A process holds each lock for ``hold`` nanoseconds, and makes no other call meanwhile.  Such a
    lock is seldom held during a fault.  So the first ``keepers_percent`` of the ``workers`` are
    *keepers*: each takes a new lock, and keeps it until other workers have tried to take it
    ``CHALLENGES`` times.  Tries during a fault do not count, so the lock outlasts the fault, and a
    system that has forgotten it is caught giving it to a second holder.

    No lock is kept while ``Context.keeps_keys`` is true, that is, while the run tests whether the
    healed system has recovered.
    """

    acquire: Generator
    hold: Nanos
    keepers_percent: int
    releases: tuple[PendingRelease, ...] = ()
    calls: int = 0
    """The number of acquisitions so far; it numbers the new locks, and spaces the challenges."""
    workers: int = 1
    is_served: bool = False
    """Whether the latest acquisition succeeded; a system that is down refuses a kept lock, too."""
    has_fault: bool = False

    def next(self, context: Context) -> tuple[Decision, Generator]:
        # Releases come first. A worker that holds a lock makes no other call.
        free = {process % context.concurrency: process for process in context.free}
        for pending in self.releases:
            process = free.pop(_owner(pending.release) % context.concurrency, None)
            is_kept = pending.challenges > 0 and not context.keeps_keys
            if process is not None and pending.at <= context.now and not is_kept:
                rest = tuple(other for other in self.releases if other is not pending)
                return Invoke(process, pending.release), replace(self, releases=rest)

        idle = tuple(free.values())
        after = replace(
            self, calls=self.calls + 1, workers=context.concurrency, has_fault=context.has_fault
        )
        # A keeper takes a new lock. So does the test of recovery, since an old lock whose release
        # was lost is refused for good reason.
        if idle and (context.keeps_keys or after.is_keeper(idle[0])):
            return Invoke(idle[0], Acquire(f"k{FRESH_KEY + self.calls}", idle[0])), after

        # Now and then, try to take a lock that is kept.
        kept = [pending.release.key for pending in self.releases if pending.challenges > 0]
        turn, rest_of_turn = divmod(self.calls, CHALLENGE_INTERVAL)
        if idle and kept and self.is_served and rest_of_turn == 0:
            # During a fault, the kept locks are tried in turn, because a lease that runs out during
            # a pause may be renewed as soon as the pause ends. Otherwise the oldest is tried.
            key = kept[turn % len(kept) if context.has_fault else 0]
            return Invoke(idle[0], Acquire(key, idle[0])), after

        decision, acquire = self.acquire.next(structs.replace(context, free=idle))
        if isinstance(decision, Pending):
            later = (pending.at for pending in self.releases if pending.at > context.now)
            return Pending(min((decision.until, *later))), self
        return decision, replace(after, acquire=acquire)

    def update(self, completion: Completion) -> Generator:
        now, call, outcome = completion.time, completion.call, completion.outcome
        if isinstance(call, Release):
            # After a release of unknown outcome the lock may still be held, so it is sent again.
            again = (PendingRelease(now, call),) if isinstance(outcome, Indeterminate) else ()
            return replace(self, releases=self.releases + again)

        releases = list(self.releases)
        if not self.has_fault:  # The acquisition counts as a challenge of that lock's holder.
            for at, pending in enumerate(releases):
                if pending.release.key == call.key:
                    releases[at] = pending._replace(challenges=pending.challenges - 1)

        release = Release(call.key, completion.process)
        if isinstance(outcome, Ok):
            challenges = CHALLENGES if self.is_keeper(completion.process) else 0
            releases.append(PendingRelease(Nanos(now + self.hold), release, challenges))
        elif isinstance(outcome, Indeterminate):
            # The lock may have been acquired, so it must be released.
            releases.append(PendingRelease(now, release))
        acquire, is_served = self.acquire.update(completion), isinstance(outcome, Ok)
        return replace(self, acquire=acquire, releases=tuple(releases), is_served=is_served)

    def is_keeper(self, process: ProcessId) -> bool:
        return process % self.workers < self.workers * self.keepers_percent // 100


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
    can_keep_keys = False

    keys_active, ops_per_key, concurrency_per_key_max = 10, 30, 3
    hold_ms: int = option(0, "milliseconds for which a process keeps a lock", most=60_000)
    keepers_percent: int = option(
        30, "percentage of clients that keep their locks across faults", most=50
    )

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del number
        return Acquire(key.name, process)

    def generator(self, rng: random.Random) -> Generator:
        return LockCalls(
            super().generator(rng), Nanos(self.hold_ms * 1_000_000), self.keepers_percent
        )

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        """Return a generator without calls, because locks have no read."""
        del calls
        return Calls(())


WORKLOAD: Final = LockWorkload()
