"""Each reason why a campaign without a failed run is not valid, and where that reason ends."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.base.units import SECOND
from hearsay.campaign.records import (
    KNOWN,
    NO_EFFECT,
    TOLERATED,
    CampaignRecord,
    CanaryResult,
    EndReason,
    TaskResult,
)
from hearsay.campaign.sampling.values import FAULTS, Choices
from hearsay.campaign.spec import NO_CANARY, Spec
from hearsay.campaign.summary.inconclusive import ANSWERS_MIN, inconclusive_reasons
from hearsay.campaign.summary.table import summary_table
from hearsay.campaign.task import Task
from hearsay.checker.inconclusive.failover import FailoverAttempt, explain_missing_failover
from hearsay.checker.metrics.impact import Impact
from hearsay.histories.cluster.resources import Resource
from tests.hearsay.campaign.findings import findings, task_result

FREE = Choices(fixed={}, values={}, kinds={"kill": (), "partition": ()})
CHOICES = (FREE, replace(FREE, has_named_faults=True))
NO_VERDICT = "no live run with faults reached a verdict"
MOST_LIVE = "most live runs with faults tested too little"
NO_CLOCKS = Impact(used={Resource.CLOCKS: False})
BYPASSED = Impact(used={Resource.PEER_LINKS: False}, bypassed={Resource.PEER_LINKS: "n0 called n1"})


def live(fault: str = "kill", *, system: str = "db.py", **fields: Any) -> Task:
    return Task.of(1, {"system": system, "faults": (fault,)}, live=True, **fields)


def typed(fault: str) -> Task:
    return live(fault, fixed={FAULTS: fault})


def sampled(fault: str) -> Task:
    return live(fault, sampled={FAULTS: fault}, choices_index=0)


def pooled(fault: str) -> Task:
    return replace(sampled(fault), choices_index=1)


def simulated() -> Task:
    return Task.of(1, {}, live=False)


def ran(task: Task, verdict: str = "valid", **fields: Any) -> tuple[Task, TaskResult]:
    return task, replace(task_result(0, verdict), **fields)


def reasons(
    *runs: tuple[Task, TaskResult],
    end: EndReason = EndReason.COMPLETE,
    self_test: CanaryResult | None = None,
    **spec: Any,
) -> list[str]:
    tasks = [replace(task, number=number) for number, (task, _) in enumerate(runs)]
    results = findings(*(replace(result, task=number) for number, (_, result) in enumerate(runs)))
    results.canary = self_test
    record = CampaignRecord(
        file="",
        text="",
        spec=replace(Spec(matrix=(), canary=NO_CANARY), **spec),
        first_fresh=1,
        started="",
        commit=None,
        choices=CHOICES,
    )
    found = inconclusive_reasons(record, tasks, results, end, summary_table(tasks, results))
    return [reason.detail for reason in found]


@pytest.mark.parametrize(
    ("end", "fail_fast", "expected"),
    [
        (EndReason.INTERRUPTED, False, ["the campaign was interrupted", NO_VERDICT]),
        (EndReason.COMPLETE, True, [NO_VERDICT]),
        (EndReason.ENOUGH_FAILURES, False, [NO_VERDICT]),
        (EndReason.ENOUGH_FAILURES, True, []),
    ],
)
def test_only_a_campaign_that_has_failed_fast_may_leave_gaps(
    *, end: EndReason, fail_fast: bool, expected: list[str]
) -> None:
    assert reasons(ran(live(), TOLERATED), end=end, fail_fast=fail_fast) == expected


def test_a_self_test_must_be_made_and_catch_its_bug() -> None:
    caught = CanaryResult(bug="stale-read", seed=0, found=(), runs=1, seconds=1)
    missed = replace(caught, seed=None)
    assert reasons(canary="stale-read") == ["the self-test was not made"]
    assert reasons(canary="stale-read", self_test=missed) == ["the self-test failed"]
    assert reasons(canary="stale-read", self_test=caught) == []


# --- too few runs with a verdict -----------------------------------------------------


def test_faults_may_have_no_effect_in_the_permitted_share_of_the_runs() -> None:
    runs = [ran(simulated(), NO_EFFECT), *[ran(simulated())] * 3]
    assert reasons(*runs, no_effect_percent=25) == []
    assert reasons(*runs, no_effect_percent=24.9) == [
        "no fault took effect in 1 run, which is more than the permitted 24.9%"
        " of the simulated runs"
    ]


def test_a_reason_names_a_kept_run_that_shows_it() -> None:
    other = ran(typed("partition"), run="r/other")
    deleted, kept = (
        ran(typed("partition"), NO_EFFECT, impact=BYPASSED, run=run) for run in ("", "r/1")
    )
    assert reasons(other, deleted)[0].endswith("n0 called n1")
    bypass, misses, *_ = reasons(other, deleted, kept)
    assert bypass.endswith("n0 called n1; see the run r/1")
    assert misses.endswith("of the live runs; see the run r/1")


@pytest.mark.parametrize("verdict", ["valid", "invalid", KNOWN])
def test_half_of_the_runs_may_test_too_little(verdict: str) -> None:
    conclusive, tolerated = ran(live(), verdict), ran(live(), TOLERATED)
    assert reasons(conclusive, tolerated) == []
    assert reasons(conclusive, tolerated, tolerated) == [MOST_LIVE]


def test_live_and_simulated_runs_do_not_make_up_for_each_other() -> None:
    assert reasons(ran(live(), TOLERATED), ran(simulated()), ran(simulated())) == [NO_VERDICT]
    assert reasons(ran(live()), ran(live()), ran(simulated(), TOLERATED)) == [
        "most simulated runs with faults tested too little"
    ]


@pytest.mark.parametrize(
    "wasted",
    [
        pytest.param(ran(sampled("clock"), NO_EFFECT, impact=NO_CLOCKS), id="useless faults"),
        pytest.param(ran(sampled("kill"), TOLERATED, is_overloaded=True), id="too high a rate"),
    ],
)
def test_a_run_that_the_campaign_chose_badly_counts_for_nothing(
    wasted: tuple[Task, TaskResult],
) -> None:
    valid, missed = ran(sampled("kill")), ran(sampled("kill"), NO_EFFECT)
    assert reasons(wasted, wasted, valid, missed) == []
    assert reasons(wasted, wasted, valid, missed, missed) == [MOST_LIVE]


def test_an_overload_is_named_first_if_no_live_run_has_a_verdict() -> None:
    assert reasons(ran(live(), TOLERATED, is_overloaded=True), ran(simulated())) == [
        "the campaign overloaded the system; give it more time, or a low --rate",
        NO_VERDICT,
    ]


# --- something was left out ----------------------------------------------------------


@pytest.mark.parametrize(
    ("task", "injected", "is_reported"),
    [
        pytest.param(typed("partition"), (), True, id="typed"),
        pytest.param(live(), ("partition:ring",), True, id="injected"),
        pytest.param(sampled("kill"), (), True, id="the campaign could have chosen it"),
        pytest.param(pooled("kill"), (), False, id="a pool counts by what was drawn"),
        pytest.param(typed("kill"), (), False, id="no fault needs the links"),
    ],
)
def test_links_out_of_reach_matter_if_a_fault_was_to_break_them(
    *, task: Task, injected: tuple[str, ...], is_reported: bool
) -> None:
    reason = "faults could not reach the links between nodes of db.py: n0 called n1"
    assert reasons(ran(task, faults=injected, impact=BYPASSED)) == [reason] * is_reported


@pytest.mark.parametrize(
    ("task", "is_named"),
    [
        pytest.param(typed("clock:jump"), True, id="typed"),
        pytest.param(pooled("clock"), True, id="from a pool"),
        pytest.param(sampled("clock"), False, id="the campaign's choice"),
        pytest.param(live("clock"), False, id="a default"),
    ],
)
def test_a_fault_that_the_user_has_named_must_apply(*, task: Task, is_named: bool) -> None:
    reason = "clock faults cannot apply to db.py, because no node read its clock"
    assert reasons(ran(task, impact=NO_CLOCKS)) == [reason] * is_named


def test_a_fault_out_of_reach_hides_no_other_that_cannot_apply() -> None:
    no_files = Impact(used={Resource.FILES: False})
    found = reasons(ran(typed("partition"), impact=BYPASSED), ran(typed("power"), impact=no_files))
    assert [reason.partition(" db.py")[0] for reason in found] == [
        "faults could not reach the links between nodes of",
        "power faults cannot apply to",
    ]


@pytest.mark.parametrize(
    ("task", "is_reported"), [(live(), True), (sampled("kill"), True), (pooled("kill"), False)]
)
def test_each_configuration_must_fail_over_unless_its_faults_come_from_a_pool(
    *, task: Task, is_reported: bool
) -> None:
    in_vain = FailoverAttempt(kind="kill", has_failed_over=False, duration_ns=SECOND)
    found = reasons(
        ran(task, impact=Impact(attempts=(replace(in_vain, has_failed_over=True),))),
        ran(replace(task, fixed={"set": ["sync=no"]}), impact=Impact(attempts=(in_vain,))),
    )
    reason = f"no failover was tested: in db.py sync=no, {explain_missing_failover([in_vain])}"
    assert found == [reason] * is_reported


def test_each_system_must_meet_each_goal_in_some_run() -> None:
    found = reasons(
        ran(live(), goals={"version 2": True}),
        ran(live(), goals={"version 2": False}),
        ran(live(system="other.py"), goals={"version 2": False}),
    )
    assert [reason.partition(";")[0] for reason in found] == ["no run tested version 2 in other.py"]


@pytest.mark.parametrize(("planned", "enough"), [(40, 10), (100_000, ANSWERS_MIN)])
def test_a_system_must_answer_many_calls_or_a_quarter_of_those_planned(
    planned: int, enough: int
) -> None:
    first = ran(live(), impact=Impact(served_during=enough - 1), calls_requested=planned)
    assert reasons(first, ran(live(), impact=Impact(served_between=1))) == []
    assert reasons(first) == [
        f"hardly any answers were checked: db.py answered only {enough - 1} calls in total,"
        f" although {planned:,} were planned; it needs more time or more clients"
    ]


@pytest.mark.parametrize(
    ("injected", "ineffective", "used", "futile"),
    [
        ({"power": 3}, {"power": 3}, True, "power"),
        ({"power": 3}, {"power": 2}, True, ""),
        ({"power": 2}, {"power": 2}, True, ""),
        ({"power": 3}, {"power": 3}, False, ""),
        ({"disk:slow": 1, "disk:full": 3}, {"disk:full": 3}, True, "disk:full"),
        ({"disk:slow": 1, "disk:fail-sync": 3}, {"disk:fail-sync": 3}, True, ""),
    ],
)
def test_a_kind_that_applies_must_not_keep_missing_the_system(
    injected: dict[str, int], ineffective: dict[str, int], futile: str, *, used: bool
) -> None:
    impact = Impact(injected=injected, ineffective=ineffective, used={Resource.FILES: used})
    found = [reason.partition(";")[0] for reason in reasons(ran(sampled("kill"), impact=impact))]
    assert found == ([f"none of 3 {futile} faults reached db.py"] if futile else [])
