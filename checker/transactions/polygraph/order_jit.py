"""JIT functions that keep the nodes of a graph in topological order, and replay transactions in it.

``node_at[i]`` is the node at position i of the order, and ``position`` is the inverse. A *side* is
a direction in which edges are followed, ``FORWARD`` or ``BACKWARD``. Arrays are otherwise named as
in ``problem.Polygraph`` and ``problem.Accesses``. The conventions of
``checker.transactions.common_jit`` apply.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.transactions.polygraph.deduction_jit import Array

FORWARD: Final = 0
BACKWARD: Final = 1

END: Final = 0
NEXT: Final = 2
LABEL: Final = 4
"""The columns of the table of assumed edges.

An edge leaves the node in column ``END + side``. Column ``NEXT + side`` has the next older edge
that leaves the same node, or -1. ``LABEL`` says which decision the edge belongs to.
"""


def propagate_times(start: Array, order: Array, dst: Array, topo_order: Array, time: Array) -> None:
    """Raise the ``time`` of each node to that of its predecessors.

    ``topo_order`` is topological.
    """
    for u in topo_order:
        for at in range(start[u], start[u + 1]):
            v = dst[order[at]]
            time[v] = max(time[v], time[u])


def explore(
    direction: int,
    source: int,
    goal: int,
    stamp: int,
    position: Array,
    start: Array,
    known: Array,
    newest: Array,
    assumed: Array,
    seen: Array,
    queue: Array,
    parent: Array,
    label: Array,
) -> int:
    """Visit what ``source`` reaches among the nodes between it and ``goal``; return how many.

    The search ends early at ``goal``. The path to it then has as few assumed edges as possible,
    which makes for short clauses.

    Args:
        start, known: The known edges lead from u to ``known[side, start[side, u] : start[side,
            u + 1]]``.
        newest, assumed: The newest assumed edge at u is the row ``assumed[newest[direction, u]]``.
        seen: ``seen[direction, v]`` is set to ``stamp`` for each visited node v.
        queue: Scratch space, one number per node.
        parent, label: Receive the node from which v was reached, and the label of that edge or -1.
    """
    low = min(position[source], position[goal])
    high = max(position[source], position[goal])
    queue[0], seen[direction, source] = source, stamp
    visited, known_head, assumed_head = 1, 0, 0
    while assumed_head < visited and seen[direction, goal] != stamp:
        if known_head < visited:
            u = queue[known_head]
            known_head += 1
            for at in range(start[direction, u], start[direction, u + 1]):
                v = known[direction, at]
                if seen[direction, v] != stamp and low <= position[v] <= high:
                    seen[direction, v], parent[v], label[v], queue[visited] = stamp, u, -1, v
                    visited += 1
            continue
        u = queue[assumed_head]
        assumed_head += 1
        edge = newest[direction, u]
        while edge >= 0:
            v = assumed[edge, END + 1 - direction]
            if seen[direction, v] != stamp and low <= position[v] <= high:
                seen[direction, v], parent[v], queue[visited] = stamp, u, v
                label[v] = assumed[edge, LABEL]
                visited += 1
            edge = assumed[edge, NEXT + direction]
    return visited


def shift(
    direction: int,
    first: int,
    last: int,
    stamp: int,
    seen: Array,
    node_at: Array,
    position: Array,
    queue: Array,
) -> None:
    """Move the nodes that ``explore`` saw, at positions ``first`` to ``last``, past the rest."""
    step = 1 if direction == FORWARD else -1
    moved, free = 0, first
    for at in range(first, last + step, step):
        u = node_at[at]
        if seen[direction, u] == stamp:
            queue[moved] = u
            moved += 1
        else:
            node_at[free], position[u] = u, free
            free += step
    for at in range(moved):
        node_at[free], position[queue[at]] = queue[at], free
        free += step


def replay(
    first: int,
    log_size: int,
    node_at: Array,
    position: Array,
    txn_of: Array,
    begin: Array,
    commit: Array,
    writer: Array,
    key: Array,
    has_position: Array,
    read_offset: Array,
    read: Array,
    write_offset: Array,
    write: Array,
    open_offset: Array,
    open_key: Array,
    open_value: Array,
    written: Array,
    current: Array,
    log: Array,
) -> tuple[int, int, int, int]:
    """Execute the nodes from position ``first`` on, until two writes of a key clash.

    Writes a and b clash if b has replaced a before a is read, or if b's transaction began before
    a's committed. Return the position and the length of the log at that point, and a and b, or -1
    for both if all nodes were executed. Writes that are ``has_position`` are ignored.

    It also stops at an open read r (see ``problem.OpenReads``) that finds a write a with another
    value. It then returns a and ``~r``, which is negative.

    Args:
        log_size: The length of the log; what it has from ``first`` on is undone.
        txn_of: The transaction of each node, or -1.
        open_offset: Transaction t has the open reads from ``open_offset[t]`` to the next one's.
        current: The write whose value each key holds, or -1.
        log: A row for each executed write: its position, its key, and the write that it replaced.
    """
    while log_size > 0 and log[log_size - 1, 0] >= first:
        log_size -= 1
        current[log[log_size, 1]] = log[log_size, 2]
    for cursor in range(first, len(node_at)):
        u = node_at[cursor]
        t = txn_of[u]
        if t >= 0 and u == begin[t]:
            for at in range(read_offset[t], read_offset[t + 1]):
                a = read[at]
                if not has_position[a] and current[key[a]] != a:
                    return cursor, log_size, a, current[key[a]]
            for r in range(open_offset[t], open_offset[t + 1]):
                if written[current[open_key[r]]] != open_value[r]:
                    return cursor, log_size, current[open_key[r]], ~r
        if t >= 0 and u == commit[t]:
            for at in range(write_offset[t], write_offset[t + 1]):
                b = write[at]
                if has_position[b]:
                    continue
                a = current[key[b]]
                if a >= 0 and position[commit[writer[a]]] > position[begin[t]]:
                    return cursor, log_size, a, b
                log[log_size, 0], log[log_size, 1], log[log_size, 2] = cursor, key[b], a
                log_size += 1
                current[key[b]] = b
    return len(node_at), log_size, -1, -1
