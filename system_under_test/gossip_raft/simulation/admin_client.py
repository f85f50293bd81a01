"""An administrator of a simulated cluster, which finds the leader and asks it for changes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.units import MS
from hearsay.system_under_test.gossip_raft.core.messages import (
    AdminRequest,
    Body,
    Lost,
    Message,
    NotLeader,
    Results,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import RequestId, Term
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler, StopFlag

ADMIN_CLIENT_ID: Final = "administrator"
TIMEOUT_NS: Final = 5_000 * MS
POLL_INTERVAL_NS: Final = 50 * MS


class SimulatedAdminClient:
    """A client for cluster changes. The simulation keeps running while ``request`` waits.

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
        self._last_request_id = 0
        self._answers: dict[int, Message] = {}
        self._pending: dict[int, StopFlag] = {}

    def receive(self, message: Message) -> None:
        self._answers[message.request] = message
        if message.request in self._pending:
            self._pending[message.request].is_set = True

    def request(self, request: AdminRequest) -> Results | Unavailable | Lost:
        """Ask the leader for a change; return its answer, or ``Lost`` if none came in time."""
        scheduler = self._scheduler
        deadline_ns = scheduler.now + TIMEOUT_NS
        while scheduler.now < deadline_ns:
            leader = self._leader()
            if leader is None:
                scheduler.run_for(POLL_INTERVAL_NS)
                continue
            match self._request(leader, request, deadline_ns):
                case (Results() | Unavailable() | Lost()) as answer:
                    return answer
                case NotLeader():
                    scheduler.run_for(POLL_INTERVAL_NS)
                case _:
                    return Lost(f"{leader} did not answer in time")
        return Lost("no leader was found in time, so the change was not made")

    def _request(self, leader: NodeId, request: AdminRequest, deadline_ns: int) -> Body | None:
        self._last_request_id += 1
        request_id = RequestId(self._last_request_id)
        answered = self._pending[request_id] = StopFlag()
        self._deliver(leader, Message(ADMIN_CLIENT_ID, leader, request_id, Term(0), (), request))
        self._scheduler.run(answered, deadline_ns)
        del self._pending[request_id]
        answer = self._answers.pop(request_id, None)
        return None if answer is None else answer.body
