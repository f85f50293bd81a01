"""Represent dependency graphs as arrays of edges, and find the edges that lie on cycles."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.common_jit import WW_INFERRED
from hearsay.checker.transactions.cycles.graph_jit import (
    Adjacency,
    components,
    group_edges,
    topological_sort,
)
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int32s, UInt8s

Bools = NDArray[np.bool_]

_KINDS: Final = WW_INFERRED + 1

# Roughly how often a JIT function goes over its input, for ``sized``; both are guesses.
_GROUPING_PASSES: Final = 2
_COMPONENT_PASSES: Final = 3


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

    def with_edges(self, src: Int32s, dst: Int32s, kind: UInt8s, key: Int32s) -> Graph:
        """Return this graph with further edges."""
        if not len(src):
            return self
        return replace(
            self,
            src=np.concatenate([self.src, src]),
            dst=np.concatenate([self.dst, dst]),
            kind=np.concatenate([self.kind, kind]),
            key=np.concatenate([self.key, key]),
        )


def is_of_kinds(kind: NDArray[Any], kinds: Iterable[int]) -> Bools:
    """Return a mask that is true where the array ``kind`` holds one of ``kinds``.

    This is called so often on small graphs that ``np.isin`` would be too slow.
    """
    chosen = np.zeros(_KINDS, dtype=np.bool_)
    chosen[list(kinds)] = True
    mask: Bools = chosen[kind]
    return mask


def adjacency(node_count: int, src: NDArray[Any], dst: NDArray[Any]) -> Adjacency:
    """Group edges by their source.

    Cost: O(nodes + edges).
    """
    # Numba would compile the function again for each other type of array.
    src, dst = np.ascontiguousarray(src, np.int32), np.ascontiguousarray(dst, np.int32)
    return sized(group_edges, node_count + _GROUPING_PASSES * len(src))(node_count, src, dst)


def topological_order(out: Adjacency) -> Int32s | None:
    """Return the nodes in an order in which all edges lead forward, or None if there is a cycle."""
    order = sized(topological_sort, len(out.start) + len(out.dst))(out)
    return order if len(order) == len(out.start) - 1 else None


def strong_components(node_count: int, src: NDArray[Any], dst: NDArray[Any]) -> tuple[int, Int32s]:
    """Return the number of strongly connected components, and the component of each node.

    The components are numbered in reverse topological order, sinks first.
    """
    # ``sized`` compiles the function only if that much work makes it worth the wait.
    find = sized(components, _COMPONENT_PASSES * (node_count + len(src)))
    return find(adjacency(node_count, src, dst))


def cyclic_edge_mask(graph: Graph) -> Bools:
    """Return a mask that is true for each edge that lies on a cycle.

    Cost: O(nodes + edges).
    """
    count, component = strong_components(graph.node_count, graph.src, graph.dst)
    if count == graph.node_count:
        return np.zeros(len(graph.src), dtype=np.bool_)
    within: Bools = component[graph.src] == component[graph.dst]
    return within
