"""Groups of registers, each written only once, and reads of whole groups (Jepsen's long-fork).

Clients write two registers of a group at about the same time, and then take snapshots: transactions
that read all its registers. Given any two snapshots, one must contain every write that the other
contains. If not, two observers saw the same two writes in opposite orders (Sovran et al. 2011).

Finds: state that forks and is joined again, for example while two leaders serve at a time. Parallel
snapshot isolation allows that, but snapshot isolation does not.
Misses: whatever happens to a register after its only write, and anomalies within a single read of a
group (see the workloads bank and append).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hearsay.checker.by_workload.write_order import LongForkChecker
from hearsay.checker.interface.base import Checker
from hearsay.histories.calls.call import Call, Read, Txn, Write
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE

_CYCLE_LENGTH: Final = 6
"""The length of the cycle of calls on a group of registers: two writes, then four reads."""


def _register(group: str, at: int) -> str:
    return f"{group}.{at}"


def _snapshot(group: str, registers: int) -> Txn:
    return Txn(group, tuple(Read(_register(group, at)) for at in range(registers)))


class LongFork(KeyedWorkload):
    """Single writes and snapshots; each key is a group of registers."""

    name = "long-fork"
    checkers: Sequence[Checker] = (LongForkChecker(),)
    answers = {Txn: {Read: VALUE, Write: None}}
    codec: Codec = REGISTER_TXNS
    keys_wear_out = True

    keys_active: int = option(3, "number of keys (groups of registers) in use at one time", least=1)
    ops_per_key: int = option(
        30, "number of calls on a key (a group of registers) before a new key is used", least=1
    )
    registers: int = option(
        10, "number of registers in a group; each read covers a whole group", least=2
    )

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        """Return the next call on the group of registers whose names begin with ``key.name``.

        The calls form a cycle: two writes, each to a new register, then four reads of the group.
        Once every register has been written, all calls are reads.
        """
        del process, number
        cycle, at = divmod(key.calls, _CYCLE_LENGTH)
        register = 2 * cycle + at
        if at < 2 and register < self.registers:
            return Txn(key.name, (Write(_register(key.name, register), 1),))
        return _snapshot(key.name, self.registers)


WORKLOAD: Final = LongFork()
