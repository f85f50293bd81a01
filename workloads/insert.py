"""Transactions that check for emptiness and insert (Jepsen's test of Adya's G2, by predicates).

Each key has two lists, called cells. In one transaction, a client reads both and adds an element to
one. At most one such transaction on a key may find both cells empty. In Jepsen's test, a client
inserts only if both are empty. Here a client always inserts, because Hearsay's own store cannot
make a write depend on a read. The rule is the same: every transaction but the first must see an
element.

Finds: two transactions that each missed what the other inserted, into the other cell (write skew)
or into the same one (lost update), and whatever else is not serializable, such as reads of refused
inserts.
Misses: anomalies of range or predicate queries, which a key-value store does not have; and stale
reads, which serializability allows. To find those, check the same history with --workload append.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.insert import InsertChecker
from hearsay.histories.call import Append, Call, Read, Txn
from hearsay.histories.formats.codecs.transactions import LISTS
from hearsay.histories.op import ProcessId
from hearsay.workloads.keyed import Key, KeyedWorkload, KeyOptions


def _look(key: str) -> tuple[Read, Read]:
    return Read(f"{key}.a"), Read(f"{key}.b")


def _call(options: KeyOptions, key: Key, process: ProcessId, number: int) -> Call:
    del options, process
    cell = _look(key.name)[number % 2].key
    return Txn(key.name, (*_look(key.name), Append(cell, key.unique)))


WORKLOAD: Final = KeyedWorkload(
    name="insert",
    options=KeyOptions(keys_active=3, ops_per_key=4),
    call=_call,
    objects=LISTS,
    judges=(InsertChecker(),),
)
