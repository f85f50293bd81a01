"""Types and helpers shared by the inference of dependencies from lists and from registers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.common_jit import WW, WW_INFERRED
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.jit_dispatch import jit_functions
from hearsay.histories.columns import Int32s, Int64s, UInt8s
from hearsay.histories.txn_columns import OK, WRITE, TxnColumns

LOST_UPDATE_EXAMPLES_MAX: Final = 64
"""The number of lost updates that are kept as examples; further ones are only counted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WriteIndex:
    """The writes of a history, by version and by micro-operation.

    Attributes:
        txn_of: The transaction of each micro-operation.
        writer: The micro-operation that wrote each version, or -1.
        final: 1 for each micro-operation that is the last write of its transaction to the key.
        repeated: 1 for each version that more than one micro-operation may have written.
    """

    txn_of: Int32s
    writer: Int32s
    final: UInt8s
    repeated: UInt8s


@dataclass(frozen=True, slots=True, kw_only=True)
class LostUpdates:
    """Pairs of transactions that read the same version of a key and then both wrote that key.

    ``count`` is the total number of pairs; ``one`` and ``other`` hold the first few. ``slot[i]`` is
    the number of the version that pair i read. The initial states of the keys are numbered after
    the versions: with 10 versions, 12 is the initial state of key 2.
    """

    count: int
    one: Int32s
    other: Int32s
    slot: Int32s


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
        lost_updates: The lost updates.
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
    lost_updates: LostUpdates
    cyclic_keys: tuple[int, ...]
    graph: Graph
    final_reader: Mapping[int, int] = field(default_factory=dict)


class Edges:
    """A list of edges that JIT functions fill, with room for ``capacity`` of them."""

    def __init__(self, capacity: int, nodes: int) -> None:
        self.src = np.empty(capacity, dtype=np.int32)
        self.dst = np.empty(capacity, dtype=np.int32)
        self.kind = np.empty(capacity, dtype=np.uint8)
        self.key = np.empty(capacity, dtype=np.int32)
        self.count = 0
        self.nodes = nodes

    @property
    def arrays(self) -> tuple[Int32s, Int32s, UInt8s, Int32s]:
        return self.src, self.dst, self.kind, self.key

    def reserve(self, extra: int) -> None:
        """Enlarge the arrays, if necessary, so that this many additional edges fit."""
        missing = self.count + extra - len(self.src)
        if missing > 0:
            self.src = np.append(self.src, np.empty(missing, dtype=np.int32))
            self.dst = np.append(self.dst, np.empty(missing, dtype=np.int32))
            self.kind = np.append(self.kind, np.empty(missing, dtype=np.uint8))
            self.key = np.append(self.key, np.empty(missing, dtype=np.int32))

    def graph(self, columns: TxnColumns) -> Graph:
        """Return the edges as a graph of these transactions."""
        txns = len(columns.index)
        kind = self.kind[: self.count]
        # Below read committed, a write that was seen may still have been rolled back.
        overwritten = np.flatnonzero(kind == WW)
        kind[overwritten[columns.outcome[self.src[overwritten]] != OK]] = WW_INFERRED
        return Graph(
            txn_count=txns,
            node_count=self.nodes,
            src=self.src[: self.count],
            dst=self.dst[: self.count],
            kind=kind,
            key=self.key[: self.count],
        )


def estimate_steps(columns: TxnColumns) -> int:
    """Estimate how many array elements the JIT functions visit to infer the dependencies.

    The estimate decides whether compiled code is worth loading. It is quadratic in the length
    of a transaction, because the micro-operations of a transaction are compared with each other.
    """
    lengths = np.diff(columns.offset)
    return 8 * len(columns.f) + 2 * len(columns.seen) + int((lengths * lengths).sum())


def index_writes(columns: TxnColumns) -> WriteIndex:
    jit = jit_functions(estimate_steps(columns))
    micro, versions = len(columns.f), len(columns.values)
    writes = WriteIndex(
        txn_of=np.empty(micro, dtype=np.int32),
        writer=np.full(versions, -1, dtype=np.int32),
        final=np.zeros(micro, dtype=np.uint8),
        repeated=np.zeros(versions, dtype=np.uint8),
    )
    jit.index_writes(
        columns.offset,
        columns.f,
        columns.key,
        columns.argument,
        columns.outcome,
        writes.txn_of,
        writes.writer,
        writes.final,
        writes.repeated,
        np.full(len(columns.keys), -1, dtype=np.int32),
    )
    return writes


