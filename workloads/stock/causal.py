"""Registers that all processes read and write, checked for causal consistency.

Every value is written only once to its key.  A process knows of a write if it made it, read it, or
read something from a process that knew of it. Once a process knows of a write to any key, it must
never again see the value that this write replaced.

Finds: reads that are older than what their process knows: state that was lost, or nodes that serve
old state to clients that have seen newer.
Misses: stale reads that contradict nothing their process knows (see register), and two processes
that see unrelated writes in different orders.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.causal import CausalChecker
from hearsay.histories.calls.call import Call, Read, Write
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import MixedWorkload
from hearsay.workloads.shapes import VALUE


class Causal(MixedWorkload):
    """Reads, and writes of values that never recur."""

    name = "causal"
    checkers = (CausalChecker(),)
    answers = {Read: VALUE, Write: None}
    codec = RegisterCodec()

    keys_active, ops_per_key, reads_percent = 3, 100, 60

    def write_call(self, key: KeyState, number: int) -> Call:
        del number
        return Write(key.name, key.unique_value)


WORKLOAD: Final = Causal()
