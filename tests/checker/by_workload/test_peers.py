"""The checkers give the same verdicts on small histories as other tools' tests do."""

from __future__ import annotations

import random

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.text.notation_parser import parse_history

BAD = [
    (
        "bank",
        "wrong-total",
        "0: txn { read a; read b } -> 5 | 5\n0: txn { read a; read b } -> 5 | 4",
    ),
    ("bank", "missing-balance", '0: transfer "" "a" "b" 1\n0: txn { read a; read b } -> 10 | nil'),
    ("bank", "duplicated-balance", "0: txn { read a; read b; read a } -> 5 | 5 | 0"),
    ("bank", "missing-balance", '0: txn { read a; read b } -> 5 | "5"'),
    ("set", "lost-element", "0: add s 1\n0: read s -> []\n0: add t 1"),
    ("set-full", "lost-element", "0: add s 1\n0: read s -> []"),
    (
        "counter",
        "impossible-sum",
        "0: increment c 10\n{open 5}\n{open -1}\n{open -1}\n0: read c -> 11",
    ),
    ("counter", "impossible-sum", "{open 700000000}\n{open 900000000}\n0: read c -> 800000000"),
    ("counter", "counter-out-of-bounds", "0: increment c 1 -> 1\n0: increment c 1 -> 1"),
    ("counter", "counter-out-of-bounds", "0: increment c 1\n0: read c -> nil"),
    ("total-queue", "lost-element", "0: enqueue a 1\n{open b}\n0: dequeue a: nothing"),
    (
        "total-queue",
        "lost-element",
        "0: enqueue a 1\n0: enqueue a 1\n{open a}\n0: dequeue a: nothing",
    ),
    ("total-queue", "lost-element", "0: enqueue a 1\n0: enqueue a 1\n0: dequeue a -> 1"),
    (
        "long-fork",
        "long-fork",
        "1: write x 1\n1: write y 1\n1: write z 1\n"
        "0: txn { read x; read y; read z } -> 1 | 1 | nil\n"
        "0: txn { read z; read x; read y } -> 1 | 1 | nil",
    ),
    ("causal-reverse", "causal-reverse", "0: add s 1\n0: add s 2\n1: read s -> [2]"),
    ("causal-reverse", "causal-reverse", "0: write s 1\n0: write s 2\n1: read s -> [2]"),
    (
        "causal-reverse",
        "causal-reverse",
        "0: write x 1\n5: write y 2: unknown\n1: txn { read x; read y } -> nil | 2",
    ),
    ("monotonic", "non-monotonic", "0: increment c 5 -> 5\n0: read c -> 4"),
    (
        "monotonic",
        "non-monotonic-keys",
        "0: txn { read x; read y } -> 1 | 0 [0, 9]\n1: txn { read x; read y } -> 0 | 1 [0, 9]",
    ),
    (
        "monotonic",
        "non-monotonic-keys",
        "0: txn { read x; read y } -> 2 | 1 [0, 9]\n1: txn { read y; read z } -> 2 | 1 [0, 9]\n"
        "2: txn { read z; read x } -> 2 | 1 [0, 9]\n3: txn { read z; read x } -> 2 | 2 [0, 9]",
    ),
]
"""Invalid histories, as (workload, expected kind of anomaly, history).

Calls without times come one after the other.
"""

GOOD = [
    ("bank", "0: txn { read a; read b } -> 0.1 | 0.7\n0: txn { read a; read b } -> 0.3 | 0.5"),
    (
        "bank",
        'x: transfer p "a" "b" 1\n0: txn p { read a; read b } -> 5 | 5\n0: txn q { read c } -> 3\n'
        "0: txn p { read a; read b } -> 4 | 6",
    ),
    ("set", "0: add s 1\n1: add t 1\n0: read s -> [1]"),
    ("set", "0: add s 1\n0: add s 2\n0: remove s 1 -> true\n0: read s -> [2]"),
    ("set-full", "0: add s 1\n0: add s 2\n0: remove s 1 -> true\n0: read s -> [2]"),
    (
        "counter",
        "0: increment c 10\n{open 5}\n{open -1}\n{open -1}\n0: read c -> 15\n0: read c -> 8",
    ),
    ("counter", "{open 700000000}\n{open 900000000}\n0: read c -> 1600000000"),
    ("total-queue", "0: enqueue a 1\n0: enqueue a 2\n{open a}\n0: dequeue a -> 2"),
    ("causal-reverse", "0: write x 1\n0: write x 2\n1: txn { read x; read y } -> 2 | nil"),
    (
        "monotonic",
        "0: txn { read x; read y } -> 1 | 0 [0, 9]\n1: txn { read x; read y } -> 0 | 0 [0, 9]\n"
        "2: txn { read x; read y } -> 1 | 1 [0, 9]",
    ),
]

