"""A run whose faults hit nothing is inconclusive, also when it is checked again from its files."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay import check
from hearsay.analysis.stored_run import analyze
from hearsay.base.exit_codes import ExitCode
from hearsay.base.units import SECOND, Nanos
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Valid
from hearsay.histories.cluster.event import FaultEnded
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import CrashAt, Kill
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from tests.hearsay.stored import store_run

NEVER = CrashAt(Leader(), count=1_000_000)
"""A crash that never happens: it is due after a million actions of the leader."""


def broken_by(*faults: Fault, lasts_ns: int = SECOND) -> SimulationResult:
    options = RunOptions(seed=1, time_s=5, rate_hz=50, concurrency=5)
    steps = [
        TimedFault(at_ns=Nanos(SECOND * (1 + at)), duration_ns=Nanos(lasts_ns), fault=fault)
        for at, fault in enumerate(faults)
    ]
    schedule = Schedule(steps=(*steps, heal_at(5 * SECOND)))
    return simulate(
        SimulatedPlan(options=options, schedule=schedule, simulation=ClusterOptions(nodes=3))
    )


@pytest.mark.cpu_allowance(2)
def test_a_fault_that_hits_nobody_makes_a_run_inconclusive(tmp_path: Path) -> None:
    simulated = broken_by(NEVER)
    verdicts = simulated.verdicts(Budget())
    ineffective = verdicts["faults"]
    assert isinstance(ineffective, Inconclusive)
    assert ineffective.cause is Cause.NO_EFFECT
    assert "had no effect: no node reached the crash point" in ineffective.detail
    run = store_run(tmp_path, simulated)
    again = analyze(run, Budget())
    assert again.verdicts["faults"] == ineffective
    assert isinstance(again.verdict, Inconclusive)
    as_file = check(run.journal).exit_code
    assert as_file is ExitCode.INCONCLUSIVE


@pytest.mark.cpu_allowance(2)
def test_one_fault_that_took_effect_is_enough() -> None:
    verdict = broken_by(NEVER, Kill(Leader())).verdicts(Budget())["faults"]
    assert isinstance(verdict, Valid)
    assert verdict.observed.used == 1


@pytest.mark.deep
def test_fault_that_holds_until_the_end_reports_its_effect_when_all_is_healed() -> None:
    simulated = broken_by(Isolate(Leader()), lasts_ns=4 * SECOND)
    (ended,) = (event for event in simulated.events if isinstance(event, FaultEnded))
    assert ended.effect
    assert ended.evidence.startswith("dropped ")


@pytest.mark.deep
def test_a_run_that_planned_no_fault_is_not_checked_by_it() -> None:
    assert "faults" not in broken_by().verdicts(Budget())
