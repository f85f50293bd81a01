"""Keep a tentative order of transactions that respects all known and all assumed edges.

A new edge that points backwards moves only nodes between its two ends (Marchetti-Spaccamela et
al. 1996). Taking an edge back moves nothing, so the order remembers what earlier decisions
achieved.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.polygraph.order_jit import BACKWARD, FORWARD, LABEL
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns import Int64s


class IncrementalOrder:
    """A topological order of the nodes of a polygraph, to which edges can be added.

    At first the nodes follow their ``priority``, as far as the known edges allow.

    Args:
        polygraph: The transactions and the known edges.
        topo_order: Any topological order of its nodes.
        jit: The JIT functions, as returned by ``jit_functions``.

    Attributes:
        position: The position of each node in the order.
    """

    def __init__(self, polygraph: Polygraph, topo_order: Int64s, jit: Any) -> None:
        self._polygraph = polygraph
        self._jit = jit
        nodes, accesses = polygraph.node_count, polygraph.accesses
        src, dst = polygraph.src, polygraph.dst
        forward, backward = adjacency(nodes, src, jit), adjacency(nodes, dst, jit)
        self._start = np.stack([forward.start, backward.start])
        self._known = np.stack([dst[forward.order], src[backward.order]])
        time = polygraph.priority.copy()
        jit.propagate_times(forward.start, forward.order, dst, topo_order, time)
        self._node_at = topo_order[np.argsort(time[topo_order], kind="stable")]
        self.position = np.argsort(self._node_at)
        self._assumed = _unset(1, LABEL + 1)
        self._edge_count = 0
        self._newest = _unset(2, nodes)
        self._seen = _unset(2, nodes)
        self._stamp = 0
        self._queue = _unset(nodes)
        self._parent = _unset(nodes)
        self._label = _unset(nodes)
        self._txn_of = _unset(nodes)
        self._txn_of[polygraph.begin] = self._txn_of[polygraph.commit] = np.arange(
            accesses.txn_count
        )
        self._current = _unset(int(accesses.key.max(initial=-1)) + 1)
        self._log = _unset(len(accesses.key), 3)
        self._replayed = self._log_size = 0
        txns = np.arange(accesses.txn_count + 1)
        self._open_offset = np.searchsorted(polygraph.open_reads.reader, txns)

    def first_conflict(self) -> tuple[int, int] | None:
        """Return the earliest two writes of a key that the order does not keep apart, or None.

        Writes are apart if one is committed, and read by all its readers, before the other. If an
        open read r finds the wrong write before that, return that write and ``~r`` instead.
        """
        graph, accesses = self._polygraph, self._polygraph.accesses
        self._replayed, self._log_size, one, other = self._jit.replay(
            self._replayed,
            self._log_size,
            self._node_at,
            self.position,
            self._txn_of,
            graph.begin,
            graph.commit,
            accesses.writer,
            accesses.key,
            accesses.has_position,
            accesses.read_offset,
            accesses.read,
            accesses.write_offset,
            accesses.write,
            self._open_offset,
            graph.open_reads.key,
            graph.open_reads.value,
            graph.open_reads.written,
            self._current,
            self._log,
        )
        return None if one < 0 else (int(one), int(other))

    def add_edge(self, src: int, dst: int, label: int) -> list[int]:
        """Add an edge and return ``[]``; or return the labels on the cycle that it would close."""
        low, high = self.position.item(dst), self.position.item(src)
        if low < high:
            self._stamp += 1
            forward = self._explore(FORWARD, dst, src)
            if self._seen[FORWARD, src] == self._stamp:
                return [label, *self._labels(dst, src)]
            # Either what follows dst moves later, or what precedes src earlier: whichever is less.
            backward = self._explore(BACKWARD, src, dst)
            move = (FORWARD, low, high) if forward <= backward else (BACKWARD, high, low)
            self._jit.shift(
                *move, self._stamp, self._seen, self._node_at, self.position, self._queue
            )
            self._replayed = min(self._replayed, low)
        if self._edge_count == len(self._assumed):
            self._assumed = np.concatenate([self._assumed, self._assumed])
        newest = self._newest
        self._assumed[self._edge_count] = (
            src,
            dst,
            newest[FORWARD, src],
            newest[BACKWARD, dst],
            label,
        )
        newest[FORWARD, src] = newest[BACKWARD, dst] = self._edge_count
        self._edge_count += 1
        return []

    def backtrack(self, is_true: Sequence[bool]) -> None:
        """Take back the newest edges, down to the first one for whose label ``is_true`` is true."""
        newest = self._newest
        while self._edge_count and not is_true[self._assumed[self._edge_count - 1, LABEL]]:
            self._edge_count -= 1
            src, dst, *older, _ = self._assumed[self._edge_count].tolist()
            newest[FORWARD, src], newest[BACKWARD, dst] = older

    def _explore(self, direction: int, source: int, goal: int) -> int:
        visited: int = self._jit.explore(
            direction,
            source,
            goal,
            self._stamp,
            self.position,
            self._start,
            self._known,
            self._newest,
            self._assumed,
            self._seen,
            self._queue,
            self._parent,
            self._label,
        )
        return visited

    def _labels(self, source: int, goal: int) -> list[int]:
        """Return the labels of the assumed edges on the path that was just explored."""
        labels = []
        while goal != source:
            labels.append(self._label.item(goal))
            goal = self._parent.item(goal)
        return [label for label in labels if label >= 0]


def _unset(*shape: int) -> Int64s:
    return np.full(shape, -1, dtype=np.int64)
