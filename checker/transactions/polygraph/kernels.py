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


# --------------------------------------------------------------------------------------
# Kernels that keep the nodes of a graph in topological order, and replay transactions in it.
#
# ``node_at[i]`` is the node at place i of the order, and ``place`` is the inverse. A *side* is a
# direction in which edges are followed, ``AHEAD`` or ``BEHIND``. Arrays are otherwise named as in
# ``problem.Polygraph`` and ``problem.Accesses``. The conventions of
# ``checker.transactions.kernels`` apply.

AHEAD: Final = 0
BEHIND: Final = 1

END: Final = 0
NEXT: Final = 2
LABEL: Final = 4
"""The columns of the table of guessed edges.

An edge leaves the node in column ``END + side``. Column ``NEXT + side`` has the next older edge
that leaves the same node, or -1. ``LABEL`` says which guess the edge belongs to.
"""


def delay(start: Array, order: Array, dst: Array, sequence: Array, time: Array) -> None:
    """Raise the ``time`` of each node to that of its predecessors; ``sequence`` is topological."""
    for u in sequence:
        for at in range(start[u], start[u + 1]):
            v = dst[order[at]]
            time[v] = max(time[v], time[u])


def explore(
    side: int,
    source: int,
    goal: int,
    stamp: int,
    place: Array,
    start: Array,
    known: Array,
    newest: Array,
    guessed: Array,
    seen: Array,
    queue: Array,
    parent: Array,
    label: Array,
) -> int:
    """Visit what ``source`` reaches among the nodes between it and ``goal``; return how many.

    The search ends early at ``goal``. The path to it then has as few guessed edges as possible,
    which makes for short clauses.

    Args:
        start, known: The known edges lead from u to ``known[side, start[side, u] : start[side,
            u + 1]]``.
        newest, guessed: The newest guessed edge at u is the row ``guessed[newest[side, u]]``.
        seen: ``seen[side, v]`` is set to ``stamp`` for each visited node v.
        queue: Scratch space, one number per node.
        parent, label: Receive the node from which v was reached, and the label of that edge or -1.
    """
    low = min(place[source], place[goal])
    high = max(place[source], place[goal])
    queue[0], seen[side, source] = source, stamp
    visited, by_known, by_guessed = 1, 0, 0
    while by_guessed < visited and seen[side, goal] != stamp:
        if by_known < visited:
            u = queue[by_known]
            by_known += 1
            for at in range(start[side, u], start[side, u + 1]):
                v = known[side, at]
                if seen[side, v] != stamp and low <= place[v] <= high:
                    seen[side, v], parent[v], label[v], queue[visited] = stamp, u, -1, v
                    visited += 1
            continue
        u = queue[by_guessed]
        by_guessed += 1
        edge = newest[side, u]
        while edge >= 0:
            v = guessed[edge, END + 1 - side]
            if seen[side, v] != stamp and low <= place[v] <= high:
                seen[side, v], parent[v], queue[visited] = stamp, u, v
                label[v] = guessed[edge, LABEL]
                visited += 1
            edge = guessed[edge, NEXT + side]
    return visited


def shift(
    side: int,
    first: int,
    last: int,
    stamp: int,
    seen: Array,
    node_at: Array,
    place: Array,
    queue: Array,
) -> None:
    """Move the nodes that ``explore`` saw, from the places ``first`` to ``last``, past the rest."""
    step = 1 if side == AHEAD else -1
    moved, free = 0, first
    for at in range(first, last + step, step):
        u = node_at[at]
        if seen[side, u] == stamp:
            queue[moved] = u
            moved += 1
        else:
            node_at[free], place[u] = u, free
            free += step
    for at in range(moved):
        node_at[free], place[queue[at]] = queue[at], free
        free += step


def replay(
    first: int,
    logged: int,
    node_at: Array,
    place: Array,
    txn_of: Array,
    begin: Array,
    commit: Array,
    writer: Array,
    key: Array,
    placed: Array,
    read_from: Array,
    read: Array,
    write_from: Array,
    write: Array,
    current: Array,
    log: Array,
) -> tuple[int, int, int, int]:
    """Execute the nodes from place ``first`` on, until two writes of a key clash.

    Writes a and b clash if b has replaced a before a is read, or if b's transaction began before
    a's committed. Return the place and the length of the log at that point, and a and b, or -1 for
    both if all nodes were executed. Writes that are ``placed`` are ignored.

    Args:
        logged: The length of the log; what it has from ``first`` on is undone.
        txn_of: The transaction of each node, or -1.
        current: The write whose value each key holds, or -1.
        log: A row for each executed write: its place, its key, and the write that it replaced.
    """
    while logged > 0 and log[logged - 1, 0] >= first:
        logged -= 1
        current[log[logged, 1]] = log[logged, 2]
    for now in range(first, len(node_at)):
        u = node_at[now]
        t = txn_of[u]
        if t >= 0 and u == begin[t]:
            for at in range(read_from[t], read_from[t + 1]):
                a = read[at]
                if not placed[a] and current[key[a]] != a:
                    return now, logged, a, current[key[a]]
        if t >= 0 and u == commit[t]:
            for at in range(write_from[t], write_from[t + 1]):
                b = write[at]
                if placed[b]:
                    continue
                a = current[key[b]]
                if a >= 0 and place[commit[writer[a]]] > place[begin[t]]:
                    return now, logged, a, b
                log[logged, 0], log[logged, 1], log[logged, 2] = now, key[b], a
                logged += 1
                current[key[b]] = b
    return len(node_at), logged, -1, -1
