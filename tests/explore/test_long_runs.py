"""The exhaustive search misses no state, although it rebuilds its nodes for every step.

One step of the search is an event with the chain of messages that it causes. In this test, nodes
keep running instead, and single messages arrive in a random order. The search must have explored
every state that these nodes reach.
"""

from __future__ import annotations

import random

import pytest

from hearsay.system_under_test.gossip_raft.core.messages import Message, RequestVote
from tests.explore.census import CensusNode, with_rests
from tests.explore.invariants import agreed_log
from tests.explore.participant import NodeTemplate, Participant
from tests.explore.rest import Log, Rest, number_of
from tests.explore.search import Scope, Search

pytestmark = pytest.mark.deep

NODES = 3
TERMS = 2


@pytest.fixture(scope="module")
def search() -> Search:
    search = Search(Scope(nodes=NODES, entries=0, terms=TERMS))
    assert search.run(lambda _: False, lambda _: None).complete
    return search


class LongRun:
    """A cluster whose nodes keep running while random events happen to them.

    A message is delivered in the step after it was sent, or never. Only vote requests may also
    arrive later.

    The test looks up each state of this cluster among those that the exhaustive search found. In
    the search, a candidate that gets a vote but does not win at once stops being a candidate, so
    ``members`` must report it that way too. ``_spent`` holds the (candidate, term) of each vote.
    """

    def __init__(self, rng: random.Random) -> None:
        kind = NodeTemplate.of(NODES, None)
        self.nodes = [Participant(kind, node, Rest()) for node in range(NODES)]
        self.committed: Log = ()
        self._rng = rng
        self._fresh: list[Message] = []
        self._requests: dict[int, list[Message]] = {}
        self._spent: set[tuple[int, int]] = set()

    def members(self) -> list[CensusNode]:
        rests = [node.rest() for node in self.nodes]
        rests = [
            rest._replace(stands=rest.stands and (node, rest.term) not in self._spent)
            for node, rest in enumerate(rests)
        ]
        return with_rests([CensusNode()] * NODES, range(NODES), rests)

    def go_on(self) -> None:
        """Take one random step: deliver a message, or let a node time out or tick."""
        late = [
            message
            for node, requested in self._requests.items()
            if self.nodes[node].rest().stands
            for message in requested
        ]
        node = self._rng.choice(self.nodes)
        rest = node.rest()
        if self._fresh and self._rng.random() < 0.9:
            node = self._deliver(self._rng.choice(self._fresh))
        elif late and self._rng.random() < 0.3:
            node = self._deliver(self._rng.choice(late))
        elif self._rng.random() < 0.3 and (rest.leads or rest.term < TERMS):
            node.time_out()
        else:
            node.tick()
        self._fresh = [message for message in node.sent if message.target != "client"]
        votes = [message for message in self._fresh if _requests_vote(message)]
        if votes:
            self._requests[node.node] = votes
        log = node.rest().log[: node.commit]
        longest = agreed_log(self.committed, log)
        assert longest is not None
        self.committed = longest

    def _deliver(self, message: Message) -> Participant:
        receiver = self.nodes[number_of(message.target)]
        if not receiver.rest().leads and self._rng.random() < 0.5:
            receiver.be_silent()
        receiver.receive(message)
        rest = receiver.rest()
        if _requests_vote(message) and rest.voted and rest.term == message.term:
            self._spent.add((number_of(message.source), message.term))
            self._requests.pop(number_of(message.source), None)
        return receiver


def _requests_vote(message: Message) -> bool:
    return isinstance(message.body, RequestVote) and not message.body.pre_vote


def test_whatever_long_lived_nodes_come_to_was_explored(search: Search) -> None:
    rng, seen = random.Random(1), set()
    for _ in range(100):
        incarnation = LongRun(rng)
        for _ in range(50):
            incarnation.go_on()
            members = incarnation.members()
            if max(member.term for member in members) > TERMS:
                break
            state = search.state_of(members, incarnation.committed)
            assert state in search.before
            seen.add(state)
    assert len(seen) > 50
