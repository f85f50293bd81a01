"""Counters that only grow, read all the time: none may ever seem to shrink (Jepsen's monotonic).

Reads outnumber increments.  Both return the value of the counter, and only one thing is demanded:
if one answer follows another, in real time or within one process, it must not be smaller.  This is
the least that clients may expect, even of reads by lease.

Finds: stale reads, and counters that go back because a node lost increments that clients had
already seen.
Misses: increments that are lost before anybody read them, or executed twice (see the workload
counter).
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.monotonic import MonotonicChecker
from hearsay.histories.calls.call import Call, Increment, Read
from hearsay.histories.formats.codecs.counters import CounterCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import MixedWorkload
from hearsay.workloads.shapes import VALUE
from hearsay.workloads.stock.counter import SUM


class Monotonic(MixedWorkload):
    """Reads, and increments by 1."""

    name = "monotonic"
    checkers = (MonotonicChecker(),)
    answers = {Read: VALUE, Increment: SUM}
    codec = CounterCodec()
    writes_recur = True

    reads_percent = 60

    def write_call(self, key: KeyState, number: int) -> Call:
        del number
        return Increment(key.name, 1)


WORKLOAD: Final = Monotonic()
