"""Represent the search for an order of transactions: the known edges and the open choices.

Such a problem is called a *polygraph* (Papadimitriou 1979). Often it is not known which of two
writes of a key came first. One of the two orders must hold, and either has consequences: a
transaction that read the earlier version did so before the later one was written.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import AUXILIARY, RW, WR
from hearsay.checker.transactions.cycles.graph import Bools, Graph, is_of_kinds
from hearsay.checker.transactions.inference.base import (
    Inferred,
    distinct,
    distinct_pairs,
    offsets,
    stable_argsort,
)
from hearsay.histories.columns.columns import Int32s, Int64s, UInt8s
from hearsay.histories.columns.txn_columns import OK, READ, WRITE, TxnColumns
from hearsay.histories.op import FOREVER


class OrderKind(Enum):
    """What a consistency model demands of the order of transactions."""

    ATOMIC = auto()
    """Each sees all writes of the transactions that it read from."""
    CAUSAL = auto()
    """Each sees all writes in its causal past, and all agree on one order of writes."""
    CAUSAL_PAST = auto()
    """Each sees its causal past, but processes may order concurrent writes differently."""
    SNAPSHOT = auto()
    """Each reads at one moment and writes at another."""
    SERIAL = auto()
    """They run one after another."""

    @property
    def is_total(self) -> bool:
        """Return whether all transactions lie on one timeline; else at most writes are ordered."""
        return self in (OrderKind.SNAPSHOT, OrderKind.SERIAL)


class Accesses(NamedTuple):
    """The writes of committed transactions, and who read them.

    Only a transaction's last write to each key counts.  These writes are numbered in order of key.
    An extra transaction, numbered last, writes every key's initial state.

    Attributes:
        txn_count: Number of transactions, including the extra one.
        writer: The transaction that made each write.
        key: The key of each write.
        has_position: True for each append that a read saw, so that its position in the list is
            known. Appends that nobody saw come later in the list.
        reader_offset, reader: The other transactions that read write w are
            ``reader[reader_offset[w] : reader_offset[w + 1]]``.
        write_offset, write: The writes of transaction t are
            ``write[write_offset[t] : write_offset[t + 1]]``, ascending.
        read_offset, read: Likewise, the writes of others that transaction t read.
    """

    txn_count: int
    writer: Int32s
    key: Int32s
    has_position: Bools
    reader_offset: Int64s
    reader: Int32s
    write_offset: Int64s
    write: Int64s
    read_offset: Int64s
    read: Int64s


def initial_txn(accesses: Accesses) -> int:
    """Return the extra transaction, which writes the initial state of every key."""
    return accesses.txn_count - 1


def writes_made_by(accesses: Accesses, txn: int) -> Int64s:
    """Return the writes of the transaction ``txn``."""
    return accesses.write[accesses.write_offset[txn] : accesses.write_offset[txn + 1]]


def writes_read_by(accesses: Accesses, txn: int) -> Int64s:
    """Return the writes of others that the transaction ``txn`` read."""
    return accesses.read[accesses.read_offset[txn] : accesses.read_offset[txn + 1]]


def write_of_each_read(accesses: Accesses) -> Int64s:
    """Return the write that was read, for each element of ``accesses.reader``."""
    return np.repeat(np.arange(len(accesses.key)), np.diff(accesses.reader_offset))


class OpenReads(NamedTuple):
    """Reads that may have seen any of several writes, such as a read of nil after deletes.

    Attributes:
        reader, key, value: The transaction and the key of each read, and a number for its answer.
            The reads are sorted by their transaction.
        value_of_write: The number for the value of each write in ``Accesses``.
    """

    reader: Int32s
    key: Int32s
    value: Int32s
    value_of_write: Int32s

    def take(self, reads: list[int]) -> OpenReads:
        """Return only the reads with these numbers."""
        return self._replace(
            reader=self.reader[reads], key=self.key[reads], value=self.value[reads]
        )


_NONE: Final = np.empty(0, dtype=np.int32)
_NO_OPEN_READS: Final = OpenReads(reader=_NONE, key=_NONE, value=_NONE, value_of_write=_NONE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Polygraph:
    """The reads and writes of a history, with a graph of the known order of its moments.

    A *moment* is the start or the commit of a transaction.

    Attributes:
        node_count: Number of moments and auxiliary nodes.
        moment_count: Number of moments; these are the first nodes.
        begin, commit: The nodes at which each transaction starts and commits. They are one and the
            same node, except under snapshot isolation.
        src, dst: Shape (edges,); node ``src[i]`` is known to precede node ``dst[i]``.
        priority: The position of each node's transaction when sorted by end time, from 1. Auxiliary
            nodes and the initial state have 0.
        process: The process of each transaction, without the extra one.
        open_reads: Further reads that the order must explain; only ``solve`` looks at them.
    """

    accesses: Accesses
    node_count: int
    moment_count: int
    begin: Int32s
    commit: Int32s
    src: Int32s
    dst: Int32s
    priority: Int64s
    process: Int64s
    open_reads: OpenReads = _NO_OPEN_READS


def accesses_of(inferred: Inferred, *, is_list_append: bool) -> Accesses:
    """Collect the committed writes of a history and the reads that saw them.

    A read is left out unless the value that it saw has exactly one possible writer.

    Cost: O(n log n).
    """
    columns, writes = inferred.columns, inferred.writes
    txn_count, version_count, key_count = len(columns.index), len(columns.values), len(columns.keys)
    final = (columns.f == WRITE) & (writes.final == 1) & (inferred.committed[writes.txn_of] == 1)
    last_writes = np.flatnonzero(final)

    # Slots number the versions first, then each key's state before all writes.
    slots = np.concatenate([columns.argument[last_writes], version_count + np.arange(key_count)])
    key = np.concatenate([columns.key[last_writes], np.arange(key_count, dtype=np.int32)])
    writer = np.concatenate(
        [writes.txn_of[last_writes], np.full(key_count, txn_count, dtype=np.int32)]
    )
    by_key = stable_argsort(key)
    slots, key, writer = slots[by_key], key[by_key], writer[by_key]

    # Find the write that each read saw, if its slot has exactly one.
    write_of_slot = np.full(version_count + key_count, -1, dtype=np.int32)
    write_of_slot[slots] = np.arange(len(slots))
    write_of_slot[np.flatnonzero(writes.repeated)] = -1
    reads = external_reads(inferred)
    seen_write = write_of_slot[_slots_seen(columns, reads)]
    reader = writes.txn_of[reads]

    # Keep each pair (write, other transaction that read it) once, sorted by the write.
    from_other_txn = (seen_write >= 0) & (writer[seen_write] != reader)
    seen_write, reader = distinct_pairs(seen_write[from_other_txn], reader[from_other_txn])

    # The initial state of a list has a position too: it comes first.
    slot_has_position = np.append(inferred.position >= 0, np.ones(key_count, dtype=np.bool_))
    by_reader, by_writer = map(stable_argsort, (reader, writer))
    return Accesses(
        txn_count=txn_count + 1,
        writer=writer,
        key=key,
        has_position=slot_has_position[slots] & is_list_append,
        reader_offset=offsets(seen_write, len(slots)),
        reader=reader,
        write_offset=offsets(writer, txn_count + 1),
        write=by_writer,
        read_offset=offsets(reader, txn_count + 1),
        read=seen_write[by_reader].astype(np.int64),
    )


def _slots_seen(columns: TxnColumns, reads: Int64s) -> Int32s:
    """Return the last version that each of ``reads`` saw, or else its key's initial state."""
    slots: Int32s = len(columns.values) + columns.key[reads]
    end = columns.seen_offset[reads + 1]
    saw_a_version = end > columns.seen_offset[reads]
    slots[saw_a_version] = columns.seen[end[saw_a_version] - 1]
    return slots


