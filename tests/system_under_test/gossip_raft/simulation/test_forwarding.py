"""Tests of a client that lets nodes forward its writes to the leader, which answers directly."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    CallTimedOut,
    ClientSession,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    Body,
    Forwarded,
    Lost,
    Message,
    NotLeader,
    PutEntries,
    Results,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Executed,
    LogIndex,
    Position,
    Put,
    RequestId,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.simulation.client import SimulatedClient
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

NODES = (NodeId("n0"), NodeId("n1"), NodeId("n2"))
NAME = ClientId("p0")
DONE = Results(Position(Term(1), LogIndex(2)), (Executed(),))


class Caller:
    """A client that makes one write, and sends it to n1 first."""

    def __init__(self) -> None:
        self.scheduler = Scheduler()
        self.sent: list[Message] = []
        self.ended: list[CallOutcome] = []
        timeouts = SessionTimeouts(attempt=Nanos(100 * MS), operation=Nanos(400 * MS))
        self.client = SimulatedClient(
            ClientSession(NAME, NODES, NODES[1], timeouts),
            self.scheduler,
            self.sent.append,
            forwarding=True,
        )
        self.client.call(Execute((Put("x", 1),)), self.ended.append)

    def hear(self, body: Body, source: str = "n0", request: int = 7) -> None:
        self.client.receive(Message(source, NAME, RequestId(request), Term(1), (), body))

    def acknowledge(self, answer: Results | Lost | Unavailable | NotLeader) -> None:
        self.hear(AckEntries(Session(NAME, 1), answer))


def test_a_write_says_where_it_is_to_be_acknowledged_and_is_done_when_it_is() -> None:
    caller = Caller()
    (requested,) = caller.sent
    assert isinstance(requested.body, PutEntries)
    assert (requested.target, requested.body.acknowledge_to) == ("n1", NAME)
    caller.hear(Forwarded(NODES[0]), "n1", requested.request)
    assert caller.ended == []
    caller.acknowledge(DONE)
    assert caller.ended == [CallAnswered(DONE)]


def test_answer_to_another_write_is_not_taken_for_this_one() -> None:
    caller = Caller()
    caller.hear(AckEntries(Session(NAME, 2), DONE))
    caller.hear(AckEntries(Session(ClientId("p0, forwarded"), 1), DONE))
    assert caller.ended == []


def test_the_only_transmission_that_was_refused_was_not_executed() -> None:
    caller = Caller()
    caller.acknowledge(Unavailable("too late", permanent=True))
    assert [type(ending) for ending in caller.ended] == [CallRefused]


def test_of_several_transmissions_nobody_knows_which_one_was_refused() -> None:
    caller = Caller()
    caller.scheduler.run_for(150 * MS)
    assert len(caller.sent) == 2
    caller.acknowledge(Unavailable("too late", permanent=True))
    assert caller.ended == []
    caller.scheduler.run_for(400 * MS)
    assert [type(ending) for ending in caller.ended] == [CallTimedOut]
