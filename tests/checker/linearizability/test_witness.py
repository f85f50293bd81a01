"""An independent check confirms that every witness is a linearization."""

from __future__ import annotations

import random
from collections.abc import Sequence

import pytest

from hearsay.base.exit_codes import ExitCode
from hearsay.checker.linearizability import engines
from hearsay.checker.linearizability.answer import Linearizable, Undecided
from hearsay.checker.linearizability.check import check, find_linearizations
from hearsay.checker.linearizability.search.compiled import search as compiled
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.linearizability.witness import WrongWitness, verify
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.causes import RULES, Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearization
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import print_history

SHAPES = (Shape(ops=8), Shape(ops=20, processes=4), Shape(ops=20, processes=4, unknown=0.0))


@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize("name", VOCABULARIES)
def test_every_witness_is_a_linearization(name: str, histories: int) -> None:
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    rng = random.Random(f"witness {name}")
    for number in range(histories // 5):
        history = random_history(rng, SHAPES[number % len(SHAPES)], vocabulary, model, 0.0)
        orders = find_linearizations(history, model)
        assert orders is not None, print_history(history)
        for key, part in history.by_key().items():
            assert is_linearization(orders[key], part.ops, model), print_history(history)


@pytest.mark.parametrize("name", VOCABULARIES)
def test_a_bad_history_has_no_witness(name: str, histories: int) -> None:
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    rng = random.Random(f"no witness {name}")
    bad = 0
    for _ in range(max(12, histories // 5)):
        history = random_history(rng, Shape(ops=8), vocabulary, model, 0.5)
        is_bad = isinstance(check(history, model), Invalid)
        bad += is_bad
        assert (find_linearizations(history, model) is None) == is_bad, print_history(history)
    assert bad > histories / 50


HISTORY = parse_history("""
    0: write x 1 [0, 5]
    1: read x -> 1 [1, 9]
    2: write x 1: failed [2, 9]
    0: write x 1 [5, 6]
    3: write x 1 [10, 11]
""")


@pytest.mark.parametrize(
    ("order", "problem"),
    [
        ((0, 1, 3), "op 4 .* is left out"),
        ((0, 1, 2, 3, 4), "op 2 .* it failed"),
        ((0, 1, 1, 3, 4), "op 1 .* listed twice"),
        ((0, 3, 4, 1), "op 1 .* must precede"),
        ((3, 0, 1, 4), "op 0 .* must precede"),
        ((1, 0, 3, 4), "op 1 .* the register held nil"),
    ],
)
def test_a_wrong_order_is_rejected(order: Sequence[int], problem: str) -> None:
    verify(HISTORY.ops, CasRegister(), [HISTORY.ops[at] for at in (0, 1, 3, 4)])
    with pytest.raises(WrongWitness, match=problem):
        verify(HISTORY.ops, CasRegister(), [HISTORY.ops[at] for at in order])


@pytest.mark.parametrize("liar", range(4))
def test_an_engine_that_wrongly_says_yes_is_our_bug(
    liar: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    history = parse_history("0: write x 1 [0, 1]\n1: read x -> 2 [2, 3]")
    in_turn = (
        (engines, "decide_near_linear"),
        (DepthFirstSearch, "run"),
        (engines, "search_breadth_first"),
        (compiled, "search_compiled"),
    )
    for owner, name in in_turn:
        monkeypatch.setattr(owner, name, lambda *_: Undecided(cause=Cause.MEMORY_LIMIT, op_index=0))
    owner, name = in_turn[liar]
    monkeypatch.setattr(owner, name, lambda *_, **__: Linearizable(history.ops))
    verdict = check(history, CasRegister())
    assert isinstance(verdict, Inconclusive)
    assert "this is a bug in Hearsay" in verdict.detail
    assert RULES[verdict.cause].exit_code is ExitCode.ENVIRONMENT
