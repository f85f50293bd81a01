"""A campaign that overloads a system lowers its rate, and tolerates that run."""

from __future__ import annotations

import pytest

from hearsay import RunResult
from hearsay.campaign.records import TOLERATED
from hearsay.campaign.sampling.rates import RateLimits
from hearsay.campaign.task import Task
from hearsay.campaign.workers.tolerance import verdict_in_campaign
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.history import History


def task_at(rate_hz: int, *, is_sampled: bool = True, system: str = "etcd") -> Task:
    sampled = {"rate": str(rate_hz)} if is_sampled else {}
    given = {"rate_hz": float(rate_hz), "system": system}
    return Task.of(0, given, live=True, choices_index=0, sampled=sampled)


@pytest.mark.parametrize(
    ("causes", "task", "verdict"),
    [
        ([Cause.BACKLOG], task_at(400), TOLERATED),
        ([Cause.FEW_ANSWERS], task_at(400), TOLERATED),
        ([Cause.BACKLOG], task_at(400, is_sampled=False), "inconclusive"),
        ([Cause.BACKLOG], task_at(1), "inconclusive"),
        ([Cause.BACKLOG, Cause.NOT_SERVING], task_at(400), "inconclusive"),
    ],
)
def test_an_overload_is_tolerated_only_if_the_campaign_can_lower_the_rate(
    causes: list[Cause], task: Task, verdict: str
) -> None:
    verdicts = {cause.name: Inconclusive(cause, "") for cause in causes}
    run = RunResult(verdicts=verdicts, history=History(()), options=task.options)
    assert verdict_in_campaign(run, task) == verdict


def test_later_runs_of_that_system_stay_below_the_lowest_rate_that_was_too_high() -> None:
    limits = RateLimits()
    limits.record_overload(task_at(100))
    limits.record_overload(task_at(1500))

    assert limits.options_for(task_at(400)) == {"rate_hz": 25}
    assert limits.options_for(task_at(20)) == {}
    assert limits.options_for(task_at(400, is_sampled=False)) == {}
    assert limits.options_for(task_at(400, system="redis")) == {}
