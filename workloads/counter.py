"""Increments of independent counters, each answered with the new sum, and reads.

Each increment adds between 1 and 5.  As each one returns the sum after it, the answers of a counter
form a chain, in which a missing or repeated increment shows immediately.

Finds: increments that are lost or repeated, and stale reads.
Misses: which of several increments was lost.  Increments of unknown outcome may have been executed
or not, so they can hide some lost or repeated increments.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.counter import Counter
from hearsay.histories.call import Call, Increment, Read
from hearsay.histories.formats.codecs.counters import Counters
from hearsay.histories.op import ProcessId
from hearsay.workloads.keyed import ConvergentOptions, Key, KeyedWorkload
from hearsay.workloads.options import option


@dataclass(frozen=True, slots=True, kw_only=True)
class CounterOptions(ConvergentOptions):
    """The options of counters."""

    decrements_percent: int = option(0, "percentage of increments that are negative", most=100)


def _call(options: CounterOptions, key: Key, process: ProcessId, number: int) -> Call:
    del process
    if number % 100 < options.reads_percent:
        return Read(key.name)
    is_negative = number // 100 % 100 < options.decrements_percent
    by = 1 + number % 5
    return Increment(key.name, -by if is_negative else by)


WORKLOAD: Final = KeyedWorkload(
    name="counter",
    options=CounterOptions(ops_per_key=100),
    call=_call,
    objects=Counters(),
    judges=lambda options: (
        CounterChecker() if options.converges else LinearizabilityChecker(Counter()),
    ),
)
