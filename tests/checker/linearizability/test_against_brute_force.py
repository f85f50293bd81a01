"""The search agrees with the definition on small histories of a register."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.answer import Linearizable, SearchCounterexample
from hearsay.checker.linearizability.explanation.shrink import shrink_history
from hearsay.checker.linearizability.search.breadth_first import search_breadth_first
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.models.register import CasRegister
from hearsay.histories.calls.call import Failed, Ok, Value
from hearsay.histories.calls.values import value_key
from hearsay.histories.history import History
from hearsay.histories.op import Op
from tests.checker.linearizability.oracle import is_linearizable, is_linearization
from tests.checker.oracles.random_histories import (
    Shape,
    correct_history,
    corrupted_history,
    nonsense_history,
)
from tests.ops import print_history

MODEL = CasRegister()
SHAPES = (
    Shape(ops=6),
    Shape(ops=8),
    Shape(ops=8, spread=12, unknown=0.3),
    Shape(ops=8, values=None),
    Shape(ops=7, spread=0),
)


@pytest.mark.parametrize("shape", SHAPES, ids=range(len(SHAPES)))
@pytest.mark.parametrize("make", [corrupted_history, nonsense_history, correct_history])
def test_the_verdict_is_that_of_the_definition(
    make: Callable[[random.Random, Shape], History], shape: Shape, histories: int
) -> None:
    rng = random.Random(f"{make.__name__} {shape}")
    linearizable = 0
    for _ in range(histories):
        history = make(rng, shape)
        expected = is_linearizable(history.ops, MODEL)
        found = DepthFirstSearch(history.ops, MODEL).run(Budget())
        assert isinstance(found, Linearizable if expected else SearchCounterexample), print_history(
            history
        )
        plain = search_breadth_first(history.ops, MODEL, Budget())
        assert isinstance(plain, Linearizable if expected else SearchCounterexample), print_history(
            history
        )
        linearizable += expected
        if isinstance(found, Linearizable):
            assert is_linearization([op.index for op in found.order], history.ops, MODEL), (
                print_history(history)
            )
        elif isinstance(found, SearchCounterexample):
            require_minimal(history, shrink_history(history.ops, found, MODEL, Budget()).ops)
    if make is correct_history:
        assert linearizable == histories, "a correct register raised an alarm"
    else:
        of_each_sort = linearizable, histories - linearizable
        assert min(of_each_sort) >= histories // 50, "the histories must be of both sorts"


def require_minimal(history: History, part: tuple[Op, ...]) -> None:
    """Require that ``part`` is invalid, and that no operation can be dropped from it.

    Exempt are writes that other operations need as the source of their value.
    """
    assert not is_linearizable(part, MODEL), print_history(history)
    for op in part:
        without = tuple(other for other in part if other is not op)
        if not is_source(op, without):
            assert is_linearizable(without, MODEL), (op, print_history(history))


def is_source(op: Op, others: tuple[Op, ...]) -> bool:
    """Return whether ``op`` may have written a value that one of ``others`` read or expected."""
    installed = MODEL.installs(op.call, op.outcome if isinstance(op.outcome, Ok) else None)
    return installed is not None and any(
        installed
        == MODEL.needs(other.call, other.outcome if isinstance(other.outcome, Ok) else None)
        for other in others
        if not isinstance(other.outcome, Failed)
    )


def test_equality_is_that_of_values_and_types() -> None:
    values: tuple[Value, ...] = (1, True, 1.0, "1", None, 0, False, (1,), (True,))
    assert len({value_key(value) for value in values}) == len(values)
