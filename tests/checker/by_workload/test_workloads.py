"""The checker of every workload accepts one correct history and rejects several wrong ones."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import replace

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.base.units import Nanos
from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import Add, Call, Dequeue, Enqueue, Increment, Ok, Read
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, replace_fields
from hearsay.histories.text.notation_parser import parse_history
from tests.ops import op_of

GOOD = {
    "bank": """
        0: transfer bank "a" "b" 3                      [0, 9]
        1: txn { read a; read b } -> 10 | 0         [0, 5]
        1: txn { read a; read b } -> 7 | 3          [6, 8]""",
    "set": """
        0: add s 1                                  [0, 1]
        1: add s 2: unknown (lost)                  [0, ?]
        2: add s 3: failed (no)                     [0, 1]
        0: read s -> [2, 1]                         [2, 3]""",
    "set-full": """
        0: add s 1                                  [0, 5]
        1: read s -> []                             [1, 6]
        2: read s -> [1]                            [1, 4]
        0: read s -> [1]                            [7, 8]
        0: add s 2                                  [9, 10]""",
    "counter": """
        0: increment c 1                            [0, 5]
        1: read c -> 0                              [1, 6]
        2: increment c 5: unknown (lost)            [0, ?]
        1: read c -> 6                              [7, 8]
        1: read c -> 1                              [9, 10]""",
    "unique-ids": """
        0: generate-id g -> 1                       [0, 1]
        1: generate-id g -> 2                       [0, 1]
        1: generate-id g -> true                    [2, 3]""",
    "total-queue": """
        0: enqueue q 1                              [0, 1]
        1: enqueue q 2: unknown (lost)              [0, ?]
        0: dequeue q -> 2                           [2, 3]
        0: dequeue q -> 1                           [4, 5]
        0: dequeue q: nothing                       [6, 7]""",
    "long-fork": """
        7: txn { write x 1; write y 1; write w 1 }  [0, 9]
        0: txn { read x; read y } -> 1 | nil        [0, 9]
        1: txn { read y; read x } -> 1 | 1          [0, 9]
        2: txn { read z; read w } -> nil | 1        [0, 9]""",
    "monotonic": """
        0: read c -> 1                              [0, 2]
        1: read c -> 3                              [1, 3]
        2: read c -> 2                              [1, 9]""",
    "sequential": """
        7: txn { write a 1; write b 1; write c 1 }  [0, 1]
        0: txn { read c; read b; read a } -> nil | 1 | 1   [0, 1]
        1: txn { read c; read b; read a } -> nil | nil | nil   [0, 1]""",
    "causal-reverse": """
        0: write x 1                                [0, 1]
        0: write y 1                                [2, 3]
        1: txn { read x; read y } -> 1 | nil        [0, 9]""",
    "causal": """
        0: write x 1                                [0, 1]
        1: write x 2                                [0, 1]
        0: read x -> 1                              [2, 3]
        1: read x -> 2                              [2, 3]
        0: write y 3                                [4, 5]
        2: read y -> nil                            [6, 7]
        2: read y -> 3                              [8, 9]
        2: read x -> 1                              [10, 11]
        3: write x 4: unknown (lost)                [0, ?]
        4: write x 5: failed (no)                   [0, 1]
        5: read x -> 4                              [12, 13]""",
    "session-guarantees": """
        0: append l 1                               [0, 1]
        1: append l 2                               [0, 1]
        1: read l -> [2]                            [2, 3]
        0: read l -> [2, 1]                         [2, 3]
        2: read l -> []                             [4, 5]
        1: append l 3                               [4, 5]
        3: append l 4: unknown (lost)               [4, ?]
        2: read l -> [2, 1, 3]                      [8, 9]""",
    "log": """
        0: txn log { append log 1; append log 2 }   [0, 9]
        1: txn log { append log 3 }                 [0, 5]
        2: txn log { append log 4 }: unknown (lost) [0, ?]
        3: txn log { append log 5 }: failed (no)    [0, 1]
        1: txn log { append log 6 }                 [6, 9]
        4: read log -> [0]                          [10, 11]
        5: read log -> [0, 3, 1, 2, 6]              [10, 11]
        4: read log -> [3, 6, 4]                    [12, 13]""",
}
BAD = [
    ("bank", "wrong-total", "1: txn { read a; read b } -> 7 | 2   [10, 11]"),
    ("bank", "negative-balance", "1: txn { read a; read b } -> 11 | -1   [10, 11]"),
    ("bank", "missing-balance", "1: txn { read a; read b } -> 10 | nil   [10, 11]"),
    ("set", "lost-element", "0: read s -> [2]   [4, 5]"),
    ("set", "unexpected-element", "0: read s -> [1, 3]   [4, 5]"),
    ("set-full", "lost-element", "0: read s -> [2]   [11, 12]"),
    ("set-full", "stale-read", "0: read s -> []   [11, 12]\n0: read s -> [1, 2]   [13, 14]"),
    ("set-full", "unexpected-element", "0: read s -> [1, 2, 3]   [11, 12]"),
    ("set-full", "duplicated-element", "0: read s -> [1, 2, 1]   [11, 12]"),
    ("counter", "counter-out-of-bounds", "1: read c -> 7   [11, 12]"),
    ("counter", "counter-out-of-bounds", "1: read c -> 0   [11, 12]"),
    ("unique-ids", "duplicate-id", "2: generate-id g -> 2   [4, 5]"),
    ("total-queue", "lost-element", "0: enqueue q 3   [8, 9]"),
    ("total-queue", "duplicated-element", "0: dequeue q -> 1   [8, 9]"),
    ("total-queue", "unexpected-element", "0: dequeue q -> 4   [8, 9]"),
    ("long-fork", "long-fork", "3: txn { read x; read y } -> nil | 1   [0, 9]"),
    ("monotonic", "non-monotonic", "3: read c -> 2   [4, 5]"),
    ("monotonic", "non-monotonic", "0: read c -> 0   [2, 3]"),
    (
        "sequential",
        "missing-predecessor",
        "2: txn { read c; read b; read a } -> 1 | nil | 1 [0, 1]",
    ),
    ("causal-reverse", "causal-reverse", "2: txn { read x; read y } -> nil | 1   [0, 9]"),
    ("causal", "thin-air-read", "5: read x -> 6   [14, 15]"),
    ("causal", "G1a", "5: read x -> 5   [14, 15]"),
    ("causal", "write-causally-missed", "2: read x -> nil   [14, 15]"),
    (
        "causal",
        "write-causally-overwritten",
        "1: read y -> 3 [14, 15]\n1: write y 7 [16, 17]\n1: read y -> 3 [18, 19]",
    ),
    (
        "causal",
        "cyclic-causality",
        "5: read z -> 8 [14, 15]\n5: write z 7 [16, 17]\n"
        "6: read z -> 7 [14, 15]\n6: write z 8 [16, 17]",
    ),
    ("session-guarantees", "monotonic-reads-violation", "2: read l -> [2, 1]   [10, 11]"),
    ("session-guarantees", "monotonic-reads-violation", "2: read l -> [1, 2, 3]   [10, 11]"),
    (
        "session-guarantees",
        "read-your-writes-violation",
        "3: read l -> []  [1, 2]\n9: append l 9 [10, 11]\n9: read l -> [2, 1, 3] [12, 13]",
    ),
    (
        "session-guarantees",
        "monotonic-writes-violation",
        "9: append l 8 [10, 11]\n9: append l 9 [12, 13]\n8: read l -> [2, 1, 3, 9, 8] [14, 15]",
    ),
    (
        "session-guarantees",
        "writes-follow-reads-violation",
        "9: read l -> [2, 1, 3] [10, 11]\n"
        "9: append l 9 [12, 13]\n8: read l -> [2, 1, 9, 3] [14, 15]",
    ),
    ("session-guarantees", "unexpected-element", "5: read l -> [2, 1, 3, 7]   [10, 11]"),
    ("session-guarantees", "unexpected-element", "5: read l -> [2, 1, 3]   [2, 3]"),
    ("session-guarantees", "duplicated-element", "5: read l -> [2, 1, 3, 3]   [10, 11]"),
    ("log", "diverging-logs", "4: read log -> [0, 1]   [14, 15]"),
    ("log", "duplicated-entry", "4: read log -> [4, 4, 3]   [14, 15]"),
    ("log", "unexpected-entry", "4: read log -> [5, 7]   [14, 15]"),
    ("log", "unexpected-entry", "4: read log -> [5, 5]   [14, 15]"),
    (
        "log",
        "lost-entry",
        "4: txn log { append log 8 } [14, 15]\n"
        "4: txn log { append log 9 } [16, 17]\n4: read log -> [4, 4, 9] [18, 19]",
    ),
    (
        "log",
        "out-of-order",
        "4: txn log { append log 8 } [14, 15]\n"
        "4: txn log { append log 9 } [16, 17]\n4: read log -> [4, 4, 9, 8] [18, 19]",
    ),
    (
        "log",
        "torn-batch",
        "4: txn log { append log 8; append log 9 } [14, 15]\n"
        "9: txn log { append log 10 } [14, 15]\n4: read log -> [4, 4, 8, 10, 9] [18, 19]",
    ),
    (
        "log",
        "torn-batch",
        "4: txn log { append log 8; append log 9 } [14, 15]\n4: read log -> [4, 4, 8] [18, 19]",
    ),
]


STRICT: Mapping[str, Checker] = {
    "set-full": SetFullChecker(linearizable=True),
    "total-queue": TotalQueueChecker(exactly_once=True),
}
"""Checkers that are stricter than Jepsen's."""


