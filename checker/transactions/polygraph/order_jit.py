"""Kernels that keep the nodes of a graph in topological order, and replay transactions in it.

``node_at[i]`` is the node at place i of the order, and ``place`` is the inverse. A *side* is a
direction in which edges are followed, ``AHEAD`` or ``BEHIND``. Arrays are otherwise named as in
``problem.Polygraph`` and ``problem.Accesses``. The conventions of
``checker.transactions.kernels`` apply.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.transactions.polygraph.kernels import Array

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
