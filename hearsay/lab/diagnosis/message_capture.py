"""Repeat a simulated run to record its messages."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from hearsay.judging.messages import CLIENTS, Arrow
from hearsay.lab.cluster.client_log import Attempt, answer_of
from hearsay.lab.simulated.run import Plan, Simulated, simulate
from hearsay.system_under_test.gossip_raft.core.describe import body
from hearsay.system_under_test.gossip_raft.core.messages import (
    BETWEEN_NODES,
    FROM_CLIENTS,
    Message,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
    PutEntries,
    ReadKeys,
    RequestVote,
    SnapshotChunk,
    TimeoutNow,
    TimeoutNowReply,
    Vote,
)
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork
from hearsay.system_under_test.gossip_raft.simulation.route import Deliver

AROUND_NS: Final = 2_000_000_000
"""A message is recorded if sent within this time of a moment of interest, such as a violation."""

_KIND_OF: Final[dict[type, str]] = {
    **dict.fromkeys((PullEntries, PulledEntries, PullMismatch, PullTooOld), "entries"),
    **dict.fromkeys((PullSnapshot, SnapshotChunk), "snapshot"),
    **dict.fromkeys((RequestVote, Vote, TimeoutNow, TimeoutNowReply), "vote"),
}


@dataclass(slots=True)
class _Letter:
    message: Message
    departed: int
    arrived: int | None = None


@dataclass(slots=True)
class CapturedMessages:
    """The messages that were sent near ``moments``, and all requests of clients in the run."""

    moments: Sequence[int]
    attempts: list[Attempt] = field(default_factory=list)
    _letters: list[_Letter] = field(default_factory=list)
    _under_way: dict[int, _Letter] = field(default_factory=dict)
    _asked: dict[tuple[str, int], Attempt] = field(default_factory=dict)

    def sent(self, message: Message, now: int) -> None:
        if type(message.body) in {PutEntries, ReadKeys}:
            attempt = Attempt(client=message.source, node=message.target, departed=now)
            self.attempts.append(attempt)
            self._asked[message.source, message.request] = attempt
        if any(abs(now - moment) <= AROUND_NS for moment in self.moments):
            letter = _Letter(message, now)
            self._letters.append(letter)
            # ``letter`` refers to the message, so Python cannot reuse its ``id()`` for another.
            self._under_way[id(message)] = letter

    def arrived(self, message: Message, now: int) -> None:
        attempt = self._asked.get((message.target, message.request))
        if attempt is not None and attempt.node == message.source and not attempt.answer:
            attempt.answer = answer_of(message)
            attempt.returned = now
        letter = self._under_way.get(id(message))
        if letter is not None and letter.arrived is None:
            letter.arrived = now

    def arrows(self) -> list[Arrow]:
        return [_arrow(letter) for letter in self._letters]


class _CapturingNetwork(SimulatedNetwork):
    """A simulated network that also tells ``captured`` which messages are sent and arrive."""

    def __init__(
        self,
        *args: Any,
        captured: CapturedMessages,
        to_node: Callable[[Any], Deliver],
        to_clients: Deliver,
        **options: Any,
    ) -> None:
        self._captured = captured
        super().__init__(
            *args,
            to_node=lambda node: self._listening(to_node(node)),
            to_clients=self._listening(to_clients),
            **options,
        )

    def send(self, message: Message) -> None:
        self._captured.sent(message, self._scheduler.now)
        super().send(message)

    def _listening(self, deliver: Deliver) -> Deliver:
        def arrive(message: Message) -> None:
            self._captured.arrived(message, self._scheduler.now)
            deliver(message)

        return arrive


def capture(plan: Plan, moments: Sequence[int]) -> tuple[Simulated, CapturedMessages]:
    """Simulate ``plan``, recording the messages sent near ``moments``; the run is unaffected."""
    captured = CapturedMessages(moments)
    network = partial(_CapturingNetwork, captured=captured)
    return simulate(plan, make_network=network), captured


def _arrow(letter: _Letter) -> Arrow:
    message = letter.message
    kind = _KIND_OF.get(type(message.body))
    if kind is None:
        kind = "gossip" if type(message.body) in BETWEEN_NODES else "client"
    asks = type(message.body) in FROM_CLIENTS
    who = f"{message.source}: " if asks else f"to {message.target}: " if kind == "client" else ""
    term = f" (term {message.term})" if kind != "client" else ""
    return Arrow(
        departed=letter.departed,
        arrived=letter.arrived,
        source=CLIENTS if asks else message.source,
        target=message.target if asks or kind != "client" else CLIENTS,
        kind=kind,
        text=f"{who}{body(message.body)}{term}",
    )
