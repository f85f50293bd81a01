"""Tests of the protocol's requirements that no single method of ``Rules`` decides.

They concern the order of a node's actions, the state that it reports in messages, and what must be
on disk first.

Each test names the rule or detail of ``docs/protocol.md`` that it guards.
"""

from __future__ import annotations

import random

import pytest
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    Body,
    Consistency,
    Digest,
    GossipRecord,
    Heartbeat,
    HeartbeatReply,
    Message,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
    PutEntries,
    ReadKeys,
    RequestVote,
    Results,
    SnapshotChunk,
    TimeoutNow,
    TimeoutNowReply,
    UpdatePosition,
    UpdatePositionReply,
    Values,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Ready
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState, Role
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    ClientId,
    DurableState,
    Entry,
    HardState,
    Incarnation,
    InvariantViolation,
    LogIndex,
    Membership,
    Put,
    RequestId,
    Session,
    Term,
)
from tests.system_under_test.gossip_raft.records import at, drain, record

N0, N1, N2 = MEMBERS = (NodeId("n0"), NodeId("n1"), NodeId("n2"))
CONFIG = NodeConfig(id=N0, members=MEMBERS)
LATER = Nanos(10 * CONFIG.election_timeout_max_ns)
LEADER = structs.replace(record(N2, term=1), leader=N2)
RELAY = record(N1, counter=2, term=1)
NO_OP = Entry(Term(1), LogIndex(1), None, ())


def sent_by(
    source: NodeId, body: Body, *records: GossipRecord, term: int = 0, request: int = 1
) -> Message:
    """Make a message from ``source`` to n0 that carries ``body`` and the gossip ``records``.

    The message also says that its sender has recently heard from n0, and includes a heartbeat count
    (in a ``Digest``) for each record's node, so that n0 considers those nodes alive.
    """
    digest = tuple(Digest(r.node, r.incarnation, r.counter, r.counter) for r in records)
    return Message(source, N0, RequestId(request), Term(term), records, body, digest, hears=True)


class Driven:
    """A real node n0, for which the test plays the host and the peers n1 and n2."""

    def __init__(self, durable: DurableState | None = None) -> None:
        self.node = Node(CONFIG, durable or DurableState(), random.Random(1), Nanos(0))
        self.now = Nanos(0)
        self.obey()

    def hear(self, *messages: Message) -> None:
        for message in messages:
            self.node.step(message, self.now)

    def obey(self) -> list[Ready]:
        return drain(self.node)

    def lead(self) -> None:
        """Elect n0 for the next term with n1's vote; afterwards only n0 has the term's no-op."""
        self.now = LATER
        for _ in ("pre-vote", "vote"):
            self.node.tick(self.now)
            (requested,) = [m for r in self.obey() for m in r.messages if is_to(m, N1, RequestVote)]
            assert isinstance(requested.body, RequestVote)
            vote = Vote(term=requested.body.term, granted=True, pre_vote=requested.body.pre_vote)
            self.hear(sent_by(N1, vote, term=self.node.status.term, request=requested.request))
        self.obey()
        assert self.node.status.role == "leader"


def is_to(message: Message, target: NodeId, kind: type[Body]) -> bool:
    return message.target == target and isinstance(message.body, kind)


PEER_BODIES: tuple[Body, ...] = (
    Heartbeat(),
    RequestVote(Term(9), ORIGIN, pre_vote=False),
    RequestVote(Term(9), ORIGIN, pre_vote=True),
    PullEntries(ORIGIN, ORIGIN, 1, Nanos(0)),
    PullSnapshot(ORIGIN, 0, 1),
    UpdatePosition(),
    TimeoutNow(Term(1)),
    PutEntries(Session(ClientId("c"), 1), (Put("x", 1),), "elsewhere"),
    HeartbeatReply(),
    Vote(term=Term(1), granted=True, pre_vote=False),
    PulledEntries(ORIGIN, (), ORIGIN, ORIGIN),
    PullMismatch(ORIGIN, (), ORIGIN),
    PullTooOld(ORIGIN, at(1, 1)),
    SnapshotChunk(
        position=at(1, 1),
        log_digest=0,
        membership=Membership(MEMBERS),
        total=1,
        digest=0,
        offset=0,
        chunk=b"x",
    ),
    UpdatePositionReply(),
    TimeoutNowReply(),
)


