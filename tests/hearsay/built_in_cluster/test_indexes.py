"""No two writes are acknowledged with the same index of the log."""

from __future__ import annotations

from hearsay.built_in_cluster.adapter.client_log import Attempt, check_indexes
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict


def checked(*indexes: int | None) -> Verdict | None:
    attempts = (Attempt(client="p0", node="n0", departed=0, index=index) for index in indexes)
    return check_indexes({op: [attempt] for op, attempt in enumerate(attempts)})


def test_a_write_that_gets_the_index_of_another_is_a_violation() -> None:
    assert isinstance(verdict := checked(4, 5, None, 4), Invalid)
    assert [anomaly.evidence for anomaly in verdict.anomalies] == [(0, 3)]


def test_attempts_without_an_index_prove_nothing() -> None:
    assert isinstance(checked(5, None, None, 4), Valid)
    assert checked(None, None) is None
