"""Transactions that write registers and read them (Elle's rw-register).

Each transaction takes a few steps on a few registers.  Every value is written only once to its key,
so a read reveals which write it saw, but not which value that write replaced.  The checker infers
the order of the writes from transactions that read a register before they write it.

Finds: lost updates, write skew, aborted and intermediate reads.
Misses: much of what the workload append finds, since a read reveals only one write, not the order
of all writes. If no read orders two writes, the checker accepts whichever order explains the
history.
"""

from __future__ import annotations

from typing import Final

from hearsay.histories.call import Write
from hearsay.workloads.transactional import TxnWorkload

WORKLOAD: Final = TxnWorkload("wr", Write)
