"""A run that is aimed at a given bug gets the faults and settings that trigger this bug."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.units import PPM, Nanos
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.checker.interface.base import Budget
from hearsay.nemesis.faults.clock import ClockRate
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, encode, heal_at
from tests.tiers import soak_after
from tests.zoo.bug_hunt import CORRECT, HuntBudget, hunt
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.guided_swarm import (
    FAULTS_FOR,
    LOW_RATE_HZ,
    OVERLAPPING_FAULTS_MAX,
    guided_plan,
    plan_for_mutant,
)
from tests.zoo.mutant import Need

pytestmark = pytest.mark.deep

SEEDS = range(12)


def plans(*needs: Need) -> list[SimulatedPlan]:
    return [guided_plan(seed, {}, needs) for seed in SEEDS]


@pytest.mark.parametrize("need", FAULTS_FOR, ids=lambda need: need.name)
def test_the_faults_that_are_needed_are_planned(need: Need) -> None:
    kinds = {kind_of(step.fault) for plan in plans(need) for step in plan.schedule.steps}
    assert len(kinds - {"heal-all"}) >= 1
    assert all(set(FAULTS_FOR[need]) == set(plan.options.faults) for plan in plans(need))


def test_the_quiet_period_is_such_that_promises_of_time_can_be_checked() -> None:
    for plan in plans(Need.FAULT_FREE_PERIOD, Need.CRASH):
        timeout = guarantees_of(plan.simulation).time_limits
        assert timeout is not None
        longest = max(step.duration_ns for step in plan.schedule.steps)
        assert longest >= timeout.election_ns


def test_clocks_run_apart_by_no_more_than_nodes_assume() -> None:
    for plan in plans(Need.CLOCK_DRIFT, Need.LEASE_READS):
        allowed = plan.simulation.node["clock_drift_max_ppm"]
        drift = plan.simulation.clock.drift_max_ppm
        assert isinstance(allowed, int)
        assert drift > 0
        assert (PPM + drift) * PPM <= (PPM - drift) * (PPM + allowed)


def test_a_given_schedule_with_wrong_clocks_gets_lease_reads_only_on_request(
    tmp_path: Path,
) -> None:
    drift = TimedFault(at_ns=Nanos(0), duration_ns=Nanos(1), fault=ClockRate(Leader(), -400_000))
    file = tmp_path / "schedule.json"
    file.write_bytes(encode(Schedule(steps=(drift, heal_at(1)))))
    given = {"schedule": str(file)}
    assert {sample_plan(seed, given).options.reads for seed in range(10)} == {"linearizable"}
    assert sample_plan(0, {**given, "reads": "lease"}).options.reads == "lease"


def test_limits_are_small_where_they_are_to_be_reached() -> None:
    for plan in plans(Need.OVERLOAD, Need.PARTITION):
        assert guarantees_of(plan.simulation).backlog_max is not None
        limit, batch = (
            plan.simulation.network.entries_bytes_max,
            plan.simulation.node["batch_bytes_max"],
        )
        assert isinstance(batch, int)
        assert limit is not None
        assert limit > batch
    assert all(plan.simulation.forwarding for plan in plans(Need.GATEWAY))
    assert all(plan.simulation.node["children_max"] == 1 for plan in plans(Need.CHAINS))


def test_requests_are_few_and_faults_overlap_where_that_is_needed() -> None:
    assert {plan.options.rate_hz for plan in plans(Need.LOW_LOAD, Need.FLAPPING)} == {LOW_RATE_HZ}
    overlapping = plans(Need.OVERLAPPING_FAULTS, Need.FLAPPING)
    assert {plan.options.at_once for plan in overlapping} == {OVERLAPPING_FAULTS_MAX}
    assert {plan.options.at_once for plan in plans(Need.FLAPPING)} == {1}


@pytest.mark.full
@pytest.mark.parametrize(
    ("bug", "checker"),
    soak_after(
        5,
        [
            ("old-gossip-postpones", "availability: no leader"),
            ("same-timeout", "availability: election time-outs are not random"),
            ("wraps-empty-anew", "raft: log matching"),
            ("believes-failed-sync", "audits: disk errors are heeded"),
            ("forwards-as-new", "linearizable: nonlinearizable"),
            ("unbounded-queue", "backlog: unbounded backlog"),
        ],
    ),
)
def test_bugs_that_only_a_suspicion_shows_are_caught(bug: str, checker: str) -> None:
    found: set[str] = set()
    for number in range(3):
        one = hunt(bug, number, HuntBudget(runs_max=40, seconds_max=1e9), lambda: 0.0, Budget)
        assert one.caught
        found.update(one.found)
        if checker in found:
            return
    raise AssertionError(f"{checker} is not among {found}")


def test_correct_nodes_get_by_turns_what_every_bug_needs() -> None:
    for number, mutant in enumerate(CATALOGUE.values()):
        plan = plan_for_mutant(number, None, guided=True)
        alike = plan_for_mutant(number, mutant, guided=True)
        assert plan.simulation == alike.simulation
        assert plan.schedule == alike.schedule
        assert plan.options.bug is None
    assert CORRECT not in CATALOGUE
