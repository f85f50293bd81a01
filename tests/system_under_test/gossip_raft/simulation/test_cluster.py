"""A nemesis's faults affect a simulated cluster, which recovers when it is healed."""

from __future__ import annotations

import random
from collections.abc import Mapping
from types import MappingProxyType

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode, TransferLeadership
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import ChainEnd, Follower, Leader, Minority, Named, Puller
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)
from tests.system_under_test.gossip_raft.watched import done


def cluster_of(
    nodes: int, seed: int = 1, *, settings: Mapping[str, str] = MappingProxyType({})
) -> SimulatedCluster:
    """Simulate a cluster until it is settled and has a leader."""
    rng = random.Random(seed)
    options = ClusterOptions(nodes=nodes, node=settings)
    cluster = SimulatedCluster(options, lambda _: random.Random(rng.getrandbits(64)))
    cluster.scheduler.run_for(10 * SECOND)
    return cluster


def break_with(cluster: SimulatedCluster, fault: Fault) -> InjectedFault:
    return done(inject(fault, Controls.of(cluster), random.Random(1)))


def voters(cluster: SimulatedCluster) -> set[NodeId]:
    leader = done(cluster.leader())
    assert leader is not None
    return set(cluster.statuses()[leader].membership.voters)


@pytest.mark.deep
def test_a_removed_leader_and_a_removed_minority_come_back_as_voters() -> None:
    for fault in (RemoveNode(Leader()), RemoveNode(Minority())):
        cluster = cluster_of(5)
        removed = break_with(cluster, fault)
        assert removed.detail.endswith("; ".join(f"{node} was removed" for node in removed.nodes))
        cluster.scheduler.run_for(5 * SECOND)
        assert voters(cluster) == set(cluster.nodes) - set(removed.nodes)
        message = done(undo(removed, Controls.of(cluster)))
        assert message.description == "; ".join(f"{node} was added" for node in removed.nodes)
        cluster.scheduler.run_for(5 * SECOND)
        assert voters(cluster) == set(cluster.nodes)


def test_leadership_is_handed_over() -> None:
    cluster = cluster_of(3)
    before = done(cluster.leader())
    handed = break_with(cluster, TransferLeadership(Follower()))
    assert handed.detail == "follower; leadership was handed over"
    assert (done(cluster.leader()),) == handed.nodes != (before,)


@pytest.mark.deep
def test_healing_readmits_when_nobody_could_do_it_before() -> None:
    # The removed node is cut off and the leader is dead, so the node cannot be added again.
    cluster = cluster_of(3)
    (removed,) = break_with(cluster, RemoveNode(Follower())).nodes
    leader = done(cluster.leader())
    assert leader is not None
    break_with(cluster, Isolate(Named((removed,))))
    break_with(cluster, Kill(Named((leader,))))
    cluster.scheduler.run_for(5 * SECOND)
    assert done(cluster.readmit(cluster.nodes)) == "not every node rejoined the cluster in time"
    assert f"{removed} was added" in done(heal_all(Controls.of(cluster)))
    cluster.scheduler.run_for(5 * SECOND)
    assert voters(cluster) == set(cluster.nodes)
    assert done(cluster.readmit(cluster.nodes)) == ""


@pytest.mark.deep
def test_no_removal_and_no_lost_disk_leaves_less_than_a_majority_with_sound_disks() -> None:
    cluster = cluster_of(3)
    leader = done(cluster.leader())
    first, second = (node for node in cluster.nodes if node != leader)
    done(cluster.kill(first))
    refusal = (
        f"skipped: only {leader} of the other voters would still have all data, and a majority"
        " is needed"
    )
    assert (
        done(cluster.remove(second)).description
        == done(cluster.wipe_disk(second)).description
        == refusal
    )
    done(cluster.start(first))
    assert done(cluster.remove(second)).description == f"{second} was removed"
    # With only two voters, neither may lose its disk, but the removed node may.
    assert done(cluster.corrupt(first, "flip-bit", "")).description == refusal
    assert done(cluster.wipe_disk(second)).description == "deleted all data on the disk"
    assert f"{second} was added" in done(heal_all(Controls.of(cluster)))
    cluster.scheduler.run_for(10 * SECOND)
    assert voters(cluster) == set(cluster.nodes)


@pytest.mark.cpu_allowance(1)
@pytest.mark.parametrize(
    "settings",
    [{}, {"shape": "star"}, {"heartbeats": "plain", "shape": "star"}],
    ids=["gossip", "star", "plain"],
)
def test_node_that_lost_its_disk_votes_again_however_heartbeats_go(
    settings: Mapping[str, str],
) -> None:
    cluster = cluster_of(3, settings=settings)
    leader = done(cluster.leader())
    lost = next(node for node in cluster.nodes if node != leader)
    assert done(cluster.wipe_disk(lost)).description == "deleted all data on the disk"
    done(cluster.start(lost))
    cluster.scheduler.run_for(10 * SECOND)
    assert not cluster.processes[lost].node.recovering
    assert voters(cluster) == set(cluster.nodes)


@pytest.mark.deep
def test_whoever_pulls_from_the_leader_is_hit_by_that_role() -> None:
    cluster = cluster_of(5)
    leader = done(cluster.leader())
    sources = done(cluster.sources())
    hit = break_with(cluster, Kill(Puller()))
    assert hit.detail == "node that pulls from the leader"
    assert sources[hit.nodes[0]] == leader
    assert break_with(cluster, Kill(ChainEnd())).detail == "chain end"
