"""A node is not blamed for what the supervisor does to it, and runs again afterwards."""

from __future__ import annotations

import os
import random
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from hearsay import Add, Logs, Node, Ok, Read
from hearsay.base.loop_errors import LoopErrors
from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.base.wall_clock import monotonic_ns
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.faults.disk import DiskFailSync, DiskFull, DiskReadOnly
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.injection.inject import inject, undo
from hearsay.system_under_test.programs.processes.child import ChildProcess
from hearsay.worlds.live.system import LiveSystem
from tests.commands import hearsay_here
from tests.listeners import begin_run
from tests.skips import require_supervisor
from tests.system_under_test.sets_on_disk import SetsOnDisk

pytestmark = [pytest.mark.live, pytest.mark.deep]

N0 = NodeId("n0")


def is_excused(system: LiveSystem) -> bool:
    return any(system.side_effects([N0], Nanos(0)))


class Fragile(SetsOnDisk):
    stays = False
    logs = Logs(alarms=("cannot be written", "Error"))


@asynccontextmanager
async def with_faults(directory: Path, fault: Fault) -> AsyncIterator[LiveSystem]:
    """Run a node that holds the element 1; require that it is blamed for nothing."""
    require_supervisor()
    blamed: list[object] = []
    async with LiveSystem(Fragile(), 1, directory, random.Random(1), faults=[fault]) as system:
        begin_run(
            system.channel,
            on_death=lambda *reason: blamed.append(reason),
            on_log_alarm=lambda *reason: blamed.append(reason),
        )
        assert await request(system, Add("k1", 1)) == Ok()
        yield system
        await system.settle(0)
    assert not blamed


def process_of(system: LiveSystem) -> ChildProcess:
    process = system.nodes._members[N0].process
    assert process is not None
    return process


async def request(system: LiveSystem, call: Add | Read) -> object:
    client = system.client(ProcessId(0), 0)
    try:
        return await client.call(call)
    finally:
        await client.close()


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (DiskFull(All()), "first write of sets.log (ENOSPC); n0 had exited"),
        (
            CrashAt(All(), CrashMoment.BEFORE_WRITE),
            "n0 crashed before write of sets.log; restarted n0",
        ),
    ],
)
async def test_a_node_that_dies_of_a_fault_is_restarted(
    tmp_path: Path, fault: Fault, message: str
) -> None:
    async with with_faults(tmp_path, fault) as system:
        injected = await inject(fault, system.controls, random.Random(1))
        assert await request(system, Add("k1", 2)) != Ok()
        await process_of(system).wait()
        did = await undo(injected, system.controls)
        assert did.effect
        assert did.description.endswith(message)
        assert await request(system, Read("k1")) == Ok((1,))


@pytest.mark.parametrize(
    ("has_recovered", "line", "is_blamed"),
    [
        (False, "Error: giving up", False),
        (True, "Error: once there was no space left on device", False),
        (True, "Error: a null pointer", True),
    ],
)
async def test_a_disk_error_explains_a_death_until_the_node_has_recovered(
    tmp_path: Path, line: str, *, has_recovered: bool, is_blamed: bool
) -> None:
    require_supervisor()
    fault, blamed, stays = DiskFull(All()), list[str](), Fragile()
    stays.stays = True
    async with LiveSystem(stays, 1, tmp_path, random.Random(1), faults=[fault]) as system:
        begin_run(
            system.channel,
            on_death=lambda *_: blamed.append("death"),
            on_log_alarm=lambda *_: blamed.append("alarm"),
        )
        injected = await inject(fault, system.controls, random.Random(1))
        assert await request(system, Add("k1", 1)) != Ok()
        sent_ns = monotonic_ns()
        await undo(injected, system.controls)
        assert await request(system, Read("k1")) == Ok(())  # The node is done with logging.
        await system.settle(0)
        system.disks.record_ack(N0, monotonic_ns() if has_recovered else sent_ns)
        process_of(system).append_to_log(line)
        await system.settle(0)
        assert is_excused(system) != is_blamed
        os.kill(process_of(system).pid, signal.SIGKILL)
        await process_of(system).wait()
        assert blamed == ["alarm", "death"] * is_blamed
        assert not (is_blamed and is_excused(system))
        assert list(system.nodes.starting()) == [N0] * (not is_blamed)


@pytest.mark.parametrize(
    ("end", "line", "expected"),
    [
        (signal.SIGABRT, "Error: giving up", []),
        (signal.SIGSEGV, "Error: no space left on device", ["death"]),
        (signal.SIGABRT, "Error: SIGSEGV (0xb) at pc=0x0", ["alarm", "death"]),
    ],
)
async def test_a_disk_error_explains_an_abort_but_no_segmentation_fault(
    tmp_path: Path, end: signal.Signals, line: str, expected: list[str]
) -> None:
    require_supervisor()
    fault, blamed, stays = DiskFull(All()), list[str](), Fragile()
    stays.stays = True
    async with LiveSystem(stays, 1, tmp_path, random.Random(1), faults=[fault]) as system:
        begin_run(
            system.channel,
            on_death=lambda *_: blamed.append("excused" if is_excused(system) else "death"),
            on_log_alarm=lambda *_: blamed.append("alarm"),
        )
        await inject(fault, system.controls, random.Random(1))
        assert await request(system, Add("k1", 1)) != Ok()
        process_of(system).append_to_log(line)
        await system.settle(0)
        os.kill(process_of(system).pid, end)
        await process_of(system).wait()
        assert blamed == expected


class NeedsIoUring(SetsOnDisk):
    def command(self, node: Node) -> list[str]:
        del node
        return [sys.executable, "-c", "import ctypes; exit(ctypes.CDLL(None).syscall(425, 0, 0))"]


def test_a_start_that_fails_after_a_side_effect_is_inconclusive(tmp_path: Path) -> None:
    require_supervisor()
    done = hearsay_here(
        *("run", "--system", f"{__file__}:NeedsIoUring", "--nodes", "1", "--faults", "power"),
        *("--store", tmp_path),
    )
    assert done.returncode == 3, done
    assert "refused it io_uring" in " ".join(done.stdout.split())


async def test_a_node_need_not_start_on_a_broken_disk(tmp_path: Path) -> None:
    async with with_faults(tmp_path, fault := DiskReadOnly(All())) as system:
        injected = await inject(fault, system.controls, random.Random(1))
        system.nodes.start_blockers.clear()
        await system.nodes.kill(N0)
        await system.nodes.start(N0)
        assert await system.probe_connectivity() is not None
        assert "of sets.log (EROFS)" in (await undo(injected, system.controls)).description
        assert await request(system, Read("k1")) == Ok((1,))


async def test_a_bug_in_a_handler_is_hearsays_own_trouble(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        with LoopErrors():
            async with with_faults(tmp_path, DiskFailSync(All())):
                pass

    monkeypatch.setattr(FaultyDisk, "handle", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        await run()
