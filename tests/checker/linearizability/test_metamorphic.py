"""Some changes to a history must keep its verdict; others must keep a valid history valid."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.answer import Linearizable
from hearsay.checker.linearizability.search.compiled.search import search_compiled
from hearsay.histories.calls.call import Indeterminate, Ok
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import print_history

NAMES = ("cas-register", "set", "queue", "counter", "owned-mutex", "key-value-store")
SHAPE = Shape(ops=30, processes=4, unknown=0.05)


def renumbered(ops: list[Op]) -> History:
    """Make a history with one process per op, so that a test may move ops freely in time."""
    ops.sort(key=lambda op: op.invoked)
    return History.of(
        replace_fields(op, index=number, process=ProcessId(number)) for number, op in enumerate(ops)
    )


def without_an_unknown(rng: random.Random, history: History) -> History:
    ops = list(history.ops)
    unknown = [op for op in ops if isinstance(op.outcome, Indeterminate)]
    if unknown:
        ops.remove(rng.choice(unknown))
    return History.of(replace_fields(op, index=number) for number, op in enumerate(ops))


def with_other_processes(rng: random.Random, history: History) -> History:
    names = sorted({op.process for op in history.ops})
    shuffled = names[:]
    rng.shuffle(shuffled)
    others = dict(zip(names, shuffled, strict=True))
    return History.of(replace_fields(op, process=others[op.process]) for op in history.ops)


def widened(rng: random.Random, history: History) -> History:
    ops: list[Op] = []
    for op in history.ops:
        began = Nanos(max(0, op.invoked - rng.randrange(3000)))
        ended = op.completed if op.completed == FOREVER else op.completed + rng.randrange(3000)
        ops.append(replace_fields(op, invoked=began, completed=Nanos(ended)))
    return renumbered(ops)


def doubted(rng: random.Random, history: History) -> History:
    """Replace one answer by an unknown outcome."""
    ops = list(history.ops)
    answered = [at for at, op in enumerate(ops) if isinstance(op.outcome, Ok)]
    if answered:
        at = rng.choice(answered)
        ops[at] = replace_fields(ops[at], outcome=Indeterminate("lost"), completed=FOREVER)
    return renumbered(ops)


@pytest.mark.parametrize("change", [with_other_processes, widened, doubted])
@pytest.mark.parametrize("name", NAMES)
def test_a_good_history_stays_good(
    name: str, change: Callable[[random.Random, History], History], histories: int
) -> None:
    vocabulary = VOCABULARIES[name]
    model: Model[Any] = vocabulary.model(name)
    rng = random.Random(f"{name} {change.__name__}")
    for _ in range(histories // 5):
        history = random_history(rng, SHAPE, vocabulary, model, 0.0)
        after = change(rng, history)
        assert is_good(after, model), f"{print_history(history)}\n\n{print_history(after)}"


@pytest.mark.parametrize("change", [with_other_processes, without_an_unknown])
@pytest.mark.parametrize("name", NAMES)
def test_a_bad_history_stays_bad(
    name: str, change: Callable[[random.Random, History], History], histories: int
) -> None:
    # Neither removing an indeterminate call nor renumbering processes adds a linearization.
    vocabulary = VOCABULARIES[name]
    model: Model[Any] = vocabulary.model(name)
    rng = random.Random(f"{name} {change.__name__}")
    bad = 0
    for _ in range(histories // 5):
        history = random_history(rng, SHAPE, vocabulary, model, 0.1)
        if is_good(history, model):
            continue
        bad += 1
        after = change(rng, history)
        assert not is_good(after, model), f"{print_history(history)}\n\n{print_history(after)}"
    assert bad


def is_good(history: History, model: Model[Any]) -> bool:
    return isinstance(search_compiled(history.ops, model, Budget()), Linearizable)
