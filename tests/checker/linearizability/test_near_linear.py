"""The near-linear algorithms agree with a brute-force check wherever they give an answer.

Each data type (queue, set ...) gets ten times as many small histories as the option ``--histories``
says.
"""

from __future__ import annotations

import random
from collections import Counter
from typing import Any, Final

import pytest

from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import PatternCounterexample
from hearsay.checker.linearizability.near_linear.dispatch import decide_near_linear
from hearsay.checker.linearizability.witness import verify
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.models.queues import Queue
from hearsay.histories.calls.call import Call, Dequeue, Enqueue, Ok, Scalar
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.linearizability.random_objects import (
    SUBJECTS,
    correct_history,
    corrupted_history,
    shuffled_history,
)
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import op_of, print_history

SHAPES: Final = (
    Shape(ops=6, values=None, failed=0.05),
    Shape(ops=8, values=None, spread=12, unknown=0.3),
    Shape(ops=10, values=None, spread=1, unknown=0.05, failed=0),
    Shape(ops=9, values=None, spread=6, processes=4, unknown=0.1, failed=0),
    Shape(ops=8, values=8, processes=5),
    Shape(ops=8, values=3, spread=2, unknown=0.05),
)
MODEL_OF: Final = {"growing set": "set"}
"""The model's name for each entry of ``SUBJECTS`` that is not named after its model."""
NEAR_LINEAR: Final = [name for name in SUBJECTS if name not in {"counter", "sums"}]
INITIAL: Final = {"semaphore": 2}


