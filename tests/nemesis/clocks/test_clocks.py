"""The clocks of programs that know nothing of Hearsay can be changed, as they can on Linux."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing
from pathlib import Path
from unittest.mock import Mock

import pytest

from hearsay.base.errors import TrialCrashed
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.wall_clock import monotonic_ns, utc_now
from hearsay.nemesis.clocks import deadlines, leased_time
from hearsay.nemesis.clocks.clocks import NodeClock
from hearsay.nemesis.clocks.leased_time import vdso_unsupported_reason
from hearsay.nemesis.conditions import Bumped, Drifting, Skewed, Strobing
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.supervisor import Supervisor
from hearsay.nemesis.supervisor.system_call import SystemCall
from tests.processes import TIMEOUT_S, eventually
from tests.skips import require_c_compiler, require_clock_faults, require_pidfd_getfd
from tests.supervised import supervised

HOUR = 3_600 * SECOND
"""The unit of all offsets here, so that no delay of a test can be taken for one."""
SLOW = Drifting(-500_000)
LAUNCHER = """
import os, sys
from hearsay.system_under_test.programs.processes.seccomp import install_filter
install_filter(int(sys.argv[1]), bytes.fromhex(sys.argv[2]))
os.execvp(sys.argv[3], sys.argv[3:])
"""
PYTHON = """
import os, threading, time
for line in open(0, "rb", buffering=0):
    if line == b"wait\\n":
        began = time.monotonic()
        threading.Event().wait(0.02)
        time.sleep(0.02)
        assert time.monotonic() - began >= 0.04, "a wait ended early"
    os.write(1, b"%r %r %r %r\\n" % (time.time(), time.time(), time.time(), time.monotonic()))
"""
"""It uses no buffers: taking a buffer's lock reads the clock, even after the answer is out."""
SHOWING = (sys.executable, "-S", "-c", PYTHON)


@pytest.fixture(autouse=True)
def _short_leases(monkeypatch: pytest.MonkeyPatch) -> None:
    require_clock_faults()
    monkeypatch.setattr(leased_time, "LEASE_NS", 2 * MS)


@pytest.fixture
def clock() -> NodeClock:
    return NodeClock("n0", [SLOW])


@pytest.fixture(scope="module")
def static(tmp_path_factory: pytest.TempPathFactory) -> str:
    require_c_compiler()
    source, program = (
        Path(__file__).with_name("showing.c"),
        tmp_path_factory.mktemp("c") / "showing",
    )
    subprocess.run(["cc", source, "-o", program, "-pthread", "-static"], check=True)
    return str(program)


class Program:
    """A program that prints its clocks when asked, as ``showing.c`` does."""

    def __init__(self, process: asyncio.subprocess.Process, supervisor: Supervisor) -> None:
        self.process, self.supervisor = process, supervisor

    async def shown(self, request: str = "") -> list[float]:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self.process.stdin.write(f"{request}\n".encode())
        line = await asyncio.wait_for(self.process.stdout.readline(), TIMEOUT_S)
        assert line, "the program has ended"
        return [float(word) for word in line.split()]

    async def hours_ahead(self, request: str = "") -> list[int]:
        shown = await self.shown(request)
        true = (*[utc_now().timestamp()] * 3, monotonic_ns() / 1e9)
        return [round((its - ours) / 3_600) for its, ours in zip(shown, true, strict=True)]


@asynccontextmanager
async def running(clock: NodeClock, command: Sequence[str]) -> AsyncIterator[Program]:
    failures: list[Exception] = []
    with closing(Supervisor("n0", clock.handlers, failures.append)) as supervisor:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-c", LAUNCHER, str(supervisor.channel), supervisor.filter.hex()),
            *command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=[supervisor.channel],
        )
        try:
            yield Program(process, supervisor)
        except BaseException:
            process.kill()
            raise
        finally:
            assert process.stdin is not None
            process.stdin.close()
            await process.communicate()
    assert not failures


