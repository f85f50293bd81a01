"""Registers in small groups, read and written several at a time (Jepsen's multi-register).

An operation is a transaction on one group.  It reads some of the group's registers and writes
others.  No value is written twice to a register.  Groups are independent objects, each checked for
linearizability by search.

Finds: stale, torn and skewed reads, and transactions that take effect only in part:
everything that strict serializability forbids within a group, real-time order included.
Misses: anomalies between groups.  If many calls on a group have an unknown outcome, the search may
give up and the verdict is inconclusive (the workloads wr and append have no such limit).
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.models.store import MultiRegister
from hearsay.histories.calls.call import Call, MicroOp, Read, Txn, Write
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE


def _register(group: str, at: int) -> str:
    return f"{group}.{at}"


class MultiRegisterWorkload(KeyedWorkload):
    """Transactions on one key, which is a group of registers."""

    name = "multi-register"
    model = MultiRegister()
    answers = {Txn: {Read: VALUE, Write: None}}
    codec = REGISTER_TXNS

    ops_per_key: int = option(
        60, "number of calls on a key (a group of registers) before a new key is used", least=1
    )
    concurrency_per_key_max: int = option(
        4, "limit on calls in flight on one key (a group of registers)", least=1
    )
    registers: int = option(
        3, "number of registers that one transaction can read or write", least=1, most=10
    )
    reads_percent: int = option(50, "percentage of transactions that only read", most=100)

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        """Return a transaction that reads a whole group of registers, or reads and writes some."""
        del process
        names = [_register(key.name, at) for at in range(self.registers)]
        kind, rest = number % 100, number // 100
        if kind < self.reads_percent:
            return Txn(key.name, tuple(map(Read, names)))

        # Two random bits decide about each register: 0 leaves it out, 1 reads, 2 and 3 write.
        steps: list[MicroOp] = []
        always_used = key.unique_value % len(names)  # So no transaction is empty.
        for at, name in enumerate(names):
            choice = (rest >> (2 * at)) & 3
            if choice == 1 or (choice == 0 and at == always_used):
                steps.append(Read(name))
            elif choice != 0:
                steps.append(Write(name, key.unique_value))
        return Txn(key.name, tuple(steps))


WORKLOAD: Final = MultiRegisterWorkload()
