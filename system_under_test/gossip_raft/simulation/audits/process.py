"""Watch one incarnation of a node, and show each of its steps to the audits."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final

from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import CLIENT_REQUESTS, Body, Message
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Ready
from hearsay.system_under_test.gossip_raft.core.state import Outbox
from hearsay.system_under_test.gossip_raft.core.types import DurableState, Entry, RequestId
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.ports import Network
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.system_under_test.gossip_raft.simulation.audits.durability import DurabilityAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.elections import ElectionAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.gossip import GossipAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.host import HostAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.leadership import LeadershipAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import (
    NodeAudit,
    NodeView,
    Summary,
    summary_fields,
)
from hearsay.system_under_test.gossip_raft.simulation.audits.replication import (
    PullingAudit,
    RecoveryAudit,
    ReplicationAudit,
)
from hearsay.system_under_test.gossip_raft.simulation.audits.requests import RequestAudit
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.disk import FaultyFiles, SimulatedDisk
from hearsay.system_under_test.gossip_raft.simulation.loop import SimulatedLoop


class ProcessAuditor:
    """Runs all audits of one process; ``make_node`` and ``make_host`` are its ``Parts``."""

    node: Node
    """The node, once its host has started it."""

    def __init__(
        self,
        auditor: Auditor,
        config: NodeConfig,
        *,
        clock: SimulatedClock,
        disk: SimulatedDisk,
        files: FaultyFiles,
        loop: SimulatedLoop,
    ) -> None:
        self._auditor = auditor
        self._name = config.id
        self._files = files
        self._loop = loop
        self._durability = DurabilityAudit(auditor, config, disk, files, loop)
        self._host_audit: Final = HostAudit(auditor, config, clock)
        self._sends_seen = 0
        """The number of messages in the node's outbox that the audits have seen."""
        self._events_seen = 0
        """The number of trace events in the outbox that belong to earlier steps."""

    def audit(self, audit: Callable[..., None], *args: Any) -> None:
        if self._loop.is_alive:
            self._auditor.run(self._name, audit, *args)

    def audit_step(self, audit: Callable[..., None], *args: Any, output: Outbox | Ready) -> None:
        """Audit a step of the node; ``output`` has its events, after those of earlier steps."""
        if self._loop.is_alive:
            events = output.state_events[self._events_seen :]
            self._auditor.run(self._name, audit, *args, events=events)

    def make_node(
        self, config: NodeConfig, durable: DurableState, *args: Any, **options: Any
    ) -> Node:
        self.node = _ObservedNode(self, config, durable, *args, **options)
        self.audit(self._on_boot, durable)
        return self.node

    def make_host(self, *args: Any, network: Network, **options: Any) -> Host:
        return _ObservedHost(self, *args, network=_ObservedNetwork(self, network), **options)

    # --- the disk and the transport ----------------------------------------------------------

    def on_rename_or_removal(self, name: str) -> None:
        self.audit(self._durability.on_rename_or_removal, name)

    def on_encode(
        self, message: Message, encode_and_decode: Callable[[Message], Message]
    ) -> Message:
        self.audit(self._host_audit.on_encode, message)
        return self._auditor.pass_through_codec(message, encode_and_decode)

    def on_call(self, request: Message, address: str, timeout_s: float) -> None:
        self.audit(self._host_audit.on_call, request, address, timeout_s)

    def on_call_end(self, request: Message, reply: Message | None) -> None:
        del reply
        self.audit(self._host_audit.on_call_end, request)

    # --- the steps; each is called through ``audit`` -------------------------------------------

    def _on_boot(self, durable: DurableState) -> None:
        self._durability.on_boot(durable)
        view = self._view = NodeView(self.node, durable, self._auditor)
        gossip = self._gossip = GossipAudit(view)
        self._replication = ReplicationAudit(view, gossip)
        leadership = LeadershipAudit(view, gossip)
        # Later audits use what earlier ones have noted about the same step.
        audits = (
            gossip,
            ElectionAudit(view, gossip),
            self._replication,
            PullingAudit(view, gossip),
            RecoveryAudit(view, gossip),
            leadership,
            RequestAudit(view, leadership, lambda: self._files.lacks_space),
        )
        self._message_checks = _overridden(audits, "on_message")
        self._change_checks = _overridden(audits, "on_change")
        self._send_checks = _overridden(audits, "on_send")
        self._tick_checks = _overridden(audits, "on_tick")
        self._ready_checks = _overridden(audits, "on_ready")

    def on_arrival(self, messages: tuple[Message, ...]) -> None:
        self._host_audit.on_arrival(messages)

    def after_step(self, message: Message, now: Nanos) -> None:
        self._host_audit.on_message(message, now)
        view = self._view
        view.message = message
        is_member = message.source in view.peers
        is_from_node = is_member or type(message.body) not in CLIENT_REQUESTS
        if is_from_node:
            view.seen_term = max([message.term, *[record.term for record in message.gossip]])
            # The step is over, so a node that has heeded a non-member has adopted its term by now.
            view.is_accepted = is_member or self.node.state.term >= view.seen_term
        for on_message in self._message_checks:
            on_message(message)
        self._end_step()

    def after_tick(self, now: Nanos) -> None:
        self._host_audit.on_tick(now)
        self._end_step()
        for on_tick in self._tick_checks:
            on_tick()
        self._durability.on_tick(self._view)

    def after_persisted(self) -> None:
        self._durability.on_persisted(self._view)
        self._end_step()

    def after_apply(self, entry: Entry) -> None:
        self._replication.on_applied(entry)
        self._end_step()

    def after_ready(self, ready: Ready) -> None:
        messages = ready.messages
        # The first messages were audited in the steps that made them; ``take_ready`` has added the
        # rest.
        unseen = messages[self._sends_seen :]
        self._end_step([(message.target, message.request, message.body) for message in unseen])
        self._host_audit.on_ready(ready)
        if messages or ready.persist is not None:
            self._durability.on_ready(self._view, ready)
            for on_ready in self._ready_checks:
                on_ready()
            for message in messages:
                if message.gossip:
                    self._gossip.check_envelope(message)

    def on_leave(self, message: Message) -> None:
        if self._host_audit.on_leave(message, self.node.membership):
            self._durability.on_message_sent()
            if message.gossip:
                self._gossip.check_version(message.gossip[0])

    def _end_step(self, sends: list[tuple[str, RequestId, Body]] | None = None) -> None:
        """Audit what the step has changed and sent; by default, the sends are in the outbox."""
        view, state = self._view, self.node.state
        before = after = view.before
        if (fields := summary_fields(state)) != before:
            after = Summary(*fields)
            for on_change in self._change_checks:
                on_change(before, after)

        if sends is None:
            sends = state.outbox.sends[self._sends_seen :]
        for send in sends:
            for on_send in self._send_checks:
                on_send(*send)

        # After ``take_ready`` the outbox is empty, so both counts begin again at 0.
        self._sends_seen = len(state.outbox.sends)
        self._events_seen = len(state.outbox.state_events)
        view.before, view.peers = after, state.peers
        view.message, view.is_accepted, view.seen_term = None, False, 0