def committed_mask(columns: TxnColumns) -> UInt8s:
    """Return 1 for each transaction with outcome ok, and 0 for the others.

    JIT functions later change the 0 to 1 for indeterminate transactions whose writes were seen.
    """
    committed: UInt8s = (columns.outcome == OK).astype(np.uint8)
    return committed


def writer_mask(columns: TxnColumns) -> UInt8s:
    """Return 1 for each transaction that writes, else 0."""
    total = np.concatenate([[0], np.cumsum(columns.f == WRITE)])
    any_write: UInt8s = (total[columns.offset[1:]] > total[columns.offset[:-1]]).astype(np.uint8)
    return any_write


def find_lost_updates(columns: TxnColumns, writes: WriteIndex, external: UInt8s) -> LostUpdates:
    jit = jit_functions(estimate_steps(columns))
    slots = len(columns.values) + len(columns.keys)
    one, other, slot = (np.empty(LOST_UPDATE_EXAMPLES_MAX, dtype=np.int32) for _ in range(3))
    count = jit.lost_updates(
        columns.offset,
        columns.f,
        columns.key,
        columns.seen_offset,
        columns.seen,
        columns.outcome,
        external,
        writes.repeated,
        np.full(slots, -1, dtype=np.int32),
        one,
        other,
        slot,
    )
    kept = min(count, LOST_UPDATE_EXAMPLES_MAX)
    return LostUpdates(count=int(count), one=one[:kept], other=other[:kept], slot=slot[:kept])


@dataclass(frozen=True, slots=True, kw_only=True)
class FanOuts:
    """Many-to-many dependencies between transactions, in groups called *slots*.

    Each source of a slot comes before all targets of that slot. For example, the readers of a
    version (sources) come before the transactions that overwrote it (targets).

    Attributes:
        source_slot, source_txn, source_kind: The slot and transaction of each source, and the kind
            of its dependencies.
        target_slot, target_txn: The slot and transaction of each target, without duplicates.
        slot_key: The key of each slot.
    """

    source_slot: Int32s
    source_txn: Int32s
    source_kind: UInt8s
    target_slot: Int32s
    target_txn: Int32s
    slot_key: Int32s


def link_fan_outs(edges: Edges, fan_outs: FanOuts, jit: Any) -> None:
    """Add the many-to-many dependencies that ``fan_outs`` describes to the graph ``edges``.

    For example, each reader of a version gets a path to each transaction that overwrote it. The
    paths share auxiliary nodes, which keeps the number of edges linear. No path leads from a
    transaction to itself. ``jit`` holds the JIT functions, as returned by ``jit_functions``.
    """
    slots = len(fan_outs.slot_key)
    by_slot = np.sort(fan_outs.target_slot.astype(np.int64) << 32 | fan_outs.target_txn)
    target_txn = (by_slot & 0xFFFFFFFF).astype(np.int32)
    start = np.zeros(slots + 1, dtype=np.int64)
    np.cumsum(np.bincount(fan_outs.target_slot, minlength=slots), out=start[1:])
    base = np.full(slots, -1, dtype=np.int64)
    edges.reserve(4 * len(target_txn) + 2 * len(fan_outs.source_slot))
    edges.count, edges.nodes = jit.build_fan_outs(
        start, target_txn, fan_outs.slot_key, base, edges.nodes, edges.count, *edges.arrays
    )
    edges.count = jit.link_fan_outs(
        fan_outs.source_slot,
        fan_outs.source_txn,
        fan_outs.source_kind,
        fan_outs.slot_key,
        len(fan_outs.source_slot),
        start,
        target_txn,
        base,
        edges.count,
        *edges.arrays,
    )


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
    if not len(numbers) or numbers.max() < 4 * len(numbers) + 1024:
        return numbers
    dense: Int64s = np.unique(numbers, return_inverse=True)[1].astype(np.int64)
    return dense
