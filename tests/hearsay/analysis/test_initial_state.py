"""The initial state comes before everything, and an unknown one raises no false alarm."""

from __future__ import annotations

import random
from collections.abc import Sequence
from copy import copy
from dataclasses import replace
from itertools import combinations, product
from typing import Any

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.analysis.checks import run_checker
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.initial_state import initial_states
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.check import LinearizabilityChecker, find_linearizations
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.checker.unknown_initial_state.any_state import AnyInitialStateChecker
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict, combine
from hearsay.histories.calls.call import Value
from hearsay.histories.calls.keys import keys_of
from hearsay.histories.history import History
from hearsay.histories.initial_state import with_initial_state
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import print_history


def serial(*ops: str) -> History:
    """Return a history of ops such as "0: write x 1", one after another."""
    return parse_history("\n".join(f"{op} [{2 * at}, {2 * at + 1}]" for at, op in enumerate(ops)))


def verdict_of(history: History, **options: Any) -> Verdict:
    spec = check_spec_of(CheckOptions(**options))
    begun = spec.add_initial_state(history)
    return combine(
        run_checker(spec.wrap_for_unknown_initial(checker), begun, Budget())
        for checker in spec.checkers
    )


@pytest.mark.parametrize(
    "condition", ["linearizable", *(condition.value for condition in Condition)]
)
def test_the_initial_value_does_not_come_back(condition: str) -> None:
    first = ("0: read x -> 0", "0: read x -> 0", "1: write x 1", "1: read x -> 1")
    requested = {"model": "register", "consistency_models": (condition,)}
    for initial in ("0", "unknown"):
        wrong = verdict_of(serial(*first, "1: read x -> 0"), initial=initial, **requested)
        assert isinstance(wrong, Invalid)
        assert wrong.anomalies[0].evidence[-1] == 4
        right = verdict_of(serial(*first, "1: read x -> 1"), initial=initial, **requested)
        assert isinstance(right, Valid)


@pytest.mark.parametrize(
    ("requested", "initial", "first", "right", "wrong"),
    [
        ("counter", "5", "increment x 1", "read x -> 6", "read x -> 1"),
        ("list-append", "[5]", "append x 1", "read x -> [5, 1]", "read x -> [1, 5]"),
        ("set", "[5]", "add x 1", "read x -> [1, 5]", "read x -> [1]"),
        ("queue", "[5]", "enqueue x 1", "dequeue x -> 5", "dequeue x -> 1"),
        ("kv", '"a"', 'append x "b"', 'read x -> "ab"', 'read x -> "b"'),
        ("multi-register", "0", "txn { write x 1 }", "txn { read x } -> 1", "txn { read x } -> 0"),
    ],
)
def test_no_sequential_order_puts_anything_before_the_initial_state(
    requested: str, initial: str, first: str, right: str, wrong: str
) -> None:
    options = {"model": requested, "initial": initial, "consistency_models": ("sequential",)}
    assert isinstance(verdict_of(serial(f"0: {first}", f"0: {right}"), **options), Valid)
    assert isinstance(verdict_of(serial(f"0: {first}", f"0: {wrong}"), **options), Invalid)


def test_a_session_sees_the_initial_elements_first() -> None:
    requested = {"workload": "session-guarantees", "initial": "[5]"}
    for seen, expected in (("[5, 1]", Valid), ("[1, 5]", Invalid), ("[1]", Invalid)):
        history = serial("0: append x 1", f"1: read x -> {seen}")
        assert isinstance(verdict_of(history, **requested), expected)


@pytest.mark.parametrize(
    ("workload", "right", "wrong"),
    [("long-fork", "1 | 1", "5 | 1"), ("sequential", "1 | 1", "1 | 5")],
)
def test_an_initial_value_is_no_write(workload: str, right: str, wrong: str) -> None:
    first = "1 | 5" if workload == "long-fork" else "5 | 1"
    for last, expected in ((right, Valid), (wrong, Invalid)):
        reads = (f"1: txn {{ read x; read y }} -> {seen}" for seen in (first, last))
        history = serial("0: write y 1", "0: write x 1", *reads)
        history = replace(history, last_reads_from=FOREVER)
        assert isinstance(verdict_of(history, workload=workload, initial="5"), expected)


def test_a_monotonic_counter_is_never_below_its_initial_value() -> None:
    history = serial("0: increment x 1", "0: increment x 1", "1: read x -> 5", "1: read x -> 7")
    for initial, expected in (("5", Valid), ("unknown", Valid), ("6", Invalid)):
        assert isinstance(verdict_of(history, workload="monotonic", initial=initial), expected)


def test_results_name_only_operations_of_the_history() -> None:
    history = serial("0: read x -> 0", "0: write x 1", "1: read x -> 0")
    verdict = verdict_of(history, model="register", initial="0")
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    assert (anomaly.evidence, anomaly.culprit) == ((1, 2), 2)
    assert "process 2" not in anomaly.explanation
    begun = with_initial_state(history.only((0, 1)), 0, {"write"})
    assert find_linearizations(begun, MODELS["register"](None)) == {"x": (0, 1)}


