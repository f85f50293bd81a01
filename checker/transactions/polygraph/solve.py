"""Search for an order of transactions that explains all reads, learning from each conflict.

The search keeps a tentative order (``Timeline``), and replays it until two writes of a key clash.
It guesses which of them came first, and moves transactions to suit. If a guess closes a cycle, it
learns that the guesses on this cycle exclude each other (``Clauses``). So only those pairs of
writes are ever guessed that the tentative order gets wrong.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import Enum
from math import inf
from typing import Any, Final, TypeAlias

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.polygraph.kernels import AHEAD, BEHIND, LABEL
from hearsay.checker.transactions.polygraph.knowledge import bytes_to_deduce, deduce, sorted_forward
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


# --------------------------------------------------------------------------------------
# Keep the guesses of a search, and learn from each conflict which of them exclude each other.
#
# This is conflict-driven clause learning (Marques-Silva & Sakallah 1999), with two watched literals
# in each clause (Moskewicz et al. 2001). A *literal* is a number that stands for a statement, and
# ``literal ^ 1`` is its negation. A *clause* is a list of literals of which at least one must hold.
# What the statements mean is known only to the caller, which finds their conflicts (a *theory*).

Clause: TypeAlias = list[int]


class Clauses:
    """The literals that are guessed or implied at present, and the clauses learned so far.

    The *level* of a literal is the number of guesses that were in force when it came to hold.

    Attributes:
        holds: True for each literal that is guessed or implied.
        conflicts: The number of conflicts so far.
        size: The number of literals, plus the total length of the clauses.
    """

    def __init__(self) -> None:
        self.holds: list[bool] = []
        self.conflicts = 0
        self.size = 0
        self._trail: list[int] = []
        self._guessed_at: list[int] = []
        self._propagated = 0
        self._level: dict[int, int] = {}
        self._reason: dict[int, Clause] = {}
        # The first two literals of a clause watch it: it implies nothing until one becomes false.
        self._watched: list[list[Clause]] = []

    def new_literal(self) -> int:
        """Return a literal for a new statement."""
        self.holds += [False, False]
        self._watched += [[], []]
        self.size += 2
        return len(self.holds) - 2

    def guess(self, literal: int) -> None:
        """Assume a literal, of which neither itself nor its negation holds yet."""
        self._guessed_at.append(len(self._trail))
        self._assign(literal, [])

    def propagate(self, impose: Callable[[int], list[int]]) -> Clause:
        """Find the consequences of what holds; return a clause that they violate, or else ``[]``.

        Args:
            impose: Is told each literal that comes to hold. It returns ``[]``, or else literals
                that hold and cannot all be true, the given one among them.
        """
        while self._propagated < len(self._trail):
            literal = self._trail[self._propagated]
            self._propagated += 1
            if conflict := [each ^ 1 for each in impose(literal)] or self._falsify(literal ^ 1):
                return conflict
        return []

    def learn(self, conflict: Clause) -> bool:
        """Learn from a violated clause, and take back guesses until the lesson implies a literal.

        Return False if the conflict rests on no guess, so that there is no solution.
        """
        self.conflicts += 1
        if not self._guessed_at:
            return False
        clause = self._lesson(conflict)
        level = self._level[clause[1] ^ 1] if len(clause) > 1 else 0
        self._propagated = self._guessed_at[level]
        for literal in self._trail[self._propagated :]:
            self.holds[literal] = False
        del self._trail[self._propagated :], self._guessed_at[level:]
        for literal in clause[:2]:
            self._watched[literal].append(clause)
        self.size += len(clause)
        self._assign(clause[0], clause)
        return True

    def _assign(self, literal: int, reason: Clause) -> None:
        self.holds[literal] = True
        self._level[literal] = len(self._guessed_at)
        self._reason[literal] = reason
        self._trail.append(literal)

    def _falsify(self, literal: int) -> Clause:
        """Visit the clauses that a false literal watches; return a violated one, or else ``[]``."""
        holds = self.holds
        clauses = self._watched[literal]
        self._watched[literal] = []
        conflict: Clause = []
        for clause in clauses:
            if clause[0] == literal:
                clause[0], clause[1] = clause[1], literal
            if not conflict and not holds[clause[0]]:
                free = next((at for at in range(2, len(clause)) if not holds[clause[at] ^ 1]), 0)
                if free:
                    clause[1], clause[free] = clause[free], literal
                elif holds[clause[0] ^ 1]:
                    conflict = clause
                else:
                    self._assign(clause[0], clause)
            self._watched[clause[1]].append(clause)
        return conflict

    def _lesson(self, conflict: Clause) -> Clause:
        """Replace literals by their reasons until only one is of the latest level.

        That one (the *first unique implication point*) comes first, the others by falling level.
        """
        latest: set[int] = set()
        earlier: set[int] = set()
        backwards = reversed(self._trail)
        causes = [each ^ 1 for each in conflict]
        while True:
            for cause in causes:
                if level := self._level[cause]:
                    (latest if level == len(self._guessed_at) else earlier).add(cause)
            last = next(each for each in backwards if each in latest)
            latest.remove(last)
            if not latest:
                by_level = sorted(earlier, key=lambda each: (-self._level[each], each))
                return [each ^ 1 for each in (last, *by_level)]
            causes = [each ^ 1 for each in self._reason[last] if each != last]


# --------------------------------------------------------------------------------------
# Keep a tentative order of transactions that respects all known and all guessed edges.
#
# A new edge that points backwards moves only nodes between its two ends (Marchetti-Spaccamela et
# al. 1996). Taking an edge back moves nothing, so the order remembers what earlier guesses
# achieved.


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
