"""Add the two orders that clients can observe to a graph: process order and real-time order."""

from __future__ import annotations

import numpy as np

from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, densify, estimate_steps
from hearsay.checker.transactions.jit_dispatch import jit_functions


def with_client_orders(inferred: Inferred) -> Graph:
    """Return the graph with process and realtime edges between committed transactions.

    This adds at most one process edge and three real-time edges per transaction. If one transaction
    ends exactly when another begins, they are not ordered in real time, but they are still ordered
    if they belong to the same process.
    """
    columns, graph, committed = inferred.columns, inferred.graph, inferred.committed
    jit = jit_functions(estimate_steps(columns))
    txns = graph.txn_count
    capacity = len(graph.src) + 4 * txns
    src, dst, key = (np.empty(capacity, dtype=np.int32) for _ in range(3))
    kind = np.empty(capacity, dtype=np.uint8)
    edges = len(graph.src)
    for whole, part in ((src, graph.src), (dst, graph.dst), (kind, graph.kind), (key, graph.key)):
        whole[:edges] = part
    both = densify(np.concatenate((columns.process, columns.session)))
    process, session = np.split(both, 2)
    latest = np.full(int(both.max(initial=0)) + 1, -1, dtype=np.int64)
    edges = jit.link_processes(process, session, committed, latest, edges, src, dst, kind, key)
    edges, nodes = jit.link_realtime(
        columns.invoked,
        columns.completed,
        np.argsort(columns.completed, kind="stable"),
        committed,
        graph.node_count,
        edges,
        src,
        dst,
        kind,
        key,
    )
    return Graph(
        txn_count=txns,
        node_count=nodes,
        src=src[:edges],
        dst=dst[:edges],
        kind=kind[:edges],
        key=key[:edges],
    )
