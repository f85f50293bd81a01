"""Tell a node which faults to inject into itself, whether it is running, paused or down."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.failpoints import CrashPoint, Failpoint, PowerLoss, SteadyClock
from hearsay.system_under_test.machine import (
    Drifting,
    FailingSync,
    MachineCondition,
    ReadOnly,
)
from hearsay.system_under_test.processes.background import in_background
from hearsay.system_under_test.processes.child import ChildProcess
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.systems.guarded import ORDER_MAX_S, GuardedSystem
from hearsay.systems.interface.node import Node
from hearsay.wall_clock import pause

ENDING_MAX_S: Final = 5.0
"""The time within which a node must have ended if it is no longer there to take a command."""

_FATAL: Final = (ReadOnly, FailingSync, PowerLoss, CrashPoint)


class Failpoints:
    """The failpoints of one node.

    Attributes:
        conditions: Those of its clock and disk that hold now.  They outlast its process.
        starting: Held while the node starts: it has got ``conditions``, but takes no commands yet.
    """

    def __init__(self, guarded: GuardedSystem, node: Node, process: ChildProcess | None) -> None:
        self.conditions: tuple[MachineCondition, ...] = ()
        self.starting: Final = asyncio.Lock()
        self._guarded = guarded
        self._node = node
        self._process = process
        self._armed: CrashPoint | None = None
        self._unanswered: list[asyncio.Task[None]] = []

    async def impose(self, failpoint: Failpoint) -> Evidence:
        process = await self._living()
        match failpoint:
            case SteadyClock():
                self.conditions = tuple(
                    each for each in self.conditions if not isinstance(each, Drifting)
                )
            case CrashPoint():
                self._armed = failpoint
            case PowerLoss():
                pass
            case _:
                self.conditions += (failpoint,)
        if isinstance(failpoint, _FATAL) and process is not None:
            process.may_end()
        return await self._tell(self._guarded.system.impose, failpoint) or Evidence()

    async def lift(self, condition: MachineCondition) -> Evidence:
        """Undo one ``impose``; do nothing if ``condition`` does not hold.

        A node that was allowed to end stays so until its next start: it may be about to.
        """
        if condition not in self.conditions:
            return Evidence()
        await self._living()
        at = self.conditions.index(condition)
        self.conditions = self.conditions[:at] + self.conditions[at + 1 :]
        did = await self._tell(self._guarded.system.lift, condition)
        if did is None and isinstance(condition, _FATAL):
            return Evidence("the node had exited because of this fault", effect=True)
        return did or Evidence()

    async def disarm(self) -> None:
        """Cancel the crash point, if there is one; return when it is certain whether it was hit."""
        armed, self._armed = self._armed, None
        if armed is not None:
            await self._tell(self._guarded.system.lift, armed)
            if (process := await self._living()) is not None:
                process.may_end(may=any(isinstance(each, _FATAL) for each in self.conditions))

    def close(self) -> None:
        for task in self._unanswered:
            task.cancel()

    async def _living(self) -> ChildProcess | None:
        """Return the node's process once it has started; or ``None``, once its end was handled."""
        assert self._process is not None, "failpoints need a node that Hearsay itself started"
        async with self.starting:
            if self._process.running:
                return self._process
        await self._process.ended()
        return None

    async def _tell(self, method: Callable[..., object], failpoint: Failpoint) -> Evidence | None:
        """Call ``System.impose`` or ``lift``; return ``None`` if the node is dead or dies."""
        if (process := await self._living()) is None:
            return None
        if process.paused:
            self._unanswered.append(in_background(self._tell_paused(method, failpoint)))
            await pause(0)  # The command must be on its way before the node is resumed.
            return Evidence()
        try:
            return await self._guarded.failpoint(method, self._node, failpoint, ORDER_MAX_S)
        except ProcessFailed as failure:
            try:
                async with asyncio.timeout(ENDING_MAX_S):
                    await process.ended()
            except TimeoutError:
                raise failure from None
            return None

    async def _tell_paused(self, method: Callable[..., object], failpoint: Failpoint) -> None:
        with suppress(ProcessFailed):  # The node was killed before it was resumed.
            await self._guarded.failpoint(method, self._node, failpoint, None)
