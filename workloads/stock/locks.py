"""Independent locks with fencing tokens, built on compare-and-set.

A process acquires a lock, and releases it with its next call, after hold-ms.  Its token must grow
from one holder to the next (Kleppmann 2016).  If either call has an unknown outcome, the client's
next process sends a release.  The lock may then be held or free, so each is used only briefly.

Some clients keep their locks until a fault is over, while others try to take these.  If a lock
may end when its holder's node is killed, say so in your system: locks_end_with_holder = True.

At the end, each lock that should be free is taken once more.

Finds: a lock held by two processes at once, a release by a process that does not hold the lock, a
token that does not grow, and a lock that is never granted again after its release.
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

# These two numbers are guesses.
CHALLENGES: Final = 3
"""A keeper's lock is released once others have tried to take it this often outside of faults."""
CHALLENGE_INTERVAL: Final = 5
"""One in this many acquisitions is such a try, so a lock is kept for a fraction of a second."""


class PendingRelease(NamedTuple):
    """A pending ``release`` of a lock, which the owner's worker makes at time ``at`` or later.

    Before that, others must have tried to take the lock ``challenges_left`` more times.
    """

    at: Nanos
    release: Release
    challenges_left: int = 0

    @property
    def is_kept(self) -> bool:
        return self.challenges_left > 0


@dataclass(frozen=True, slots=True)
class LockCalls:
    """Takes acquisitions from the generator ``acquire``, and adds the releases.

    A process holds each lock for ``hold`` nanoseconds, and makes no other call meanwhile.  Such a
    lock is seldom held during a fault.  So the first ``keepers_percent`` of the ``workers`` are
    *keepers*: each takes a new lock, and keeps it until other workers have tried to take it
    ``CHALLENGES`` times.  Tries during a fault do not count, so the lock outlasts the fault, and a
    system that has forgotten it is caught giving it to a second holder.

    No lock is kept while the run tests whether the healed system has recovered.
    """

    acquire: Generator
    hold: Nanos
    keepers_percent: int
    releases: tuple[PendingRelease, ...] = ()
    acquisition_count: int = 0
    """It numbers the new locks, and spaces the challenges."""
    has_just_acquired: bool = False
    """Challenges wait for a successful acquisition: a system that is down refuses any lock."""
    # ``next`` copies these two from its context, because ``update`` gets none.
    workers: int = 1
    has_fault: bool = False

    def next(self, context: Context) -> tuple[Decision, Generator]:
        # Releases come first.
        free = {process % context.concurrency: process for process in context.free}
        for pending in self.releases:
            # A worker that holds a lock makes no other call, so it is no longer among the free.
            process = free.pop(_owner(pending.release) % context.concurrency, None)
            must_wait = pending.is_kept and not context.is_testing_recovery
            if process is not None and pending.at <= context.now and not must_wait:
                rest = tuple(other for other in self.releases if other is not pending)
                return Invoke(process, pending.release), replace(self, releases=rest)

        idle = tuple(free.values())
        after = replace(
            self,
            acquisition_count=self.acquisition_count + 1,
            workers=context.concurrency,
            has_fault=context.has_fault,
        )
        # A keeper takes a new lock.  So does the test of recovery, since an old lock whose release
        # was lost is refused for good reason.
        if idle and (context.is_testing_recovery or after.is_keeper(idle[0])):
            # Nodes are asked in turn.  If the numbers were consecutive, too, a service that shards
            # by number might get each lock at the wrong node.
            count = self.acquisition_count
            fresh_key = f"k{FRESH_KEY + 100 * count + _scrambled(count)}"
            return Invoke(idle[0], Acquire(fresh_key, idle[0])), after
        if idle and (key := self._lock_to_challenge(context)) is not None:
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
                    releases[at] = pending._replace(challenges_left=pending.challenges_left - 1)

        release = Release(call.key, completion.process)
        if isinstance(outcome, Ok):
            challenges = CHALLENGES if self.is_keeper(completion.process) else 0
            releases.append(PendingRelease(Nanos(now + self.hold), release, challenges))
        elif isinstance(outcome, Indeterminate):
            # The lock may have been acquired, so it must be released.
            releases.append(PendingRelease(now, release))
        return replace(
            self,
            acquire=self.acquire.update(completion),
            releases=tuple(releases),
            has_just_acquired=isinstance(outcome, Ok),
        )

    def is_keeper(self, process: ProcessId) -> bool:
        return process % self.workers < self.workers * self.keepers_percent // 100

    def _lock_to_challenge(self, context: Context) -> str | None:
        """Return a kept lock that the next acquisition is to try, if it is time for that."""
        kept = [pending.release.key for pending in self.releases if pending.is_kept]
        is_due = self.acquisition_count % CHALLENGE_INTERVAL == 0
        if not (kept and is_due and self.has_just_acquired):
            return None
        if not context.has_fault:
            return kept[0]  # The oldest, so that it is released first.

        # A lease that runs out during a pause may be renewed right after it, so only a try during
        # the fault can catch that.  Therefore every kept lock gets its turn.
        return kept[self.acquisition_count // CHALLENGE_INTERVAL % len(kept)]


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
    keys_wear_out = True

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
        """Return a generator without calls, because locks have no read; see ``FinalLocks``."""
        del calls
        return Calls(())


WORKLOAD: Final = LockWorkload()


def _scrambled(number: int) -> int:
    """Return a number below 100 that follows no short cycle, by Knuth's multiplicative hash."""
    return (number * 2_654_435_761 % 2**32) * 100 >> 32
