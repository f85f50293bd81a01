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
from hearsay.histories.call import Increment
from hearsay.histories.formats.codecs.counters import Counters
from hearsay.workloads.keyed import KeyedWorkload, MixOptions, reads_and

WORKLOAD: Final = KeyedWorkload(
    name="monotonic",
    options=MixOptions(reads_percent=60),
    call=reads_and(lambda key, _: Increment(key.name, 1)),
    objects=Counters(),
    judges=(MonotonicChecker(),),
)
