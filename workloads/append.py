"""Transactions that append to lists and read them (Elle's list-append).

Each transaction takes a few steps on a few lists, and every element is appended only once. A read
returns the whole list, which reveals the order of all appends before it. From that the checker
infers which transaction must come before which.

Finds: all of Adya's anomalies in their list variants, from dirty reads to write skew, and violated
session guarantees.  This is the strongest test of isolation here.
Misses: phantoms, which only predicate reads can show, and anomalies of reads that bypass the Raft
log, since every read here is part of a transaction.
"""

from __future__ import annotations

from typing import Final

from hearsay.histories.call import Append
from hearsay.workloads.transactional import TxnWorkload

WORKLOAD: Final = TxnWorkload("append", Append)
