"""Infer the dependencies between transactions that append to lists and read them.

A read shows all versions up to the one that it saw, and their order (Kingsbury & Alvaro 2020,
sections 4 and 5). In addition, an acknowledged append that no read of its key saw comes after all
appends that were seen.
"""

from __future__ import annotations

import numpy as np

from hearsay.checker.transactions.common_jit import (
    RW,
    WW,
    FanOuts,
    Marks,
    MicroOpArrays,
    WriteIndex,
    index_writes,
    lost_updates,
)
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference import lists_jit
from hearsay.checker.transactions.inference.base import (
    Inferred,
    distinct_pairs,
    graph_of,
    initial_marks,
    new_edges,
    offsets,
    steps_of,
    weaken_unacknowledged,
    with_fan_outs,
)
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int64s
from hearsay.histories.columns.txn_columns import TxnColumns


def infer_from_lists(columns: TxnColumns) -> Inferred:
    """Infer the dependencies between transactions, and find reads that are wrong by themselves.

    Cost: O(n) time and memory in the size of the columns.
    """
    steps = steps_of(columns)
    writes = sized(index_writes, steps.work)(steps)
    marks = initial_marks(steps)
    order = sized(lists_jit.order_versions, steps.work)(steps, writes, marks)
    sized(lists_jit.compare_lists, steps.work)(steps, writes, order, marks)
    sized(lists_jit.check_list_reads, steps.work)(steps, writes, order, marks)
    sized(lists_jit.check_append_order, steps.work)(steps, writes, order, marks)
    return Inferred(
        columns=columns,
        writes=writes,
        longest_read=order.longest_read,
        position=order.position,
        committed=marks.committed,
        external=marks.external,
        problem_flags=marks.problem_flags,
        unordered=marks.unordered,
        dirty_update=order.dirty_update,
        lost_updates=sized(lost_updates, steps.work)(steps, writes, marks.external),
        cyclic_keys=(),
        graph=weaken_unacknowledged(_dependencies(steps, writes, order, marks), columns),
    )


def _dependencies(
    steps: MicroOpArrays, writes: WriteIndex, order: lists_jit.ListOrder, marks: Marks
) -> Graph:
    """Return the graph of the ww, wr and rw dependencies."""
    edges = new_edges(2 * steps.version_count + 2 * len(steps.reads))
    appends = sized(lists_jit.link_appends, steps.work)(steps, writes, order, marks, edges)
    saw_all = sized(lists_jit.link_list_reads, steps.work)(steps, writes, appends, marks, edges)

    # An append that no read saw comes after the longest list that was read from its key. So it
    # follows all readers of that list, and the writer of its last element.
    unseen = _unseen_appends(steps, writes, order, marks)
    target_key, target_txn = distinct_pairs(steps.key[unseen], writes.txn_of[unseen])

    # The last writer may have an unknown outcome, so the last acknowledged one is a source, too.
    has_last = appends.last_txn >= 0
    has_other_ok = (appends.last_ok >= 0) & (appends.last_ok != appends.last_txn)
    writers = np.append(appends.last_txn[has_last], appends.last_ok[has_other_ok])
    written_key = np.append(np.flatnonzero(has_last), np.flatnonzero(has_other_ok)).astype(np.int32)
    complete_reads = np.flatnonzero(saw_all == 1)

    # Each key is one group, in which every source precedes every target (an unseen append).
    fan_outs = FanOuts(
        source_group=np.append(steps.key[complete_reads], written_key),
        source_txn=np.append(writes.txn_of[complete_reads], writers),
        source_kind=np.repeat(np.array([RW, WW], np.uint8), [len(complete_reads), len(writers)]),
        target_offset=offsets(target_key, steps.key_count),
        target_txn=target_txn,
        key=np.arange(steps.key_count, dtype=np.int32),
    )
    return with_fan_outs(graph_of(edges, len(steps.outcome)), fan_outs)


def _unseen_appends(
    steps: MicroOpArrays, writes: WriteIndex, order: lists_jit.ListOrder, marks: Marks
) -> Int64s:
    """Return the last append of each committed transaction to a key, if no read saw it."""
    last_appends = np.flatnonzero(writes.final == 1)
    is_unseen = order.position[steps.argument[last_appends]] < 0
    is_committed = marks.committed[writes.txn_of[last_appends]] == 1
    has_ordered_key = marks.unordered[steps.key[last_appends]] == 0
    unseen: Int64s = last_appends[is_unseen & is_committed & has_ordered_key]
    return unseen
