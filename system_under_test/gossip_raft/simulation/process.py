"""One incarnation of a simulated node: its process from a start to the next crash or stop."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any, Final

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.nemesis.conditions import CrashMoment
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import Message
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import DurableState
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.simulation.clock import NodeTimer, SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler
from hearsay.system_under_test.gossip_raft.simulation.storage import SimulatedDisk


class SimulatedProcess:
    """One incarnation of a simulated node, from its start until it crashes or stops.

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
        on_exit: Callable[[Exception | None], None],
    ) -> None:
        """Prepare a process, which begins with ``start``.

        The node's events are appended to ``trace``, with the true virtual time. ``on_exit`` is
        called in two cases: with the error if the node raises one, and with ``None`` when a crash
        scheduled by ``crash_at`` happens.
        """
        self._scheduler = scheduler
        self.now: Final = clock.now
        self._transmit = network.send
        self._disk = disk
        self._trace = trace
        self._on_exit = on_exit
        self._timer = NodeTimer(scheduler, clock)
        self.rng: Final = rng
        self._deferred: list[tuple[Callable[[Any], None], Any]] = []
        self._crash_point: tuple[CrashMoment, int] | None = None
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
            on_stopped=self._on_error,
            inbox_max=config.inbox_max,
        )

    # --- input and control -----------------------------------------------------------

    def start(self) -> None:
        self._run_guarded(self.host.start)

    def receive(self, message: Message) -> None:
        if self.paused:
            self._deferred.append((self.receive, message))
        elif self.alive:
            try:
                self.host.receive(message)
            except Exception as error:  # noqa: BLE001  This is ``_run_guarded``, inlined for speed.
                self._on_error(error)

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        self.paused = False
        deferred = self._deferred
        self._deferred = []
        self.rng.shuffle(deferred)
        for callback, argument in deferred:
            callback(argument)

    def finish(self, on_finished: Callable[[], None]) -> None:
        """Stop the node gracefully, then call ``on_finished`` (see ``Host.finish``)."""
        self._run_guarded(lambda: self.host.finish(on_finished))

    def kill(self) -> None:
        """End this process: from now on nothing it does has any effect."""
        self.alive = self.paused = False
        self._deferred.clear()

    def crash_at(self, moment: CrashMoment, count: int) -> None:
        """Make the node crash the ``count``-th time that it reaches ``moment`` (1: next time)."""
        assert count >= 1, count
        self._crash_point = (moment, count)

    def cancel_crash(self) -> None:
        """Cancel the crash that was scheduled with ``crash_at``."""
        self._crash_point = None

    def on_clock_change(self) -> None:
        self._timer.reschedule()

    def _run_guarded(self, callback: Callable[[], None]) -> None:
        """Call ``callback``.

        If it raises, end this process, as an uncaught error would end a process.
        """
        try:
            callback()
        except Exception as error:  # noqa: BLE001  The simulation survives any error of a node.
            self._on_error(error)

    def _on_error(self, error: Exception) -> None:
        self.kill()
        self._on_exit(error)

    def _survives_crash_point(self, moment: CrashMoment) -> bool:
        """Note that the node has reached a possible crash point; return whether it is still alive.

        ``crash_at`` schedules a crash for the n-th time that the node reaches a given
        ``CrashMoment``.
        """
        if self._crash_point is not None:
            target, count = self._crash_point
            if target is moment or target is CrashMoment.ANY:
                self._crash_point = (target, count - 1)
                if count == 1:
                    self.kill()
                    self._on_exit(None)
        return self.alive

    # --- ports -----------------------------------------------------------------------

    def wake_at(self, time: Nanos, wake: Callable[[], None]) -> None:
        self._timer.at(time, lambda: self._on_timer(wake))

    def _on_timer(self, wake: Callable[[], None]) -> None:
        if self.paused:
            self._deferred.append((self._on_timer, wake))
        elif self.alive:
            self._run_guarded(wake)

    def send(self, message: Message) -> None:
        if self.alive and (
            self._crash_point is None or self._survives_crash_point(CrashMoment.SEND)
        ):
            self._transmit(message)

    def record(self, events: tuple[NodeEvent, ...]) -> None:
        if self.alive:
            at = self._scheduler.now
            for event in events:
                self._trace.append(structs.replace(event, at=at))

    def load(self) -> DurableState:
        return self._disk.load()

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if self.alive and (
            self._crash_point is None or self._survives_crash_point(CrashMoment.PERSIST)
        ):
            self._disk.persist(persist, lambda: self._on_synced(on_durable))

    def _on_synced(self, on_durable: Callable[[], None]) -> None:
        if self.paused:
            self._deferred.append((self._on_synced, on_durable))
        elif self.alive and (
            self._crash_point is None or self._survives_crash_point(CrashMoment.PERSISTED)
        ):
            self._run_guarded(on_durable)