def _overridden(audits: Iterable[NodeAudit], name: str) -> list[Callable[..., None]]:
    """Return the methods called ``name``, less the empty ones, which would only cost time."""
    return [getattr(audit, name) for audit in audits if name in vars(type(audit))]


class _ObservedNode(Node):
    def __init__(self, process: ProcessAuditor, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._process = process

    def step(self, message: Message, now: Nanos) -> None:
        super().step(message, now)
        self._process.audit_step(self._process.after_step, message, now, output=self._state.outbox)

    def tick(self, now: Nanos) -> None:
        super().tick(now)
        self._process.audit_step(self._process.after_tick, now, output=self._state.outbox)

    def on_persisted(self, duration: Nanos) -> None:
        super().on_persisted(duration)
        self._process.audit_step(self._process.after_persisted, output=self._state.outbox)

    def apply(self, entry: Entry) -> None:
        super().apply(entry)
        self._process.audit_step(self._process.after_apply, entry, output=self._state.outbox)

    def take_ready(self) -> Ready:
        ready = super().take_ready()
        self._process.audit_step(self._process.after_ready, ready, output=ready)
        return ready


class _ObservedHost(Host):
    def __init__(self, process: ProcessAuditor, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._process = process

    def receive(self, *messages: Message) -> None:
        self._process.audit(self._process.on_arrival, messages)
        super().receive(*messages)


class _ObservedNetwork:
    def __init__(self, process: ProcessAuditor, network: Network) -> None:
        self._process = process
        self._network = network

    def send(self, message: Message) -> None:
        self._process.audit(self._process.on_leave, message)
        self._network.send(message)
