"""The limit for a majority that needs a degraded node follows from its link and its disk."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.exploration.explorers import explorer_of
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of_run
from hearsay.nemesis.faults.disk import DiskFull, DiskSlow
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import Follower, Leader
from hearsay.nemesis.links.conditions import Throttled
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at


def limit_ns(sickness: Fault) -> int | None:
    steps = (
        TimedFault(at_ns=Nanos(SECOND), duration_ns=Nanos(9 * SECOND), fault=sickness),
        TimedFault(at_ns=Nanos(3 * SECOND), duration_ns=Nanos(7 * SECOND), fault=Kill(Leader())),
        heal_at(10 * SECOND),
    )
    plan = replace(explorer_of("degraded")(6, {}), schedule=Schedule(steps=steps))
    return guarantees_of_run(plan).degraded_commit_ns


@pytest.mark.parametrize(
    ("mild", "severe"),
    [
        (Isolate(Follower(), how=Throttled(90_000)), Isolate(Follower(), how=Throttled(30_000))),
        (DiskSlow(Follower(), Nanos(10 * MS)), DiskSlow(Follower(), Nanos(90 * MS))),
    ],
)
def test_a_slower_node_gets_more_time(mild: Fault, severe: Fault) -> None:
    assert 0 < (limit_ns(mild) or 0) < (limit_ns(severe) or 0)


@pytest.mark.parametrize(
    "sickness",
    [
        Isolate(Follower(), how=Throttled(1_000)),
        DiskSlow(Follower(), Nanos(SECOND)),
        DiskFull(Follower()),
        Kill(Follower()),
    ],
)
def test_there_is_no_limit_unless_a_node_is_slow_but_able_to_take_part(sickness: Fault) -> None:
    assert limit_ns(sickness) is None


@pytest.mark.parametrize("seed", [6, 7, 14, 15])
def test_the_faults_of_a_run_outlast_its_limit(seed: int) -> None:
    plan = explorer_of("degraded")(seed, {})
    *_, kill, _ = plan.schedule.steps
    assert isinstance(kill.fault, Kill)
    assert 0 < (guarantees_of_run(plan).degraded_commit_ns or 0) < kill.duration_ns
