"""A user's node with damaged files may refuse to start, but must not serve the damaged data."""

from __future__ import annotations

import asyncio
import copy
import os
import random
import re
import signal
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path

import pytest

from hearsay import Files, Logs, Node, Reconfigurable, Settling, System
from hearsay.base.names import NodeId
from hearsay.base.wall_clock import pause
from hearsay.histories.calls.call import Add, Ok, Read
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import ReadOnly
from hearsay.nemesis.disks import crash_points
from hearsay.nemesis.faults.damage import FlipBit, RestoreFile, TruncateFile, WipeDisk, ZeroBlock
from hearsay.nemesis.faults.disk import CrashTorn, DiskFull, DiskReadOnly
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode
from hearsay.nemesis.faults.target import All, AnyNode, Named
from hearsay.nemesis.injection.inject import heal_all, inject, undo
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.interface.definition import with_settings
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.worlds.live.system import LiveSystem
from tests.commands import hearsay_here
from tests.listeners import begin_run
from tests.processes import ROOT
from tests.system_under_test.sets_on_disk import SetsOnDisk

pytestmark = [pytest.mark.live, pytest.mark.deep]

SYSTEM = ROOT / "tests" / "system_under_test" / "sets_on_disk.py"
ELEMENTS = range(1, 50)


class Watched(LiveSystem):
    """A system with helpers to read the set at key "k1" on a node, and to add elements to it.

    ``deaths`` gets a string with the node's name and exit status whenever a node's process dies.
    """

    deaths: tuple[str, ...] = ()

    def pid(self, node: str) -> int:
        return self.nodes.root_pids()[node]

    async def read(self, node: int) -> tuple[int, ...]:
        client = self.client(ProcessId(0), node)
        outcome = await client.call(Read("k1"))
        await client.close()
        assert isinstance(outcome, Ok), outcome
        (elements,) = outcome.values
        assert isinstance(elements, tuple)
        return tuple(int(element or 0) for element in elements)

    async def add(self, node: int, *elements: int) -> bool:
        """Add ``elements`` to the set on ``node``; return whether all were acknowledged."""
        client = self.client(ProcessId(0), node)
        outcomes = [await client.call(Add("k1", element)) for element in elements]
        await client.close()
        return all(isinstance(outcome, Ok) for outcome in outcomes)


@asynccontextmanager
async def sets(
    tmp_path: Path, nodes: int = 1, *, faults: Collection[Fault] = (), **settings: str
) -> AsyncIterator[Watched]:
    system = with_settings(load_system(str(SYSTEM)), settings)
    made = Watched(system, nodes, tmp_path / "nodes", random.Random(1), faults=faults)
    async with made as running:

        def died(node: str, status: str, *_: object) -> None:
            running.deaths += (f"{node} {status}",)

        begin_run(running.channel, on_death=died)
        for number in range(nodes):
            assert await running.add(number, *ELEMENTS)
        yield running
        assert running.deaths == ()


@pytest.mark.parametrize("last_write", [0, 1])
async def test_damage_ends_before_the_last_write(tmp_path: Path, last_write: int) -> None:
    system = copy.copy(load_system(str(SYSTEM)))
    system.files = Files(last_write=lambda _: last_write)
    async with Watched(system, 1, tmp_path, random.Random(1)) as running:
        assert await running.add(0, *ELEMENTS)
        flipped = await inject(FlipBit(All()), running.controls, random.Random(1))
        assert flipped.took_effect == bool(last_write)
        assert ("of byte 0 of sets.log" in flipped.detail) == bool(last_write)


