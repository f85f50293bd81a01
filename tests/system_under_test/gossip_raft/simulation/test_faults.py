"""Faults of processes, clocks, disks and membership take effect in simulation, and are healed."""

from __future__ import annotations

import random

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.histories.cluster.trace import Booted
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.faults.clock import ClockBump, ClockRate, ClockSkew, ClockStrobe
from hearsay.nemesis.faults.damage import FlipBit, WipeDisk
from hearsay.nemesis.faults.disk import (
    CrashTorn,
    DiskFailSync,
    DiskFull,
    DiskReadOnly,
    DiskSlow,
    PowerLoss,
)
from hearsay.nemesis.faults.fault import Fault, kind_of
from hearsay.nemesis.faults.membership import RemoveNode, ReplaceNode
from hearsay.nemesis.faults.process import CrashAt, Kill, Pause, Terminate
from hearsay.nemesis.faults.target import All, Follower, Leader, Named
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.system_under_test.gossip_raft.core.messages import PutEntries, Results, Unavailable
from hearsay.system_under_test.gossip_raft.core.types import Append, ClientId, Session
from tests.system_under_test.gossip_raft.watched import WatchedCluster, done

N0 = NodeId("n0")

ENDING: tuple[Fault, ...] = (
    Kill(Follower()),
    Terminate(Leader()),
    Terminate(Follower()),
    PowerLoss(Leader()),
    PowerLoss(Follower(), torn=True),
    CrashTorn(Leader()),
    FlipBit(Follower()),
    WipeDisk(Leader()),
    CrashAt(Leader(), CrashMoment.AFTER_SYNC),
    CrashAt(Follower(), CrashMoment.SEND, 3),
    CrashAt(Follower(), CrashMoment.BEFORE_WRITE),
    DiskReadOnly(Leader()),
    DiskFailSync(Follower()),
    ReplaceNode(Follower()),
)
REBUILT = ("damage:flip-bit", "damage:wipe", "membership:replace")


class Writing(WatchedCluster):
    """A settled cluster with a few entries; each call of ``run`` first sends its leader a write."""

    def __init__(self, nodes: int = 3) -> None:
        super().__init__(nodes)
        self.writes = 0
        super().run(800)
        for _ in range(5):
            self.run(50)

    def run(self, milliseconds: int) -> None:
        leader = self._leader()
        if leader is not None:
            self.writes += 1
            session = Session(ClientId("writer"), self.writes)
            self.request(leader, PutEntries(session, (Append("x", self.writes),)))
        super().run(milliseconds)

    def broken_with(self, fault: Fault, held: tuple[InjectedFault, ...] = ()) -> InjectedFault:
        return done(inject(fault, Controls.of(self), random.Random(1), held))

    def settles(self) -> bool:
        for _ in range(100):
            self.run(100)
            recovering = any(process.node.recovering for process in self.processes.values())
            if not recovering and len(self.statuses()) == len(self.nodes):
                super().run(400)
                return self.everybody_applied_the_same()
        return False

    def off_ns(self, node: NodeId) -> int:
        """Return by how much the node's clock is ahead of the world's time."""
        return self.clocks[node].now() - self.scheduler.now


@pytest.mark.parametrize("fault", ENDING, ids=str)
def test_faults_that_end_a_process_end_it_and_it_comes_back(fault: Fault) -> None:
    cluster = Writing()
    injected = cluster.broken_with(fault)
    (node,) = injected.nodes
    for _ in range(10):
        cluster.run(100)
    assert not cluster.processes[node].alive
    undone = done(undo(injected, Controls.of(cluster)))
    assert node in undone.description
    assert undone.effect, undone
    assert cluster.processes[node].alive
    booted = [event for event in cluster.traces[node] if isinstance(event, Booted)]
    assert booted[-1].recovering is (kind_of(fault) in REBUILT)
    assert cluster.settles()
    assert cluster.auditor.report.violation is None


def test_whoever_is_asked_to_end_hands_its_leadership_over_first() -> None:
    cluster = Writing()
    (node,) = cluster.broken_with(Terminate(Leader())).nodes
    assert cluster.leading() != node


def test_a_paused_process_does_nothing_until_it_is_resumed() -> None:
    cluster = Writing()
    injected = cluster.broken_with(Pause(Follower()))
    (node,) = injected.nodes
    last = cluster.processes[node].node.status.last
    for _ in range(5):
        cluster.run(50)
    assert cluster.processes[node].node.status.last == last
    done(undo(injected, Controls.of(cluster)))
    assert cluster.settles()


