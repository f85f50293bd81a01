"""Two nodes equalize their gossip records by exchanging only what is missing (PROTOCOL D9)."""

from __future__ import annotations

import random
from collections.abc import Iterable

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.messages import (
    HEARTBEAT,
    HEARTBEAT_REPLY,
    Body,
    GossipRecord,
    Message,
    UpdatePosition,
    UpdatePositionReply,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import (
    DurableState,
    Incarnation,
    RequestId,
    Term,
)
from tests.system_under_test.gossip_raft import records

A, B, *REST = MEMBERS = tuple(NodeId(f"n{number}") for number in range(6))


def record(node: NodeId, incarnation: int, counter: int) -> GossipRecord:
    """Make a gossip record of ``node`` with the version (``incarnation``, ``counter``).

    As with real nodes, records of the same node and version have the same content.
    """
    return structs.replace(
        records.record(node, term=1, counter=counter),
        incarnation=Incarnation(incarnation),
        source=MEMBERS[(incarnation + counter) % len(MEMBERS)],
    )


class Side:
    def __init__(self, node: NodeId, records: Iterable[GossipRecord] = ()) -> None:
        config = NodeConfig(id=node, members=MEMBERS)
        self.state = NodeState(config, DurableState(), random.Random(1), Nanos(0), Rules())
        self.gossip = Gossip(self.state)
        for known in records:
            self.learn(known)

    def learn(self, known: GossipRecord) -> GossipRecord:
        """Deliver a gossip record as if sent by the node that it describes; return the record."""
        own = (RequestId(1), Term(0), (known,), UpdatePosition())
        self.gossip.on_message(Message(known.node, self.state.id, *own))
        return known

    def send(self, target: NodeId, body: Body, request: int = 1) -> Message:
        self.gossip.refresh_own_record(None, None)
        return self.gossip.envelope(target, RequestId(request), body)

    def versions(self) -> dict[NodeId, tuple[int, int]]:
        return {n: (r.incarnation, r.counter) for n, r in self.gossip.records.items()}


def exchange(one: Side, other: Side, request: int = 1) -> tuple[Message, Message]:
    """Exchange a heartbeat and its answer; return both."""
    requested = one.send(other.state.id, HEARTBEAT, request)
    other.gossip.on_message(requested)
    answered = other.send(one.state.id, HEARTBEAT_REPLY, request)
    one.gossip.on_message(answered)
    return requested, answered


maps = st.dictionaries(st.sampled_from(REST), st.tuples(st.integers(1, 2), st.integers(1, 4))).map(
    lambda versions: [record(node, *version) for node, version in versions.items()]
)


@settings(deadline=None)
@given(maps, maps)
def test_one_exchange_gives_both_the_newest_of_everything(
    local: list[GossipRecord], remote: list[GossipRecord]
) -> None:
    one, other = Side(A, local), Side(B, remote)
    newest: dict[NodeId, tuple[int, int]] = {}
    for known in (*local, *remote):
        version = (known.incarnation, known.counter)
        newest[known.node] = max(version, newest.get(known.node, (0, 0)))
    exchange(one, other)
    for side in (one, other):
        versions = side.versions()
        assert {node: versions[node] for node in newest} == newest
        assert versions.keys() >= {A, B}


@settings(deadline=None)
@given(maps, maps)
def test_record_that_both_have_is_not_sent_again(
    local: list[GossipRecord], remote: list[GossipRecord]
) -> None:
    one, other = Side(A, local), Side(B, remote)
    exchange(one, other)
    for message in exchange(one, other, request=2):
        assert [r.node for r in message.gossip] == [message.source]


@settings(deadline=None)
@given(maps, maps, st.lists(st.tuples(st.sampled_from([A, B]), st.sampled_from(REST))))
def test_whatever_is_lost_one_exchange_that_arrives_repairs_it(
    local: list[GossipRecord], remote: list[GossipRecord], lost: list[tuple[NodeId, NodeId]]
) -> None:
    sides = {A: Side(A, local), B: Side(B, remote)}
    for number, (sender, changed) in enumerate(lost):
        side, target = sides[sender], B if sender == A else A
        side.learn(record(changed, 3, number))
        side.send(target, HEARTBEAT if number % 2 else UpdatePosition(), number)
    exchange(sides[A], sides[B], request=100)
    one, other = sides[A].versions(), sides[B].versions()
    assert {node: one.get(node) for node in REST} == {node: other.get(node) for node in REST}


def test_that_it_was_sent_proves_nothing_that_it_was_answered_does() -> None:
    update = record(REST[0], 1, 1)
    one, other = Side(A, [update]), Side(B)
    for request in (1, 2):  # Both messages are lost.
        assert update in one.send(B, UpdatePosition(), request).gossip
    other.gossip.on_message(one.send(B, UpdatePosition(), 3))
    answer = other.send(A, UpdatePositionReply(), 3)
    assert update not in answer.gossip  # ``one`` has it already.
    one.gossip.on_message(structs.replace(answer, request=RequestId(2)))
    assert update in one.send(B, UpdatePosition(), 3).gossip
    one.gossip.on_message(answer)
    assert update not in one.send(B, UpdatePosition(), 4).gossip
    changed = one.learn(record(REST[0], 1, 2))
    assert changed in one.send(B, UpdatePosition(), 5).gossip


def test_a_node_that_starts_afresh_is_sent_everything_again() -> None:
    update = record(REST[0], 1, 1)
    one, other = Side(A, [update]), Side(B)
    exchange(one, other)
    assert update not in one.send(B, UpdatePosition()).gossip
    anew = Side(B)
    anew.state.incarnation = Incarnation(2)
    one.gossip.on_message(anew.send(A, UpdatePosition()))
    assert update in one.send(B, UpdatePosition()).gossip


def test_digest_from_a_former_incarnation_does_not_count() -> None:
    update = record(REST[0], 1, 1)
    one, other = Side(A, [update]), Side(B)
    exchange(one, other)
    late = other.send(A, HEARTBEAT)
    anew = Side(B)
    anew.state.incarnation = Incarnation(2)
    one.gossip.on_message(anew.send(A, UpdatePosition()))
    one.gossip.on_message(late)
    assert update in one.send(B, UpdatePosition()).gossip


def test_an_answer_shows_only_the_new_heartbeats_and_always_whom_it_takes_us_for() -> None:
    one, other = Side(A, [record(REST[0], 1, 1)]), Side(B)
    exchange(one, other)
    requested, answered = exchange(one, other, request=2)
    assert [known.node for known in requested.digest] == [A, B, REST[0]]
    assert [known.node for known in answered.digest] == [B, A]
