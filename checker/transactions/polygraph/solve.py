"""Search for an order of transactions that explains all reads, backtracking over write orders."""

from __future__ import annotations

from enum import Enum
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.base import Budget
from hearsay.checker.transactions.cycles.graph import Adjacency, adjacency
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.polygraph.execution import executes
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns import Int32s, Int64s

BIT: Final = 1 << np.arange(64, dtype=np.uint64)
Words = NDArray[np.uint64]

_PAIR_BYTES: Final = 40
"""The bytes of memory that the search needs for each pair of writes to one key."""
_EXECUTED_FROM: Final = 1_000
"""The graph size above which ``solve`` first tries to replay the transactions one after another.

The size counts a node per transaction, or two (start and commit) under snapshot isolation. For a
smaller graph it is faster to deduce the order of writes right away.
"""
_ROOM: Final = 1024
"""The buffer for deduced edges holds one per undecided pair of writes, plus this many."""


class Solution(Enum):
    """The answer to the question whether some order explains all reads."""

    ORDER = "there is one"
    NO_ORDER = "there is none"
    TOO_LONG = "it took too much time"
    TOO_LARGE = "it needs too much memory"
    OPEN = "nothing decides it"


def solve(polygraph: Polygraph, budget: Budget) -> Solution:
    """Decide whether the transactions can be ordered.

    If there are many transactions, first try to execute them in the order in which they ended. If
    that fails, or if there are few, deduce the order of pairs of writes: if "A before B" would
    close a cycle, B comes before A. Then search the orders of the remaining pairs by backtracking.

    Cost: O(n log n) if execution succeeds; otherwise O(n^2) bits of memory for n transactions.
    """
    search = _Search(polygraph, budget)
    is_large = polygraph.moments > _EXECUTED_FROM
    return Solution.ORDER if is_large and search.executes() else search.run()


class _Choice(NamedTuple):
    """A backtracking point: the state of the search before it guessed the order of two writes.

    ``edges`` is the number of edges at that point. ``first`` and ``second`` hold the undecided
    pairs of writes; the guess concerns pair 0.
    """

    edges: int
    first: Int32s
    second: Int32s


class _Search:
    """The state of a search: the known and guessed edges, and the undecided pairs of writes."""

    def __init__(self, polygraph: Polygraph, budget: Budget) -> None:
        self._polygraph = polygraph
        self._budget = budget
        self._run = engine(16 * (polygraph.nodes + len(polygraph.src)))
        self._edges = len(polygraph.src)
        self._src, self._dst = polygraph.src, polygraph.dst
        self._first = self._second = np.empty(0, dtype=np.int32)

    def executes(self) -> bool:
        """Return whether a greedy replay finds an order of transactions that explains all reads."""
        src, dst = self._src[: self._edges], self._dst[: self._edges]
        return executes(self._polygraph, src, dst, self._budget, self._run)

    def run(self) -> Solution:
        """Search for an order of transactions that explains all reads.

        The search guesses which of two writes came first, and backtracks if that leads to a cycle.
        """
        accesses, nodes = self._polygraph.accesses, self._polygraph.nodes
        bits = nodes * self._polygraph.moments
        unplaced = np.flatnonzero(~accesses.placed)
        writes = np.bincount(accesses.key[unplaced])
        pairs = int(np.sum(writes * (writes - 1))) // 2
        if pairs * _PAIR_BYTES + bits // 8 > self._budget.bytes_max:
            return Solution.TOO_LARGE
        self._first, self._second = _pairs(accesses.key, unplaced)
        self._run = engine(8 * len(self._first) + len(self._src) * self._polygraph.moments // 64)
        choices: list[_Choice] = []
        while not self._budget.deadline():
            if self._prune():
                if not len(self._first) or self.executes():
                    return Solution.ORDER
                choices.append(_Choice(self._edges, self._first.copy(), self._second.copy()))
                self._choose(int(self._first[0]), int(self._second[0]))
            elif choices:
                self._edges, self._first, self._second = choices.pop()
                self._choose(int(self._second[0]), int(self._first[0]))
            else:
                return Solution.NO_ORDER
        return Solution.TOO_LONG

    def _choose(self, a: int, b: int) -> None:
        """Assume that version ``a`` was written before ``b``; ``_prune`` finds the consequences."""
        graph, writer = self._polygraph, self._polygraph.accesses.writer
        self._reserve(1)
        self._src[self._edges] = graph.commit[writer[a]]
        self._dst[self._edges] = graph.begin[writer[b]]
        self._edges += 1

    def _prune(self) -> bool:
        """Order each pair of writes that has only one possible order; repeat while edges are added.

        Return False if the edges form a cycle, or if for some pair neither order is possible.
        """
        graph, accesses = self._polygraph, self._polygraph.accesses
        while True:
            reach = self._closed()
            if reach is None:
                return False
            before = self._edges
            self._reserve(len(self._first) + _ROOM)
            pairs, self._edges, conflict = self._run.prune(
                self._first,
                self._second,
                len(self._first),
                accesses.writer,
                accesses.reader_from,
                accesses.reader,
                graph.begin,
                graph.commit,
                BIT,
                reach,
                self._src,
                self._dst,
                self._edges,
            )
            if conflict >= 0:
                return False
            self._first, self._second = self._first[:pairs], self._second[:pairs]
            if self._edges == before:
                return True

    def _closed(self) -> Words | None:
        """Return which graph nodes can reach which, or None if the edges so far form a cycle.

        Bit v of row u is set if a path leads from u to v.
        """
        nodes = self._polygraph.nodes
        src, dst = self._src[: self._edges], self._dst[: self._edges]
        out = adjacency(nodes, src, self._run)
        sequence = sorted_forward(nodes, out, dst, self._run)
        if sequence is None:
            return None
        reach = np.zeros((nodes, (self._polygraph.moments + 63) // 64), dtype=np.uint64)
        self._run.close(out.start, out.order, dst, sequence, 0, BIT, reach)
        return reach

    def _reserve(self, more: int) -> None:
        """Make room for ``more`` edges."""
        if self._edges + more > len(self._src):
            room = np.empty(self._edges + 2 * more, dtype=np.int32)
            self._src = np.concatenate([self._src[: self._edges], room])
            self._dst = np.concatenate([self._dst[: self._edges], room])


def sorted_forward(nodes: int, out: Adjacency, dst: Int32s, run: Any) -> Int64s | None:
    """Return the nodes in topological order, or None if there is a cycle."""
    degree, sequence = (np.zeros(nodes, dtype=np.int64) for _ in range(2))
    placed = run.sort(out.start, out.order, dst, degree, sequence)
    return sequence if placed == nodes else None


def _pairs(key: Int32s, entries: Int64s) -> tuple[Int32s, Int32s]:
    """Return all pairs of writes to the same key, as two parallel arrays.

    ``entries`` lists the writes to consider, and ``key[entries]`` must be ascending. If the writes
    4, 5 and 6 share a key, the result is ``[4, 4, 5], [5, 6, 6]``.
    """
    place = np.arange(len(entries))
    later = np.searchsorted(key[entries], key[entries], side="right") - place - 1
    first = np.repeat(place, later)
    begins: Any = np.cumsum(later) - later
    second = np.arange(len(first)) - np.repeat(begins, later) + first + 1
    return entries[first].astype(np.int32), entries[second].astype(np.int32)