async def test_a_node_that_refuses_damaged_files_keeps_them_and_stays_down(tmp_path: Path) -> None:
    async with sets(tmp_path, nodes=2) as system:
        flipped = await inject(FlipBit(Named((NodeId("n0"),))), system.controls, random.Random(1))
        assert flipped.took_effect
        assert "flipped bit" in flipped.detail
        # It may store a peer's write, in a way that no link shows, before it finds the damage.
        (stored := system.nodes["n0"].directory / "acknowledged").write_text("a write")
        damaged = stored.with_name("sets.log").read_bytes()

        did = await undo(flipped, system.controls)
        assert did.effect
        assert did.description.startswith("n0 refused its damaged files, and stays down: n0 ended")
        assert did.description.endswith("is damaged"), "the node's last line"
        assert stored.read_text() == "a write"
        assert stored.with_name("sets.log").read_bytes() == damaged
        assert await system.settle(30) == Settling(summary="left down with damaged files: n0")


class Fragile(SetsOnDisk):
    """A node that logs ``last_words`` and exits, once a fault has touched its files."""

    last_words = ""
    logs = Logs(alarms=("panic",))

    def command(self, node: Node) -> list[str]:
        if not node.is_damaged:
            return super().command(node)
        return ["sh", "-c", 'echo "$0"; exit 1', self.last_words]


@pytest.mark.parametrize(
    ("fault", "last_words", "is_refusal"),
    [
        (WipeDisk, "no data", False),
        (FlipBit, "panic: index out of range", False),
        (TruncateFile, "panic: bad checksum", True),
    ],
)
async def test_a_node_that_does_not_start_is_dead_unless_it_refuses_damaged_files(
    tmp_path: Path, fault: type[WipeDisk | FlipBit], last_words: str, *, is_refusal: bool
) -> None:
    fragile, rng, refusals, deaths = Fragile(), random.Random(1), list[str](), list[object]()
    fragile.last_words = last_words

    def on_note(text: str, topic: str = "") -> None:
        if topic == "refusal":
            refusals.append(text)

    async with Watched(fragile, 1, tmp_path, rng) as system:
        begin_run(system.channel, on_death=lambda *death: deaths.append(death), on_note=on_note)
        assert await system.add(0, *ELEMENTS)
        with nullcontext() if is_refusal else pytest.raises(ProcessFailed, match=last_words):
            await undo(await inject(fault(All()), system.controls, rng), system.controls)
    assert (len(refusals), len(deaths)) == ((1, 0) if is_refusal else (0, 1))
    assert all(refusal.endswith(last_words) for refusal in refusals)


class Removable(SetsOnDisk, Reconfigurable):
    outlives_removal = True

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None: ...

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None: ...


async def test_a_removed_node_may_refuse_its_damaged_files_too(tmp_path: Path) -> None:
    n1, rng, deaths = Named((NodeId("n1"),)), random.Random(1), list[object]()
    async with Watched(Removable(), 2, tmp_path, rng) as system:
        begin_run(system.channel, on_death=lambda *death: deaths.append(death))
        assert await system.add(1, *ELEMENTS)
        removed = await inject(RemoveNode(n1), system.controls, rng)
        did = await undo(
            await inject(FlipBit(n1), system.controls, rng, [removed]), system.controls
        )
        assert (did.description.startswith("n1 refused its damaged"), deaths) == (True, [])


async def test_a_node_that_a_broken_disk_keeps_down_has_not_refused(tmp_path: Path) -> None:
    async with sets(tmp_path, faults=[DiskReadOnly(All())]) as system:
        (node,) = system.names
        await system.disks.impose_on_disk(node, ReadOnly())
        await undo(
            await inject(WipeDisk(All()), system.controls, random.Random(1)), system.controls
        )
        await heal_all(system.controls)
        assert await system.read(0) == ()


async def test_a_node_without_checksums_serves_the_damage(tmp_path: Path) -> None:
    async with sets(tmp_path, checksums="no") as system:
        flipped = await inject(FlipBit(All()), system.controls, random.Random(1))
        assert (
            await undo(flipped, system.controls)
        ).description == "n0 started despite its damaged files"
        assert await system.read(0) != tuple(ELEMENTS)


