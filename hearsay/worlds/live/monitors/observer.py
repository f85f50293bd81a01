"""Record for the report which nodes run, which one leads, and when their logs grow."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from hearsay.base.stored_data import formats
from hearsay.base.tasks import spawn
from hearsay.base.units import Nanos
from hearsay.base.wall_clock import pause
from hearsay.histories.cluster.event import Note
from hearsay.histories.cluster.observation import (
    Down,
    HostAddress,
    Leading,
    LogSize,
    Observation,
    ProxyPort,
    Up,
)
from hearsay.histories.cluster.poll import LEADER
from hearsay.histories.journal.lines import append_lines
from hearsay.system_under_test.interface.system import overrides
from hearsay.worlds.live.system import LiveSystem

POLL_INTERVAL_S: Final = 0.02
"""The resolution of the timestamps.  At 5 ms, these polls took a tenth of a run's event loop."""

LEADER_INTERVAL_S: Final = 0.25
"""How often the system is asked which node leads; a guess."""


class Observer:
    """Appends what changes at the nodes of ``system`` to the file ``path``."""

    def __init__(self, system: LiveSystem, path: Path, now: Callable[[], Nanos]) -> None:
        self._system = system
        self._path = path
        self._now = now
        self._running: frozenset[str] = frozenset()
        self._log_bytes: dict[str, int] = {}
        self._leader = ""
        self._was_leader_method_asked = False
        self._has_leader_method_named_one = False

    @asynccontextmanager
    async def watching_nodes(self) -> AsyncIterator[None]:
        """Watch processes and logs; enter this before the nodes start, and leave it after them."""
        ports = self._system.proxy_ports().items()
        self._write(*(ProxyPort(self._now(), node, port) for port, node in ports))
        hosts = self._system.host_addresses().items()
        self._write(*(HostAddress(self._now(), node, address) for node, address in hosts))
        try:
            async with _periodically(self.poll_nodes, POLL_INTERVAL_S):
                yield
        finally:
            await self.poll_nodes()

    @asynccontextmanager
    async def watching_leader(self, notify: Callable[[str], None]) -> AsyncIterator[None]:
        """Ask the system now and then which node leads, and pass each answer to ``notify``."""
        async with _periodically(partial(self.poll_leader, notify), LEADER_INTERVAL_S):
            yield

    async def poll_nodes(self) -> None:
        running = frozenset(filter(self._system.nodes.is_running, self._system.names))
        sizes = self._system.logs.sizes()
        now = self._now()
        self._write(
            *(Up(now, node) for node in sorted(running - self._running)),
            *(
                LogSize(now, n, size)
                for n, size in sizes.items()
                if size != self._log_bytes.get(n, 0)
            ),
            *(Down(now, node) for node in sorted(self._running - running)),
        )
        self._running, self._log_bytes = running, sizes

    async def poll_leader(self, notify: Callable[[str], None]) -> None:
        system = self._system
        if system.polling.knows_roles() or not overrides(system.guarded.system, "leader"):
            # The status polls are stored anyway, so nothing is written here.
            notify(system.polling.leader() or "")
            return
        leader = await system.guarded.presumed_leader(system.nodes.all)
        notify(leader)
        self._was_leader_method_asked = True
        if leader:
            self._has_leader_method_named_one = True
        if leader != self._leader:
            self._leader = leader
            self._write(Leading(self._now(), leader))

    def warnings(self) -> Iterator[Note]:
        """Say which of the system's methods never gave a useful answer."""
        for text in self._system.polling.warnings():
            yield Note(time=self._now(), text=text, topic="polls")
        if self._has_leader_method_named_one or LEADER in self._system.polling.roles_seen:
            return
        if text := self._system.polling.no_leader_evidence():
            yield Note(time=self._now(), text=text, topic="leader")
        elif self._was_leader_method_asked:
            yield Note(time=self._now(), text="leader() never named a node", topic="leader")

    def _write(self, *observations: Observation) -> None:
        if observations:
            # No verdict depends on this file, and the journal reports a full disk.
            with suppress(OSError):
                lines = msgspec.json.Encoder().encode_lines(observations)
                append_lines(self._path, formats.OBSERVATIONS, lines)


@asynccontextmanager
async def _periodically(
    step: Callable[[], Coroutine[Any, Any, None]], seconds: float
) -> AsyncIterator[None]:
    async def repeat() -> None:
        while True:
            await step()
            await pause(seconds)

    task = spawn(repeat())
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])