@pytest.mark.parametrize("name", NEAR_LINEAR)
def test_whatever_is_decided_is_so_by_the_definition(name: str, histories: int) -> None:
    histories_max = 10 * histories
    subject = SUBJECTS[name]
    counts: Counter[str] = Counter()
    makers = (correct_history, corrupted_history, shuffled_history)
    rng = random.Random(name)
    for number in range(histories_max):
        shape = SHAPES[number // len(makers) % len(SHAPES)]
        history = makers[number % len(makers)](rng, shape, subject)
        answer = _decide(history, name, INITIAL.get(name))
        _require_right(history, answer, subject.model)
        counts[type(answer).__name__] += 1
    assert counts["Linearizable"] > histories_max // 10, counts
    assert counts["PatternCounterexample"] > histories_max // 25, counts


@pytest.mark.parametrize("name", NEAR_LINEAR)
def test_large_correct_histories_have_a_witness(name: str) -> None:
    rng = random.Random(name)
    shape = Shape(ops=400, processes=8, values=None, unknown=0.02)
    decided = 0
    for _ in range(4):
        history = correct_history(rng, shape, SUBJECTS[name])
        answer = _decide(history, name, INITIAL.get(name))
        assert not isinstance(answer, PatternCounterexample), answer
        _require_right(history, answer, SUBJECTS[name].model)
        decided += isinstance(answer, Linearizable)
    assert decided or name in {"queue", "stack", "priority-queue", "unordered-queue"}


@pytest.mark.parametrize("name", ["queue", "stack", "priority-queue", "unordered-queue"])
def test_items_that_come_and_go_at_random_times_are_always_decided(
    name: str, histories: int
) -> None:
    # Wrong answers mostly invent or repeat an item. Here, only the order can be wrong.
    rng = random.Random(name)
    for _ in range(3 * histories):
        calls: list[tuple[int, Call, Ok]] = [(rng.randrange(60), Dequeue("q"), Ok())]
        for item in range(5):
            put_at = rng.randrange(20)
            calls.append((put_at, Enqueue("q", item), Ok()))
            calls.append((put_at + rng.randrange(20), Dequeue("q"), Ok(item)))
        calls.sort(key=lambda timed_call: timed_call[0])
        history = History.of(
            op_of(index, index, call, outcome, (at, at + rng.randrange(8)))
            for index, (at, call, outcome) in enumerate(calls)
        )
        answer = _decide(history, name)
        assert not isinstance(answer, Undecided), print_history(history)
        _require_right(history, answer, SUBJECTS[name].model)


def _decide(history: History, name: str, initial: Scalar = None) -> Answer[PatternCounterexample]:
    return decide_near_linear(history.ops, MODELS[MODEL_OF.get(name, name)](initial))


def _require_right(
    history: History, answer: Answer[PatternCounterexample], model: Model[Any]
) -> None:
    match answer:
        case Linearizable():
            assert all(op is history.ops[op.index] for op in answer.order)
            verify(history.ops, model, answer.order)
        case PatternCounterexample(evidence=evidence, culprits=core):
            assert not is_linearizable(history.ops, model), print_history(history)
            assert set(core) <= set(evidence)
            assert not is_linearizable(evidence, model), f"{answer}\n{print_history(history)}"
        case Undecided(reason=reason):
            assert reason


@pytest.mark.parametrize("name", sorted({*NEAR_LINEAR, "cas-register"} - MODEL_OF.keys()))
def test_few_values_and_strange_owners_are_checked_as_by_the_models(
    name: str, histories: int
) -> None:
    rng = random.Random(name)
    vocabulary = VOCABULARIES[name]
    model = vocabulary.model(name)
    decided = 0
    for _ in range(histories):
        shape = Shape(ops=rng.choice((4, 5, 7)), spread=rng.choice((1, 4)), unknown=0.1)
        history = random_history(rng, shape, vocabulary, model, rng.choice((0, 0.3)))
        answer = _decide(history, name, vocabulary.initial)
        _require_right(history, answer, model)
        decided += not isinstance(answer, Undecided)
    assert decided > histories // 3


@pytest.mark.parametrize("name", ["list-append", "set"])
def test_values_of_other_types_are_other_elements(name: str) -> None:
    add = {"list-append": "append", "set": "add"}[name]
    lines = f"0: {add} k 1: ok [0, 1]\n1: {add} k true: ok [2, 3]\n"
    right = parse_history(lines + "0: read k -> [1, true] [4, 5]\n")
    wrong = parse_history(lines + "0: read k -> [1, 1] [4, 5]\n")
    early = parse_history(lines + "2: read k -> [true] [0, 3]\n")
    assert isinstance(_decide(right, name), Linearizable)
    assert isinstance(_decide(wrong, name), PatternCounterexample)
    assert isinstance(_decide(early, name), PatternCounterexample)


class OwnQueue(Queue):
    """A user's model, which may behave unlike the stock model that it inherits from."""


@pytest.mark.parametrize(
    ("model", "expected"),
    [
        (OwnQueue(), Undecided),
        (MODELS["counter"](0), Undecided),
        (MODELS["register"](7), Linearizable),
    ],
)
def test_model_that_no_algorithm_covers_is_left_alone(model: Model[Any], expected: type) -> None:
    assert isinstance(decide_near_linear((), model), expected)


@pytest.mark.parametrize("shift_ns", [-6, 0, 2**62])
def test_calls_that_touch_keep_their_order_at_any_time(shift_ns: int) -> None:
    history = parse_history("0: acquire m 0 [0, 5]\n0: release m 0 [5, 5]\n0: acquire m 0 [5, 9]")
    ops = [
        replace_fields(op, invoked=op.invoked + shift_ns, completed=op.completed + shift_ns)
        for op in history.ops
    ]
    assert decide_near_linear(ops, MODELS["owned-mutex"](None)) == Linearizable(ops)


@pytest.mark.parametrize(("pop_ends", "expected"), [(9, Linearizable), (8, PatternCounterexample)])
def test_the_bottom_of_a_stack_waits_for_all_items_above(pop_ends: int, expected: type) -> None:
    # Item 3 has to go under item 2 but cannot go under item 1, so item 1 must leave last.
    history = parse_history(
        "0: enqueue s 1 [0, 1]\n1: enqueue s 2 [0, 3]\n2: enqueue s 3 [2, 6]\n"
        f"0: dequeue s -> 1 [4, {pop_ends}]\n1: dequeue s -> 2 [7, 8]\n2: dequeue s -> 3 [9, 10]"
    )
    answer = _decide(history, "stack")
    assert isinstance(answer, expected)
    _require_right(history, answer, SUBJECTS["stack"].model)


@pytest.mark.parametrize(
    ("first", "expected"), [('"10"', Linearizable), ('"9"', PatternCounterexample)]
)
def test_priorities_that_are_digits_are_ordered_as_text(first: str, expected: type) -> None:
    puts = '0: enqueue q "9": ok [0, 1]\n0: enqueue q "10": ok [2, 3]\n'
    history = parse_history(f"{puts}0: dequeue q -> {first} [4, 5]")
    assert isinstance(_decide(history, "priority-queue"), expected)


def test_a_text_that_was_written_twice_needs_no_search() -> None:
    calls = ['write x "a"', 'append x "b"', 'read x -> "ab"', 'append x "c"', 'read x -> "abc"'] * 3
    lines = [f"0: {call} [{2 * n}, {2 * n + 1}]" for n, call in enumerate(calls)]
    assert isinstance(_decide(parse_history("\n".join(lines)), "kv"), Linearizable)


def test_a_wrong_guess_of_the_writer_is_no_violation() -> None:
    # The read saw the first "a". The second one began in time, but follows the "b".
    history = parse_history(
        '0: write x "a" [0, 1]\n0: append x "c" [2, 3]\n1: read x -> "ac" [4, 20]\n'
        '0: write x "b" [5, 6]\n0: write x "a" [7, 8]'
    )
    assert isinstance(_decide(history, "kv"), Undecided)


def test_one_append_cannot_extend_two_texts() -> None:
    history = parse_history(
        '0: write x "a" [0, 9]\n1: write x "b" [0, 9]\n2: append x "c" [0, 9]\n'
        '3: read x -> "ac" [0, 9]\n4: read x -> "bc" [0, 9]'
    )
    assert isinstance(_decide(history, "kv"), PatternCounterexample)


def test_appends_may_produce_the_initial_text_again() -> None:
    history = parse_history(
        '0: write x "a" [0, 1]\n0: append x "b" [2, 3]\n0: read x -> "ab" [4, 5]'
    )
    assert not isinstance(_decide(history, "kv", "ab"), PatternCounterexample)


@pytest.mark.parametrize(
    ("pieces", "read", "expected"),
    [
        (("2,", "12,"), "2,12,", Linearizable),
        (("2,", "12,"), "12,2,", PatternCounterexample),
        (("2,", "12,"), "2,112,", PatternCounterexample),
        (("a", "b", "ab"), "abab", Undecided),
        (("a", "a", "b"), "aab", Undecided),
        (("a", "a", "b"), "aa", PatternCounterexample),
    ],
)
def test_a_text_is_decided_if_it_is_stale_or_has_only_one_composition(
    pieces: tuple[str, ...], read: str, expected: type
) -> None:
    lines = [f'0: append x "{piece}" [{2 * n}, {2 * n + 1}]' for n, piece in enumerate(pieces)]
    history = parse_history("\n".join([*lines, f'1: read x -> "{read}" [8, 9]']))
    assert isinstance(_decide(history, "kv"), expected)
