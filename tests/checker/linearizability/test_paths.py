"""A verdict depends neither on the size of a history nor on the shortcuts that are taken."""

from __future__ import annotations

import random
from typing import Any

import pytest

from hearsay.checker.interface.base import Budget, Deadline
from hearsay.checker.interface.model import Inconsistent, is_sum_model, is_value_model
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.weaker.conditions import (
    Condition,
    NoSuchCondition,
    WeakerChecker,
)
from hearsay.checker.models.catalogue import MODELS, identify_stock_model
from hearsay.checker.models.counter import Counter
from hearsay.checker.models.preparation import prepare_model
from hearsay.checker.models.queues import Queue
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Call, Ok, Read, Write
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import print_history

SHAPE = Shape(ops=6, processes=3, unknown=0.15)


@pytest.mark.cpu_allowance(2)
@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize("name", VOCABULARIES)
def test_every_path_gives_the_verdict_of_the_definition(name: str, histories: int) -> None:
    """Check the built-in model, and a subclass in which a read resets the object."""
    built_in, rng = VOCABULARIES[name].model(name), random.Random(f"paths {name}")

    def step(_: Any, state: Any, call: Call, outcome: Ok | None) -> Any:
        after = built_in.step(state, call, outcome)
        resets = isinstance(call, Read) and not isinstance(after, Inconsistent)
        return built_in.initial if resets else after

    forgetful: Any = object.__new__(type("Forgetful", (type(built_in),), {"step": step}))
    vars(forgetful).update(vars(built_in))
    for number in range(histories // 5):
        maker = (built_in, forgetful)[number % 2]
        history = random_history(rng, SHAPE, VOCABULARIES[name], maker, rng.choice((0, 0.3)))
        for model in (built_in, forgetful):
            verdict = check(history, model)
            expected = is_linearizable(history.ops, model)
            assert isinstance(verdict, Invalid) != expected, print_history(history)


class Capped(Counter):
    def _delta(self, call: Call) -> int:
        return min(1, super()._delta(call))


class Renamed(CasRegister):
    name = "queue"


class Deaf(CasRegister):
    def step(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        return state if isinstance(call, Write) else super().step(state, call, outcome)


def test_a_model_keeps_only_the_shortcuts_that_were_proved_for_it() -> None:
    filled = Queue()
    filled.initial = ((int, 1),)
    for changed in (Capped(), Deaf(), Renamed(), filled):
        assert identify_stock_model(prepare_model(changed)) is None
    assert not is_sum_model(prepare_model(Capped()))
    assert is_value_model(prepare_model(Renamed()))
    assert all(identify_stock_model(prepare_model(make(None))) for make in MODELS.values())
    with pytest.raises(NoSuchCondition):
        WeakerChecker(Deaf(), Condition.REGULAR).check(
            parse_history("0: read x -> 1 [0, 1]"), Budget()
        )


@pytest.mark.parametrize("condition", Condition)
def test_a_linearizable_history_meets_every_weaker_condition(condition: Condition) -> None:
    model, rng = CasRegister(), random.Random(condition.value)
    for _ in range(3):
        shape = Shape(ops=150, processes=12, unknown=0.03)
        history = random_history(rng, shape, VOCABULARIES["register"], model, 0)
        verdict = WeakerChecker(model, condition).check(history, Budget())
        assert not isinstance(verdict, Invalid), print_history(history)
        assert condition is not Condition.SEQUENTIAL or "linearizable as well" in str(verdict)


def test_keys_that_break_a_tie_in_opposite_ways_are_not_sequential() -> None:
    history = parse_history(
        "0: write x 1 [0, 5]\n1: write y 1 [0, 5]\n0: read y -> 0 [5, 9]\n1: read x -> 0 [5, 9]"
    )
    assert isinstance(check(history, CasRegister(0)), Valid)
    sequential = WeakerChecker(CasRegister(0), Condition.SEQUENTIAL)
    assert isinstance(sequential.check(history, Budget()), Invalid)


def test_the_verdict_is_announced_before_evidence_is_sought_in_a_budget_of_its_own() -> None:
    announced: list[bool] = []

    def explaining() -> Deadline:
        announced.append(True)
        return lambda: True

    text = "0: write x 1 [0, 1]\n0: write x 2 [2, 3]\n0: write x 3 [4, 5]\n1: read x -> {} [6, 7]"
    budget = Budget(on_violation=explaining)
    assert isinstance(check(parse_history(text.format(3)), CasRegister(), budget=budget), Valid)
    assert not announced
    verdict = check(parse_history(text.format(1)), CasRegister(), budget=budget)
    assert announced == [True]
    assert isinstance(verdict, Invalid)
    assert any("may not be minimal" in line for line in verdict.anomalies[0].details)


@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize(("ended", "evidence"), [(3, (1, 4)), (99, (1, 2, 4))])
def test_two_or_three_operations_prove_a_lost_append(ended: int, evidence: tuple[int, ...]) -> None:
    history = parse_history(
        f"0: append x 1 [0, 1]\n1: append x 2 [2, {ended}]\n2: read x -> [1, 2] [4, 5]\n"
        "0: append x 3 [6, 7]\n2: read x -> [1, 3] [8, 9]"
    )
    verdict = check(history, AppendList())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].evidence == evidence
