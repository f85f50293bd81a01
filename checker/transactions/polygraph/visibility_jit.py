"""JIT functions that deduce the order of writes from what each transaction was obliged to see.

A transaction *knows of* another if it must see the other's writes. If A and B both wrote x, and a
reader knew of A but saw B's x, then B must have overwritten A. The ``overwritten_*`` JIT functions
find such pairs (A, B). The conventions of ``checker.transactions.common_jit`` apply.

Knowledge is kept as *clocks* if few clients made the transactions. The transactions of a client
form a *chain*, in which each knows of those before it. So one number for each chain says which of
its transactions are known.

Example: one client ran transactions 0 and 1 (chain 0). Another ran transaction 2 (chain 1), which
read from transaction 0.

    chain     0 0 1
    position  1 2 1                  the position of each transaction in its chain
    clock     [0 0] [1 0] [1 0]      transaction 2 knows of one transaction of chain 0
"""

from __future__ import annotations

from typing import Any

Array = Any


def link_chains(
    process: Array,
    last: Array,
    invoked: Array,
    ended: Array,
    by_end: Array,
    chain_of: Array,
    free_chains: Array,
    latest: Array,
    chain: Array,
    position: Array,
    previous: Array,
) -> int:
    """Group the transactions into one sequence (*chain*) per client; return the number of chains.

    All transactions of a process go into the same chain. A new process may take over the chain of a
    process whose last transaction has already ended, as when a client gets a new process after a
    crash.

    Args:
        last: The last transaction of each process.
        by_end: All transactions, ascending by ``ended``.
        chain_of, latest: Scratch space for the chain of each process and the latest transaction of
            each chain; the caller fills both with -1.
        free_chains: Scratch space for the chains of finished processes.
        chain, position, previous: Outputs for each transaction: its chain, its position in the
            chain (from 1), and its predecessor in the chain or -1.
    """
    chains = 0
    free_count = 0
    taken = 0
    for t in range(len(process)):
        while taken < len(by_end) and ended[by_end[taken]] < invoked[t]:
            done = by_end[taken]
            taken += 1
            if last[process[done]] == done:
                free_chains[free_count] = chain_of[process[done]]
                free_count += 1
        c = chain_of[process[t]]
        if c < 0 and free_count > 0:
            free_count -= 1
            c = free_chains[free_count]
        elif c < 0:
            c = chains
            chains += 1
        chain_of[process[t]] = c
        before = latest[c]
        latest[c] = t
        chain[t] = c
        previous[t] = before
        position[t] = 1 if before < 0 else position[before] + 1
    return chains


def advance_clocks(
    sequence: Array,
    start: Array,
    order: Array,
    dst: Array,
    chain: Array,
    position: Array,
    first: int,
    clock: Array,
) -> None:
    """Compute the vector clock of each transaction.

    A *chain* is the sequence of one client's transactions. ``clock[t, i]`` is set to the number of
    transactions in chain ``first + i`` that causally precede transaction t.

    Args:
        sequence: All transactions, each after its causal predecessors.
        start, order, dst: The direct edges of the causal order, as an adjacency.
        clock: Must be filled with zeros. The last row stands for the initial state, and stays zero.
    """
    width = clock.shape[1]
    for u in sequence:
        for at in range(start[u], start[u + 1]):
            t = dst[order[at]]
            for i in range(width):
                clock[t, i] = max(clock[t, i], clock[u, i])
            i = chain[u] - first
            if 0 <= i < width and position[u] > clock[t, i]:
                clock[t, i] = position[u]


def overwritten_by_clock(
    key: Array,
    writer: Array,
    reader_offset: Array,
    reader: Array,
    ranked: Array,
    chain: Array,
    position: Array,
    first: int,
    clock: Array,
    runs: Array,
    readers_clock: Array,
    src: Array,
    dst: Array,
) -> int:
    """Find pairs (A, B) of transactions where B must have overwritten A's write to a key.

    Example: A and B both wrote x. C causally follows A, yet read B's x. So B wrote x after A.

    Redundant pairs are left out: those where B causally follows A anyway, and all but the latest A
    of each client. Return the number of pairs, even if not all fit into ``src`` and ``dst``.

    Args:
        key, writer: The key and the transaction of each write, sorted by key.
        reader_offset, reader: The readers of each write; see ``problem.Accesses``.
        ranked: A copy of ``writer``, sorted within each key by ``chain`` and then ``position``.
        chain, position: Transaction ``ranked[i]`` is number ``position[i]`` of client ``chain[i]``.
        first, clock: Each transaction's vector clock, for a range of clients starting at ``first``.
        runs: Scratch space, one number per client plus one.
        readers_clock: Scratch space for one row of ``clock``.
    """
    edges = 0
    begin = 0
    while begin < len(key):
        # This key's writers in one chain are ranked[runs[r] .. runs[r + 1]].
        end = begin
        count = 0
        while end < len(key) and key[end] == key[begin]:
            if first <= chain[end] < first + len(readers_clock):
                if count == 0 or chain[end] != chain[end - 1]:
                    runs[count] = end
                    count += 1
                runs[count] = end + 1
            end += 1
        for a in range(begin, end):
            if reader_offset[a] == reader_offset[a + 1]:
                continue
            writer_clock = clock[writer[a]]
            readers_clock[:] = writer_clock
            for at in range(reader_offset[a], reader_offset[a + 1]):
                for i in range(len(readers_clock)):
                    readers_clock[i] = max(readers_clock[i], clock[reader[at], i])
            for r in range(count):
                i = chain[runs[r]] - first
                # Find the first writer that none of the readers knew about.
                low = runs[r]
                high = runs[r + 1]
                while low < high:
                    middle = (low + high) // 2
                    if position[middle] <= readers_clock[i]:
                        low = middle + 1
                    else:
                        high = middle
                low -= 1
                if low >= runs[r] and position[low] > writer_clock[i] and ranked[low] != writer[a]:
                    if edges < len(src):
                        src[edges], dst[edges] = ranked[low], writer[a]
                    edges += 1
        begin = end
    return edges