def checked(workload: str, text: str) -> Verdict:
    checker = STRICT.get(workload) or check_spec_of(CheckOptions(workload=workload)).checkers[0]
    return checker.check(parse_history(text), Budget())


@pytest.mark.parametrize("workload", GOOD)
def test_a_right_history_is_valid(workload: str) -> None:
    assert isinstance(checked(workload, GOOD[workload]), Valid)


@pytest.mark.parametrize(("workload", "kind", "line"), BAD)
def test_one_wrong_line_makes_it_invalid(workload: str, kind: str, line: str) -> None:
    verdict = checked(workload, f"{GOOD[workload]}\n{line}")
    assert isinstance(verdict, Invalid)
    assert {anomaly.kind for anomaly in verdict.anomalies} == {kind}
    assert all(anomaly.evidence for anomaly in verdict.anomalies)


@pytest.mark.parametrize("workload", GOOD)
def test_an_empty_history_proves_nothing(workload: str) -> None:
    assert isinstance(checked(workload, ""), Inconclusive)


def test_a_set_that_was_never_read_is_unknown() -> None:
    assert isinstance(checked("set", "0: add s 1 [0, 1]"), Inconclusive)


def test_a_log_that_was_not_read_to_its_end_is_unknown() -> None:
    text = GOOD["log"] + "\n4: txn log { append log 8 } [14, 15]\n4: read log -> [4, 4] [16, 17]"
    assert isinstance(checked("log", text), Inconclusive)


