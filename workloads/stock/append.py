"""Transactions that append to lists and read them (Elle's list-append).

Each transaction takes a few steps on a few lists, and every element is appended only once. A read
returns the whole list, which reveals the order of all appends before it. From that the checker
infers which transaction must come before which.

Finds: all of Adya's anomalies in their list variants, from dirty reads to write skew, and violated
session guarantees.  This is the strongest test of isolation here.
Misses: phantoms (see the workload phantom), and anomalies of reads outside of transactions,
since every read here is part of one.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hearsay.checker.interface.base import Checker
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.calls.call import Append, MicroOp, Read, Txn
from hearsay.histories.formats.codecs.transactions import LIST_TXNS
from hearsay.workloads.shapes import ELEMENTS
from hearsay.workloads.transactional import TxnWorkload


class ListAppend(TxnWorkload):
    """Transactions of reads and appends."""

    name = "append"
    answers = {Txn: {Read: ELEMENTS, Append: None}}
    codec = LIST_TXNS

    @property
    def checkers(self) -> Sequence[Checker]:
        return (TransactionChecker("append"), *self.sanity_checkers)

    @property
    def effective_refused_percent(self) -> int:
        return self.refused_percent

    def write(self, key: str, value: int) -> MicroOp:
        return Append(key, value)


WORKLOAD: Final = ListAppend()
