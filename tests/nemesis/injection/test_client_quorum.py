"""If the clients run the quorum, every partition cuts a minority off from them."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Bridge, FlappingPartition, Isolate, OneWay, Sieve
from hearsay.nemesis.faults.target import All, Follower, Leader
from hearsay.nemesis.injection.inject import inject
from tests.fake_system import FakeSystem


@pytest.mark.parametrize(
    "fault",
    [
        Isolate(Leader()),
        Isolate(Follower()),
        OneWay(All(), Leader()),
        Bridge(),
        Sieve(1.0),
        FlappingPartition(Nanos(5)),
    ],
)
@pytest.mark.parametrize("is_quorum", [False, True])
async def test_a_partition_hits_the_clients_only_if_they_run_the_quorum(
    fault: Fault, is_quorum: bool
) -> None:
    controls = replace(Controls.of(FakeSystem(5)), is_client_quorum=lambda: is_quorum)
    injected = await inject(fault, controls, random.Random(1))
    unreachable = {link.target for link in injected.links if link.source == CLIENTS}
    assert unreachable == (set(injected.nodes) if is_quorum else set())
    assert len(unreachable) <= 2
