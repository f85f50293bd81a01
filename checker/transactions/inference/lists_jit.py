"""JIT functions that infer dependencies between transactions that append to lists and read them.

The longest read of a key shows the order of its versions, and every other read must be a prefix of
it. The dependencies between transactions follow from that order. The conventions of
``checker.transactions.common_jit`` apply.

Example: transaction A appends 1 and B appends 2; C reads [1] and D reads [1, 2]. The order is 1, 2.
So A comes before B (ww) and before C (wr), and B before D (wr). C missed the 2, so it comes before
B (rw).
"""

from __future__ import annotations

from hearsay.checker.transactions.common_jit import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INCOMPATIBLE,
    INTERMEDIATE,
    INTERNAL,
    MISORDERED,
    RW,
    WR,
    WW,
    Array,
)
from hearsay.histories.txn_columns import FAILED, OK, READ, WRITE


def longest_reads(
    offset: Array, f: Array, key: Array, outcome: Array, seen_offset: Array, longest: Array
) -> None:
    """Set ``longest[k]`` to the read that saw the longest list of key k, if k was read."""
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] == READ:
                best = longest[key[m]]
                if (
                    best < 0
                    or seen_offset[m + 1] - seen_offset[m]
                    > seen_offset[best + 1] - seen_offset[best]
                ):
                    longest[key[m]] = m


def order_versions(
    longest: Array,
    seen_offset: Array,
    seen: Array,
    writer: Array,
    txn_of: Array,
    outcome: Array,
    repeated: Array,
    committed: Array,
    position: Array,
    unordered: Array,
    first_garbage: Array,
    first_aborted: Array,
    dirty: Array,
) -> None:
    """Order the versions of each key as they appear in the longest list that was read from it.

    A transaction that wrote an element of that list is marked in ``committed``, unless its outcome
    is failed. If a failed transaction's element is followed by a committed one, the failed element
    is stored in ``dirty[k]`` for its key k.
    """
    for k in range(len(longest)):
        m = longest[k]
        if m < 0:
            continue
        start = seen_offset[m]
        aborted = -1
        for i in range(seen_offset[m + 1] - start):
            version = seen[start + i]
            if position[version] >= 0 or repeated[version]:
                unordered[k] = 1
                continue
            position[version] = i
            w = writer[version]
            if w < 0:
                if first_garbage[k] < 0:
                    first_garbage[k] = i
            elif outcome[txn_of[w]] == FAILED:
                aborted = version
                if first_aborted[k] < 0:
                    first_aborted[k] = i
            else:
                committed[txn_of[w]] = 1
                if aborted >= 0 and dirty[k] < 0:
                    dirty[k] = aborted


def compare_lists(
    offset: Array,
    f: Array,
    key: Array,
    seen_offset: Array,
    seen: Array,
    outcome: Array,
    txn_of: Array,
    writer: Array,
    repeated: Array,
    longest: Array,
    first_garbage: Array,
    first_aborted: Array,
    committed: Array,
    unordered: Array,
    problem: Array,
) -> None:
    """Mark reads that are not a prefix of their key's longest read, and reads of bad elements.

    An element is bad if nobody wrote it, or if its writer failed.
    """
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] != READ:
                continue
            k = key[m]
            start = seen_offset[m]
            length = seen_offset[m + 1] - start
            reference = seen_offset[longest[k]]
            flags = 0
            for i in range(length):
                if seen[start + i] != seen[reference + i]:
                    flags = INCOMPATIBLE
                    unordered[k] = 1
                    break
            if flags == 0:
                if first_garbage[k] >= 0 and length > first_garbage[k]:
                    flags |= GARBAGE
                if first_aborted[k] >= 0 and length > first_aborted[k]:
                    flags |= ABORTED
                problem[m] = flags
                continue
            for i in range(length):
                w = writer[seen[start + i]]
                if w < 0:
                    flags |= GARBAGE
                elif outcome[txn_of[w]] == FAILED:
                    flags |= ABORTED
                elif not repeated[seen[start + i]]:
                    committed[txn_of[w]] = 1
            problem[m] = flags


def check_list_reads(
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
    position: Array,
    external: Array,
    problem: Array,
) -> None:
    """Check each read of a list against what its own transaction did to the key.

    A read must end with the transaction's own earlier appends.  If the transaction has read the key
    before, the new read must equal the previous one plus the appends made in between. ``external``
    marks the reads whose transaction had not yet appended to the key.
    """
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] != READ:
                continue
            k = key[m]
            start = seen_offset[m]
            left = seen_offset[m + 1] - start
            flags = 0
            own = False
            read = False
            for b in range(m - 1, offset[t] - 1, -1):
                if key[b] != k:
                    continue
                if f[b] == WRITE:
                    own = True
                    if read:
                        break
                    if left <= 0 or seen[start + left - 1] != argument[b]:
                        flags |= INTERNAL
                    left -= 1
                elif not read:
                    read = True
                    if seen_offset[b + 1] - seen_offset[b] != left:
                        flags |= INTERNAL
                    else:
                        for i in range(left):
                            if seen[start + i] != seen[seen_offset[b] + i]:
                                flags |= INTERNAL
                                break
            length = seen_offset[m + 1] - start
            if not own:
                external[m] = 1
            if length > 0 and not repeated[seen[start + length - 1]]:
                w = writer[seen[start + length - 1]]
                if w >= 0 and final[w] == 0 and txn_of[w] != t:
                    flags |= INTERMEDIATE
            for later in range(m + 1, offset[t + 1]):
                if key[later] == k and f[later] == WRITE and not repeated[argument[later]]:
                    at = position[argument[later]]
                    if at >= 0 and at < length and seen[start + at] == argument[later]:
                        flags |= FUTURE
            problem[m] |= flags


