"""Give the nodes of any system wrong clocks.

The parts of one node's clock work together like this:

- ``Deviation`` computes how wrong the clock is, from the conditions that faults have imposed.
- ``LeasedTime`` tells the node's processes what to show, for one short period at a time.
- ``DeadlineHandler`` makes their timed waits end by that clock.

The last two are *handlers*: the node's supervisor shows them the system calls that they ask for.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import loop_deadline, monotonic_ns, pause
from hearsay.nemesis.clocks.deadlines import DeadlineHandler
from hearsay.nemesis.clocks.deviation import ActiveCondition, Deviation
from hearsay.nemesis.clocks.leased_time import LeasedTime
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.clock import ClockFault
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.supervisor.handler import Handler
from hearsay.system_under_test.interface.node_handle import Node

# Both times are guesses.
READ_TIMEOUT_S: Final = 1.0
"""The seconds to wait for a node to read a bumped clock, which stays wrong after the fault."""

_POLL_INTERVAL_S: Final = 0.05
"""How often we look meanwhile whether it has done so."""


class Clocks:
    """The ``ClockControl`` of a live run in which the ``planned`` faults may be injected."""

    def __init__(self, names: Iterable[NodeId], planned: Iterable[Fault]) -> None:
        conditions = [fault.condition() for fault in planned if isinstance(fault, ClockFault)]
        self._clocks = {name: NodeClock(name, conditions) for name in names if conditions}
        """Empty if the run plans no clock fault; the nodes then keep their real clocks."""

    def handlers(self, node: Node) -> Sequence[Handler]:
        return self._clocks[NodeId(node.name)].handlers if self._clocks else ()

    def were_read_since(self, time_ns: int) -> bool | None:
        """Return whether any node has read its clock; ``None`` if no fault made Hearsay watch."""
        readings_ns = [clock.leased.last_read_ns for clock in self._clocks.values()]
        return max(readings_ns) > time_ns if readings_ns else None

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        await self._clocks[node].impose(condition)
        return Evidence()

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        return await self._clocks[node].lift(condition)

    async def heal_clock(self, node: NodeId) -> None:
        if self._clocks:
            await self._clocks[node].heal()


class NodeClock:
    """The clocks of one node's processes, across restarts; they are right at first.

    Attributes:
        leased: Answers its readings.
        handlers: What its supervisor needs.
    """

    def __init__(self, node: str, planned: Iterable[ClockCondition]) -> None:
        """Prepare for the ``planned`` conditions."""
        self._node = node
        self._deviation = Deviation()
        self.leased = LeasedTime(self._deviation)
        may_slow_down = any(
            isinstance(condition, Drifting) and condition.ppm < 0 for condition in planned
        )
        deadlines = DeadlineHandler(self.leased, may_slow_down=may_slow_down)
        self.handlers: Final[tuple[Handler, ...]] = (self.leased, deadlines)

    async def impose(self, condition: ClockCondition) -> None:
        """Add ``condition``; return once every process gets its effect at its next reading."""
        with self.leased.changing() as time_ns:
            self._deviation.impose(condition, time_ns)
        await _sleep_until(time_ns)

    async def lift(self, condition: ClockCondition) -> Evidence:
        """Undo one ``impose``; return what the node read from its clock meanwhile."""
        active = next(
            (other for other in self._deviation.active if other.condition == condition), None
        )
        if active is None:
            return Evidence()
        expired = loop_deadline(READ_TIMEOUT_S)
        # A bump leaves the clock wrong after the fault, so a reading that comes a little later
        # still shows its effect. Other conditions are lifted at once.
        while isinstance(condition, Bumped) and not active.last_reading and not expired():
            await pause(_POLL_INTERVAL_S)
        await self._lift(active)
        if active.last_reading:
            return Evidence(
                f"{self._node} read its clock, which {active.last_reading}", effect=True
            )
        return Evidence(f"{self._node} did not read its clock during the fault", effect=False)

    async def heal(self) -> None:
        if self._deviation.active:
            await self._lift(*self._deviation.active)

    async def _lift(self, *ending: ActiveCondition) -> None:
        with self.leased.changing() as time_ns:
            for active in ending:
                self._deviation.lift(active, time_ns)
        await _sleep_until(time_ns)


async def _sleep_until(time_ns: int) -> None:
    while (wait_ns := time_ns - monotonic_ns()) > 0:
        await pause(wait_ns / 1e9)
