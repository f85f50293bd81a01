"""Every kind of link fault takes effect in simulated runs, ends, and harms no correct cluster."""

from __future__ import annotations

import re

import pytest

from hearsay.built_in_cluster.simulated.faults import NODES_MIN, SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.nemesis.faults.network import FlappingPartition, LinkConditionFault
from hearsay.nemesis.kinds.kinds import faults_of, is_usual_variant
from hearsay.options.options import RunOptions
from hearsay.planning.faults import plan_faults
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from tests.tiers import full_after

ON_LINKS = [
    kind
    for kind, forms in SIMULATED_FAULTS.supported().items()
    if (not is_usual_variant(kind) or kind.startswith("calls:"))
    and any(isinstance(fault, LinkConditionFault | FlappingPartition) for fault in faults_of(forms))
]


@pytest.mark.deep
@pytest.mark.parametrize("kind", full_after(1, ON_LINKS))
def test_link_fault_takes_effect_and_the_correct_cluster_is_valid(kind: str) -> None:
    nodes = max(3, NODES_MIN[kind])
    options = RunOptions(seed=3, faults=(kind,), nodes=nodes, time_s=16.0, rate_hz=10.0)
    cluster_options = ClusterOptions(nodes=options.nodes)
    simulated = simulate(
        SimulatedPlan(
            options=options,
            schedule=plan_faults(options, SIMULATED_FAULTS),
            simulation=cluster_options,
        )
    )
    began = [event for event in simulated.events if isinstance(event, FaultBegan)]
    ended = [event.evidence for event in simulated.events if isinstance(event, FaultEnded)]
    assert len(began) == len(ended) >= 2
    # The evidence counts what was lost, and a slow link loses nothing.
    if kind not in {"slow:random", "partition:slow"}:
        assert any(re.search(r"[1-9]", evidence) for evidence in ended), ended
    assert isinstance(simulated.verdict(Budget()), Valid)