@pytest.mark.parametrize("where", ["envelope", "record", "record of another"])
@pytest.mark.parametrize("body", PEER_BODIES, ids=lambda body: type(body).__name__)
@pytest.mark.parametrize("role", ["leader", "candidate"])
def test_rule_3_a_higher_term_in_any_message_of_a_peer_ends_leadership_and_candidacy(
    role: str, body: Body, where: str
) -> None:
    driven = Driven()
    if role == "leader":
        driven.lead()
    else:
        driven.hear(sent_by(N1, Heartbeat(), structs.replace(record(N1), leader=N1)))
        driven.hear(sent_by(N1, TimeoutNow(Term(0))))
        driven.obey()
    assert driven.node.status.role == role
    if where == "envelope":
        message = sent_by(N1, body, term=9)
    else:
        owner = N1 if where == "record" else N2
        message = sent_by(N1, body, record(owner, counter=9, term=9), term=1)
    driven.hear(message)
    persists = [ready.persist for ready in driven.obey() if ready.persist is not None]
    assert driven.node.status.role != role
    assert driven.node.status.term == 9
    assert persists[0].hard.term == 9  # The new term is durable, as rule 1 demands.


def test_rule_1_a_leader_counts_its_own_entry_only_when_it_is_on_disk() -> None:
    driven = Driven()
    driven.lead()
    put = PutEntries(Session(ClientId("c"), 1), (Put("x", 1),))
    driven.node.step(Message("c", N0, RequestId(1), Term(0), (), put), driven.now)
    ready = driven.node.take_ready()
    assert ready.persist is not None
    assert ready.persist.entries[-1].index == 2
    # Only n1 has the entry on disk, and one of three is no majority.
    reported = record(N1, counter=5, term=1, last=at(1, 2))
    driven.hear(sent_by(N1, UpdatePosition(), reported, term=1))
    assert driven.node.status.commit == at(1, 1)
    driven.node.on_persisted(Nanos(0))
    assert driven.node.status.commit == at(1, 2)


def test_rule_1_no_vote_leaves_before_it_is_on_disk() -> None:
    driven = Driven()
    driven.hear(sent_by(N1, RequestVote(Term(1), ORIGIN, pre_vote=False), term=1))
    ready = driven.node.take_ready()
    effects = list(ready.effects())
    assert ready.persist is not None
    assert ready.persist.hard.vote == N1
    (vote,) = [m for m in ready.messages if isinstance(m.body, Vote)]
    kinds = [type(effect).__name__ for effect in effects]
    assert vote.body == Vote(term=Term(1), granted=True, pre_vote=False)
    assert kinds.index("Persist") < kinds.index("Message")


def test_rule_2_a_pre_vote_round_changes_neither_term_nor_vote_on_either_side() -> None:
    requested = Driven(DurableState(HardState(term=Term(3), vote=N2)))
    requested.now = LATER
    requested.hear(sent_by(N1, RequestVote(Term(4), ORIGIN, pre_vote=True), term=3))
    readys = requested.obey()
    (vote,) = [m.body for r in readys for m in r.messages if isinstance(m.body, Vote)]
    assert vote == Vote(term=Term(4), granted=True, pre_vote=True)
    assert all(ready.persist is None for ready in readys)
    assert requested.node.status.term == 3

    requesting = Driven(DurableState(HardState(term=Term(3), vote=N2)))
    requesting.now = LATER
    requesting.node.tick(requesting.now)
    readys = requesting.obey()
    assert requesting.node.status.role == "pre_candidate"
    assert all(ready.persist is None for ready in readys)
    assert requesting.node.status.term == 3


def test_rule_5_a_leader_never_truncates() -> None:
    state = NodeState(CONFIG, DurableState(), random.Random(1), Nanos(0), Rules())
    state.enter_term(Term(1), Role.CANDIDATE)
    state.become(Role.LEADER, leader=N0)
    state.propose(session=None, commands=())
    with pytest.raises(InvariantViolation, match="leads term 1 and would truncate"):
        state.truncate(ORIGIN)