@pytest.mark.deep
@pytest.mark.parametrize(
    ("fault", "after", "healed"),
    [
        (ClockBump(Named((N0,)), 3 * SECOND), 3 * SECOND, 3 * SECOND),
        (ClockSkew(Named((N0,)), 300 * MS), 300 * MS, 0),
        (ClockRate(Named((N0,)), 1_000_000), SECOND, SECOND),
        (ClockRate(Named((N0,)), -250_000), -SECOND // 4, -SECOND // 4),
        (ClockStrobe(Named((N0,)), Nanos(700 * MS), Nanos(400 * MS)), 700 * MS, 0),
    ],
    ids=str,
)
def test_a_clock_is_wrong_as_configured_and_then_goes_on(
    fault: Fault, after: int, healed: int
) -> None:
    cluster = Writing()
    right = cluster.off_ns(N0)
    injected = cluster.broken_with(fault)
    cluster.run(1_000)
    assert cluster.off_ns(N0) - right == pytest.approx(after, abs=MS)
    assert done(undo(injected, Controls.of(cluster))).effect
    cluster.run(2_000)
    assert cluster.off_ns(N0) - right == pytest.approx(healed, abs=MS)
    assert cluster.settles()


@pytest.mark.deep
def test_a_slow_disk_makes_writes_slow_and_several_add_up() -> None:
    cluster = Writing()
    first = cluster.broken_with(DiskSlow(All(), Nanos(50 * MS)))
    second = cluster.broken_with(DiskSlow(All(), Nanos(60 * MS)), (first,))
    cluster.answers.clear()
    cluster.run(105)
    assert cluster.answers == []
    cluster.run(2_000)
    assert Results in map(type, cluster.answers)
    assert done(undo(first, Controls.of(cluster))).effect
    assert done(undo(second, Controls.of(cluster))).effect
    assert cluster.settles()
    cluster.answers.clear()
    cluster.run(100)
    assert [type(answer) for answer in cluster.answers] == [Results]


@pytest.mark.parametrize(
    "fault", [DiskSlow(All(), Nanos(MS)), DiskReadOnly(Leader()), CrashAt(Leader())], ids=str
)
def test_fault_that_ends_before_it_met_anything_had_no_effect(fault: Fault) -> None:
    cluster = Writing()
    assert done(undo(cluster.broken_with(fault), Controls.of(cluster))).effect is False


def test_a_full_disk_refuses_writes_until_there_is_room() -> None:
    cluster = Writing()
    full = cluster.broken_with(DiskFull(All(), reclaims=True))
    for _ in range(5):  # A node learns that its disk is full only when a write does not fit.
        cluster.run(50)
    cluster.answers.clear()
    cluster.run(500)
    assert [type(answer) for answer in cluster.answers] == [Unavailable]
    assert done(undo(full, Controls.of(cluster))).effect
    cluster.run(1_000)
    cluster.run(200)
    assert Results in map(type, cluster.answers)
    assert cluster.settles()


@pytest.mark.deep
@pytest.mark.parametrize("fault", [RemoveNode(Follower()), ReplaceNode(Follower())], ids=str)
def test_removed_node_is_no_member_until_it_is_readmitted(fault: Fault) -> None:
    cluster = Writing(5)
    injected = cluster.broken_with(fault)
    (node,) = injected.nodes
    assert node not in cluster.statuses()[cluster.leading()].membership.voters
    assert done(undo(injected, Controls.of(cluster))).description == f"{node} was added"
    assert cluster.settles()
    assert node in cluster.statuses()[cluster.leading()].membership.voters


@pytest.mark.deep
def test_faults_of_all_kinds_at_once_are_all_healed() -> None:
    cluster = Writing(5)
    held: tuple[InjectedFault, ...] = ()
    for fault in (
        ClockRate(All(), 200_000),
        DiskSlow(All(), Nanos(20 * MS)),
        RemoveNode(Follower()),
        Pause(Follower()),
        DiskFull(Leader()),
    ):
        held += (cluster.broken_with(fault, held),)
        cluster.run(200)
    done(heal_all(Controls.of(cluster)))
    assert cluster.settles()
