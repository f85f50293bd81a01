"""The hint about killed lock holders is given only if a second check has proven it."""

from __future__ import annotations

import pytest

from hearsay.checker.by_workload.lock_holders import check_with_killed_holders
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Invalid,
    Observations,
    Valid,
    Verdict,
)
from tests.checker.scenes import at, calls


@pytest.mark.parametrize(
    ("second", "has_hint"),
    [
        (Valid(Observations(used=2, what="answers")), True),
        (Inconclusive(Cause.MEMORY_LIMIT, "too many states"), False),
    ],
)
def test_a_second_check_that_gives_up_suggests_nothing(second: Verdict, *, has_hint: bool) -> None:
    history = calls("acquire l 0 @1, n1: acquire l 1 @5", at(3, "kill"))
    verdicts = iter((Invalid((Anomaly("wrong", "", evidence=(0, 1)),)), second))

    verdict = check_with_killed_holders(history, lambda _: next(verdicts))

    assert isinstance(verdict, Invalid)
    assert bool(verdict.anomalies[0].hint) == has_hint
