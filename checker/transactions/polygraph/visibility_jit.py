"""JIT functions that deduce the order of writes from what each transaction was obliged to see.

A transaction *knows of* another if it must see the other's writes. If A and B both wrote x, and a
reader knew of A but saw B's x, then B must have overwritten A. The ``overwritten_*`` JIT functions
return such pairs in one flat array, A B A B and so on, because numba cannot make an array of an
empty list of tuples. The conventions of ``checker.transactions.common_jit`` apply.

Knowledge is kept as *clocks* if few clients made the transactions. The transactions of a client
form a *chain*, in which each knows of those before it. So a clock only has the latest known
transaction of each chain, or -1.

Example: one client ran transactions 0 and 1 (chain 0). Another ran transaction 2 (chain 1), which
read from transaction 0.

    chain  0 0 1
    clock  [-1 -1] [0 -1] [0 -1]      transaction 2 knows of chain 0 up to transaction 0
"""

from __future__ import annotations

import numpy as np

from hearsay.checker.transactions.common_jit import bisect_left
from hearsay.checker.transactions.cycles.graph_jit import Adjacency
from hearsay.checker.transactions.polygraph.deduction_jit import BitMatrix, has_bit
from hearsay.checker.transactions.polygraph.problem import Accesses
from hearsay.histories.columns.columns import Int32s, Int64s


def vector_clocks(out: Adjacency, topo_order: Int32s, chain: Int32s, width: int) -> Int32s:
    """Return the clock of each transaction, for the chains from 0 to before ``width``.

    ``out`` has the direct edges of the causal order, and ``chain`` the chain of each transaction.
    """
    start, dst = out
    clock = np.full((len(chain), width), -1, np.int32)
    for u in topo_order:
        for at in range(start[u], start[u + 1]):
            t = dst[at]
            clock[t] = np.maximum(clock[t], clock[u])
            if 0 <= chain[u] < width:
                clock[t, chain[u]] = max(clock[t, chain[u]], u)
    return clock


def overwritten_by_clock(
    accesses: Accesses,
    key_offset: Int64s,
    sorted_writers: Int32s,
    chain_of_sorted: Int32s,
    clock: Int32s,
) -> Int32s:
    """Find the pairs that follow from the causal order, given as vector clocks.

    Redundant pairs are left out: those where B causally follows A anyway, and all but the latest A
    of each chain.

    Args:
        key_offset: The writes of key k are those from ``key_offset[k]`` to the next key's.
        sorted_writers: ``accesses.writer``, sorted within each key by chain and then by number.
        chain_of_sorted: The chain of each of those; one that is no column of ``clock`` is skipped.
    """
    writer, offset, reader = accesses.writer, accesses.reader_offset, accesses.reader
    pairs = []
    for k in range(len(key_offset) - 1):
        key_begin, key_end = key_offset[k], key_offset[k + 1]
        chain_end = key_begin
        while chain_end < key_end:
            # Take the next chain among the writers of this key.
            chain_begin = chain_end
            chain = chain_of_sorted[chain_begin]
            chain_end = bisect_left(chain_of_sorted, chain + 1, chain_begin, key_end)
            if not 0 <= chain < clock.shape[1]:
                continue

            for seen_write in range(key_begin, key_end):
                # Find the latest transaction of the chain that any reader of the write knew of.
                latest_known = -1
                for at in range(offset[seen_write], offset[seen_write + 1]):
                    latest_known = max(latest_known, clock[reader[at], chain])
                if latest_known < sorted_writers[chain_begin]:
                    continue  # They knew of none of the chain's writes to this key.

                known_end = bisect_left(sorted_writers, latest_known + 1, chain_begin, chain_end)
                overwritten = sorted_writers[known_end - 1]
                overwriter = writer[seen_write]
                # Skip the pair if the overwriter knew of the other anyway.
                if overwritten > clock[overwriter, chain] and overwritten != overwriter:
                    pairs.append(overwritten)
                    pairs.append(overwriter)
    return np.array(pairs, np.int32)


def overwritten_by_bits(
    accesses: Accesses, key_offset: Int64s, first: int, reach: BitMatrix
) -> Int32s:
    """Find the pairs that follow from the causal order, given as a result of ``reachability``.

    Only the readers that have a column in ``reach`` count; the first of them is ``first``.
    """
    writer, offset, reader = accesses.writer, accesses.reader_offset, accesses.reader
    pairs = []
    for b, k in enumerate(accesses.key):
        low = bisect_left(reader, first, offset[b], offset[b + 1])
        high = bisect_left(reader, first + 64 * reach.shape[1], low, offset[b + 1])
        if low == high:
            continue
        for a in range(key_offset[k], key_offset[k + 1]):
            for at in range(low, high):
                if a != b and has_bit(reach, writer[a], reader[at] - first):
                    pairs.append(writer[a])
                    pairs.append(writer[b])
                    break
    return np.array(pairs, np.int32)


def overwritten_atomically(
    accesses: Accesses, source: Int32s, read_key: Int32s, write_key: Int32s
) -> Int32s:
    """Find the pairs that follow if a transaction knows of those that it read from.

    Example: A wrote x and y. C read y from A, so it must see A's x too. Yet C read x from B, so B
    wrote x after A.

    Args:
        source, read_key: The writer and the key of each of ``accesses.read``.
        write_key: The key of each of ``accesses.write``.
    """
    read_offset, write_offset = accesses.read_offset, accesses.write_offset
    initial = accesses.txn_count - 1
    real_txn_count = accesses.txn_count - 1
    handled_for = np.full(real_txn_count, -1, np.int32)  # The last reader of each source.
    pairs = []
    for t in range(real_txn_count):
        begin, end = read_offset[t], read_offset[t + 1]
        for known_txn in source[begin:end]:
            if known_txn == initial:
                continue  # Nothing is before the initial state.
            if handled_for[known_txn] == t:
                continue  # Look at each source only once for each reader.
            handled_for[known_txn] = t

            # Intersect two ascending lists of keys, in leaps because one may be much longer.
            r, w, stop = begin, write_offset[known_txn], write_offset[known_txn + 1]
            while r < end and w < stop:
                if read_key[r] < write_key[w]:
                    r = bisect_left(read_key, write_key[w], r + 1, end)
                elif read_key[r] > write_key[w]:
                    w = bisect_left(write_key, read_key[r], w + 1, stop)
                else:
                    if source[r] != known_txn:
                        pairs.append(known_txn)
                        pairs.append(source[r])
                    r += 1
    return np.array(pairs, np.int32)


def overwritten_in_session(
    accesses: Accesses, process: Int64s, by_process: Int64s, key_count: int
) -> Int32s:
    """Find the pairs that follow if a transaction knows of the earlier ones of its process.

    ``by_process`` has all transactions, with those of a process one after another.
    """
    writer, key = accesses.writer, accesses.key
    latest = np.full(key_count, -1, np.int32)
    pairs = []
    for t in by_process:
        for b in accesses.read[accesses.read_offset[t] : accesses.read_offset[t + 1]]:
            own = latest[key[b]]
            if own >= 0 and process[own] == process[t] and own != writer[b]:
                pairs.append(own)
                pairs.append(writer[b])
        for a in accesses.write[accesses.write_offset[t] : accesses.write_offset[t + 1]]:
            latest[key[a]] = t
    return np.array(pairs, np.int32)
