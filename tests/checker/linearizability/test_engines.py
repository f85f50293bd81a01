"""Each engine decides what it is there for, and the compiled search comes last."""

from __future__ import annotations

import pytest

from benchmarks.object_histories import Case, Fault, object_history
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability import engines
from hearsay.checker.linearizability.answer import Linearizable, SearchCounterexample, Undecided
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.engines import PythonSearch, decide, is_hard
from hearsay.checker.linearizability.search.depth_first import DepthFirstSearch
from hearsay.checker.linearizability.witness import verify
from hearsay.checker.models.counter import Counter
from hearsay.checker.models.queues import Queue
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.sets import SetModel
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.text.notation_parser import parse_history

MODEL = CasRegister()


@pytest.mark.deep
@pytest.mark.parametrize(
    ("case", "engine"),
    [
        (Case(ops=3_000, clients=25, values=None, crashed=0.01), "near-linear algorithm"),
        (Case(ops=80_000, clients=5), "search"),
        (Case(ops=10_000, clients=25), "compiled search"),
    ],
    ids=str,
)
def test_a_verdict_names_the_cheapest_engine_that_suffices(case: Case, engine: str) -> None:
    verdict = check(object_history(case, seed=1), MODEL)
    assert isinstance(verdict, Valid)
    assert verdict.note.endswith(f"answered ops (by {engine})")


def test_the_breadth_first_search_refutes_where_many_calls_have_crashed() -> None:
    ops = object_history(Case(ops=200, clients=5, crashed=0.2, fault=Fault.MIXED_UP), seed=1).ops
    budget = Budget(states_max=10_000)
    assert is_hard(DepthFirstSearch(ops, MODEL).run(budget))
    assert isinstance(PythonSearch()(ops, MODEL, budget), SearchCounterexample)


def test_calls_that_took_effect_as_they_began_are_decided_however_late_they_returned() -> None:
    items = [n * n % 7 for n in range(40)]
    lines = [f"{n}: enqueue q {item} [{n}, {100 - n}]" for n, item in enumerate(items)]
    lines += [f"{n}: dequeue q -> {item} [{200 + n}, {200 + n}]" for n, item in enumerate(items)]
    verdict = check(parse_history("\n".join(lines)), Queue(), budget=Budget(states_max=5_000))
    assert isinstance(verdict, Valid)


def test_the_depth_first_search_goes_on_where_its_budget_ended() -> None:
    ops = object_history(Case(ops=300, clients=5), seed=1).ops
    search = DepthFirstSearch(ops, MODEL)
    assert is_hard(search.run(Budget(states_max=10)))
    assert is_hard(search.run(Budget(bytes_max=20_000)))
    late = search.run(Budget(deadline=lambda: True))
    assert isinstance(late, Undecided)
    assert late.cause is Cause.TIME_LIMIT
    assert search.run(Budget()) == DepthFirstSearch(ops, MODEL).run(Budget())


@pytest.mark.deep
def test_all_keys_share_the_budget_of_python(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engines, "PYTHON_STATES_MAX", 30_000)
    ops = object_history(Case(ops=2_000, clients=15), seed=1).ops
    search = PythonSearch()
    first, *_, last = (search(ops, MODEL, Budget()) for _ in range(4))
    assert isinstance(first, Linearizable)
    assert is_hard(last)


def test_crashed_calls_that_are_never_tried_cost_no_budget() -> None:
    lines = [f"{n}: increment c {n}: unknown [0, ?]" for n in range(1, 100)]
    lines += [f"0: increment c 1 [{2 * n}, {2 * n + 1}]" for n in range(100)]
    search = DepthFirstSearch(parse_history("\n".join(lines)).ops, Counter())
    assert isinstance(search.run(Budget(states_max=200)), Linearizable)


def test_the_orders_of_the_elements_of_a_set_make_one_order() -> None:
    ops = object_history(Case(model="set", ops=1_000, clients=50, values=20), seed=1).ops
    answer, engine = decide(ops, SetModel(), Budget(), PythonSearch())
    assert isinstance(answer, Linearizable)
    assert engine == "search"
    verify(ops, SetModel(), answer.order)


def test_tied_calls_on_different_elements_keep_their_order() -> None:
    history = parse_history(
        "0: add x 1 [0, 5]\n1: add x 2 [0, 5]\n"
        "0: contains x 2 -> false [5, 9]\n1: contains x 1 -> false [5, 9]"
    )
    assert isinstance(check(history, SetModel()), Invalid)
