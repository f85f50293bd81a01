"""The event loop of a simulated process keeps virtual time, and can be paused and killed."""

from __future__ import annotations

import asyncio
import random

import pytest

from hearsay.base.tasks import spawn
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.conditions import Bumped, Drifting
from hearsay.system_under_test.gossip_raft.runtime.clock import MonotonicClock, sleep_for
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.loop import new_loop
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler


class Process:
    def __init__(self, drift_ppm: int = 0) -> None:
        self.scheduler = Scheduler()
        self.clock = SimulatedClock(self.scheduler, 10**12, drift_ppm)
        self.loop = new_loop(self.scheduler, self.clock, lambda: 5 * MS)
        self.clock.on_change = self.loop.on_clock_change
        self.log: list[object] = []


def test_sleeps_timeouts_and_threads_take_virtual_time() -> None:
    process = Process()

    async def work() -> None:
        await sleep_for(Nanos(60 * SECOND))
        process.log.append(process.scheduler.now // MS)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(2):
                await asyncio.Event().wait()
        process.log.append(process.scheduler.now // MS)
        loop = asyncio.get_running_loop()
        jobs = [loop.run_in_executor(None, lambda: process.scheduler.now // MS) for _ in range(2)]
        process.log.extend(await asyncio.gather(*jobs))

    process.loop.submit(spawn, work())
    process.scheduler.run_for(100 * SECOND)
    assert process.log == [60_000, 62_000, 62_005, 62_010]


@pytest.mark.parametrize("seed", range(10))
def test_a_timer_fires_when_the_faulty_clock_shows_its_time(seed: int) -> None:
    rng = random.Random(seed)
    process = Process(rng.randint(-500_000, 500_000))
    with process.loop.running():
        clock = MonotonicClock()
    due = Nanos(clock.now() + 5 * SECOND)
    process.loop.submit(clock.wake_at, due, lambda: process.log.append(clock.now() - due))
    for _ in range(3):
        process.scheduler.run_for(rng.randrange(SECOND // 2))
        process.clock.impose(rng.choice((Bumped, Drifting))(rng.randint(-400_000, 400_000)))
    process.scheduler.run_for(60 * SECOND)
    assert process.log == [pytest.approx(1_000, abs=10)], "the runtime adds a microsecond"


def test_a_paused_process_gets_everything_on_resuming_in_any_order() -> None:
    orders = set()
    for seed in range(5):
        process = Process()
        process.loop.submit(process.loop.call_later, 1, process.log.append, "timer")
        process.loop.is_paused = True
        for number in range(5):
            process.loop.submit(process.log.append, number)
        process.scheduler.run_for(2 * SECOND)
        assert not process.log
        process.loop.resume(random.Random(seed))
        assert set(process.log) == {"timer", *range(5)}
        orders.add(tuple(process.log))
    assert len(orders) > 1


def test_a_killed_process_runs_nothing_and_leaves_no_coroutine_for_the_collector() -> None:
    process = Process()

    async def work() -> None:
        try:
            await sleep_for(Nanos(SECOND))
            process.log.append("woken")
        finally:
            process.log.append("closed")

    process.loop.submit(spawn, work())
    process.loop.kill()
    assert process.log == ["closed"]
    process.loop.submit(process.log.append, "late")
    process.scheduler.run_for(2 * SECOND)
    assert process.log == ["closed"]
