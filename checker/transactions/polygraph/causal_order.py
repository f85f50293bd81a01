"""Work out which writes each transaction must see, and deduce the order of writes from that.

Transaction B *knows of* A if A's writes must be visible to B; see ``visibility``.

There are two representations. ``ReachabilityMatrix`` takes a bit for each pair of transactions.
``VectorClocks`` takes a vector clock for each transaction, with one number per client, so it is
small if few clients made many transactions. Both are matrices with a row per transaction, and are
computed a few columns at a time to fit into memory.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.cycles.graph import adjacency, topological_order
from hearsay.checker.transactions.inference.base import Inferred, densify, offsets, stable_argsort
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.checker.transactions.polygraph.deduction_jit import BIT, reachability
from hearsay.checker.transactions.polygraph.problem import Accesses
from hearsay.checker.transactions.polygraph.visibility_jit import (
    overwritten_atomically,
    overwritten_by_bits,
    overwritten_by_clock,
    overwritten_in_session,
    vector_clocks,
)
from hearsay.histories.columns.columns import Int32s, Int64s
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
        links: The pairs of transactions that follow each other in a chain.
        are_processes: True if each chain has the transactions of only one process.
    """

    count: int
    chain: Int32s
    links: Pairs
    are_processes: bool


def chains_of(inferred: Inferred) -> SessionChains:
    """Group the transactions into a few *chains*: sequences that one client could have executed.

    All transactions of a process go into one chain. A new process reuses the chain of a process
    whose last transaction has ended, which keeps vector clocks short.
    """
    columns = inferred.columns
    _, first, process = np.unique(columns.process, return_index=True, return_inverse=True)
    last = np.empty_like(first)
    last[process] = np.arange(len(process))
    began = columns.invoked[first].tolist()
    ended = np.where(columns.completed == FOREVER, columns.invoked, columns.completed)[last]

    # Go through the processes as they begin, and give each a chain that is free by then.
    by_end = deque(np.lexsort((last, ended)).tolist())
    chain_of = [-1] * len(first)
    free: list[int] = []
    count = 0
    for new in np.argsort(first).tolist():
        while by_end and ended[by_end[0]] < began[new]:
            free.append(chain_of[by_end.popleft()])
        if not free:
            free.append(count)
            count += 1
        chain_of[new] = free.pop()

    chain = np.append(np.array(chain_of)[process], count).astype(np.int32)
    by_chain = stable_argsort(chain).astype(np.int32)
    same = np.diff(chain[by_chain]) == 0
    links = by_chain[:-1][same], by_chain[1:][same]
    return SessionChains(count, chain, links, are_processes=count == len(first))


