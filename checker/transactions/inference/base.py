"""Types and helpers shared by the inference of dependencies from lists and from registers.

A *version* is a number for one value of one key, and a *step* is one read or write inside a
transaction. A *fan-out* is a group of dependencies in which each of several transactions precedes
each of several others, as the readers of a version precede all who overwrote it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.common_jit import (
    INITIAL_STATE,
    WW,
    WW_INFERRED,
    EdgeList,
    FanOuts,
    Marks,
    MicroOpArrays,
    WriteIndex,
    link_fan_outs,
)
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int32s, Int64s, UInt8s
from hearsay.histories.columns.txn_columns import OK, READ, WRITE, TxnColumns

# These numbers affect only the speed, and all are guesses.
_WORK_PER_STEP: Final = 8
"""Inference goes over all steps about this often."""
_STEP_PAIRS_PER_WORK: Final = 4
"""The steps of a transaction are compared with each other; this many pairs count as one step."""
_SPARSENESS_MAX: Final = 4
_SPARE_INDICES: Final = 1024
"""Numbers may index an array that is ``_SPARSENESS_MAX`` times their count, plus this much."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Inferred:
    """Everything that the reads and writes of a history reveal.

    Attributes:
        columns: The history.
        writes: The writes of that history.
        longest_read: The read that saw the longest list of each key, or -1; not used for registers.
        position: The index of each version in its key's longest list, or -1.
        committed: True for each transaction that certainly took effect.
        external: True for each read of a key that the same transaction had not yet written.
        problem_flags: The problems of each micro-operation, as bits such as ``common_jit.GARBAGE``.
        unordered: True for each key whose reads contradict each other about the order of its
            versions, or leave it open.
        dirty_update: A dirty update on each key, or -1: a version whose transaction failed,
            although a committed version comes after it.
        lost_updates: A row for each lost update; see ``common_jit.lost_updates``.
        cyclic_keys: The keys whose version order has a cycle.
        graph: The ww, wr and rw dependencies.
        final_reader: For each version that is taken to be final, the transaction that read it.
    """

    columns: TxnColumns
    writes: WriteIndex
    longest_read: Int32s
    position: Int32s
    committed: UInt8s
    external: UInt8s
    problem_flags: UInt8s
    unordered: UInt8s
    dirty_update: Int32s
    lost_updates: Int32s
    cyclic_keys: tuple[int, ...]
    graph: Graph
    final_reader: Mapping[int, int] = field(default_factory=dict)


def steps_of(columns: TxnColumns) -> MicroOpArrays:
    lengths = np.diff(columns.offset)
    pair_work = int(lengths @ lengths) // _STEP_PAIRS_PER_WORK
    return MicroOpArrays(
        offset=columns.offset,
        outcome=columns.outcome,
        f=columns.f,
        key=columns.key,
        argument=columns.argument,
        seen_offset=columns.seen_offset,
        seen=columns.seen,
        reads=np.flatnonzero((columns.f == READ) & np.repeat(columns.outcome == OK, lengths)),
        key_count=len(columns.keys),
        version_count=len(columns.values),
        work=_WORK_PER_STEP * len(columns.f) + len(columns.seen) + pair_work,
    )


def initial_marks(steps: MicroOpArrays) -> Marks:
    """Return the marks before any read is checked: only acknowledged transactions are committed."""
    return Marks(
        committed=(steps.outcome == OK).astype(np.uint8),
        external=np.zeros(len(steps.f), dtype=np.uint8),
        problem_flags=np.zeros(len(steps.f), dtype=np.uint8),
        unordered=np.zeros(steps.key_count, dtype=np.uint8),
    )


def new_edges(capacity: int) -> EdgeList:
    src, dst, key = np.empty((3, capacity), dtype=np.int32)
    return EdgeList(src, dst, np.empty(capacity, dtype=np.uint8), key, np.zeros(1, dtype=np.int64))


