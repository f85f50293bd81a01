"""Give the nodes of any system wrong clocks, by means of libfaketime."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from hearsay.nemesis.errors import UnsupportedFault
from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.machine import ClockCondition
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.errors import NotReady, ProcessFailed
from hearsay.systems.faults.fake_time import FakeTime

CLASH: Final = "libfaketime: Cannot recover"
"""The error from libfaketime if the clock is read while it is still loading, as jemalloc does."""

NO_CLOCK_FAULTS: Final = "cannot inject clock faults into {} with libfaketime"


class FakeClocks:
    """The clocks of all nodes; implements ``Skewable``."""

    def __init__(self, library: Path | None) -> None:
        """Use libfaketime at the path ``library``; ``None`` if no planned fault needs it."""
        self.library: Final = library
        self._clocks: dict[NodeId, FakeTime] = {}

    def environment(self, node: NodeId, directory: Path) -> Mapping[str, str]:
        """Prepare the clock of ``node``; return the environment variables that enable it."""
        if self.library is None:
            return {}
        self._clocks[node] = FakeTime(self.library, directory / "faketime.rc")
        return self._clocks[node].environment

    @contextmanager
    def starting(self, nodes: Sequence[NodeId], *, is_first: bool) -> Iterator[None]:
        """Say so if libfaketime is, or may be, the reason why the block cannot start ``nodes``."""
        try:
            yield
        except ProcessFailed as failure:
            if CLASH in str(failure):
                problem = NO_CLOCK_FAULTS.format(" and ".join(nodes))
                why = "the program does not start, because libfaketime clashes with jemalloc"
                raise UnsupportedFault(f"{problem}: {why}") from failure
            if self._clocks and is_first and isinstance(failure.__cause__, NotReady):
                hint = "some programs hang with libfaketime, so try a run without clock faults"
                raise ProcessFailed(f"{failure}\n{hint}") from failure
            raise

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        self._clocks[node].impose(condition)
        return await self._clocks[node].read_back()

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> None:
        self._clocks[node].lift(condition)

    async def heal_clock(self, node: NodeId) -> None:
        if node in self._clocks:
            self._clocks[node].heal()
