"""Search for an order of transactions that explains all reads, learning from each conflict.

The search keeps a tentative order (``IncrementalOrder``), and replays it until two writes of a key
clash. It decides which of them came first, and moves transactions to suit. If a decision closes a
cycle, it learns that the decisions on this cycle exclude each other (``CdclSolver``). So only those
pairs of writes are ever decided that the tentative order gets wrong.

A *literal* is the number of a statement such as "write a came before write b", and ``literal ^ 1``
is its negation. A *clause* lists literals of which one must hold. A *moment* is the start or the
commit of a transaction, and a node of the ``Polygraph``.

An *open read* is one that may have seen any of several equal writes, and it is treated like a
clash. If T read nil, but the order puts the write W of a value right before T, then either T
comes before W, or one of the key's deletes comes between the two.
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum
from math import inf
from typing import Final, NamedTuple, TypeAlias

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.cycles.graph import adjacency, topological_order
from hearsay.checker.transactions.polygraph.cdcl import CdclSolver, Clause
from hearsay.checker.transactions.polygraph.deduction import bytes_to_deduce, deduce
from hearsay.checker.transactions.polygraph.order import IncrementalOrder, WrongRead
from hearsay.checker.transactions.polygraph.problem import (
    Polygraph,
    initial_txn,
    write_of_each_read,
)
from hearsay.histories.columns.columns import Int64s

_CONFLICTS_PER_TXN: Final = 0.25
"""After this many conflicts for each transaction, their end times are a bad guide; a guess."""
_LITERAL_BYTES: Final = 200
"""Roughly the memory that a literal takes, by itself or in a clause; a guess."""

_Edge: TypeAlias = tuple[int, int]
"""Two moments, of which the first must precede the second."""


class Solution(Enum):
    """The answer to the question whether some order explains all reads."""

    ORDER = "there is one"
    NO_ORDER = "there is none"
    TIME_LIMIT = "it took too much time"
    MEMORY_LIMIT = "it needs too much memory"
    UNKNOWN = "nothing decides it"


class SearchResult(NamedTuple):
    """The ``answer`` of a search; if that is ``ORDER``, also the ``position`` of each moment."""

    answer: Solution
    position: Int64s | None = None


def solve(polygraph: Polygraph, budget: Budget) -> Solution:
    """Decide whether the transactions can be ordered; see ``find_order``."""
    return find_order(polygraph, budget).answer


def find_order(polygraph: Polygraph, budget: Budget) -> SearchResult:
    """Search for an order of the moments that explains all reads.

    The search starts from the order in which they ended. If it meets many conflicts, it restarts
    from what ``deduce`` finds, provided that there is enough memory for that.

    Cost: O(n log n) if transactions took effect roughly as they ended; otherwise O(n^2) bits of
    memory for n transactions, and at worst exponential time: the problem is NP-complete.
    """
    polygraph = _preprocess(polygraph)
    may_deduce = bytes_to_deduce(polygraph) <= budget.bytes_max
    conflicts_max = _CONFLICTS_PER_TXN * polygraph.accesses.txn_count if may_deduce else inf
    if (found := _search(polygraph, budget, conflicts_max)) is not None:
        return found

    deduced = deduce(polygraph, budget.deadline)
    if deduced is None:
        return SearchResult(Solution.NO_ORDER)
    found = _search(deduced, budget, conflicts_max=inf)
    assert found is not None
    return found


def is_valid_order(polygraph: Polygraph, position: Int64s) -> bool:
    """Return whether the order that puts each node u at ``position[u]`` explains all reads."""
    accesses = polygraph.accesses
    begins, commits = position[polygraph.begin], position[polygraph.commit]

    # Sort the writes of each key by their commits, and find when each was replaced.
    writes = np.flatnonzero(~accesses.has_position)
    writes = writes[np.lexsort((commits[accesses.writer[writes]], accesses.key[writes]))]
    same_key = np.diff(accesses.key[writes]) == 0
    older, next_writer = writes[:-1][same_key], accesses.writer[writes[1:][same_key]]
    replaced_at = np.full(len(accesses.key), polygraph.node_count)
    replaced_at[older] = commits[next_writer]

    keeps_edges = (position[polygraph.src] < position[polygraph.dst]).all()
    keeps_writers_apart = (commits[accesses.writer[older]] < begins[next_writer]).all()
    read_deadlines = np.repeat(replaced_at, np.diff(accesses.reader_offset))
    reads_before_replacement = (begins[accesses.reader] <= read_deadlines).all()
    return bool(keeps_edges and keeps_writers_apart and reads_before_replacement)


def _preprocess(polygraph: Polygraph) -> Polygraph:
    return _without_dead_ends(_with_read_edges(polygraph))


def _with_read_edges(polygraph: Polygraph) -> Polygraph:
    """Put each write before its readers, unless its position in a list is known anyway."""
    accesses = polygraph.accesses
    seen_write = write_of_each_read(accesses)
    unplaced = ~accesses.has_position[seen_write]
    src = np.append(polygraph.src, polygraph.commit[accesses.writer[seen_write[unplaced]]])
    dst = np.append(polygraph.dst, polygraph.begin[accesses.reader[unplaced]])
    return replace(polygraph, src=src, dst=dst)


def _without_dead_ends(polygraph: Polygraph) -> Polygraph:
    """Drop the auxiliary nodes that no edge enters, or that none leaves."""
    src, dst, nodes = polygraph.src, polygraph.dst, polygraph.node_count
    kept = (np.bincount(src, minlength=nodes) > 0) & (np.bincount(dst, minlength=nodes) > 0)
    kept[: polygraph.moment_count] = True
    number = np.cumsum(kept, dtype=np.int32) - 1
    edges = kept[src] & kept[dst]
    return replace(
        polygraph,
        node_count=int(np.count_nonzero(kept)),
        src=number[src[edges]],
        dst=number[dst[edges]],
        priority=polygraph.priority[kept],
    )


def _search(polygraph: Polygraph, budget: Budget, conflicts_max: float) -> SearchResult | None:
    """Search for an order; give up and return ``None`` after ``conflicts_max`` conflicts."""
    out = adjacency(polygraph.node_count, polygraph.src, polygraph.dst)
    topo_order = topological_order(out)
    if topo_order is None:
        return SearchResult(Solution.NO_ORDER)

    order = IncrementalOrder(polygraph, out, topo_order)
    solver = CdclSolver()
    theory = _OrderTheory(polygraph, order, solver)
    while not budget.deadline():
        if solver.conflicts >= conflicts_max:
            return None
        if solver.size * _LITERAL_BYTES > budget.bytes_max:
            return SearchResult(Solution.MEMORY_LIMIT)

        clause: Clause | None = solver.propagate(theory.assert_literal)
        if not clause:  # The decisions so far have no conflict, so try out the order.
            clause = theory.violated_clause()
        if clause is None:
            assert is_valid_order(polygraph, order.position), "the order that was found is wrong"
            return SearchResult(Solution.ORDER, order.position)

        # Satisfy the clause by the smallest move.  It is a conflict if all its literals are false,
        # or if it has none.
        if possible := [literal for literal in clause if not solver.is_true[literal ^ 1]]:
            solver.decide(min(possible, key=theory.distance))
        elif solver.learn(clause):
            order.backtrack(solver.is_true)
        else:
            return SearchResult(Solution.NO_ORDER)
    return SearchResult(Solution.TIME_LIMIT)


class _OrderTheory:
    """The literals that say "write a came before write b" and the like, and their edges."""

    def __init__(self, polygraph: Polygraph, order: IncrementalOrder, solver: CdclSolver) -> None:
        self._polygraph = polygraph
        self._order = order
        self._solver = solver
        self._literals: dict[tuple[int, int], int] = {}
        self._read_clauses: dict[WrongRead, Clause] = {}
        self._edges: list[list[_Edge]] = []
        """The edges that each literal adds to the order if it holds, indexed by the literal."""

    def violated_clause(self) -> Clause | None:
        """Return literals of which one must hold, although the tentative order has none of them.

        Return ``None`` if that order explains all reads.
        """
        conflict = self._order.first_conflict()
        if conflict is None:
            return None
        if isinstance(conflict, WrongRead):
            if conflict not in self._read_clauses:
                self._read_clauses[conflict] = self._read_clause(conflict.write, conflict.open_read)
            return self._read_clauses[conflict]
        literal = self._write_literal(conflict.one, conflict.other)
        # One of the two writes came first. This clause only makes the search decide which.
        return [literal, literal ^ 1]

    def distance(self, literal: int) -> int:
        """Return how many positions a node must move so that the order agrees with ``literal``."""
        position = self._order.position.item
        return max(position(src) - position(dst) for src, dst in self._edges[literal])

    def assert_literal(self, literal: int) -> list[int]:
        """Add a literal's edges to the order; return the literals on a cycle, or else ``[]``."""
        for src, dst in self._edges[literal]:
            if cycle := self._order.add_edge_or_find_cycle(src, dst, literal):
                return cycle
        return []

    def _new_literal(self, edges: list[_Edge], otherwise: list[_Edge]) -> int:
        self._edges += [edges, otherwise]
        return self._solver.new_literal()

    def _write_literal(self, one: int, other: int) -> int:
        """Return the literal for "the write ``one`` came before the write ``other``"."""
        if (one, other) not in self._literals:
            literal = self._new_literal(self._edges_for(one, other), self._edges_for(other, one))
            self._literals[one, other], self._literals[other, one] = literal, literal ^ 1
        return self._literals[one, other]

    def _read_clause(self, write: int, read: int) -> Clause:
        """Return a literal for each way to hide a write from an open read of another value."""
        graph, reads = self._polygraph, self._polygraph.open_reads
        writer, initial = graph.accesses.writer, initial_txn(graph.accesses)
        reader, key = reads.reader.item(read), reads.key[read]
        of_key = slice(*np.searchsorted(graph.accesses.key, (key, key + 1)))
        sources = writer[of_key][reads.value_of_write[of_key] == reads.value[read]]

        read_begin = graph.begin.item(reader)
        wrong_commit = graph.commit.item(writer.item(write))
        right_commits = graph.commit[sources[(sources != reader) & (sources != initial)]].tolist()

        # The reader begins before the write commits, or a write of the right value comes between.
        ways: list[list[_Edge]] = []
        if writer[write] != initial:
            ways.append([(read_begin, wrong_commit)])
        ways += ([(wrong_commit, commit), (commit, read_begin)] for commit in right_commits)
        # Ruling out one of these ways adds no edges.
        return [self._new_literal(edges, []) for edges in ways]

    def _edges_for(self, older: int, newer: int) -> list[_Edge]:
        """Return the edges that put the writer and the readers of one write before another."""
        accesses = self._polygraph.accesses
        begin, commit = self._polygraph.begin.item, self._polygraph.commit.item
        readers = accesses.reader[accesses.reader_offset[older] : accesses.reader_offset[older + 1]]
        replacer = accesses.writer.item(newer)
        return [
            (commit(accesses.writer.item(older)), begin(replacer)),
            *(
                (begin(reader), commit(replacer))
                for reader in readers.tolist()
                if reader != replacer
            ),
        ]
