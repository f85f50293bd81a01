"""Appends to independent lists, and reads of whole lists.

Every element is appended only once to its list, and a read returns the whole list.  So a read shows
which appends had taken effect, how often, and in which order.

Finds: everything that --workload set finds, and also elements that are duplicated or out of order:
a request that is executed twice shows in the next read.
Misses: only anomalies between several keys (see the workload append).
"""

from __future__ import annotations

from typing import Any, Final

from hearsay.checker.interface.model import Model
from hearsay.checker.models.sequences import AppendList
from hearsay.histories.calls.call import Append, Call, Read
from hearsay.histories.formats.codecs.containers import ListCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import MixedWorkload
from hearsay.workloads.shapes import ELEMENTS


class ListWorkload(MixedWorkload):
    """Reads, and appends of elements that never recur."""

    name = "list"
    model: Model[Any] | None = AppendList()
    answers = {Read: ELEMENTS, Append: None}
    codec = ListCodec()

    ops_per_key = 100

    def write_call(self, key: KeyState, number: int) -> Call:
        del number
        return Append(key.name, key.unique_value)


WORKLOAD: Final = ListWorkload()
