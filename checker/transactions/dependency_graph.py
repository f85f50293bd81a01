"""Convert the dependencies between transactions to a networkx graph."""

from __future__ import annotations

import networkx as nx

from hearsay.checker.transactions.cycles.classes import EDGE_NAMES
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.histories.history import History


def dependency_graph(inferred: Inferred, history: History) -> nx.MultiDiGraph[int]:
    """Return the graph that ``Result.dependency_graph`` describes.

    An edge to an auxiliary node (see ``Graph``) becomes an edge to each transaction behind it.
    """
    columns, compact = inferred.columns, inferred.graph
    indices: list[int] = columns.index.tolist()
    arrays = (compact.src, compact.dst, compact.kind, compact.key)
    edges = list(zip(*(array.tolist() for array in arrays), strict=True))
    auxiliary = nx.DiGraph([(src, dst) for src, dst, _, _ in edges if src >= compact.txn_count])

    def transactions_at(node: int) -> list[int]:
        if node < compact.txn_count:
            return [node]
        return sorted(each for each in nx.descendants(auxiliary, node) if each < compact.txn_count)

    dependencies = dict.fromkeys(
        (indices[src], indices[row], EDGE_NAMES[kind], columns.keys[key])
        for src, dst, kind, key in edges
        if src < compact.txn_count
        for row in transactions_at(dst)
    )

    graph: nx.MultiDiGraph[int] = nx.MultiDiGraph()
    graph.add_nodes_from((index, {"op": history.op(index)}) for index in indices)
    graph.add_edges_from(
        (earlier, later, {"kind": kind, "on": key}) for earlier, later, kind, key in dependencies
    )
    return graph