def lists_of(elements: Sequence[Any], longest: int) -> list[Value]:
    return [items for size in range(1, longest + 1) for items in product(elements, repeat=size)]


BEGINNINGS: dict[str, Sequence[Value]] = {
    "cas-register": (0, 1, 2, 3, True),
    "multi-register": (0, 1, 2),
    "counter": range(-8, 12),
    "list-append": lists_of((0, 1), 3),
    "kv": ("a", "b", "aa", "ab", "ba", "bb"),
    "set": [subset for size in (1, 2, 3) for subset in combinations(range(3), size)],
    "versioned-kv": [(value, version) for value in (0, 1) for version in (1, 2, 3, 4)],
    **dict.fromkeys(("mutex", "owned-mutex", "fenced-mutex", "reentrant-mutex"), ("a", "b", 0, 1)),
    **dict.fromkeys(("queue", "stack", "priority-queue"), lists_of((0, 1, 2), 2)),
}
NEVER_REFUTED = ("reentrant-mutex", "queue", "stack", "priority-queue")


def begun_as(model: Model[Any], history: History) -> Model[Any]:
    """Return a model that begins in the initial state of a history on one key."""
    begun: Any = copy(model)
    begun.initial = initial_states(history, model)[history.ops[0].call.key]
    return begun  # type: ignore[no-any-return]


@pytest.mark.deep
@pytest.mark.parametrize("name", BEGINNINGS)
def test_an_unknown_initial_state_is_checked_like_trying_them_all(
    name: str, histories: int
) -> None:
    model, rng = MODELS[name](None), random.Random(f"unknown {name}")
    functions = CODECS[name].vocabulary.functions | CODECS[name].vocabulary.steps
    sequential = WeakerChecker(model, Condition.SEQUENTIAL)
    refuted = 0
    for number in range(histories // 2 + 30):
        if number >= histories // 2 and (refuted or name in NEVER_REFUTED):
            break
        shape = Shape(ops=5, processes=3, unknown=0.2)
        history = random_history(rng, shape, VOCABULARIES[name], model, rng.choice((0.3, 0.9)))
        keys = sorted({key for op in history.ops for key in keys_of(op.call)})
        begun = [
            with_initial_state(history, dict(zip(keys, values, strict=True)), functions)
            for values in product((None, *BEGINNINGS[name]), repeat=len(keys))
        ]
        verdict = AnyInitialStateChecker(
            LinearizabilityChecker(model), functions, run_checker
        ).check(history, Budget())
        if any(is_linearizable(history.ops, begun_as(model, candidate)) for candidate in begun):
            assert not isinstance(verdict, Invalid), print_history(history)
        if isinstance(verdict, Inconclusive) and name not in NEVER_REFUTED:
            assert "there were no answers" in verdict.detail, print_history(history)
        if isinstance(verdict, Invalid):
            refuted += 1
            if isinstance(
                AnyInitialStateChecker(sequential, functions, run_checker).check(history, Budget()),
                Invalid,
            ):
                assert not any(
                    isinstance(sequential.check(candidate, Budget()), Valid) for candidate in begun
                )
    assert refuted or name in NEVER_REFUTED


@pytest.mark.parametrize(
    ("workload", "first", "right", "wrong"),
    [
        ("set", ("add x 1", "add x 2"), "read x -> [7, 1, 2]", "read x -> [7, 1]"),
        ("counter", ("increment x 1", "read x -> 8"), "read x -> 8", "read x -> 7"),
        ("total-queue", ("enqueue x 1", "dequeue x -> 7"), "dequeue x -> 1", "dequeue x -> 8"),
        ("monotonic", ("increment x 1", "read x -> 8"), "read x -> 8", "read x -> 7"),
        ("wr", ("txn { read x; write x 1 } -> 7",), "txn { read x } -> 1", "txn { read x } -> 7"),
        ("append", ("txn { append x 1 }",), "txn { read x } -> [7, 1]", "txn { read x } -> [1, 7]"),
        ("causal", ("read x -> 7", "write x 1"), "read x -> 1", "read x -> 7"),
    ],
)
def test_an_unknown_initial_state_explains_no_loss(
    workload: str, first: tuple[str, ...], right: str, wrong: str
) -> None:
    for last, expected in ((right, Valid), (wrong, Invalid)):
        history = serial(*(f"0: {op}" for op in (*first, last)))
        assert isinstance(verdict_of(history, workload=workload, initial="unknown"), expected)


def test_a_value_from_outside_a_partial_history_need_not_be_the_initial_one() -> None:
    history = serial("0: txn { write x 2 }", "0: txn { read x } -> 3", "0: txn { read x } -> 2")
    assert isinstance(verdict_of(history, workload="rw-register", initial="unknown"), Valid)


def test_a_queue_that_a_strange_initial_state_would_explain_is_undecided() -> None:
    history = serial("0: enqueue x 1", "0: enqueue x 2", "0: dequeue x -> 2")
    verdict = verdict_of(history, model="queue", initial="unknown")
    assert isinstance(verdict, Inconclusive)
    assert "--initial" in verdict.detail
