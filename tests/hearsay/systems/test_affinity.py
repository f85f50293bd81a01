"""The threads of a busy run keep to one core, but the nodes that it starts never do."""

from __future__ import annotations

import asyncio
import os

import pytest

from hearsay.histories.call import Call, Ok, Outcome, Read
from hearsay.systems import affinity
from hearsay.systems.client import GuardedClient
from hearsay.systems.interface.node import Node
from tests.hearsay.systems.test_guarded import NODE, StandIn, guarded


class Counting(StandIn):
    """Its plain client answers with the number of cores that it may use."""

    def connect(self, node: Node) -> Counting:  # type: ignore[override]
        del node
        return self

    def call(self, call: Call) -> Outcome:  # type: ignore[override]
        del call
        return Ok((cores(),))


def cores() -> int:
    return len(os.sched_getaffinity(0))


async def test_only_the_clients_of_a_busy_process_are_confined(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(affinity, "LOOK_INTERVAL_S", 0.001)
    every = cores()
    async with guarded(Counting()) as system, asyncio.timeout(60):
        client = GuardedClient(system, NODE, ())
        for share, wanted in ((-1, 1), (1000, every)):
            monkeypatch.setattr(affinity, "BUSY_SHARE", share)
            while await client.call(Read("x")) != Ok((wanted,)):
                pass
            assert cores() == await system.run(cores) == every
        await client.close()
