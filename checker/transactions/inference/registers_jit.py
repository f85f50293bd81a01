"""JIT functions that infer dependencies between transactions that read and write registers.

No value is written twice, so the value that a read returns identifies its write. The order of two
writes is known only if one writer had read the value of the other. The conventions of
``checker.transactions.common_jit`` apply.

Example: transaction A writes 1; B reads 1 and writes 2; C reads 1. So A comes before B (wr, ww) and
before C (wr). C missed the 2, so it comes before B (rw).
"""

from __future__ import annotations

from hearsay.checker.transactions.common_jit import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INTERMEDIATE,
    INTERNAL,
    WR,
    Array,
)
from hearsay.histories.txn_columns import FAILED, OK, READ, WRITE


def check_register_reads(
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
    """Find the reads of registers that no order of the transactions could explain.

    ``problem`` receives what is wrong with each read, as bits such as ``GARBAGE``. ``external``
    marks the reads of keys that the reader had not yet written. ``committed`` marks each writer
    whose value another transaction read, unless the writer's outcome is failed.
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
    """Add wr edges, and record who read each version and which versions replaced it.

    If transaction T first reads version 3 of a key and then writes version 5, the ``source_*``
    arrays get (3, T) and the ``target_*`` arrays get (3, 5). The initial state of key k counts as
    version ``versions + k``. Return three counts: edges, source pairs and target pairs.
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
            from_other_txn = False
            if seen_offset[m + 1] > seen_offset[m]:
                slot = seen[seen_offset[m]]
                if repeated[slot]:
                    continue
                w = writer[slot]
                from_other_txn = w >= 0 and outcome[txn_of[w]] != FAILED and txn_of[w] != t
                if from_other_txn:
                    src[edges] = txn_of[w]
                    dst[edges] = t
                    kind[edges] = WR
                    edge_key[edges] = key[m]
                    edges += 1
            if external[m]:
                source_slot[sources] = slot
                source_txn[sources] = t
                sources += 1
            elif not from_other_txn:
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