def read_as(text: str) -> Evidence:
    return Evidence(f"n0 read its clock, which {text}", effect=True)


@pytest.mark.deep
async def test_static_program_and_its_forked_child_show_the_wrong_time(
    clock: NodeClock, static: str
) -> None:
    async with running(clock, [static]) as program:
        assert await program.hours_ahead() == [0, 0, 0, 0]
        await clock.impose(Bumped(2 * HOUR))
        assert await program.hours_ahead("fork") == [2, 2, 2, 0]
        await clock.impose(Skewed(-5 * HOUR))
        assert await program.hours_ahead() == await program.hours_ahead("raw") == [-3, -3, -3, 0]
        assert await clock.lift(Skewed(-5 * HOUR)) == read_as("was off by -10,800,000 ms")
        assert await program.hours_ahead() == [2, 2, 2, 0]


@pytest.mark.cpu_allowance(1)
@pytest.mark.parametrize("hours", [1, -1])
@pytest.mark.parametrize("wrong", [Skewed(HOUR), Drifting(1_000_000), SLOW], ids=str)
async def test_waits_follow_the_clocks_and_leave_their_deadlines_alone(
    clock: NodeClock, static: str, wrong: Skewed | Drifting, hours: int
) -> None:
    clock._deviation._gained_ns = max(0, hours) * HOUR  # As if it had drifted for long.
    await clock.impose(Bumped(hours * 3 * HOUR))
    await clock.impose(wrong)
    async with running(clock, [static]) as program:
        for way in ("condition", "until", "sleep", "post"):
            await program.shown(way)
        require_pidfd_getfd()
        await program.shown("timerfd")


