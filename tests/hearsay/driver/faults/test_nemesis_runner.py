"""Faults are dated from their start, and a transfer of leadership holds up no other fault."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Collection, Sequence

import pytest

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Effect, HealCluster, Inject, Undo, WriteEvent
from hearsay.driver.faults.nemesis_runner import NemesisRunner
from hearsay.histories.calls.call import Read
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import Follower, Leader, Released
from hearsay.nemesis.links.conditions import Condition
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.planning.driver_setup import fault_times
from hearsay.system_under_test.programs.processes.errors import ProcessControlError, ProcessFailed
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
    steps = [TimedFault(at_ns=Nanos(0), duration_ns=Nanos(0), fault=fault) for fault in faults]
    events = await journal(system, steps, now)
    return [event for event in events if isinstance(event, FaultBegan | FaultEnded)]


async def journal(
    system: FakeSystem, steps: Sequence[TimedFault], now: Callable[[], Nanos]
) -> list[Event]:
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
    while due := [effect for effect in driver.poll(now()) if isinstance(effect, Inject | Undo)]:
        await runner.execute(*due)
    await runner.execute(HealCluster())
    return [effect.event for effect in effects if isinstance(effect, WriteEvent)]


class FailsToHeal(FakeSystem):
    """A system that raises ``error`` when its links are to be healed."""

    def __init__(self, error: Exception) -> None:
        super().__init__(3, "n0")
        self._error = error

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        del links, condition
        raise self._error

    async def heal(self) -> str:
        raise self._error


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
    assert [event.fault for event in events] == [0, 1, 1, 0]


@pytest.mark.parametrize(
    ("later", "effect", "counted"),
    [
        ((), True, True),
        ((), False, False),
        ((Pause(Leader()),), True, None),
        ((Pause(Leader()),), False, False),
        ((TransferLeadership(Follower()),), True, True),
    ],
)
async def test_a_transfer_gets_no_credit_for_what_a_later_fault_may_have_done(
    later: tuple[Fault, ...], *, effect: bool, counted: bool | None
) -> None:
    system = SlowToTransfer(effect=effect)
    events = await fault_events(system, TransferLeadership(Follower()), *later)
    effects = {event.fault: event.effect for event in events if isinstance(event, FaultEnded)}
    assert effects[0] == counted


async def test_a_transfer_that_succeeds_at_once_holds_no_node() -> None:
    faults = (Kill(Leader()), TransferLeadership(Follower()), Pause(Released()))
    events = await fault_events(FakeSystem(3, "n0"), *faults)
    assert [event.fault for event in events] == [0, 0, 1, 1, 2, 2]
    assert [event.nodes for event in events if isinstance(event, FaultBegan)][-1] == ("n0",)


async def test_the_next_fault_can_hit_the_node_that_a_partition_has_released() -> None:
    system = FakeSystem(5, "n3")
    steps = [
        TimedFault(at_ns=Nanos(0), duration_ns=Nanos(MS), fault=Isolate(Leader())),
        TimedFault(at_ns=Nanos(MS), duration_ns=Nanos(0), fault=Pause(Released())),
    ]
    await journal(system, steps, now=lambda: Nanos(MS if system.did else 0))
    assert "pause n3" in system.did


async def test_a_partition_names_the_links_that_it_cuts_between_nodes() -> None:
    began, _ = await fault_events(FakeSystem(2, "n0"), Isolate(Leader(), clients=True))
    assert isinstance(began, FaultBegan)
    assert began.cuts == (("n0", "n1"), ("n1", "n0"))


@pytest.mark.parametrize(
    ("error", "effect", "reason"),
    [(ProcessFailed("n0 exited"), True, "n0 exited"), (TimeoutError(), None, "it took too long")],
)
async def test_a_fault_that_cannot_be_undone_took_effect_if_it_has_ended_a_node(
    error: Exception, *, effect: bool | None, reason: str
) -> None:
    _, ended = await fault_events(FailsToHeal(error), Isolate(Leader()))
    assert isinstance(ended, FaultEnded)
    assert (ended.effect, ended.evidence) == (effect, f"healing failed: {reason}")


@pytest.mark.parametrize("error", [ProcessControlError("cannot fork"), KeyError("a bug")])
async def test_an_error_of_hearsay_while_it_heals_ends_the_run(error: Exception) -> None:
    with pytest.raises(type(error)):
        await fault_events(FailsToHeal(error))
