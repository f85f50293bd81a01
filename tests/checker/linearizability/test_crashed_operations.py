"""Many operations of unknown outcome on one register are searched without a blow-up."""

from __future__ import annotations

import random

import pytest

from benchmarks.object_histories import Case, Fault, object_history
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.answer import (
    Linearizable,
    SearchCounterexample,
    Undecided,
)
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.search.breadth_first import (
    _Entry,
    _Search,
    search_breadth_first,
)
from hearsay.checker.linearizability.search.compiled.answer import CompiledCounterexample
from hearsay.checker.linearizability.search.compiled.encode import encode
from hearsay.checker.linearizability.search.compiled.engine import decide
from hearsay.checker.linearizability.search.compiled.search import search_compiled
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Call, CompareAndSet, Ok, Write
from hearsay.histories.history import History
from hearsay.histories.op import Op, ProcessId, replace_fields
from tests.checker.linearizability.oracle import is_linearizable
from tests.ops import crashed, late_reads, print_history

MODEL = CasRegister()


def few_answered(rng: random.Random) -> list[Op]:
    """Make a history of a three-valued register: about half the calls crash; answers are random."""

    def call() -> Call:
        if rng.random() < 0.4:
            return Write("x", rng.randrange(3))
        return CompareAndSet("x", rng.choice((None, 0, 1, 2)), rng.randrange(3))

    ops = crashed([call() for _ in range(rng.randrange(2, 6))])
    answers = late_reads(
        [rng.choice((None, 0, 1, 2)) for _ in range(rng.randrange(1, 6))], len(ops)
    )
    if rng.random() < 0.5:
        until = Nanos(answers[0].completed + rng.randrange(8))
        answers[0] = replace_fields(
            answers[0], process=ProcessId(20_000), call=call(), outcome=Ok(1), completed=until
        )
    ops = [
        replace_fields(op, invoked=Nanos(10_000 + rng.randrange(8))) if rng.random() < 0.3 else op
        for op in ops
    ]
    ordered = sorted([*ops, *answers], key=lambda op: op.invoked)
    return [replace_fields(op, index=index) for index, op in enumerate(ordered)]


def test_the_search_says_what_the_definition_says(histories: int) -> None:
    rng = random.Random(5)
    bad = 0
    for _ in range(histories):
        ops = few_answered(rng)
        expected = is_linearizable(ops, MODEL)
        found = search_compiled(ops, MODEL, Budget())
        assert isinstance(found, Linearizable if expected else SearchCounterexample), print_history(
            History.of(ops)
        )
        bad += not expected
    assert histories / 20 < bad < histories * 19 / 20, "the histories must be of both sorts"


def test_writes_are_kept_where_a_compare_and_set_does() -> None:
    # If a crashed write or a crashed compare-and-set can explain a read, the search must use the
    # compare-and-set. Trying both would take 90,000 configurations.
    calls: list[Call] = []
    for value in range(4):
        calls += [Write("x", value), CompareAndSet("x", (value + 1) % 4, value)] * 6
    ops = crashed(calls)
    round_about: list[int | None] = [value for _ in range(6) for value in (3, 2, 1, 0)]
    history = [*ops, *late_reads([*round_about, 9], len(ops))]
    answer = decide(encode(history, MODEL).operations, Budget())
    assert isinstance(answer, CompiledCounterexample)
    assert answer.position == len(history) - 1
    assert answer.configurations < 1_000


def test_a_value_that_came_too_often_is_found() -> None:
    case = Case(ops=300, clients=5, crashed=0.02, fault=Fault.WORN_OUT)
    verdict = check(object_history(case, seed=1), MODEL)
    assert isinstance(verdict, Invalid)


def test_comparing_configurations_counts_against_the_budget(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # Otherwise thousands of configurations, none of which covers another, are compared pairwise.
    compared = 0
    covers = _Search._dominates

    def counted(self: _Search[object], better: _Entry, worse: _Entry) -> bool:
        nonlocal compared
        compared += 1
        return covers(self, better, worse)

    monkeypatch.setattr(_Search, "_dominates", counted)
    pairs = [(one, other) for one in range(5) for other in range(5) if one != other]
    calls: list[Call] = [Write("x", 0), *(CompareAndSet("x", *pair) for pair in pairs)]
    ops = crashed(calls)
    history = [*ops, *late_reads([0, 1, 2, 3, 4, 3, 2, 1, 0, 2, 4, 1, 3, 0], len(ops))]
    found = search_breadth_first(history, MODEL, Budget(states_max=2_000))
    assert isinstance(found, Undecided)
    assert compared < 200 * 2_000
