"""Every setting that live runs vary reaches the nodes, and simulated runs vary it too."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.names import NodeId
from hearsay.built_in_cluster.adapter.tuning import SIMULATED_VALUES
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.system import GossipRaft
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.runtime.cluster import NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    load_configuration,
)
from hearsay.workloads.options import with_settings


def node_config(folder: Path, settings: dict[str, int]) -> NodeConfig:
    cluster, node = with_settings(GossipRaft(), settings), NodeId("n0")
    NodeSpec(
        id=node,
        address="127.0.0.1:0",
        peers={},
        directory=folder,
        timing=cluster.timing("register"),
        topology=cluster.topology(),
    ).configure("test")
    return load_configuration(folder / FILE_NAME).node_config(node)


@pytest.mark.parametrize("name", SIMULATED_VALUES)
def test_each_value_gives_a_node_another_configuration(name: str, tmp_path: Path) -> None:
    values = {*SIMULATED_VALUES[name], getattr(GossipRaft(), name)}
    assert len({node_config(tmp_path, {name: value}) for value in values}) == len(values)


def test_simulated_runs_vary_the_same_fields(tmp_path: Path) -> None:
    usual = node_config(tmp_path, {})
    live = {
        field
        for name, values in SIMULATED_VALUES.items()
        for config in (node_config(tmp_path, {name: value}) for value in values)
        for field in NodeConfig.__slots__
        if getattr(config, field) != getattr(usual, field)
    }
    assert live <= {field for seed in range(40) for field in sample_plan(seed, {}).simulation.node}
