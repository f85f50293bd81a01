"""Faults are dated from their start, and a transfer of leadership holds up no other fault."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable

import pytest

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Effect, HealCluster, Inject, Undo, WriteEvent
from hearsay.driver.faults.nemesis_runner import NemesisRunner
from hearsay.histories.calls.call import Read
from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.process import Pause
from hearsay.nemesis.faults.target import Follower, Leader
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.planning.driver_setup import fault_times
from hearsay.workloads.generators.base import Calls, Repeat, once
from tests.fake_system import FakeSystem
from tests.hearsay.virtual_run import some_options


class SlowToTransfer(FakeSystem):
    """A system whose transfer ends with ``effect``, but only when its links are healed."""

    def __init__(self, *, effect: bool) -> None:
        super().__init__(3, "n0")
        self._effect = effect
        self._is_healed = asyncio.Event()

    async def transfer(self, target: NodeId | None) -> Evidence:
        del target
        return Evidence()

    async def await_transfer(self) -> Evidence:
        await self._is_healed.wait()
        return Evidence("it is over", self._effect)

    async def heal(self) -> str:
        self._is_healed.set()
        return await super().heal()


async def fault_events(
    system: FakeSystem, *faults: Fault, now: Callable[[], Nanos] = lambda: Nanos(0)
) -> list[FaultBegan | FaultEnded]:
    """Inject ``faults`` one after another, heal the system, and return what was journaled."""
    steps = (TimedFault(at_ns=Nanos(0), duration_ns=Nanos(0), fault=it) for it in faults)
    schedule = Schedule(steps=(*steps, heal_at(SECOND)))
    calls = Repeat(once(Read("k")))
    driver = Driver(some_options(), calls, lambda _: Calls(()), fault_times(schedule))
    effects: list[Effect] = [*driver.start(Nanos(0))]
    runner = NemesisRunner(
        driver=driver,
        controls=Controls.of(system),
        schedule=schedule,
        rng=random.Random(1),
        now=now,
        apply_effects=effects.extend,
        spawn=spawn,
    )
    while due := [it for it in driver.poll(now()) if isinstance(it, Inject | Undo)]:
        await runner.execute(*due)
    await runner.execute(HealCluster())
    events = (it.event for it in effects if isinstance(it, WriteEvent))
    return [it for it in events if isinstance(it, FaultBegan | FaultEnded)]


async def test_a_fault_that_is_slow_to_inject_is_dated_from_its_start() -> None:
    class SlowToPause(FakeSystem):
        now = Nanos(2 * MS)

        async def pause(self, node: NodeId) -> None:
            await super().pause(node)
            self.now = Nanos(30 * MS)

    system = SlowToPause(3, "n0")
    began, _ = await fault_events(system, Pause(Leader()), now=lambda: system.now)
    assert isinstance(began, FaultBegan)
    assert (began.time, began.injection_ns) == (30 * MS, 28 * MS)


async def test_other_faults_begin_and_end_while_a_transfer_waits() -> None:
    system = SlowToTransfer(effect=False)
    events = await fault_events(system, TransferLeadership(Follower()), Pause(Leader()))
    assert [it.fault for it in events] == [0, 1, 1, 0]


@pytest.mark.parametrize(
    ("later", "effect", "counted"),
    [
        ((), True, True),
        ((), False, False),
        ((Pause(Leader()),), True, None),
        ((Pause(Leader()),), False, False),
    ],
)
async def test_a_transfer_gets_no_credit_for_what_a_later_fault_may_have_done(
    later: tuple[Fault, ...], *, effect: bool, counted: bool | None
) -> None:
    system = SlowToTransfer(effect=effect)
    *_, ended = await fault_events(system, TransferLeadership(Follower()), *later)
    assert isinstance(ended, FaultEnded)
    assert (ended.fault, ended.effect) == (0, counted)