class ReachabilityMatrix:
    """The causal order of transactions, as a matrix with one bit for each pair.

    The bit in row t and column u is set if u must see t's writes ("u knew of t"). The matrix is
    computed in blocks of columns; the methods call the index of a block's first column ``first``.

    Args:
        accesses: The reads and writes of the transactions.
        src, dst: The direct edges; transaction ``dst[i]`` must see the writes of ``src[i]``.

    Attributes:
        topo_order: The transactions in topological order; None if there is a cycle.
    """

    def __init__(self, accesses: Accesses, src: Int32s, dst: Int32s) -> None:
        self._accesses = accesses
        self._out = adjacency(accesses.txn_count, src, dst)
        self.topo_order = topological_order(self._out)

    def blocks(self) -> Iterator[tuple[int, MatrixBlock]]:
        """Yield the bit matrix of the causal order in blocks of columns that fit into memory.

        Each item is (index of the block's first column, block). The bit in row t and column u is
        set if transaction t causally precedes transaction u.
        """
        assert self.topo_order is not None
        txns = self._accesses.txn_count
        width = min((txns + 63) // 64, 1 + BLOCK_BYTES // txns // 8)
        work = 4 * len(self._out.dst)
        for first in range(0, txns, 64 * width):
            yield first, sized(reachability, work)(self._out, self.topo_order, first, width)

    def overwrite_pairs(self, first: int, reach: MatrixBlock) -> Pairs:
        """Return pairs (A, B) of transactions where B must have overwritten A's write to a key.

        That follows if someone read B's value although A was in the reader's causal past. One call
        covers only a range of readers: ``reach`` has the causal pasts of the transactions from
        number ``first`` on. Call this for each ``(first, reach)`` in ``self.blocks()``.
        """
        accesses = self._accesses
        # The count 0 is only a minimum: every key has a write, that of its initial state.
        key_offset = offsets(accesses.key, 0)
        work = int(np.diff(key_offset)[accesses.key[accesses.read]].sum())
        return _pairs(sized(overwritten_by_bits, work)(accesses, key_offset, first, reach))

    @staticmethod
    def any_precedes(one: Int32s, other: Int32s, first: int, reach: MatrixBlock) -> bool:
        """Return whether transaction ``one[i]`` causally precedes ``other[i]`` for at least one i.

        ``reach`` has the causal pasts of a range of transactions, which begins at number ``first``;
        ``self.blocks()`` yields both. A pair is skipped if ``other[i]`` is outside that range.
        """
        position = other - first
        within = (position >= 0) & (position < 64 * reach.shape[1])
        # Column c is bit ``c % 64`` of the word ``c // 64``.
        bits = reach[one[within], position[within] >> 6] & BIT[position[within] & 63]
        return bool(bits.any())


class VectorClocks:
    """The causal order of transactions, as one vector clock for each transaction.

    ``chains`` groups the transactions into one sequence per client. Element c of transaction t's
    clock is the last transaction of sequence c that causally precedes t. The other arguments, the
    attributes and the methods are as in ``ReachabilityMatrix``.
    """

    def __init__(self, accesses: Accesses, chains: SessionChains, src: Int32s, dst: Int32s) -> None:
        self._accesses = accesses
        self._chains = chains
        self._work = len(src) * chains.count // 2
        self._out = adjacency(accesses.txn_count, src, dst)
        self.topo_order = topological_order(self._out)

    def blocks(self) -> Iterator[tuple[int, MatrixBlock]]:
        """Yield the vector clocks in blocks of columns, as (index of first column, block)."""
        assert self.topo_order is not None
        accesses, chains = self._accesses, self._chains
        width = min(chains.count, 1 + BLOCK_BYTES // accesses.txn_count // 4)
        for first in range(0, chains.count, width):
            clock = sized(vector_clocks, self._work)(
                self._out, self.topo_order, chains.chain - first, min(width, chains.count - first)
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
        # Two stable sorts rank the writers by key, then by chain, and then by number.
        by_chain = stable_argsort(chains.chain[accesses.writer])
        ranked = accesses.writer[by_chain[stable_argsort(accesses.key[by_chain])]]
        key_offset, chain = offsets(accesses.key, 0), chains.chain[ranked] - first
        find = sized(overwritten_by_clock, self._work)
        return _pairs(find(accesses, key_offset, ranked, chain, clock))

    def any_precedes(self, one: Int32s, other: Int32s, first: int, clock: MatrixBlock) -> bool:
        """Return whether transaction ``one[i]`` causally precedes ``other[i]`` for at least one i.

        Only one part of the vector clocks is consulted: ``first`` and ``clock``, as yielded by
        ``self.blocks()``. Pairs that this part does not cover are ignored.
        """
        chain = self._chains.chain[one] - first
        within = (chain >= 0) & (chain < clock.shape[1])
        known = clock[other[within], chain[within]]
        return bool((known >= one[within]).any())


def read_atomic_overwrites(accesses: Accesses, process: Int64s | None) -> Iterator[Pairs]:
    """Yield pairs (A, B) of transactions where, under read atomicity, B must have overwritten A.

    A reader must see all writes of each transaction that it read from. So if it read something from
    A, but read another of A's keys from B, then B wrote that key later.

    Args:
        accesses: The reads and writes of the transactions.
        process: The process of each transaction, or None. If given, a transaction must also see the
            writes of the earlier transactions of its process.
    """
    key, read = accesses.key, accesses.read
    find = sized(overwritten_atomically, 8 * len(read))
    yield _pairs(find(accesses, accesses.writer[read], key[read], key[accesses.write]))
    if process is not None:
        by_process, keys = stable_argsort(densify(process)), int(key.max(initial=-1)) + 1
        yield _pairs(sized(overwritten_in_session, len(read))(accesses, process, by_process, keys))


def _pairs(flat: Int32s) -> Pairs:
    """Split the flat array A B A B of a JIT function into the As and the Bs."""
    return flat[::2], flat[1::2]
