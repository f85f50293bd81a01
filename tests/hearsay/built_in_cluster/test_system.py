"""How a live run connects its processes to the built-in cluster, and finds its members."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from hearsay import Node, Ok, Write
from hearsay.base.names import NodeId
from hearsay.built_in_cluster.admin import ClusterAdmin
from hearsay.built_in_cluster.system import system
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.messages import GetStatus, Message, Status
from hearsay.system_under_test.gossip_raft.core.types import Membership, RequestId, Term
from tests.directed.env import InteractionEnv
from tests.directed.transcript import Stanza
from tests.hearsay.built_in_cluster.adapter.test_settling import A, B, status
from tests.system_under_test.gossip_raft.records import at
from tests.system_under_test.gossip_raft.runtime.wire.test_client import (
    RESULTS,
    FakeNode,
    counting_connections,
)


@pytest.mark.parametrize(
    ("rate_hz", "concurrency", "fault", "expected"),
    [
        (5000, 3, "kill", 2),
        (100, 3, "kill", 3),
        (100, 2, "kill", 2),
        (5000, 2, "connections:limit", 3),
    ],
)
async def test_busy_processes_share_a_connection_but_do_not_inherit_it(
    rate_hz: int, concurrency: int, fault: str, expected: int, tmp_path: Path
) -> None:
    options = RunOptions(
        seed=1,
        rate_hz=rate_hz,
        concurrency=concurrency,
        faults=(fault,),
        operation_timeout_ms=30_000,
    )
    cluster = system.for_run(options)
    with counting_connections() as (opened, closed):
        async with FakeNode(RESULTS).serving() as fake:
            node = Node(
                name="n0",
                ports={"client": int(fake.address.rpartition(":")[2])},
                directory=tmp_path / "test" / "nodes" / "n0",
                members={"n0": {"client": fake.address}},
            )
            await cluster.setup([node])
            first, second = (cluster.connect(replace(node, process=process)) for process in (0, 1))
            outcomes = [await client.call(Write("x", 1)) for client in (first, second)]
            await first.close()
            successor = cluster.connect(replace(node, process=2))
            outcomes += [await client.call(Write("x", 2)) for client in (second, successor)]
            await second.close()
            await successor.close()
            await cluster.teardown([node])
    assert outcomes == [Ok()] * 4
    assert (opened.call_count, closed.call_count) == (expected, expected)


async def test_a_wiped_node_cannot_vouch_for_its_membership(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    statuses = {A: status(A, "follower", at(0, 0), term=0, recovering=True)}
    control = ClusterAdmin({}, "test")
    monkeypatch.setattr(control, "statuses", AsyncMock(return_value=statuses))
    assert await control.non_members([A]) is None
    statuses[B] = status(B, "leader", at(2, 5), membership=Membership((B,)))
    assert await control.non_members([A]) == (A,)
    statuses[B] = status(B, "leader", at(2, 6), membership=Membership((A, B)))
    assert await control.non_members([A]) == ()


class ScriptedAdmin(ClusterAdmin):
    """Asks the nodes of a directed schedule for their status. At first, n0 leads n1 and n2."""

    def __init__(self) -> None:
        super().__init__({}, "test")
        self.env = InteractionEnv()
        self.play("nodes 3", "elect n0")

    def play(self, *commands: str) -> None:
        for command in commands:
            self.env.handle(Stanza(comments=(), command=command, expected=""))

    async def statuses(self) -> dict[NodeId, Status]:
        self.env.answered.clear()
        for actor in self.env.actors.values():
            actor.receive(Message("harness", actor.node, RequestId(1), Term(0), (), GetStatus()))
        answers = [heard.message for heard in self.env.answered]
        return {
            NodeId(answer.source): answer.body
            for answer in answers
            if isinstance(answer.body, Status)
        }

    async def may_wipe(self, node: str) -> bool:
        return await self.unsafe_loss_reason(NodeId(node), stays_member=True) is None


async def test_a_wiped_node_that_has_not_gossiped_yet_does_not_count_as_healthy() -> None:
    admin = ScriptedAdmin()
    assert await admin.may_wipe("n1")

    admin.play("crash n2", "wipe n2", "restart n2")
    assert not await admin.may_wipe("n1")


async def test_a_wiped_node_counts_as_healthy_only_when_its_recovery_is_on_disk() -> None:
    admin = ScriptedAdmin()
    admin.play("crash n2", "wipe n2", "restart n2", "isolate n1", "run 300")

    # n2 has the whole log again, and only waits to hear from n1. Its next write ends the recovery.
    admin.play("slow n2", "heal", "run 300")
    wiped = admin.env.actors["n2"]
    assert wiped.host is not None
    assert not wiped.host.node.state.recovering
    assert wiped.disk.hard.recovering
    assert not await admin.may_wipe("n1")

    admin.play("sync n2", "run 100")
    assert await admin.may_wipe("n1")
