"""Faults and runs are as long as the system's failovers, or as ``--fault-time``, need."""

from __future__ import annotations

import pytest

from hearsay.base.errors import BadOption
from hearsay.base.units import MS, SECOND
from hearsay.campaign.sampling.run_durations import durations_for
from hearsay.campaign.spec import choices_of, default_spec, tasks_of
from hearsay.campaign.task import Task
from hearsay.checker.inconclusive.failover import FailoverAttempt
from hearsay.options.options import RunOptions
from hearsay.worlds.live.plan import resolve

UNKNOWN = {"failover_time_s": 60}


@pytest.mark.parametrize(
    ("faults", "seen", "sizes"),
    [
        ("kill", [], UNKNOWN),
        ("slow", [], {}),
        ("kill", [("power", True, 1)], {}),
        ("kill", [("kill", True, 30)], {"failover_time_s": 60, "time_s": 90}),
        ("kill", [("kill:terminate", True, 1)], UNKNOWN),
        ("partition", [("kill", True, 1)], UNKNOWN),
        ("all", [("kill", True, 1)], UNKNOWN),
        ("pause", [("pause", False, 12)], UNKNOWN),
        ("pause", [("pause", False, 60)], {}),
    ],
)
def test_the_runs_of_a_pair_are_sized_by_the_failovers_of_their_failure_modes(
    faults: str, seen: list[tuple[str, bool, int]], sizes: dict[str, float]
) -> None:
    task = Task.of(0, {"system": "etcd", "nodes": 2, "faults": (faults,), "time_s": 18}, live=True)
    attempts = [
        FailoverAttempt(kind=kind, has_failed_over=has_failed_over, duration_ns=seconds * SECOND)
        for kind, has_failed_over, seconds in seen
    ]
    assert durations_for(task, attempts, seconds_left=300, may_lengthen=True) == sizes
    assert "time_s" not in durations_for(task, attempts, seconds_left=300, may_lengthen=False)


@pytest.mark.parametrize(
    ("failover_ms", "given", "wait_s"),
    [
        (100, {}, 2),
        (700, {}, 5),
        (2_000, {}, None),
        (100, {"failover_time_s": 9}, None),
        (100, {"operation_timeout_ms": 8_000}, None),
    ],
)
def test_a_fast_system_gets_its_faults_faster(
    failover_ms: int, given: dict[str, int], wait_s: int | None
) -> None:
    options = {"faults": ("kill",), **given}
    task = Task.of(0, options, live=True, choices_index=0)
    seen = [FailoverAttempt(kind="kill", has_failed_over=True, duration_ns=failover_ms * MS)]
    sizes = durations_for(task, seen, seconds_left=300, may_lengthen=True)
    assert sizes.get("failover_time_s") == wait_s


def test_a_majority_is_awaited_by_its_limit_and_needs_no_longer_failover_time() -> None:
    task = Task.of(0, {"system": "etcd", "faults": ("kill",), "nodes": 3}, live=True)
    assert durations_for(task, [], seconds_left=300, may_lengthen=True) == {}


@pytest.mark.parametrize("time_s", [31, 33.3, 36, 100])
def test_a_fault_time_that_fits_is_honoured(time_s: float) -> None:
    options = RunOptions(seed=1, faults=("kill",), fault_time="30s", time_s=time_s)
    *faults, _ = resolve(options).schedule.steps
    assert {fault.duration_ns for fault in faults} == {30 * SECOND}
    assert faults[-1].end_ns < time_s * SECOND


@pytest.mark.parametrize(("time_s", "at_events"), [(18, False), (100, True)])
def test_a_fault_time_that_would_be_cut_is_refused(time_s: float, at_events: bool) -> None:
    with pytest.raises(BadOption, match="--fault-time"):
        resolve(RunOptions(seed=1, fault_time="30s", time_s=time_s, at_events=at_events))


@pytest.mark.deep
def test_a_campaign_makes_room_for_its_fault_time_or_refuses_it() -> None:
    typed = {"faults": "kill", "workload": "register", "fault_time": "30s"}
    spec, _ = default_spec(typed, 45)
    for task in tasks_of(spec, 1, choices_of(spec)):
        assert {step.duration_ns for step in resolve(task.options).schedule.fault_steps} == {
            30 * SECOND
        }
    with pytest.raises(BadOption, match="--budget"):
        choices_of(default_spec(typed, 20)[0])
