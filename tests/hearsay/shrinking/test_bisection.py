"""The search for the interval in which a failure became nearly certain, on made-up runs."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest

from hearsay.base.units import SECOND
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.shrinking.bisection import (
    RESOLUTION_NS,
    Bisection,
    BranchPoint,
    ContinuationOutcome,
    outcome_of,
)
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.report.synthetic import invalid_report


def search(share: Callable[[float], float], seed: int = 0, inconclusive: float = 0) -> Bisection:
    """Bisect a run of 30 s; ``share`` maps seconds to the probability of the failure."""
    rng = random.Random(seed)
    state = Bisection(anomaly="a: b", points=(BranchPoint(0), BranchPoint(30 * SECOND)))
    while (branch := state.next_branch()) is not None:
        outcome: ContinuationOutcome = (
            "failed" if rng.random() < share(branch.at_ns / 1e9) else "passed"
        )
        if rng.random() < inconclusive:
            outcome = "inconclusive"
        state = state.with_outcome(branch.at_ns, outcome)
    return state


@pytest.mark.parametrize("cause_s", [0.01, 7.3, 29.99])
@pytest.mark.parametrize("inconclusive", [0, 0.2])
def test_a_sudden_cause_is_found_with_few_continuations(
    cause_s: float, inconclusive: float
) -> None:
    found = search(lambda at_s: at_s >= cause_s, inconclusive=inconclusive)
    begin_ns, end_ns = found.interval_ns() or (0, 0)
    assert begin_ns < cause_s * SECOND <= end_ns <= begin_ns + RESOLUTION_NS
    assert sum(point.decided for point in found.points) <= 21


@pytest.mark.parametrize(("before", "after"), [(0.2, 1), (0.5, 1), (0, 0.95)])
def test_luck_seldom_misleads_the_search(before: float, after: float) -> None:
    found = [search(lambda at_s: after if at_s >= 7 else before, seed) for seed in range(100)]
    intervals = filter(None, (bisection.interval_ns() for bisection in found))
    assert sum(begin < 7 * SECOND <= end for begin, end in intervals) >= 90


@pytest.mark.parametrize(
    ("share", "inconclusive", "message"),
    [(1, 0, "needs no planned fault"), (0, 0, "never certain"), (1, 1, "incomplete")],
)
def test_no_interval_is_made_up(share: float, inconclusive: float, message: str) -> None:
    found = search(lambda _: share, inconclusive=inconclusive)
    assert found.interval_ns() is None
    assert found.is_finished == (not inconclusive)
    assert message in found.describe()


@pytest.mark.parametrize(("fault_ns", "end_ns"), [(5, 20), (25, 25)])
def test_the_interval_includes_an_injection_that_was_under_way(fault_ns: int, end_ns: int) -> None:
    state = Bisection(anomaly="a", points=(BranchPoint(10, passed=4), BranchPoint(20, failed=7)))
    assert state.with_outcome(20, "failed", fault_ns).interval_ns() == (10, end_ns)


def test_only_the_same_signature_fails_and_only_a_checked_continuation_passes() -> None:
    invalid = {"checker": invalid_report().verdict}
    assert outcome_of(signatures(invalid)[0], invalid, is_complete=False) == "failed"
    assert outcome_of("a: b", invalid, is_complete=True) == "passed"
    assert outcome_of("a: b", {"a": valid()}, is_complete=False) == "inconclusive"
    for cause, outcome in ((Cause.NO_EFFECT, "passed"), (Cause.TIME_LIMIT, "inconclusive")):
        assert outcome_of("a: b", {"a": Inconclusive(cause, "")}, is_complete=True) == outcome
