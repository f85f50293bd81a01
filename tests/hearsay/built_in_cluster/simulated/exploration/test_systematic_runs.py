"""The explorers reach the states that they aim at, and blame no correct node there."""

from __future__ import annotations

import pytest

from hearsay.base.names import NodeId
from hearsay.built_in_cluster.simulated.exploration.degradations import SCENARIOS
from hearsay.built_in_cluster.simulated.exploration.explorers import explorer_of
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import (
    WORKLOAD_CASES,
    WorkloadCase,
)
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.system_under_test.gossip_raft.core.replication.pull_limits import PullLimits
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.workloads.catalogue import WORKLOADS
from tests.tiers import full_after
from tests.zoo.patch import Patch, applied

MISTAKES = {
    "branches": Patch(Rules, "is_dead_branch", "common.index < commit", "False"),
    "resizes": Patch(Puller, "_next_source", "leader is not None and self._state", "self._state"),
    # Its call always ends before a large entry has crossed a thin link.
    "degraded": Patch(PullLimits, "begin_call", "2 * self._open.timeout", "0"),
    "aged": Patch(
        StateMachine,
        "apply",
        "session = entry.session",
        "session = entry.session; entry.index == 1_000 and self._answers.clear()",
    ),
}


@pytest.mark.full
@pytest.mark.parametrize("explorer", MISTAKES)
def test_an_explorer_finds_a_mistake_that_needs_its_states(explorer: str) -> None:
    def fails(seed: int) -> bool:
        return isinstance(simulate(explorer_of(explorer)(seed, {})).verdict(Budget()), Invalid)

    with applied((MISTAKES[explorer],)):
        seed = next(filter(fails, range(60)))
    assert not fails(seed)


@pytest.mark.deep
@pytest.mark.usefixtures("zoo")
@pytest.mark.parametrize(
    ("bug", "first_seed"),
    full_after(
        1,
        [
            ("slow-leader-stays", 0),
            ("keeps-stuck-source", 2),
            ("full-leader-stays", 3),
            ("pre-vote-drops-chunks", 4),
            ("keeps-large-log", 4),
            ("ignores-late-entries", 6),
        ],
    ),
)
def test_a_scenario_with_sick_nodes_shows_its_bug(bug: str, first_seed: int) -> None:
    def fails(seed: int, planted: str | None) -> bool:
        plan = explorer_of("degraded")(seed, {"bug": planted})
        return isinstance(simulate(plan).verdict(Budget()), Invalid)

    seeds = range(first_seed, first_seed + 3 * len(SCENARIOS), len(SCENARIOS))
    seed = next(seed for seed in seeds if fails(seed, bug))
    assert not fails(seed, None)


@pytest.mark.deep
@pytest.mark.usefixtures("zoo")
@pytest.mark.parametrize("given", [{"time_s": 20.0}, {"nodes": 5}], ids=str)
def test_a_scenario_with_sick_nodes_survives_the_users_options(given: dict[str, float]) -> None:
    plan = explorer_of("degraded")(3, {"bug": "full-leader-stays", **given})
    assert isinstance(simulate(plan).verdict(Budget()), Invalid)


def test_consecutive_seeds_go_through_all_workloads_and_their_options() -> None:
    runs = [explorer_of("workloads")(seed, {}).options for seed in range(len(WORKLOAD_CASES))]
    assert {run.workload for run in runs} == set(WORKLOADS)
    assert {"lease", "mixed"} <= {run.reads for run in runs}

    settings = {
        (run.workload, *setting) for run in runs for setting in run.workload_options.items()
    }
    assert {("append", "refused-percent", 20), ("echo", "payloads", "texts")} <= settings


def test_a_workload_that_lease_reads_rule_out_takes_its_options_along() -> None:
    seed = WORKLOAD_CASES.index(WorkloadCase("append", {"refused-percent": 20}))
    options = explorer_of("workloads")(seed, {"reads": "lease"}).options
    assert "refused-percent" not in options.workload_options


def test_some_random_runs_have_large_entries_and_some_have_long_links() -> None:
    clusters = [explorer_of("random")(seed, {}).simulation for seed in range(40)]
    assert any(cluster.padding_bytes for cluster in clusters)
    assert any(
        4 * cluster.network.latency_min_ns
        > cluster.node_config(NodeId("n0")).election_timeout_min_ns
        for cluster in clusters
    )


@pytest.mark.deep
def test_a_follower_gets_the_time_to_fetch_large_snapshots_in_tiny_chunks() -> None:
    # In this run, n2 needs 16 s after the last call for two snapshots of 63 and 96 kB.
    plan = explorer_of("workloads")(1723882532, {})
    assert plan.simulation.node["snapshot_chunk_bytes"] == 300
    assert not isinstance(simulate(plan).verdict(Budget()), Invalid)
