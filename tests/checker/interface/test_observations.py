"""Checkers count the answers that they use, and say why they leave out the others."""

from __future__ import annotations

from collections import Counter

import pytest

from hearsay.checker.interface.observations import Tally, anomaly, snapshots, values_by_key
from hearsay.checker.verdicts.severity import Severity
from hearsay.histories.text.notation_parser import parse_history

HISTORY = parse_history("""
    0: read x: failed                    [0, 1]
    0: txn { read x; read y } -> 1 | 2   [2, 3]
    0: txn { read x; write y 3 } -> 1    [4, 5]
    0: write x 4                         [6, 7]""")


@pytest.mark.parametrize(
    ("compared", "used", "left_out"),
    [
        (2, 2, ()),
        (1, 0, (("answers with no other answer to compare with", 1),)),
        (0, 0, (("failed calls", 1),)),
    ],
)
def test_it_takes_two_answers_to_compare(compared: int, used: int, left_out: object) -> None:
    tally = Tally("reads", "read", allowed=Counter(stale=1, late=0))
    tally.record_compared(compared)
    observed = tally.count_observations(parse_history("0: read x: failed [0, 1]"))
    assert (observed.used, observed.left_out, observed.allowed) == (used, left_out, (("stale", 1),))


def test_a_snapshot_is_an_answered_call_that_only_reads() -> None:
    tally = Tally("snapshots", "snapshot")
    assert list(snapshots(HISTORY, tally)) == [(HISTORY.op(1), (("x", 1), ("y", 2)))]
    assert tally.left_out == {"read-write transactions": 1}


def test_a_snapshot_with_two_values_for_a_key_is_left_out() -> None:
    tally = Tally("snapshots", "snapshot")
    assert values_by_key((("x", 1), ("y", 2), ("x", 1)), tally) == {"x": 1, "y": 2}
    assert values_by_key((("x", 1), ("x", True)), tally) is None
    assert tally.left_out == {"transactions that read two values from one key": 1}


def test_a_loss_is_more_severe_than_a_wrong_answer() -> None:
    severities = [anomaly(kind, (), "").severity for kind in ("lost-write", "duplicate")]
    assert severities == [Severity.LOSS, Severity.WRONG_ANSWER]