def test_rule_7_a_new_leader_appends_a_no_op_at_once_and_earlier_entries_wait_for_it() -> None:
    earlier = Entry(Term(1), LogIndex(1), None, ())
    driven = Driven(DurableState(HardState(term=Term(1)), (earlier,)))
    driven.lead()
    assert driven.node.log[1:] == (Entry(Term(2), LogIndex(2), None, ()),)
    driven.hear(sent_by(N1, UpdatePosition(), record(N1, counter=5, term=2, last=at(1, 1)), term=2))
    assert driven.node.status.commit == ORIGIN
    driven.hear(sent_by(N1, UpdatePosition(), record(N1, counter=6, term=2, last=at(2, 2)), term=2))
    assert driven.node.status.commit == at(2, 2)


def test_d12_a_change_is_answered_although_the_next_one_arrives_before_it_is_applied() -> None:
    driven = Driven()
    driven.lead()
    driven.hear(sent_by(N1, UpdatePosition(), record(N1, at(1, 1), counter=5, term=1), term=1))
    driven.hear(Message("first", N0, RequestId(1), Term(0), (), AddServer(NodeId("n3"), "a:1")))
    driven.obey()
    driven.hear(
        sent_by(N1, UpdatePosition(), record(N1, at(1, 2), counter=6, term=1), term=1),
        Message("second", N0, RequestId(1), Term(0), (), AddServer(NodeId("n4"), "a:2")),
    )
    answers = [m for r in driven.obey() for m in r.messages if m.target in {"first", "second"}]
    assert [(m.target, type(m.body)) for m in answers] == [("first", Results)]


def test_rule_9_gossip_about_the_leader_confirms_no_read() -> None:
    driven = Driven()
    driven.lead()
    committed = record(N1, counter=5, term=1, last=at(1, 1))
    driven.hear(sent_by(N1, UpdatePosition(), committed, term=1))
    driven.obey()
    read = ReadKeys(("x",), Consistency.LINEARIZABLE)
    driven.node.step(Message("c", N0, RequestId(1), Term(0), (), read), driven.now)
    requested = [m for r in driven.obey() for m in r.messages if is_to(m, N1, Heartbeat)]
    update = [
        structs.replace(record(n, counter=9, term=1, last=at(1, 1)), leader=N0) for n in (N1, N2)
    ]
    driven.hear(
        sent_by(N1, Heartbeat(), *update, term=1), sent_by(N2, UpdatePosition(), *update, term=1)
    )
    assert not [m for r in driven.obey() for m in r.messages if isinstance(m.body, Values)]
    driven.hear(sent_by(N1, HeartbeatReply(), term=1, request=requested[0].request))
    assert [m for r in driven.obey() for m in r.messages if isinstance(m.body, Values)]


def test_d2_an_answer_of_a_lower_term_is_read_and_the_asker_learns_the_higher_one() -> None:
    driven = Driven(DurableState(HardState(term=Term(5))))
    driven.hear(sent_by(N1, RequestVote(Term(2), ORIGIN, pre_vote=False), term=2))
    (answer,) = [m for r in driven.obey() for m in r.messages if isinstance(m.body, Vote)]
    assert answer.body == Vote(term=Term(2), granted=False, pre_vote=False)
    assert answer.term == 5


def test_d5_the_sources_commit_point_counts_only_up_to_what_was_pulled_from_it() -> None:
    driven = Driven()
    leader = structs.replace(record(N1, term=1, last=at(1, 3)), leader=N1)
    driven.hear(sent_by(N1, Heartbeat(), leader, term=1))
    (pull,) = [m for r in driven.obey() for m in r.messages if is_to(m, N1, PullEntries)]
    pulled = PulledEntries(ORIGIN, (NO_OP,), at(1, 3), at(1, 3))
    driven.hear(sent_by(N1, pulled, term=1, request=pull.request))
    driven.obey()
    assert driven.node.status.commit == at(1, 1)


