"""Kernels that deduce which of two writes to a key came first, because the other order is a cycle.

Example: A and B both wrote x. C read x from A, and y from B, so C comes after B. If B had
overwritten A's x, then C would also come before B, which is impossible. So B wrote x first, and
``prune`` adds the edge B -> A.

``begin[t]`` and ``commit[t]`` are the graph nodes at which transaction t starts and commits. They
are the same node, except under snapshot isolation. All other nodes are *auxiliary*: many paths
share them, which saves edges.

Writes (*entries* in the code) are sorted by key. ``writer[i]`` is the transaction that made write
i, and ``reader[reader_from[i] : reader_from[i + 1]]`` are the others that read it. The conventions
of ``checker.transactions.kernels`` apply.
"""

from __future__ import annotations

from typing import Any, Final

Array = Any

NOTHING: Final = 0
WRITES: Final = 1
ALL: Final = 2
"""A value for the argument ``ordered`` of ``deduce``: all transactions must fit one order.

With ``WRITES``, only the writes must fit one order. With ``NOTHING``, no common order is needed.
"""


def sort(start: Array, order: Array, dst: Array, degree: Array, sequence: Array) -> int:
    """Write the nodes into ``sequence`` so that edges lead forward (topological order).

    Return how many could be placed: all, unless there is a cycle.
    """
    nodes = len(start) - 1
    for e in range(len(dst)):
        degree[dst[e]] += 1
    placed = 0
    for u in range(nodes):
        if degree[u] == 0:
            sequence[placed] = u
            placed += 1
    done = 0
    while done < placed:
        u = sequence[done]
        done += 1
        for at in range(start[u], start[u + 1]):
            v = dst[order[at]]
            degree[v] -= 1
            if degree[v] == 0:
                sequence[placed] = v
                placed += 1
    return placed


def close(
    start: Array,
    order: Array,
    dst: Array,
    sequence: Array,
    first: int,
    bit: Array,
    reach: Array,
) -> None:
    """Set ``reach[u]`` to a bitmask of the nodes reachable from u; bit i is node ``first + i``.

    Args:
        start, order, dst: The successors of u are ``dst[order[start[u] : start[u + 1]]]``.
        sequence: All nodes, in topological order.
        bit: ``bit[i]`` is ``1 << i``, as an unsigned 64-bit number.
    """
    width = reach.shape[1]
    for at in range(len(sequence) - 1, -1, -1):
        u = sequence[at]
        for edge in range(start[u], start[u + 1]):
            v = dst[order[edge]]
            for word in range(width):
                reach[u, word] |= reach[v, word]
            if first <= v < first + 64 * width:
                reach[u, (v - first) >> 6] |= bit[(v - first) & 63]


def prune(
    first: Array,
    second: Array,
    writer: Array,
    reader_from: Array,
    reader: Array,
    begin: Array,
    commit: Array,
    bit: Array,
    reach: Array,
    src: Array,
    dst: Array,
) -> tuple[int, int, int]:
    """Try to decide which of two versions of a key, ``first[p]`` or ``second[p]``, is the older.

    If one order would close a cycle, the other one holds. The writer and the readers of the older
    version then each get an edge to the writer of the newer one. New edges are written to ``src``
    and ``dst``; if they do not fit, the pair stays undecided.

    Return how many pairs stay undecided (they are moved to the front), the number of new edges, and
    for how many pairs neither order is possible.
    """
    kept = edges = hopeless = 0
    for p in range(len(first)):
        impossible = 0
        room = 2
        for turn in range(2):
            a = first[p] if turn == 0 else second[p]
            b = second[p] if turn == 0 else first[p]
            x = commit[writer[a]]
            y = begin[writer[b]]
            room += reader_from[a + 1] - reader_from[a]
            if reach[y, x >> 6] & bit[x & 63]:
                impossible |= 1 << turn
                continue
            y = commit[writer[b]]
            for at in range(reader_from[a], reader_from[a + 1]):
                x = begin[reader[at]]
                if reader[at] != writer[b] and reach[y, x >> 6] & bit[x & 63]:
                    impossible |= 1 << turn
                    break
        if impossible == 3:
            hopeless += 1
            continue
        if impossible == 0 or edges + room > len(src):
            first[kept], second[kept] = first[p], second[p]
            kept += 1
            continue
        a = second[p] if impossible == 1 else first[p]
        b = first[p] if impossible == 1 else second[p]
        for at in range(reader_from[a] - 1, reader_from[a + 1]):
            if at < reader_from[a]:
                x = commit[writer[a]]
                y = begin[writer[b]]
            elif reader[at] == writer[b]:
                continue
            else:
                x = begin[reader[at]]
                y = commit[writer[b]]
            if not reach[x, y >> 6] & bit[y & 63]:
                src[edges], dst[edges] = x, y
                edges += 1
    return kept, edges, hopeless


def complete(order: Array) -> bool:
    """Replace the adjacency matrix ``order`` by its transitive closure, in place.

    Return whether the result is acyclic: no node comes before itself.

    Args:
        order: ``order[u, v]`` is 1 if u comes before v.
    """
    for v in range(len(order)):
        for u in range(len(order)):
            if order[u, v]:
                order[u] |= order[v]
    circular = 0
    for u in range(len(order)):
        circular += order[u, u]
    return circular == 0


def deduce(
    entries: Array,
    key: Array,
    writer: Array,
    reader_from: Array,
    reader: Array,
    place: Array,
    moments: int,
    ordered: int,
    known: Array,
    order: Array,
) -> int:
    """Deduce the order of pairs of writes, and add the resulting edges to the matrix ``order``.

    If one order of two writes of a key would close a cycle, the opposite order must hold. Return
    how many edges were added, or -1 if two writes fit in neither order.

    Args:
        entries: The writes to consider, as ascending indices into ``key`` and ``writer``.
        place: The index of each transaction's first row in ``order``, or -1 if it is left out.
        moments: Rows per transaction: 2 (start, commit) under snapshot isolation, otherwise 1.
        ordered: Says what the consistency model requires to be in one total order: ``ALL``
            transactions, only the ``WRITES``, or ``NOTHING``.
        known: ``known[u, v]`` is 1 if v must see u's writes; for ``ALL``, this is ``order`` itself.
        order: ``order[u, v]`` is 1 if u comes before v.
    """
    added = 0
    for i in range(len(entries)):
        for j in range(i + 1, len(entries)):
            if key[entries[j]] != key[entries[i]]:
                break
            impossible, follows = 0, False
            for turn in range(2):
                a, b = (entries[i], entries[j]) if turn == 0 else (entries[j], entries[i])
                y = place[writer[b]]
                if order[y, place[writer[a]] + moments - 1]:
                    impossible |= 1 << turn
                    follows = True
                    continue
                for at in range(reader_from[a], reader_from[a + 1]):
                    r = place[reader[at]]
                    if r >= 0 and r != y and known[y + moments - 1, r]:
                        impossible |= 1 << turn
                        break
            if impossible == 3 and (ordered != NOTHING or follows):
                return -1
            if impossible == 0 or ordered == NOTHING:
                continue
            a, b = (entries[i], entries[j]) if impossible == 2 else (entries[j], entries[i])
            x = place[writer[a]] + moments - 1
            y = place[writer[b]]
            added += not order[x, y]
            order[x, y] = 1
            for at in range(reader_from[a], reader_from[a + 1] if ordered == ALL else 0):
                r = place[reader[at]]
                if r >= 0 and r != y and not order[r, y + moments - 1]:
                    order[r, y + moments - 1] = 1
                    added += 1
    return added
