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
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.cycles.graph import adjacency, topological_order
from hearsay.checker.transactions.polygraph.cdcl import CdclSolver, Clause
from hearsay.checker.transactions.polygraph.deduction import bytes_to_deduce, deduce
from hearsay.checker.transactions.polygraph.order import IncrementalOrder
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns.columns import Int64s

_CONFLICTS_PER_TXN: Final = 0.25
"""After this many conflicts for each transaction, the times at which they ended are a bad guide."""
_LITERAL_BYTES: Final = 200
"""Roughly the memory that a literal takes, by itself or in a clause."""


class Solution(Enum):
    """The answer to the question whether some order explains all reads."""

    ORDER = "there is one"
    NO_ORDER = "there is none"
    TIME_LIMIT = "it took too much time"
    MEMORY_LIMIT = "it needs too much memory"
    UNKNOWN = "nothing decides it"


def solve(polygraph: Polygraph, budget: Budget) -> Solution:
    """Decide whether the transactions can be ordered; see ``find_order``."""
    found = find_order(polygraph, budget)
    return found if isinstance(found, Solution) else Solution.ORDER


def find_order(polygraph: Polygraph, budget: Budget) -> Int64s | Solution:
    """Return the position of each moment in an order that explains all reads, or why there is none.

    The search starts from the order in which they ended. If it meets many conflicts, it restarts
    from what ``deduce`` finds, provided that there is enough memory for that.

    Cost: O(n log n) if transactions took effect roughly as they ended; otherwise O(n^2) bits of
    memory for n transactions, and at worst exponential time: the problem is NP-complete.
    """
    polygraph = _preprocess(polygraph)
    may_deduce = bytes_to_deduce(polygraph) <= budget.bytes_max
    conflicts_max = _CONFLICTS_PER_TXN * polygraph.accesses.txn_count if may_deduce else inf
    # ``UNKNOWN`` means that the search has met too many conflicts.
    if (found := _search(polygraph, budget, conflicts_max)) is not Solution.UNKNOWN:
        return found
    deduced = deduce(polygraph, budget.deadline)
    return Solution.NO_ORDER if deduced is None else _search(deduced, budget, inf)


def is_valid_order(polygraph: Polygraph, position: Int64s) -> bool:
    """Return whether the order that puts each node u at ``position[u]`` explains all reads."""
    accesses = polygraph.accesses
    begins, commits = position[polygraph.begin], position[polygraph.commit]
    writes = np.flatnonzero(~accesses.has_position)
    writes = writes[np.lexsort((commits[accesses.writer[writes]], accesses.key[writes]))]
    same = np.diff(accesses.key[writes]) == 0
    older, replacer = writes[:-1][same], accesses.writer[writes[1:][same]]
    replaced_at = np.full(len(accesses.key), polygraph.node_count)
    replaced_at[older] = commits[replacer]

    keeps_edges = (position[polygraph.src] < position[polygraph.dst]).all()
    keeps_writers_apart = (commits[accesses.writer[older]] < begins[replacer]).all()
    read_deadlines = np.repeat(replaced_at, np.diff(accesses.reader_offset))
    reads_before_replacement = (begins[accesses.reader] <= read_deadlines).all()
    return bool(keeps_edges and keeps_writers_apart and reads_before_replacement)


def _preprocess(polygraph: Polygraph) -> Polygraph:
    """Drop the auxiliary nodes that lie on no path, and put each write before its readers."""
    accesses, nodes = polygraph.accesses, polygraph.node_count
    read = np.repeat(np.arange(len(accesses.key)), np.diff(accesses.reader_offset))
    unplaced = ~accesses.has_position[read]
    src = np.append(polygraph.src, polygraph.commit[accesses.writer[read[unplaced]]])
    dst = np.append(polygraph.dst, polygraph.begin[accesses.reader[unplaced]])

    kept = (np.bincount(src, minlength=nodes) > 0) & (np.bincount(dst, minlength=nodes) > 0)
    kept[: polygraph.event_count] = True
    number = np.cumsum(kept, dtype=np.int32) - 1
    edges = kept[src] & kept[dst]
    return replace(
        polygraph,
        node_count=int(np.count_nonzero(kept)),
        src=number[src[edges]],
        dst=number[dst[edges]],
        priority=polygraph.priority[kept],
    )


