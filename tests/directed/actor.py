"""Run one node in a directed schedule, with a scripted clock, network and disk."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial
from typing import Final, Protocol

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.histories.cluster import trace
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.describe import entry as describe_entry
from hearsay.system_under_test.gossip_raft.core.log.image import MalformedImage
from hearsay.system_under_test.gossip_raft.core.messages import (
    Heartbeat,
    HeartbeatReply,
    Message,
    UpdatePositionReply,
)
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Persist, StageSnapshot
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    DurableState,
    InvariantViolation,
    LogIndex,
)
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug
from tests.directed import describe
from tests.directed.disk import DamagedStorage, SyncFailed, storage_on

CHATTER: Final = (Heartbeat, HeartbeatReply, UpdatePositionReply)
SELF_EVIDENT: Final = (
    trace.Persisted,
    trace.PositionSent,
    trace.VoteSent,
    trace.Appended,
    trace.Applied,
    trace.ReadServed,
    trace.SourceChosen,
    trace.PullFailed,
)


class ActorEnv(Protocol):
    """The part of ``InteractionEnv`` that an actor uses."""

    config: NodeConfig
    rules: Callable[[], Rules]
    verbose: bool

    def print_line(self, line: str, *, chatter: bool = False) -> None: ...

    def moment(self) -> Nanos: ...

    def sent(self, message: Message) -> None: ...


class Actor:
    """A node of a directed schedule. Its actions are recorded in the transcript and in ``trace``.

    Attributes:
        disk: The content of its stable storage, which survives restarts.
        mutant: The bug that the node gets at its next start, if any.
        trap: A pair (kind of effect, n): the node crashes before the n-th such effect from now.
        damaged: The index of the first entry on disk that fails its checksum, if any.
        sync_fails: True if nothing that is written reaches the disk any more.
        slow: True if writes reach the disk only when ``sync`` is called.
    """

    def __init__(self, env: ActorEnv, node: NodeId, disk: DurableState) -> None:
        self.env = env
        self.node = node
        self.disk = disk
        self.time = Nanos(0)
        self.mutant: PlantedBug | None = None
        self.trap: tuple[str, int] | None = None
        self.damaged: LogIndex | None = None
        self.sync_fails = False
        self.slow = False
        self.trace: list[trace.NodeEvent] = []
        self.host: Host | None = None
        self._wake: Callable[[], None] = lambda: None
        self._incarnation = 0
        self._writing: tuple[Persist, Callable[[], None]] | None = None

    # --- actions for transcripts -----------------------------------------------

    @property
    def alive(self) -> bool:
        return self.host is not None

    def start(self) -> None:
        self._incarnation += 1
        incarnation = self._incarnation
        mutant = self.mutant
        rules = self.env.rules() if mutant is None else mutant.rules()
        config = replace(self.env.config, id=self.node)
        rng = random.Random(f"{self.node} {incarnation}")
        storage: Storage = self if mutant is None else storage_on(mutant.storage, self)
        self.host = Host(
            lambda durable, now: Node(config, durable, rng, now, rules),
            clock=self,
            network=self,
            storage=storage,
            recorder=self,
            on_stopped=self._on_stopped,
        )
        self._obey(self.host.start)

    def crash(self) -> None:
        self._ended()
        self.env.print_line("  crashes")

    def finish(self) -> None:
        if self.host is not None:
            self._obey(partial(self.host.finish, self._ended))

    def receive(self, message: Message) -> None:
        if self.host is not None:
            self._obey(partial(self.host.receive, message))

    def tick(self) -> None:
        self._obey(self._wake)

    def sync(self) -> None:
        """Finish the pending write, and any further writes that its completion triggers."""
        while self._writing is not None:
            (persist, durable), self._writing = self._writing, None
            with self._planted():
                self._write(persist, durable)

    def _planted(self) -> AbstractContextManager[None]:
        """Return the context of one step; a patch must not outlast it and reach other nodes."""
        return nullcontext() if self.mutant is None else self.mutant.planted()

    def _obey(self, act: Callable[[], None]) -> None:
        """Run ``act``, a step of the node; stop the node if its disk proves damaged or failing."""
        try:
            with self._planted():
                act()
        except (DamagedStorage, MalformedImage, SyncFailed) as error:
            self.host = None
            self.env.print_line(f"  stops: {error}")

    # --- ports -----------------------------------------------------------------

    def now(self) -> Nanos:
        return self.time

    def wake_at(self, time: Nanos, wake: Callable[[], None]) -> None:
        del time
        self._wake = wake

    def send(self, message: Message) -> None:
        if self._reaches("send"):
            chatter = isinstance(message.body, CHATTER)
            text = describe.message(message).removeprefix(f"{self.node}->")
            self.env.print_line(f"  -> {text}", chatter=chatter)
            self.env.sent(message)

    def record(self, events: tuple[trace.NodeEvent, ...]) -> None:
        if self.host is None:
            return
        self.trace.extend(structs.replace(event, at=self.env.moment()) for event in events)
        shown = [e for e in events if self.env.verbose or not isinstance(e, SELF_EVIDENT)]
        if shown:
            self.env.print_line("  " + "; ".join(map(describe.event, shown)))
        for event in events:
            if isinstance(event, trace.Applied) and self._reaches("apply"):
                held = [entry for entry in self.host.node.log if entry.index == event.index]
                what = describe_entry(held[0]) if held else f"{event.term}/{event.index}"
                self.env.print_line(f"  applied {what}")

    def load(self) -> DurableState:
        if self.damaged is None:
            return self.disk
        sound = self.disk.log[: self.damaged - self.disk.base.index - 1]
        raise DamagedStorage(f"entry {self.damaged} is damaged", replace(self.disk, log=sound))

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if not self._reaches("persist"):
            return
        if self.sync_fails:
            raise SyncFailed("the sync of a write failed")
        if self.slow:
            self._writing = (persist, on_durable)
        else:
            self._write(persist, on_durable)

    def stage(self, stage: StageSnapshot, on_staged: Callable[[], None]) -> None:
        del stage
        on_staged()

    def _write(self, persist: Persist, durable: Callable[[], None]) -> None:
        self.env.print_line(f"  {describe.effect(persist)}")
        self.disk = persist.applied_to(self.disk)
        durable()

    def _reaches(self, effect: str) -> bool:
        if self.host is not None and self.trap is not None and self.trap[0] == effect:
            self.trap = (effect, self.trap[1] - 1)
            if not self.trap[1]:
                self.crash()
        return self.host is not None

    def _ended(self) -> None:
        self.host = None
        self.trap = None
        self.sync_fails = self.slow = False
        self._writing = None

    def _on_stopped(self, violation: InvariantViolation) -> None:
        del violation
        self.host = None
