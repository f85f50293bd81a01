"""The exhaustive search of a tiny cluster catches mutants, and finds no bug in correct nodes."""

from __future__ import annotations

import pytest

from tests.explore.schedule import Stage
from tests.explore.search import Explored, Scope, Search
from tests.zoo.catalogue import CATALOGUE


def explored(scope: Scope, *, states_max: int = 100_000) -> Explored:
    return Search(scope).run(lambda states: states >= states_max, lambda _: None)


@pytest.mark.deep
def test_correct_nodes_break_no_rule() -> None:
    result = explored(Scope(nodes=3, entries=1, terms=1))
    assert result.complete
    assert not result.broken
    assert result.states > 100


@pytest.mark.full
@pytest.mark.parametrize(
    ("bug", "steps", "rule"),
    [
        ("nothing-on-disk", 1, "recovery"),
        ("minority-commit", 1, "commit rule"),
        ("votes-twice", 3, "one vote a term"),
        ("counts-any-term", 4, "leader completeness"),
        ("adoption-is-a-vote", 4, "leader completeness"),
        ("answers-without-term", 6, "linearizability"),
    ],
)
def test_a_bug_is_found_with_the_fewest_steps(bug: str, steps: int, rule: str) -> None:
    result = explored(Scope(nodes=3, entries=2, terms=3, mutant=CATALOGUE[bug]))
    assert (result.broken, len(result.schedule), result.steps) == (rule, steps, steps - 1)
    stage = Stage(3, bug)
    for step in result.schedule:
        stage.play(step)
    assert rule in stage.check()


@pytest.mark.deep
def test_without_crashes_nothing_is_lost() -> None:
    scope = Scope(nodes=3, entries=0, terms=1, crashes=False, mutant=CATALOGUE["nothing-on-disk"])
    assert explored(scope).complete


@pytest.mark.deep
def test_a_budget_ends_the_search_after_whole_steps() -> None:
    result = explored(Scope(nodes=3, entries=2, terms=3), states_max=50)
    assert not result.complete
    assert not result.broken
    assert result.steps == 3