def check_append_order(
    offset: Array,
    f: Array,
    key: Array,
    argument: Array,
    seen_offset: Array,
    seen: Array,
    txn_of: Array,
    writer: Array,
    repeated: Array,
    committed: Array,
    longest: Array,
    last_read: Array,
    problem: Array,
) -> None:
    """Mark reads that show an append, but not its transaction's previous one before it.

    A prefix of a key's longest read is skipped. ``last_read`` is scratch space for each version.
    """
    for m in range(len(f)):
        if m != longest[key[m]] and not problem[m] & INCOMPATIBLE:
            continue
        for at in range(seen_offset[m], seen_offset[m + 1]):
            last_read[seen[at]] = m
            w = writer[seen[at]]
            if w < 0 or repeated[seen[at]] or not committed[txn_of[w]]:
                continue
            for b in range(w - 1, offset[txn_of[w]] - 1, -1):
                if f[b] == WRITE and key[b] == key[m]:
                    if last_read[argument[b]] != m:
                        problem[m] |= MISORDERED
                    break


def link_lists(
    longest: Array,
    seen_offset: Array,
    seen: Array,
    writer: Array,
    txn_of: Array,
    outcome: Array,
    committed: Array,
    unordered: Array,
    after: Array,
    first: Array,
    last_txn: Array,
    last_ok: Array,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
) -> int:
    """Add ww edges between the writers of consecutive versions; return how many.

    A further edge leads past writers of unknown outcome, as it holds even if they aborted.

    Four more arrays are filled. ``after[v]`` is the first committed version after v that has a
    different writer. ``first[k]`` is the first committed version of key k. ``last_txn[k]`` is the
    transaction that wrote the key's last committed version, and ``last_ok[k]`` the last such writer
    whose outcome is ok.
    """
    edges = 0
    for k in range(len(longest)):
        m = longest[k]
        if m < 0 or unordered[k]:
            continue
        # Go backward from the last version, tracking the next committed version, its transaction,
        # and the next committed version that this transaction did not write.
        next_version = -1
        next_txn = -1
        next_other = -1
        next_ok = -1
        for at in range(seen_offset[m + 1] - 1, seen_offset[m] - 1, -1):
            version = seen[at]
            w = writer[version]
            t = txn_of[w] if w >= 0 and committed[txn_of[w]] else -1
            after[version] = next_other if next_txn == t else next_version
            if t < 0:
                continue
            if last_txn[k] < 0:
                last_txn[k] = t
            if outcome[t] == OK:
                if next_ok < 0:
                    last_ok[k] = t
                elif next_ok not in (t, next_txn):
                    src[edges] = t
                    dst[edges] = next_ok
                    kind[edges] = WW
                    edge_key[edges] = k
                    edges += 1
                next_ok = t
            if t != next_txn:
                if next_txn >= 0:
                    src[edges] = t
                    dst[edges] = next_txn
                    kind[edges] = WW
                    edge_key[edges] = k
                    edges += 1
                next_other = next_version
            next_version = version
            next_txn = t
        first[k] = next_version
    return edges


def link_list_reads(
    offset: Array,
    f: Array,
    key: Array,
    seen_offset: Array,
    seen: Array,
    outcome: Array,
    txn_of: Array,
    writer: Array,
    repeated: Array,
    external: Array,
    committed: Array,
    unordered: Array,
    after: Array,
    first: Array,
    edges: int,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
    source_slot: Array,
    source_txn: Array,
) -> tuple[int, int]:
    """Add the wr and rw edges of reads of lists; return (total edges, reads saved for later).

    If a key's longest read is [1 2], a read of [1] follows the append of 1 (wr) and precedes that
    of 2 (rw). A read of all of [1 2] precedes every append that nobody saw. Such a read is saved in
    ``source_slot`` (its key) and ``source_txn``, and ``link_fan_outs`` adds its rw edges later.
    """
    sources = 0
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] != READ:
                continue
            k = key[m]
            last = seen_offset[m + 1] - 1
            if external[m] == 0:
                while (
                    last >= seen_offset[m]
                    and writer[seen[last]] >= 0
                    and txn_of[writer[seen[last]]] == t
                ):
                    last -= 1
            following = first[k]
            if last >= seen_offset[m]:
                version = seen[last]
                following = after[version]
                w = -1 if repeated[version] else writer[version]
                if w >= 0 and committed[txn_of[w]] and txn_of[w] != t:
                    src[edges] = txn_of[w]
                    dst[edges] = t
                    kind[edges] = WR
                    edge_key[edges] = k
                    edges += 1
            if external[m] == 0 or unordered[k]:
                continue
            if following < 0:
                source_slot[sources] = k
                source_txn[sources] = t
                sources += 1
            elif txn_of[writer[following]] != t:
                src[edges] = t
                dst[edges] = txn_of[writer[following]]
                kind[edges] = RW
                edge_key[edges] = k
                edges += 1
    return edges, sources
