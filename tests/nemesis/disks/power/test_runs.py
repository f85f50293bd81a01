"""Power losses of running systems."""

from __future__ import annotations

import random
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from hearsay import Files, Node
from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import FailingSync
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.injection.inject import inject, undo
from hearsay.nemesis.planning import toml_schedule
from tests.commands import hearsay_here
from tests.nemesis.disks.power.machine import machine_in
from tests.nemesis.disks.test_damage import ELEMENTS, SYSTEM, Watched, sets
from tests.processes import ROOT
from tests.skips import require_supervisor
from tests.system_under_test.gossip_raft.runtime.disk.test_storage import Opened
from tests.system_under_test.sets_on_disk import system as on_disk

pytestmark = pytest.mark.deep

OUTAGE = PowerLoss(All())


@pytest.fixture(autouse=True)
def _supervisor() -> None:
    require_supervisor()


@pytest.mark.live
async def test_all_nodes_lose_what_they_had_not_synced_before_a_kill(tmp_path: Path) -> None:
    async with sets(tmp_path, nodes=2, faults=[OUTAGE], syncs="no") as system:
        await system.nodes.kill(NodeId("n0"))
        await system.nodes.start(NodeId("n0"))
        assert await system.read(0) == tuple(ELEMENTS)
        lost = await inject(OUTAGE, system.controls, random.Random(1))
        message = (f"{node} lost 2 of 2 unsynced sectors of sets.log" for node in system.names)
        assert lost.detail == "; ".join(message)
        await undo(lost, system.controls)
        assert await system.read(0) == await system.read(1) == ()


@pytest.mark.live
@pytest.mark.parametrize("is_durable", [True, False])
async def test_what_setup_has_stored_is_durable_at_start(
    tmp_path: Path, *, is_durable: bool
) -> None:
    async def setup(_: object, nodes: Sequence[Node]) -> None:
        assert await system.add(len(nodes) - 1, 1)

    prepared = type("Prepared", (type(on_disk),), {"setup": setup, "syncs": False})()
    if not is_durable:
        prepared.files = Files(durable_at_start=False)
    system = Watched(prepared, 1, tmp_path, random.Random(1), faults=[OUTAGE])
    async with system:
        assert await system.add(0, 2)
        await undo(await inject(OUTAGE, system.controls, random.Random(1)), system.controls)
        assert await system.read(0) == (1,) * is_durable


def test_a_schedule_chooses_what_survives() -> None:
    text = '[[fault]]\nat = 1\nkind = "power"\ntarget = "all"\ntorn = "sectors"'
    assert toml_schedule.read(text, [NodeId("n0")]).steps[0].fault == PowerLoss(All(), "sectors")
    with pytest.raises(MalformedSchedule, match="5: torn: "):
        toml_schedule.read(text.replace("sectors", "half"), [NodeId("n0")])


@pytest.mark.live
@pytest.mark.parametrize("syncs", [True, False])
def test_a_run_catches_a_store_that_does_not_sync(tmp_path: Path, *, syncs: bool) -> None:
    done = hearsay_here(
        *("run", "--system", SYSTEM, "--nodes", "1", "--workload", "set-full"),
        *("--set", f"syncs={syncs}", "--faults", "power", "--time", "3", "--store", tmp_path),
    )
    assert done.returncode == (0 if syncs else 1), done
    assert ("lost-element" in done.stdout) != syncs


@pytest.mark.live
def test_the_built_in_node_makes_a_record_whose_sync_failed_durable_at_its_start(
    tmp_path: Path,
) -> None:
    program = f"""
import asyncio, pathlib, sys
sys.path.insert(0, {str(ROOT)!r})
from {Opened.__module__} import Opened, appending
async def main():
    opened = Opened(pathlib.Path.cwd())
    index = len(opened.storage.load().log) + 1
    print(flush=True)
    if sys.stdin.read():
        opened.storage.persist(appending(index), lambda: None)
        await opened.failed.wait()
asyncio.run(main())
"""
    with machine_in(tmp_path) as machine:
        for order in (b"write", b""):
            with machine.running(sys.executable, "-c", program) as process:
                assert process.stdout is not None
                process.stdout.readline()
                machine.disk.impose(FailingSync())
                process.communicate(order)
                machine.disk.lift(FailingSync())
        machine.cut()
    opened = Opened(machine.directory)
    assert len(opened.storage.load().log) == 1
    opened.close()
