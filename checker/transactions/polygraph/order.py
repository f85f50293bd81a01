"""Keep a tentative order of transactions that respects all known and all guessed edges.

A new edge that points backwards moves only nodes between its two ends (Marchetti-Spaccamela et
al. 1996). Taking an edge back moves nothing, so the order remembers what earlier guesses
achieved.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.polygraph.order_jit import AHEAD, BEHIND, LABEL
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns import Int64s


class Timeline:
    """A topological order of the nodes of a polygraph, to which edges can be added.

    At first the nodes follow their ``priority``, as far as the known edges allow.

    Args:
        polygraph: The transactions and the known edges.
        sequence: Any topological order of its nodes.
        run: The namespace of kernel functions that ``engine`` returns.

    Attributes:
        place: The place of each node in the order.
    """

    def __init__(self, polygraph: Polygraph, sequence: Int64s, run: Any) -> None:
        self._polygraph = polygraph
        self._run = run
        nodes, accesses = polygraph.nodes, polygraph.accesses
        src, dst = polygraph.src, polygraph.dst
        ahead, behind = adjacency(nodes, src, run), adjacency(nodes, dst, run)
        self._start = np.stack([ahead.start, behind.start])
        self._known = np.stack([dst[ahead.order], src[behind.order]])
        time = polygraph.priority.copy()
        run.delay(ahead.start, ahead.order, dst, sequence, time)
        self._node_at = sequence[np.argsort(time[sequence], kind="stable")]
        self.place = np.argsort(self._node_at)
        self._guessed = _unset(1, LABEL + 1)
        self._edges = 0
        self._newest = _unset(2, nodes)
        self._seen = _unset(2, nodes)
        self._stamp = 0
        self._queue, self._parent, self._label, self._txn_of = _unset(4, nodes)
        self._txn_of[polygraph.begin] = self._txn_of[polygraph.commit] = np.arange(accesses.txns)
        self._current = _unset(int(accesses.key.max(initial=-1)) + 1)
        self._log = _unset(len(accesses.key), 3)
        self._replayed = self._logged = 0

    def first_clash(self) -> tuple[int, int] | None:
        """Return the earliest two writes of a key that the order does not keep apart, or None.

        Writes are apart if one is committed, and read by all its readers, before the other.
        """
        graph, accesses = self._polygraph, self._polygraph.accesses
        self._replayed, self._logged, one, other = self._run.replay(
            self._replayed,
            self._logged,
            self._node_at,
            self.place,
            self._txn_of,
            graph.begin,
            graph.commit,
            accesses.writer,
            accesses.key,
            accesses.placed,
            accesses.read_from,
            accesses.read,
            accesses.write_from,
            accesses.write,
            self._current,
            self._log,
        )
        return None if one < 0 else (int(one), int(other))

    def add(self, src: int, dst: int, label: int) -> list[int]:
        """Add an edge and return ``[]``; or return the labels on the cycle that it would close."""
        low, high = self.place.item(dst), self.place.item(src)
        if low < high:
            self._stamp += 1
            ahead = self._explore(AHEAD, dst, src)
            if self._seen[AHEAD, src] == self._stamp:
                return [label, *self._labels(dst, src)]
            # Either what follows dst moves later, or what precedes src earlier: whichever is less.
            behind = self._explore(BEHIND, src, dst)
            way = (AHEAD, low, high) if ahead <= behind else (BEHIND, high, low)
            self._run.shift(*way, self._stamp, self._seen, self._node_at, self.place, self._queue)
            self._replayed = min(self._replayed, low)
        if self._edges == len(self._guessed):
            self._guessed = np.concatenate([self._guessed, self._guessed])
        newest = self._newest
        self._guessed[self._edges] = src, dst, newest[AHEAD, src], newest[BEHIND, dst], label
        newest[AHEAD, src] = newest[BEHIND, dst] = self._edges
        self._edges += 1
        return []

    def retract(self, holds: Sequence[bool]) -> None:
        """Take back the newest edges, down to the first one for whose label ``holds`` is true."""
        newest = self._newest
        while self._edges and not holds[self._guessed[self._edges - 1, LABEL]]:
            self._edges -= 1
            src, dst, *older, _ = self._guessed[self._edges].tolist()
            newest[AHEAD, src], newest[BEHIND, dst] = older

    def _explore(self, side: int, source: int, goal: int) -> int:
        visited: int = self._run.explore(
            side,
            source,
            goal,
            self._stamp,
            self.place,
            self._start,
            self._known,
            self._newest,
            self._guessed,
            self._seen,
            self._queue,
            self._parent,
            self._label,
        )
        return visited

    def _labels(self, source: int, goal: int) -> list[int]:
        """Return the labels of the guessed edges on the path that was just explored."""
        labels = []
        while goal != source:
            labels.append(self._label.item(goal))
            goal = self._parent.item(goal)
        return [label for label in labels if label >= 0]


def _unset(*shape: int) -> Int64s:
    return np.full(shape, -1, dtype=np.int64)
