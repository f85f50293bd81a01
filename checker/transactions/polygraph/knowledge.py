"""Represent which transactions each transaction knew of, and find writes that it missed.

A transaction *knows of* those whose writes must be visible to it; see ``visibility``.

There are two representations. ``Bits`` takes a bit for each pair of transactions. ``Clocks`` takes
a number for each transaction and each chain of transactions (``visibility_kernels``), so it is
small if few clients made many transactions. Both are computed in blocks that fit into memory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.inference.base import Inferred, made_dense, stable_order
from hearsay.checker.transactions.polygraph.problem import Accesses
from hearsay.checker.transactions.polygraph.solve import BIT, sorted_forward
from hearsay.histories.columns import Int32s, Int64s
from hearsay.histories.op import FOREVER

BLOCK_BYTES: Final = 2**28
"""The memory, in bytes, that a block may take."""

Pairs = tuple[Int32s, Int32s]
"""Pairs of transactions, as two arrays."""
Table = NDArray[Any]
"""A block of bits or clocks, with one row for each transaction."""


@dataclass(frozen=True, slots=True)
class SessionChains:
    """A partition of the transactions into chains: sequences in which one client could run them.

    Attributes:
        count: Number of chains.
        chain: The chain of each transaction; the initial state comes last and is in a chain of its
            own.
        place: The place of each transaction in its chain, from 1 on.
        previous: The predecessor of each transaction in its chain, or -1.
        are_processes: True if each chain has the transactions of only one process.
    """

    count: int
    chain: Int32s
    place: Int32s
    previous: Int32s
    are_processes: bool


def chains_of(inferred: Inferred, run: Any) -> SessionChains:
    """Group the transactions into chains by process; a new process continues a finished chain."""
    columns = inferred.columns
    txns = len(columns.index)
    process = made_dense(columns.process)
    processes = int(process.max(initial=-1)) + 1
    last, chain_of, latest = (np.full(processes, -1, dtype=np.int64) for _ in range(3))
    last[process] = np.arange(txns)
    ended = np.where(columns.completed == FOREVER, columns.invoked, columns.completed)
    chain, place, previous = (np.full(txns + 1, -1, dtype=np.int32) for _ in range(3))
    by_end = np.argsort(ended, kind="stable")
    spare = np.empty(processes, dtype=np.int64)
    count = run.link_chains(
        *(process, last, columns.invoked, ended, by_end, chain_of, spare, latest),
        *(chain, place, previous),
    )
    chain[txns] = count
    return SessionChains(count, chain, place, previous, count == np.count_nonzero(last >= 0))


class Bits:
    """A bit matrix: bit i of row t is set if transaction ``first + i`` knew of transaction t.

    The matrix is computed in blocks of columns; ``first`` is the first column of a block.

    Args:
        accesses: The reads and writes of the transactions.
        src, dst: The edges; transaction ``dst[i]`` knew of transaction ``src[i]`` directly.
        run: The kernels.

    Attributes:
        sequence: The transactions in topological order; None if there is a cycle.
    """

    def __init__(self, accesses: Accesses, src: Int32s, dst: Int32s, run: Any) -> None:
        self._accesses = accesses
        self._dst = dst
        self._run = run
        self._out = adjacency(accesses.txns, src, run)
        self.sequence = sorted_forward(accesses.txns, self._out, dst, run)

    def blocks(self) -> Iterator[tuple[int, Table]]:
        """Yield the bit matrix in blocks of columns, as (first transaction of the block, block)."""
        txns = self._accesses.txns
        width = min((txns + 63) // 64, 1 + BLOCK_BYTES // txns // 8)
        for first in range(0, txns, 64 * width):
            reach = np.zeros((txns, width), dtype=np.uint64)
            out = self._out
            self._run.close(out.start, out.order, self._dst, self.sequence, first, BIT, reach)
            yield first, reach

    def overwritten(self, first: int, reach: Table) -> Pairs:
        """Return pairs (a, b) of writers of a key where a reader of b's version knew of a."""
        accesses = self._accesses
        return _listed(
            len(accesses.reader),
            lambda one, other: self._run.overwritten_by_bits(
                *(accesses.key, accesses.writer, accesses.reader_from, accesses.reader),
                *(first, BIT, reach, np.full(len(accesses.writer), -1, dtype=np.int32)),
                *(one, other),
            ),
        )

    @staticmethod
    def has(one: Int32s, other: Int32s, first: int, reach: Table) -> bool:
        """Return whether the block ``reach`` shows that any ``other[i]`` knew of ``one[i]``."""
        place = other - first
        within = (place >= 0) & (place < 64 * reach.shape[1])
        bits = reach[one[within], place[within] >> 6] & BIT[place[within] & 63]
        return bool(bits.any())