def _search(polygraph: Polygraph, budget: Budget, conflicts_max: float) -> Int64s | Solution:
    """Search for an order; the answer is ``UNKNOWN`` after ``conflicts_max`` conflicts."""
    out = adjacency(polygraph.node_count, polygraph.src, polygraph.dst)
    topo_order = topological_order(out)
    if topo_order is None:
        return Solution.NO_ORDER

    order = IncrementalOrder(polygraph, out, topo_order)
    solver = CdclSolver()
    theory = _OrderTheory(polygraph, order, solver)
    while not budget.deadline():
        if solver.conflicts >= conflicts_max:
            return Solution.UNKNOWN
        if solver.size * _LITERAL_BYTES > budget.bytes_max:
            return Solution.MEMORY_LIMIT

        # ``propagate`` returns [] if it finds no conflict, and ``violated_clause`` None if the
        # order explains all reads.
        clause = solver.propagate(theory.assert_literal) or theory.violated_clause()
        if clause is None:
            assert is_valid_order(polygraph, order.position), "the order that was found is wrong"
            return order.position

        # Satisfy the clause by the smallest move. If all its literals are false, it is a conflict.
        if possible := [literal for literal in clause if not solver.is_true[literal ^ 1]]:
            solver.decide(min(possible, key=theory.distance))
        elif solver.learn(clause):
            order.backtrack(solver.is_true)
        else:
            return Solution.NO_ORDER
    return Solution.TIME_LIMIT


class _OrderTheory:
    """The literals that say "write a came before write b" and the like, and their edges."""

    def __init__(self, polygraph: Polygraph, order: IncrementalOrder, solver: CdclSolver) -> None:
        self._polygraph = polygraph
        self._order = order
        self._solver = solver
        self._literals: dict[tuple[int, int], int] = {}
        self._read_clauses: dict[tuple[int, int], Clause] = {}
        self._edges: list[list[tuple[int, int]]] = []
        """The edges that each literal adds to the order if it holds, indexed by the literal."""

    def violated_clause(self) -> Clause | None:
        """Return literals of which one must hold, although the tentative order has none of them."""
        if (conflict := self._order.first_conflict()) is None:
            return None
        write, other = conflict
        if other < 0:  # It stands for the open read ``~other``.
            if conflict not in self._read_clauses:
                self._read_clauses[conflict] = self._read_clause(write, ~other)
            return self._read_clauses[conflict]
        literal = self._write_literal(write, other)
        # One of the two writes came first. This clause only makes the search decide which.
        return [literal, literal ^ 1]

    def distance(self, literal: int) -> int:
        """Return how many positions a node must move so that the order agrees with ``literal``."""
        position = self._order.position.item
        return max(position(src) - position(dst) for src, dst in self._edges[literal])

    def assert_literal(self, literal: int) -> list[int]:
        """Add a literal's edges to the order; return the literals on a cycle, or else ``[]``."""
        for src, dst in self._edges[literal]:
            if cycle := self._order.add_edge(src, dst, literal):
                return cycle
        return []

    def _new_literal(self, edges: list[tuple[int, int]], otherwise: list[tuple[int, int]]) -> int:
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
        writer, initial = graph.accesses.writer, graph.accesses.txn_count - 1
        reader, key = reads.reader.item(read), reads.key[read]
        of_key = slice(*np.searchsorted(graph.accesses.key, (key, key + 1)))
        sources = writer[of_key][reads.written[of_key] == reads.value[read]]

        # The reader begins before the write commits, or a write of the right value comes between.
        hidden, begin = graph.commit.item(writer.item(write)), graph.begin.item(reader)
        between = graph.commit[sources[(sources != reader) & (sources != initial)]].tolist()
        ways = [] if writer[write] == initial else [[(begin, hidden)]]
        ways += ([(hidden, commit), (commit, begin)] for commit in between)
        # Ruling out one of these ways adds no edges.
        return [self._new_literal(edges, []) for edges in ways]

    def _edges_for(self, older: int, newer: int) -> list[tuple[int, int]]:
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