async def test_damage_hits_the_same_node_again(tmp_path: Path) -> None:
    async with sets(tmp_path, nodes=3, checksums="no") as system:
        for fault in (FlipBit(Named((NodeId("n1"),))), RestoreFile(All()), ZeroBlock(AnyNode())):
            done = await inject(fault, system.controls, random.Random(1))
            assert done.nodes == ("n1",)
            await undo(done, system.controls)
        assert await system.read(0) == await system.read(2) == tuple(ELEMENTS)


async def test_a_lost_disk_makes_the_next_start_a_first_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with sets(tmp_path) as system:
        kind, requested = type(system.guarded.system), list[Node]()
        command = kind.command

        def noting(self: System, node: Node) -> object:
            requested.append(node)
            return command(self, node)

        monkeypatch.setattr(kind, "command", noting)
        assert (
            await undo(
                await inject(WipeDisk(All()), system.controls, random.Random(1)), system.controls
            )
        ).effect
        assert [(node.starts, node.wipes) for node in requested] == [(0, 1)]
        assert await system.read(0) == ()


@pytest.mark.parametrize("fault", [FlipBit, TruncateFile])
async def test_a_damaged_node_may_die_later(
    tmp_path: Path, fault: type[FlipBit | TruncateFile]
) -> None:
    async with sets(tmp_path, nodes=2, checksums="no") as system:
        notes = asyncio.Queue[str]()

        def on_note(text: str, topic: str = "") -> None:
            if topic == "refusal":
                notes.put_nowait(text)

        begin_run(system.channel, on_death=system.channel.listener.on_death, on_note=on_note)
        await undo(
            await inject(fault(Named((NodeId("n1"),))), system.controls, random.Random(1)),
            system.controls,
        )
        os.kill(system.pid("n1"), signal.SIGKILL)
        note = await asyncio.wait_for(notes.get(), 30)
        assert note.startswith("n1 exited with damaged files, and stays down")
        assert await system.settle(30) == Settling(summary="left down with damaged files: n1")
        assert await system.read(1) == tuple(ELEMENTS), "from n0"


async def test_an_unfinished_write_is_cut_off(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(crash_points, "TEAR_TIMEOUT_S", 60)
    async with sets(tmp_path, faults=[CrashTorn(All())]) as system:
        tearing = asyncio.create_task(inject(CrashTorn(All()), system.controls, random.Random(1)))
        while system.disks._crash_points[NodeId("n0")]._point is None:
            await pause(0)
        assert not await system.add(0, 50)
        torn = await tearing
        assert re.fullmatch(r"n0 crashed after \d+ bytes? of a write of sets.log", torn.detail)
        assert (await undo(torn, system.controls)).effect
        assert await system.read(0) == tuple(ELEMENTS)


async def test_a_node_cannot_write_while_its_disk_is_full(tmp_path: Path) -> None:
    async with sets(tmp_path, faults=[DiskFull(All())]) as system:
        unused = await inject(DiskFull(All()), system.controls, random.Random(1))
        assert (await undo(unused, system.controls)).effect is False
        full = await inject(DiskFull(All()), system.controls, random.Random(1))
        assert not await system.add(0, 50)
        did = await undo(full, system.controls)
        assert did.effect
        assert did.description.startswith(
            "repaired the disk of n0; calls that failed: 2, first write of"  # One took a part.
        )
        assert await system.add(0, 51)
        assert await system.read(0) == (*ELEMENTS, 51)


@pytest.mark.parametrize(
    ("checksums", "code", "message"),
    [("no", 1, "started despite its damaged files"), ("yes", 3, "refused its damaged files")],
)
def test_a_run_catches_a_store_without_checksums(
    tmp_path: Path, checksums: str, code: int, message: str
) -> None:
    done = hearsay_here(
        *("run", "--system", SYSTEM, "--nodes", "1", "--workload", "set-full"),
        *("--set", f"checksums={checksums}", "--faults", "damage"),
        *("--time", "6", "--seed", "1", "-v", "--store", tmp_path),
    )
    assert (done.returncode, message in done.stdout) == (code, True), done
