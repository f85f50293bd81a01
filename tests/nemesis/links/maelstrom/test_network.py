"""Topologies and latencies are those of Maelstrom."""

from __future__ import annotations

import random
import statistics

import pytest

from hearsay.system_under_test.interface.maelstrom_network import (
    LatencyDistribution,
    MaelstromNetwork,
    Topology,
)


@pytest.mark.parametrize(
    ("topology", "neighbours"),
    [
        ("grid", ["31", "420", "1", "04", "13"]),
        ("line", ["1", "02", "13", "24", "3"]),
        ("tree", ["12", "034", "0", "1", "1"]),
        ("tree2", ["12", "034", "0", "1", "1"]),
        ("tree3", ["123", "04", "0", "0", "1"]),
        ("tree4", ["1234", "0", "0", "0", "0"]),
        ("total", ["1234", "0234", "0134", "0124", "0123"]),
    ],
)
def test_topology_of_five_nodes_and_of_one(topology: Topology, neighbours: list[str]) -> None:
    network = MaelstromNetwork(topology=topology)
    assert ["".join(near) for near in network.neighbours("01234").values()] == neighbours
    assert network.neighbours(["n0"]) == {"n0": []}


def test_default_is_a_square_grid() -> None:
    grid = MaelstromNetwork().neighbours([f"n{number}" for number in range(25)])
    assert grid["n12"] == ["n17", "n7", "n13", "n11"]
    assert grid["n4"] == ["n9", "n3"]


@pytest.mark.parametrize(
    ("distribution", "deviation"), [("constant", 0), ("uniform", 0.0577), ("exponential", 0.1)]
)
def test_latency_has_its_mean_and_shape(
    distribution: LatencyDistribution, deviation: float
) -> None:
    network, rng = MaelstromNetwork(latency_ms=100, distribution=distribution), random.Random(1)
    sampled = [network.sample_latency_s(rng) for _ in range(3000)]
    assert min(sampled) >= 0
    assert statistics.fmean(sampled) == pytest.approx(0.1, rel=0.1)
    assert statistics.pstdev(sampled) == pytest.approx(deviation, rel=0.1)
