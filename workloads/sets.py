"""Additions to independent sets, and reads of whole sets.

Every element is added only once to its set, and a read returns the whole set, so it names every
addition that it saw.  The sets are checked for linearizability.  The workload set-full makes the
same calls, but has a weaker check that reports on each element.

Finds: elements that are lost or come back, and stale or dirty reads.  One read checks many writes,
while a read of a register checks only one.
Misses: additions that are made twice, which a set does not show (see list, counter), and the order
of additions.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.sets import SetChecker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.sets import RepeatingSet, SetModel
from hearsay.histories.call import Add
from hearsay.histories.formats.codecs.containers import Sets
from hearsay.workloads.keyed import Duplicates, KeyedWorkload, SetOptions, reads_and


def _judges(options: SetOptions) -> tuple[Checker, ...]:
    may_repeat = options.duplicates is Duplicates.ALLOWED
    if options.converges:
        return (SetChecker(may_repeat=may_repeat),)
    return (LinearizabilityChecker(RepeatingSet() if may_repeat else SetModel()),)


WORKLOAD: Final = KeyedWorkload(
    name="set",
    options=SetOptions(ops_per_key=100),
    call=reads_and(lambda key, _: Add(key.name, key.unique)),
    objects=Sets(),
    judges=_judges,
)