def test_entries_of_a_log_that_hold_nothing_are_counted() -> None:
    sent = """
        0: txn log { append log nil }                             [0, 5]
        1: txn log { append log 1; append log nil; append log 2 } [0, 5]
        2: txn log { append log nil }: unknown (lost)             [0, ?]
        3: txn log { append log nil }: failed (no)                [0, 5]
        """
    for read in ("[0, nil, 1, nil, 2]", "[0, 1, nil, 2, nil, nil]"):
        assert isinstance(checked("log", f"{sent}4: read log -> {read} [6, 7]"), Valid), read
    for read, kind in (
        ("[0, 1, nil, 2, nil, nil, nil]", "unexpected-entry"),
        ("[0, nil, 1, 2]", "torn-batch"),
    ):
        verdict = checked("log", f"{sent}4: read log -> {read} [6, 7]")
        assert isinstance(verdict, Invalid), read
        assert {anomaly.kind for anomaly in verdict.anomalies} == {kind}


def test_a_register_that_is_written_the_same_twice_shows_nothing_of_causality() -> None:
    assert isinstance(checked("causal", GOOD["causal"] + "\n7: write x 1 [14, 15]"), Inconclusive)


def test_a_queue_element_may_be_with_a_dequeue_that_was_never_answered() -> None:
    text = GOOD["total-queue"] + "\n0: enqueue q 3 [8, 9]\n3: dequeue q: unknown (lost) [8, ?]"
    assert isinstance(checked("total-queue", text), Valid)


def test_stale_reads_are_right_where_nobody_promised_otherwise() -> None:
    text = GOOD["set-full"] + "\n0: read s -> [] [11, 12]\n0: read s -> [1, 2] [13, 14]"
    verdict = SetFullChecker().check(parse_history(text), Budget())
    assert isinstance(verdict, Valid)
    assert verdict.note == "2 elements read; 2 stale elements"


