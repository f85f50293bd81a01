"""Undoing one fault never undoes another: a model says who should be up after each step."""

from __future__ import annotations

import asyncio
import random
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from hearsay import Node, Reconfigurable
from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import NemesisError
from hearsay.nemesis.faults.base import NodeFault
from hearsay.nemesis.faults.clock import ClockRate
from hearsay.nemesis.faults.disk import DiskFailSync, DiskFull, DiskSlow, PowerLoss
from hearsay.nemesis.faults.membership import RemoveNode
from hearsay.nemesis.faults.process import CrashAt, Kill, Pause, Terminate
from hearsay.nemesis.faults.target import Named
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)
from hearsay.worlds.live.system import LiveSystem
from tests.skips import require_supervisor
from tests.system_under_test.gossip_raft.watched import done
from tests.system_under_test.nodes.test_recovery import LISTENS, Recovering

N0, N1 = Named((NodeId("n0"),)), Named((NodeId("n1"),))
ENDING = (Kill, Terminate, PowerLoss)
FAULTS = [
    fault
    for whom in (N0, N1)
    for fault in (
        *(kind(whom) for kind in (*ENDING, Pause, DiskFull, DiskFailSync, RemoveNode, CrashAt)),
        DiskSlow(whom, Nanos(MS)),
        ClockRate(whom, 100),
    )
]
Step = NodeFault | int
"""A fault to inject, or the place among the active ones of a fault to undo."""
STEPS = st.lists(st.sampled_from(FAULTS) | st.integers(0, 3), min_size=3, max_size=10)
SLOW_THEN_KILL: list[Step] = [DiskSlow(N1, Nanos(MS)), Kill(N1), 0, 0]


async def play(steps: Sequence[Step], parts: Controls, is_paused: Callable[[NodeId], bool]) -> None:
    active: list[InjectedFault] = []
    for step in steps:
        if not isinstance(step, int):
            with suppress(NemesisError):  # Its node is out of action already.
                active.append(await inject(step, parts, random.Random(1), active))  # type: ignore[arg-type]
        elif active:
            await undo(active.pop(step % len(active)), parts)
        for node in parts.names:
            injected = tuple(
                type(injection.fault) for injection in active if node in injection.nodes
            )
            if (
                CrashAt not in injected and DiskFailSync not in injected
            ):  # These may strike, or not.
                assert parts.nodes.is_up(node) == set(ENDING).isdisjoint(injected), (node, step)
                assert is_paused(node) == (Pause in injected), (node, step)
            assert sum(kind is RemoveNode for kind in injected) <= 1
    await heal_all(parts)
    assert all(map(parts.nodes.is_up, parts.names))


@pytest.mark.deep
@given(STEPS)
@example(SLOW_THEN_KILL)
@example([RemoveNode(N1), RemoveNode(N1), 0])
def test_simulated_nodes_are_up_as_the_model_says(steps: list[Step]) -> None:
    cluster = SimulatedCluster(ClusterOptions(), lambda name: derive_rng(1, name))
    cluster.scheduler.run_for(2 * SECOND)
    done(play(steps, Controls.of(cluster), lambda node: cluster.processes[node].paused))


class Listening(Recovering, Reconfigurable):
    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-ISc", LISTENS, str(node.port())]

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None: ...

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None: ...


@pytest.mark.live
@pytest.mark.deep
def test_live_nodes_are_up_as_the_model_says(tmp_path: Path) -> None:
    require_supervisor()

    async def make() -> LiveSystem:
        system = LiveSystem(Listening(), 3, tmp_path, random.Random(1), faults=FAULTS)
        return await system.__aenter__()

    @settings(max_examples=25, deadline=None)
    @given(STEPS)
    @example(SLOW_THEN_KILL)
    def check(steps: list[Step]) -> None:
        nodes = system.nodes
        try:
            runner.run(
                play(
                    steps,
                    system.controls,
                    lambda node: nodes.is_running(node) != nodes.is_active(node),
                )
            )
        finally:
            runner.run(heal_all(system.controls))

    with asyncio.Runner() as runner:
        system = runner.run(make())
        try:
            check()
        finally:
            runner.run(system.__aexit__())
