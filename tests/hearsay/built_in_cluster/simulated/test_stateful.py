"""Hypothesis chooses what happens to a simulated cluster, and shrinks what fails."""

from __future__ import annotations

from typing import Final

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import initialize, rule, run_state_machine_as_test

from hearsay.base.units import MS
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.target import Leader
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from tests.hearsay.built_in_cluster.simulated.cluster_machine import NAMED, ClusterMachine
from tests.nemesis.any_fault import faults
from tests.system_under_test.gossip_raft.simulation.strategies import cluster_options
from tests.zoo.catalogue import CATALOGUE

STEPS_MAX: Final = 12
FAULT_FREE: Final = ClusterOptions(
    node={"election_timeout_min_ns": 300_000_000, "election_timeout_max_ns": 600_000_000}
)


class AnyCluster(ClusterMachine):
    @initialize(options=cluster_options(), seed=st.integers(0, 2**16))
    def begin(self, options: ClusterOptions, seed: int) -> None:
        self._begin(options, seed)

    @rule(fault=faults(NAMED), seed=st.integers(0, 2**16))
    def inject_fault(self, fault: Fault, seed: int) -> None:
        self._inject(fault, seed)


class FaultFreeCluster(ClusterMachine):
    """A cluster whose only fault is an isolated leader, so that Hypothesis finds a bug quickly."""

    @initialize()
    def begin(self) -> None:
        self._begin(FAULT_FREE, seed=0)
        self._cluster.scheduler.run_for(2_000 * MS)

    @rule()
    def inject_fault(self) -> None:
        self._inject(Isolate(Leader()), seed=0)


@pytest.mark.deep
@pytest.mark.hypothesis
def test_correct_nodes_bear_whatever_happens() -> None:
    examples = max(10, settings().max_examples // 3)
    run_state_machine_as_test(
        AnyCluster, settings=settings(max_examples=examples, stateful_step_count=STEPS_MAX)
    )


class MinorityCommits(FaultFreeCluster):
    nodes = CATALOGUE["minority-commit"]


@pytest.mark.full
@pytest.mark.parametrize(
    ("phases", "steps_max"),
    [
        pytest.param([Phase.generate], STEPS_MAX, id="found"),
        pytest.param([Phase.generate, Phase.shrink], 4, id="shrunk", marks=pytest.mark.soak),
    ],
)
def test_a_bug_is_found_and_its_example_shrinks_to_a_few_steps(
    phases: list[Phase], steps_max: int
) -> None:
    search = settings(
        settings.get_profile("quick"),
        max_examples=200,
        phases=phases,
        stateful_step_count=STEPS_MAX,
        report_multiple_bugs=False,
    )
    with pytest.raises(AssertionError):
        run_state_machine_as_test(MinorityCommits, settings=search)
    assert 0 < len(MinorityCommits.steps) <= steps_max
