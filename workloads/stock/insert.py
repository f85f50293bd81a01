"""Transactions that check for emptiness and insert (Jepsen's test of Adya's G2, by predicates).

Each key has two lists, called cells. In one transaction, a client reads both and adds an element to
one. At most one such transaction on a key may find both cells empty. In Jepsen's test, a client
inserts only if both are empty. Here a client always inserts, because Hearsay's own store cannot
make a write depend on a read. The rule is the same: every transaction but the first must see an
element.

Finds: two transactions that each missed what the other inserted, into the other cell (write skew)
or into the same one (lost update), and whatever else is not serializable, such as reads of refused
inserts.
Misses: anomalies of real range queries (see the workload phantom); and stale reads, which
serializability allows. To find those, check the same history with --workload append.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.insert import InsertChecker
from hearsay.histories.calls.call import Append, Call, Read, Txn
from hearsay.histories.formats.codecs.transactions import LIST_TXNS
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.shapes import ELEMENTS


def _cell_reads(key: str) -> tuple[Read, Read]:
    return Read(f"{key}.a"), Read(f"{key}.b")


class Insert(KeyedWorkload):
    """Transactions that read both cells of a key and append to one."""

    name = "insert"
    checkers = (InsertChecker(),)
    answers = {Txn: {Read: ELEMENTS, Append: None}}
    codec = LIST_TXNS

    keys_wear_out = True
    keys_active, ops_per_key = 3, 4

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del process
        cell = _cell_reads(key.name)[number % 2].key
        return Txn(key.name, (*_cell_reads(key.name), Append(cell, key.unique_value)))


WORKLOAD: Final = Insert()
