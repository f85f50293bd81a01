"""Transactions that write keys without reading them are valid if some order explains all reads."""

from __future__ import annotations

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.check import check
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.text.notation_parser import parse_history
from tests.tiers import deep_after

FRACTURED = """
    0: txn { write x 1; write y 1 }          [0, 30]
    1: txn { write x 2; write y 2 }          [0, 30]
    2: txn { read x; read y } -> 1 | 2       [0, 30]
    3: write z 1                             [40, 50]
    3: read z -> 1                           [60, 70]"""

STALE = """
    0: write x 7       [0, 1]
    1: write x 8       [2, 3]
    2: read x -> 8     [4, 5]
    3: read x -> 7     [6, 7]"""

DISAGREEING = """
    0: write x 1       [0, 90]
    1: write x 2       [0, 90]
    2: read x -> 1     [0, 1]
    2: read x -> 2     [2, 3]
    3: read x -> 2     [0, 1]
    3: read x -> 1     [2, 3]"""

INTERNAL = """
    0: write x 2                          [0, 1]
    1: txn { write x 1; read x } -> 2     [2, 3]
    2: write x 3                          [4, 5]"""

FORGOTTEN = """
    0: write x 1       [0, 1]
    0: read x -> nil   [2, 3]
    1: read x -> 1     [4, 5]"""

UNSEEN = """
    0: txn { read z; append x 1; append y 1 } -> nil       [0, 9]
    1: txn { read y; append x 2; append z 1 } -> nil       [0, 9]
    2: read y -> [1]                                       [20, 29]
    3: read z -> [1]                                       [20, 29]"""

SKEW_WITHOUT_CYCLE = """
    4: txn { read a; write c 1 } -> nil                    [10, 20]
    5: txn { read b; write c 2 } -> nil                    [10, 20]
    6: txn { read c; write b 1 } -> 1                      [10, 20]
    7: txn { read c; write a 1 } -> 2                      [10, 20]"""


def broken(text: str, model: str, workload: str = "wr") -> Invalid:
    verdict = check(parse_history(text), workload=workload, models=[model])
    assert isinstance(verdict, Invalid)
    return verdict


@pytest.mark.parametrize(
    ("text", "model", "anomaly"),
    [
        (FRACTURED, "read-atomic", "no-atomic-order"),
        (FRACTURED, "serializable", "no-atomic-order"),
        (STALE, "strict-serializable", "no-snapshot-order-realtime"),
        (DISAGREEING, "strong-session-serializable", "no-causal-order-process"),
        (FORGOTTEN, "causal", "missed-past-process"),
    ],
)
def test_the_weakest_model_without_an_order_is_named(text: str, model: str, anomaly: str) -> None:
    assert [found.kind for found in broken(text, model).anomalies] == [anomaly]


@pytest.mark.parametrize(
    ("text", "model"),
    [
        (FRACTURED, "read-committed"),
        (STALE, "strong-session-serializable"),
        (DISAGREEING, "causal"),
        (INTERNAL, "consistent-view"),
        (DISAGREEING, "serializable"),
    ],
)
def test_a_weaker_model_allows_it(text: str, model: str) -> None:
    verdict = check(parse_history(text), workload="wr", models=[model])
    assert isinstance(verdict, Valid)


def test_the_fewest_transactions_are_shown_and_what_speaks_against_each_order() -> None:
    (anomaly,) = broken(FRACTURED, "serializable").anomalies
    assert anomaly.evidence == (0, 1, 2)
    assert anomaly.details[3:] == (
        "T2 precedes T1: T3 read y from T2, so T3 must see T2's writes. "
        "Yet T3 read x -> 1 from T1, not the 2 from T2, so T1 wrote x last",
        "T3 read x from T1, so T3 must see T1's writes",
        "But T3 read y -> 2 from T2, not the 1 from T1",
        "This violates read-atomic, repeatable-read and all stronger levels, such as serializable",
    )


def test_evidence_against_both_orders_is_given_if_neither_is_settled() -> None:
    (anomaly,) = broken(DISAGREEING, "strong-session-serializable").anomalies
    assert anomaly.details[6:9] == (
        "T1 and T2 wrote x, so one must precede the other. But neither is possible:",
        "If T1 precedes T2: T4 read x from T2 and T4 precedes T6 in process 3, "
        "so T6 must see T2's writes. Yet T6 read x -> 1 from T1, not the 2 from T2",
        "If T2 precedes T1: T3 read x from T1 and T3 precedes T5 in process 2, "
        "so T5 must see T1's writes. Yet T5 read x -> 2 from T2, not the 1 from T1",
    )


def test_two_appends_that_nobody_saw_are_a_conflict_all_the_same() -> None:
    (anomaly,) = broken(UNSEEN, "snapshot-isolation", "append").anomalies
    assert anomaly.kind == "no-snapshot-order"
    skew = UNSEEN.replace("append x 2; ", "")
    assert isinstance(check(parse_history(skew), models=["snapshot-isolation"]), Valid)


def test_a_search_without_time_is_inconclusive() -> None:
    budget = Budget(deadline=lambda: True)
    verdict = check(parse_history(FRACTURED), workload="wr", models=["serializable"], budget=budget)
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.TIME_LIMIT


