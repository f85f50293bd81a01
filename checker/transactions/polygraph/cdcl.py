"""Keep the decisions of a search, and learn from each conflict which ones exclude each other.

This is conflict-driven clause learning (Marques-Silva & Sakallah 1999), with two watched literals
in each clause (Moskewicz et al. 2001). A *literal* is a number that stands for a statement, and
``literal ^ 1`` is its negation. A *clause* is a list of literals of which at least one must hold.
What the statements mean is known only to the caller, which finds their conflicts (a *theory*).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeAlias

Clause: TypeAlias = list[int]


class CdclSolver:
    """The literals that are decided or implied at present, and the clauses learned so far.

    The *level* of a literal is the number of decisions that were in force when it came to hold.

    Attributes:
        is_true: True for each literal that is decided or implied.
        conflicts: The number of conflicts so far.
        size: The number of literals, plus the total length of the clauses.
    """

    def __init__(self) -> None:
        self.is_true: list[bool] = []
        self.conflicts = 0
        self.size = 0
        self._trail: list[int] = []
        self._level_starts: list[int] = []
        self._propagated = 0
        self._level: dict[int, int] = {}
        self._reason: dict[int, Clause] = {}
        # The first two literals of a clause watch it: it implies nothing until one becomes false.
        self._watched: list[list[Clause]] = []

    def new_literal(self) -> int:
        """Return a literal for a new statement."""
        self.is_true += [False, False]
        self._watched += [[], []]
        self.size += 2
        return len(self.is_true) - 2

    def decide(self, literal: int) -> None:
        """Assume a literal, of which neither itself nor its negation holds yet."""
        self._level_starts.append(len(self._trail))
        self._assign(literal, [])

    def propagate(self, assert_literal: Callable[[int], list[int]]) -> Clause:
        """Find the consequences of what holds; return a clause that they violate, or else ``[]``.

        Args:
            assert_literal: Called with each literal that comes to hold. It returns ``[]``, or else
                literals that hold and cannot all be true, the given one among them.
        """
        while self._propagated < len(self._trail):
            literal = self._trail[self._propagated]
            self._propagated += 1
            if incompatible := assert_literal(literal):
                return [literal ^ 1 for literal in incompatible]
            if conflict := self._propagate_watches(literal ^ 1):
                return conflict
        return []

    def learn(self, conflict: Clause) -> bool:
        """Learn from a violated clause, and backjump until the learned clause implies a literal.

        Return False if the conflict rests on no decision, so that there is no solution.
        """
        self.conflicts += 1
        level = max((self._level[literal ^ 1] for literal in conflict), default=0)
        if not level:
            return False

        # A theory may notice only now that earlier decisions have violated a clause.
        if level < len(self._level_starts):
            self._backjump(level)

        clause = self._analyze_conflict(conflict)
        self._backjump(self._level[clause[1] ^ 1] if len(clause) > 1 else 0)
        for literal in clause[:2]:
            self._watched[literal].append(clause)
        self.size += len(clause)
        self._assign(clause[0], clause)
        return True

    def _backjump(self, level: int) -> None:
        """Take back all but the first ``level`` decisions, with their consequences."""
        self._propagated = self._level_starts[level]
        for literal in self._trail[self._propagated :]:
            self.is_true[literal] = False
        del self._trail[self._propagated :], self._level_starts[level:]

    def _assign(self, literal: int, reason: Clause) -> None:
        self.is_true[literal] = True
        self._level[literal] = len(self._level_starts)
        self._reason[literal] = reason
        self._trail.append(literal)

    def _propagate_watches(self, literal: int) -> Clause:
        """Visit the clauses that a false literal watches; return a violated one, or else ``[]``."""
        is_true = self.is_true
        clauses = self._watched[literal]
        self._watched[literal] = []
        conflict: Clause = []
        for clause in clauses:
            # Put the false literal second. Unless the first is true, replace it by one that is not
            # false. If there is none, the first must hold.
            if clause[0] == literal:
                clause[0], clause[1] = clause[1], literal
            if not conflict and not is_true[clause[0]]:
                # Position 0 stands for "none", since the search begins at 2.
                free = next((i for i in range(2, len(clause)) if not is_true[clause[i] ^ 1]), 0)
                if free:
                    clause[1], clause[free] = clause[free], literal
                elif is_true[clause[0] ^ 1]:
                    conflict = clause
                else:
                    self._assign(clause[0], clause)
            self._watched[clause[1]].append(clause)
        return conflict

    def _analyze_conflict(self, conflict: Clause) -> Clause:
        """Replace literals by their reasons until only one is of the latest level.

        That one (the *first unique implication point*) comes first, the others by falling level.
        """
        latest: set[int] = set()
        earlier: set[int] = set()
        backwards = reversed(self._trail)
        causes = [literal ^ 1 for literal in conflict]
        while True:
            for cause in causes:
                level = self._level[cause]
                if level == len(self._level_starts):
                    latest.add(cause)
                elif level > 0:  # What holds without any decision is left out of the clause.
                    earlier.add(cause)

            last = next(literal for literal in backwards if literal in latest)
            latest.remove(last)
            if not latest:
                by_level = sorted(earlier, key=lambda literal: (-self._level[literal], literal))
                return [literal ^ 1 for literal in (last, *by_level)]
            causes = [literal ^ 1 for literal in self._reason[last] if literal != last]