UNDECIDED = [
    (
        "long-fork",
        "1: write x 1\n1: write y 1\n1: write x 2\n"
        "0: txn { read x; read y } -> 1 | 1\n0: txn { read x; read y } -> 2 | 1",
    ),
    ("session-guarantees", "0: append l 1\n1: append l 1\n0: read l -> [1, 1]"),
    ("total-queue", "0: enqueue a 1\n0: enqueue a 2"),
    ("monotonic", "0: increment c 2 -> 2\n0: increment c -1 -> 1"),
    ("set", "0: add s 1\n0: add t 1"),
]


def checked(checker: Checker, text: str, budget: Budget | None = None) -> Verdict:
    lines = []
    for number, line in enumerate(text.replace("x: ", "0: ").splitlines()):
        if line.startswith("{open "):
            what = line[6:-1]
            call = f"dequeue {what}" if what.isalpha() else f"increment c {what}"
            lines.append(f"{100 + number}: {call}: unknown [{2 * number}, ?]")
        elif line.endswith("unknown"):
            lines.append(f"{line} [{2 * number}, ?]")
        else:
            lines.append(line if "[0, 9]" in line else f"{line} [{2 * number}, {2 * number + 1}]")
    return checker.check(parse_history("\n".join(lines)), budget or Budget())


@pytest.mark.parametrize(("workload", "kind", "text"), BAD)
def test_history_that_a_peer_forbids_is_invalid(workload: str, kind: str, text: str) -> None:
    verdict = checked(check_spec_of(CheckOptions(workload=workload)).checkers[0], text)
    assert isinstance(verdict, Invalid), verdict
    assert {anomaly.kind for anomaly in verdict.anomalies} == {kind}


@pytest.mark.parametrize(("workload", "text"), GOOD)
def test_history_that_a_peer_allows_is_valid(workload: str, text: str) -> None:
    verdict = checked(check_spec_of(CheckOptions(workload=workload)).checkers[0], text)
    assert isinstance(verdict, Valid), verdict


@pytest.mark.parametrize(("workload", "text"), UNDECIDED)
def test_undecidable_history_is_unknown(workload: str, text: str) -> None:
    assert isinstance(
        checked(check_spec_of(CheckOptions(workload=workload)).checkers[0], text), Inconclusive
    )


def test_omission_is_reported_with_its_reason() -> None:
    text = "0: txn { read a; read b } -> 5 | 5\n0: read a -> 5\n0: txn { read a; write b 1 } -> 5"
    verdict = checked(BankChecker(total=10), text)
    assert isinstance(verdict, Valid)
    assert verdict.observed.left_out == (
        ("read-write transactions", 1),
        ("plain reads outside a transaction", 1),
    )
    assert verdict.note == (
        "1 snapshot; 2 accounts; left out: read-write transactions (1), "
        "plain reads outside a transaction (1)"
    )


def test_too_many_possible_sums_leave_a_counter_undecided() -> None:
    rng = random.Random(1)
    text = "\n".join(f"{{open {rng.randrange(10**9, 10**12)}}}" for _ in range(30))
    text += f"\n0: read c -> {10**12}"
    verdict = checked(CounterChecker(), text, Budget(states_max=100))
    assert isinstance(verdict, Inconclusive)
    assert "too many possible sums" in verdict.detail


@pytest.mark.parametrize("seed", range(30))
def test_a_sum_is_possible_exactly_if_some_choice_of_changes_gives_it(seed: int) -> None:
    rng = random.Random(seed)
    scale = rng.choice([1, 10**8])
    changes = [scale * rng.randint(-9, 9) for _ in range(rng.randint(0, 7))]
    sums = {0}
    for by in changes:
        sums |= {total + by for total in sums}
    text = "0: increment c 3\n" + "".join(f"{{open {by}}}\n" for by in changes)
    for value in {*sums, *(scale * number for number in range(-20, 20))}:
        verdict = checked(CounterChecker(), f"{text}0: read c -> {value + 3}")
        assert isinstance(verdict, Valid if value in sums else Invalid), (changes, value)
