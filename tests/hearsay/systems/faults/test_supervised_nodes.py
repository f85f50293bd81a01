"""A node is not blamed for what the supervisor does to it, and runs again afterwards."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from hearsay import Add, Ok, Read
from hearsay.histories.op import ProcessId
from hearsay.loop_errors import LoopErrors
from hearsay.nemesis.fault import CrashAt, FailSync, Fault, FillDisk, ReadOnlyDisk
from hearsay.nemesis.inject import inject, undo
from hearsay.nemesis.target import All
from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.names import NodeId
from hearsay.systems.faults import machines
from hearsay.systems.faults.faulty_disk import FaultyDisk
from hearsay.systems.processes import SystemRunner
from tests.hearsay.systems.sets_on_disk import SetsOnDisk
from tests.hearsay.systems.supervisor.supervised import require_supervisor

pytestmark = [pytest.mark.live, pytest.mark.deep]

N0 = NodeId("n0")


class Fragile(SetsOnDisk):
    stays = False
    log_alarms = ("cannot be written", "Error")


@asynccontextmanager
async def suffering(directory: Path, fault: Fault) -> AsyncIterator[SystemRunner]:
    """Run a node that holds the element 1; require that it is blamed for nothing."""
    require_supervisor()
    blamed: list[object] = []
    async with SystemRunner(Fragile(), 1, directory, random.Random(1), faults=[fault]) as system:
        system.on_death = lambda *why: blamed.append(why)
        system.on_alarm = lambda *why: blamed.append(why)
        assert await ask(system, Add("k1", 1)) == Ok()
        yield system
        await system.settle(0)
    assert not blamed


async def ask(system: SystemRunner, call: Add | Read) -> object:
    client = system.client(ProcessId(0), 0)
    try:
        return await client.call(call)
    finally:
        await client.close()


@pytest.mark.parametrize(
    ("fault", "said"),
    [
        (FillDisk(All()), "first write of sets.log (ENOSPC); n0 had exited"),
        (CrashAt(All(), Moment.BEFORE_WRITE), "n0 crashed before write of sets.log; restarted n0"),
    ],
)
async def test_a_node_that_dies_of_a_fault_is_restarted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: Fault, said: str
) -> None:
    monkeypatch.setattr(machines, "STEADY_S", 60)  # The wait ends as soon as the node has exited.
    async with suffering(tmp_path, fault) as system:
        injected = await inject(fault, system, random.Random(1))
        assert await ask(system, Add("k1", 2)) != Ok()
        did = await undo(injected, system)
        assert did.effect
        assert did.words.endswith(said)
        assert await ask(system, Read("k1")) == Ok(((1,),))


async def test_a_node_need_not_start_on_a_broken_disk(tmp_path: Path) -> None:
    async with suffering(tmp_path, fault := ReadOnlyDisk(All())) as system:
        injected = await inject(fault, system, random.Random(1))
        await system.kill(N0)
        await system.start(N0)
        assert await system.unreachable() is not None
        assert "of sets.log (EROFS)" in (await undo(injected, system)).words
        assert await ask(system, Read("k1")) == Ok(((1,),))


async def test_a_bug_in_a_handler_is_hearsays_own_trouble(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        with LoopErrors():
            async with suffering(tmp_path, FailSync(All())):
                pass

    monkeypatch.setattr(FaultyDisk, "handle", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        await run()