def test_an_element_that_nobody_looked_for_at_the_end_is_not_called_lost() -> None:
    history = parse_history(GOOD["set-full"] + "\n0: read s -> [2] [11, 12]")
    for last_reads_from, kind in (
        (11, "lost-element"),
        (12, "stale-read"),
        (FOREVER, "stale-read"),
    ):
        run = replace(history, last_reads_from=Nanos(last_reads_from))
        verdict = STRICT["set-full"].check(run, Budget())
        assert isinstance(verdict, Invalid)
        assert [anomaly.kind for anomaly in verdict.anomalies] == [kind]


@pytest.mark.parametrize(
    ("more", "kinds"),
    [
        ("0: read s -> [] [11, 12]", {"lost-element", "stale-read"}),
        ("0: read s -> [2] [11, 12]", {"lost-element"}),
        ("0: add t 3 [11, 12]\n0: read t -> [] [13, 14]", {"lost-element"}),
    ],
)
def test_a_lost_element_hides_no_element_that_came_back(more: str, kinds: set[str]) -> None:
    history = parse_history(f"{GOOD['set-full']}\n{more}\n0: read s -> [2] [20, 21]")
    verdict = STRICT["set-full"].check(replace(history, last_reads_from=Nanos(20)), Budget())
    assert isinstance(verdict, Invalid)
    assert {anomaly.kind for anomaly in verdict.anomalies} == kinds
    assert verdict.loss.startswith("1 of "), "the headline must still begin with the loss"


def test_an_element_is_not_lost_if_the_read_invoked_last_has_it() -> None:
    reads = "\n0: read s -> [2] [11, 14]\n1: read s -> [1, 2] [11, 12]"
    verdict = SetFullChecker().check(parse_history(GOOD["set-full"] + reads), Budget())
    assert isinstance(verdict, Valid)
    assert "1 stale element" in verdict.note


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        ("1 at n1: read s -> [1, 2] [11, 12]", Invalid),
        ("1 at n1: read s -> [1, 2] [15, 16]", Invalid),
        ("1 at n0: read s -> [1, 2] [15, 16]", Valid),
        ("1 at n1: read s -> [1, 2] [15, 16]\n0 at n0: read s -> [2] [17, 18]", Invalid),
        ("1: read s -> [1, 2] [15, 16]\n0: read s -> [2] [17, 18]", Invalid),
        ("1 at n0: read s -> [1, 2] [15, 16]\n0 at n0: read s -> [2] [17, 18]", Invalid),
        ("1 at n1: read s -> [2] [15, 16]", Invalid),
    ],
)
def test_the_last_read_at_each_node_of_a_run_is_final(later: str, expected: type) -> None:
    history = parse_history(f"{GOOD['set-full']}\n0 at n0: read s -> [2] [11, 14]\n{later}")
    verdict = SetFullChecker().check(replace(history, last_reads_from=Nanos(11)), Budget())
    assert isinstance(verdict, expected)


def test_the_first_read_without_a_lost_element_shows_when_it_was_lost() -> None:
    text = GOOD["set-full"] + "".join(f"\n0: read s -> [2] [{at}, {at + 1}]" for at in (11, 13, 15))
    verdict = checked("set-full", text)
    assert isinstance(verdict, Invalid)
    (lost,) = verdict.anomalies
    assert lost.evidence == (0, 2, 5)  # Element 1 was added, then seen, then missing.


def test_an_element_may_come_out_twice_where_nobody_promised_otherwise() -> None:
    text = GOOD["total-queue"] + "\n0: dequeue q -> 1 [8, 9]"
    verdict = TotalQueueChecker().check(parse_history(text), Budget())
    assert isinstance(verdict, Valid)
    assert verdict.note.endswith("1 duplicated")


@pytest.mark.parametrize(
    ("last", "expected"),
    [
        ("dequeue q: failed (hangs) [6, 7]", Inconclusive),
        ("dequeue q -> 2 [6, 7]\n0: dequeue q: failed (hangs) [8, 9]", Valid),
        ("dequeue q -> nil [6, 7]", Invalid),
    ],
)
def test_a_run_that_drains_no_queue_cannot_vouch_for_what_is_inside(
    last: str, expected: type
) -> None:
    begun = "0: enqueue q 1 [0, 1]\n0: enqueue q 2 [2, 3]\n0: dequeue q -> 1 [4, 5]"
    run = replace(parse_history(f"{begun}\n0: {last}"), last_reads_from=Nanos(6))
    assert isinstance(TotalQueueChecker().check(run, Budget()), expected)


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        pytest.param("2: read c -> 47 [22, 23]", Valid, id="they agree"),
        pytest.param("2: read c -> 40 [22, 23]", Invalid, id="they differ"),
        pytest.param(
            "3: increment c 1 [19, 30]\n2: read c -> 48 [22, 23]", Valid, id="an increment goes on"
        ),
    ],
)
def test_the_final_reads_of_a_counter_must_agree(second: str, expected: type) -> None:
    increments = "0: increment c 40 [0, 1]\n4: increment c 7: unknown [2, ?]"
    history = parse_history(f"{increments}\n1: read c -> 47 [20, 21]\n{second}")
    run = replace(history, last_reads_from=Nanos(20))
    assert isinstance(CounterChecker().check(run, Budget()), expected)


