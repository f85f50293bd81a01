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
"""Runs of the built-in cluster delete this often, which leaves most keys present; a guess."""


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

    def write_call(self, key: KeyState, number: int) -> Call:
        # Each choice uses other digits of ``number``.  Those in between are for cas-register.
        if self._is_plain_write(number % 100):
            is_delete = number // 10**7 % 100 < self.deletes_percent
            return Write(key.name, None if is_delete else key.unique_value)

        expects_absent = number // 100 % 3 == 0
        return CompareAndSet(key.name, None if expects_absent else key.observed, key.unique_value)

    def _is_plain_write(self, percentile: int) -> bool:
        """Choose the kind of write by the random ``percentile`` that has ruled out a read.

        With 40 % reads it lies in 40..99.  If ``writes_percent`` is 50, 40..69 are plain writes.
        """
        updates_percent = 100 - self.reads_percent
        plain_writes_percent = updates_percent * self.writes_percent / 100
        return percentile - self.reads_percent < plain_writes_percent


WORKLOAD: Final = Register()
