"""Add the two orders that clients can observe to a graph: process order and real-time order."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import (
    AUXILIARY,
    NO_KEY,
    PROCESS,
    REALTIME,
    previous_in_session,
)
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, densify
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int64s
from hearsay.histories.columns.txn_columns import TxnColumns


class _Edges(NamedTuple):
    """Edges of one kind, from ``src[i]`` to ``dst[i]``."""

    src: Int64s
    dst: Int64s
    kind: int


def with_client_orders(inferred: Inferred) -> Graph:
    """Return the graph with process and realtime edges between committed transactions.

    This adds at most one process edge and three real-time edges per transaction. If one transaction
    ends exactly when another begins, they are not ordered in real time, but they are still ordered
    if they belong to the same process.
    """
    columns, graph = inferred.columns, inferred.graph
    txns = np.flatnonzero(inferred.committed)
    real_time, point_count = _real_time_order(columns, txns, first_point=graph.node_count)

    groups = [_process_order(columns, txns), *real_time]
    kinds = np.array([group.kind for group in groups], dtype=np.uint8)
    kind = np.repeat(kinds, [len(group.src) for group in groups])
    return replace(graph, node_count=graph.node_count + point_count).with_edges(
        np.concatenate([group.src for group in groups], dtype=np.int32),
        np.concatenate([group.dst for group in groups], dtype=np.int32),
        kind,
        np.full(len(kind), NO_KEY, dtype=np.int32),
    )


def _real_time_order(
    columns: TxnColumns, txns: Int64s, *, first_point: int
) -> tuple[list[_Edges], int]:
    """Return the edges for the real-time order of ``txns``, and how many new nodes they need.

    Direct edges would be too many, so the paths share a chain of auxiliary nodes, which stand for
    *points* in time.  If A ends, then B begins and ends, and then C begins, the edges are
    A -> t1 -> B -> t2 -> C and t1 -> t2.  The points are numbered from ``first_point``.
    """
    # For each transaction, find the position in ``txns`` of the first that began after it ended.
    by_end = txns[np.argsort(columns.completed[txns], kind="stable")]
    successor_at = np.searchsorted(columns.invoked[txns], columns.completed[by_end], side="right")
    has_successor = successor_at < len(txns)
    successor_at = successor_at[has_successor]

    # Each of those successors gets a new point before it.  These arrays run parallel to ``txns``.
    has_new_point = np.bincount(successor_at, minlength=len(txns)) > 0
    points_so_far = np.cumsum(has_new_point)
    has_point = points_so_far > 0
    point_before = first_point + points_so_far - 1  # This means something only if ``has_point``.

    points = point_before[has_new_point]
    end_to_point = _Edges(by_end[has_successor], point_before[successor_at], REALTIME)
    point_to_start = _Edges(point_before[has_point], txns[has_point], AUXILIARY)
    point_to_point = _Edges(points[:-1], points[1:], AUXILIARY)
    return [end_to_point, point_to_start, point_to_point], len(points)


def _process_order(columns: TxnColumns, txns: Int64s) -> _Edges:
    """Return the edges between those of ``txns`` that follow each other in a session.

    A transaction follows the latest earlier one of the process ``columns.session[t]``. That is its
    own process, unless the session has branched at a time-out.
    """
    both = densify(np.append(columns.process[txns], columns.session[txns]))
    process, session = both.reshape(2, -1)
    previous = sized(previous_in_session, len(txns))(process, session, int(both.max(initial=0)) + 1)
    has_previous = previous >= 0
    return _Edges(txns[previous[has_previous]], txns[has_previous], PROCESS)