def are_writes_ordered(accesses: Accesses) -> bool:
    """Return whether reads reveal the complete order of the writes to every key.

    They do if a key's writers form a chain: B read A's value before it wrote, C read B's, and so
    on.
    """
    key_count = int(accesses.key.max(initial=0)) + 1
    is_initial = accesses.writer == initial_txn(accesses)

    # Pack (transaction, key) into one number, for each write and for each read.
    writer_and_key = accesses.writer.astype(np.int64) * key_count + accesses.key
    seen_write = write_of_each_read(accesses)
    reader_and_key = accesses.reader.astype(np.int64) * key_count + accesses.key[seen_write]

    # A write begins a chain if its transaction has not read the key. A key may have one chain.
    has_read_key = np.isin(writer_and_key, reader_and_key)
    chain_count = np.bincount(accesses.key[~is_initial & ~has_read_key], minlength=key_count)
    if (chain_count > 1).any():
        return False

    # The chain must not fork, as it does if two writers have read the same value.
    overwritten_by_reader = seen_write[np.isin(reader_and_key, writer_and_key)]
    if len(distinct(overwritten_by_reader)) < len(overwritten_by_reader):
        return False

    # A writer that read the initial state begins a chain, too.
    overwritten_initial = overwritten_by_reader[is_initial[overwritten_by_reader]]
    chain_count += np.bincount(accesses.key[overwritten_initial], minlength=key_count)
    return bool((chain_count <= 1).all())


