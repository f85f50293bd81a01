"""Deduce the order of pairs of writes from paths in the graph, and estimate when each happened.

If "A before B" would close a cycle, B comes before A. The edges of that order make more paths,
which decide more pairs.

A *polygraph* is a graph of what is known to precede what, together with the writes whose order is
still open. Its first ``moment_count`` nodes are *moments*: the starts and commits of transactions.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

import numpy as np

from hearsay.checker.interface.base import Deadline
from hearsay.checker.transactions.cycles.graph import (
    adjacency,
    strong_components,
    topological_order,
)
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.checker.transactions.polygraph.deduction_jit import BitMatrix, prune, reachability
from hearsay.checker.transactions.polygraph.problem import Accesses, Polygraph
from hearsay.histories.columns.columns import Int32s, Int64s

_PAIR_BYTES: Final = 40
"""The bytes of memory that deduction needs for each pair of writes to one key; a guess."""
_WORK_PER_PAIR_OR_EDGE: Final = 80
"""The work of deduction, for ``sized``.  It is a guess: about 10 rounds, of 8 steps for each."""
_TIME_SCALE: Final = 2**30
"""Estimated times are whole numbers up to this one."""


def bytes_to_deduce(polygraph: Polygraph) -> int:
    """Return roughly how much memory ``deduce`` needs."""
    accesses = polygraph.accesses
    writes = np.bincount(accesses.key[~accesses.has_position])
    pairs = int(np.sum(writes * (writes - 1))) // 2
    return pairs * _PAIR_BYTES + polygraph.node_count * polygraph.moment_count // 8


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
    paths = _Reachability(polygraph)
    # Each round adds edges, which may decide further pairs.
    while paths.order_forced_pairs() and not paths.is_contradictory and not deadline():
        pass
    if paths.is_contradictory:
        return None

    deduced = replace(polygraph, src=paths.src, dst=paths.dst)
    _add_guessed_edges(paths, polygraph, deadline)  # They serve for the estimate alone.
    return replace(deduced, priority=paths.estimate_times())


def _add_guessed_edges(paths: _Reachability, polygraph: Polygraph, deadline: Deadline) -> None:
    """Add the order within each process to ``paths``, and all that follows from it.

    Contradictions no longer matter: an edge that would close a cycle is left out.
    """
    by_process = np.argsort(polygraph.process, kind="stable")
    same = np.diff(polygraph.process[by_process]) == 0
    paths.add(polygraph.commit[by_process[:-1][same]], polygraph.begin[by_process[1:][same]])
    while not deadline() and paths.order_forced_pairs():
        pass


class _Reachability:
    """A graph without cycles, which nodes reach which, and the pairs of writes that are undecided.

    Attributes:
        src, dst: The edges.
        is_contradictory: True once edges had to be left out, because they would close a cycle.
    """

    def __init__(self, polygraph: Polygraph) -> None:
        self._polygraph = polygraph
        self._pairs = _unordered_write_pairs(polygraph.accesses)
        self._work = _WORK_PER_PAIR_OR_EDGE * (len(self._pairs) + len(polygraph.src))
        self._reach: BitMatrix = np.empty((0, 0), dtype=np.uint64)
        self.src = polygraph.src[:0]
        self.dst = polygraph.dst[:0]
        self.is_contradictory = False
        self.add(polygraph.src, polygraph.dst)

    def add(self, src: Int32s, dst: Int32s) -> None:
        """Add those of the edges that would lie on no cycle."""
        nodes = self._polygraph.node_count
        all_src, all_dst = np.append(self.src, src), np.append(self.dst, dst)
        out = adjacency(nodes, all_src, all_dst)
        sequence = topological_order(out)
        if sequence is None:
            self.is_contradictory = True
            _, component = strong_components(nodes, all_src, all_dst)
            acyclic = component[src] != component[dst]
            self.add(src[acyclic], dst[acyclic])
            return
        self.src, self.dst = all_src, all_dst
        del self._reach  # Two matrices may not fit into memory.
        width = (self._polygraph.moment_count + 63) // 64
        self._reach = sized(reachability, self._work)(out, sequence, 0, width)

    def order_forced_pairs(self) -> bool:
        """Order each pair of writes that fits in only one order; return whether that gave edges."""
        graph = self._polygraph
        self._pairs, edges, is_contradictory = sized(prune, self._work)(
            self._pairs, graph.accesses, graph.begin, graph.commit, self._reach
        )
        if is_contradictory:
            self.is_contradictory = True
        if len(edges):
            self.add(*edges.T)
        return len(edges) > 0

    def estimate_times(self) -> Int64s:
        """Estimate the time of each node from the moments that are ordered with it.

        If 30 moments must come before a node and 10 after it, its time is about 3/4 of the scale.
        """
        moments = self._polygraph.moment_count
        before, after = np.ones((2, moments), dtype=np.int64)
        for u in range(moments):
            reached = np.unpackbits(self._reach[u].view(np.uint8), count=moments, bitorder="little")
            before += reached
            after[u] += np.count_nonzero(reached)
        times = np.zeros(self._polygraph.node_count, dtype=np.int64)
        times[:moments] = _TIME_SCALE * before // (before + after)
        return times


def _unordered_write_pairs(accesses: Accesses) -> Int32s:
    """Return a row for each pair of writes to the same key whose order is unknown.

    If the writes 4, 5 and 6 share a key, the result is ``[[4, 5], [4, 6], [5, 6]]``.
    """
    writes = np.flatnonzero(~accesses.has_position).astype(np.int32)
    key = accesses.key[writes]
    # Each write is paired with the later ones of its key.  The comments follow the example.
    position = np.arange(len(writes))
    partner_count = np.searchsorted(key, key, side="right") - position - 1  # [2, 1, 0]
    first = np.repeat(position, partner_count)  # [0, 0, 1]
    pairs_before: Any = np.cumsum(partner_count) - partner_count  # [0, 2, 3]
    rank_among_partners = np.arange(len(first)) - np.repeat(pairs_before, partner_count)
    second = first + 1 + rank_among_partners  # [1, 2, 2]
    return np.stack([writes[first], writes[second]], axis=1)
