"""Each model allows some sequences of operations and forbids others; users can add models."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Choice, Inconsistent, Model
from hearsay.checker.linearizability.check import check
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.models.counter import Counter
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    Contains,
    Dequeue,
    Enqueue,
    GenerateId,
    Increment,
    Ok,
    Put,
    Read,
    Release,
    Remove,
    Scalar,
    Txn,
    Write,
)
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history

Script = Sequence[tuple[Call, tuple[object, ...]]]
TWO = (Enqueue("q", 2), ()), (Enqueue("q", 1), ())

ALLOWED: list[tuple[str, Scalar, Script]] = [
    ("queue", None, (*TWO, (Dequeue("q"), (2,)), (Dequeue("q"), (1,)), (Dequeue("q"), ()))),
    ("stack", None, (*TWO, (Dequeue("q"), (1,)), (Dequeue("q"), (2,)), (Dequeue("q"), ()))),
    ("priority-queue", None, (*TWO, (Dequeue("q"), (1,)), (Dequeue("q"), (2,)))),
    ("unordered-queue", None, (*TWO, (Dequeue("q"), (1,)), (Dequeue("q"), (2,)))),
    ("set", None, ((Add("s", 1), ()), (Contains("s", 1), (True,)), (Remove("s", 1), (True,)))),
    ("list-append", None, ((Append("l", 1), ()), (Append("l", 2), ()), (Read("l"), ((1, 2),)))),
    ("counter", 5, ((Increment("c", -7), ()), (Increment("c", 1), (-1,)), (Read("c"), (-1,)))),
    ("mutex", None, ((Acquire("m", 1), ()), (Release("m", 2), ()), (Acquire("m", 1), ()))),
    ("owned-mutex", None, ((Acquire("m", 1), ()), (Release("m", 1), ()), (Acquire("m", 2), ()))),
    ("reentrant-mutex", None, ((Acquire("m", 1), ()), (Acquire("m", 1), ()))),
    (
        "fenced-mutex",
        None,
        ((Acquire("m", 1), (3,)), (Release("m", 1), ()), (Acquire("m", 2), (4,))),
    ),
    ("semaphore", 3, ((Acquire("m", 1, 2), ()), (Acquire("m", 2, 1), ()))),
    ("unique-ids", None, ((GenerateId("i"), (1,)), (GenerateId("i"), (2,)))),
    (
        "key-value-store",
        None,
        (
            (Txn("", (Append("x", 1), Read("x"), Write("y", 2))), ((1,),)),
            (Txn("", (Read("y"),)), (2,)),
        ),
    ),
    ("multi-register", None, ((Txn("", (Write("x", 1), Read("y"))), (None,)),)),
    (
        "versioned-kv",
        None,
        (
            *((Read("k"), (None,)), (Put("k", "a", 0), (True,)), (Put("k", "b", 0), (False,))),
            *((Put("k", "c", 1), ()), (Read("k"), (("c", 2),))),
        ),
    ),
]

FORBIDDEN: list[tuple[str, Scalar, Script]] = [
    ("queue", None, (*TWO, (Dequeue("q"), (1,)))),
    ("stack", None, (*TWO, (Dequeue("q"), (2,)))),
    ("priority-queue", None, (*TWO, (Dequeue("q"), (2,)))),
    ("unordered-queue", None, (*TWO, (Dequeue("q"), ()))),
    ("set", None, ((Add("s", 1), ()), (Read("s"), ((1, 1),)))),
    ("list-append", None, ((Append("l", 1), ()), (Append("l", 2), ()), (Read("l"), ((2, 1),)))),
    ("counter", 5, ((Increment("c", 1), (5,)),)),
    ("mutex", None, ((Acquire("m", 1), ()), (Acquire("m", 2), ()))),
    ("owned-mutex", None, ((Acquire("m", 1), ()), (Release("m", 2), ()))),
    ("reentrant-mutex", None, ((Acquire("m", 1), ()), (Acquire("m", 2), ()))),
    (
        "fenced-mutex",
        None,
        ((Acquire("m", 1), (3,)), (Release("m", 1), ()), (Acquire("m", 2), (3,))),
    ),
    ("semaphore", 3, ((Acquire("m", 1, 2), ()), (Acquire("m", 2, 2), ()))),
    ("unique-ids", None, ((GenerateId("i"), (1,)), (GenerateId("i"), (1,)))),
    ("key-value-store", None, ((Txn("", (Append("x", 1), Read("x"))), (None,)),)),
    ("multi-register", None, ((Txn("", (Write("x", 1), Read("x"))), (None,)),)),
    ("versioned-kv", None, ((Put("k", "a", 0), (True,)), (Put("k", "b", 0), (True,)))),
    ("versioned-kv", None, ((Put("k", "a", 0), (True,)), (Put("k", "b", 1), (False,)))),
    ("versioned-kv", None, ((Put("k", "a", 0), ()), (Read("k"), (("a", 2),)))),
]


def first_refusal(name: str, initial: Scalar, script: Script) -> int | None:
    """Return the number of the first step that the model refuses, if any."""
    model = MODELS[name](initial)
    state = model.initial
    for number, (call, values) in enumerate(script):
        state = model.step(state, call, Ok(*values))
        if isinstance(state, Inconsistent):
            return number
        assert model.describe(state)
    return None


@pytest.mark.parametrize(("name", "initial", "script"), ALLOWED, ids=[case[0] for case in ALLOWED])
def test_model_allows_legal_histories(name: str, initial: Scalar, script: Script) -> None:
    assert first_refusal(name, initial, script) is None


@pytest.mark.parametrize(
    ("name", "initial", "script"), FORBIDDEN, ids=[case[0] for case in FORBIDDEN]
)
def test_model_forbids_illegal_histories(name: str, initial: Scalar, script: Script) -> None:
    assert first_refusal(name, initial, script) == len(script) - 1


class LossyRegister(Model[int]):
    """A register that may forget a write; it shows how little code a model needs."""

    initial = 0

    def step(self, state: int, call: Call, outcome: Ok | None) -> int | Choice[int] | Inconsistent:
        if isinstance(call, Write) and isinstance(call.value, int):
            return Choice(frozenset({state, call.value}))
        if outcome is None or outcome.values[0] == state:
            return state
        return Inconsistent(f"it held {state}")


def test_a_users_nondeterministic_model_is_searched_like_any_other() -> None:
    lost = "0: write x 1 [1, 2]\n0: read x -> 0 [3, 4]"
    assert isinstance(check(parse_history(lost), LossyRegister()), Valid)
    found_again = f"{lost}\n0: read x -> 1 [5, 6]"
    assert isinstance(check(parse_history(found_again), LossyRegister()), Invalid)


def one_after_another(calls: str) -> History:
    lines = (f"0: {call} [{2 * n}, {2 * n + 1}]" for n, call in enumerate(calls.split(" / ")))
    return parse_history("\n".join(lines))


@pytest.mark.parametrize(
    ("name", "initial", "calls", "is_legal"),
    [
        ("counter", None, "read c -> nil / increment c 1 -> 1", True),
        ("counter", None, "increment c 1 / read c -> true", False),
        ("counter", None, "increment c 1 -> nil / read c -> 1", True),
        ("counter", None, "increment c 1 -> nil / read c -> nil", False),
        ("list-append", None, "read l -> nil", True),
        ("set", None, "add s 1 / read s -> 1", False),
        ("reentrant-mutex", None, "release m 1", False),
        ("fenced-mutex", None, 'acquire m 1 -> "token"', False),
        ("semaphore", None, "acquire m 1 / acquire m 2", False),
        ("kv", "a", 'append x "b" / read x -> "ab"', True),
        ("kv", None, 'read x -> nil / cas x nil -> "a": swapped / read x -> "a"', True),
        ("kv", "a", 'cas x "b" -> "c": mismatch / read x -> "a"', True),
        ("kv", "a", 'cas x "a" -> "c": mismatch', False),
        ("register", 1, "cas x 2 -> 3: mismatch / read x -> 1", True),
        ("register", 1, "cas x 1 -> 3: mismatch", False),
        ("key-value-store", None, "txn { read x; read y } -> [] | nil", True),
        ("key-value-store", None, "txn { read x; read y } -> [] | 1", False),
        ("key-value-store", None, "txn { append x 1; read x } -> []", False),
        ("key-value-store", None, "txn { write x 1; append x 2; read x } -> [2]", True),
        (
            "key-value-store",
            None,
            "txn { append x 1; append x 2; append x 3; read x } -> [1, 2, 3]",
            True,
        ),
    ],
)
def test_a_model_and_its_checker_agree_on_empty_and_odd_answers(
    name: str, initial: Scalar, calls: str, *, is_legal: bool
) -> None:
    history = one_after_another(calls)
    script = [(op.call, op.outcome.values) for op in history.ops if isinstance(op.outcome, Ok)]
    assert (first_refusal(name, initial, script) is None) == is_legal
    assert isinstance(check(history, MODELS[name](initial)), Invalid) != is_legal


@pytest.mark.parametrize(("answer", "effect"), [(5, (5, 2)), (True, None)])
def test_a_counter_tells_the_compiled_search_only_sums_that_are_integers(
    answer: Scalar, effect: tuple[int | None, int] | None
) -> None:
    assert Counter().adds(Increment("c", 2), Ok(answer)) == effect


def test_a_compare_and_set_without_an_answer_may_change_a_text() -> None:
    history = parse_history('0: cas x "a" -> "b": unknown [0, ?]\n1: read x -> "b" [1, 2]')
    assert isinstance(check(history, MODELS["kv"]("a")), Valid)


@pytest.mark.parametrize(("name", "initial"), [("queue", 1), ("counter", "1"), ("semaphore", 1.5)])
def test_a_model_rejects_an_initial_value_that_it_cannot_have(name: str, initial: Scalar) -> None:
    with pytest.raises(ValueError, match=r"initial value|positive integer"):
        MODELS[name](initial)


@pytest.mark.parametrize(
    ("name", "call"),
    [
        ("mutex", Acquire("m", 1, 2)),
        ("semaphore", Read("x")),
        ("unique-ids", Read("x")),
        ("multi-register", Read("x")),
        ("multi-register", Txn("", (Write("x", 1), Append("y", 1)))),
    ],
)
def test_a_model_takes_no_step_that_it_does_not_know(name: str, call: Call) -> None:
    with pytest.raises(UnknownCall):
        first_refusal(name, None, [(call, ())])


def test_a_call_that_the_model_does_not_know_is_an_error_of_whoever_asks() -> None:
    for name, factory in MODELS.items():
        stranger: Call = Read("x") if name == "queue" else Dequeue("x")
        if "queue" in name or name == "stack":
            stranger = Read("x")
        with pytest.raises(UnknownCall):
            factory(None).observes_only(stranger, None)
