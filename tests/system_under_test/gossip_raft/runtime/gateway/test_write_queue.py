"""The gateway lets writes in only as fast as the cluster completes them; time is virtual here."""

from __future__ import annotations

import asyncio

import pytest

from hearsay.base.units import MS
from hearsay.system_under_test.gossip_raft.core.config import PAYLOAD_BYTES_MAX
from hearsay.system_under_test.gossip_raft.core.types import Command, Raw
from hearsay.system_under_test.gossip_raft.runtime.gateway.write_queue import WriteQueue
from hearsay.system_under_test.gossip_raft.runtime.limits import Limits
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.loop import new_loop
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

SMALL = (Raw("{}"),)


class Gate:
    """A queue with room for two writes of five operations in all, on a simulated event loop."""

    def __init__(self) -> None:
        self._scheduler = Scheduler()
        self._loop = new_loop(self._scheduler, SimulatedClock(self._scheduler))
        self._queue = WriteQueue(Limits(gateway_writes_max=2, gateway_operations_max=5))

    def enter(self, commands: tuple[Command, ...] = SMALL) -> asyncio.Task[bool]:
        task = self._loop.create_task(self._queue.enter(commands))
        self._loop.submit(lambda: None)
        return task

    def leave(
        self, commands: tuple[Command, ...] = SMALL, cancel: asyncio.Task[bool] | None = None
    ) -> None:
        def step() -> None:
            self._queue.leave(commands)
            if cancel is not None:
                cancel.cancel()

        self._loop.submit(step)

    def wait(self, milliseconds: int) -> None:
        self._scheduler.run_for(milliseconds * MS)


def outcomes(*tasks: asyncio.Task[bool]) -> list[bool | None]:
    return [task.result() if task.done() else None for task in tasks]


def test_further_writes_get_their_turn_in_order_or_are_refused_in_the_end() -> None:
    gate = Gate()
    writes = [gate.enter() for _ in range(4)]
    assert outcomes(*writes) == [True, True, None, None]

    gate.leave()
    assert outcomes(*writes) == [True, True, True, None]

    gate.wait(1_000)
    assert outcomes(*writes) == [True, True, True, False]


def test_a_write_is_refused_at_once_if_others_have_waited_for_long() -> None:
    gate = Gate()
    *_, waiting = (gate.enter() for _ in range(3))
    gate.wait(600)
    assert outcomes(waiting, gate.enter()) == [None, False]
    gate.wait(1_000)


@pytest.mark.parametrize(
    "large", [SMALL * 6, (Raw("x" * PAYLOAD_BYTES_MAX),)], ids=["many", "long"]
)
def test_a_large_write_goes_in_alone(large: tuple[Command, ...]) -> None:
    gate = Gate()
    writes = [gate.enter(large), gate.enter()]
    assert outcomes(*writes) == [True, None]

    gate.leave(large)
    assert outcomes(*writes) == [True, True]


def test_a_small_write_goes_in_once_a_large_one_before_it_has_given_up() -> None:
    gate = Gate()
    gate.enter()
    large = gate.enter(SMALL * 5)
    gate.wait(100)
    small = gate.enter()
    gate.wait(700)
    assert outcomes(large, small) == [False, True]


def test_a_write_that_is_cancelled_as_it_gets_its_turn_gives_its_place_back() -> None:
    gate = Gate()
    *_, cancelled, last = (gate.enter() for _ in range(4))
    gate.leave(cancel=cancelled)
    assert cancelled.cancelled()
    assert outcomes(last) == [True]
