"""Tests of the times at which anomalies became visible."""

from __future__ import annotations

from hearsay.checker.verdicts.anomaly_times import visible_at, with_anomaly_times
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.text.notation_parser import parse_history

HISTORY = parse_history(
    "0: write x 1 [0, 10]\n1: write x 2: unknown [20, ?]\n2: read x -> 1 [30, 50]"
)


def moments(*anomalies: Anomaly) -> list[int | None]:
    dated = with_anomaly_times(Invalid(anomalies), HISTORY)
    assert isinstance(dated, Invalid)
    return [anomaly.at for anomaly in dated.anomalies]


def anomaly(*evidence: int, at: int | None = None, culprit: int | None = None) -> Anomaly:
    return Anomaly("k", "e", at=at, proof=Operations(evidence, culprit) if evidence else None)


def test_moment_is_the_last_answer_of_the_evidence() -> None:
    assert moments(anomaly(0, 1, 2), anomaly(0)) == [10, 50]


def test_moment_is_the_answer_of_the_culprit_if_there_is_one() -> None:
    assert moments(anomaly(0, 2, culprit=0)) == [10]


def test_without_any_answer_it_is_the_last_call() -> None:
    assert moments(anomaly(1)) == [20]
    unanswered = parse_history("0: write x 1: unknown [0, ?]\n1: write x 2: unknown [20, ?]")
    assert visible_at(anomaly(0, 1), unanswered) == 20


def test_a_known_time_stays_and_an_unknown_one_comes_last() -> None:
    assert moments(anomaly(), anomaly(0, at=99), anomaly(77)) == [99, None, None]


def test_operations_beyond_the_history_are_ignored() -> None:
    assert moments(anomaly(0, 3, culprit=3)) == [10]
