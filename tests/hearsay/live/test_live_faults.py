"""Faults take effect on a live cluster, and can be healed.

All tests share one cluster, because its nodes take long to start. Each leaves it healed.
"""

from __future__ import annotations

import asyncio
import random
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import pytest
import pytest_asyncio

from hearsay.histories.call import Write
from hearsay.histories.op import ProcessId
from hearsay.lab.cluster.system import GossipRaft
from hearsay.nemesis.fault import (
    BumpClock,
    CrashAt,
    DriftClock,
    FailSync,
    Fault,
    FillDisk,
    FlipBit,
    Kill,
    LoseDisk,
    LosePower,
    Pause,
    ReadOnlyDisk,
    RemoveNode,
    ReplaceNode,
    SkewClock,
    SlowDisk,
    StrobeClock,
    TearLog,
    Terminate,
    TransferLeadership,
    kind_of,
)
from hearsay.nemesis.inject import check_supported, heal_all, inject, undo
from hearsay.nemesis.target import All, Follower, Leader, Named
from hearsay.runs.options import RunOptions
from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.gossip_raft.runtime.faults.commands import Lift, tell
from hearsay.system_under_test.machine import Full, SlowToSync
from hearsay.system_under_test.names import MS, SECOND, Nanos, NodeId
from hearsay.systems.processes import SystemRunner
from hearsay.wall_clock import RunClock, deadline_after

pytestmark = [pytest.mark.live, pytest.mark.asyncio(loop_scope="module")]

SETTLED_S = 60.0

STRANGER = """
import asyncio, pathlib, sys
from hearsay.system_under_test.failpoints import PowerLoss
from hearsay.system_under_test.gossip_raft.runtime.faults.commands import Impose, tell
asyncio.run(tell(pathlib.Path(sys.argv[1]), Impose(PowerLoss(torn=False))))
"""


class Watched:
    """A live cluster, and what its nodes have logged."""

    def __init__(self, raft: GossipRaft, system: SystemRunner, directory: Path) -> None:
        self.statuses = raft.control.statuses
        self.system = system
        self.deaths: list[str] = []
        system.on_death = lambda node, status, lines: self.deaths.append(
            "\n".join((node, status, *lines))
        )
        self.directory = directory
        self._writes = 0

    async def settle(self) -> None:
        """Wait until all nodes have the same log, and none is recovering from a lost disk."""
        settled, *how = await self.system.settle(SETTLED_S)
        assert settled, how
        over = deadline_after(SETTLED_S)
        while any(r.recovering for s in (await self.statuses()).values() for r in s.records):
            assert not over(), "somebody never recovers"
            await self.write()

    async def write(self) -> None:
        """Make one write, which may well fail."""
        self._writes += 1
        client = self.system.client(ProcessId(self._writes), self._writes % 3)
        try:
            await client.call(Write("k", self._writes))
        finally:
            await client.close()

    def log(self, node: NodeId) -> str:
        return (self.directory / node / "server.log").read_text()

    async def says(self, node: NodeId, text: str, times: int = 1) -> None:
        """Keep making writes until ``node`` has logged ``text`` as often as ``times`` says."""
        over = deadline_after(SETTLED_S)
        while self.log(node).count(text) < times:
            assert not over(), f"{node} never says {text!r}:\n{self.log(node)}"
            await self.write()

    async def clock_off_ns(self, node: NodeId) -> int:
        return (await tell(self.directory / node, Lift(Full()))).clock_off_ns

    async def answers(self, node: NodeId) -> bool:
        return node in await self.statuses()

    async def has_all_voters(self) -> bool:
        """Return whether every node counts all nodes among the voters."""
        statuses = await self.statuses()
        return all(set(s.membership.voters) == set(self.system.nodes) for s in statuses.values())


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Watched]:
    nodes = tmp_path_factory.mktemp("run") / "nodes"
    raft = GossipRaft().for_run(RunOptions(nodes=3, seed=1))
    jumps = [SkewClock(All(), SECOND)]  # These are done from outside, and must be planned.
    runner = SystemRunner(raft, 3, nodes, random.Random(1), workload="register", faults=jumps)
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
    await heal_all(shared.system)
    await shared.settle()
    assert shared.deaths == []


