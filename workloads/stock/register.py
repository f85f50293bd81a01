"""Independent registers: reads, writes and compare-and-sets of values that never recur.

Every value is written only once to its key.  Two thirds of the compare-and-sets expect the value
that the key was last seen to hold.  The rest expect the key to be empty, so that some fail even if
calls never overlap.  A compare-and-set that fails returns the value that it found, so it reveals as
much as a read.  With --option deletes-percent, some writes delete their key: they write None.

Finds: stale and dirty reads, lost and repeated writes, compare-and-sets that succeed twice, and
answers that belong to another call.
Misses: anomalies that need more than one key (see the workloads multi-register and append), and
those that show only when a value recurs (see cas-register).
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.models.register import CasRegister
from hearsay.histories.calls.call import Call, CompareAndSet, Read, Write
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import MixedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE, Shape, is_scalar

PREVIOUS_VALUE: Final = Shape(
    "value",
    "the value that the key held before, whether it was replaced or not",
    lambda value: is_scalar(value) and not isinstance(value, bool),
)

DELETES_PERCENT: Final = 20
"""A share of deletes that leaves most keys present most of the time."""


class Register(MixedWorkload):
    """Reads, writes and compare-and-sets; the n-th call on a key writes the value n."""

    name = "register"
    model = CasRegister()
    answers = {Read: VALUE, Write: None, CompareAndSet: PREVIOUS_VALUE}
    codec = RegisterCodec()

    writes_percent: int = option(
        50, "percentage of updates that are plain writes; the rest are compare-and-sets", most=100
    )
    deletes_percent: int = option(
        0, "percentage of plain writes that delete the key, as Write(key, None)", most=100
    )

    def update(self, key: KeyState, number: int) -> Call:
        # The last two digits of ``number`` have ruled out a read, and now choose the kind of write.
        updates_percent = 100 - self.reads_percent
        position = number % 100 - self.reads_percent  # From 0 to ``updates_percent`` - 1.
        if position * 100 < updates_percent * self.writes_percent:
            deletes = number // 10**7 % 100 < self.deletes_percent
            return Write(key.name, None if deletes else key.unique_value)

        expected = key.observed if number // 100 % 3 else None  # One in three expects no value.
        return CompareAndSet(key.name, expected, key.unique_value)


WORKLOAD: Final = Register()
