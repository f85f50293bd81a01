"""Faults take effect on a live cluster, and can be healed.

All tests share one cluster, because its nodes take long to start. Each leaves it healed.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.wall_clock import RunClock, deadline_after, monotonic_ns
from hearsay.built_in_cluster.system import GossipRaft
from hearsay.histories.calls.call import Ok, Write
from hearsay.histories.journal.journal import read_trace
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import CrashMoment, SlowToSync
from hearsay.nemesis.faults.clock import ClockBump, ClockRate, ClockSkew, ClockStrobe
from hearsay.nemesis.faults.damage import FlipBit, WipeDisk, ZeroBlock
from hearsay.nemesis.faults.disk import (
    CrashTorn,
    DiskFailSync,
    DiskFull,
    DiskReadOnly,
    DiskSlow,
    PowerLoss,
)
from hearsay.nemesis.faults.fault import Fault, kind_of
from hearsay.nemesis.faults.membership import RemoveNode, ReplaceNode, TransferLeadership
from hearsay.nemesis.faults.process import CrashAt, Kill, Terminate
from hearsay.nemesis.faults.target import All, Follower, Leader, Named
from hearsay.nemesis.injection.inject import heal_all, inject, undo
from hearsay.options.options import RunOptions
from hearsay.worlds.live.system import LiveSystem
from tests.listeners import begin_run
from tests.skips import require_supervisor

pytestmark = [pytest.mark.live, pytest.mark.asyncio(loop_scope="module"), pytest.mark.deep]

SETTLED_S = 60.0


class Watched:
    """A live cluster, and what its nodes have logged."""

    def __init__(self, raft: GossipRaft, system: LiveSystem, directory: Path) -> None:
        self.statuses = raft.control.statuses
        self.system = system
        self.deaths: list[str] = []
        begin_run(system.channel, on_death=self._on_death)
        self.directory = directory
        self._writes = 0

    def _on_death(self, node: str, status: str, lines: tuple[str, ...], _: object) -> None:
        self.deaths.append("\n".join((node, status, *lines)))

    async def settle(self) -> None:
        """Wait until all nodes have the same log, and none is recovering from a lost disk."""
        state = await self.system.settle(SETTLED_S)
        assert state.reason is None, state
        over = deadline_after(SETTLED_S)
        while any(r.recovering for s in (await self.statuses()).values() for r in s.records):
            assert not over(), "somebody never recovers"
            await self.write()

    async def write(self) -> bool:
        """Make one write, and return whether it has succeeded."""
        self._writes += 1
        client = self.system.client(ProcessId(self._writes), self._writes % 3)
        try:
            return isinstance(await client.call(Write("k", self._writes)), Ok)
        finally:
            await client.close()

    def log(self, node: NodeId) -> str:
        return (self.directory / node / "server.log").read_text()

    async def logs(self, node: NodeId, text: str, times: int = 1) -> None:
        """Keep making writes until ``node`` has logged ``text`` as often as ``times`` says."""
        over = deadline_after(SETTLED_S)
        while self.log(node).count(text) < times:
            assert not over(), f"{node} never says {text!r}:\n{self.log(node)}"
            await self.write()

    def last_time_ns(self, node: NodeId) -> int:
        """Return the time of the last event in the trace of ``node``."""
        return int(read_trace(self.directory / node / "trace.jsonl").events[-1].at)

    async def answers(self, node: NodeId) -> bool:
        return node in await self.statuses()

    async def has_all_voters(self) -> bool:
        """Return whether every node counts all nodes among the voters."""
        statuses = await self.statuses()
        return all(set(s.membership.voters) == set(self.system.names) for s in statuses.values())


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Watched]:
    nodes = tmp_path_factory.mktemp("run") / "nodes"
    raft = GossipRaft().for_run(RunOptions(nodes=3, seed=1))
    require_supervisor()
    planned = [
        *(fault for fault, _ in ENDING),
        *(ClockSkew(All(), SECOND), DiskFull(All()), DiskSlow(All(), Nanos(MS))),
    ]
    runner = LiveSystem(raft, 3, nodes, random.Random(1), workload="register", faults=planned)
    async with runner as system:
        cluster = Watched(raft, system, nodes)
        await cluster.settle()
        for _ in range(5):
            await cluster.write()
        yield cluster


@pytest_asyncio.fixture(loop_scope="module")
async def cluster(shared: Watched) -> AsyncIterator[Watched]:
    """Give the cluster to a test; heal it afterwards, and check that no node died by itself."""
    yield shared
    await heal_all(shared.system.controls)
    await shared.settle()
    assert shared.deaths == []


ENDING = (
    (Kill(Follower()), ""),
    (Terminate(Leader()), "received a signal to stop"),
    (PowerLoss(Leader()), ""),
    (PowerLoss(Follower(), torn=True), ""),
    (CrashTorn(Leader()), ""),
    (FlipBit(Follower()), ""),
    (ZeroBlock(Follower()), ""),
    (WipeDisk(Leader()), ""),
    (CrashAt(Leader(), CrashMoment.AFTER_SYNC), ""),
    (CrashAt(Follower(), CrashMoment.BEFORE_WRITE, 3), ""),
    (DiskReadOnly(Leader()), "Read-only file system"),
    (DiskFailSync(Follower()), "Input/output error"),
)
FOUND = {
    "crash:torn": "cut an unfinished record off",
    "damage:flip-bit": "fetching the data",
    "damage:zero-block": "fetching the data",
}


async def test_faults_that_end_a_process_end_it_and_it_comes_back(cluster: Watched) -> None:
    system = cluster.system
    for fault, last_line in ENDING:
        injecting = asyncio.create_task(inject(fault, system.controls, random.Random(1)))
        while not injecting.done():  # Only a write can be torn.
            await cluster.write()
        (node,) = (injected := injecting.result()).nodes
        over = deadline_after(SETTLED_S)
        while await cluster.answers(node):
            assert not over(), f"{node} lives on after {fault}"
            await cluster.write()
        assert last_line in cluster.log(node)
        found = FOUND.get(kind_of(fault), "started")
        before = cluster.log(node).count(found)
        undone = await undo(injected, system.controls)
        assert node in undone.description
        assert undone.effect, undone
        over = deadline_after(SETTLED_S)
        while not await cluster.answers(node):  # A start is over when the node listens.
            assert not over(), f"{node} does not come back after {fault}"
            await cluster.write()
        await cluster.logs(node, found, before + 1)
        await cluster.settle()


async def test_a_disk_fault_gets_no_credit_for_what_an_earlier_one_did(cluster: Watched) -> None:
    system, node = cluster.system, NodeId("n1")
    slow = SlowToSync(Nanos(1))
    await system.disks.impose_on_disk(node, slow)
    await system.nodes.kill(node)
    await system.nodes.start(node)  # It syncs as it starts.
    assert await cluster.answers(node)
    assert (await system.disks.lift_from_disk(node, slow)).effect
    await cluster.settle()
    await system.disks.impose_on_disk(node, slow)
    assert (await system.disks.lift_from_disk(node, slow)).effect is False


async def test_traces_have_the_true_time_whatever_the_clocks_say(cluster: Watched) -> None:
    parts, rng, node = cluster.system.controls, random.Random(1), NodeId("n2")
    target = Named((node,))
    for fault in (
        ClockBump(target, -3_600 * SECOND),
        ClockStrobe(target, Nanos(SECOND), Nanos(MS)),
        ClockRate(target, 1_000_000),
    ):
        wrong = await inject(fault, parts, rng)
        await undo(await inject(Kill(target), parts, rng, [wrong]), parts)
        before = monotonic_ns()
        await cluster.write()
        await cluster.settle()
        await cluster.write()
        await cluster.settle()
        assert before < cluster.last_time_ns(node) < monotonic_ns()
        assert (await undo(wrong, parts)).effect


async def test_disks_are_full_and_slow_and_then_no_more(cluster: Watched) -> None:
    system, rng = cluster.system, random.Random(1)
    full = await inject(DiskFull(Leader()), system.controls, rng)
    (node,) = full.nodes
    await cluster.logs(node, "the disk is full")
    assert system.nodes.is_running(node)
    assert (await undo(full, system.controls)).effect
    await cluster.logs(node, "there is room on the disk again")
    await cluster.settle()
    slow = await inject(DiskSlow(All(), Nanos(400 * MS)), system.controls, rng)
    clock, over = RunClock(), deadline_after(SETTLED_S)
    while not await cluster.write():  # One that fails may never have reached a disk.
        assert not over(), "no write succeeds"
    assert clock.now() >= 400 * MS
    assert (await undo(slow, system.controls)).effect


async def test_a_replaced_node_comes_back_empty_and_is_a_member_again(cluster: Watched) -> None:
    system = cluster.system
    replaced = await inject(ReplaceNode(Follower()), system.controls, random.Random(1))
    (node,) = replaced.nodes
    assert replaced.detail.startswith(f"follower; {node} was removed; deleted all files")
    assert not (cluster.directory / node / "wal.log").exists()
    assert (await undo(replaced, system.controls)).description == f"{node} was added"
    await cluster.settle()
    assert await cluster.has_all_voters()


@pytest.mark.parametrize("fault", [WipeDisk(All()), FlipBit(All()), ReplaceNode(All())])
async def test_a_majority_never_loses_its_disks(cluster: Watched, fault: Fault) -> None:
    injected = await inject(fault, cluster.system.controls, random.Random(1))
    is_replaced = isinstance(fault, ReplaceNode)
    reason = (
        "is the last member" if is_replaced else "of the other voters would still have all data"
    )
    assert reason in injected.detail
    assert 1 <= len(await cluster.statuses()) <= 2


async def test_a_follower_is_removed_and_comes_back_and_leads(cluster: Watched) -> None:
    system = cluster.system
    leader = await system.nodes.leader()
    follower = next(node for node in system.names if node != leader)
    assert (await system.controls.members.remove(follower)).description == f"{follower} was removed"

    async def transfer() -> str:
        await system.controls.members.transfer(follower)
        return (await system.controls.members.await_transfer()).description

    assert await transfer() == f"{follower} is not a voter"
    assert await system.controls.members.readmit([follower]) == f"{follower} was added"
    await cluster.settle()
    over = deadline_after(SETTLED_S)
    # On a busy machine the election may outlast the old leader's patience.
    while (message := await transfer()) != "leadership was handed over":
        assert not over(), message
        await cluster.settle()
        if await system.nodes.leader() == follower:
            break
    assert await system.nodes.leader() == follower


async def test_faults_of_membership_take_effect_and_are_healed(cluster: Watched) -> None:
    system, rng = cluster.system, random.Random(2)
    handed = await inject(TransferLeadership(Follower()), system.controls, rng)
    assert (await undo(handed, system.controls)).description == "leadership was handed over"
    assert (await system.nodes.leader(),) == handed.nodes
    await cluster.settle()
    removed = await inject(RemoveNode(Leader()), system.controls, rng)
    (node,) = removed.nodes
    assert removed.detail == f"leader; {node} was removed"
    assert (await undo(removed, system.controls)).description == f"{node} was added"
    await cluster.settle()
    removed = await inject(RemoveNode(Follower()), system.controls, rng)
    assert "was added" in await heal_all(system.controls)
    await cluster.settle()
    assert await cluster.has_all_voters()