ENDING = (
    (Kill(Follower()), ""),
    (Terminate(Leader()), "received a signal to stop"),
    (LosePower(Leader()), "received a fault command"),
    (LosePower(Follower(), torn=True), "received a fault command"),
    (TearLog(Leader()), ""),
    (FlipBit(Follower()), ""),
    (LoseDisk(Leader()), ""),
    (CrashAt(Leader(), Moment.PERSISTED), "received a fault command"),
    (CrashAt(Follower(), Moment.SEND, 3), "received a fault command"),
    (ReadOnlyDisk(Leader()), "Read-only file system"),
    (FailSync(Follower()), "Input/output error"),
)
FOUND = {
    "crash:torn": "cut an unfinished record off",
    "damage:flip-bit": "fetching the data",
    "damage:wipe": "fetching the data",
}


@pytest.mark.deep
async def test_faults_that_end_a_process_end_it_and_it_comes_back(cluster: Watched) -> None:
    system = cluster.system
    check_supported([fault for fault, _ in ENDING], system)
    for fault, last_words in ENDING:
        injected = await inject(fault, system, random.Random(1))
        (node,) = injected.nodes
        over = deadline_after(SETTLED_S)
        while await cluster.answers(node):
            assert not over(), f"{node} lives on after {fault}"
            await cluster.write()
        assert last_words in cluster.log(node)
        found = FOUND.get(kind_of(fault), "started")
        before = cluster.log(node).count(found)
        undone = await undo(injected, system)
        assert node in undone.words
        assert undone.effect, undone
        assert await cluster.answers(node)
        await cluster.says(node, found, before + 1)
        await cluster.settle()


async def test_a_crash_right_before_it_is_cancelled_is_no_death(cluster: Watched) -> None:
    node = NodeId("n1")
    await cluster.system.crash_at(node, Moment.SEND, 1)
    # The node is dead when it stops answering, but its exit may not have been noticed yet.
    with suppress(ConnectionError):
        while True:
            await cluster.clock_off_ns(node)
    assert (await cluster.system.let_live(node)).effect


async def test_a_node_obeys_no_process_but_its_parent(cluster: Watched) -> None:
    stranger = await asyncio.create_subprocess_exec(
        sys.executable, "-c", STRANGER, str(cluster.directory / "n0"), stderr=subprocess.PIPE
    )
    assert b"commands.py" in (await stranger.communicate())[1]
    assert await cluster.answers(NodeId("n0"))


async def test_a_disk_fault_gets_no_credit_for_what_an_earlier_one_did(cluster: Watched) -> None:
    system, node = cluster.system, NodeId("n1")
    slow = SlowToSync(Nanos(1))
    await system.impose_on_disk(node, slow)
    await system.kill(node)
    await system.start(node)  # It syncs as it starts.
    assert await cluster.answers(node)
    assert (await system.lift_from_disk(node, slow)).effect
    await cluster.settle()
    await system.impose_on_disk(node, slow)
    assert (await system.lift_from_disk(node, slow)).effect is False


async def test_a_paused_process_can_be_told_something_and_obeys_when_it_goes_on(
    cluster: Watched,
) -> None:
    system, rng = cluster.system, random.Random(1)
    drifting = await inject(DriftClock(Named((NodeId("n1"),)), 1_000), system, rng)
    paused = await inject(Pause(Named((NodeId("n1"),))), system, rng, [drifting])
    assert not await cluster.answers(NodeId("n1"))
    await undo(drifting, system)
    await undo(paused, system)
    await cluster.settle()
    assert await cluster.clock_off_ns(NodeId("n1")) == await cluster.clock_off_ns(NodeId("n1"))