def external_reads(inferred: Inferred) -> Int64s:
    """Return the indices of the answered reads whose transaction had not yet written the key."""
    columns = inferred.columns
    answered = columns.outcome[inferred.writes.txn_of] == OK
    reads: Int64s = np.flatnonzero((columns.f == READ) & (inferred.external == 1) & answered)
    return reads


def polygraph_of(
    inferred: Inferred,
    graph: Graph,
    accesses: Accesses,
    *,
    ignored_edges: tuple[int, ...],
    is_snapshot: bool,
) -> Polygraph:
    """Build the polygraph of a history, for ``solve`` or a visibility check to work on.

    Args:
        inferred: The history.
        graph: Its dependencies, with process and realtime edges.
        accesses: The reads and writes of its transactions.
        ignored_edges: The kinds of edges to ignore.
        is_snapshot: True if a transaction may read at one moment and write at another.
    """
    kept = _kept_edges(graph, ignored_edges, key_count=len(inferred.columns.keys))
    node_count, moment_count = graph.node_count + 1, graph.txn_count + 1
    node = np.arange(moment_count, dtype=np.int32)
    txns, initial = node[:-1], node[-1]
    # The initial state's node goes right after the transactions, so auxiliary nodes move up by one.
    src, dst = graph.src[kept], graph.dst[kept]
    src[src >= initial] += 1
    dst[dst >= initial] += 1

    columns = inferred.columns
    ended = np.where(columns.completed == FOREVER, columns.invoked, columns.completed)
    priority = np.zeros(node_count, dtype=np.int64)
    priority[np.argsort(ended, kind="stable")] = txns + 1

    # The initial state precedes every transaction, as if each had read from it.
    polygraph = Polygraph(
        accesses=accesses,
        node_count=node_count,
        moment_count=moment_count,
        begin=node,
        commit=node,
        src=np.append(src, np.full(graph.txn_count, initial, dtype=np.int32)),
        dst=np.append(dst, txns),
        priority=priority,
        process=columns.process,
    )
    kind = np.append(graph.kind[kept], np.full(graph.txn_count, WR, dtype=np.uint8))
    return _split_start_commit(polygraph, kind) if is_snapshot else polygraph


def _kept_edges(graph: Graph, ignored_edges: tuple[int, ...], *, key_count: int) -> Bools:
    """Return a mask of the edges that are not ignored, and do not just continue ignored ones."""
    kept = ~is_of_kinds(graph.kind, ignored_edges)
    leaves_auxiliary = graph.kind == AUXILIARY
    enters_auxiliary = kept & ~leaves_auxiliary & (graph.dst >= graph.txn_count)

    # The extra last element is for ``NO_KEY``, which is -1.
    key_has_auxiliary_path = np.zeros(key_count + 1, dtype=np.bool_)
    key_has_auxiliary_path[graph.key[enters_auxiliary]] = True
    kept &= ~leaves_auxiliary | key_has_auxiliary_path[graph.key]
    return kept


def _split_start_commit(polygraph: Polygraph, kind: UInt8s) -> Polygraph:
    """Split each graph node u into a start ``2 u``, where it reads, and a commit ``2 u + 1``.

    An rw edge says that the reader read before the writer committed. Any other dependency says that
    the later transaction read after the earlier one had committed. Auxiliary nodes, which only
    bundle edges between transactions, can lie on either sort of dependency, so they are split in
    two as well.
    """
    # An rw edge leads from a start to a commit, and any other from a commit to a start.  The first
    # copy of an auxiliary edge leads from a start to a start.
    is_aux, is_rw = kind == AUXILIARY, kind == RW
    src_start, dst_start = 2 * polygraph.src, 2 * polygraph.dst
    source = np.where(is_rw | is_aux, src_start, src_start + 1)
    target = np.where(is_rw, dst_start + 1, dst_start)
    return replace(
        polygraph,
        node_count=2 * polygraph.node_count,
        moment_count=2 * polygraph.moment_count,
        begin=2 * polygraph.begin,
        commit=2 * polygraph.commit + 1,
        # The edges above, the second copy of each auxiliary edge, and each start to its commit.
        src=np.concatenate([source, source[is_aux] + 1, 2 * polygraph.begin]).astype(np.int32),
        dst=np.concatenate([target, target[is_aux] + 1, 2 * polygraph.begin + 1]).astype(np.int32),
        priority=np.repeat(polygraph.priority, 2),
    )