async def test_a_timer_that_cannot_follow_the_clock_ends_the_run(
    clock: NodeClock, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(SystemCall, "duplicate", lambda _: None)
    await clock.impose(Skewed(HOUR))
    arm = "c.timerfd_settime(c.timerfd_create(0, 0), 1, (ctypes.c_long * 4)(0, 0, {}, 0), None)"
    with supervised(tmp_path, *clock.handlers, before="c = ctypes.CDLL(None)") as program:
        program.do(arm.format(1))  # This deadline has passed by any clock.
        assert not program.failures
        program.do(arm.format(2**32))
        assert "forbids pidfd_getfd; run as root" in str(program.failures[0])


async def test_a_slow_clock_is_a_side_effect_only_while_it_is_slow(
    clock: NodeClock, static: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running(clock, [static]) as program:
        monkeypatch.setattr(program.supervisor, "_clock", time := Mock(now=lambda: 0))
        await clock.impose(Skewed(HOUR))
        await program.shown()
        assert not program.supervisor.side_effect
        await clock.impose(SLOW)
        await program.shown()
        assert "ran slow" in program.supervisor.side_effect
        await clock.lift(SLOW)
        time.now = lambda: SECOND // 2
        await program.shown()
        assert not program.supervisor.side_effect


async def test_a_held_thread_is_woken_without_being_checked_by_itself(
    clock: NodeClock, static: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deadlines, "CHECK_INTERVAL_NS", HOUR)
    await clock.impose(Skewed(HOUR))
    async with running(clock, [static]) as program:
        await program.shown("post")


async def test_a_jump_ends_a_wait_that_began_before_it(clock: NodeClock, static: str) -> None:
    async with running(clock, [static]) as program:
        waiting = asyncio.create_task(program.hours_ahead("a day"))
        await asyncio.to_thread(eventually, lambda: bool(program.supervisor._held))
        await clock.impose(Skewed(25 * HOUR))
        assert await waiting == [25, 25, 25, 0]


async def test_many_threads_are_held_only_on_a_wrong_clock(
    clock: NodeClock, static: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deadlines, "MANY_THREADS", 1)
    monkeypatch.setattr(deadlines, "_TimedWait", waits := Mock(wraps=deadlines._TimedWait))
    async with running(clock, [static]) as program:
        await program.shown("signal")
        assert not waits.called
        await clock.impose(Skewed(HOUR))
        await program.shown("signal")
        assert waits.called


async def test_a_signal_ends_a_wait_that_the_supervisor_holds(
    clock: NodeClock, static: str
) -> None:
    await clock.impose(Skewed(HOUR))
    async with running(clock, [static]) as program:
        await program.shown("signal")


@pytest.mark.deep
async def test_pythons_waits_follow_a_clock_that_slows_down(clock: NodeClock) -> None:
    async with running(clock, SHOWING) as program:
        await program.shown("wait")
        await asyncio.gather(program.shown("wait"), clock.impose(SLOW))
        await program.shown("wait")


async def test_a_deadline_that_cannot_follow_a_wrong_clock_is_a_side_effect(
    clock: NodeClock, static: str
) -> None:
    async with running(clock, [static]) as program:
        await program.shown("posix timer")
        assert not program.supervisor.side_effect
        await clock.impose(Skewed(HOUR))
        await program.shown("disarm")
        assert not program.supervisor.side_effect
        await program.shown("posix timer")
        assert "gave timer_settime a deadline" in program.supervisor.side_effect


@pytest.mark.deep
async def test_wrong_time_outlasts_a_restart_and_reaches_through_wrappers(
    clock: NodeClock, static: str
) -> None:
    await clock.impose(Bumped(-2 * HOUR))
    for command in ([static], ["sh", "-c", f"env -i {static}; true"]):
        async with running(clock, command) as program:
            assert await program.hours_ahead() == [-2, -2, -2, 0]


async def test_monotonic_clock_neither_goes_back_nor_jumps(clock: NodeClock, static: str) -> None:
    async with running(clock, [static]) as program:
        await program.shown("watch")
        await clock.impose(Strobing(Nanos(HOUR), Nanos(200_000)))
        for condition in (Drifting(1_000_000), SLOW, Skewed(-HOUR), Bumped(HOUR)) * 10:
            await clock.impose(condition)
            await program.shown()
            assert (await clock.lift(condition)).effect
        await clock.heal()
        assert await program.hours_ahead() == [10, 10, 10, 0]


async def test_each_condition_is_shown_and_its_reading_proved(clock: NodeClock) -> None:
    async with running(clock, SHOWING) as program:
        assert (await program.hours_ahead())[0] == 0
        await clock.impose(Skewed(HOUR))
        unread = await clock.lift(Skewed(HOUR))
        assert unread == Evidence("n0 did not read its clock during the fault", effect=False)

        await clock.impose(Bumped(HOUR))
        assert (await program.hours_ahead())[0] == 1
        assert await clock.lift(Bumped(HOUR)) == read_as("was off by +3,600,000 ms")

        await clock.impose(Strobing(Nanos(HOUR), Nanos(5 * MS)))
        for hours in (2, 1, 2):
            while (await program.hours_ahead())[0] != hours:
                pass
        await clock.heal()
        assert (await program.hours_ahead())[0] == 1


async def test_drifting_clock_gains_time_and_keeps_it(clock: NodeClock, static: str) -> None:
    async with running(clock, [static]) as program:
        await clock.impose(Drifting(1_000_000))
        while (await program.shown())[3] < monotonic_ns() / 1e9 + 0.02:
            pass
        assert (
            "ran at 2 times the true speed" in (await clock.lift(Drifting(1_000_000))).description
        )
        before = monotonic_ns() / 1e9
        assert (await program.shown())[3] > before + 0.02


def test_another_processor_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "uname", lambda: os.uname_result(("", "", "", "", "aarch64")))
    assert "need x86-64, and this machine is aarch64" in str(vdso_unsupported_reason())


def test_a_wrong_address_in_the_trial_is_not_blamed_on_the_machine(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert vdso_unsupported_reason() is None
    monkeypatch.setattr(leased_time, "_own_vdso", lambda: range(-2, -1))
    with pytest.raises(TrialCrashed):
        vdso_unsupported_reason()
