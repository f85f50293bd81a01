"""JIT functions for dependency graphs; the rules of ``checker.transactions.common_jit`` apply.

They find strongly connected components, decide which edges close a cycle, and walk
the shortest cycle that an automaton (``classes.CycleClass``) accepts.

Example: transactions A and B missed each other's writes, so there are rw edges A -> B and B -> A.
``shortest_cycle`` starts with A -> B. The automaton of G2-item lets it follow B -> A, so a G2-item
cycle is found. The automaton of G-single forbids a second rw edge, so no G-single cycle is found.
"""

from __future__ import annotations

from typing import Any, Final

from hearsay.checker.transactions.common_jit import WW, WW_INFERRED

Array = Any

SAME_KEY: Final = 7
"""An extra edge kind in the cycle search: a ww edge on the same key as the cycle's first edge.

Some anomalies, such as a lost update, are defined by such edges. Like the real edge kinds, this
number is a column index in ``CycleClass.table``.
"""


def adjacency(src: Array, start: Array, order: Array) -> None:
    """Build adjacency lists: ``order[start[u] : start[u + 1]]`` are the edges that leave node u.

    ``start`` must be filled with zeros.
    """
    nodes = len(start) - 1
    for e in range(len(src)):
        start[src[e] + 1] += 1
    for u in range(nodes):
        start[u + 1] += start[u]
    for e in range(len(src) - 1, -1, -1):
        u = src[e] + 1
        start[u] -= 1
        order[start[u]] = e
    # Now start[u + 1] is where the edges of u begin, so shift all entries down by one.
    for u in range(nodes):
        start[u] = start[u + 1]
    start[nodes] = len(src)


def components(
    start: Array,
    order: Array,
    dst: Array,
    component: Array,
    index: Array,
    low: Array,
    stack: Array,
    path: Array,
    cursor: Array,
) -> int:
    """Find strongly connected components (Tarjan 1972, not recursive); return their number.

    ``component`` receives the number of each node's component, in reverse topological order.
    ``component`` and ``index`` must be filled with -1.
    """
    counter = 0
    found = 0
    top = 0
    for root in range(len(start) - 1):
        if index[root] >= 0:
            continue
        depth = 0
        path[0] = root
        index[root] = counter
        low[root] = counter
        counter += 1
        stack[top] = root
        top += 1
        cursor[root] = start[root]
        while depth >= 0:
            u = path[depth]
            i = cursor[u]
            if i < start[u + 1]:
                cursor[u] = i + 1
                v = dst[order[i]]
                if index[v] < 0:
                    index[v] = counter
                    low[v] = counter
                    counter += 1
                    stack[top] = v
                    top += 1
                    cursor[v] = start[v]
                    depth += 1
                    path[depth] = v
                elif component[v] < 0 and index[v] < low[u]:
                    low[u] = index[v]
                continue
            depth -= 1
            if depth >= 0 and low[u] < low[path[depth]]:
                low[path[depth]] = low[u]
            if low[u] == index[u]:
                while True:
                    top -= 1
                    v = stack[top]
                    component[v] = found
                    if v == u:
                        break
                found += 1
    return found


def mark_closing_edges(
    src: Array, dst: Array, by_source: Array, candidates: Array, reach: Array, closes: Array
) -> None:
    """Mark each edge in ``candidates`` that forms a cycle with a path of ``by_source`` edges.

    Args:
        src, dst: All edges.
        by_source: The edges that the path may use, sorted topologically by the strongly connected
            component in which they start.
        candidates: The candidates.
        reach: Scratch space, one 64-bit word per node.
        closes: Output; set to 1 for each candidate that lies on such a cycle.
    """
    for begin in range(0, len(candidates), 62):  # 62 searches share one word, with a bit each.
        end = min(begin + 62, len(candidates))
        reach[:] = 0
        for i in range(begin, end):
            reach[dst[candidates[i]]] |= 1 << (i - begin)
        changed = True
        while changed:
            changed = False
            for e in by_source:
                new = reach[dst[e]] | reach[src[e]]
                if new != reach[dst[e]]:
                    reach[dst[e]] = new
                    changed = True
        for i in range(begin, end):
            if reach[src[candidates[i]]] & (1 << (i - begin)):
                closes[i] = 1


def shortest_cycle(
    start: Array,
    order: Array,
    edges: Array,
    auxiliary: Array,
    banned: Array,
    first: int,
    table: Array,
    accepts: Array,
    length_max: int,
    bfs_tree: Array,
    queues: Array,
) -> tuple[int, int, int]:
    """Find a shortest cycle that begins with edge ``first`` and matches a pattern like "one rw".

    The pattern is an automaton: it starts in state 0, an edge of kind c takes it from state s to
    ``table[s, c]`` (-1: forbidden), and ``accepts`` marks its final states. The search is breadth
    first over *positions*: (node, state) pairs, packed as ``node * len(table) + state``. It avoids
    ``banned`` nodes, and ``auxiliary`` nodes add no length. Node u's outgoing edges are
    ``order[start[u] : start[u + 1]]``; ``edges`` has the rows source, target, kind and key.

    Return the cycle's last position (-1 if none is within ``length_max``), and the numbers of edges
    examined and positions reached. ``queues[2]`` receives those positions. ``bfs_tree`` receives
    each one's distance, and the (edge, state) that led to it, packed likewise (-1 at the start).
    """
    states = table.shape[0]
    same_key = table.shape[1] > SAME_KEY
    distance, parent = bfs_tree[0], bfs_tree[1]
    frontier, next_frontier, touched = queues[0], queues[1], queues[2]
    frontier[0] = touched[0] = edges[1, first] * states
    distance[frontier[0]], parent[frontier[0]] = 1, -1
    work = 0
    used = 1
    frontier_size = 1
    level = 1
    while frontier_size > 0 and level <= length_max:
        next_size = 0
        while frontier_size > 0:
            frontier_size -= 1
            vertex = frontier[frontier_size]
            if distance[vertex] != level:
                continue
            u, state = vertex // states, vertex % states
            if u == edges[0, first] and accepts[state]:
                return vertex, work, used
            step = 1 - auxiliary[u]
            for i in range(start[u], start[u + 1]):
                e = order[i]
                work += 1
                column = edges[2, e]
                if same_key and (column in (WW, WW_INFERRED)) and edges[3, e] == edges[3, first]:
                    column = SAME_KEY  # Some patterns single out ww edges on the key of ``first``.
                after = table[state, column]
                v = edges[1, e]
                if after < 0 or (banned[v] and v != edges[0, first]):
                    continue
                neighbor = v * states + after
                if distance[neighbor] < 0:
                    touched[used] = neighbor
                    used += 1
                elif distance[neighbor] <= level + step:
                    continue
                distance[neighbor] = level + step
                parent[neighbor] = e * states + state
                if step == 0:  # v is at the same distance as u, so visit it in this round.
                    frontier[frontier_size] = neighbor
                    frontier_size += 1
                else:
                    next_frontier[next_size] = neighbor
                    next_size += 1
        level += 1
        frontier[:next_size] = next_frontier[:next_size]
        frontier_size = next_size
    return -1, work, used
