"""Search for an order of transactions that explains all reads, learning from each conflict.

The search keeps a tentative order (``Timeline``), and replays it until two writes of a key clash.
It guesses which of them came first, and moves transactions to suit. If a guess closes a cycle, it
learns that the guesses on this cycle exclude each other (``Clauses``). So only those pairs of
writes are ever guessed that the tentative order gets wrong.
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum
from math import inf
from typing import Final

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.polygraph.cdcl import Clauses
from hearsay.checker.transactions.polygraph.deduction import bytes_to_deduce, deduce, sorted_forward
from hearsay.checker.transactions.polygraph.order import Timeline
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns import Int64s

_CONFLICTS_PER_TXN: Final = 0.25
"""After this many conflicts for each transaction, the times at which they ended are a bad guide."""
_LITERAL_BYTES: Final = 200
"""Roughly the memory that a literal takes, by itself or in a clause."""


class Solution(Enum):
    """The answer to the question whether some order explains all reads."""

    ORDER = "there is one"
    NO_ORDER = "there is none"
    TOO_LONG = "it took too much time"
    TOO_LARGE = "it needs too much memory"
    OPEN = "nothing decides it"


def solve(polygraph: Polygraph, budget: Budget) -> Solution:
    """Decide whether the transactions can be ordered.

    The search starts from the order in which they ended. If it meets many conflicts, it starts anew
    from what ``deduce`` finds, provided that there is enough memory for that.

    Cost: O(n log n) if transactions took effect roughly as they ended; otherwise O(n^2) bits of
    memory for n transactions, and at worst exponential time: the problem is NP-complete.
    """
    polygraph = _prepared(polygraph)
    may_deduce = bytes_to_deduce(polygraph) <= budget.bytes_max
    patience = _CONFLICTS_PER_TXN * polygraph.accesses.txns if may_deduce else inf
    if (solution := _search(polygraph, budget, patience)) is not Solution.OPEN:
        return solution
    deduced = deduce(polygraph, budget.deadline)
    return Solution.NO_ORDER if deduced is None else _search(deduced, budget, inf)


def explains(polygraph: Polygraph, place: Int64s) -> bool:
    """Return whether the order that puts each node u at ``place[u]`` explains all reads."""
    accesses = polygraph.accesses
    begins, commits = place[polygraph.begin], place[polygraph.commit]
    writes = np.flatnonzero(~accesses.placed)
    writes = writes[np.lexsort((commits[accesses.writer[writes]], accesses.key[writes]))]
    same = np.diff(accesses.key[writes]) == 0
    older, replacer = writes[:-1][same], accesses.writer[writes[1:][same]]
    replaced_at = np.full(len(accesses.key), polygraph.nodes)
    replaced_at[older] = commits[replacer]
    return bool(
        (place[polygraph.src] < place[polygraph.dst]).all()
        and (commits[accesses.writer[older]] < begins[replacer]).all()
        and (begins[accesses.reader] <= np.repeat(replaced_at, np.diff(accesses.reader_from))).all()
    )


def _prepared(polygraph: Polygraph) -> Polygraph:
    """Drop the auxiliary nodes that lie on no path, and put each write before its readers."""
    accesses, nodes = polygraph.accesses, polygraph.nodes
    read = np.repeat(np.arange(len(accesses.key)), np.diff(accesses.reader_from))
    unplaced = ~accesses.placed[read]
    src = np.append(polygraph.src, polygraph.commit[accesses.writer[read[unplaced]]])
    dst = np.append(polygraph.dst, polygraph.begin[accesses.reader[unplaced]])
    kept = (np.bincount(src, minlength=nodes) > 0) & (np.bincount(dst, minlength=nodes) > 0)
    kept[: polygraph.moments] = True
    number = np.cumsum(kept, dtype=np.int32) - 1
    edges = kept[src] & kept[dst]
    return replace(
        polygraph,
        nodes=int(np.count_nonzero(kept)),
        src=number[src[edges]],
        dst=number[dst[edges]],
        priority=polygraph.priority[kept],
    )


def _search(polygraph: Polygraph, budget: Budget, conflicts_max: float) -> Solution:
    """Search for an order; the answer is ``OPEN`` after ``conflicts_max`` conflicts."""
    nodes = polygraph.nodes
    run = engine(16 * (nodes + len(polygraph.src)))
    sequence = sorted_forward(nodes, adjacency(nodes, polygraph.src, run), polygraph.dst, run)
    if sequence is None:
        return Solution.NO_ORDER
    timeline = Timeline(polygraph, sequence, run)
    clauses = Clauses()
    guesses = _Guesses(polygraph, timeline, clauses)
    while not budget.deadline():
        if clauses.conflicts >= conflicts_max:
            return Solution.OPEN
        if clauses.size * _LITERAL_BYTES > budget.bytes_max:
            return Solution.TOO_LARGE
        if conflict := clauses.propagate(guesses.impose):
            if not clauses.learn(conflict):
                return Solution.NO_ORDER
            timeline.retract(clauses.holds)
        elif clash := timeline.first_clash():
            clauses.guess(guesses.gentler(*clash))
        else:
            assert explains(polygraph, timeline.place), "the order that was found is wrong"
            return Solution.ORDER
    return Solution.TOO_LONG


class _Guesses:
    """The literals that say "write a came before write b", and the edges that each stands for."""

    def __init__(self, polygraph: Polygraph, timeline: Timeline, clauses: Clauses) -> None:
        self._polygraph = polygraph
        self._timeline = timeline
        self._clauses = clauses
        self._literals: dict[tuple[int, int], int] = {}
        self._edges: list[list[tuple[int, int]]] = []

    def gentler(self, one: int, other: int) -> int:
        """Return the literal for that order of two writes which is closer to the timeline."""
        if (one, other) not in self._literals:
            literal = self._clauses.new_literal()
            self._literals[one, other], self._literals[other, one] = literal, literal ^ 1
            self._edges += [self._before(one, other), self._before(other, one)]
        literal, place = self._literals[one, other], self._timeline.place.item
        return min(
            (literal, literal ^ 1),
            key=lambda each: max(place(src) - place(dst) for src, dst in self._edges[each]),
        )

    def impose(self, literal: int) -> list[int]:
        """Add a literal's edges to the timeline; return the literals on a cycle, or else ``[]``."""
        for src, dst in self._edges[literal]:
            if cycle := self._timeline.add(src, dst, literal):
                return cycle
        return []

    def _before(self, older: int, newer: int) -> list[tuple[int, int]]:
        """Return the edges that put the writer and the readers of one write before another."""
        accesses = self._polygraph.accesses
        begin, commit = self._polygraph.begin.item, self._polygraph.commit.item
        readers = accesses.reader[accesses.reader_from[older] : accesses.reader_from[older + 1]]
        replacer = accesses.writer.item(newer)
        return [
            (commit(accesses.writer.item(older)), begin(replacer)),
            *((begin(each), commit(replacer)) for each in readers.tolist() if each != replacer),
        ]
