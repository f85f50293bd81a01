"""Tests of verdicts in special cases: many keys, tight budgets, crashes, vacuous histories."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.answer import NotLinearizable
from hearsay.checker.linearizability.check import (
    BRIEF_STATES_MAX,
    KeyVerdict,
    LinearizabilityChecker,
    check,
    find_linearizations,
)
from hearsay.checker.linearizability.near_linear.dispatch import decide_near_linear
from hearsay.checker.models.preparation import prepare_model
from hearsay.checker.models.queues import PriorityQueue, Queue, Stack, UnorderedQueue
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.store import KeyValueStore
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.calls.call import Call, Dequeue, Enqueue, Ok, Read, Txn, Write
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearization
from tests.checker.oracles.random_histories import Shape, correct_history
from tests.checker.verdicts.verdicts import holds
from tests.ops import op_of
from tests.tiers import full_after

VALID = {
    "reads see what is there": """
        0: read x -> nil          [1, 2]
        0: write x 1              [3, 4]
        0: read x -> 1            [5, 6]
        0: cas x 1 -> 2: swapped  [7, 8]
        0: cas x 1 -> 3: saw 2    [9, 10]
        0: read x -> 2            [11, 12]
        """,
    "overlapping ops in an order of their own": """
        0: write x 1    [1, 10]
        1: read x -> 1  [2, 3]
        2: read x -> 1  [4, 5]
        """,
    "concurrent reads may disagree": """
        0: write x 1      [1, 10]
        1: read x -> nil  [2, 9]
        2: read x -> 1    [2, 9]
        """,
    "an unknown write that happened late": """
        0: write x 1                      [1, 2]
        1: write x 2: unknown (timed out) [3, ?]
        0: read x -> 1                    [4, 5]
        0: read x -> 1                    [6, 7]
        0: read x -> 2                    [8, 9]
        """,
    "an unknown write that never happened": """
        0: write x 1                      [1, 2]
        1: write x 2: unknown (timed out) [3, ?]
        0: read x -> 1                    [4, 5]
        """,
    "an unknown cas that happened": """
        0: write x 1                 [1, 2]
        1: cas x 1 -> 2: unknown     [3, ?]
        0: read x -> 2               [4, 5]
        """,
    "an unknown cas that found something else": """
        0: write x 1                 [1, 2]
        1: cas x 7 -> 2: unknown     [3, ?]
        0: read x -> 1               [4, 5]
        """,
    "a failed write that nobody saw": """
        0: write x 1           [1, 2]
        1: write x 2: failed   [3, 4]
        0: read x -> 1         [5, 6]
        """,
    "intervals that touch overlap": """
        0: write x 1      [1, 5]
        1: read x -> nil  [5, 6]
        """,
    "an unknown read says nothing": """
        0: write x 1          [1, 2]
        1: read x: unknown    [3, ?]
        0: read x -> 1        [5, 6]
        """,
    "a cas that changes nothing": """
        0: write x 1              [1, 2]
        0: cas x 1 -> 1: swapped  [3, 4]
        0: read x -> 1            [5, 6]
        """,
}

INVALID = {
    "an unknown write happens at most once": """
        0: write x 1: unknown  [1, ?]
        1: read x -> 1         [2, 3]
        1: write x 2           [4, 5]
        1: read x -> 2         [6, 7]
        1: read x -> 1         [8, 9]
        """,
    "an unknown write not before its call": """
        0: read x -> 1         [1, 2]
        1: write x 1: unknown  [3, ?]
        """,
    "a process keeps its order even where its calls touch": """
        0: write x 1    [1, 5]
        0: write x 2    [5, 9]
        1: read x -> 1  [10, 11]
        """,
    "the order of touching calls also holds at an instant": """
        0: write x 1      [5, 5]
        0: read x -> nil  [5, 5]
        """,
    "an unknown call keeps its place in its process": """
        0: read x -> 1         [1, 5]
        0: write x 1: unknown  [5, ?]
        1: read x -> nil       [1, 9]
        """,
    "a cas answers what it found": """
        0: write x 1              [1, 2]
        0: cas x 2 -> 3: swapped  [3, 4]
        """,
    "reads of two processes in opposite orders": """
        0: write x 1    [1, 20]
        1: write x 2    [1, 20]
        2: read x -> 1  [2, 3]
        2: read x -> 2  [4, 5]
        3: read x -> 1  [6, 7]
        """,
}


@pytest.mark.parametrize("name", VALID)
def test_valid_histories_pass_with_a_witness(name: str) -> None:
    history = parse_history(VALID[name])
    assert holds(check(history, CasRegister()))
    orders = find_linearizations(history, CasRegister())
    assert orders is not None
    assert is_linearization(orders["x"], history.ops, CasRegister())


@pytest.mark.parametrize("name", INVALID)
def test_invalid_histories_are_caught_and_have_no_witness(name: str) -> None:
    history = parse_history(INVALID[name])
    verdict = check(history, CasRegister())
    assert isinstance(verdict, Invalid)
    assert isinstance(check(history.only(verdict.anomalies[0].evidence), CasRegister()), Invalid)
    assert find_linearizations(history, CasRegister()) is None


def test_the_initial_value_is_that_of_the_model() -> None:
    history = parse_history("0: read x -> 0 [1, 2]")
    assert isinstance(check(history, CasRegister(0)), Valid)
    assert isinstance(check(history, CasRegister(False)), Invalid)
    assert isinstance(check(history, CasRegister()), Invalid)


def test_each_bad_key_is_named_and_good_keys_are_not() -> None:
    history = parse_history(
        """
        0: write a 1    [1, 2]
        0: write b 1    [3, 4]
        0: write c 1    [5, 6]
        0: read a -> 2  [7, 8]
        0: read b -> 1  [9, 10]
        0: read c -> 3  [11, 12]
        """
    )
    verdict = check(history, CasRegister())
    assert isinstance(verdict, Invalid)
    assert [anomaly.evidence for anomaly in verdict.anomalies] == [(3,), (5,)]
    assert verdict.anomalies[0].explanation.startswith("key a: ")
    assert verdict.anomalies[1].explanation.startswith("key c: ")


def test_a_history_without_an_observation_proves_nothing_and_says_what_it_has() -> None:
    text = "0: write x 1: failed [1, 2]\n1: write x 1 [1, 3]\n2: write x 1: unknown [1, ?]"
    verdict = check(parse_history(text), CasRegister())
    assert verdict == Inconclusive(
        Cause.NOTHING_TO_CHECK,
        "there were no answers that revealed state (left out: answers that revealed "
        "nothing (1), failed calls (1), calls of unknown outcome (1); 1 key, 1 answered op"
        " (by near-linear algorithm))",
    )


def hard_key(key: str, writers: int, first: int = 0) -> str:
    """Return the text of a history on one key whose linearizability is expensive to decide.

    All writes and reads overlap, so the reads rule out no order of the writes. One value is written
    twice, so that the fast algorithms do not apply and a search is needed.
    """
    lines = [f"{first + number}: write {key} {number} [1, 1000]" for number in range(writers)]
    lines.append(f"{first + 49}: write {key} 0 [1, 1000]")
    lines += [
        f"{first + 50 + number}: read {key} -> {number} [1, 2000]" for number in range(writers)
    ]
    lines.append(f"{first + 48}: read {key} -> 1 [2001, 2002]")  # So this write came last.
    return "\n".join(lines)


def test_a_spent_budget_is_unknown_and_says_how_far_it_got() -> None:
    history = parse_history(hard_key("x", 12))
    verdict = check(history, CasRegister(), budget=Budget(states_max=100))
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.MEMORY_LIMIT
    assert "key x is undecided: gave up at op" in verdict.detail
    assert "configurations" in verdict.detail


def test_a_deadline_is_unknown_too() -> None:
    history = parse_history(hard_key("x", 12))
    verdict = check(history, CasRegister(), budget=Budget(deadline=lambda: True))
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.TIME_LIMIT


@pytest.mark.deep
@pytest.mark.parametrize("bad", ["[0, 1]", "[3000, 3001]"])
def test_no_key_is_searched_for_long_once_one_is_invalid(bad: str) -> None:
    def refuse(*_: object) -> list[KeyVerdict]:
        raise AssertionError("the long search has begun")

    history = parse_history(f"{hard_key('x', 20)}\n80: read b -> 1 {bad}")
    verdict = check(history, CasRegister(), map_keys=refuse)
    assert isinstance(verdict, Invalid)
    assert verdict.undecided is not None


def test_a_hard_search_waits_for_the_other_checkers_of_its_run() -> None:
    budgets = []

    class Hard(LinearizabilityChecker[Any]):
        name = "hard"

        def check(self, _: History, budget: Budget) -> Inconclusive:
            budgets.append(budget.states_max)
            return Inconclusive(Cause.MEMORY_LIMIT, "too hard")

    checkers = [Hard(CasRegister()), LinearizabilityChecker(CasRegister())]
    for read, expected in ((2, BRIEF_STATES_MAX), (1, Budget().states_max)):
        history = parse_history(f"0: write x 1 [0, 1]\n0: read x -> {read} [2, 3]")
        run_checks(Evidence(history=history, checkers=checkers), Budget())
        assert max(budgets) == expected


@pytest.mark.parametrize("model", [Queue(), Stack(), PriorityQueue(), UnorderedQueue()])
@pytest.mark.parametrize("values", [3, 9])
@pytest.mark.parametrize("unknown", [8, 9])
def test_counting_shows_that_a_queue_cannot_be_empty(
    model: Model[Any], values: int, unknown: int
) -> None:
    lines = [f"{n}: enqueue q {n % values} [0, 1]" for n in range(9)]
    lines += [f"{n}: dequeue q: unknown [2, ?]" for n in range(unknown)]
    history = parse_history("\n".join((*lines, "9: dequeue q: nothing [3, 4]")))
    answer = decide_near_linear(history.ops, prepare_model(model))
    assert isinstance(answer, NotLinearizable) == (unknown < 9)


def test_a_hard_key_hides_neither_a_bad_key_nor_a_good_one() -> None:
    good = "80: write g 1 [3000, 3001]"
    bad = "80: read b -> 1 [3002, 3003]"
    budget = Budget(states_max=100)
    verdict = check(
        parse_history(f"{hard_key('x', 12)}\n{good}\n{bad}"), CasRegister(), budget=budget
    )
    assert isinstance(verdict, Invalid)
    assert [anomaly.explanation[:6] for anomaly in verdict.anomalies] == ["key b:"]
    verdict = check(parse_history(f"{hard_key('x', 12)}\n{good}"), CasRegister(), budget=budget)
    assert isinstance(verdict, Inconclusive)
    assert "1 key is" in verdict.detail or "key x" in verdict.detail


@pytest.mark.parametrize("seen", [False, True])
def test_thirty_crashed_writes_on_one_key_are_decided(seen: bool) -> None:
    lines = [f"{number}: write x {number % 4}: unknown [{number}, ?]" for number in range(30)]
    if seen:
        lines += [
            f"99: read x -> {number % 4} [{100 + 2 * number}, {101 + 2 * number}]"
            for number in range(25)
        ]
    else:
        lines.append("99: read x -> nil [100, 101]")
    assert holds(check(parse_history("\n".join(lines)), CasRegister()))


def test_a_search_that_crashes_proves_nothing_and_hides_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    step = CasRegister.step

    def broken(self: CasRegister, state: Any, call: Call, outcome: Ok | None) -> Any:
        if call.key == "bad":
            raise ZeroDivisionError("by zero")
        return step(self, state, call, outcome)

    monkeypatch.setattr(CasRegister, "step", broken)
    verdict = check(parse_history("0: write bad 1 [1, 2]\n0: write good 1 [3, 4]"), CasRegister())
    assert verdict == Inconclusive(Cause.CHECKER_CRASHED, "key bad: ZeroDivisionError: by zero")
    verdict = check(parse_history("0: write bad 1 [1, 2]\n0: read x -> 1 [3, 4]"), CasRegister())
    assert isinstance(verdict, Invalid)


def test_many_keys_and_crashes_of_a_correct_register_raise_no_alarm() -> None:
    rng = random.Random(5)
    shape = Shape(ops=2000, processes=10, keys=20, values=None, unknown=0.05)
    history = correct_history(rng, shape)
    checker: Checker = LinearizabilityChecker(CasRegister())
    assert checker.name == "linearizable"
    verdict = checker.check(history, Budget())
    assert isinstance(verdict, Valid)
    assert "; 20 keys, " in verdict.note
    orders = find_linearizations(history, CasRegister())
    assert orders is not None
    for key, part in history.by_key().items():
        assert is_linearization(orders[key], part.ops, CasRegister())


def test_indices_of_a_part_of_a_run_are_those_of_the_run() -> None:
    run = parse_history("0: write y 1 [1, 2]\n0: write x 1 [3, 4]\n0: read x -> 2 [5, 6]")
    part: History = run.by_key()["x"]
    verdict = check(part, CasRegister())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].evidence == (2,)


@pytest.mark.deep
@pytest.mark.parametrize("value", full_after(1, ["made up", "stale", "from the future"]))
def test_a_bad_answer_is_found_among_thousands_and_many_crashed_writes(value: str) -> None:
    # Crashed writes repeat five values so often that no search gets as far as the bad answer.
    shape = Shape(ops=4000, processes=5, values=5, unknown=0.02, failed=0.0)
    ops = list(correct_history(random.Random(4), shape).ops)
    read = next(op for op in ops[3800:] if isinstance(op.call, Read) and isinstance(op.outcome, Ok))
    ops[read.index] = replace(read, outcome=Ok(77))
    if value != "made up":
        among = ops[2000:] if value == "stale" else ops[3900:]
        write = next(
            op for op in among if isinstance(op.call, Write) and isinstance(op.outcome, Ok)
        )
        ops[write.index] = replace(write, call=Write(write.call.key, 77))
    verdict = check(History(tuple(ops)), CasRegister())
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    assert read.index in anomaly.evidence
    assert len(anomaly.evidence) <= 3


def test_hard_keys_in_threads_get_the_same_verdict() -> None:
    # Anomalies are ordered by key, no matter which thread finishes first.
    texts = [
        hard_key(key, writers, first)
        for key, writers, first in (("a", 8, 0), ("b", 7, 100), ("c", 7, 200))
    ]
    stale = "300: read b -> 1 [3002, 3003]\n300: read b -> 2 [3004, 3005]"
    history = parse_history("\n".join([*texts, stale]))

    def in_threads(check: Callable[[str], KeyVerdict], keys: Iterable[str]) -> Iterable[KeyVerdict]:
        with ThreadPoolExecutor(3) as pool:
            return list(pool.map(check, keys))

    verdict = check(history, CasRegister())
    assert isinstance(verdict, Invalid)
    assert check(history, CasRegister(), map_keys=in_threads) == verdict


def test_the_elements_of_a_list_that_was_written_whole_have_an_origin() -> None:
    whole: Any = (1, 2)  # A file from another tool may write a list as one value.
    read = Txn("", (Read("x"),))
    history = History.of(
        [
            op_of(0, 0, Txn("", (Write("x", whole),)), Ok(), (0, 1)),
            op_of(1, 0, read, Ok(whole), (2, 3)),
            op_of(2, 0, read, Ok(None), (4, 5)),
        ]
    )

    verdict = check(history, KeyValueStore())

    assert isinstance(verdict, Invalid)
    assert [anomaly.evidence for anomaly in verdict.anomalies] == [(0, 2)]


def test_the_type_of_an_equal_priority_does_not_outrank_the_next_field() -> None:
    first: Any = (1, 1)
    second: Any = (1.0, 2)
    history = History.of(
        [
            op_of(0, 0, Enqueue("q", second), Ok(), (0, 1)),
            op_of(1, 0, Enqueue("q", first), Ok(), (2, 3)),
            op_of(2, 0, Dequeue("q"), Ok(first), (4, 5)),
        ]
    )
    assert isinstance(check(history, PriorityQueue()), Valid)
