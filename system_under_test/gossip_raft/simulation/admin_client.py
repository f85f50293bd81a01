"""An administrator of a simulated cluster, which finds the leader and asks it for changes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hearsay.base.names import MS, NodeId
from hearsay.system_under_test.gossip_raft.core.messages import (
    Administration,
    Body,
    Lost,
    Message,
    NotLeader,
    Results,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import RequestId, Term
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Goal, Scheduler

NAME: Final = "administrator"
TIMEOUT_NS: Final = 5_000 * MS
LOOK_AGAIN_NS: Final = 50 * MS


class SimulatedAdministrator:
    """A client for cluster changes. The simulation keeps running while ``ask`` waits.

    Its requests bypass all link faults, like those of the live administrator: ``deliver`` hands
    them straight to a node.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        leader: Callable[[], NodeId | None],
        deliver: Callable[[NodeId, Message], None],
    ) -> None:
        self._scheduler = scheduler
        self._leader = leader
        self._deliver = deliver
        self._asked = 0
        self._answers: dict[int, Message] = {}
        self._awaited: dict[int, Goal] = {}

    def receive(self, message: Message) -> None:
        self._answers[message.request] = message
        if message.request in self._awaited:
            self._awaited[message.request].is_reached = True

    def ask(self, request: Administration) -> Results | Unavailable | Lost:
        """Ask the leader for a change; return its answer, or ``Lost`` if none came in time."""
        scheduler = self._scheduler
        deadline = scheduler.now + TIMEOUT_NS
        while scheduler.now < deadline:
            leader = self._leader()
            if leader is None:
                scheduler.run_for(LOOK_AGAIN_NS)
                continue
            match self._ask(leader, request, deadline):
                case (Results() | Unavailable() | Lost()) as definite:
                    return definite
                case NotLeader():
                    scheduler.run_for(LOOK_AGAIN_NS)
                case _:
                    return Lost(f"{leader} did not answer in time")
        return Lost("no leader was found in time, so the change was not made")

    def _ask(self, leader: NodeId, request: Administration, deadline: int) -> Body | None:
        self._asked += 1
        number = RequestId(self._asked)
        answered = self._awaited[number] = Goal()
        self._deliver(leader, Message(NAME, leader, number, Term(0), (), request))
        self._scheduler.run(answered, deadline)
        del self._awaited[number]
        answer = self._answers.pop(number, None)
        return None if answer is None else answer.body
