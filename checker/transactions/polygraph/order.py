"""Keep a tentative order of transactions that respects all known and all assumed edges.

A new edge that points backwards moves only nodes between its two ends (Marchetti-Spaccamela et
al. 1996). Taking an edge back moves nothing, so the order remembers what earlier decisions
achieved.

A *known* edge follows from the history. An *assumed* edge follows from a decision of the search,
and has that decision's number (a literal of the solver) as its *label*.

Example: the order is A B C D, with the edge B -> C. The new edge D -> B points backwards. Either B
and C move behind D, or D moves before B. The latter moves fewer nodes, and gives A D B C.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.cycles.graph_jit import Adjacency
from hearsay.checker.transactions.inference.base import offsets
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.checker.transactions.polygraph.order_jit import (
    Execution,
    Side,
    explore,
    propagate_times,
    replay,
)
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns.columns import Int32s, Int64s

_FREE_STEPS_PER_TXN: Final = 500
"""A search runs compiled only for work beyond this, which the stock workloads stay within."""


class IncrementalOrder:
    """A topological order of the nodes of a polygraph, to which edges can be added.

    At first the nodes follow their ``priority``, as far as the known edges allow.

    Args:
        polygraph: The transactions and the known edges.
        out: Those edges, grouped by source.
        topo_order: Any topological order of its nodes.

    Attributes:
        position: The position of each node in the order.
    """

    def __init__(self, polygraph: Polygraph, out: Adjacency, topo_order: Int32s) -> None:
        self._polygraph = polygraph
        nodes, accesses = polygraph.node_count, polygraph.accesses
        self._work = nodes + len(out.dst)
        # The nodes visited so far, and the furthest position that a replay has reached. They only
        # serve to estimate ``_work``, which decides whether the loops run compiled.
        self._visits = self._reached = 0
        self._forward = _side(out)
        self._backward = _side(adjacency(nodes, polygraph.dst, polygraph.src))
        # A row holds the node that the edge leads to, its label, and the row of the next older edge
        # out of the same node, or -1. The first ``_rows`` rows are in use.
        self._assumed = _unset(2, 3)  # Each edge has a row, and the next row has it reversed.
        self._rows = 0

        time = polygraph.priority.copy()
        sized(propagate_times, self._work)(out, topo_order, time)
        node_at = topo_order[np.argsort(time[topo_order], kind="stable")].astype(np.int64)
        self.position = np.argsort(node_at)

        txn_of = _unset(nodes)
        txn_of[polygraph.begin] = txn_of[polygraph.commit] = np.arange(accesses.txn_count)
        self._execution = Execution(
            node_at=node_at,
            position=self.position,
            begin=polygraph.begin,
            commit=polygraph.commit,
            txn_of=txn_of,
            open_offset=offsets(polygraph.open_reads.reader, accesses.txn_count),
            current=_unset(int(accesses.key.max(initial=-1)) + 1),
            log=_unset(len(accesses.key), 3),
        )
        # The positions before ``_replayed`` have been executed without a conflict, and have not
        # moved since, so the next replay begins there.
        self._replayed = self._log_size = 0

    def first_conflict(self) -> tuple[int, int] | None:
        """Return the earliest two writes of a key that the order does not keep apart, or None.

        Writes are apart if one is committed, and read by all its readers, before the other. If an
        open read r finds the wrong write before that, return that write and ``~r`` instead.

        An *open read* is one that accepts any write of the value that it returned.
        """
        graph, first = self._polygraph, self._replayed
        self._replayed, self._log_size, one, other = sized(replay, self._work)(
            self._execution, graph.accesses, graph.open_reads, first, self._log_size
        )
        self._visits += self._replayed - first
        self._reached = max(self._reached, self._replayed)
        self._work = self._expected_work()
        return None if one < 0 else (int(one), int(other))

    def add_edge(self, src: int, dst: int, label: int) -> list[int]:
        """Add an edge and return ``[]``; or return the labels on the cycle that it would close."""
        low, high = self.position.item(dst), self.position.item(src)
        forward, backward = self._forward, self._backward
        if low < high:  # The edge points backwards, so nodes must move.
            search = sized(explore, self._work)
            following, has_cycle = search(forward, self._assumed, self.position, dst, src)
            self._visits += following
            if has_cycle:
                return [label, *self._labels(dst, src)]
            # Either what follows dst moves later, or what precedes src earlier: whichever is less.
            preceding, _ = search(backward, self._assumed, self.position, src, dst)
            self._visits += preceding
            if following <= preceding:
                self._move(forward.visited[:following], low, high, to_end=True)
            else:
                self._move(backward.visited[:preceding], low, high, to_end=False)

        row = self._rows
        if row == len(self._assumed):
            self._assumed = np.concatenate([self._assumed, self._assumed])
        self._assumed[row] = dst, label, forward.newest[src]
        self._assumed[row + 1] = src, label, backward.newest[dst]
        forward.newest[src], backward.newest[dst] = row, row + 1
        self._rows += 2
        return []

    def backtrack(self, is_true: Sequence[bool]) -> None:
        """Take back the newest edges, down to the first one for whose label ``is_true`` is true."""
        while self._rows:
            dst, label, older_out = self._assumed[self._rows - 2].tolist()
            if is_true[label]:
                break
            src, _, older_in = self._assumed[self._rows - 1].tolist()
            self._forward.newest[src], self._backward.newest[dst] = older_out, older_in
            self._rows -= 2

    def _expected_work(self) -> int:
        """Extrapolate the steps of the whole search, so that a hard one is compiled early."""
        accesses = self._polygraph.accesses
        steps_per_visit = 2 * (len(accesses.read) + len(accesses.write)) / accesses.txn_count
        # The first few conflicts say little about the rest.
        progress = max(self._reached / len(self.position), 0.25)
        steps = int(self._visits * steps_per_visit / progress)
        return max(0, steps - _FREE_STEPS_PER_TXN * accesses.txn_count)

    def _move(self, nodes: Int64s, low: int, high: int, *, to_end: bool) -> None:
        """Move ``nodes`` to the start or the end of the positions from ``low`` to ``high``."""
        span = self._execution.node_at[low : high + 1]
        moves = np.zeros(len(span), dtype=np.bool_)
        moves[self.position[nodes] - low] = True
        moved, rest = span[moves], span[~moves]
        np.concatenate((rest, moved) if to_end else (moved, rest), out=span)
        self.position[span] = np.arange(low, high + 1)
        self._replayed = min(self._replayed, low)

    def _labels(self, source: int, goal: int) -> list[int]:
        """Return the labels of the assumed edges on the path that was just explored."""
        labels = []
        while goal != source:
            labels.append(self._forward.label.item(goal))
            goal = self._forward.parent.item(goal)
        return [label for label in labels if label >= 0]


def _side(out: Adjacency) -> Side:
    newest, visited, parent, label = _unset(4, len(out.start) - 1)
    return Side(*out, newest, visited, np.zeros(len(visited), dtype=np.bool_), parent, label)


def _unset(*shape: int) -> Int64s:
    return np.full(shape, -1, dtype=np.int64)
