"""JIT functions that infer dependencies between transactions that read and write registers.

No value is written twice, so the value that a read returns identifies its write. The order of two
writes is known only if one writer had read the value of the other. The conventions of
``checker.transactions.common_jit`` apply.

Example: transaction A writes 1; B reads 1 and writes 2; C reads 1. So A comes before B (wr, ww) and
before C (wr). C missed the 2, so it comes before B (rw).
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INTERMEDIATE,
    INTERNAL,
    WR,
    EdgeList,
    Marks,
    MicroOpArrays,
    WriteIndex,
    add_edge,
    last_seen,
)
from hearsay.checker.transactions.jit_dispatch import jit_helper
from hearsay.histories.columns.columns import Int32s, UInt8s
from hearsay.histories.columns.txn_columns import FAILED, READ, WRITE


class RegisterReads(NamedTuple):
    """The versions around each of ``MicroOpArrays.reads``.

    Attributes:
        slot: The slot that the read saw, or -1 if that version was written more than once.
        replaced_by: The version with which the reader then overwrote that slot, or -1.
    """

    slot: Int32s
    replaced_by: Int32s


def check_register_reads(steps: MicroOpArrays, writes: WriteIndex, marks: Marks) -> None:
    """Mark the external reads, and those that no order of the transactions could explain.

    A writer whose value another transaction read is marked as committed, unless it failed.
    """
    _check_within_transactions(steps, writes, marks)
    _check_sources(steps, writes, marks)


@jit_helper
def _check_within_transactions(steps: MicroOpArrays, writes: WriteIndex, marks: Marks) -> None:
    """Check that each read returns what its transaction has last read or written there."""
    key, txn_of = steps.key, writes.txn_of
    external, problems = marks.external, marks.problem_flags
    for m in steps.reads:
        external[m] = 1
        for earlier in range(m - 1, steps.offset[txn_of[m]] - 1, -1):
            if key[earlier] == key[m]:
                external[m] = external[earlier]  # A write is never marked as external.
                is_read = steps.f[earlier] == READ
                expected = last_seen(steps, earlier) if is_read else steps.argument[earlier]
                if last_seen(steps, m) != expected:
                    problems[m] |= INTERNAL
                break


@jit_helper
def _check_sources(steps: MicroOpArrays, writes: WriteIndex, marks: Marks) -> None:
    """Check the source of each read whose value only one write can have produced."""
    txn_of, problems = writes.txn_of, marks.problem_flags
    for m in steps.reads:
        version = last_seen(steps, m)
        if version < 0 or writes.repeated[version]:
            continue
        w = writes.writer[version]
        if w < 0:
            problems[m] |= GARBAGE
        elif txn_of[w] == txn_of[m]:
            if w > m:
                problems[m] |= FUTURE
        elif steps.outcome[txn_of[w]] == FAILED:
            problems[m] |= ABORTED
        else:
            marks.committed[txn_of[w]] = 1
            if not writes.final[w]:
                problems[m] |= INTERMEDIATE


def link_register_reads(
    steps: MicroOpArrays, writes: WriteIndex, external: UInt8s, edges: EdgeList
) -> RegisterReads:
    """Add the wr edges, and return what each read saw and what replaced that."""
    key, txn_of = steps.key, writes.txn_of
    slot = np.full(len(steps.reads), -1, np.int32)
    replaced_by = np.full(len(steps.reads), -1, np.int32)
    for i, m in enumerate(steps.reads):
        t, version = txn_of[m], last_seen(steps, m)
        if version >= 0 and writes.repeated[version]:
            continue

        slot[i] = version if version >= 0 else steps.version_count + key[m]
        w = writes.writer[version] if version >= 0 else -1
        saw_other_txn = w >= 0 and steps.outcome[txn_of[w]] != FAILED and txn_of[w] != t
        if saw_other_txn:
            add_edge(edges, txn_of[w], t, WR, key[m])
        if not saw_other_txn and not external[m]:
            continue  # It follows its own transaction's write, so it orders nothing.

        # Find the last write with which the transaction replaced what it has read.  In "read x;
        # write 2; read x; write 3", the first read is replaced by 3.  In "read x; read x; write 2",
        # only the second read is paired with the write.
        for later in range(m + 1, steps.offset[t + 1]):
            if key[later] == key[m]:
                if steps.f[later] == WRITE:
                    replaced_by[i] = steps.argument[later]
                elif replaced_by[i] < 0:
                    break
    return RegisterReads(slot, replaced_by)
