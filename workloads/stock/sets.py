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

from collections.abc import Sequence
from typing import Any, Final

from hearsay.checker.by_workload.sets import SetChecker
from hearsay.checker.interface.base import Checker
from hearsay.checker.interface.model import Model
from hearsay.checker.models.sets import RepeatingSet, SetModel
from hearsay.histories.calls.call import Add, Call, Read
from hearsay.histories.formats.codecs.containers import SetCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import ConvergentWorkload, Duplicates
from hearsay.workloads.options import option
from hearsay.workloads.shapes import ELEMENTS


class SetWorkload(ConvergentWorkload):
    """Reads, and additions of elements that never recur."""

    name = "set"
    answers = {Read: ELEMENTS, Add: None}
    codec = SetCodec()

    ops_per_key = 100
    duplicates: Duplicates = option(
        Duplicates.FORBIDDEN, "checker's rule for elements that one read lists more than once"
    )

    @property
    def allow_duplicates(self) -> bool:
        return self.duplicates is Duplicates.ALLOWED

    @property
    def model(self) -> Model[Any] | None:
        if self.is_eventual:
            return None
        return RepeatingSet() if self.allow_duplicates else SetModel()

    @property
    def checkers(self) -> Sequence[Checker]:
        return (SetChecker(allow_duplicates=self.allow_duplicates),) if self.is_eventual else ()

    def write_call(self, key: KeyState, number: int) -> Call:
        del number
        return Add(key.name, key.unique_value)


WORKLOAD: Final = SetWorkload()
