"""Calls on a few independent objects at a time, for all workloads that test single objects.

Each key is used for ``ops_per_key`` calls and then replaced by a new one, as in
``jepsen.independent``. This bounds each key's history and its number of indeterminate calls,
however long the run.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import Enum
from functools import partial
from typing import Final, Generic, TypeAlias, TypeVar, assert_never

from hearsay.checker.base import Checker
from hearsay.checker.vacuity import VacuityChecker
from hearsay.histories.call import (
    Call,
    CompareAndSet,
    Ok,
    Put,
    Read,
    Scalar,
    Send,
    Txn,
    Write,
)
from hearsay.histories.formats.codec import Codec
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Generator,
    Invoke,
    Step,
)
from hearsay.workloads.generators.draws import Draws, draw, draws_from
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.options import option


class KeyDistribution(Enum):
    """The distribution of calls over the keys in use."""

    UNIFORM = "uniform"
    ZIPF = "zipf"
    """The n-th key gets 1/n times as many calls as the first."""
    HOT = "hot"
    """The first of the keys in use gets 80% of the calls."""


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyOptions:
    """The options that spread calls over keys."""

    keys_active: int = option(5, "number of keys in use at one time", least=1, most=1000)
    ops_per_key: int = option(200, "number of calls on a key before a new key is used", least=1)
    concurrency_per_key_max: int = option(6, "limit on calls in flight on one key", least=1)
    key_distribution: KeyDistribution = option(
        KeyDistribution.UNIFORM, "distribution of calls over the keys in use"
    )

    @property
    def converges(self) -> bool:
        """Return whether only eventual consistency is required, so that reads may be stale."""
        return False


@dataclass(frozen=True, slots=True, kw_only=True)
class MixOptions(KeyOptions):
    """The options of a mixture of reads and one other kind of call."""

    reads_percent: int = option(40, "percentage of reads", most=100)


class Promise(Enum):
    """The consistency that an object promises to its readers."""

    LINEARIZABLE = "linearizable"
    EVENTUAL = "eventual"


@dataclass(frozen=True, slots=True, kw_only=True)
class ConvergentOptions(MixOptions):
    """The options of workloads that can be checked for linearizability or eventual consistency."""

    consistency: Promise = option(Promise.LINEARIZABLE, "consistency that reads must have")

    @property
    def converges(self) -> bool:
        return self.consistency is Promise.EVENTUAL


class Duplicates(Enum):
    """The rule for elements that a system delivers more than once."""

    FORBIDDEN = "forbidden"
    ALLOWED = "allowed"


@dataclass(frozen=True, slots=True, kw_only=True)
class SetOptions(ConvergentOptions):
    """The options of sets."""

    duplicates: Duplicates = option(
        Duplicates.FORBIDDEN, "checker's rule for elements that one read lists more than once"
    )


@dataclass(frozen=True, slots=True)
class Key:
    """The generator's state for one key that is currently in use.

    ``calls`` is the number of calls made on it so far; ``in_flight`` of them have not completed.
    ``observed`` is the latest value that a client saw there, or the latest version of a versioned
    register, or the latest offset of a log.
    """

    name: str
    calls: int = 0
    in_flight: int = 0
    observed: Scalar = None

    @property
    def unique(self) -> int:
        """Return a number that no other call on this key gets."""
        return self.calls + 1


MakeCall: TypeAlias = Callable[[Key, ProcessId, int], Call]
"""Makes the next call of a process on a key; the int is a random number in 0 .. 2**32 - 1."""


@dataclass(frozen=True, slots=True)
class KeyedCalls:
    """An endless generator: it picks one of the active ``keys`` and asks ``make`` for a call."""

    options: KeyOptions
    make: MakeCall
    keys: tuple[Key, ...]
    next_number: int
    draws: Draws

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not context.free:
            return PENDING, self
        number, draws = draw(self.draws)
        start = pick(self.options.key_distribution, len(self.keys), number & _LOW)
        for step in range(len(self.keys)):
            at = (start + step) % len(self.keys)
            if self.keys[at].in_flight < self.options.concurrency_per_key_max:
                break
        else:
            return PENDING, self
        key = self.keys[at]
        call = self.make(key, context.free[0], number >> 32)
        after = Key(key.name, key.calls + 1, key.in_flight + 1, key.observed)
        return Invoke(context.free[0], call), self._with(at, after, draws)

    def update(self, completion: Completion) -> Generator:
        for at, key in enumerate(self.keys):
            if key.name == completion.call.key:
                after = Key(key.name, key.calls, key.in_flight - 1, _observed(completion, key))
                return self._with(at, after, self.draws)
        return self  # The key was retired while the call was in flight.

    def _with(self, at: int, key: Key, draws: Draws) -> KeyedCalls:
        next_number = self.next_number
        if key.calls == self.options.ops_per_key:
            key = _fresh(next_number)
            next_number += 1
        keys = (*self.keys[:at], key, *self.keys[at + 1 :])
        return KeyedCalls(self.options, self.make, keys, next_number, draws)


def keyed_calls(options: KeyOptions, make: MakeCall, draws: Draws) -> KeyedCalls:
    """Return an endless generator of the calls that ``make`` builds, on keys k0, k1 ..."""
    keys = tuple(map(_fresh, range(options.keys_active)))
    return KeyedCalls(options, make, keys, options.keys_active, draws)


def pick(distribution: KeyDistribution, count: int, number: int) -> int:
    """Return an index below ``count``, given a random ``number`` uniform in 0 .. 2**32 - 1."""
    match distribution:
        case KeyDistribution.UNIFORM:
            return number % count
        case KeyDistribution.HOT:
            return 0 if count == 1 or number % 5 else 1 + number // 5 % (count - 1)
        case KeyDistribution.ZIPF:
            weights = [_WEIGHT // (at + 1) for at in range(count)]
            left = number % sum(weights)
            for at, weight in enumerate(weights):
                if left < weight:
                    return at
                left -= weight
            raise AssertionError("no key was picked, although the weights cover every number")
        case _:
            assert_never(distribution)


def keys_of(calls: Iterable[Call]) -> tuple[str, ...]:
    """Return the keys of ``calls``, each once, the most recently used first."""
    return tuple(dict.fromkeys(call.key for call in reversed(tuple(calls))))


def _reads_of(calls: Iterable[Call]) -> tuple[Call, ...]:
    """Return a read of each key in ``calls``, latest first.

    Transactions are filed under a group key. If those under k0 touched k0.0 and k0.1, the "read of
    k0" is one transaction that reads both k0.0 and k0.1.
    """
    used: dict[str, set[str]] = {}
    for call in reversed(tuple(calls)):
        steps = call.micro if isinstance(call, Txn) else ()
        used.setdefault(call.key, set()).update(step.key for step in steps)
    return tuple(
        Txn(key, tuple(map(Read, sorted(parts)))) if parts else Read(key)
        for key, parts in used.items()
    )


_LOW: Final = 2**32 - 1
_WEIGHT: Final = 2**20
"""The Zipf weight of the busiest key. Integer weights give the same draws on every machine."""

Chosen = TypeVar("Chosen", bound=KeyOptions)


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyedWorkload(Generic[Chosen]):
    """A workload of single calls on independent objects (see ``hearsay.workloads.base.Workload``).

    Attributes:
        call: Makes the next call on a key: a ``MakeCall`` with the options as first argument.
        objects: The codec for reading and writing this workload's histories in other tools' files.
        judges: The checkers in addition to ``VacuityChecker``, or a function that chooses them by
            the options.
        around: Wraps the main generator, for example to add a release after each lock acquisition.
        last: Builds the generator of final reads. Its argument is the run's calls. If it is
            ``None``, every key is read.
        observed_min: The run is inconclusive if it has fewer observations than this.
        acknowledged_min: The run is inconclusive if fewer operations than this are answered.
    """

    name: str
    options: Chosen
    call: Callable[[Chosen, Key, ProcessId, int], Call]
    objects: Codec
    judges: tuple[Checker, ...] | Callable[[Chosen], tuple[Checker, ...]]
    around: Callable[[KeyedCalls], Generator] = lambda calls: calls
    last: Callable[[Iterable[Call]], Generator] | None = None
    observed_min: int = 10
    acknowledged_min: int = 50

    @property
    def codec(self) -> Codec:
        return self.objects

    def generator(self, rng: random.Random) -> Generator:
        make = partial(self.call, self.options)
        return self.around(keyed_calls(self.options, make, draws_from(rng)))

    def final_generator(self, calls: Iterable[Call]) -> Generator:
        if self.last is not None:
            return self.last(calls)
        return read_all(_reads_of(calls), may_lag=self.options.converges)

    def checkers(self) -> tuple[Checker, ...]:
        converges = self.options.converges
        enough = VacuityChecker(
            acknowledged_min=self.acknowledged_min,
            # A test for convergence may have no observations other than its final reads.
            observed_min=1 if converges else self.observed_min,
            concurrency_min=2,
        )
        judges = self.judges if isinstance(self.judges, tuple) else self.judges(self.options)
        return (*judges, enough)


def reads_and(
    change: Callable[[Key, int], Call],
) -> Callable[[MixOptions, Key, ProcessId, int], Call]:
    """Return a function for ``KeyedWorkload.call`` that mixes reads with one kind of update.

    ``MixOptions.reads_percent`` sets the share of reads. ``change(key, random_number)`` makes the
    other calls.
    """

    def call(options: MixOptions, key: Key, process: ProcessId, number: int) -> Call:
        del process
        return Read(key.name) if number % 100 < options.reads_percent else change(key, number)

    return call


def _fresh(number: int) -> Key:
    return Key(f"k{number}")


def _observed(completion: Completion, key: Key) -> Scalar:
    """Return the latest known value of ``key``, taking ``completion`` into account.

    For a versioned register this is a version, and for a log an offset.
    """
    outcome = completion.outcome
    if not isinstance(outcome, Ok):
        return key.observed
    match completion.call:
        case Read():
            seen = outcome.values[0]
        case Write(value=value):
            seen = value
        case CompareAndSet(expected=expected, replacement=replacement):
            held = outcome.values[0]
            seen = replacement if held == expected else held
        case Put(version=version):
            seen = version + 1  # A lower bound if the put named an outdated version.
        case Txn(micro=(Send(), *_)):
            seen = outcome.values[0]
        case _:
            return key.observed
    return key.observed if isinstance(seen, tuple) else seen
