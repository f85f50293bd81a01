"""Tests of the time limit for electing a leader, which is computed from a simulation's settings."""

from __future__ import annotations

import pytest

from hearsay.base.units import MS
from hearsay.built_in_cluster.simulated.guarantees import ELECTION_ROUNDS_MIN, guarantees_of
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions


def rounds(nodes: int, least_ms: int, most_ms: int, *, slow_ms: int = 1) -> float:
    """Return the time limit for an election, as a multiple of the maximum election time-out.

    Return infinity if there is no limit.
    """
    cluster_options = ClusterOptions(
        nodes=nodes,
        node={
            "election_timeout_min_ns": least_ms * MS,
            "election_timeout_max_ns": most_ms * MS,
            "heartbeat_interval_ns": least_ms * MS // 5,
        },
        network=NetworkOptions(latency_max_ns=slow_ms * MS, jitter=1.0),
        disk=DiskOptions(sync_max_ns=1 * MS),
    )
    timeout = guarantees_of(cluster_options).time_limits
    return float("inf") if timeout is None else timeout.election_ns / (most_ms * MS)


def test_where_time_outs_are_drawn_from_much_hardly_any_election_is_waited_for() -> None:
    assert rounds(3, 500, 1000) == rounds(1, 500, 1000) == ELECTION_ROUNDS_MIN


def test_the_more_may_divide_the_votes_the_longer_it_may_take() -> None:
    assert rounds(3, 100, 150, slow_ms=3) < rounds(5, 100, 150, slow_ms=3)
    assert rounds(5, 100, 150, slow_ms=3) < rounds(7, 100, 150, slow_ms=3)


def test_the_closer_time_outs_are_to_the_time_a_vote_takes_the_longer_it_may_take() -> None:
    assert rounds(5, 100, 200, slow_ms=3) < rounds(5, 150, 200, slow_ms=3)
    assert rounds(5, 150, 200, slow_ms=3) < rounds(5, 180, 200, slow_ms=3)


@pytest.mark.parametrize("most_ms", [100, 103, 106])
def test_timeouts_without_spread_may_divide_the_votes_for_ever(most_ms: int) -> None:
    assert rounds(3, 100, most_ms, slow_ms=3) == float("inf")
