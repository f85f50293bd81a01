"""A user's system injects faults by its own means, as the built-in cluster does."""

from __future__ import annotations

import asyncio
import os
import random
import signal
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from hearsay import Evidence, Node, UserCodeFailed
from hearsay.failpoints import Drifting, Failpoint, Full, Moment, ReadOnly, SteadyClock
from hearsay.system_under_test.names import NodeId
from hearsay.systems.interface.system import Damage
from hearsay.systems.processes import SystemRunner
from hearsay.wall_clock import pause
from tests.hearsay.live.test_own_trouble import Idle

pytestmark = pytest.mark.live

N0 = NodeId("n0")


class Obedient(Idle):
    """A system that notes what it is told."""

    failpoints = ("clock", "disk", "crash")

    def __init__(self) -> None:
        self.heard: list[object] = []
        self.answers = asyncio.Event()
        self.answers.set()
        self.why_not: str | None = None

    def command(self, node: Node) -> list[str]:
        self.heard.append(node.conditions)
        return super().command(node)

    async def impose(self, node: Node, failpoint: Failpoint) -> Evidence:
        self.heard.append(failpoint)
        await self.answers.wait()
        return Evidence(f"{node.name} obeyed")

    def lift(self, node: Node, failpoint: Failpoint) -> None:
        self.heard.append((node.name, "lifted", failpoint))

    def damage(self, node: Node, how: Damage) -> None:
        self.heard.append((node.name, how))

    def indispensable(self, node: Node, nodes: Sequence[Node]) -> str | None:
        assert node in nodes
        return self.why_not


class Inline(Obedient):
    never_blocks = True


@asynccontextmanager
async def running(system: Obedient, folder: Path) -> AsyncIterator[tuple[SystemRunner, list[str]]]:
    """Run one node; also give the list of its deaths."""
    deaths: list[str] = []
    async with SystemRunner(system, 1, folder, random.Random(1)) as nodes:
        nodes.on_death = lambda node, *_: deaths.append(node)
        system.heard.clear()
        yield nodes, deaths


async def die(nodes: SystemRunner) -> None:
    """End the node's process behind the harness's back."""
    process = nodes._members[N0].process
    assert process is not None
    os.kill(process.pid, signal.SIGKILL)
    await process.ended()


async def test_conditions_outlast_a_restart_until_they_are_healed(tmp_path: Path) -> None:
    async with running(system := Obedient(), tmp_path) as (nodes, _):
        assert await nodes.impose_on_clock(N0, Drifting(5)) == Evidence("n0 obeyed")
        await nodes.kill(N0)
        await nodes.impose_on_disk(N0, Full())  # A node that is down is not told.
        await nodes.start(N0)
        await nodes.heal_clock(N0)
        await nodes.repair_disk(N0)
        await nodes.kill(N0)
        await nodes.start(N0)
    healing = [SteadyClock(), ("n0", "lifted", Full())]
    assert system.heard == [Drifting(5), (Drifting(5), Full()), *healing, ()]


async def test_node_that_is_starting_is_told_once_it_listens(tmp_path: Path) -> None:
    async with running(system := Inline(), tmp_path) as (nodes, _):
        await nodes.impose_on_disk(N0, Full())
        await nodes.kill(N0)
        start = asyncio.create_task(nodes.start(N0))
        while (Full(),) not in system.heard:
            await pause(0)
        await nodes.repair_disk(N0)
        assert system.heard[-1] == ("n0", "lifted", Full())
        await start


async def test_paused_node_is_told_but_not_waited_for(tmp_path: Path) -> None:
    async with running(system := Inline(), tmp_path) as (nodes, _):
        await nodes.pause(N0)
        system.answers.clear()
        assert await nodes.impose_on_clock(N0, Drifting(5)) == Evidence()
        assert system.heard == [Drifting(5)]


async def test_exit_is_a_death_unless_a_failpoint_explains_it(tmp_path: Path) -> None:
    async with running(Obedient(), tmp_path) as (nodes, deaths):
        await nodes.crash_at(N0, Moment.SEND, 1)
        await die(nodes)
        assert (await nodes.let_live(N0)).effect
        await nodes.start(N0)
        await nodes.impose_on_disk(N0, ReadOnly())
        await die(nodes)
        assert (await nodes.lift_from_disk(N0, ReadOnly())).effect
        await nodes.start(N0)
        assert deaths == []
        await nodes.crash_at(N0, Moment.SEND, 1)
        assert not (await nodes.let_live(N0)).effect
        await die(nodes)
        assert deaths == ["n0"]


async def test_indispensable_node_keeps_its_process_and_its_data(tmp_path: Path) -> None:
    async with running(system := Obedient(), tmp_path) as (nodes, _):
        system.why_not = "it has the only copy"
        assert await nodes.lose_disk(N0) == Evidence("it has the only copy", effect=False)
        assert await nodes.unreachable() is None
        system.why_not = None
        assert (await nodes.flip_bit(N0)).effect
        assert await nodes.unreachable() is not None
    assert system.heard == [("n0", "flip-bit")]


@pytest.mark.parametrize("base", [Obedient, Inline])
async def test_mistake_in_impose_is_blamed_on_its_line(
    tmp_path: Path, base: type[Obedient], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "impose", lambda _, node, __: node.colour)
    async with running(base(), tmp_path) as (nodes, _):
        with pytest.raises(UserCodeFailed, match=r"AttributeError.*test_failpoints\.py:\d+"):
            await nodes.impose_on_disk(N0, Full())
