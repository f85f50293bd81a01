"""Record for the report which nodes run, which one leads, and when their logs grow."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final

import msgspec

from hearsay.base.background import in_background
from hearsay.base.names import Nanos
from hearsay.base.wall_clock import pause
from hearsay.histories.cluster.observation import Down, Leading, LogSize, Observation, Up
from hearsay.live.system import LiveSystem

LOOK_INTERVAL_S: Final = 0.005
"""The resolution of the stamps.  A look costs the same however much the nodes have logged."""

LEADER_INTERVAL_S: Final = 0.25


class Observer:
    """Appends what changes at the nodes of ``system`` to the file ``path``."""

    def __init__(self, system: LiveSystem, path: Path, now: Callable[[], Nanos]) -> None:
        self._system = system
        self._path = path
        self._now = now
        self._running: frozenset[str] = frozenset()
        self._sizes: dict[str, int] = {}
        self._leader = ""

    @asynccontextmanager
    async def watching_nodes(self) -> AsyncIterator[None]:
        """Watch processes and logs; enter this before the nodes start, and leave it after them."""
        try:
            async with _repeating(self.look, LOOK_INTERVAL_S):
                yield
        finally:
            await self.look()

    @asynccontextmanager
    async def watching_leader(self) -> AsyncIterator[None]:
        """Ask the system now and then which node leads."""
        async with _repeating(self.ask, LEADER_INTERVAL_S):
            yield

    async def look(self) -> None:
        running = frozenset(filter(self._system.nodes.runs, self._system.names))
        sizes, now = self._system.logs.sizes(), self._now()
        self._write(
            *(Up(now, node) for node in sorted(running - self._running)),
            *(LogSize(now, n, size) for n, size in sizes.items() if size != self._sizes.get(n, 0)),
            *(Down(now, node) for node in sorted(self._running - running)),
        )
        self._running, self._sizes = running, sizes

    async def ask(self) -> None:
        leader = await self._system.guarded.presumed_leader(self._system.nodes.all)
        if leader != self._leader:
            self._leader = leader
            self._write(Leading(self._now(), leader))

    def _write(self, *observations: Observation) -> None:
        if observations:
            # No verdict depends on this file, and the journal reports a full disk.
            with suppress(OSError), self._path.open("ab") as file:
                file.write(msgspec.json.Encoder().encode_lines(observations))


@asynccontextmanager
async def _repeating(
    step: Callable[[], Coroutine[Any, Any, None]], seconds: float
) -> AsyncIterator[None]:
    async def repeat() -> None:
        while True:
            await step()
            await pause(seconds)

    task = in_background(repeat())
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])
