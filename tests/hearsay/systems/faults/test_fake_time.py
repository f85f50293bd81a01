"""The clocks of programs that know nothing of Hearsay can be changed."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hearsay.system_under_test.machine import Bumped, ClockCondition, Drifting, Skewed, Strobing
from hearsay.system_under_test.names import SECOND, Nanos
from hearsay.systems.faults import fake_time
from hearsay.systems.faults.fake_time import FakeTime, find_library
from hearsay.wall_clock import pause

SHOWING = """
import sys, time
for _ in sys.stdin:
    print(time.time(), flush=True)
"""


@pytest.fixture
def library() -> Path:
    return find_library() or pytest.skip("libfaketime is not installed")


class Program:
    """A program that prints its time when asked."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process

    def ahead_s(self) -> float:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write("?\n")
        self._process.stdin.flush()
        return float(self._process.stdout.readline()) - time.clock_gettime(time.CLOCK_REALTIME)


@contextmanager
def program(clock: FakeTime) -> Iterator[Program]:
    with subprocess.Popen(
        [sys.executable, "-c", SHOWING],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, **clock.environment},
    ) as process:
        try:
            yield Program(process)
        finally:
            process.kill()


async def test_a_program_shows_the_time_that_it_is_told_to(library: Path, tmp_path: Path) -> None:
    clock = FakeTime(library, tmp_path / "rc")
    with program(clock) as shown:
        assert abs(shown.ahead_s()) < 50
        skewed, bumped = Skewed(1_000 * SECOND), Bumped(-300 * SECOND)
        clock.impose(skewed)
        assert 950 < shown.ahead_s() < 1_050
        clock.impose(bumped)
        assert 650 < shown.ahead_s() < 750
        clock.lift(skewed)
        assert -350 < shown.ahead_s() < -250
        clock.lift(bumped)
        assert -350 < shown.ahead_s() < -250, "it goes on from where it is"
        clock.impose(Drifting(1_000_000))
        before = shown.ahead_s()
        while shown.ahead_s() < before + 0.1:
            pass
        clock.heal()


async def test_a_strobing_clock_is_right_again_when_that_is_lifted(tmp_path: Path) -> None:
    clock = FakeTime(Path("unused"), tmp_path / "rc")
    strobing: ClockCondition = Strobing(Nanos(5 * SECOND), Nanos(1_000_000))
    clock.impose(strobing)
    seen: set[str] = set()
    while len(seen) < 2:
        await pause(0.001)
        seen.add((tmp_path / "rc").read_text())
    assert seen == {"+0.000000 x1.000000\n", "+5.000000 x1.000000\n"}
    clock.lift(strobing)
    await pause(0.01)
    assert (tmp_path / "rc").read_text() == "+0.000000 x1.000000\n"


async def test_strobing_goes_on_as_before_when_another_strobing_ends(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    turns: dict[float, asyncio.Future[None]] = {}

    async def waiting(seconds: float) -> None:
        turns[seconds] = asyncio.get_running_loop().create_future()
        await turns[seconds]

    async def shown_after(period_s: float) -> float:
        turns[period_s].set_result(None)
        await pause(0)
        return shown()

    def shown() -> float:
        return float((tmp_path / "rc").read_text().split()[0])

    monkeypatch.setattr(fake_time, "pause", waiting)
    clock = FakeTime(Path("unused"), tmp_path / "rc")
    once, other = (Strobing(Nanos(n * SECOND), Nanos(n * SECOND)) for n in (1, 10))
    clock.impose(once)
    clock.impose(other)
    clock.impose(other)
    await pause(0)
    assert shown() == 21
    clock.lift(once)
    clock.lift(other)
    assert shown() == 10
    assert [await shown_after(10) for _ in range(4)] == [0, 10, 0, 10]
    clock.lift(other)
    assert shown() == 0


def test_without_the_library_it_is_said_how_to_get_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(fake_time.VARIABLE, raising=False)
    monkeypatch.setattr(fake_time, "PLACES", ("/nowhere",))
    assert find_library() is None
