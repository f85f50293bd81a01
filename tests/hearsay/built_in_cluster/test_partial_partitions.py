"""The built-in cluster serves while some node reaches a majority, simulated and live."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from math import inf
from pathlib import Path

import pytest
from msgspec import structs

import hearsay
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND
from hearsay.built_in_cluster.simulated.exploration.sampled_settings import NodeSettings, PlanDraft
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.guarantees import stall_max_s
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.stalls import STALLS
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from tests.tiers import deep_after, full_after, soak_after
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.process import planted_live

BUG = "campaigns-without-pulling"
FAULTS = (("partition:hub",), ("partition:hub",), ("partition:sieve",), ("partition", "kill"))
SEEDS = [*deep_after(0, range(4)), *full_after(0, range(4, 24)), *soak_after(0, range(24, 200))]


def long_partition(seed: int) -> SimulatedPlan:
    """Return a run whose partition outlasts the stall that its cluster is allowed."""
    rng = derive_rng(seed, "partial")
    election_ns = rng.choice((600, 800, 1000)) * MS
    timing: NodeSettings = {
        "election_timeout_min_ns": election_ns,
        "election_timeout_max_ns": election_ns * rng.choice((3, 4)) // 2,
        "heartbeat_interval_ns": election_ns // 3,
        "entries_max": rng.choice((8, 256)),
    }
    faults = FAULTS[seed % len(FAULTS)]
    given = {"faults": faults, "nodes": rng.choice((4, 5, 5, 5, 5, 7)), "workload": "register"}

    def adjust(fault_s: int, draft: PlanDraft) -> PlanDraft:
        fault_ns = fault_s * SECOND
        return replace(
            draft,
            options=structs.replace(draft.options, time_s=fault_s + 8.0, rate_hz=6.0),
            node=draft.node | timing,
            network=NetworkOptions(),
            disk=DiskOptions(sync_max_ns=3 * MS),
            pace=FaultTiming(
                duration_min_ns=fault_ns,
                duration_max_ns=fault_ns,
                interval_ns=2 * fault_ns,
                recovery_ns=0,
                tail_ns=0,
            ),
            rare_event_probability=0.0,
            concurrent_faults=len(faults),
        )

    allowed_s = stall_max_s(sample_plan(seed, given, adjust=partial(adjust, 1)))
    assert allowed_s is not None
    return sample_plan(seed, given, adjust=partial(adjust, round(allowed_s) + 3))


def is_constrained_election(plan: SimulatedPlan) -> bool:
    return any(getattr(step.fault, "isolates_leader", False) for step in plan.schedule.steps)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_simulated_cluster_serves(seed: int) -> None:
    verdicts = simulate(long_partition(seed)).verdicts(Budget())
    assert isinstance(verdicts[STALLS], Valid)
    assert not any(isinstance(verdict, Invalid) for verdict in verdicts.values())


def assert_partial_stall(verdict: Verdict) -> None:
    assert isinstance(verdict, Invalid)
    assert "although a node could reach a majority" in verdict.anomalies[0].explanation


@pytest.mark.full
def test_a_simulated_node_that_campaigns_without_pulling_stalls_the_cluster() -> None:
    """The plans are those of ``hearsay simulate``, whose faults are usually too short for that."""
    plans = (sample_plan(seed, {"faults": ("partition:hub",), "nodes": 5}) for seed in range(100))
    quick = (
        plan for plan in plans if is_constrained_election(plan) and (stall_max_s(plan) or inf) < 15
    )
    verdicts = (simulate(plan, CATALOGUE[BUG]).verdict_of(STALLS, Budget()) for plan in quick)
    assert_partial_stall(next(verdict for verdict in verdicts if not isinstance(verdict, Valid)))


def live_verdict(seed: int, store: Path, bug: str | None = None) -> Verdict:
    with planted_live(bug) if bug else nullcontext():
        result = hearsay.run(
            nodes=5,
            faults="partition:hub",
            time=22,
            rate=40,
            seed=seed,
            set={"election_timeout_ms": 500},
            bug=bug,
            store=store,
        )
    assert result.impact is not None
    assert result.impact.injected["partition:hub"] > result.impact.ineffective["partition:hub"]
    return result.verdicts[STALLS]


@pytest.mark.live
@pytest.mark.soak  # Five nodes need about two cores, and the other tiers run two tests on each.
@pytest.mark.parametrize("seed", range(20))
def test_a_live_cluster_serves(seed: int, tmp_path: Path) -> None:
    assert isinstance(live_verdict(seed, tmp_path), Valid)


@pytest.mark.live
@pytest.mark.full
@pytest.mark.usefixtures("zoo")
def test_a_live_node_that_campaigns_without_pulling_stalls_the_cluster(tmp_path: Path) -> None:
    assert_partial_stall(live_verdict(0, tmp_path, BUG))