def role_after(update: Message) -> str:
    """Return n0's role after its election time-out, if ``update`` arrives just before that.

    At the start, n0 learns by gossip that n2 is the leader.
    """
    driven = Driven()
    driven.hear(sent_by(N1, Heartbeat(), LEADER, term=1))
    driven.obey()
    driven.now = Nanos(CONFIG.election_timeout_max_ns - 1)
    driven.hear(update)
    driven.obey()
    driven.node.tick(Nanos(CONFIG.election_timeout_max_ns))
    return driven.node.status.role


def test_d8_old_heartbeats_of_the_leader_repeated_postpone_no_election() -> None:
    assert role_after(sent_by(N1, Heartbeat(), RELAY, LEADER, term=1)) == "pre_candidate"


def test_d8_a_leader_that_stands_by_its_record_postpones_it_only_once_each_time() -> None:
    update = sent_by(N1, Heartbeat(), RELAY, term=1)
    for beat, role in ((1, "pre_candidate"), (2, "follower")):
        digest = Digest(N2, Incarnation(1), counter=1, beat=beat)
        assert role_after(structs.replace(update, digest=(*update.digest, digest))) == role


def test_d8_who_stands_by_a_record_that_we_lack_shows_us_nothing() -> None:
    update = sent_by(N1, Heartbeat(), RELAY, term=1)
    # The digest refers to n2's second record, which we lack. It may say that n2 no longer leads.
    digest = Digest(N2, Incarnation(1), counter=2, beat=9)
    assert role_after(structs.replace(update, digest=(digest,))) == "pre_candidate"


def test_d8_fresh_heartbeats_of_the_leader_through_others_postpone_it() -> None:
    fresh = structs.replace(LEADER, counter=2)
    assert role_after(sent_by(N1, Heartbeat(), RELAY, fresh, term=1)) == "follower"


def test_d8_terms_are_adopted_before_the_map_is_read() -> None:
    driven = Driven()
    leader = structs.replace(record(N2, term=4), leader=N2)
    driven.hear(sent_by(N1, Heartbeat(), leader, term=1))
    assert (driven.node.status.term, driven.node.status.leader) == (4, N2)


def test_d1_what_is_not_committed_is_not_applied_and_may_be_rolled_back() -> None:
    entry = Entry(Term(1), LogIndex(1), Session(ClientId("c"), 1), (Put("x", 1),))
    driven = Driven(DurableState(HardState(term=Term(1)), (entry,)))
    assert driven.node.status.applied == 0
    leader = structs.replace(record(N1, term=2, last=at(2, 1)), leader=N1)
    driven.hear(sent_by(N1, Heartbeat(), leader, term=2))
    (pull,) = [m for r in driven.obey() for m in r.messages if is_to(m, N1, PullEntries)]
    mismatch = PullMismatch(at(2, 1), (at(2, 1),), ORIGIN)
    driven.hear(sent_by(N1, mismatch, term=2, request=pull.request))
    driven.obey()
    assert driven.node.log == ()
    assert driven.node.status.applied == 0


def test_d6_an_answer_to_an_earlier_round_counts_no_more() -> None:
    driven = Driven()
    rounds = []
    for _ in range(2):
        driven.now = Nanos(driven.now + LATER)
        driven.node.tick(driven.now)
        rounds += [m for r in driven.obey() for m in r.messages if is_to(m, N1, RequestVote)]
    granted = Vote(term=Term(1), granted=True, pre_vote=True)
    driven.hear(sent_by(N1, granted, request=rounds[0].request))
    assert driven.node.status.role == "pre_candidate"
    driven.hear(sent_by(N1, granted, request=rounds[1].request))
    assert driven.node.status.role == "candidate"


def test_d8_a_node_learns_nothing_of_itself_from_others() -> None:
    driven = Driven(DurableState(HardState(incarnation=Incarnation(1), term=Term(1), vote=N0)))
    former = structs.replace(record(N0, counter=9, term=1), leader=N0)
    driven.hear(sent_by(N1, Heartbeat(), record(N1, term=1), former, term=1))
    assert driven.node.status.leader is None
