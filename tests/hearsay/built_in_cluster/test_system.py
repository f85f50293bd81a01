"""How a live run connects its processes to the built-in cluster, and finds its members."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from hearsay import Node, Ok, Write
from hearsay.built_in_cluster.admin import ClusterAdmin
from hearsay.built_in_cluster.system import system
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.types import Membership
from tests.system_under_test.gossip_raft.records import at
from tests.system_under_test.gossip_raft.runtime.wire.test_client import (
    RESULTS,
    FakeNode,
    counting_connections,
)
from tests.system_under_test.gossip_raft_adapter.test_settling import A, B, status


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
            outcomes = [await each.call(Write("x", 1)) for each in (first, second)]
            await first.close()
            successor = cluster.connect(replace(node, process=2))
            outcomes += [await each.call(Write("x", 2)) for each in (second, successor)]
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
