"""The Python search and the compiled search agree with a brute-force check, for every model.

The operations that they give as evidence must be non-linearizable by brute force, too.
"""

from __future__ import annotations

import random
from typing import Any

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.answer import Answer, Linearizable, SearchCounterexample
from hearsay.checker.linearizability.explanation.dependencies import dependencies
from hearsay.checker.linearizability.explanation.shrink import shrink_history
from hearsay.checker.linearizability.search.breadth_first import search_breadth_first
from hearsay.checker.linearizability.search.compiled.search import search_compiled
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.linearizability.search.look_ahead import with_look_ahead
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Add, Append, Call, Enqueue, Put, Value, Write
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import Op
from tests.checker.linearizability.oracle import is_linearizable, is_linearization
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import KEY, VOCABULARIES
from tests.checker.public import check_exported
from tests.ops import print_history

SHAPES = (
    Shape(ops=6),
    Shape(ops=8),
    Shape(ops=8, spread=12, unknown=0.3),
    Shape(ops=7, spread=0),
    Shape(ops=9, processes=5, spread=8, unknown=0.2),
)
ERRS = (0.0, 0.15, 0.6)


@pytest.mark.cpu_allowance(1)
@pytest.mark.parametrize("name", VOCABULARIES)
def test_the_verdict_is_that_of_the_definition(name: str, histories: int) -> None:
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    rng = random.Random(f"definition {name}")
    of_each_sort = [0, 0]
    for number in range(histories):
        errs = ERRS[number % len(ERRS)]
        history = random_history(rng, rng.choice(SHAPES), vocabulary, model, errs)
        expected = is_linearizable(history.ops, model)
        assert expected or errs, "a correct object raised an alarm"
        of_each_sort[expected] += 1
        found = search_breadth_first(history.ops, model, Budget())
        require(history, model, found, expected)
        plain = search_compiled(history.ops, model, Budget(), looks_ahead=False)
        require(history, model, plain, expected)
        require(history, model, search_compiled(history.ops, model, Budget()), expected)
        knowing = with_look_ahead(model, history.ops)
        require(history, model, DepthFirstSearch(history.ops, knowing).run(Budget()), expected)
        if isinstance(found, SearchCounterexample) and isinstance(plain, SearchCounterexample):
            require_minimal(history, model, shrink_history(history.ops, found, model, Budget()).ops)
            first = shrink_history(
                history.ops, plain, model, Budget(), is_first_impossible=True
            ).ops
            assert not is_linearizable(first, model), print_history(history)
    assert min(of_each_sort) > histories / 20, "the histories must be of both sorts"


@pytest.mark.parametrize(
    ("name", "initial", "setup"),
    [
        ("kv", "a", Write(KEY, "a")),
        ("set", (1,), Add(KEY, 1)),
        ("queue", (1,), Enqueue(KEY, 1)),
        ("list-append", (1,), Append(KEY, 1)),
        ("versioned-kv", (1, 1), Put(KEY, 1, 0)),
    ],
)
def test_a_file_with_an_initial_state_gets_the_verdict_of_the_definition(
    name: str, initial: Value, setup: Call, histories: int
) -> None:
    model = VOCABULARIES[name].model(name)
    model.initial = model.step(model.initial, setup, None)
    rng = random.Random(f"file {name}")
    for _ in range(histories):
        shape = Shape(ops=rng.randint(2, 5), unknown=0.2)
        ops = random_history(rng, shape, VOCABULARIES[name], model, 0.3).ops
        history = History(ops, initial=InitialState({KEY: initial}))
        is_invalid = isinstance(check_exported(history, model=name), Invalid)
        assert is_invalid != is_linearizable(ops, model), print_history(history)


def require(
    history: History, model: Model[Any], found: Answer[SearchCounterexample], expected: bool
) -> None:
    assert isinstance(found, Linearizable if expected else SearchCounterexample), print_history(
        history
    )
    if isinstance(found, Linearizable):
        assert is_linearization([op.index for op in found.order], history.ops, model), (
            print_history(history)
        )


def require_minimal(history: History, model: Model[Any], part: tuple[Op, ...]) -> None:
    """Require that ``part`` is not linearizable, and that removing any one operation fixes that.

    Each trial removal also removes the operations that depend on the removed one.
    """
    assert not is_linearizable(part, model), print_history(history)
    needed = dependencies(part, model)
    for position in range(len(part)):
        gone = {position}
        while True:
            more = {at for at, needs in enumerate(needed) if at not in gone and gone & set(needs)}
            if not more:
                break
            gone |= more
        rest = [op for at, op in enumerate(part) if at not in gone]
        assert is_linearizable(rest, model), (part[position], print_history(history))


@pytest.mark.parametrize("name", VOCABULARIES)
def test_a_closed_part_of_a_good_history_is_good(name: str, histories: int) -> None:
    # Otherwise a bad part of a history would prove nothing about the whole.
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    rng = random.Random(f"closed {name}")
    smaller = 0
    for _ in range(histories):
        history = random_history(rng, rng.choice(SHAPES), vocabulary, model, 0.0)
        needed = dependencies(history.ops, model)
        kept = {at for at in range(len(history.ops)) if rng.random() < 0.4}
        while more := {source for at in kept for source in needed[at]} - kept:
            kept |= more
        part = [history.ops[at] for at in sorted(kept) if at < len(history.ops)]
        smaller += len(part) < len(history.ops)
        assert is_linearizable(part, model), print_history(history)
    assert smaller > histories / 20


@pytest.mark.parametrize("name", VOCABULARIES)
def test_the_searches_get_stuck_at_the_same_completion(name: str, histories: int) -> None:
    # Without look-ahead, both must stop at the first completion that no order explains.
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    rng = random.Random(f"stuck {name}")
    shape = Shape(ops=20, processes=4, unknown=0.05)
    counterexample = 0
    for number in range(histories // 3 + 20):
        if number >= histories // 3 and counterexample:
            break
        history = random_history(rng, shape, vocabulary, model, 0.05)
        slow = search_breadth_first(history.ops, model, Budget())
        fast = search_compiled(history.ops, model, Budget(), looks_ahead=False)
        assert type(slow) is type(fast), print_history(history)
        if isinstance(slow, SearchCounterexample) and isinstance(fast, SearchCounterexample):
            counterexample += 1
            assert (slow.op, slow.explained) == (fast.op, fast.explained), print_history(history)
            deep = DepthFirstSearch(history.ops, model).run(Budget())
            assert isinstance(deep, SearchCounterexample)
            assert deep.op == slow.op, print_history(history)
            states = {end.state for end in fast.dead_ends}
            assert states <= {end.state for end in slow.dead_ends}, print_history(history)
            assert states or not fast.has_all_dead_ends, print_history(history)
    assert counterexample