async def test_jumps_spare_the_monotonic_clock_and_a_drift_outlasts_a_restart(
    cluster: Watched,
) -> None:
    system, rng = cluster.system, random.Random(1)
    node = NodeId("n2")  # No other test sets its clock.
    target = Named((node,))
    for jump in (BumpClock(target, 3 * SECOND), StrobeClock(target, Nanos(SECOND), Nanos(MS))):
        jumped = await inject(jump, system, rng)
        assert [await cluster.clock_off_ns(node) for _ in range(20)] == [0] * 20
        assert (await undo(jumped, system)).effect
    drifting = await inject(DriftClock(target, 1_000_000), system, rng)
    assert drifting.effect
    await undo(await inject(Kill(target), system, rng, [drifting]), system)
    assert await cluster.clock_off_ns(node) < await cluster.clock_off_ns(node)
    await heal_all(system)
    assert await cluster.clock_off_ns(node) == await cluster.clock_off_ns(node) > 0


async def test_disks_are_full_and_slow_and_then_no_more(cluster: Watched) -> None:
    system, rng = cluster.system, random.Random(1)
    full = await inject(FillDisk(Leader()), system, rng)
    (node,) = full.nodes
    await cluster.says(node, "the disk is full")
    assert await cluster.answers(node)
    assert (await undo(full, system)).effect
    await cluster.says(node, "there is room on the disk again")
    await cluster.settle()
    slow = await inject(SlowDisk(All(), Nanos(400 * MS)), system, rng)
    clock = RunClock()
    await cluster.write()
    assert clock.now() >= 400 * MS
    assert (await undo(slow, system)).effect


async def test_a_replaced_node_comes_back_empty_and_is_a_member_again(cluster: Watched) -> None:
    system = cluster.system
    replaced = await inject(ReplaceNode(Follower()), system, random.Random(1))
    (node,) = replaced.nodes
    gone = f"{node} was removed; deleted all data on the disk"
    assert replaced.detail == f"follower; {gone}"
    fetching = "fetching the data from the other nodes"
    before = cluster.log(node).count(fetching)
    assert (await undo(replaced, system)).words == f"{node} was added"
    await cluster.says(node, fetching, before + 1)
    await cluster.settle()
    assert await cluster.has_all_voters()


@pytest.mark.parametrize("fault", [LoseDisk(All()), FlipBit(All()), ReplaceNode(All())])
async def test_a_majority_never_loses_its_disks(cluster: Watched, fault: Fault) -> None:
    injected = await inject(fault, cluster.system, random.Random(1))
    is_replaced = isinstance(fault, ReplaceNode)
    why = "is the last member" if is_replaced else "of the other voters would still have all data"
    assert why in injected.detail
    assert 1 <= len(await cluster.statuses()) <= 2


async def test_a_follower_is_removed_and_comes_back_and_leads(cluster: Watched) -> None:
    system = cluster.system
    leader = await system.leader()
    follower = next(node for node in system.nodes if node != leader)
    assert (await system.remove(follower)).words == f"{follower} was removed"
    assert (await system.transfer(follower)).words == f"{follower} is not a voter"
    assert await system.readmit([follower]) == f"{follower} was added"
    await cluster.settle()
    over = deadline_after(SETTLED_S)
    # On a busy machine the election may outlast the old leader's patience.
    while (said := (await system.transfer(follower)).words) != "leadership was handed over":
        assert not over(), said
        await cluster.settle()
        if await system.leader() == follower:
            break
    assert await system.leader() == follower


async def test_faults_of_membership_take_effect_and_are_healed(cluster: Watched) -> None:
    system, rng = cluster.system, random.Random(2)
    handed = await inject(TransferLeadership(Follower()), system, rng)
    assert handed.detail == "follower; leadership was handed over"
    assert (await system.leader(),) == handed.nodes
    await cluster.settle()
    removed = await inject(RemoveNode(Leader()), system, rng)
    (node,) = removed.nodes
    assert removed.detail == f"leader; {node} was removed"
    assert (await undo(removed, system)).words == f"{node} was added"
    await cluster.settle()
    removed = await inject(RemoveNode(Follower()), system, rng)
    assert "was added" in await heal_all(system)
    await cluster.settle()
    assert await cluster.has_all_voters()
