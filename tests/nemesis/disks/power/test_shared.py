"""Disk faults reach the directory that the nodes share, which has one page cache."""

from __future__ import annotations

import asyncio
import random
import sys
from pathlib import Path

import pytest

from hearsay import Files, Node, System
from hearsay.base.names import NodeId
from hearsay.nemesis.faults.disk import DiskFull, PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.target import All, Named
from hearsay.nemesis.injection.inject import inject, undo
from hearsay.system_under_test.interface.definition import with_settings
from tests.nemesis.disks.test_damage import Watched
from tests.skips import require_supervisor
from tests.system_under_test.sets_on_disk import Client

pytestmark = [pytest.mark.live, pytest.mark.deep]

SERVER = str(Path(__file__).with_name("shared_sqlite.py"))
FIRST = Named((NodeId("n0"),))


class SharedSqlite(System):
    workloads = ("set-full",)
    files = Files(durable=("sets.db*",))
    automatic_failover = False
    journal: str = "wal"
    sync: str = "full"
    folder: str = "shared"

    def command(self, node: Node) -> list[str]:
        file = node.directory.with_name(self.folder) / "sets.db"
        return [
            sys.executable,
            SERVER,
            str(node.port()),
            str(file),
            self.journal,
            self.sync,
        ]

    async def connect(self, node: Node) -> Client:
        return Client(*await asyncio.open_connection(node.host, node.port()))


def sharing(tmp_path: Path, fault: Fault, **settings: str) -> Watched:
    require_supervisor()
    system = with_settings(SharedSqlite(), settings)
    return Watched(system, 2, tmp_path, random.Random(1), faults=[fault])


async def suffer(system: Watched, fault: Fault) -> tuple[bool | None, str, tuple[int, ...]]:
    """Add an element on each node; return the fault's effect and detail, and what is left."""
    assert await system.add(0, 1)
    assert await system.add(1, 2)
    injected = await inject(fault, system.controls, random.Random(1))
    await undo(injected, system.controls)
    return injected.took_effect, injected.detail, await system.read(0)


@pytest.mark.parametrize("journal", ["wal", "delete"])
@pytest.mark.parametrize(("sync", "left"), [("full", (1, 2)), ("off", ())])
async def test_all_nodes_lose_what_none_has_synced(
    tmp_path: Path, journal: str, sync: str, left: tuple[int, ...]
) -> None:
    async with sharing(tmp_path, fault := PowerLoss(All()), journal=journal, sync=sync) as system:
        effect, _, found = await suffer(system, fault)
        assert (effect, found) == (True, left)


@pytest.mark.parametrize(
    ("fault", "folder", "remedy"),
    [
        (PowerLoss(FIRST), "shared", "power loss of all nodes"),
        (PowerLoss(FIRST), "n0", "node.shared_directory"),
        (PowerLoss(All()), "n0", "node.shared_directory"),
    ],
)
async def test_files_that_other_nodes_use_are_kept_and_prove_nothing(
    tmp_path: Path, fault: Fault, folder: str, remedy: str
) -> None:
    async with sharing(tmp_path, fault, sync="off", folder=folder) as system:
        effect, detail, found = await suffer(system, fault)
        assert (effect, found) == (False, (1, 2))
        assert remedy in detail


STAGES = """
import os, socket, sys
with open("staged", "w") as file:
    file.write("data")
    file.flush()
    if sys.argv[3] == "full":
        os.fsync(file.fileno())
os.rename("staged", sys.argv[2])
listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    listener.accept()
"""


@pytest.mark.parametrize(("sync", "left"), [("full", "data"), ("off", "")])
async def test_a_file_stays_unsynced_when_it_is_moved_into_the_shared_directory(
    tmp_path: Path, sync: str, left: str
) -> None:
    class Stages(SharedSqlite):
        files = Files(durable_at_start=False)

        def command(self, node: Node) -> list[str]:
            target = node.shared_directory / f"{node.name}.{node.starts}"
            return [sys.executable, "-c", STAGES, str(node.port()), str(target), sync]

    require_supervisor()
    fault = PowerLoss(All(), torn=False)
    async with Watched(Stages(), 1, tmp_path, random.Random(1), faults=[fault]) as system:
        await inject(fault, system.controls, random.Random(1))
        assert (system.nodes.all[0].shared_directory / "n0.0").read_text() == left


async def test_files_that_a_client_has_open_are_kept(tmp_path: Path) -> None:
    async with sharing(tmp_path, fault := PowerLoss(All()), sync="off") as system:
        with (system.nodes.all[0].shared_directory / "sets.db").open("r+b"):
            effect, _, found = await suffer(system, fault)
        assert (effect, found) == (False, (1, 2))


async def test_a_full_disk_fails_the_writes_of_its_node_alone(tmp_path: Path) -> None:
    async with sharing(tmp_path, fault := DiskFull(FIRST)) as system:
        injected = await inject(fault, system.controls, random.Random(1))
        assert not await system.add(0, 1)
        assert await system.add(1, 2)
        assert (await undo(injected, system.controls)).effect
