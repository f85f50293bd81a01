"""Transactions that write registers and read them (Elle's rw-register).

Each transaction takes a few steps on a few registers.  Every value is written only once to its key,
so a read reveals which write it saw, but not which value that write replaced.  The checker infers
the order of the writes from transactions that read a register before they write it.  With
--option deletes-percent, some writes delete their key; the transaction then reads that key first.

Finds: lost updates, write skew, aborted and intermediate reads.
Misses: much of what the workload append finds, since a read reveals only one write, not the order
of all writes. If no read orders two writes, the checker accepts whichever order explains the
history.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hearsay.checker.interface.base import Checker
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.calls.call import MicroOp, Read, Txn, Write
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE
from hearsay.workloads.transactional import DELETES_HELP, HistoryCompleteness, TxnWorkload


class WriteRead(TxnWorkload):
    """Transactions of reads and writes."""

    name = "wr"
    answers = {Txn: {Read: VALUE, Write: None}}
    codec = REGISTER_TXNS

    deletes_percent: int = option(0, DELETES_HELP, most=100)

    @property
    def checkers(self) -> Sequence[Checker]:
        kind = "rw-register" if self.history is HistoryCompleteness.PARTIAL else "wr"
        return (TransactionChecker(kind), *self.sanity_checkers)

    @property
    def effective_deletes_percent(self) -> int:
        return self.deletes_percent

    def write(self, key: str, value: int) -> MicroOp:
        return Write(key, value)


WORKLOAD: Final = WriteRead()
