"""Work out which writes each transaction must see, and deduce the order of writes from that.

Transaction B *knows of* A if A's writes must be visible to B; see ``visibility``.

There are two representations. ``ReachabilityMatrix`` takes a bit for each pair of transactions.
``VectorClocks`` takes a vector clock for each transaction, with one number per client, so it is
small if few clients made many transactions. Both are matrices with a row per transaction, and are
computed a few columns at a time to fit into memory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.inference.base import Inferred, densify, stable_argsort
from hearsay.checker.transactions.polygraph.deduction import BIT, topological_order
from hearsay.checker.transactions.polygraph.problem import Accesses
from hearsay.histories.columns import Int32s, Int64s
from hearsay.histories.op import FOREVER

BLOCK_BYTES: Final = 2**28
"""The visibility matrix (who must see whose writes) is computed in parts of this many bytes."""

Pairs = tuple[Int32s, Int32s]
"""Pairs of transactions, as two arrays."""
MatrixBlock = NDArray[Any]
"""A slice ``matrix[:, i:j]`` of the matrix that says which transactions must see whose writes.

The whole matrix may not fit into memory. It has a row per transaction. Its columns are transactions
in ``ReachabilityMatrix`` (packed as one bit each), and clients in ``VectorClocks``.
"""


@dataclass(frozen=True, slots=True)
class SessionChains:
    """The transactions grouped into *chains*: sequences that a single client could have executed.

    Attributes:
        count: Number of chains.
        chain: The chain of each transaction; an extra last element gives the initial state a chain
            of its own.
        position: The position of each transaction in its chain, from 1 on.
        previous: The predecessor of each transaction in its chain, or -1.
        are_processes: True if each chain has the transactions of only one process.
    """

    count: int
    chain: Int32s
    position: Int32s
    previous: Int32s
    are_processes: bool


def chains_of(inferred: Inferred, jit: Any) -> SessionChains:
    """Group the transactions into a few *chains*: sequences that one client could have executed.

    All transactions of a process go into one chain. A new process reuses the chain of a process
    whose last transaction has ended, which keeps vector clocks short.
    """
    columns = inferred.columns
    txns = len(columns.index)
    process = densify(columns.process)
    processes = int(process.max(initial=-1)) + 1
    last, chain_of, latest = (np.full(processes, -1, dtype=np.int64) for _ in range(3))
    last[process] = np.arange(txns)
    ended = np.where(columns.completed == FOREVER, columns.invoked, columns.completed)
    chain, position, previous = (np.full(txns + 1, -1, dtype=np.int32) for _ in range(3))
    by_end = np.argsort(ended, kind="stable")
    free_chains = np.empty(processes, dtype=np.int64)
    count = jit.link_chains(
        process,
        last,
        columns.invoked,
        ended,
        by_end,
        chain_of,
        free_chains,
        latest,
        chain,
        position,
        previous,
    )
    chain[txns] = count
    return SessionChains(count, chain, position, previous, count == np.count_nonzero(last >= 0))


class ReachabilityMatrix:
    """The causal order of transactions, as a matrix with one bit for each pair.

    The bit in row t and column u is set if u must see t's writes ("u knew of t"). The matrix is
    computed in blocks of columns; the methods call the index of a block's first column ``first``.

    Args:
        accesses: The reads and writes of the transactions.
        src, dst: The direct edges; transaction ``dst[i]`` must see the writes of ``src[i]``.
        jit: The JIT functions, as returned by ``jit_functions``.

    Attributes:
        topo_order: The transactions in topological order; None if there is a cycle.
    """

    def __init__(self, accesses: Accesses, src: Int32s, dst: Int32s, jit: Any) -> None:
        self._accesses = accesses
        self._dst = dst
        self._jit = jit
        self._out = adjacency(accesses.txn_count, src, jit)
        self.topo_order = topological_order(accesses.txn_count, self._out, dst, jit)

    def blocks(self) -> Iterator[tuple[int, MatrixBlock]]:
        """Yield the bit matrix of the causal order in blocks of columns that fit into memory.

        Each item is (index of the block's first column, block). The bit in row t and column u is
        set if transaction t causally precedes transaction u.
        """
        txns = self._accesses.txn_count
        width = min((txns + 63) // 64, 1 + BLOCK_BYTES // txns // 8)
        for first in range(0, txns, 64 * width):
            reach = np.zeros((txns, width), dtype=np.uint64)
            out = self._out
            self._jit.fill_reachability(
                out.start, out.order, self._dst, self.topo_order, first, BIT, reach
            )
            yield first, reach

    def overwrite_pairs(self, first: int, reach: MatrixBlock) -> Pairs:
        """Return pairs (A, B) of transactions where B must have overwritten A's write to a key.

        That follows if someone read B's value although A was in the reader's causal past. One call
        covers only a range of readers: ``reach`` has the causal pasts of the transactions from
        number ``first`` on. Call this for each ``(first, reach)`` in ``self.blocks()``.
        """
        accesses = self._accesses
        return _collect_pairs(
            len(accesses.reader),
            lambda one, other: self._jit.overwritten_by_bits(
                accesses.key,
                accesses.writer,
                accesses.reader_offset,
                accesses.reader,
                first,
                BIT,
                reach,
                np.full(len(accesses.writer), -1, dtype=np.int32),
                one,
                other,
            ),
        )

    @staticmethod
    def any_precedes(one: Int32s, other: Int32s, first: int, reach: MatrixBlock) -> bool:
        """Return whether transaction ``one[i]`` causally precedes ``other[i]`` for at least one i.

        ``reach`` has the causal pasts of a range of transactions, which begins at number ``first``;
        ``self.blocks()`` yields both. A pair is skipped if ``other[i]`` is outside that range.
        """
        position = other - first
        within = (position >= 0) & (position < 64 * reach.shape[1])
        bits = reach[one[within], position[within] >> 6] & BIT[position[within] & 63]
        return bool(bits.any())


class VectorClocks:
    """The causal order of transactions, as one vector clock for each transaction.

    ``chains`` groups the transactions into one sequence per client. Element c of transaction t's
    clock counts the transactions of sequence c that causally precede t. The other arguments, the
    attributes and the methods are as in ``ReachabilityMatrix``.
    """

    def __init__(
        self, accesses: Accesses, chains: SessionChains, src: Int32s, dst: Int32s, jit: Any
    ) -> None:
        self._accesses = accesses
        self._chains = chains
        self._dst = dst
        self._jit = jit
        self._out = adjacency(accesses.txn_count, src, jit)
        self.topo_order = topological_order(accesses.txn_count, self._out, dst, jit)

    def blocks(self) -> Iterator[tuple[int, MatrixBlock]]:
        """Yield the vector clocks in blocks of columns, as (index of first column, block)."""
        accesses, chains = self._accesses, self._chains
        width = min(chains.count, 1 + BLOCK_BYTES // accesses.txn_count // 4)
        for first in range(0, chains.count, width):
            clock = np.zeros((accesses.txn_count, min(width, chains.count - first)), dtype=np.int32)
            self._jit.advance_clocks(
                self.topo_order,
                self._out.start,
                self._out.order,
                self._dst,
                chains.chain,
                chains.position,
                first,
                clock,
            )
            yield first, clock

    def overwrite_pairs(self, first: int, clock: MatrixBlock) -> Pairs:
        """Return pairs (A, B) of transactions where B must have overwritten A's write to a key.

        That follows if someone read B's value although A was in the reader's causal past. ``clock``
        has the vector clocks, cut down to a range of clients that begins at number ``first``. A
        pair is found only if one of those clients ran A, so call this for each of
        ``self.blocks()``.
        """
        accesses, chains = self._accesses, self._chains
        by_chain = stable_argsort(chains.chain[accesses.writer])
        ranked = accesses.writer[by_chain[stable_argsort(accesses.key[by_chain])]]
        return _collect_pairs(
            len(accesses.reader),
            lambda one, other: self._jit.overwritten_by_clock(
                accesses.key,
                accesses.writer,
                accesses.reader_offset,
                accesses.reader,
                ranked,
                chains.chain[ranked],
                chains.position[ranked],
                first,
                clock,
                np.empty(chains.count + 2, dtype=np.int64),
                np.empty(clock.shape[1], dtype=np.int32),
                one,
                other,
            ),
        )

    def any_precedes(self, one: Int32s, other: Int32s, first: int, clock: MatrixBlock) -> bool:
        """Return whether transaction ``one[i]`` causally precedes ``other[i]`` for at least one i.

        Only one part of the vector clocks is consulted: ``first`` and ``clock``, as yielded by
        ``self.blocks()``. Pairs that this part does not cover are ignored.
        """
        chain = self._chains.chain[one] - first
        within = (chain >= 0) & (chain < clock.shape[1])
        known = clock[other[within], chain[within]]
        return bool((known >= self._chains.position[one[within]]).any())


def read_atomic_overwrites(accesses: Accesses, process: Int64s | None, jit: Any) -> Pairs:
    """Return pairs (A, B) of transactions where, under read atomicity, B must have overwritten A.

    A reader must see all writes of each transaction that it read from. So if it read something from
    A, but read another of A's keys from B, then B wrote that key later.

    Args:
        accesses: The reads and writes of the transactions.
        process: The process of each transaction, or None. If given, a transaction must also see the
            writes of the earlier transactions of its process.
        jit: The JIT functions, as returned by ``jit_functions``.
    """
    key, txns = accesses.key, accesses.txn_count
    sequence = np.arange(txns - 1) if process is None else stable_argsort(densify(process))
    keys = 0 if process is None else int(key.max(initial=-1)) + 1
    source = accesses.writer[accesses.read]
    read_key = key[accesses.read]
    write_key = key[accesses.write]
    return _collect_pairs(
        len(source),
        lambda one, other: jit.read_atomic_overwrites(
            source,
            accesses.read_offset,
            read_key,
            accesses.write_offset,
            write_key,
            sequence,
            sequence if process is None else process,
            *(np.full(size, -1, dtype=np.int32) for size in (keys, txns)),
            one,
            other,
        ),
    )


def _collect_pairs(capacity: int, find: Callable[[Int32s, Int32s], int]) -> Pairs:
    """Call ``find`` with two arrays of length ``capacity``, and return the pairs that it stores.

    ``find`` returns the number of pairs. If they did not fit, it is called again with more room.
    """
    while True:
        one, other = (np.empty(capacity, dtype=np.int32) for _ in range(2))
        found = find(one, other)
        if found <= capacity:
            return one[:found], other[:found]
        capacity = found
