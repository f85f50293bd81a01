"""The near-linear algorithms agree with a brute-force check wherever they give an answer.

Each data type (queue, set ...) gets ten times as many small histories as the option ``--histories``
says. That is affordable because they are checked in batches.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from typing import Any, Final, assert_never, cast

import pytest
from msgspec.structs import replace

from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import PatternCounterexample
from hearsay.checker.linearizability.near_linear.dispatch import MODELS, dispatch, dispatch_all
from hearsay.checker.model import Model
from hearsay.histories.call import Scalar
from hearsay.histories.columns import Int64s, to_columns
from hearsay.histories.history import History
from hearsay.histories.notation_parser import parse_history
from tests.checker.linearizability.witness import verify
from tests.checker.oracle import is_linearizable
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.checker.random_histories import Shape
from tests.checker.random_objects import (
    SUBJECTS,
    correct_history,
    corrupted_history,
    shuffled_history,
)
from tests.ops import print_history

BATCH: Final = 200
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


@pytest.mark.deep
@pytest.mark.parametrize("name", NEAR_LINEAR)
def test_whatever_is_decided_is_so_by_the_definition(name: str, histories: int) -> None:
    histories_max = 10 * histories
    subject = SUBJECTS[name]
    counts: Counter[str] = Counter()
    makers = (correct_history, corrupted_history, shuffled_history)
    for begin in range(0, histories_max, BATCH):
        rng = random.Random(f"{name} {begin}")
        batch = [
            makers[number % len(makers)](rng, SHAPES[number // len(makers) % len(SHAPES)], subject)
            for number in range(begin, min(begin + BATCH, histories_max))
        ]
        for history, answer in zip(batch, _answers(batch, name), strict=True):
            _require_right(history, answer, subject.model)
            counts[type(answer).__name__] += 1
    assert counts["Linearizable"] > histories_max // 10, counts
    assert counts["PatternCounterexample"] > histories_max // 25, counts


@pytest.mark.deep
@pytest.mark.parametrize("name", NEAR_LINEAR)
def test_large_correct_histories_have_a_witness(name: str) -> None:
    rng = random.Random(name)
    shape = Shape(ops=400, processes=8, values=None, unknown=0.02)
    decided = 0
    for _ in range(4):
        history = correct_history(rng, shape, SUBJECTS[name])
        (answer,) = _answers([history], name)
        assert not isinstance(answer, PatternCounterexample), answer
        if isinstance(answer, Linearizable):
            decided += 1
            order = answer.order().tolist()
            assert verify(history.ops, SUBJECTS[name].model, order) is None
    assert decided or name in {"queue", "stack", "priority-queue", "unordered-queue"}


def _answers(batch: Sequence[History], name: str) -> list[Answer[PatternCounterexample]]:
    """Check all histories in one pass, combined into one in which each has a separate key.

    Each answer refers to operations by their index in their own history.
    """
    ops = [
        replace(op, call=replace(cast("Any", op.call), key=f"h{number}"))
        for number, history in enumerate(batch)
        for op in history.ops
    ]
    columns = to_columns(sorted(ops, key=lambda op: op.invoked))
    answers = dispatch_all(columns, MODEL_OF.get(name, name), INITIAL.get(name))
    of_key = dict(zip(columns.keys, answers, strict=True))
    return [_in_history(of_key[f"h{number}"], columns.index) for number in range(len(batch))]


def _in_history(
    answer: Answer[PatternCounterexample], index: Int64s
) -> Answer[PatternCounterexample]:
    match answer:
        case Linearizable():
            return Linearizable(lambda: index[answer.order()])
        case PatternCounterexample(evidence=evidence, culprits=core, hint=hint):
            return PatternCounterexample(
                evidence=tuple(index[list(evidence)].tolist()),
                culprits=tuple(index[list(core)].tolist()),
                hint=hint,
            )
        case Undecided():
            return answer
        case _:
            assert_never(answer)


def _require_right(
    history: History, answer: Answer[PatternCounterexample], model: Model[Any]
) -> None:
    match answer:
        case Linearizable():
            problem = verify(history.ops, model, answer.order().tolist())
            assert problem is None, f"{problem}\n{print_history(history)}"
        case PatternCounterexample(evidence=evidence, culprits=core):
            assert not is_linearizable(history.ops, model), print_history(history)
            assert set(core) <= set(evidence)
            part = [history.ops[at] for at in evidence]
            assert not is_linearizable(part, model), f"{answer}\n{print_history(history)}"
        case Undecided(reason=reason):
            assert reason


@pytest.mark.deep
@pytest.mark.parametrize("name", sorted(MODELS))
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
        answer = dispatch(history.columns(), name, vocabulary.initial)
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
    assert isinstance(dispatch(right.columns(), name), Linearizable)
    assert isinstance(dispatch(wrong.columns(), name), PatternCounterexample)
    assert isinstance(dispatch(early.columns(), name), PatternCounterexample)


@pytest.mark.deep
def test_one_key_is_checked_like_many() -> None:
    rng = random.Random("one")
    for number in range(40):
        history = corrupted_history(rng, SHAPES[number % 4], SUBJECTS["register"])
        one = dispatch(history.columns(), "register")
        (many,) = _answers([history], "register")
        assert type(one) is type(many)
        if isinstance(one, PatternCounterexample):
            assert one == many


@pytest.mark.parametrize(
    ("initial", "model", "applies"),
    [(3, "queue", False), ("a", "counter", False), (7, "register", True), (None, "no such", False)],
)
def test_history_that_no_algorithm_covers_is_left_alone(
    initial: Scalar, model: str, applies: bool
) -> None:
    columns = to_columns(())
    assert isinstance(dispatch(columns, model, initial), Linearizable) is applies


@pytest.mark.parametrize(
    ("first", "expected"), [('"10"', Linearizable), ('"9"', PatternCounterexample)]
)
def test_priorities_that_are_digits_are_ordered_as_text(first: str, expected: type) -> None:
    puts = '0: enqueue q "9": ok [0, 1]\n0: enqueue q "10": ok [2, 3]\n'
    history = parse_history(f"{puts}0: dequeue q -> {first} [4, 5]")
    assert isinstance(dispatch(history.columns(), "priority-queue"), expected)


def test_a_text_that_was_written_twice_needs_no_search() -> None:
    calls = ['write x "a"', 'append x "b"', 'read x -> "ab"', 'append x "c"', 'read x -> "abc"'] * 3
    lines = [f"0: {call} [{2 * n}, {2 * n + 1}]" for n, call in enumerate(calls)]
    assert isinstance(dispatch(parse_history("\n".join(lines)).columns(), "kv"), Linearizable)


def test_a_wrong_guess_of_the_writer_is_no_violation() -> None:
    # The read saw the first "a". The second one began in time, but follows the "b".
    history = parse_history(
        '0: write x "a" [0, 1]\n0: append x "c" [2, 3]\n1: read x -> "ac" [4, 20]\n'
        '0: write x "b" [5, 6]\n0: write x "a" [7, 8]'
    )
    assert isinstance(dispatch(history.columns(), "kv"), Undecided)


def test_one_append_cannot_extend_two_texts() -> None:
    history = parse_history(
        '0: write x "a" [0, 9]\n1: write x "b" [0, 9]\n2: append x "c" [0, 9]\n'
        '3: read x -> "ac" [0, 9]\n4: read x -> "bc" [0, 9]'
    )
    assert isinstance(dispatch(history.columns(), "kv"), PatternCounterexample)


def test_appends_may_produce_the_initial_text_again() -> None:
    history = parse_history(
        '0: write x "a" [0, 1]\n0: append x "b" [2, 3]\n0: read x -> "ab" [4, 5]'
    )
    assert not isinstance(dispatch(history.columns(), "kv", "ab"), PatternCounterexample)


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
    assert isinstance(dispatch(history.columns(), "kv"), expected)
