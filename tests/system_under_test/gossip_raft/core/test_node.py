"""Node behavior that transcripts cannot show.

These tests send hostile input, or several messages before the host takes the node's next batch of
effects (a ``Ready``).
"""

from __future__ import annotations

import random

import pytest
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.histories.cluster.trace import UNSTAMPED, PositionSent, VoteSent
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import NON_MEMBERS_MAX
from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    GetStatus,
    GossipRecord,
    Heartbeat,
    HeartbeatReply,
    Message,
    PulledEntries,
    PullEntries,
    PutEntries,
    ReadLog,
    RequestVote,
    Results,
    Status,
    Unavailable,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    ClientId,
    DurableState,
    Entry,
    HardState,
    Incarnation,
    InvariantViolation,
    LogIndex,
    Position,
    Put,
    Raw,
    RequestId,
    Session,
    Term,
)
from tests.system_under_test.gossip_raft.records import drain, record

MEMBERS = (NodeId("n0"), NodeId("n1"), NodeId("n2"))
NOW = Nanos(0)


def message(source: str, body: Body, *records: GossipRecord, term: int = 0) -> Message:
    return Message(source, "n0", RequestId(1), Term(term), records, body, hears=True)


def booted(durable: DurableState | None = None) -> Node:
    config = NodeConfig(id=NodeId("n0"), members=MEMBERS)
    node = Node(config, durable or DurableState(), random.Random(1), NOW)
    drain(node)
    return node


def entry(term: int, index: int) -> Entry:
    session = Session(ClientId(f"c{index}"), 1)
    return Entry(Term(term), LogIndex(index), session, (Put("x", index),))


def test_a_vote_overtaken_by_a_newer_term_before_it_is_durable_was_never_given() -> None:
    node = booted()
    node.step(message("n1", RequestVote(Term(1), ORIGIN, pre_vote=False), term=1), NOW)
    node.step(message("n2", Heartbeat(), term=2), NOW)
    (ready,) = drain(node)
    assert ready.persist is not None
    assert (ready.persist.hard.term, ready.persist.hard.vote) == (2, None)
    assert [m.body for m in ready.messages if isinstance(m.body, Vote)] == [
        Vote(Term(1), granted=False, pre_vote=False)
    ]
    assert not any(isinstance(event, VoteSent) for event in ready.send_events)


def test_two_candidates_of_a_term_in_one_batch_get_one_vote() -> None:
    node = booted()
    for source in ("n1", "n2"):
        node.step(message(source, RequestVote(Term(1), ORIGIN, pre_vote=False), term=1), NOW)
    (ready,) = drain(node)
    granted = [m.target for m in ready.messages if isinstance(m.body, Vote) and m.body.granted]
    assert granted == ["n1"]


def test_every_envelope_states_what_is_durable_when_it_leaves() -> None:
    node = booted()
    node.step(message("n1", Heartbeat(), term=3), NOW)
    node.step(message("n2", Heartbeat(), term=5), NOW)
    (ready,) = drain(node)
    assert ready.persist is not None
    assert {m.term for m in ready.messages} == {ready.persist.hard.term} == {5}
    own = {r for m in ready.messages for r in m.gossip if r.node == "n0"}
    assert {r.term for r in own} == {5}
    assert len(own) == 1


def test_a_position_is_reported_once() -> None:
    node = booted(DurableState(HardState(term=Term(1)), (entry(1, 1),)))
    sent_claims = []
    for _ in range(2):
        node.step(message("n1", Heartbeat(), term=1), NOW)
        sent_claims += [
            e for ready in drain(node) for e in ready.send_events if isinstance(e, PositionSent)
        ]
    assert sent_claims == [
        PositionSent(UNSTAMPED, term=Term(1), last_term=Term(1), last_index=LogIndex(1))
    ]


