"""JIT functions for dependency graphs; the rules of ``checker.transactions.common_jit`` apply.

They find strongly connected components, sort nodes topologically, and walk the shortest cycle that
an automaton (``classes.CycleClass``) accepts.

Example: transactions A and B missed each other's writes, so there are rw edges A -> B and B -> A.
``shortest_cycle`` starts with A -> B. The automaton of G2-item lets it follow B -> A, so a G2-item
cycle is found. The automaton of G-single forbids a second rw edge, so no G-single cycle is found.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import WW, WW_INFERRED
from hearsay.histories.columns.columns import Bools, Int32s, Int64s, UInt8s

SAME_KEY: Final = 7
"""An extra edge kind in the cycle search: a ww edge on the same key as the cycle's first edge.

Some anomalies, such as a lost update, are defined by such edges. Like the real edge kinds, this
number is a column index in ``CycleClass.table``.
"""


class Adjacency(NamedTuple):
    """Edges grouped by source: those out of node u lead to ``dst[start[u] : start[u + 1]]``."""

    start: Int32s
    dst: Int32s


class SearchGraph(NamedTuple):
    """A graph in which cycles are searched for.

    Attributes:
        start, by_source: The edges out of node u are ``by_source[start[u] : start[u + 1]]``.
        src, dst, kind, key: The edges, as in ``Graph``.
        auxiliary: True for each node that is no transaction, and adds no length to a cycle.
    """

    start: Int32s
    by_source: Int32s
    src: Int64s
    dst: Int64s
    kind: Int64s
    key: Int32s
    auxiliary: Bools


class Pattern(NamedTuple):
    """An automaton that accepts certain cycles, such as those with one rw edge.

    Attributes:
        table: An edge of kind c leads from state s to ``table[s, c]``; -1 forbids it. The first
            edge of a cycle leads to state 0.
        accepts: 1 for each final state.
        banned: 1 for each node that a cycle may start from, but not pass through.
    """

    table: Int64s
    accepts: UInt8s
    banned: UInt8s


class SearchTree(NamedTuple):
    """The arrays that many short searches share, with an entry for each *vertex*.

    A vertex is a node with a state of the pattern, packed as ``node * states + state``.

    Attributes:
        searched_from: The first edge of the last search that reached the vertex, or -1.  The other
            entries of the vertex count only for that search, so the arrays need no clearing.
        distance: The number of dependencies that lead to the vertex.
        parent: The edge and the state that led to it, packed likewise; -1 at the start.
        frontier, next_frontier: Room for the vertices at the current and the next distance.
    """

    searched_from: Int64s
    distance: Int64s
    parent: Int64s
    frontier: Int64s
    next_frontier: Int64s


def group_edges(node_count: int, src: Int32s, dst: Int32s) -> Adjacency:
    """Group edges by their source with a counting sort, which keeps their order."""
    start = np.full(node_count + 1, 0, np.int32)
    grouped = dst.copy()
    for u in src:
        start[u] += 1
    for u in range(node_count):
        start[u + 1] += start[u]
    # Now start[u] is where the edges of u end, so fill each group from its end.
    for e in range(len(src) - 1, -1, -1):
        u = src[e]
        at = start[u] = start[u] - 1
        grouped[at] = dst[e]
    return Adjacency(start, grouped)


def topological_sort(out: Adjacency) -> Int32s:
    """Return the nodes so that edges lead forward (Kahn 1962), without those behind a cycle."""
    start, dst = out
    degree = np.full(len(start) - 1, 0, np.int32)
    order = np.full(len(start) - 1, -1, np.int32)
    for v in dst:
        degree[v] += 1

    placed = done = 0
    for u in range(len(degree)):
        if degree[u] == 0:
            order[placed] = u
            placed += 1

    while done < placed:
        u = order[done]
        done += 1
        for at in range(start[u], start[u + 1]):
            v = dst[at]
            degree[v] -= 1
            if degree[v] == 0:
                order[placed] = v
                placed += 1
    return order[:placed]


def components(out: Adjacency) -> tuple[int, Int32s]:
    """Do the work of ``graph.strong_components`` (Tarjan 1972, without recursion)."""
    start, dst = out
    component = np.full(len(start) - 1, -1, np.int32)
    stack_index = np.full(len(component), -1, np.int32)
    lowest_reached, stack, parent = stack_index.copy(), stack_index.copy(), stack_index.copy()
    cursor = start.copy()
    component_count = top = 0

    for root in range(len(component)):
        if stack_index[root] >= 0:
            continue
        u = root
        while u >= 0:
            if stack_index[u] < 0:
                stack_index[u] = lowest_reached[u] = top
                stack[top] = u
                top += 1
            for at in range(cursor[u], start[u + 1]):
                v = dst[at]
                if stack_index[v] < 0:  # Descend, and look at this edge again afterwards.
                    cursor[u], parent[v] = at, u
                    u = v
                    break
                if component[v] < 0 and lowest_reached[v] < lowest_reached[u]:
                    lowest_reached[u] = lowest_reached[v]
            else:
                # All edges of u are done. If it reaches nothing lower on the stack, it forms a
                # component with all that lies above it.
                if lowest_reached[u] == stack_index[u]:
                    while component[u] < 0:  # Pop the stack, down to and including u.
                        top -= 1
                        component[stack[top]] = component_count
                    component_count += 1
                u = parent[u]
    return component_count, component


def shortest_cycle(  # noqa: C901  It is a hot loop.
    graph: SearchGraph, pattern: Pattern, first: int, length_max: int, tree: SearchTree
) -> tuple[int, int]:
    """Search breadth first for a cycle that begins with the edge ``first`` and fits ``pattern``.

    Return the cycle's last vertex in ``tree``, or -1 if none is within ``length_max``, and the
    number of edges examined.

    An edge out of an auxiliary node has length 0, so its end joins the current frontier instead of
    the next one (a 0-1 breadth-first search).
    """
    start, by_source, src, dst, kind, key, auxiliary = graph
    table, accepts, banned = pattern
    searched_from, distance, parent, frontier, next_frontier = tree
    states, columns = table.shape
    compares_keys = columns > SAME_KEY  # Some patterns single out ww edges on the key of ``first``.

    # This is a hot loop, which also runs uncompiled, so it calls no helpers.
    vertex = frontier[0] = dst[first] * states
    searched_from[vertex], distance[vertex], parent[vertex] = first, 1, -1
    work = 0
    frontier_size = level = 1
    while frontier_size > 0:
        next_size = 0
        while frontier_size > 0:
            frontier_size -= 1
            vertex = frontier[frontier_size]
            if distance[vertex] != level:
                continue  # A shorter path to it was found meanwhile.
            u, state = vertex // states, vertex % states
            if u == src[first] and accepts[state]:
                return vertex, work

            next_distance = level if auxiliary[u] else level + 1
            work += int(start[u + 1] - start[u])
            if next_distance > length_max:
                continue
            for at in range(start[u], start[u + 1]):
                e = by_source[at]
                v, column = dst[e], kind[e]
                if compares_keys and column in (WW, WW_INFERRED) and key[e] == key[first]:
                    column = SAME_KEY
                after = table[state, column]
                if after < 0 or (banned[v] and v != src[first]):
                    continue

                neighbor = v * states + after
                if searched_from[neighbor] == first and distance[neighbor] <= next_distance:
                    continue  # This search has already reached it by a path that is no longer.
                searched_from[neighbor], distance[neighbor] = first, next_distance
                parent[neighbor] = e * states + state
                if next_distance == level:
                    frontier[frontier_size] = neighbor
                    frontier_size += 1
                else:
                    next_frontier[next_size] = neighbor
                    next_size += 1
        level += 1
        frontier, next_frontier, frontier_size = next_frontier, frontier, next_size
    return -1, work
