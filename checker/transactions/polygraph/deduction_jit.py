"""JIT functions that deduce which of two writes to a key came first, by ruling out cycles.

Example: A and B both wrote x. C read x from A, and y from B, so C comes after B. If B had
overwritten A's x, then C would also come before B, which is impossible. So B wrote x first, and
``prune`` adds the edge B -> A.

``begin[t]`` and ``commit[t]`` are the graph nodes at which transaction t starts and commits. They
are the same node, except under snapshot isolation. All other nodes are *auxiliary*: many paths
share them, which saves edges.

Writes (*entries* in the code) are sorted by key. ``writer[i]`` is the transaction that made write
i, and ``reader[reader_offset[i] : reader_offset[i + 1]]`` are the others that read it. The
conventions of ``checker.transactions.common_jit`` apply.
"""

from __future__ import annotations

from typing import Any, Final

Array = Any

ORDER_NOTHING: Final = 0
ORDER_WRITES: Final = 1
ORDER_ALL: Final = 2
"""A value for the argument ``ordered`` of ``deduce``: all transactions must fit one order.

With ``ORDER_WRITES``, only the writes must fit one order. With ``ORDER_NOTHING``, no common order
is needed.
"""


def topological_sort(
    start: Array, order: Array, dst: Array, degree: Array, topo_order: Array
) -> int:
    """Write the nodes into ``topo_order`` so that edges lead forward (topological order).

    Return how many could be placed: all, unless there is a cycle.
    """
    nodes = len(start) - 1
    for e in range(len(dst)):
        degree[dst[e]] += 1
    placed = 0
    for u in range(nodes):
        if degree[u] == 0:
            topo_order[placed] = u
            placed += 1
    done = 0
    while done < placed:
        u = topo_order[done]
        done += 1
        for at in range(start[u], start[u + 1]):
            v = dst[order[at]]
            degree[v] -= 1
            if degree[v] == 0:
                topo_order[placed] = v
                placed += 1
    return placed


def fill_reachability(
    start: Array,
    order: Array,
    dst: Array,
    topo_order: Array,
    first: int,
    bit: Array,
    reach: Array,
) -> None:
    """Set ``reach[u]`` to a bitmask of the nodes reachable from u; bit i is node ``first + i``.

    Args:
        start, order, dst: The successors of u are ``dst[order[start[u] : start[u + 1]]]``.
        topo_order: All nodes, in topological order.
        bit: ``bit[i]`` is ``1 << i``, as an unsigned 64-bit number.
    """
    width = reach.shape[1]
    for at in range(len(topo_order) - 1, -1, -1):
        u = topo_order[at]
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
    reader_offset: Array,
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
    kept = edges = conflicts = 0
    for p in range(len(first)):
        impossible = 0
        edges_needed = 2
        for flip in range(2):
            a = first[p] if flip == 0 else second[p]
            b = second[p] if flip == 0 else first[p]
            x = commit[writer[a]]
            y = begin[writer[b]]
            edges_needed += reader_offset[a + 1] - reader_offset[a]
            if reach[y, x >> 6] & bit[x & 63]:
                impossible |= 1 << flip
                continue
            y = commit[writer[b]]
            for at in range(reader_offset[a], reader_offset[a + 1]):
                x = begin[reader[at]]
                if reader[at] != writer[b] and reach[y, x >> 6] & bit[x & 63]:
                    impossible |= 1 << flip
                    break
        if impossible == 3:
            conflicts += 1
            continue
        if impossible == 0 or edges + edges_needed > len(src):
            first[kept], second[kept] = first[p], second[p]
            kept += 1
            continue
        a = second[p] if impossible == 1 else first[p]
        b = first[p] if impossible == 1 else second[p]
        for at in range(reader_offset[a] - 1, reader_offset[a + 1]):
            if at < reader_offset[a]:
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
    return kept, edges, conflicts


def transitive_closure(order: Array) -> bool:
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
    reader_offset: Array,
    reader: Array,
    position: Array,
    event_count: int,
    ordered: int,
    visible: Array,
    order: Array,
) -> int:
    """Deduce the order of pairs of writes, and add the resulting edges to the matrix ``order``.

    If one order of two writes of a key would close a cycle, the opposite order must hold. Return
    how many edges were added, or -1 if two writes fit in neither order.

    Args:
        entries: The writes to consider, as ascending indices into ``key`` and ``writer``.
        position: The index of each transaction's first row in ``order``, or -1 if it is left out.
        event_count: Rows per transaction: 2 (start, commit) under snapshot isolation, otherwise 1.
        ordered: Says what the consistency model requires to be in one total order: ``ORDER_ALL``
            transactions, only the ``ORDER_WRITES``, or ``ORDER_NOTHING``.
        visible: ``visible[u, v]`` is 1 if v must see u's writes; for ``ORDER_ALL``, this is
            ``order`` itself.
        order: ``order[u, v]`` is 1 if u comes before v.
    """
    added = 0
    for i in range(len(entries)):
        for j in range(i + 1, len(entries)):
            if key[entries[j]] != key[entries[i]]:
                break
            impossible, follows = 0, False
            for flip in range(2):
                a, b = (entries[i], entries[j]) if flip == 0 else (entries[j], entries[i])
                y = position[writer[b]]
                if order[y, position[writer[a]] + event_count - 1]:
                    impossible |= 1 << flip
                    follows = True
                    continue
                for at in range(reader_offset[a], reader_offset[a + 1]):
                    r = position[reader[at]]
                    if r >= 0 and r != y and visible[y + event_count - 1, r]:
                        impossible |= 1 << flip
                        break
            if impossible == 3 and (ordered != ORDER_NOTHING or follows):
                return -1
            if impossible == 0 or ordered == ORDER_NOTHING:
                continue
            a, b = (entries[i], entries[j]) if impossible == 2 else (entries[j], entries[i])
            x = position[writer[a]] + event_count - 1
            y = position[writer[b]]
            added += not order[x, y]
            order[x, y] = 1
            if ordered != ORDER_ALL:
                continue
            for at in range(reader_offset[a], reader_offset[a + 1]):
                r = position[reader[at]]
                if r >= 0 and r != y and not order[r, y + event_count - 1]:
                    order[r, y + event_count - 1] = 1
                    added += 1
    return added
