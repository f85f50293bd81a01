"""A model's answers and states are compared with what clients and files give."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.interface.model import Inconsistent, Model, compare_answer
from hearsay.histories.calls.call import Ok, Read, Txn
from hearsay.histories.calls.values import freeze


@pytest.mark.parametrize(
    ("answer", "outcome", "fits"),
    [
        (1, None, True),
        (None, Ok(), True),
        (True, Ok(), True),
        (1, Ok(), False),
        (None, Ok(1), False),
        (1, Ok(1), True),
        (1, Ok(True), False),
        ([1, 2], Ok((1, 2)), True),
        ([1, 2], Ok((2, 1)), False),
        ([1, 2], Ok(1, 2), True),
        ({1, 2}, Ok((2, 1)), True),
        ({1, 2}, Ok((2, 1, 1)), False),
        ({"a"}, Ok("a"), False),
    ],
)
def test_an_answer_fits_an_outcome(answer: object, outcome: Ok | None, fits: bool) -> None:
    assert (compare_answer(answer, Read("x"), outcome) is None) == fits


def test_a_transaction_answers_a_list_even_for_one_read() -> None:
    txn = Txn("", (Read("x"),))
    assert compare_answer([1], txn, Ok(1)) is None
    assert compare_answer(1, txn, Ok(1)) == Inconsistent("the model would answer 1", answer="1")


def test_a_long_answer_is_told_by_its_difference() -> None:
    long = tuple(range(100))
    told, plain = (compare_answer(long, Read("x"), Ok(seen)) for seen in (long[1:], 7))
    assert told is not None
    assert plain is not None
    assert ", but this answer " in told.reason
    assert plain.reason == f"the model would answer {plain.answer}"


def beginning_as(initial: object) -> Model[Any]:
    model = Model[Any]()
    model.initial = initial
    return model


@pytest.mark.parametrize(
    ("initial", "given", "state"),
    [(None, 1, 1), ("", "a", "a"), (0, 1.5, 1.5), (set(), [1], {1}), ({}, {"a": 1}, {"a": 1})],
)
def test_a_given_state_gets_the_type_of_the_models_own(
    initial: object, given: object, state: object
) -> None:
    converted = beginning_as(initial).state_from(freeze(given))
    assert (converted, type(converted)) == (state, type(state))


def test_a_state_of_another_type_is_refused() -> None:
    with pytest.raises(UserCodeFailed, match="is not a set, as the states of Model are"):
        beginning_as(set()).state_from("a")
