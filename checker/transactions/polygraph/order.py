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
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.cycles.graph_jit import Adjacency
from hearsay.checker.transactions.inference.base import offsets
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.checker.transactions.polygraph.order_jit import (
    EDGE_COLUMNS,
    LOG_COLUMNS,
    NONE,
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
_STEPS_PER_ACCESS: Final = 2
"""The steps that a visit to a transaction takes for each of its reads and writes; a guess."""
_PROGRESS_MIN: Final = 0.25
"""A search counts as at least this far, since its first conflicts say little; a guess."""


class WriteClash(NamedTuple):
    """Two writes of a key that the order does not keep apart.

    Writes are apart if one is committed, and read by all its readers, before the other.
    """

    one: int
    other: int


class WrongRead(NamedTuple):
    """An *open read*, which accepts any write of its value, finds a ``write`` of another value."""

    write: int
    open_read: int


class _WorkEstimate:
    """Extrapolates the steps of a whole search, so that a hard one is compiled early.

    Attributes:
        steps: The estimate, for ``sized``.
        visits: The number of nodes that were visited so far.
    """

    def __init__(self, polygraph: Polygraph) -> None:
        accesses = polygraph.accesses
        self.steps = polygraph.node_count + len(polygraph.dst)
        self.visits = 0
        self._furthest = 0
        self._node_count = polygraph.node_count
        self._free_steps = _FREE_STEPS_PER_TXN * accesses.txn_count
        access_count = len(accesses.read) + len(accesses.write)
        self._steps_per_visit = _STEPS_PER_ACCESS * access_count / accesses.txn_count

    def record_replay(self, begin: int, end: int) -> None:
        self.visits += end - begin
        self._furthest = max(self._furthest, end)
        progress = max(self._furthest / self._node_count, _PROGRESS_MIN)
        expected = int(self.visits * self._steps_per_visit / progress)
        self.steps = max(0, expected - self._free_steps)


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
        self._work = _WorkEstimate(polygraph)
        self._forward = _side(out)
        self._backward = _side(adjacency(nodes, polygraph.dst, polygraph.src))
        self._assumed = _unset(2, EDGE_COLUMNS)
        """A stack of the assumed edges.  Each has a row, and the next row has it reversed."""
        self._assumed_rows_used = 0

        time = polygraph.priority.copy()
        sized(propagate_times, self._work.steps)(out, topo_order, time)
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
            undo_log=_unset(len(accesses.key), LOG_COLUMNS),
        )
        # The positions before ``_replayed`` have been executed without a conflict, and have not
        # moved since, so the next replay begins there.
        self._replayed = self._log_size = 0

    def first_conflict(self) -> WriteClash | WrongRead | None:
        """Return the earliest point at which the order does not explain the reads, if any."""
        graph, first = self._polygraph, self._replayed
        stop = sized(replay, self._work.steps)(
            self._execution, graph.accesses, graph.open_reads, first, self._log_size
        )
        self._replayed, self._log_size = stop.position, stop.log_size
        self._work.record_replay(first, stop.position)

        if stop.write == NONE:
            return None
        if stop.open_read != NONE:
            return WrongRead(int(stop.write), int(stop.open_read))
        return WriteClash(int(stop.write), int(stop.other_write))

    def add_edge_or_find_cycle(self, src: int, dst: int, label: int) -> list[int] | None:
        """Add an edge, unless it would close a cycle; then return the labels on that cycle."""
        low, high = self.position.item(dst), self.position.item(src)
        forward, backward = self._forward, self._backward
        if low < high:  # The edge points backwards, so nodes must move.
            search = sized(explore, self._work.steps)
            following_count, has_cycle = search(forward, self._assumed, self.position, dst, src)
            self._work.visits += following_count
            if has_cycle:
                return [label, *self._labels(dst, src)]
            # Either what follows dst moves later, or what precedes src earlier: whichever is less.
            preceding_count, _ = search(backward, self._assumed, self.position, src, dst)
            self._work.visits += preceding_count
            if following_count <= preceding_count:
                self._move(forward.visited[:following_count], low, high, to_end=True)
            else:
                self._move(backward.visited[:preceding_count], low, high, to_end=False)

        # Push the edge, and make it the newest one at both of its ends.
        row = self._assumed_rows_used
        if row == len(self._assumed):
            self._assumed = np.concatenate([self._assumed, self._assumed])
        self._assumed[row] = dst, label, forward.newest[src]
        self._assumed[row + 1] = src, label, backward.newest[dst]
        forward.newest[src], backward.newest[dst] = row, row + 1
        self._assumed_rows_used += 2
        return None

    def backtrack(self, is_true: Sequence[bool]) -> None:
        """Take back the newest edges, down to the first one for whose label ``is_true`` is true."""
        while self._assumed_rows_used:
            row = self._assumed_rows_used - 2
            dst, label, older_out = self._assumed[row].tolist()
            if is_true[label]:
                break
            src, _, older_in = self._assumed[row + 1].tolist()
            self._forward.newest[src], self._backward.newest[dst] = older_out, older_in
            self._assumed_rows_used = row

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
        return [label for label in labels if label != NONE]


def _side(out: Adjacency) -> Side:
    newest, visited, parent, label = _unset(4, len(out.start) - 1)
    return Side(*out, newest, visited, np.zeros(len(visited), dtype=np.bool_), parent, label)


def _unset(*shape: int) -> Int64s:
    return np.full(shape, NONE, dtype=np.int64)
