"""Represent dependency graphs as arrays of edges, and find the edges that lie on cycles."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.common_jit import WW_INFERRED
from hearsay.checker.transactions.jit_dispatch import jit_functions
from hearsay.histories.columns import Int32s, Int64s, UInt8s

Bools = NDArray[np.bool_]

_KINDS: Final = WW_INFERRED + 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Graph:
    """The dependencies of a history.

    Node t < ``txn_count`` is transaction t; the others are auxiliary.

    A dependency may pass through auxiliary nodes, so that a many-to-many relation takes only linear
    space. The first edge of such a path has the kind of the dependency, and the edges out of
    auxiliary nodes have the kind ``common_jit.AUXILIARY``.

    Attributes:
        txn_count: Number of transactions.
        node_count: Number of nodes.
        src: Shape (e,), the node where each edge begins.
        dst: Shape (e,), the node where it ends.
        kind: Shape (e,), the kind of each edge, such as ``common_jit.WW``.
        key: Shape (e,), the key that causes each edge, or -1 for process and realtime edges.
    """

    txn_count: int
    node_count: int
    src: Int32s
    dst: Int32s
    kind: UInt8s
    key: Int32s


@dataclass(frozen=True, slots=True)
class Adjacency:
    """Edge numbers grouped by source: the edges out of u are ``order[start[u] : start[u + 1]]``."""

    start: Int64s
    order: Int64s


def is_of_kinds(kind: NDArray[Any], kinds: Iterable[int]) -> Bools:
    """Return a mask that is true where the array ``kind`` holds one of ``kinds``.

    This is called so often on small graphs that ``np.isin`` would be too slow.
    """
    chosen = np.zeros(_KINDS, dtype=np.bool_)
    chosen[list(kinds)] = True
    mask: Bools = chosen[kind]
    return mask


def adjacency(node_count: int, src: NDArray[Any], jit: Any) -> Adjacency:
    """Group edges by their source.

    Cost: O(nodes + edges).
    """
    start = np.zeros(node_count + 1, dtype=np.int64)
    order = np.empty(len(src), dtype=np.int64)
    jit.adjacency(src, start, order)
    return Adjacency(start, order)


def strong_components(node_count: int, src: NDArray[Any], dst: NDArray[Any]) -> tuple[int, Int32s]:
    """Return the number of strongly connected components, and the component of each node.

    The components are numbered in reverse topological order, sinks first.
    """
    jit = jit_functions(node_count + 2 * len(src))
    by_source = adjacency(node_count, src, jit)
    component = np.full(node_count, -1, dtype=np.int32)
    index = np.full(node_count, -1, dtype=np.int32)
    low, stack, path = (np.empty(node_count + 1, dtype=np.int32) for _ in range(3))
    cursor = np.empty(node_count, dtype=np.int64)
    count = jit.components(
        by_source.start, by_source.order, dst, component, index, low, stack, path, cursor
    )
    return int(count), component


def cyclic_edge_mask(graph: Graph) -> Bools:
    """Return a mask that is true for each edge that lies on a cycle.

    Cost: O(nodes + edges).
    """
    count, component = strong_components(graph.node_count, graph.src, graph.dst)
    if count == graph.node_count:
        return np.zeros(len(graph.src), dtype=np.bool_)
    within: Bools = component[graph.src] == component[graph.dst]
    return within
