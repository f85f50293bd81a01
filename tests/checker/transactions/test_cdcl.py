"""A search that learns clauses agrees with trying every assignment, and repeats no conflict."""

from __future__ import annotations

import random
from collections import Counter
from itertools import product

from hearsay.checker.transactions.polygraph.cdcl import CdclSolver

STATEMENTS = 9


def is_solved(forbidden: list[set[int]]) -> bool:
    """Return whether the search finds literals that include none of the ``forbidden`` sets."""
    clauses = CdclSolver()
    literals = [clauses.new_literal() for _ in range(STATEMENTS)]
    asserted: list[int] = []
    assignments: list[set[int]] = []

    def impose(literal: int) -> list[int]:
        asserted.append(literal)
        return next((sorted(banned) for banned in forbidden if banned <= set(asserted)), [])

    while True:
        if conflict := clauses.propagate(impose):
            assert set(asserted) not in assignments
            assignments.append(set(asserted))
            if not clauses.learn(conflict):
                return False
            asserted[:] = [literal for literal in asserted if clauses.is_true[literal]]
        elif free := [
            literal for literal in literals if not any(clauses.is_true[literal : literal + 2])
        ]:
            clauses.decide(free[0])
        else:
            assert len(asserted) == STATEMENTS
            return True


def test_learning_finds_a_solution_exactly_if_there_is_one(depth: int) -> None:
    assignments = list(map(set, product(*((2 * n, 2 * n + 1) for n in range(STATEMENTS)))))
    answers: Counter[bool] = Counter()
    for seed in range(60 * depth):
        rng = random.Random(seed)
        forbidden = [
            {2 * n + rng.randrange(2) for n in rng.sample(range(STATEMENTS), 3)} for _ in range(44)
        ]
        expected = any(not any(map(assignment.issuperset, forbidden)) for assignment in assignments)
        assert is_solved(forbidden) == expected, seed
        answers[expected] += 1
    assert min(answers[True], answers[False]) > 10 * depth


def test_a_conflict_that_is_noticed_late_takes_back_the_decisions_since() -> None:
    solver = CdclSolver()
    first, second, third = (solver.new_literal() for _ in range(3))
    for literal in (first, second, third):
        solver.decide(literal)

    assert solver.learn([first ^ 1, second ^ 1])
    assert [at for at, holds in enumerate(solver.is_true) if holds] == [first, second ^ 1]
    assert (solver.conflicts, solver.size) == (1, 3 * 2 + 2)