def overwritten_by_bits(
    key: Array,
    writer: Array,
    reader_offset: Array,
    reader: Array,
    first: int,
    bit: Array,
    reach: Array,
    stamp: Array,
    src: Array,
    dst: Array,
) -> int:
    """Find pairs (A, B) of transactions where B must have overwritten A's write to a key.

    That follows if someone read B's value although A was in the reader's causal past. Return the
    number of pairs; those that do not fit into ``src`` and ``dst`` are only counted.

    Args:
        first, bit, reach: As in ``fill_reachability``; ``reach[t]`` marks the causal successors of
            t.
        stamp: Scratch space, one number per written version; must be filled with -1.
    """
    edges = 0
    begin = 0
    for a in range(len(key)):
        if key[a] != key[begin]:
            begin = a
        for at in range(reader_offset[a], reader_offset[a + 1]):
            position = reader[at] - first
            if position < 0 or position >= 64 * reach.shape[1]:
                continue
            b = begin
            while b < len(key) and key[b] == key[a]:
                one = writer[b]
                if (
                    stamp[b] != a
                    and one != writer[a]
                    and one != reader[at]
                    and reach[one, position >> 6] & bit[position & 63]
                ):
                    stamp[b] = a
                    if edges < len(src):
                        src[edges], dst[edges] = one, writer[a]
                    edges += 1
                b += 1
    return edges


def read_atomic_overwrites(
    source: Array,
    read_offset: Array,
    read_key: Array,
    write_offset: Array,
    write_key: Array,
    sequence: Array,
    session: Array,
    latest: Array,
    stamp: Array,
    src: Array,
    dst: Array,
) -> int:
    """Find pairs (A, B) of transactions where, under read atomicity, B must have overwritten A.

    Example: A wrote x and y. C read y from A, so it must see A's x too. Yet C read x from B, so B
    wrote x after A. The same follows if A was the last to write x in C's own process (*session*).

    The pairs go into ``src`` and ``dst`` while there is room. Return their count, including any
    that did not fit.

    Args:
        read_offset: The reads of transaction t are ``read_offset[t] : read_offset[t + 1]``.
        read_key: The key of each read, ascending within a transaction.
        source: The transaction whose write each read saw.
        write_offset, write_key: Like ``read_offset`` and ``read_key``, for writes.
        sequence: All transactions, those of a session one after another.
        session: The session of each transaction.
        latest: Scratch space per key, filled with -1. Pass an empty array to ignore sessions.
        stamp: Scratch space per transaction, filled with -1.
    """
    edges = 0
    for t in sequence:
        for at in range(read_offset[t], read_offset[t + 1]):
            one = source[at]
            if len(latest) > 0:
                own = latest[read_key[at]]
                if own >= 0 and session[own] == session[t] and own != one:
                    if edges < len(src):
                        src[edges], dst[edges] = own, one
                    edges += 1
            if stamp[one] == t or one == len(stamp) - 1:  # Nothing is before the initial state.
                continue
            stamp[one] = t
            # Look up the keys of the shorter list in the longer one.
            short, begin, end = read_key, read_offset[t], read_offset[t + 1]
            long, start, stop = write_key, write_offset[one], write_offset[one + 1]
            swapped = end - begin > stop - start
            if swapped:
                short, begin, end, long, start, stop = long, start, stop, short, begin, end
            for i in range(begin, end):
                low = start
                high = stop
                while low < high:
                    middle = (low + high) // 2
                    if long[middle] < short[i]:
                        low = middle + 1
                    else:
                        high = middle
                while low < stop and long[low] == short[i]:
                    other = source[low if swapped else i]
                    if other != one:
                        if edges < len(src):
                            src[edges], dst[edges] = one, other
                        edges += 1
                    low += 1
        if len(latest) > 0:
            for at in range(write_offset[t], write_offset[t + 1]):
                latest[write_key[at]] = t
    return edges