class Clocks:
    """A matrix: row t, column i counts the transactions of chain ``first + i`` that t knew of.

    The rows are vector clocks over ``chains``. ``first``, the other arguments and the attributes
    are as in ``Bits``.
    """

    def __init__(
        self, accesses: Accesses, chains: SessionChains, src: Int32s, dst: Int32s, run: Any
    ) -> None:
        self._accesses = accesses
        self._chains = chains
        self._run = run
        out = adjacency(accesses.txns, src, run)
        self.sequence = sorted_forward(accesses.txns, out, dst, run)

    def blocks(self) -> Iterator[tuple[int, Table]]:
        """Yield the vector clocks in blocks of columns, as (first chain of the block, block)."""
        accesses, chains = self._accesses, self._chains
        width = min(chains.count, 1 + BLOCK_BYTES // accesses.txns // 4)
        for first in range(0, chains.count, width):
            clock = np.zeros((accesses.txns, min(width, chains.count - first)), dtype=np.int32)
            self._run.advance_clocks(
                *(self.sequence, chains.previous),
                *(accesses.writer, accesses.read_from, accesses.read),
                *(chains.chain, chains.place, first, clock),
            )
            yield first, clock

    def overwritten(self, first: int, clock: Table) -> Pairs:
        """Return pairs (a, b) of writers of a key where a reader of b's version knew of a."""
        accesses, chains = self._accesses, self._chains
        by_chain = stable_order(chains.chain[accesses.writer])
        ranked = accesses.writer[by_chain[stable_order(accesses.key[by_chain])]]
        return _listed(
            len(accesses.reader),
            lambda one, other: self._run.overwritten_by_clock(
                *(accesses.key, accesses.writer, accesses.reader_from, accesses.reader),
                *(ranked, chains.chain[ranked], chains.place[ranked], first, clock),
                np.empty(chains.count + 2, dtype=np.int64),
                np.empty(clock.shape[1], dtype=np.int32),
                *(one, other),
            ),
        )

    def has(self, one: Int32s, other: Int32s, first: int, clock: Table) -> bool:
        """Return whether the block ``clock`` shows that any ``other[i]`` knew of ``one[i]``."""
        chain = self._chains.chain[one] - first
        within = (chain >= 0) & (chain < clock.shape[1])
        known = clock[other[within], chain[within]]
        return bool((known >= self._chains.place[one[within]]).any())


def overwritten_at_once(accesses: Accesses, process: Int64s | None, run: Any) -> Pairs:
    """Return the pairs (earlier, later) of writers of a key that read atomicity implies.

    Under read atomicity, a transaction knows only of the transactions it read from directly.

    Args:
        accesses: The reads and writes of the transactions.
        process: The process of each transaction, or None. If given, a transaction also knows of the
            earlier transactions of its process.
        run: The kernels.
    """
    key, txns = accesses.key, accesses.txns
    sequence = np.arange(txns - 1) if process is None else stable_order(made_dense(process))
    keys = 0 if process is None else int(key.max(initial=-1)) + 1
    source, read_key, write_key = (
        accesses.writer[accesses.read],
        key[accesses.read],
        key[accesses.write],
    )
    return _listed(
        len(source),
        lambda one, other: run.overwritten_at_once(
            *(source, accesses.read_from, read_key, accesses.write_from, write_key),
            *(sequence, sequence if process is None else process),
            *(np.full(size, -1, dtype=np.int32) for size in (keys, txns)),
            *(one, other),
        ),
    )


def _listed(room: int, find: Callable[[Int32s, Int32s], int]) -> Pairs:
    """Call ``find`` with two arrays of length ``room``, and return the pairs that it stores there.

    ``find`` returns the number of pairs. If they did not fit, it is called again with more room.
    """
    while True:
        one, other = (np.empty(room, dtype=np.int32) for _ in range(2))
        found = find(one, other)
        if found <= room:
            return one[:found], other[:found]
        room = found
