"""The loops over transactions on registers; the rules of ``checker.transactions.kernels`` apply.

No value is written twice, so the value that a read returns identifies its write. The order of two
writes is known only if the second transaction had read what the first one wrote.

Example: transaction 0 writes 1; transaction 1 reads 1 and writes 2; transaction 2 reads 1. So 0
comes before 1 (wr, ww) and before 2 (wr), and 2 before 1 (rw), since it missed the 2.
"""

from __future__ import annotations

from hearsay.checker.transactions.kernels import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INTERMEDIATE,
    INTERNAL,
    WR,
    Array,
)
from hearsay.histories.txn_columns import FAILED, OK, READ, WRITE


def judge_registers(
    offset: Array,
    f: Array,
    key: Array,
    argument: Array,
    seen_offset: Array,
    seen: Array,
    outcome: Array,
    txn_of: Array,
    writer: Array,
    final: Array,
    repeated: Array,
    committed: Array,
    external: Array,
    problem: Array,
) -> None:
    """Check each read by itself, and fill in ``problem``, ``external`` and ``committed``.

    A transaction is marked as committed if another one read its write and it did not fail.
    """
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] != READ:
                continue
            version = -1
            if seen_offset[m + 1] > seen_offset[m]:
                version = seen[seen_offset[m]]
            flags = 0
            own = False
            nearest = True
            for b in range(m - 1, offset[t] - 1, -1):
                if key[b] != key[m]:
                    continue
                held = argument[b]
                if f[b] == READ and seen_offset[b + 1] > seen_offset[b]:
                    held = seen[seen_offset[b]]
                if nearest and held != version:
                    flags |= INTERNAL
                nearest = False
                if f[b] == WRITE:
                    own = True
                    break
            if not own:
                external[m] = 1
            if version >= 0 and not repeated[version]:
                w = writer[version]
                if w < 0:
                    flags |= GARBAGE
                elif txn_of[w] == t:
                    if w > m:
                        flags |= FUTURE
                elif outcome[txn_of[w]] == FAILED:
                    flags |= ABORTED
                else:
                    committed[txn_of[w]] = 1
                    if final[w] == 0:
                        flags |= INTERMEDIATE
            problem[m] = flags


def link_register_reads(
    offset: Array,
    f: Array,
    key: Array,
    argument: Array,
    seen_offset: Array,
    seen: Array,
    outcome: Array,
    txn_of: Array,
    writer: Array,
    external: Array,
    repeated: Array,
    versions: int,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
    source_slot: Array,
    source_txn: Array,
    target_slot: Array,
    target_version: Array,
) -> tuple[int, int, int]:
    """Add wr edges, and record the readers of each version and the versions they wrote over it.

    A *slot* identifies a state of a register: a version's number, or ``versions + k`` for the
    initial state of key k. Each external read is stored as a *source* (slot, reader). If a reader
    later writes the key, a *target* (slot, new version) is stored, even if the reader had also
    written the key before the read. Return the numbers of edges, sources and targets.
    """
    edges = 0
    sources = 0
    targets = 0
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] != READ:
                continue
            slot = versions + key[m]
            foreign = False
            if seen_offset[m + 1] > seen_offset[m]:
                slot = seen[seen_offset[m]]
                if repeated[slot]:
                    continue
                w = writer[slot]
                foreign = w >= 0 and outcome[txn_of[w]] != FAILED and txn_of[w] != t
                if foreign:
                    src[edges] = txn_of[w]
                    dst[edges] = t
                    kind[edges] = WR
                    edge_key[edges] = key[m]
                    edges += 1
            if external[m]:
                source_slot[sources] = slot
                source_txn[sources] = t
                sources += 1
            elif not foreign:
                continue
            replaced = -1
            for later in range(m + 1, offset[t + 1]):
                if key[later] == key[m]:
                    if f[later] == WRITE:
                        replaced = argument[later]
                    elif replaced < 0:  # Any later write is paired with this later read instead.
                        break
            if replaced >= 0 and replaced != slot:
                target_slot[targets] = slot
                target_version[targets] = replaced
                targets += 1
    return edges, sources, targets
