from __future__ import annotations

from typing import get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.protos.generated import gossip_raft_pb2 as wire
from hearsay.system_under_test.gossip_raft.core.config import OPERATIONS_MAX
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands
from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    Consistency,
    Heartbeat,
    Message,
    PutEntries,
    ReadKeys,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Command,
    Get,
    Put,
    RequestId,
    Session,
    Term,
    Txn,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec, WireMessage
from tests.system_under_test.gossip_raft.records import record
from tests.system_under_test.gossip_raft.runtime.messages import BODIES, commands, messages

CODEC = Codec("test")
RECORD = record("n0", term=1)
HEARTBEAT = Message("n0", "n1", RequestId(1), Term(2), (), Heartbeat())


def envelope(cluster: str = "test") -> wire.Envelope:
    return wire.Envelope(cluster=cluster, source="n0", target="n1", gossip=wire.GossipMap())


def test_strategies_cover_every_body() -> None:
    assert set(BODIES) == set(get_args(Body))


@pytest.mark.parametrize("body", BODIES, ids=lambda body: body.__name__)
@settings(deadline=None)  # Other tests may keep the CPU busy.
@given(data=st.data())
def test_every_body_survives_the_wire(body: type[Body], data: st.DataObject) -> None:
    message = data.draw(messages(BODIES[body]))
    encoded = CODEC.encode(message)
    arrived = type(encoded).FromString(encoded.SerializeToString())
    assert CODEC.decode(arrived) == message


def test_the_gossip_of_the_last_message_is_not_given_to_the_next() -> None:
    for gossip in ((RECORD,), (structs.replace(RECORD, counter=2),), (), (RECORD, RECORD)):
        message = structs.replace(HEARTBEAT, gossip=gossip)
        assert CODEC.decode(CODEC.encode(message)) == message
        assert CODEC.decode(CODEC.encode(message)) == message


def test_a_remembered_record_is_not_taken_for_one_that_differs_anywhere() -> None:
    codec = Codec("test")
    first = codec.encode(structs.replace(HEARTBEAT, gossip=(RECORD,)))
    assert codec.decode(first).gossip == (RECORD,)
    for other in (
        structs.replace(RECORD, term=Term(3)),
        structs.replace(RECORD, leader=None),
        RECORD,
    ):
        message = structs.replace(HEARTBEAT, gossip=(other,))
        assert codec.decode(codec.encode(message)) == message


def test_records_of_any_number_of_non_members_are_read_and_few_are_remembered() -> None:
    codec = Codec("test")
    strangers = tuple(structs.replace(RECORD, node=NodeId(f"s{number}")) for number in range(1000))
    message = structs.replace(HEARTBEAT, gossip=strangers)
    encoded = codec.encode(message)
    assert codec.decode(encoded) == codec.decode(encoded) == message
    assert len(codec._records._decoded) < len(strangers)


def test_another_clusters_message_is_refused() -> None:
    with pytest.raises(CodecError, match="cluster 'other', but this is 'test'"):
        CODEC.decode(Codec("other").encode(HEARTBEAT))


@pytest.mark.parametrize(
    ("message", "problem"),
    [
        (wire.HeartbeatRequest(), "envelope is missing"),
        (
            wire.HeartbeatRequest(envelope=wire.Envelope(cluster="test")),
            "gossip is missing",
        ),
        (wire.VoteRequest(envelope=envelope()), "last is missing"),
        (wire.PullEntriesReply(envelope=envelope()), "no field of its oneof is set"),
        (wire.ClientReply(envelope=envelope()), "no field of its oneof is set"),
        (
            wire.AckEntriesRequest(envelope=envelope(), session=wire.Session()),
            "no field of its oneof is set",
        ),
        (wire.AdministerRequest(envelope=envelope()), "no field of its oneof is set"),
        (
            wire.PullEntriesReply(
                envelope=envelope(),
                pulled=wire.PulledEntries(
                    previous=wire.Position(),
                    entries=[wire.Entry(session=wire.Session(), membership=wire.Membership())],
                    last=wire.Position(),
                    commit=wire.Position(),
                ),
            ),
            "cannot have commands or a session",
        ),
        (wire.ReadRequest(envelope=envelope()), "consistency 0"),
        (
            wire.ReadRequest.FromString(
                wire.ReadRequest(envelope=envelope()).SerializeToString() + b"\x18\x09"
            ),
            "consistency 9",
        ),
        (
            wire.PutEntriesRequest(
                envelope=envelope(), session=wire.Session(), commands=[wire.Command()]
            ),
            "Command: no field of its oneof is set",
        ),
        (
            wire.PutEntriesRequest(
                envelope=envelope(),
                session=wire.Session(),
                commands=[wire.Command(put=wire.Put(key="x", value=wire.Scalar()))],
            ),
            "Scalar: no field of its oneof is set",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else type(value).__name__,
)
def test_message_that_no_correct_sender_sends_is_refused(
    message: WireMessage, problem: str
) -> None:
    with pytest.raises(CodecError, match=problem):
        CODEC.decode(message)


@pytest.mark.parametrize("value", [2**63, -(2**63) - 1, "\ud800"])
def test_value_that_protobuf_cannot_hold_is_refused_before_it_is_sent(value: int | str) -> None:
    body = PutEntries(Session(ClientId("c"), 1), (Put("x", value),))
    with pytest.raises(CodecError, match="PutEntries to n1"):
        CODEC.encode(structs.replace(HEARTBEAT, body=body))


def test_reads_keep_their_consistency() -> None:
    for consistency in Consistency:
        message = structs.replace(HEARTBEAT, body=ReadKeys(("x", "y"), consistency))
        assert CODEC.decode(CODEC.encode(message)) == message


@settings(deadline=None)
@given(st.lists(commands, max_size=20).map(tuple))
def test_a_request_takes_hardly_more_on_the_wire_than_nodes_count_it_for(
    request: tuple[Command, ...],
) -> None:
    # 25% overhead is fine: the largest admitted request (8 MiB) must fit in a message (16 MiB).
    body = PutEntries(Session(ClientId(""), 0), request)
    size = CODEC.encode(structs.replace(HEARTBEAT, body=body)).ByteSize()
    empty = CODEC.encode(
        structs.replace(HEARTBEAT, body=structs.replace(body, commands=()))
    ).ByteSize()
    assert 4 * (size - empty) <= 5 * bytes_of_commands(request)


def test_a_client_may_not_ask_for_more_than_a_node_does_in_one_go() -> None:
    session = Session(ClientId("c"), 1)
    many = (Get("x"),) * OPERATIONS_MAX

    def message(body: Body) -> Message:
        return Message("c", "n0", RequestId(1), Term(0), (), body)

    for body in (
        PutEntries(session, (Txn(many), Put("x", 1))),
        ReadKeys(("x",) * (OPERATIONS_MAX + 1), Consistency.LOCAL),
    ):
        with pytest.raises(CodecError, match="10,001 operations, but at most 10,000 are allowed"):
            CODEC.encode(message(body))
    sent = CODEC.encode(message(PutEntries(session, (Txn(many),))))
    assert isinstance(sent, wire.PutEntriesRequest)
    sent.commands.add().put.key = "x"
    with pytest.raises(CodecError, match="10,001 operations"):
        CODEC.decode(sent)
