"""Sets that live long, with a report on the fate of every element (Jepsen's set-full).

Elements are added to a few sets, each of which is read again and again. Once an element is known to
be in a set, because it was acknowledged or somebody read it, every read that begins later must have
it.

Finds: elements that are lost for good, stale reads (an element is missing and comes back), and
elements that nobody added or that are there twice.  Elements that were never read are counted.
Misses: everything that depends on the order of two additions, because each element is checked by
itself.  In return the check needs no search, whatever the concurrency.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.histories.call import Add
from hearsay.histories.formats.codecs.containers import Sets
from hearsay.workloads.keyed import Duplicates, KeyedWorkload, SetOptions, reads_and

WORKLOAD: Final = KeyedWorkload(
    name="set-full",
    options=SetOptions(keys_active=2, ops_per_key=400, concurrency_per_key_max=1000),
    call=reads_and(lambda key, _: Add(key.name, key.unique)),
    objects=Sets(),
    judges=lambda options: (
        SetFullChecker(
            linearizable=not options.converges, may_repeat=options.duplicates is Duplicates.ALLOWED
        ),
    ),
)
