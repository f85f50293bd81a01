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
from typing import Any, Final, NamedTuple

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
"""The matrix of who must see whose writes is computed in parts of this many bytes; a guess."""

_REACH_WORK_PER_EDGE: Final = 4
_CLOCK_ELEMENTS_PER_WORK: Final = 2
_ATOMIC_WORK_PER_READ: Final = 8
"""These three estimate the work of the JIT functions, for ``sized``; they are guesses."""

Pairs = tuple[Int32s, Int32s]
"""Pairs of transactions, as two arrays."""


class Block(NamedTuple):
    """Some columns of the matrix that says which transactions must see whose writes.

    The whole matrix may not fit into memory. It has a row per transaction. Its columns are
    transactions in ``ReachabilityMatrix`` (packed as one bit each), and chains in ``VectorClocks``.
    """

    first_column: int
    matrix: NDArray[Any]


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
    _, first_row, process_of_row = np.unique(
        columns.process, return_index=True, return_inverse=True
    )
    last_row = np.empty_like(first_row)
    # Of several assignments to one element, the last one stays.
    last_row[process_of_row] = np.arange(len(process_of_row))
    process_began = columns.invoked[first_row].tolist()
    process_ended = np.where(columns.completed == FOREVER, columns.invoked, columns.completed)[
        last_row
    ]

    # Go through the processes as they begin, and give each a chain that is free by then.
    by_end = deque(np.lexsort((last_row, process_ended)).tolist())
    chain_of = [-1] * len(first_row)
    free: list[int] = []
    count = 0
    for new in np.argsort(first_row).tolist():
        while by_end and process_ended[by_end[0]] < process_began[new]:
            free.append(chain_of[by_end.popleft()])
        if not free:
            free.append(count)
            count += 1
        chain_of[new] = free.pop()

    chain = np.append(np.array(chain_of)[process_of_row], count).astype(np.int32)
    by_chain = stable_argsort(chain).astype(np.int32)
    same = np.diff(chain[by_chain]) == 0
    links = by_chain[:-1][same], by_chain[1:][same]
    return SessionChains(count, chain, links, are_processes=count == len(first_row))


class ReachabilityMatrix:
    """The causal order of transactions, as a matrix with one bit for each pair.

    The bit in row t and column u is set if u must see t's writes ("u knew of t").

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

    def blocks(self) -> Iterator[Block]:
        """Yield the bit matrix of the causal order in blocks that fit into memory."""
        assert self.topo_order is not None
        txns = self._accesses.txn_count
        width = min((txns + 63) // 64, 1 + BLOCK_BYTES // txns // 8)
        work = _REACH_WORK_PER_EDGE * len(self._out.dst)
        for first in range(0, txns, 64 * width):
            yield Block(first, sized(reachability, work)(self._out, self.topo_order, first, width))

    def overwrite_pairs(self, block: Block) -> Pairs:
        """Return pairs (A, B) of transactions where B must have overwritten A's write to a key.

        That follows if someone read B's value although A was in the reader's causal past. One call
        covers only the readers that have a column in ``block``.
        """
        accesses = self._accesses
        key_offset = _key_offsets(accesses)
        work = int(np.diff(key_offset)[accesses.key[accesses.read]].sum())
        find = sized(overwritten_by_bits, work)
        return _pairs(find(accesses, key_offset, block.first_column, block.matrix))

    @staticmethod
    def any_precedes(one: Int32s, other: Int32s, block: Block) -> bool:
        """Return whether transaction ``one[i]`` causally precedes ``other[i]`` for at least one i.

        A pair is skipped if ``other[i]`` has no column in ``block``.
        """
        position = other - block.first_column
        within = (position >= 0) & (position < 64 * block.matrix.shape[1])
        # Column c is bit ``c % 64`` of the word ``c // 64``.
        bits = block.matrix[one[within], position[within] >> 6] & BIT[position[within] & 63]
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
        self._work = len(src) * chains.count // _CLOCK_ELEMENTS_PER_WORK
        self._out = adjacency(accesses.txn_count, src, dst)
        self.topo_order = topological_order(self._out)

    def blocks(self) -> Iterator[Block]:
        """Yield the vector clocks in blocks that fit into memory."""
        assert self.topo_order is not None
        accesses, chains = self._accesses, self._chains
        width = min(chains.count, 1 + BLOCK_BYTES // accesses.txn_count // 4)
        for first in range(0, chains.count, width):
            clock = sized(vector_clocks, self._work)(
                self._out, self.topo_order, chains.chain - first, min(width, chains.count - first)
            )
            yield Block(first, clock)

    def overwrite_pairs(self, block: Block) -> Pairs:
        """Return pairs (A, B) of transactions where B must have overwritten A's write to a key.

        That follows if someone read B's value although A was in the reader's causal past. One call
        covers only each A whose chain has a column in ``block``.
        """
        accesses, chains = self._accesses, self._chains
        # Two stable sorts rank the writers by key, then by chain, and then by number.
        by_chain = stable_argsort(chains.chain[accesses.writer])
        sorted_writers = accesses.writer[by_chain[stable_argsort(accesses.key[by_chain])]]
        column = chains.chain[sorted_writers] - block.first_column
        find = sized(overwritten_by_clock, self._work)
        return _pairs(find(accesses, _key_offsets(accesses), sorted_writers, column, block.matrix))

    def any_precedes(self, one: Int32s, other: Int32s, block: Block) -> bool:
        """Return whether transaction ``one[i]`` causally precedes ``other[i]`` for at least one i.

        A pair is skipped if the chain of ``one[i]`` has no column in ``block``.
        """
        column = self._chains.chain[one] - block.first_column
        within = (column >= 0) & (column < block.matrix.shape[1])
        known = block.matrix[other[within], column[within]]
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
    find = sized(overwritten_atomically, _ATOMIC_WORK_PER_READ * len(read))
    yield _pairs(find(accesses, accesses.writer[read], key[read], key[accesses.write]))
    if process is not None:
        by_process = stable_argsort(densify(process))
        key_count = int(key.max(initial=-1)) + 1
        find_in_session = sized(overwritten_in_session, len(read))
        yield _pairs(find_in_session(accesses, process, by_process, key_count))


def _key_offsets(accesses: Accesses) -> Int64s:
    """Return the first write of each key, and then the number of writes."""
    # The count is only a minimum: every key has a write, that of its initial state.
    return offsets(accesses.key, group_count=0)


def _pairs(flat: Int32s) -> Pairs:
    """Split the flat array A B A B of a JIT function into the As and the Bs."""
    return flat[::2], flat[1::2]
