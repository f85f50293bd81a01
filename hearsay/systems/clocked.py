"""Run a user's system with wrong clocks."""

from __future__ import annotations

import random
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from hearsay.nemesis.errors import UnsupportedFault
from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.machine import ClockCondition
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.errors import NotReady, ProcessFailed
from hearsay.systems.faults.fake_time import FakeTime
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System
from hearsay.systems.processes import UserSystem
from hearsay.workloads.client_options import Contact

CLASH: Final = "libfaketime: Cannot recover"
"""The error from libfaketime if the clock is read while it is still loading, as jemalloc does."""


class ClockedUserSystem(UserSystem):
    """A user's system whose nodes can also have wrong clocks, by means of libfaketime."""

    def __init__(
        self,
        system: System,
        nodes: int,
        directory: Path,
        rng: random.Random,
        *,
        contact: Contact = Contact.PINNED,
        workload: str = "",
        recorder: Path | None = None,
        library: Path,
    ) -> None:
        """Set the system up as the base class does; ``library`` is the path of libfaketime."""
        super().__init__(
            *(system, nodes, directory, rng), contact=contact, workload=workload, recorder=recorder
        )
        self._library = library
        self._clocks: dict[NodeId, FakeTime] = {}

    def _environment(self, node: Node) -> Mapping[str, str]:
        clock = FakeTime(self._library, node.directory / "faketime.rc")
        self._clocks[NodeId(node.name)] = clock
        others = super()._environment(node)
        preloaded = [each["LD_PRELOAD"] for each in (others, clock.environment) if each]
        return {**others, **clock.environment, "LD_PRELOAD": ":".join(preloaded)}

    async def start(self, *nodes: NodeId) -> None:
        problem = "cannot inject clock faults into {} with libfaketime"
        try:
            await super().start(*nodes)
        except ProcessFailed as failure:
            if CLASH in str(failure):
                why = "the program does not start, because libfaketime clashes with jemalloc"
                raise UnsupportedFault(f"{problem.format(' and '.join(nodes))}: {why}") from failure
            if isinstance(failure.__cause__, NotReady) and not self._is_set_up:
                hint = "some programs hang with libfaketime, so try a run without clock faults"
                raise ProcessFailed(f"{failure}\n{hint}") from failure
            raise
        await self._require_library(nodes, "libfaketime", problem)

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        self._clocks[node].impose(condition)
        return await self._clocks[node].read_back()

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> None:
        self._clocks[node].lift(condition)

    async def heal_clock(self, node: NodeId) -> None:
        self._clocks[node].heal()