@pytest.mark.parametrize(("early", "expected"), [(0, Valid), (5000, Invalid)])
def test_an_early_read_in_a_file_may_be_stale_but_not_invented(early: int, expected: type) -> None:
    reads = f"1: read c -> {early} [2, 3]\n2: read c -> 6 [4, 5]"
    history = parse_history(f"0: increment c 6 [0, 1]\n{reads}")
    *others, last = history.ops
    marked = replace(history, ops=(*others, replace_fields(last, final=True)))
    assert isinstance(CounterChecker().check(marked, Budget()), expected)


@pytest.mark.parametrize(
    ("reads", "expected"),
    [
        pytest.param([(0, 1), (2, 3, 4)], Valid, id="2 was compacted"),
        pytest.param([(0, 1), (4,)], Valid, id="all later ones were compacted"),
        pytest.param([(0, 1), (2, 4)], Inconclusive, id="2 and 3 do not both fit"),
        pytest.param([(1, 2, 4)], Invalid, id="3 is lost after a compacted part"),
        pytest.param([(0, 1, 2)], Inconclusive, id="the end was not read"),
    ],
)
def test_a_log_may_compact_entries_before_anybody_reads_them(
    reads: list[tuple[int, ...]], expected: type
) -> None:
    lines = [f"0: txn log {{ append log {entry} }}" for entry in (1, 2, 3, 4)]
    lines += (f"1: read log -> {list(answer)}" for answer in reads)
    history = parse_history("\n".join(f"{line} [{at}, {at}]" for at, line in enumerate(lines)))
    assert isinstance(LogChecker().check(history, Budget()), expected)


def test_only_a_strict_checker_vouches_for_freshness_or_single_delivery() -> None:
    assert "stale" in STRICT["set-full"].guarantee
    assert "stale" not in SetFullChecker().guarantee
    assert "doubled" in STRICT["total-queue"].guarantee
    assert "doubled" not in TotalQueueChecker().guarantee


def test_a_large_bank_shows_only_the_balances_that_changed() -> None:
    read = "txn { " + "; ".join(f"read a{number}" for number in range(20)) + " }"
    others = " | 1" * 19
    verdict = checked("bank", f"0: {read} -> 5{others} [0, 1]\n0: {read} -> 4{others} [2, 3]")
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].details == (
        "in the last correct snapshot: a0 5",
        "changed since: a0 4",
    )


def test_the_wrong_snapshot_of_a_bank_is_shown_beside_the_last_right_one() -> None:
    verdict = checked("bank", GOOD["bank"] + "\n1: txn { read a; read b } -> 7 | 2 [10, 11]")
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].explanation == (
        "process 1 at event 11 saw balances that sum to 9, not 10"
    )
    assert verdict.anomalies[0].details == (
        "snapshot: a 7, b 2",
        "last correct snapshot: a 7, b 3",
        "changed since: b 2",
    )


def test_a_bank_may_be_given_its_total() -> None:
    history = parse_history(GOOD["bank"])
    assert isinstance(BankChecker(total=10).check(history, Budget()), Valid)
    assert isinstance(BankChecker(total=11).check(history, Budget()), Invalid)


SEEDS = range(40)