def test_a_search_that_needs_too_much_memory_is_inconclusive() -> None:
    models = ["strict-serializable"]
    assert isinstance(check(parse_history(STALE), workload="wr", models=models), Invalid)
    verdict = check(parse_history(STALE), workload="wr", models=models, budget=Budget(bytes_max=1))
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.MEMORY_LIMIT


def test_a_long_fork_beside_blind_writes_is_parallel_snapshot_isolated() -> None:
    text = FRACTURED.replace("read x; read y } -> 1 | 2", "read x; read y } -> 1 | 1")
    fork = f"""{text}
    4: write p 1                             [0, 30]
    5: write q 1                             [0, 30]
    6: txn {{ read p; read q }} -> 1 | nil   [0, 30]
    7: txn {{ read p; read q }} -> nil | 1   [0, 30]"""
    known = fork[fork.index("4:") :]
    model = "parallel-snapshot-isolation"
    assert isinstance(check(parse_history(known), workload="wr", models=[model]), Valid)
    assert isinstance(check(parse_history(fork), workload="wr", models=[model]), Valid)


@pytest.mark.parametrize(("second", "holds"), [(1, True), (3, False)])
def test_of_repeated_values_one_way_to_tell_them_apart_is_enough(second: int, holds: bool) -> None:
    text = f"""
        0: write x 1             [0, 1]
        1: write x 2             [2, 3]
        2: write x {second}      [4, 5]
        3: read x -> 1           [6, 7]
        4: write x 2             [8, 9]
        3: read x -> 2           [10, 11]"""
    verdict = check(parse_history(text), workload="wr", models=["strict-serializable"])
    assert isinstance(verdict, Valid if holds else Invalid)


@pytest.mark.parametrize(
    ("workload", "one", "other", "anomaly"),
    [
        ("wr", "write x 1; read x } -> 2", "write x 2; read x } -> 1", "G1c"),
        ("wr", "write x 1; read x; write x 2 } -> 2", "read x } -> 2", "future-read"),
        ("append", "append x 1; append x 2 }", "append x 3; read x } -> [1]", "G1b"),
    ],
)
def test_a_read_after_an_own_write_can_break_read_committed(
    workload: str, one: str, other: str, anomaly: str
) -> None:
    text = f"0: txn {{ {one} [0, 9]\n1: txn {{ {other} [0, 9]"
    assert anomaly in [found.kind for found in broken(text, "read-committed", workload).anomalies]


@pytest.mark.parametrize("chained_from", [0, 10**9], ids=["by vector clocks", "by bits"])
def test_a_read_after_an_own_append_adds_to_the_causal_past(
    chained_from: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "hearsay.checker.transactions.polygraph.visibility.VECTOR_CLOCK_TXNS_MIN", chained_from
    )
    text = """
        0: txn { append x 1; append y 1 }             [0, 30]
        1: txn { append x 2; read x } -> [1, 2]       [0, 10]
        1: read y -> nil                              [20, 30]"""
    (found,) = broken(text, "strong-session-causal-cerone", "append").anomalies
    assert found.evidence == (0, 1, 2)


def test_the_note_names_a_weaker_model_than_the_cycle_rules_out() -> None:
    verdict = broken(FORGOTTEN, "strong-session-serializable")
    assert [found.kind for found in verdict.anomalies] == ["G-single-process"]
    assert verdict.note.startswith("the history violates causal, strong-session-read-atomic and")


def test_the_note_does_not_blame_what_only_a_guessed_writer_breaks() -> None:
    # The read may have seen the first write, but the second one ended closer to it.
    history = parse_history("""
        0: write x 1       [0, 1]
        1: read x -> 1     [10, 11]
        2: write x 1       [12, 13]""")
    assert isinstance(check(history, workload="wr", models=["strict-serializable"]), Valid)
    verdict = check(history, workload="wr", models=["serializable"])
    assert isinstance(verdict, Valid)
    assert "breaks" not in verdict.note


@pytest.mark.usefixtures("both_ways")
# Low thresholds make numba compile the checker, which takes 20 s in a new clone.
@pytest.mark.parametrize("both_ways", deep_after(1, ["high", "low"]), indirect=True)
@pytest.mark.parametrize("stale", [STALE, FORGOTTEN, DISAGREEING])
def test_a_stale_read_neither_hides_nor_feigns_broken_isolation(stale: str) -> None:
    alone, both = (
        {anomaly.kind for anomaly in broken(text, "strict-serializable").anomalies}
        for text in (stale, stale + SKEW_WITHOUT_CYCLE)
    )
    assert "no-serial-order" not in alone
    assert both == {*alone, "no-serial-order"}


def test_a_stale_read_hides_no_broken_isolation_if_a_second_model_holds() -> None:
    history = parse_history(FORGOTTEN + SKEW_WITHOUT_CYCLE)
    verdict = check(history, workload="wr", models=["strict-serializable", "read-committed"])
    assert isinstance(verdict, Invalid)
    assert "no-serial-order" in [anomaly.kind for anomaly in verdict.anomalies]


def test_an_unfinished_search_behind_a_stale_read_is_reported() -> None:
    history = parse_history(FORGOTTEN + SKEW_WITHOUT_CYCLE)
    verdict = check(history, workload="wr", budget=Budget(on_violation=lambda: lambda: True))
    assert isinstance(verdict, Invalid)
    assert verdict.undecided
    assert "satisfies serializable was given up" in verdict.undecided.detail
