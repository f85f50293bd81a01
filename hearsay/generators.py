"""Generators say which client makes which call, and when; ``Workload.generator`` returns one.

For example, one client fills a table, and then two write while all others read::

    from hearsay import generators as g

    def generator(self, rng):
        return g.phases(
            g.reserve((1, [Write(key, 0) for key in "abc"])),
            g.reserve((2, self.writes(rng)), rest=g.repeat(Read("a"))),
        )

Wherever a function takes a *part*, that may be a generator, a single call, or any iterable of
calls, endless or not; so ``map``, ``filter`` and ``itertools`` work, too.  Times are in seconds.
The pace of ``--rate`` and the limit of ``--time`` apply to the whole.

For calls that depend on earlier answers, write a class with the two methods of ``Generator``.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from typing import TypeAlias, cast

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Call
from hearsay.workloads.generators.base import (
    Calls,
    Completion,
    Context,
    EachWorker,
    Exhausted,
    Generator,
    Invoke,
    Limit,
    Mix,
    Pending,
    Phases,
    Repeat,
    TimeLimit,
    once,
)
from hearsay.workloads.generators.combinators import Delay, Reserve, Sleep, UntilOk
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.rng import rng_state_from

__all__ = [
    "Completion",
    "Context",
    "Exhausted",
    "Generator",
    "Invoke",
    "Pending",
    "calls",
    "delay",
    "each_client",
    "limit",
    "mix",
    "phases",
    "read_all",
    "repeat",
    "reserve",
    "sleep",
    "time_limit",
    "until_ok",
]

Part: TypeAlias = Generator | Call | Iterable[Call]


def calls(part: Part) -> Generator:
    """Return ``part`` as a generator; each call goes to the client that has been idle longest."""
    if isinstance(part, Call):
        return once(part)
    return cast("Generator", part) if hasattr(part, "next") else Calls(part)


def repeat(part: Part, times: int | None = None) -> Generator:
    """Make the same calls again and again: ``times`` rounds, or for ever."""
    return Repeat(calls(part), times if times is None else max(times, 0))


def limit(count: int, part: Part) -> Generator:
    """End ``part`` after ``count`` calls."""
    return Limit(max(count, 0), calls(part))


def time_limit(seconds: float, part: Part) -> Generator:
    """End ``part`` that many ``seconds`` after its beginning."""
    return TimeLimit(_nanos(seconds), calls(part))


def delay(seconds: float, part: Part) -> Generator:
    """Keep the calls of ``part`` at least that many ``seconds`` apart."""
    return Delay(_nanos(seconds), calls(part))


def sleep(seconds: float) -> Generator:
    """Make no call for that many ``seconds``: a pause between two ``phases``."""
    return Sleep(_nanos(seconds))


def phases(*parts: Part) -> Generator:
    """Run the parts one after another; each begins when all calls of the one before have ended."""
    return Phases(tuple(map(calls, parts)))


def mix(rng: random.Random, *parts: Part) -> Generator:
    """Take each call from one of the parts at random, until all have ended."""
    return Mix(tuple(map(calls, parts)), rng_state_from(rng))


def until_ok(part: Part) -> Generator:
    """End ``part`` once one of its calls is answered with ``Ok``: ``until_ok(repeat(call))``."""
    return UntilOk(calls(part))


def each_client(part: Part) -> Generator:
    """Let every client make all calls of ``part`` by itself, one after another."""
    return EachWorker(calls(part))


def reserve(*shares: tuple[int, Part], rest: Part = ()) -> Generator:
    """Give clients different jobs: each share is a number of clients and the part that they run.

    The remaining clients run ``rest``.  ``--concurrency`` must be at least the sum of the numbers.
    """
    return Reserve(tuple((count, calls(part)) for count, part in shares), calls(rest))


def _nanos(seconds: float) -> Nanos:
    return Nanos(round(seconds * SECOND))
