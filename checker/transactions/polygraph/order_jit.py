"""JIT functions that keep the nodes of a graph in topological order, and replay transactions in it.

The conventions of ``checker.transactions.common_jit`` apply.

A *known* edge follows from the history. An *assumed* edge follows from a decision of the search,
whose number is its *label*. An *open read* accepts any write of the value that it returned.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from hearsay.checker.transactions.cycles.graph_jit import Adjacency
from hearsay.checker.transactions.polygraph.problem import Accesses, OpenReads
from hearsay.histories.columns.columns import Bools, Int32s, Int64s

NONE: Final = -1

# The columns of a row for an assumed edge: the node that it leads to, its label, and the row of the
# next older edge out of the same node, or ``NONE``.
EDGE_DST, EDGE_LABEL, EDGE_OLDER = range(3)
EDGE_COLUMNS: Final = 3

# The columns of a row in ``Execution.undo_log``: the position of a write, its key, and the write
# that it replaced.
_LOG_POSITION, _LOG_KEY, _LOG_REPLACED = range(3)
LOG_COLUMNS: Final = 3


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
        undo_log: A row for each executed write.
    """

    node_at: Int64s
    position: Int64s
    begin: Int32s
    commit: Int32s
    txn_of: Int64s
    open_offset: Int64s
    current: Int64s
    undo_log: Int64s


class Stop(NamedTuple):
    """Where and why a replay stopped; the last three fields are ``NONE`` if it reached the end.

    Attributes:
        position, log_size: The position in the order, and the length of the undo log there.
        write: The write that is at fault.
        other_write: The write that clashes with it, or ``NONE``.
        open_read: The open read that finds it although it has another value, or ``NONE``.
    """

    position: int
    log_size: int
    write: int
    other_write: int
    open_read: int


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

    ``assumed`` has a row for each assumed edge.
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
                    is_visited[v] = True
                    parent[v], label[v] = u, NONE
                    visited[count] = v
                    count += 1
            continue

        u = visited[assumed_head]
        assumed_head += 1
        edge = newest[u]
        while edge != NONE:
            v = assumed[edge, EDGE_DST]
            if not is_visited[v] and low <= position[v] <= high:
                is_visited[v] = True
                parent[v], label[v] = u, assumed[edge, EDGE_LABEL]
                visited[count] = v
                count += 1
            edge = assumed[edge, EDGE_OLDER]

    has_goal = is_visited[goal]
    for at in range(count):
        is_visited[visited[at]] = False
    return count, has_goal


def replay(  # noqa: C901  It is a hot loop.
    execution: Execution, accesses: Accesses, open_reads: OpenReads, first: int, log_size: int
) -> Stop:
    """Execute the nodes from position ``first`` on, until two writes of a key clash.

    Writes a and b clash if b has replaced a before a is read, or if b's transaction began before
    a's committed.  Writes that are ``has_position`` are ignored.  The replay also stops at an open
    read that finds a write with another value.

    ``log_size`` is the length of the log; the writes from position ``first`` on are undone.
    """
    node_at, position, begin, commit, txn_of, open_offset, current, undo_log = execution
    writer, key, has_position = accesses.writer, accesses.key, accesses.has_position
    _, open_key, open_value, written = open_reads

    while log_size > 0 and undo_log[log_size - 1, _LOG_POSITION] >= first:
        log_size -= 1
        current[undo_log[log_size, _LOG_KEY]] = undo_log[log_size, _LOG_REPLACED]

    # This is a hot loop, which also runs uncompiled, so it calls no helpers.
    for cursor in range(first, len(node_at)):
        u = node_at[cursor]
        t = txn_of[u]

        # When a transaction begins, each key must hold what it read there.
        if t >= 0 and u == begin[t]:
            for at in range(accesses.read_offset[t], accesses.read_offset[t + 1]):
                a = accesses.read[at]
                if not has_position[a] and current[key[a]] != a:
                    return Stop(cursor, log_size, a, current[key[a]], NONE)
            for r in range(open_offset[t], open_offset[t + 1]):
                if written[current[open_key[r]]] != open_value[r]:
                    return Stop(cursor, log_size, current[open_key[r]], NONE, r)

        # When it commits, nobody else must have written its keys since it began.
        if t >= 0 and u == commit[t]:
            for at in range(accesses.write_offset[t], accesses.write_offset[t + 1]):
                b = accesses.write[at]
                if has_position[b]:
                    continue
                a = current[key[b]]
                if a >= 0 and position[commit[writer[a]]] > position[begin[t]]:
                    return Stop(cursor, log_size, a, b, NONE)
                undo_log[log_size, _LOG_POSITION] = cursor
                undo_log[log_size, _LOG_KEY] = key[b]
                undo_log[log_size, _LOG_REPLACED] = a
                log_size += 1
                current[key[b]] = b
    return Stop(len(node_at), log_size, NONE, NONE, NONE)
