"""Add the two orders that clients can observe to a graph: process order and real-time order."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hearsay.checker.transactions.common_jit import (
    AUXILIARY,
    PROCESS,
    REALTIME,
    previous_in_session,
)
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, densify
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int64s
from hearsay.histories.columns.txn_columns import TxnColumns


def with_client_orders(inferred: Inferred) -> Graph:
    """Return the graph with process and realtime edges between committed transactions.

    This adds at most one process edge and three real-time edges per transaction. If one transaction
    ends exactly when another begins, they are not ordered in real time, but they are still ordered
    if they belong to the same process.
    """
    columns, graph = inferred.columns, inferred.graph
    txns = np.flatnonzero(inferred.committed)
    earlier, later = _process_order(columns, txns)

    # Direct real-time edges would be too many, so the paths share a chain of auxiliary nodes, which
    # stand for points in time. If A ends, then B begins and ends, and then C begins, the edges are
    # A -> t1 -> B -> t2 -> C and t1 -> t2.
    ended = txns[np.argsort(columns.completed[txns], kind="stable")]
    next_begun = np.searchsorted(columns.invoked[txns], columns.completed[ended], side="right")
    ended, next_begun = ended[next_begun < len(txns)], next_begun[next_begun < len(txns)]
    # A transaction gets a new point before it if it is the first to begin after some other ended.
    has_new_point = np.bincount(next_begun, minlength=len(txns)) > 0
    point_before = graph.node_count - 1 + np.cumsum(has_new_point)
    has_point, points = point_before >= graph.node_count, point_before[has_new_point]

    # The four groups of edges are: process order, end to point, point to start, point to point.
    src = [earlier, ended, point_before[has_point], points[:-1]]
    dst = [later, point_before[next_begun], txns[has_point], points[1:]]
    kinds = np.array([PROCESS, REALTIME, AUXILIARY, AUXILIARY], dtype=np.uint8)
    kind = np.repeat(kinds, [len(sources) for sources in src])
    return replace(graph, node_count=graph.node_count + len(points)).with_edges(
        np.concatenate(src, dtype=np.int32),
        np.concatenate(dst, dtype=np.int32),
        kind,
        np.full(len(kind), -1, dtype=np.int32),
    )


def _process_order(columns: TxnColumns, txns: Int64s) -> tuple[Int64s, Int64s]:
    """Return the pairs of ``txns`` that follow each other in a session, as two arrays.

    A transaction follows the latest earlier one of the process ``columns.session[t]``. That is its
    own process, unless the session has branched at a time-out.
    """
    both = densify(np.append(columns.process[txns], columns.session[txns]))
    process, session = both.reshape(2, -1)
    previous = sized(previous_in_session, len(txns))(process, session, int(both.max(initial=0)) + 1)
    return txns[previous[previous >= 0]], txns[previous >= 0]
