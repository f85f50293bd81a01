"""Which calls make up a failure rate.  In a pattern of calls, "." is served and "x" fails."""

from __future__ import annotations

import pytest

from hearsay.base.units import Nanos
from hearsay.driver.ending.failure_rates import Attempt, FailureRates
from hearsay.histories.cluster.event import NotRecovered

NOW = Nanos(1000)


def rates_of(before: str, after: str) -> FailureRates:
    """Return the rates of writes at n0.  In each pattern, call number i begins at time i."""
    rates = FailureRates()
    for pattern, is_before in ((before, True), (after, False)):
        for op, mark in enumerate(pattern):
            rates.record("write", 0, Attempt(op, Nanos(op), mark == "x"), is_before=is_before)
    return rates


def test_a_rise_counts_the_failures_between_two_successes_from_the_given_time_on() -> None:
    rates = rates_of(before="xxx.xx" + "." * 97 + "xxx", after="x.xxxxxx.xx")
    assert rates.rise(since=Nanos(3), now=NOW) == NotRecovered(
        time=NOW, kind="write", since=Nanos(3), ops=(3, 4, 5, 6, 7), out_of=6, share_before=0.02
    )


def test_a_rate_that_is_as_high_as_before_has_not_risen() -> None:
    rates = rates_of(before=".x" * 50, after=".x" * 50)
    assert rates.rise(since=Nanos(0), now=NOW) is None
    assert not rates.may_have_risen(ceased=())


@pytest.mark.parametrize(("calls", "is_suspect"), [(18, True), (19, False)])
def test_a_single_failure_is_suspect_until_enough_calls_have_been_served(
    *, calls: int, is_suspect: bool
) -> None:
    rates = rates_of(before="." * 100, after=".x".ljust(calls, "."))
    assert rates.may_have_risen(ceased=()) == is_suspect
