"""The evidence for an anomaly shows as few transactions as possible, and each cycle only once."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.check import check
from hearsay.checker.transactions.polygraph.shrink import shrink_txns
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.text.notation_parser import parse_history

OWN_WRITE_MISSED = """
    0: txn { write x 1; write y 1 }     [0, 1]
    0: write z 1                        [2, 3]
    1: txn { read z; write u 1 } -> 1   [4, 5]
    0: read u -> 1                      [6, 7]
    0: read x -> nil                    [8, 9]"""

TORN = """
    0: txn { write x 1; write y 1 }     [0, 9]
    1: txn { read x; read y } -> 1 | nil  [0, 9]"""


def anomalies(text: str, model: str) -> Sequence[Anomaly]:
    verdict = check(parse_history(text), workload="wr", models=[model])
    assert isinstance(verdict, Invalid)
    return verdict.anomalies


@pytest.mark.parametrize("model", ["strong-session-serializable", "strict-serializable"])
def test_cycle_leaves_out_what_a_process_did_in_between(model: str) -> None:
    (anomaly,) = anomalies(OWN_WRITE_MISSED, model)
    assert anomaly.evidence == (0, 4)
    assert (
        anomaly.headline
        == "process 0 read x -> nil, not the 1 that it wrote in an earlier transaction"
    )
    assert anomaly.details[2:4] == (
        "T1 must precede T2: process 0 executed T1, then T2",
        "But T2 must precede T1: T2 read x -> nil, not the 1 that T1 wrote",
    )


def test_a_cycle_that_breaks_several_rules_is_reported_once() -> None:
    (anomaly,) = anomalies(TORN, "serializable")
    assert anomaly.kind == "G-single"
    assert anomaly.explanation == (
        "T2 read y -> nil, not the 1 that T1 wrote, although it saw what T1 wrote to x"
    )
    names = "it also counts as fractured-read and observed-transaction-vanishes"
    assert anomaly.details[-1].endswith(f"such as serializable; {names}")


def test_a_proof_that_nobody_could_follow_is_looked_for_again_further_around() -> None:
    long, short = set(range(40, 50)), {30, 45, 58}

    def fails(rows: tuple[int, ...]) -> bool:
        return long <= set(rows) or short <= set(rows)

    assert set(shrink_txns(range(36, 56), 100, fails)) == short
    short = {26, 45, 65}  # These are the ends of the range that is twice as wide.
    assert set(shrink_txns(range(36, 56), 100, fails)) == short
    assert set(shrink_txns(range(36, 56), 100, lambda rows: {40, 41} <= set(rows))) == {40, 41}


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (
            """
            0: write x 1                                       [0, 9]
            1: txn { read x; read x; write x 2 } -> nil | 1    [0, 9]""",
            "T2 read x -> 1, which T1 wrote, and overwrote it with 2",
        ),
        (
            """
            0: txn { write x 1; read y } -> 1    [0, 1]
            0: txn { write x 2; write y 1 }      [2, 3]""",
            "T1 wrote 1 to x, and T2 overwrote it with 2 (assuming that",
        ),
    ],
)
def test_the_order_of_two_writes_is_claimed_to_be_read_or_assumed(text: str, reason: str) -> None:
    assumed = KeyAssumptions(sequential_keys=True)
    verdict = check(parse_history(text), workload="wr", models=["serializable"], assumed=assumed)
    assert isinstance(verdict, Invalid)
    assert any(reason in line for anomaly in verdict.anomalies for line in anomaly.details)
