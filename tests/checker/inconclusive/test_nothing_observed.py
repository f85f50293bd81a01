"""A history in which nothing was observed is never checked valid, by any checker.

The tests go through all registered workloads, models and types of call, so new ones are covered
automatically.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import product

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import is_value_model
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Valid, Verdict
from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    Ok,
    Outcome,
    Put,
    Read,
    Release,
    Remove,
    Transfer,
    Txn,
    Value,
    Write,
    function_of,
    functions_of,
    is_valid_answer_count,
    observes,
)
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.history import History
from hearsay.workloads.aliases import WORKLOAD_ALIASES
from hearsay.workloads.catalogue import WORKLOADS, all_checkers
from tests.ops import op_of
from tests.tiers import covering_sample

SAMPLE_CALLS: tuple[Call, ...] = (
    Read(""),
    Write("", 0),
    CompareAndSet("", 0, 0),
    Append("", 0),
    Add("", 0),
    Remove("", 0),
    Contains("", 0),
    Enqueue("", 0),
    Dequeue(""),
    Increment("", 0),
    Acquire("", 0),
    Release("", 0),
    GenerateId(""),
    Put("", 0, 0),
    Transfer("", "", "", 0),
    Txn("", ()),
)
CALLS = (
    *SAMPLE_CALLS,
    Txn("", (Read("x"), Read("y"))),
    Txn("", (Write("x", 1),)),
    Txn("", (Append("x", 1), Read("y"))),
)
NOTHING: tuple[Value, ...] = (None, (), "")
BLIND: dict[str, list[Outcome]] = {
    "refused": [Failed("no")],
    "unknown": [Indeterminate("timed out")],
    "nothing seen": [Ok(*((value,) * count)) for value in NOTHING for count in range(3)],
}
"""Outcomes that reveal nothing about the state."""


def checkers() -> Iterator[tuple[str, Checker]]:
    for name, make in MODELS.items():
        model = make(None)
        yield f"model {name}", LinearizabilityChecker(model)
        for condition in Condition:
            if condition is Condition.SEQUENTIAL or is_value_model(model):
                yield f"{condition.value} {name}", WeakerChecker(model, condition)
    for name in WORKLOAD_ALIASES:
        for checker in check_spec_of(CheckOptions(workload=name)).checkers:
            yield f"history of {name}", checker
    for name, workload in WORKLOADS.items():
        for checker in all_checkers(workload):
            yield f"run of {name}: {checker.name}", checker


CHECKERS = dict(checkers())


def checked(checker: Checker, exchanges: Iterable[tuple[Call, Outcome]]) -> Verdict:
    """Check these calls, made one after the other, each by its own process."""
    history = History.of(
        op_of(number, number, call, outcome, (2 * number, 2 * number + 1))
        for number, (call, outcome) in enumerate(exchanges)
    )
    try:
        return checker.check(history, Budget())
    except (UnknownCall, MalformedHistory) as error:
        return Inconclusive(Cause.NOTHING_TO_CHECK, str(error))


def answers(call: Call, outcome: Outcome) -> bool:
    return not isinstance(outcome, Ok) or is_valid_answer_count(call, len(outcome.values))


@pytest.mark.parametrize(("name", "kind"), covering_sample(product(CHECKERS, BLIND), quick=True))
def test_without_an_observation_nothing_is_valid(name: str, kind: str) -> None:
    exchanges = [
        (call, outcome)
        for call in CALLS
        for outcome in BLIND[kind]
        if answers(call, outcome) and not observes(call, outcome)
    ]
    # Only a successful compare-and-set or lock acquisition is always an observation.
    assert len(exchanges) >= len(CALLS) - 2
    empty = checked(CHECKERS[name], [])
    known = [
        exchange for exchange in exchanges if checked(CHECKERS[name], [exchange, exchange]) != empty
    ]
    for blind in (*([exchange] for exchange in exchanges), known):
        assert not isinstance(checked(CHECKERS[name], blind), Valid), (
            f"{name} counts answers that tell nothing; ask observes (calls/call.py): {blind}"
        )


@pytest.mark.parametrize("name", dict.fromkeys((*WORKLOADS, *WORKLOAD_ALIASES)))
def test_the_calls_of_another_workload_are_never_valid(name: str) -> None:
    spec = check_spec_of(CheckOptions(workload=name))
    known = spec.codec.vocabulary
    for call in CALLS:
        if known.allows(call) or known.steps.issuperset(functions_of(call)):
            continue  # A single step is a transaction, too.
        for count in range(3):
            outcome = Ok(*((1,) * count))
            if answers(call, outcome):
                for checker in spec.checkers:
                    verdict = checked(checker, [(call, outcome)])
                    assert not isinstance(verdict, Valid), (call, outcome)


OBSERVING = {
    "read",
    "cas",
    "put",
    "remove",
    "contains",
    "dequeue",
    "increment",
    "acquire",
    "generate-id",
}
"""The names of the calls whose answers may reveal the state; transactions are not listed."""


@pytest.mark.parametrize("call", SAMPLE_CALLS, ids=function_of)
def test_an_observation_is_an_answer_that_shows_something_of_the_state(call: Call) -> None:
    f = function_of(call)
    ops = [
        op_of(number, 0, call, outcome, (number, number))
        for number, outcome in enumerate(
            [Ok(*values) for values in ((), (None,), ((),), ("",), (False,), (0,), (5,), (True,))]
        )
        if answers(call, outcome)
    ]
    is_observation = [observes(op.call, op.outcome) for op in ops]
    assert any(is_observation) == (f in OBSERVING)
