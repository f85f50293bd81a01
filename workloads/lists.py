"""Appends to independent lists, and reads of whole lists.

Every element is appended only once to its list, and a read returns the whole list.  So a read shows
which appends had taken effect, how often, and in which order.

Finds: everything that --workload set finds, and also elements that are duplicated or out of order:
a request that is executed twice shows in the next read.
Misses: only anomalies between several keys (see the workload append).
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.lists import AppendList
from hearsay.histories.call import Append
from hearsay.histories.formats.codecs.containers import Lists
from hearsay.workloads.keyed import KeyedWorkload, MixOptions, reads_and

WORKLOAD: Final = KeyedWorkload(
    name="list",
    options=MixOptions(ops_per_key=100),
    call=reads_and(lambda key, _: Append(key.name, key.unique)),
    objects=Lists(),
    judges=(LinearizabilityChecker(AppendList()),),
)
