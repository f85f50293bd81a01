"""One life of a simulated node: its process from a start to the next crash or stop."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any, Final

from msgspec import structs

from hearsay.base.names import Nanos
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.nemesis.conditions import Moment
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import Message
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import DurableState
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock, Wake
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler
from hearsay.system_under_test.gossip_raft.simulation.storage import SimulatedDisk


class Life:
    """One life of a simulated node, from its start until it crashes or stops.

    This object serves as the clock, network, storage and recorder of the node's ``Host``.

    1. Once it is no longer ``alive``, nothing it does has any effect, and nothing reaches it.
    2. While it is paused, incoming messages, timers and finished writes are queued. On resuming
       they are all delivered in random order, since a real process may handle them in any order,
       too.
    3. ``crash_at`` can make it crash between two effects, as a real process may.
    """

    def __init__(
        self,
        config: NodeConfig,
        *,
        scheduler: Scheduler,
        clock: SimulatedClock,
        network: SimulatedNetwork,
        disk: SimulatedDisk,
        trace: list[NodeEvent],
        rng: random.Random,
        rules: Rules,
        wrap_storage: Callable[[Storage], Storage],
        on_end: Callable[[Exception | None], None],
    ) -> None:
        """Prepare a life, which begins with ``start``.

        The node's events are appended to ``trace``, with the true virtual time. ``on_end`` is
        called in two cases: with the error if the node raises one, and with ``None`` when a crash
        scheduled by ``crash_at`` happens.
        """
        self._scheduler = scheduler
        self.now: Final = clock.now
        self._transmit = network.send
        self._disk = disk
        self._trace = trace
        self._on_end = on_end
        self._wake = Wake(scheduler, clock)
        self.rng: Final = rng
        self._waiting: list[tuple[Callable[[Any], None], Any]] = []
        self._crash_before: tuple[Moment, int] | None = None
        self.alive = True
        self.paused = False

        def make_node(durable: DurableState, now: Nanos) -> Node:
            return Node(config, durable, rng, now, rules)

        self.host = Host(
            make_node,
            clock=self,
            network=self,
            storage=wrap_storage(self),
            recorder=self,
            on_stopped=self._died,
            inbox_max=config.inbox_max,
        )

    # --- input and control -----------------------------------------------------------

    def start(self) -> None:
        self._do(self.host.start)

    def receive(self, message: Message) -> None:
        if self.paused:
            self._waiting.append((self.receive, message))
        elif self.alive:
            try:
                self.host.receive(message)
            except Exception as error:  # noqa: BLE001  This is ``_do``, inlined for speed.
                self._died(error)

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        self.paused = False
        waiting = self._waiting
        self._waiting = []
        self.rng.shuffle(waiting)
        for act, argument in waiting:
            act(argument)

    def finish(self, on_finished: Callable[[], None]) -> None:
        """Stop the node gracefully, then call ``on_finished`` (see ``Host.finish``)."""
        self._do(lambda: self.host.finish(on_finished))

    def end(self) -> None:
        """End this life: from now on nothing it does has any effect."""
        self.alive = self.paused = False
        self._waiting.clear()

    def crash_at(self, moment: Moment, count: int) -> None:
        """Make the node crash the ``count``-th time that it reaches ``moment`` (1: next time)."""
        assert count >= 1, count
        self._crash_before = (moment, count)

    def let_live(self) -> None:
        """Cancel the crash that was scheduled with ``crash_at``."""
        self._crash_before = None

    def clock_changed(self) -> None:
        self._wake.clock_changed()

    def _do(self, act: Callable[[], None]) -> None:
        """Call ``act``; if it raises, end this life, as an uncaught error would end a process."""
        try:
            act()
        except Exception as error:  # noqa: BLE001  The simulation survives any error of a node.
            self._died(error)

    def _died(self, error: Exception) -> None:
        self.end()
        self._on_end(error)

    def _survives(self, moment: Moment) -> bool:
        """Note that the node has reached a possible crash point; return whether it is still alive.

        ``crash_at`` schedules a crash for the n-th time that the node reaches a given ``Moment``.
        """
        if self._crash_before is not None:
            awaited, count = self._crash_before
            if awaited is moment or awaited is Moment.ANY:
                self._crash_before = (awaited, count - 1)
                if count == 1:
                    self.end()
                    self._on_end(None)
        return self.alive

    # --- ports -----------------------------------------------------------------------

    def wake_at(self, time: Nanos, wake: Callable[[], None]) -> None:
        self._wake.at(time, lambda: self._woken(wake))

    def _woken(self, wake: Callable[[], None]) -> None:
        if self.paused:
            self._waiting.append((self._woken, wake))
        elif self.alive:
            self._do(wake)

    def send(self, message: Message) -> None:
        if self.alive and (self._crash_before is None or self._survives(Moment.SEND)):
            self._transmit(message)

    def record(self, events: tuple[NodeEvent, ...]) -> None:
        if self.alive:
            at = self._scheduler.now
            for event in events:
                self._trace.append(structs.replace(event, at=at))

    def load(self) -> DurableState:
        return self._disk.load()

    def persist(self, persist: Persist, durable: Callable[[], None]) -> None:
        if self.alive and (self._crash_before is None or self._survives(Moment.PERSIST)):
            self._disk.persist(persist, lambda: self._synced(durable))

    def _synced(self, durable: Callable[[], None]) -> None:
        if self.paused:
            self._waiting.append((self._synced, durable))
        elif self.alive and (self._crash_before is None or self._survives(Moment.PERSISTED)):
            self._do(durable)
