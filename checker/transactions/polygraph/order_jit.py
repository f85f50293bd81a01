"""JIT functions that keep the nodes of a graph in topological order, and replay transactions in it.

The conventions of ``checker.transactions.common_jit`` apply.

A *known* edge follows from the history. An *assumed* edge follows from a decision of the search,
whose number is its *label*. An *open read* accepts any write of the value that it returned.
"""

from __future__ import annotations

from typing import NamedTuple

from hearsay.checker.transactions.cycles.graph_jit import Adjacency
from hearsay.checker.transactions.polygraph.problem import Accesses, OpenReads
from hearsay.histories.columns.columns import Bools, Int32s, Int64s


class Side(NamedTuple):
    """The edges of a graph, either all forward or all reversed, and the last search along them.

    Attributes:
        start, known: The known edges lead from u to ``known[start[u] : start[u + 1]]``.
        newest: The newest assumed edge out of each node, or -1.
        visited: The nodes that ``explore`` visited, in order.
        is_visited: True for those nodes while ``explore`` runs.
        parent, label: The node from which each was reached, and the label of that edge or -1.
    """

    start: Int32s
    known: Int32s
    newest: Int64s
    visited: Int64s
    is_visited: Bools
    parent: Int64s
    label: Int64s


class Execution(NamedTuple):
    """An order of the nodes of a polygraph, and the state of the keys after a prefix of it.

    Attributes:
        node_at, position: The node at each position of the order, and the inverse.
        begin, commit: As in ``Polygraph``.
        txn_of: The transaction of each node, or -1.
        open_offset: Transaction t has the open reads from ``open_offset[t]`` to the next one's.
        current: The write whose value each key holds, or -1.
        log: A row for each executed write: its position, its key, and the write that it replaced.
    """

    node_at: Int64s
    position: Int64s
    begin: Int32s
    commit: Int32s
    txn_of: Int64s
    open_offset: Int64s
    current: Int64s
    log: Int64s


def propagate_times(out: Adjacency, topo_order: Int32s, time: Int64s) -> None:
    """Raise the ``time`` of each node to that of its predecessors."""
    start, dst = out
    for u in topo_order:
        for at in range(start[u], start[u + 1]):
            time[dst[at]] = max(time[dst[at]], time[u])


def explore(
    side: Side, assumed: Int64s, position: Int64s, source: int, goal: int
) -> tuple[int, bool]:
    """Visit what ``source`` reaches among the nodes between it and ``goal``.

    Return how many those are, and whether ``goal`` is one. The search ends early at ``goal``. The
    path to it then has as few assumed edges as possible, which makes for short clauses.

    ``assumed`` has a row for each assumed edge: the node that it leads to, its label, and the next
    older edge out of the same node, or -1.
    """
    start, known, newest, visited, is_visited, parent, label = side
    low = min(position[source], position[goal])
    high = max(position[source], position[goal])

    # Two cursors go through ``visited``. Assumed edges are followed only when no known one is left.
    visited[0], is_visited[source] = source, True
    count, known_head, assumed_head = 1, 0, 0
    while assumed_head < count and not is_visited[goal]:
        if known_head < count:
            u = visited[known_head]
            known_head += 1
            for at in range(start[u], start[u + 1]):
                v = known[at]
                if not is_visited[v] and low <= position[v] <= high:
                    is_visited[v], parent[v], label[v], visited[count] = True, u, -1, v
                    count += 1
            continue

        u = visited[assumed_head]
        assumed_head += 1
        edge = newest[u]
        while edge >= 0:
            v, its_label, edge = assumed[edge, 0], assumed[edge, 1], assumed[edge, 2]
            if not is_visited[v] and low <= position[v] <= high:
                is_visited[v], parent[v], label[v], visited[count] = True, u, its_label, v
                count += 1

    has_goal = is_visited[goal]
    for at in range(count):
        is_visited[visited[at]] = False
    return count, has_goal


def replay(  # noqa: C901  It is a hot loop.
    execution: Execution, accesses: Accesses, open_reads: OpenReads, first: int, log_size: int
) -> tuple[int, int, int, int]:
    """Execute the nodes from position ``first`` on, until two writes of a key clash.

    Writes a and b clash if b has replaced a before a is read, or if b's transaction began before
    a's committed. Return the position and the length of the log at that point, and a and b, or -1
    for both if all nodes were executed. Writes that are ``has_position`` are ignored.

    It also stops at an open read r (see ``problem.OpenReads``) that finds a write a with another
    value. It then returns a and ``~r``, which is negative.

    ``log_size`` is the length of the log; the writes from position ``first`` on are undone.
    """
    node_at, position, begin, commit, txn_of, open_offset, current, log = execution
    writer, key, has_position = accesses.writer, accesses.key, accesses.has_position
    _, open_key, open_value, written = open_reads

    while log_size > 0 and log[log_size - 1, 0] >= first:
        log_size -= 1
        current[log[log_size, 1]] = log[log_size, 2]

    # This is a hot loop, which also runs uncompiled, so it calls no helpers.
    for cursor in range(first, len(node_at)):
        u = node_at[cursor]
        t = txn_of[u]

        # When a transaction begins, each key must hold what it read there.
        if t >= 0 and u == begin[t]:
            for at in range(accesses.read_offset[t], accesses.read_offset[t + 1]):
                a = accesses.read[at]
                if not has_position[a] and current[key[a]] != a:
                    return cursor, log_size, a, current[key[a]]
            for r in range(open_offset[t], open_offset[t + 1]):
                if written[current[open_key[r]]] != open_value[r]:
                    return cursor, log_size, current[open_key[r]], ~r

        # When it commits, nobody else must have written its keys since it began.
        if t >= 0 and u == commit[t]:
            for at in range(accesses.write_offset[t], accesses.write_offset[t + 1]):
                b = accesses.write[at]
                if has_position[b]:
                    continue
                a = current[key[b]]
                if a >= 0 and position[commit[writer[a]]] > position[begin[t]]:
                    return cursor, log_size, a, b
                log[log_size, 0], log[log_size, 1], log[log_size, 2] = cursor, key[b], a
                log_size += 1
                current[key[b]] = b
    return len(node_at), log_size, -1, -1