def graph_of(edges: EdgeList, txn_count: int) -> Graph:
    src, dst, kind, key = _filled(edges)
    return Graph(txn_count=txn_count, node_count=txn_count, src=src, dst=dst, kind=kind, key=key)


def with_fan_outs(graph: Graph, fan_outs: FanOuts) -> Graph:
    """Return ``graph`` with these many-to-many dependencies, in a linear number of edges."""
    # ``link_fan_outs`` adds at most four edges for each target, and two for each source.
    edges = new_edges(4 * len(fan_outs.target_txn) + 2 * len(fan_outs.source_txn))
    node_count = sized(link_fan_outs, len(edges.src))(fan_outs, graph.node_count, edges)
    return replace(graph, node_count=node_count).with_edges(*_filled(edges))


def _filled(edges: EdgeList) -> tuple[Int32s, Int32s, UInt8s, Int32s]:
    size = edges.size[0]
    return edges.src[:size], edges.dst[:size], edges.kind[:size], edges.key[:size]


def weaken_unacknowledged(graph: Graph, columns: TxnColumns) -> Graph:
    """Return ``graph`` with ``WW_INFERRED`` for the ww edges from writers of unknown outcome.

    Below read committed, a write that was seen may still have been rolled back.
    """
    kind = graph.kind.copy()
    overwritten = np.flatnonzero(kind == WW)
    kind[overwritten[columns.outcome[graph.src[overwritten]] != OK]] = WW_INFERRED
    return replace(graph, kind=kind)


def writer_mask(columns: TxnColumns) -> UInt8s:
    """Return 1 for each transaction that writes, else 0."""
    total = np.concatenate([[0], np.cumsum(columns.f == WRITE)])
    any_write: UInt8s = (total[columns.offset[1:]] > total[columns.offset[:-1]]).astype(np.uint8)
    return any_write


def offsets(groups: Int32s | Int64s, group_count: int) -> Int64s:
    """Return the index at which each group begins once ``groups`` is sorted, and then the end."""
    return np.append(0, np.cumsum(np.bincount(groups, minlength=group_count)))


def distinct_pairs(first: Int32s, second: Int32s) -> tuple[Int32s, Int32s]:
    """Return the distinct pairs ``(first[i], second[i])`` in ascending order, as two arrays."""
    packed = distinct(first.astype(np.int64) << 32 | second)
    return (packed >> 32).astype(np.int32), (packed & 0xFFFFFFFF).astype(np.int32)


def distinct(numbers: NDArray[Any]) -> NDArray[Any]:
    """Return the distinct values of ``numbers`` in ascending order.

    ``np.unique`` uses a hash table, which takes 30 times as long for millions of numbers.
    """
    ascending = np.sort(numbers)
    is_first = np.append(True, ascending[1:] != ascending[:-1])[: len(ascending)]
    once: NDArray[Any] = ascending[is_first]
    return once


def stable_argsort(numbers: NDArray[Any]) -> Int64s:
    """Return the indices that sort the numbers; equal numbers keep their order.

    The numbers must be below 2**32. The result equals ``np.argsort(numbers, kind="stable")``, but
    is computed in two passes, because numpy sorts only 16-bit numbers in linear time.
    """
    order: Int64s = np.argsort(numbers.astype(np.uint16), kind="stable")
    high = (numbers >> 16).astype(np.uint16)
    return order[np.argsort(high[order], kind="stable")] if high.any() else order


def densify(numbers: Int64s) -> Int64s:
    """Return ``numbers``, renumbered from 0 if they are too large to serve as array indices."""
    if not len(numbers) or numbers.max() < _SPARSENESS_MAX * len(numbers) + _SPARE_INDICES:
        return numbers
    dense: Int64s = np.unique(numbers, return_inverse=True)[1].astype(np.int64)
    return dense


def only_writer(inferred: Inferred, version: int) -> int | None:
    """Return the row of the writer of ``version``, unless it has none or several."""
    writes = inferred.writes
    if version == INITIAL_STATE or writes.repeated[version] or writes.writer[version] < 0:
        return None
    return int(writes.txn_of[writes.writer[version]])
