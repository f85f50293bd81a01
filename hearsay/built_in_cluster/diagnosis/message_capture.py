"""Repeat a simulated run to record its messages."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from types import MappingProxyType
from typing import Any, Final, override

from hearsay.analysis.diagnosis.messages import CLIENTS, Arrow
from hearsay.built_in_cluster.adapter.client_log import Attempt, describe_reply
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.system_under_test.gossip_raft.core.describe import body
from hearsay.system_under_test.gossip_raft.core.messages import (
    CLIENT_REQUESTS,
    PEER_MESSAGES,
    Message,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
    PutEntries,
    ReadKeys,
    ReadLog,
    RequestVote,
    SnapshotChunk,
    TimeoutNow,
    TimeoutNowReply,
    Vote,
)
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork
from hearsay.system_under_test.gossip_raft.simulation.route import Deliver, Route

CAPTURE_WINDOW_NS: Final = 2_000_000_000
"""A message is recorded if it is sent this near to a moment such as a violation; a guess."""

_KIND_OF: Final[dict[type, str]] = {
    **dict.fromkeys((PullEntries, PulledEntries, PullMismatch, PullTooOld), "entries"),
    **dict.fromkeys((PullSnapshot, SnapshotChunk), "snapshot"),
    **dict.fromkeys((RequestVote, Vote, TimeoutNow, TimeoutNowReply), "vote"),
}


@dataclass(slots=True)
class _SentMessage:
    message: Message
    sent_ns: int
    arrived_ns: int | None = None
    attempt: Attempt | None = None
    """The request of a client that this message is, or answers."""


@dataclass(slots=True)
class CapturedMessages:
    """The messages that were sent near ``moments``, and all requests of clients in the run.

    It also has the *noise* of the whole run: what the network lost or held up without any fault.
    """

    moments: Sequence[int]
    attempts: list[Attempt] = field(default_factory=list)
    _messages: list[_SentMessage] = field(default_factory=list)
    _noise: list[_SentMessage] = field(default_factory=list)
    _in_flight: dict[int, _SentMessage] = field(default_factory=dict)
    _requests: dict[tuple[str, int], Attempt] = field(default_factory=dict)

    def record_send(self, message: Message, now_ns: int) -> None:
        if type(message.body) in {PutEntries, ReadKeys, ReadLog}:
            attempt = Attempt(client=message.source, node=message.target, departed=now_ns)
            self.attempts.append(attempt)
            self._requests[message.source, message.request] = attempt
        if any(abs(now_ns - moment) <= CAPTURE_WINDOW_NS for moment in self.moments):
            client = message.source if type(message.body) in CLIENT_REQUESTS else message.target
            request = self._requests.get((client, message.request))
            sent = _SentMessage(message, now_ns, attempt=request)
            self._messages.append(sent)
            # ``sent`` refers to the message, so Python cannot reuse its ``id()`` for another.
            self._in_flight[id(message)] = sent

    def record_noise(self, message: Message, now_ns: int) -> None:
        sent = self._in_flight.setdefault(id(message), _SentMessage(message, now_ns))
        self._noise.append(sent)

    def record_arrival(self, message: Message, now_ns: int) -> None:
        attempt = self._requests.get((message.target, message.request))
        if attempt is not None and attempt.node == message.source and not attempt.answer:
            attempt.answer = describe_reply(message)
            attempt.returned = now_ns
        sent = self._in_flight.get(id(message))
        if sent is not None and sent.arrived_ns is None:
            sent.arrived_ns = now_ns

    def arrows(
        self, attempts: Mapping[int, Iterable[Attempt]] = MappingProxyType({})
    ) -> list[Arrow]:
        """Return the messages; ``attempts`` has the requests of each operation, by its index."""
        op_of = {id(attempt): op for op in attempts for attempt in attempts[op]}
        return [_arrow(sent, op_of.get(id(sent.attempt))) for sent in self._messages]

    def noise(self) -> tuple[Arrow, ...]:
        return tuple(_arrow(sent, None) for sent in self._noise)


class _CapturingNetwork(SimulatedNetwork):
    """A simulated network that also tells ``captured`` which messages are sent and arrive."""

    def __init__(
        self,
        *args: Any,
        captured: CapturedMessages,
        deliver: Deliver,
        **options: Any,
    ) -> None:
        self._captured = captured
        super().__init__(*args, deliver=self._with_capture(deliver), **options)

    def send(self, message: Message) -> None:
        self._captured.record_send(message, self._scheduler.now)
        super().send(message)

    @override
    def _send_on_faulty_link(self, route: Route, message: Message) -> None:
        dropped_before = route.counters["dropped"]
        super()._send_on_faulty_link(route, message)
        if route.counters["dropped"] > dropped_before and not route.conditions:
            self._captured.record_noise(message, self._scheduler.now)

    @override
    def _inject_rare_event(self, route: Route, message: Message) -> None:
        self._captured.record_noise(message, self._scheduler.now)
        super()._inject_rare_event(route, message)

    def _with_capture(self, deliver: Deliver) -> Deliver:
        def arrive(message: Message) -> None:
            self._captured.record_arrival(message, self._scheduler.now)
            deliver(message)

        return arrive


def capture(
    plan: SimulatedPlan, moments: Sequence[int]
) -> tuple[SimulationResult, CapturedMessages]:
    """Simulate ``plan``, recording the messages sent near ``moments``; the run is unaffected."""
    captured = CapturedMessages(moments)
    network = partial(_CapturingNetwork, captured=captured)
    return simulate(plan, make_network=network), captured


def _arrow(sent: _SentMessage, op: int | None) -> Arrow:
    message = sent.message
    kind = _KIND_OF.get(type(message.body))
    if kind is None:
        kind = "gossip" if type(message.body) in PEER_MESSAGES else "client"

    source: str = message.source
    target: str = message.target
    text = body(message.body)
    if type(message.body) in CLIENT_REQUESTS:
        source, text = CLIENTS, f"{message.source}: {text}"
    elif kind == "client":  # It is a reply to a client.
        target, text = CLIENTS, f"to {message.target}: {text}"
    if kind != "client":
        text += f" (term {message.term})"
    return Arrow(
        departed=sent.sent_ns,
        arrived=sent.arrived_ns,
        source=source,
        target=target,
        kind=kind,
        text=text,
        op=op,
    )
