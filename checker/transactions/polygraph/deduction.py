"""Deduce the order of pairs of writes from paths in the graph, and estimate when each happened.

If "A before B" would close a cycle, B comes before A. The edges of that order make more paths,
which decide more pairs.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.base import Deadline
from hearsay.checker.transactions.cycles.graph import Adjacency, adjacency, components
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.polygraph.problem import Accesses, Polygraph
from hearsay.histories.columns import Int32s, Int64s

BIT: Final = 1 << np.arange(64, dtype=np.uint64)

_PAIR_BYTES: Final = 40
"""The bytes of memory that deduction needs for each pair of writes to one key."""
_ROOM: Final = 1024
"""The buffer for deduced edges holds one per undecided pair of writes, plus this many."""
_INSTANTS: Final = 2**30
"""Estimated times are whole numbers up to this one."""


def bytes_to_deduce(polygraph: Polygraph) -> int:
    """Return roughly how much memory ``deduce`` needs."""
    accesses = polygraph.accesses
    writes = np.bincount(accesses.key[~accesses.placed])
    pairs = int(np.sum(writes * (writes - 1))) // 2
    return pairs * _PAIR_BYTES + polygraph.nodes * polygraph.moments // 8


def deduce(polygraph: Polygraph, deadline: Deadline) -> Polygraph | None:
    """Add the edges that every valid order has; return None if they contradict each other.

    The result has estimated times as its ``priority``. The estimate assumes that transactions took
    effect in the order of their process. Most databases do that even where the model does not
    demand it, and if they do not, the search that starts from these times only takes longer.

    Args:
        polygraph: The transactions; the known edges must have no cycle.
        deadline: Ends the deduction early, with the edges found so far.

    Cost: O(n^2) bits of memory for n transactions.
    """
    paths = _Paths(polygraph)
    while paths.grow() and not paths.is_contradictory and not deadline():
        pass
    if paths.is_contradictory:
        return None
    src, dst = paths.src, paths.dst
    by_process = np.argsort(polygraph.process, kind="stable")
    same = np.diff(polygraph.process[by_process]) == 0
    paths.add(polygraph.commit[by_process[:-1][same]], polygraph.begin[by_process[1:][same]])
    while not deadline() and paths.grow():
        pass
    return replace(polygraph, src=src, dst=dst, priority=paths.times())


def sorted_forward(nodes: int, out: Adjacency, dst: Int32s, run: Any) -> Int64s | None:
    """Return the nodes in topological order, or None if there is a cycle."""
    degree, sequence = (np.zeros(nodes, dtype=np.int64) for _ in range(2))
    placed = run.sort(out.start, out.order, dst, degree, sequence)
    return sequence if placed == nodes else None


class _Paths:
    """A graph without cycles, which nodes reach which, and the pairs of writes that are undecided.

    Attributes:
        src, dst: The edges.
        is_contradictory: True once edges had to be left out, because they would close a cycle.
    """

    def __init__(self, polygraph: Polygraph) -> None:
        self._polygraph = polygraph
        self._first, self._second = _pairs(polygraph.accesses)
        self._run = engine(8 * len(self._first) + len(polygraph.src) * polygraph.moments // 64)
        self._reach: NDArray[np.uint64] = np.empty(
            (polygraph.nodes, (polygraph.moments + 63) // 64), dtype=np.uint64
        )
        self.src = polygraph.src[:0]
        self.dst = polygraph.dst[:0]
        self.is_contradictory = False
        self.add(polygraph.src, polygraph.dst)

    def add(self, src: Int32s, dst: Int32s) -> None:
        """Add those of the edges that would lie on no cycle."""
        nodes = self._polygraph.nodes
        all_src, all_dst = np.append(self.src, src), np.append(self.dst, dst)
        out = adjacency(nodes, all_src, self._run)
        sequence = sorted_forward(nodes, out, all_dst, self._run)
        if sequence is None:
            self.is_contradictory = True
            _, component = components(nodes, all_src, all_dst)
            harmless = component[src] != component[dst]
            self.add(src[harmless], dst[harmless])
            return
        self.src, self.dst = all_src, all_dst
        self._reach[:] = 0
        self._run.close(out.start, out.order, all_dst, sequence, 0, BIT, self._reach)

    def grow(self) -> bool:
        """Order each pair of writes that has only one possible order; return whether any did."""
        graph, accesses = self._polygraph, self._polygraph.accesses
        src, dst = np.empty((2, len(self._first) + _ROOM), dtype=np.int32)
        pairs, edges, impossible = self._run.prune(
            self._first,
            self._second,
            accesses.writer,
            accesses.reader_from,
            accesses.reader,
            graph.begin,
            graph.commit,
            BIT,
            self._reach,
            src,
            dst,
        )
        self._first, self._second = self._first[:pairs], self._second[:pairs]
        self.is_contradictory |= impossible > 0
        if edges:
            self.add(src[:edges], dst[:edges])
        return bool(edges)

    def times(self) -> Int64s:
        """Estimate the time of each node: of the moments ordered with it, the share before it."""
        moments = self._polygraph.moments
        before, after = np.ones((2, moments), dtype=np.int64)
        for u in range(moments):
            reached = np.unpackbits(self._reach[u].view(np.uint8), count=moments, bitorder="little")
            before += reached
            after[u] += np.count_nonzero(reached)
        times = np.zeros(self._polygraph.nodes, dtype=np.int64)
        times[:moments] = _INSTANTS * before // (before + after)
        return times


def _pairs(accesses: Accesses) -> tuple[Int32s, Int32s]:
    """Return all pairs of writes to the same key that are not ``placed``, as two parallel arrays.

    If the writes 4, 5 and 6 share a key, the result is ``[4, 4, 5], [5, 6, 6]``.
    """
    entries = np.flatnonzero(~accesses.placed)
    key = accesses.key[entries]
    place = np.arange(len(entries))
    later = np.searchsorted(key, key, side="right") - place - 1
    first = np.repeat(place, later)
    begins: Any = np.cumsum(later) - later
    second = np.arange(len(first)) - np.repeat(begins, later) + first + 1
    return entries[first].astype(np.int32), entries[second].astype(np.int32)