def test_clients_teach_no_terms_and_non_members_enter_no_map() -> None:
    node = booted()
    node.step(message("client", GetStatus(), record("n1", term=9), term=9), NOW)
    node.step(message("n1", Heartbeat(), record("n9")), NOW)
    node.step(message("client", GetStatus()), NOW)
    statuses = [m.body for r in drain(node) for m in r.messages if isinstance(m.body, Status)]
    assert statuses[-1].term == 0
    assert {r.node for r in statuses[-1].records} <= set(MEMBERS)


def test_a_non_member_is_heard_but_deposes_no_live_leader() -> None:
    # A stranger whose log is longer than ours may be a member that we do not know of yet. Any
    # other stranger has been removed from the cluster (PROTOCOL rule 13, D12).
    node = booted()
    request = RequestVote(Term(2), ORIGIN, pre_vote=False)
    leader = structs.replace(record("n1", term=1), leader=NodeId("n1"))
    node.step(message("n1", Heartbeat(), leader, term=1), NOW)
    drain(node)
    node.step(message("n9", request, term=2), NOW)
    assert drain(node) == []
    assert node.status.term == 1
    timeout = node.config.election_timeout_min_ns
    node.step(message("n9", request, term=2), timeout)
    assert not any(ready.messages or ready.persist for ready in drain(node))
    assert node.status.term == 1
    longer = record("n9", term=2, last=Position(Term(1), LogIndex(1)))
    node.step(message("n9", structs.replace(request, last=longer.last), longer, term=2), timeout)
    votes = [m.body for ready in drain(node) for m in ready.messages if isinstance(m.body, Vote)]
    assert votes == [Vote(Term(2), granted=True, pre_vote=False)]


def test_only_so_many_non_members_are_remembered_and_the_silent_make_room() -> None:
    node = booted()
    for number in range(3 * NON_MEMBERS_MAX):
        name = f"s{number}"
        node.step(message(name, Heartbeat(), record(name)), NOW)
        node.step(message(name, PullEntries(ORIGIN, ORIGIN, 1, Nanos(2**62))), NOW)
    heard = {m.target for ready in drain(node) for m in ready.messages}
    assert heard == {f"s{number}" for number in range(NON_MEMBERS_MAX)}
    later = Nanos(node.config.election_timeout_min_ns + 1)
    node.step(message("late", Heartbeat(), record("late")), later)
    replies = [m for ready in drain(node) for m in ready.messages]
    # The node caps how long it holds a pull, however long the request asks it to wait.
    assert "late" in {m.target for m in replies if isinstance(m.body, HeartbeatReply)}
    assert len([m for m in replies if isinstance(m.body, PulledEntries)]) == NON_MEMBERS_MAX
    node.step(message("n1", Heartbeat(), record("n1")), later)
    node.step(message("s0", PullEntries(ORIGIN, ORIGIN, 1, Nanos(0))), later)
    node.step(message("late", PullEntries(ORIGIN, ORIGIN, 1, Nanos(0))), later)
    replies = [m for r in drain(node) for m in r.messages]
    assert {m.target for m in replies if m.hears} == {"n1", "s0", "late"}


def test_a_term_in_a_relayed_record_is_adopted() -> None:
    node = booted()
    node.step(message("n1", Heartbeat(), record("n2", term=4)), NOW)
    assert node.status.term == 4


def test_nobody_but_the_owner_speaks_for_a_node() -> None:
    node = booted()
    forged = record("n0", counter=99, last=Position(Term(0), LogIndex(7)))
    node.step(message("n1", Heartbeat(), forged), NOW)
    (ready,) = drain(node)
    (own,) = [r for r in ready.messages[0].gossip if r.node == "n0"]
    assert own.last == ORIGIN


@pytest.mark.parametrize(("previous_index", "log_length"), [(0, 1), (1, 0)])
def test_late_entries_are_taken_if_they_extend_the_log(
    previous_index: int, log_length: int
) -> None:
    node = booted()
    previous = Position(Term(min(1, previous_index)), LogIndex(previous_index))
    late = entry(1, previous_index + 1)
    pulled = PulledEntries(previous, (late,), Position(late.term, late.index), ORIGIN)
    node.step(message("n1", pulled, term=1), NOW)
    assert len(node.log) == log_length


