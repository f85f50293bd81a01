"""A program crashes exactly before or after the chosen call, and only then."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest

from hearsay.base.globs import matches
from hearsay.base.wall_clock import pause
from hearsay.nemesis.conditions import SYSCALL_MOMENTS, CrashMoment
from hearsay.nemesis.disks import crash_points, rare_steps
from hearsay.nemesis.disks.crash_points import CrashPoints
from hearsay.nemesis.disks.rare_steps import RareSteps
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.programs.processes import tree
from tests.supervised import Supervised, supervised

pytestmark = pytest.mark.live

SAVE = (
    "[(os.write(file := os.open(f'd/{n}.tmp', os.O_WRONLY | os.O_CREAT), b'x'), os.fsync(file),"
    " os.rename(f'd/{n}.tmp', f'd/{n}.wal')) for n in (1, 2, 3)]"
)


@contextmanager
def crashable(
    tmp_path: Path, steps: RareSteps | None = None
) -> Iterator[tuple[Supervised, CrashPoints]]:
    async def kill() -> None:
        await asyncio.to_thread(tree.kill, program.process.pid)

    (directory := tmp_path / "n0").mkdir(parents=True)
    (directory / "d").mkdir()
    moments = [moment for moment in SYSCALL_MOMENTS if steps or moment is not CrashMoment.RARE]
    points = CrashPoints(
        directory, ["d/*.wal"], moments, kill, steps or RareSteps(Mock(random=lambda: 0.0))
    )
    with supervised(directory, points) as program:
        yield program, points


def sizes_in(directory: Path) -> dict[str, int]:
    return {path.name: path.stat().st_size for path in directory.iterdir()}


@pytest.mark.parametrize(
    ("moment", "count", "glob", "message", "sizes"),
    [
        (CrashMoment.BEFORE_WRITE, 2, "*.tmp", "before write of d/2.tmp", {"1.wal": 1, "2.tmp": 0}),
        (CrashMoment.AFTER_WRITE, 1, "d/2.*", "after write of d/2.tmp", {"1.wal": 1, "2.tmp": 1}),
        (CrashMoment.AFTER_SYNC, 1, "*", "after fsync of d/1.tmp", {"1.tmp": 1}),
        (CrashMoment.ANY, 3, "*", "d/1.tmp to d/1.wal", {"1.tmp": 1}),
        (CrashMoment.AFTER_RENAME, 2, "", "d/2.tmp to d/2.wal", {"1.wal": 1, "2.wal": 1}),
    ],
)
async def test_the_crash_comes_at_the_chosen_call(  # noqa: PLR0917
    tmp_path: Path, moment: CrashMoment, count: int, glob: str, message: str, sizes: dict[str, int]
) -> None:
    with crashable(tmp_path) as (program, points):
        await points.arm(moment, count, glob)
        assert await asyncio.to_thread(program.do, SAVE) == ""
        did = await points.report()
    assert did.effect
    assert did.description.startswith("n0 crashed")
    assert did.description.endswith(message)
    assert sizes_in(tmp_path / "n0" / "d") == sizes


async def test_a_point_that_is_not_reached_is_reported_and_forgotten(tmp_path: Path) -> None:
    with crashable(tmp_path) as (program, points):
        await points.arm(CrashMoment.BEFORE_SYNC, 2, "1.*")
        assert program.do(SAVE) == "ok"
        assert await points.report() == Evidence("such calls of n0 on **/1.*: 1", False)
        assert program.do(SAVE) == "ok"
        assert await points.report() == Evidence()


APPEND = "os.write(log, b'x')"
COMPACT = "os.ftruncate(log, 0); os.rename('d/7.tmp', 'd/7.wal')"


async def crash_while_compacting(
    folder: Path, moment: CrashMoment, steps: RareSteps, then: str = COMPACT
) -> str:
    """Crash a program that appends, cuts its log and only then saves a snapshot; say where."""
    with crashable(folder, steps) as (program, points):
        (folder / "n0/d/7.tmp").touch()
        program.do(f"log = os.open('d/log.wal', os.O_WRONLY | os.O_CREAT); {APPEND}")
        await points.arm(moment, 1, "")
        assert await asyncio.to_thread(program.do, f"{APPEND}; {APPEND}; {then}") == ""
        return (await points.report()).description


async def test_crashes_pass_the_appends_and_reach_the_window_after_a_cut(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(crash_points, "monotonic_seconds", lambda: 0.0)
    steps = RareSteps(Mock(random=lambda: 0.0))
    moments = (CrashMoment.ANY, CrashMoment.RARE, CrashMoment.RARE)
    assert [
        await crash_while_compacting(tmp_path / str(number), moment, steps)
        for number, moment in enumerate(moments)
    ] == [
        "n0 crashed before write of d/log.wal",
        "n0 crashed before ftruncate of d/log.wal (a rare step)",
        "n0 crashed before rename of d/7.tmp to d/7.wal (a rare step)",
    ]
    assert sizes_in(tmp_path / "2/n0/d") == {"log.wal": 0, "7.tmp": 0}


async def test_a_stall_does_not_use_up_the_wait(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = Mock(return_value=0.0)
    monkeypatch.setattr(crash_points, "monotonic_seconds", clock)
    steps = RareSteps(Mock(random=lambda: 0.0))
    steps.record_call("n1", "fsync", ["d/log.wal"], 0.0)
    steps.record_hit(steps.record_call("n1", "write", ["d/log.wal"], 0.0))
    with crashable(tmp_path, steps) as (program, points):
        program.do("log = os.open('d/log.wal', os.O_WRONLY | os.O_CREAT)")
        await points.arm(CrashMoment.RARE, 1, "")
        clock.return_value = 60.0
        await asyncio.to_thread(program.do, f"{APPEND}; os.fsync(log)")
        assert "before fsync" in (await points.report()).description


async def test_a_routine_step_stands_in_when_the_wait_is_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(crash_points, "monotonic_seconds", lambda: 0.0)
    monkeypatch.setattr(rare_steps, "RARE_WAIT_S", 0.0)
    steps = RareSteps(Mock(random=lambda: 0.0))
    for when in ("before", "after"):
        where = await crash_while_compacting(tmp_path / when, CrashMoment.RARE, steps, APPEND)
        assert where == f"n0 crashed {when} write of d/log.wal"


@pytest.mark.parametrize("glob", ["*", "**/*", "*.log", "a/*", "a/**/*.log", "**/b/*", "./a/?.log"])
def test_a_glob_matches_what_pathlib_finds(tmp_path: Path, glob: str) -> None:
    names = ("x.log", ".hidden", "a/y.log", "a/b/z.log", "a/b/z.txt")
    (tmp_path / "a" / "b").mkdir(parents=True)
    for name in names:
        (tmp_path / name).touch()
    found = {str(path.relative_to(tmp_path)) for path in tmp_path.glob(glob) if path.is_file()}
    assert {name for name in names if matches(name, glob)} == found


@pytest.mark.parametrize(
    ("write", "states"),
    [
        ("os.write(file, b'new')", [b"o" * 1024 + b"n", b"o" * 1024 + b"ne"]),
        ("os.writev(file, [b'n', b'e'])", [b"o" * 1024 + b"n"]),
        ("os.pwrite(file, b'n' * 20, 500)", [b"o" * 500 + b"n" * 12 + b"o" * 512]),
        ("os.pwrite(file, b'n' * 20, 0)", []),
    ],
)
async def test_a_torn_write_leaves_only_what_a_crash_can(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, write: str, states: list[bytes]
) -> None:
    monkeypatch.setattr(crash_points, "TEAR_TIMEOUT_S", 60)
    with crashable(tmp_path) as (program, points):
        program.do("file = os.open('d/1.wal', os.O_RDWR | os.O_CREAT); os.write(file, b'o' * 1024)")
        tearing = asyncio.create_task(points.tear(random.Random(1)))
        while points._point is None:
            await pause(0)
        outcome = await asyncio.to_thread(program.do, write)
        await points.disarm()
        did = await tearing
    assert (outcome, did.effect) == (("", True) if states else ("ok", False))
    assert (tmp_path / "n0/d/1.wal").read_bytes() in (states or [b"n" * 20 + b"o" * 1004])


async def test_a_write_that_cannot_be_torn_does_not_count_as_torn(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    refuse = Mock(side_effect=PermissionError(13, "Permission denied"))
    monkeypatch.setattr("hearsay.nemesis.supervisor.system_call.SystemCall.open", refuse)
    with crashable(tmp_path) as (program, points):
        program.do("file = os.open('d/1.wal', os.O_RDWR | os.O_CREAT)")
        await points.arm(CrashMoment.BEFORE_WRITE, 1, "", random.Random(1))
        await asyncio.to_thread(program.do, "os.write(file, b'record')")
        did = await points.report()
    assert did.effect is False
    assert "could not tear: Permission denied" in did.description