@pytest.mark.parametrize("seed", SEEDS)
def test_reads_of_a_correct_counter_are_always_within_bounds(seed: int) -> None:
    rng = random.Random(seed)
    total = 0

    def call(_: int) -> Call:
        return Read("c") if rng.random() < 0.5 else Increment("c", rng.randint(-3, 3))

    def answer(call: Call) -> Ok:
        nonlocal total
        total += call.by if isinstance(call, Increment) else 0
        return Ok(total) if isinstance(call, Read) else Ok()

    history = simulated(rng, call, answer)
    assert isinstance(CounterChecker().check(history, Budget()), Valid)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_correct_set_is_valid_and_one_that_forgets_is_not(seed: int) -> None:
    rng = random.Random(seed)
    forgets = seed % 2 == 1
    members: list[int] = []

    def call(number: int) -> Call:
        return Read("s") if rng.random() < 0.6 else Add("s", number)

    def answer(call: Call) -> Ok:
        if isinstance(call, Add):
            assert isinstance(call.element, int)
            members.append(call.element)
            return Ok()
        if forgets and len(members) > 3:
            del members[0]
        return Ok(tuple(rng.sample(members, len(members))))

    history = simulated(rng, call, answer, ops=80)
    verdict = SetFullChecker().check(history, Budget())
    assert isinstance(verdict, Invalid if forgets else Valid)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_drained_queue_is_valid_in_any_order_and_one_that_drops_is_not(seed: int) -> None:
    rng = random.Random(seed)
    drops = seed % 2 == 1
    inside: list[int] = []

    def call(number: int) -> Call:
        return Enqueue("q", number) if number < 30 else Dequeue("q")

    def answer(call: Call) -> Ok:
        if isinstance(call, Enqueue):
            assert isinstance(call.element, int)
            if not drops or call.element != 7:
                inside.append(call.element)
            return Ok()
        return Ok(inside.pop(rng.randrange(len(inside)))) if inside else Ok()

    history = simulated(rng, call, answer, ops=70, processes=1)
    verdict = TotalQueueChecker().check(history, Budget())
    assert isinstance(verdict, Invalid if drops else Valid)


def simulated(
    rng: random.Random,
    call: Callable[[int], Call],
    answer: Callable[[Call], Ok],
    *,
    ops: int = 24,
    processes: int = 4,
) -> History:
    """Make a history in which each call takes effect at one instant within its interval."""
    free = [0] * processes
    plans: list[tuple[int, int, int, int, int]] = []
    for number in range(ops):
        process = rng.randrange(processes)
        invoked = free[process] + rng.randint(1, 9)
        effect = invoked + rng.randint(0, 9)
        free[process] = effect + rng.randint(0, 9)
        plans.append((effect, number, process, invoked, free[process]))
    made: list[tuple[int, int, int, Call, Ok]] = []
    for _, number, process, invoked, completed in sorted(plans):
        requested = call(number)
        made.append((invoked, completed, process, requested, answer(requested)))
    made.sort(key=lambda op: op[:2])
    return History.of(
        op_of(index, process, requested, outcome, (invoked, completed))
        for index, (invoked, completed, process, requested, outcome) in enumerate(made)
    )


ENDED_EARLY = {
    "set": """
        0: add s 1                                  [0, 1]
        1: read s -> []                             [2, 3]""",
    "set-full": """
        0: add s 1                                  [0, 1]
        1: read s -> []                             [2, 3]""",
    "counter": """
        0: increment c 1 -> 1                       [0, 1]
        1: read c -> 0                              [2, 3]""",
    "total-queue": """
        0: enqueue q 1                              [0, 1]
        0: enqueue q 2                              [2, 3]
        1: dequeue q -> 1                           [4, 5]
        1: dequeue q: nothing                       [6, 7]""",
}


@pytest.mark.parametrize("name", ENDED_EARLY)
def test_nothing_is_lost_before_clients_have_looked_for_it(name: str) -> None:
    # An interrupted run has no final reads, so a missing element may only be a replica's lag.
    checker = check_spec_of(CheckOptions(workload=name)).checkers[0]
    history = parse_history(ENDED_EARLY[name])
    for last_reads_from, expected in ((Nanos(0), True), (Nanos(2), True), (FOREVER, False)):
        verdict = checker.check(replace(history, last_reads_from=last_reads_from), Budget())
        assert isinstance(verdict, Invalid) == expected, last_reads_from


def test_element_added_during_the_final_read_may_be_missing() -> None:
    checker = check_spec_of(CheckOptions(workload="set")).checkers[0]
    history = parse_history("0: add s 1 [0, 1]\n1: read s -> [1] [2, 9]\n0: add s 2 [3, 4]")
    verdict = checker.check(history, Budget())
    assert isinstance(verdict, Valid)
    assert verdict.observed.left_out == (("elements added after the last read began", 1),)