def test_a_node_that_would_drop_committed_entries_stops() -> None:
    hard = HardState(term=Term(1), commit=LogIndex(2))
    node = booted(DurableState(hard, (entry(1, 1), entry(1, 2))))
    with pytest.raises(InvariantViolation, match="is committed up to entry 2"):
        node._state.truncate(Position(Term(1), LogIndex(1)))


def test_after_a_restart_committed_entries_are_applied_again_from_the_first() -> None:
    hard = HardState(incarnation=Incarnation(4), term=Term(1), commit=LogIndex(1))
    config = NodeConfig(id=NodeId("n0"), members=MEMBERS)
    node = Node(config, DurableState(hard, (entry(1, 1), entry(1, 2))), random.Random(1), NOW)
    first, *rest = drain(node)
    assert first.persist is not None
    assert first.persist.hard.incarnation == 5
    assert first.messages == ()
    assert [e.index for ready in (first, *rest) for e in ready.committed] == [1]
    assert node.status.applied == 1


def test_a_request_has_no_number_of_a_former_incarnation() -> None:
    hard = HardState(incarnation=Incarnation(1))
    numbers = []
    for durable in (DurableState(), DurableState(hard)):
        node = booted(durable)
        node.tick(Nanos(10**10))
        numbers.append({m.request for ready in drain(node) for m in ready.messages})
    assert numbers[0]
    assert not numbers[0] & numbers[1]


def test_a_held_pull_is_answered_when_its_time_is_up() -> None:
    node = booted()
    node.step(message("n1", PullEntries(ORIGIN, ORIGIN, 10, Nanos(5))), NOW)
    readys = drain(node)
    assert not any(isinstance(m.body, PulledEntries) for r in readys for m in r.messages)
    assert node.take_ready().wake_at <= 5
    node.tick(Nanos(5))
    (answer,) = [
        m.body for r in drain(node) for m in r.messages if isinstance(m.body, PulledEntries)
    ]
    assert answer == PulledEntries(ORIGIN, (), ORIGIN, ORIGIN)


def test_the_raw_log_lists_only_what_is_applied() -> None:
    raw = tuple(
        Entry(Term(1), LogIndex(i), Session(ClientId("web"), i), (Raw(str(i)),)) for i in (1, 2)
    )
    node = booted(DurableState(HardState(term=Term(1), commit=LogIndex(1)), raw))
    node.step(message("web", ReadLog(LogIndex(1), 10)), NOW)
    (ready,) = drain(node)
    (reply,) = ready.messages
    assert reply.body.entries == raw[:1]  # type: ignore[union-attr]


def test_on_a_full_disk_a_leader_refuses_what_is_new_and_only_that() -> None:
    config = NodeConfig(id=NodeId("n0"), members=(NodeId("n0"),))
    node = Node(config, DurableState(), random.Random(1), NOW)
    drain(node)
    node.tick(config.election_timeout_max_ns)
    drain(node)

    def put(sequence: int) -> Body:
        body = PutEntries(Session(ClientId("c"), sequence), (Put("x", sequence),))
        node.step(Message("c", "n0", RequestId(sequence), Term(0), (), body), NOW)
        (answer,) = [message.body for ready in drain(node) for message in ready.messages]
        return answer

    first = put(1)
    assert isinstance(first, Results)
    node.set_disk_full(True)
    assert put(1) == first
    assert put(2) == Unavailable("the disk is full")
    node.set_disk_full(False)
    assert isinstance(put(2), Results)


def test_on_a_full_disk_a_follower_pulls_nothing() -> None:
    node = booted()
    leader = structs.replace(record("n1", term=1), leader=NodeId("n1"))

    def requested(counter: int) -> set[type[Body]]:
        beat = message("n1", Heartbeat(), structs.replace(leader, counter=counter), term=1)
        node.step(beat, Nanos(counter))
        return {type(m.body) for ready in drain(node) for m in ready.messages}

    node.set_disk_full(True)
    assert PullEntries not in requested(1)
    node.set_disk_full(False)
    assert PullEntries in requested(2)
