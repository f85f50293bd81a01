"""Infer the dependencies between transactions that append to lists and read them.

A read shows all versions up to the one that it saw, and their order (Kingsbury & Alvaro 2020,
sections 4 and 5). In addition, an acknowledged append that no read of its key saw comes after all
appends that were seen.
"""

from __future__ import annotations

import numpy as np

from hearsay.checker.transactions.common_jit import RW, WW
from hearsay.checker.transactions.inference.base import (
    Edges,
    FanOuts,
    Inferred,
    committed_mask,
    estimate_steps,
    find_lost_updates,
    index_writes,
    link_fan_outs,
)
from hearsay.checker.transactions.jit_dispatch import jit_functions
from hearsay.histories.columns import Int32s
from hearsay.histories.txn_columns import READ, WRITE, TxnColumns


def infer_from_lists(columns: TxnColumns) -> Inferred:
    """Infer the dependencies between transactions, and find reads that are wrong by themselves.

    Cost: O(n) time and memory in the size of the columns.
    """
    inference = _Inference(columns)
    inference.order_versions()
    inference.check_reads()
    return inference.link()


class _Inference:
    """The stages of ``infer_from_lists``, and the arrays that they share."""

    def __init__(self, columns: TxnColumns) -> None:
        micro, versions, keys = len(columns.f), len(columns.values), len(columns.keys)
        self._jit = jit_functions(estimate_steps(columns))
        self._columns = columns
        self._writes = index_writes(columns)
        self._longest, self._first_garbage, self._first_aborted, self._dirty = (
            np.full(keys, -1, dtype=np.int32) for _ in range(4)
        )
        self._position = np.full(versions, -1, dtype=np.int32)
        self._unordered = np.zeros(keys, dtype=np.uint8)
        self._external, self._problem = (np.zeros(micro, dtype=np.uint8) for _ in range(2))
        self._committed = committed_mask(columns)

    def order_versions(self) -> None:
        """Take the order of each key's appends from the longest list that was read from it."""
        columns, writes = self._columns, self._writes
        self._jit.longest_reads(
            columns.offset,
            columns.f,
            columns.key,
            columns.outcome,
            columns.seen_offset,
            self._longest,
        )
        self._jit.order_versions(
            self._longest,
            columns.seen_offset,
            columns.seen,
            writes.writer,
            writes.txn_of,
            columns.outcome,
            writes.repeated,
            self._committed,
            self._position,
            self._unordered,
            self._first_garbage,
            self._first_aborted,
            self._dirty,
        )

    def check_reads(self) -> None:
        """Mark each read that contradicts the order of versions, or its own transaction.

        Also mark reads that show appends in another order than their transaction made them.
        """
        columns, writes = self._columns, self._writes
        reads = columns.offset, columns.f, columns.key
        self._jit.compare_lists(
            *reads,
            columns.seen_offset,
            columns.seen,
            columns.outcome,
            writes.txn_of,
            writes.writer,
            writes.repeated,
            self._longest,
            self._first_garbage,
            self._first_aborted,
            self._committed,
            self._unordered,
            self._problem,
        )
        self._jit.check_list_reads(
            *reads,
            columns.argument,
            columns.seen_offset,
            columns.seen,
            columns.outcome,
            writes.txn_of,
            writes.writer,
            writes.final,
            writes.repeated,
            self._position,
            self._external,
            self._problem,
        )
        self._jit.check_append_order(
            *reads,
            columns.argument,
            columns.seen_offset,
            columns.seen,
            writes.txn_of,
            writes.writer,
            writes.repeated,
            self._committed,
            self._longest,
            np.full_like(self._position, -1),
            self._problem,
        )

    def link(self) -> Inferred:
        """Build the dependency graph, and return it with everything else that was inferred.

        Call ``order_versions`` and ``check_reads`` first.
        """
        columns = self._columns
        capacity = 2 * len(columns.values) + 2 * int(np.count_nonzero(columns.f == READ))
        edges = Edges(capacity, len(columns.index))
        link_fan_outs(edges, self._link(edges), self._jit)
        return Inferred(
            columns=columns,
            writes=self._writes,
            longest_read=self._longest,
            position=self._position,
            committed=self._committed,
            external=self._external,
            problem_flags=self._problem,
            unordered=self._unordered,
            dirty_update=self._dirty,
            lost_updates=find_lost_updates(columns, self._writes, self._external),
            cyclic_keys=(),
            graph=edges.graph(columns),
        )

    def _link(self, edges: Edges) -> FanOuts:
        """Add dependencies to ``edges``; return the remaining ones, which concern unseen appends.

        An append that no read saw comes after the longest list that was read from its key. So it
        follows all readers of that list, and the writer of its last element. These dependencies are
        many-to-many, so they are returned in compact form for ``link_fan_outs`` to add.
        """
        columns, writes = self._columns, self._writes
        micro, versions, keys = len(columns.f), len(columns.values), len(columns.keys)
        first, last_txn, last_ok = (np.full(keys, -1, dtype=np.int32) for _ in range(3))
        after = np.full(versions, -1, dtype=np.int32)
        edges.count = self._jit.link_lists(
            self._longest,
            columns.seen_offset,
            columns.seen,
            writes.writer,
            writes.txn_of,
            columns.outcome,
            self._committed,
            self._unordered,
            after,
            first,
            last_txn,
            last_ok,
            *edges.arrays,
        )
        slot, reader = (np.empty(micro, dtype=np.int32) for _ in range(2))
        edges.count, sources = self._jit.link_list_reads(
            columns.offset,
            columns.f,
            columns.key,
            columns.seen_offset,
            columns.seen,
            columns.outcome,
            writes.txn_of,
            writes.writer,
            writes.repeated,
            self._external,
            self._committed,
            self._unordered,
            after,
            first,
            edges.count,
            *edges.arrays,
            slot,
            reader,
        )
        unseen = self._unseen_appends()
        last = np.stack([last_txn, np.where(last_ok == last_txn, -1, last_ok)])
        writers = np.nonzero(last >= 0)[1].astype(np.int32)
        return FanOuts(
            source_slot=np.concatenate([slot[:sources], writers]),
            source_txn=np.concatenate([reader[:sources], last[last >= 0]]),
            source_kind=np.repeat(np.array([RW, WW], np.uint8), [sources, len(writers)]),
            target_slot=columns.key[unseen],
            target_txn=writes.txn_of[unseen],
            slot_key=np.arange(keys, dtype=np.int32),
        )

    def _unseen_appends(self) -> Int32s:
        """Return the indices of the appends that certainly happened, but that no read saw."""
        columns, writes = self._columns, self._writes
        chosen = np.flatnonzero((columns.f == WRITE) & (writes.final == 1))
        chosen = chosen[self._committed[writes.txn_of[chosen]] == 1]
        chosen = chosen[self._position[columns.argument[chosen]] < 0]
        unseen: Int32s = chosen[self._unordered[columns.key[chosen]] == 0].astype(np.int32)
        return unseen
