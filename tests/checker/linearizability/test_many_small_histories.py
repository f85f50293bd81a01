"""The searches agree with a brute-force check on very many small histories of every model.

Only verdicts are compared, and the brute-force check caches the model's answers, so that one
history takes less than a millisecond. This file takes half an hour of one core if run with
``--histories 100000``.
"""

from __future__ import annotations

import random
from collections.abc import Hashable
from typing import Any

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.linearizability.answer import Linearizable, SearchCounterexample
from hearsay.checker.linearizability.search.compiled import engine
from hearsay.checker.linearizability.search.compiled.search import search_compiled
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.linearizability.witness import verify
from hearsay.histories.calls.call import Call, Ok
from hearsay.histories.text.notation import describe_call
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import print_history

SHAPES = (
    Shape(ops=4, processes=2, unknown=0.1),
    Shape(ops=5, processes=3, spread=8),
    Shape(ops=6, processes=3, unknown=0.2),
    Shape(ops=6, processes=4, spread=0, unknown=0.05),
    Shape(ops=7, processes=3, spread=2, unknown=0.05),
)
ERRS = (0.0, 0.2, 0.5)


class Remembered:
    """A model that caches its answers."""

    def __init__(self, model: Model[Any]) -> None:
        self._model = model
        self.initial = model.initial
        self._known: dict[Hashable, Any] = {}

    def step(self, state: Any, call: Call, outcome: Ok | None) -> Any | Inconsistent:
        # Equal calls may still differ, because 1 == True.
        spec = state, describe_call(call), outcome
        after = self._known.get(spec)
        if after is None:
            after = self._known[spec] = self._model.step(state, call, outcome)
        return after


@pytest.mark.parametrize("name", VOCABULARIES)
def test_the_searches_say_what_the_definition_says(
    name: str, histories: int, first_seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    remembered: Any = Remembered(model)
    rng = random.Random(f"many {name} {first_seed}")
    bad = 0
    for number in range(histories):
        shape = SHAPES[number % len(SHAPES)]
        history = random_history(rng, shape, vocabulary, remembered, rng.choice(ERRS))
        expected = is_linearizable(history.ops, remembered)
        answers = [DepthFirstSearch(history.ops, model).run(Budget())]
        for work in (1, 1_000_000):  # The compiled search may pause anywhere.
            monkeypatch.setattr(engine, "WORK_QUANTUM", work)
            answers.append(search_compiled(history.ops, model, Budget()))
        for found in answers:
            assert isinstance(found, Linearizable if expected else SearchCounterexample), (
                print_history(history)
            )
            if isinstance(found, Linearizable):
                verify(history.ops, model, found.order)
        bad += not expected
    assert histories // 20 <= bad < histories * 19 / 20, "the histories must be of both sorts"
