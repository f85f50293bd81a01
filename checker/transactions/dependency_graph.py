"""Convert the dependencies between transactions to a networkx graph."""

from __future__ import annotations

import networkx as nx

from hearsay.checker.transactions.cycles.classes import EDGE_NAMES
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.histories.history import History


def dependency_graph(inferred: Inferred, history: History) -> nx.MultiDiGraph[int]:
    """Return a graph with a node for each transaction, and an edge for each dependency.

    The nodes are the indices of operations, with the attribute ``op``.  An edge has a ``kind``,
    such as "wr", and the key that it is ``on``.

    The checker's own graph is more compact.  It numbers the transactions by their *rows* in the
    columns, and it has auxiliary nodes: instead of edges from T1 and T2 to each of T3 and T4, both
    lead to one such node, which leads on.  Here each of those dependencies gets its own edge.
    """
    columns, compact = inferred.columns, inferred.graph
    indices: list[int] = columns.index.tolist()
    arrays = (compact.src, compact.dst, compact.kind, compact.key)
    edges = list(zip(*(array.tolist() for array in arrays), strict=True))
    auxiliary = nx.DiGraph([(src, dst) for src, dst, _, _ in edges if src >= compact.txn_count])

    def rows_at(node: int) -> list[int]:
        if node < compact.txn_count:
            return [node]
        return sorted(
            behind for behind in nx.descendants(auxiliary, node) if behind < compact.txn_count
        )

    dependencies = {}  # An ordered set, since two paths may stand for the same dependency.
    for src, dst, kind, key in edges:
        if src < compact.txn_count:
            for row in rows_at(dst):
                dependencies[indices[src], indices[row], EDGE_NAMES[kind], columns.keys[key]] = True

    graph: nx.MultiDiGraph[int] = nx.MultiDiGraph()
    graph.add_nodes_from((index, {"op": history.op(index)}) for index in indices)
    graph.add_edges_from(
        (earlier, later, {"kind": kind, "on": key}) for earlier, later, kind, key in dependencies
    )
    return graph
