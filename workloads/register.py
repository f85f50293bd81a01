"""Independent registers: reads, writes and compare-and-sets of values that never recur.

Every value is written only once to its key.  Two thirds of the compare-and-sets expect the value
that the key was last seen to hold.  The rest expect the key to be empty, so that some fail even if
calls never overlap.  A compare-and-set that fails returns the value that it found, so it reveals as
much as a read.

Finds: stale and dirty reads, lost and repeated writes, compare-and-sets that succeed twice, and
answers that belong to another call.
Misses: anomalies that need more than one key (see the workloads multi-register and append), and
those that show only when a value recurs (see cas-register).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.register import CasRegister
from hearsay.histories.call import Call, CompareAndSet, Read, Write
from hearsay.histories.formats.codecs.registers import Registers
from hearsay.histories.op import ProcessId
from hearsay.workloads.keyed import Key, KeyedWorkload, MixOptions
from hearsay.workloads.options import option


@dataclass(frozen=True, slots=True, kw_only=True)
class RegisterOptions(MixOptions):
    """The options of register workloads: the shares of reads, writes and compare-and-sets."""

    writes_percent: int = option(
        50, "percentage of updates that are plain writes; the rest are compare-and-sets", most=100
    )


def register_call(options: RegisterOptions, key: Key, process: ProcessId, number: int) -> Call:
    """Return a random read, write or compare-and-set.

    If the n-th call on a key writes a value, that value is n.
    """
    del process
    kind = number % 100
    if kind < options.reads_percent:
        return Read(key.name)
    changes_percent = 100 - options.reads_percent
    if (kind - options.reads_percent) * 100 < changes_percent * options.writes_percent:
        return Write(key.name, key.unique)
    expected = key.observed if number // 100 % 3 else None
    return CompareAndSet(key.name, expected, key.unique)


WORKLOAD: Final = KeyedWorkload(
    name="register",
    options=RegisterOptions(),
    call=register_call,
    objects=Registers(),
    judges=(LinearizabilityChecker(CasRegister()),),
)
