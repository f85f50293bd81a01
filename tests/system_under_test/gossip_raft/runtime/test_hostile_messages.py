"""Bytes and envelopes that no honest sender produces, sent to a real in-process node.

The node must go on, and refused messages must not change its term, log, commit point or leadership.
"""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
import pytest
import pytest_asyncio
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from msgspec import structs

from hearsay.protos.generated import gossip_raft_pb2 as wire
from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    GetStatus,
    Heartbeat,
    Message,
    PullEntries,
    PutEntries,
    ReadKeys,
    ReadLog,
    RequestVote,
    Status,
    UpdatePosition,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    LogIndex,
    Position,
    RequestId,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import (
    CHANNEL_OPTIONS,
    GATEWAY,
    GOSSIP_RAFT,
    METHODS,
    Method,
    parse_request,
)
from tests.system_under_test.gossip_raft.records import record
from tests.system_under_test.gossip_raft.runtime.in_process import (
    NOBODY,
    NodeInProcess,
    node_in_process,
)
from tests.system_under_test.gossip_raft.runtime.messages import BODIES, messages

ALL = [method for service in (GOSSIP_RAFT, GATEWAY) for method in METHODS[service]]
BY_NAME = {method.path.rpartition("/")[2]: method for method in ALL}
ENVELOPE = wire.Envelope(
    cluster="test", source="n1", target="n0", request=1, term=99, gossip=wire.GossipMap()
)
UNKNOWN = b"\xfa\x3f\x03abc"
"""A field with number 1023, which no message has."""
LONG = Position(Term(99), LogIndex(99))
UNHURRIED = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
"""Hypothesis settings without time limits, because parallel tests may slow the machine down."""


@pytest_asyncio.fixture
async def node(tmp_path: Path) -> AsyncIterator[NodeInProcess]:
    async with node_in_process(tmp_path / "n0") as running:
        yield running


def state(node: NodeInProcess) -> Status:
    """Return the node's status without the fields that a time-out may change, such as its role.

    The node's only peer is down, so the other fields change only if it accepts a test's message.
    """
    status = node.status
    return structs.replace(status, role="", leader=None, records=(), suspected=(), not_answering=())


async def send(node: NodeInProcess, path: str, data: bytes, *, timeout_s: float = 5) -> None:
    options = (*CHANNEL_OPTIONS, ("grpc.max_send_message_length", -1))
    async with grpc.aio.insecure_channel(node.address, options=options) as channel:
        call: Any = channel.unary_unary(path)
        await call(data, timeout=timeout_s)


async def code_of(node: NodeInProcess, path: str, data: bytes) -> grpc.StatusCode:
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await send(node, path, data)
    return caught.value.code()


@pytest.mark.parametrize("method", METHODS[GOSSIP_RAFT], ids=lambda m: m.path.rpartition("/")[2])
async def test_bytes_that_are_no_message_are_refused_by_every_method(
    node: NodeInProcess, method: Method
) -> None:
    before = state(node)
    full = method.request(envelope=ENVELOPE).SerializeToString()
    for data in (
        b"",  # No field is set.
        b"\xff" * 20,
        full[:-1],
        b"\x0a\x02\x0a\x01",
        b"\x0a\x04\x0a\x02\xc3\x28",  # The cluster's name is not UTF-8.
        b"\x0b" * 200,  # Nested groups that do not end.
        full + UNKNOWN,
        method.request(envelope=_with_unknown(ENVELOPE)).SerializeToString(),
    ):
        assert await code_of(node, method.path, data) is grpc.StatusCode.INVALID_ARGUMENT, data
    assert state(node) == before
    assert "Traceback" not in node.log()


async def test_the_same_request_without_unknown_fields_is_accepted(node: NodeInProcess) -> None:
    before = state(node)
    full = wire.HeartbeatRequest(envelope=ENVELOPE).SerializeToString()
    await send(node, BY_NAME["HeartbeatRPC"].path, full)
    assert node.status.term >= 99 > before.term


def _with_unknown(envelope: wire.Envelope) -> wire.Envelope:
    return wire.Envelope.FromString(envelope.SerializeToString() + UNKNOWN)


def put(*commands: wire.Command, **envelope: Any) -> wire.PutEntriesRequest:
    changed = wire.Envelope()
    changed.CopyFrom(ENVELOPE)
    for name, value in envelope.items():
        setattr(changed, name, value)
    return wire.PutEntriesRequest(
        envelope=changed, session=wire.Session(client="c", sequence=1), commands=commands
    )


@pytest.mark.parametrize(
    ("method", "request_", "problem"),
    [
        ("HeartbeatRPC", wire.HeartbeatRequest(), "envelope is missing"),
        (
            "HeartbeatRPC",
            wire.HeartbeatRequest(envelope=wire.Envelope(cluster="other", term=99)),
            "for cluster 'other'",
        ),
        (
            "HeartbeatRPC",
            wire.HeartbeatRequest(envelope=wire.Envelope(cluster="test", term=99)),
            "gossip is missing",
        ),
        ("PutEntriesRPC", put(target="n1"), "the message is for n1, but this is n0"),
        ("PutEntriesRPC", put(target=""), "this is n0"),
        ("PutEntriesRPC", put(cluster=""), "for cluster ''"),
        ("PutEntriesRPC", put(wire.Command()), "Command: no field of its oneof is set"),
        ("PutEntriesRPC", put(wire.Command(put=wire.Put(key="x"))), "value is missing"),
        (
            "PutEntriesRPC",
            put(wire.Command(put=wire.Put(key="x", value=wire.Scalar()))),
            "Scalar: no field of its oneof is set",
        ),
        (
            "PutEntriesRPC",
            wire.PutEntriesRequest(envelope=ENVELOPE),
            "session is missing",
        ),
        ("RequestVoteRPC", wire.VoteRequest(envelope=ENVELOPE, term=99), "last is missing"),
        (
            "RequestVoteRPC",
            wire.VoteRequest(envelope=ENVELOPE, term=2**64 - 1, last=wire.Position()),
            "the term is impossibly high",
        ),
        ("PutEntriesRPC", put(term=2**63), "the term is impossibly high"),
        ("PullEntriesRPC", wire.PullEntriesRequest(envelope=ENVELOPE), "last is missing"),
        ("ReadRPC", wire.ReadRequest(envelope=ENVELOPE, keys=["x"]), "consistency 0"),
        (
            "ReadRPC",
            wire.ReadRequest.FromString(
                wire.ReadRequest(envelope=ENVELOPE).SerializeToString() + b"\x18\x63"
            ),
            "consistency 99",
        ),
    ],
)
async def test_an_envelope_or_body_that_cannot_be_is_refused_and_changes_nothing(
    node: NodeInProcess, method: str, request_: Any, problem: str
) -> None:
    before = state(node)
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await send(node, BY_NAME[method].path, request_.SerializeToString())
    assert caught.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert problem in str(caught.value.details())
    assert state(node) == before
    assert problem in node.log().replace('\\"', '"')


async def test_a_well_formed_envelope_of_a_peer_does_change_the_term(node: NodeInProcess) -> None:
    # The control for the tests above: the node does react to a correct message.
    before = node.status.term
    request = wire.HeartbeatRequest(envelope=ENVELOPE)
    await send(node, BY_NAME["HeartbeatRPC"].path, request.SerializeToString())
    assert node.status.term >= 99 > before


@pytest.mark.deep
async def test_a_huge_message_is_refused_with_a_clear_status(node: NodeInProcess) -> None:
    before = state(node)
    huge = wire.Command(raw=wire.Raw(json="x" * (64 * 1024 * 1024)))
    data = put(huge).SerializeToString()
    path = BY_NAME["PutEntriesRPC"].path
    assert await code_of(node, path, data) is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert state(node) == before


@pytest.mark.parametrize("path", ["/nowhere", "/hearsay.gossip_raft.GossipRaft/NoRPC", "/"])
async def test_methods_that_are_not_there_are_not_served(node: NodeInProcess, path: str) -> None:
    assert await code_of(node, path, b"") is grpc.StatusCode.UNIMPLEMENTED


async def test_peer_that_does_not_speak_http2_is_hung_up_on(node: NodeInProcess) -> None:
    before = state(node)
    host, port = node.address.split(":")
    for data in (b"GET / HTTP/1.1\r\n\r\n", b"\x00" * 4096, b"\x16\x03\x01" + b"\xff" * 100):
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(data)
        async with asyncio.timeout(10):
            with contextlib.suppress(ConnectionResetError):
                while await reader.read(4096):
                    pass
        writer.close()
    assert state(node) == before


async def test_a_non_members_term_is_not_accepted_unless_its_log_is_longer(
    node: NodeInProcess,
) -> None:
    before = state(node)
    for last, reported, accepted in (
        (before.last, "n7", False),
        (LONG, "n1", False),  # A record of another node does not count.
        (LONG, "n7", True),  # With a longer log, n7 may be a member (PROTOCOL D12).
    ):
        gossip = record(reported, last, term=99)
        message = Message("n7", "n0", RequestId(1), Term(99), (gossip,), Heartbeat())
        data = Codec("test").encode(message).SerializeToString()
        if accepted:
            await send(node, BY_NAME["HeartbeatRPC"].path, data)
        else:
            with pytest.raises(grpc.aio.AioRpcError) as caught:
                await send(node, BY_NAME["HeartbeatRPC"].path, data, timeout_s=0.5)
            assert caught.value.code() is grpc.StatusCode.DEADLINE_EXCEEDED
        assert state(node).term == (99 if accepted else before.term)
    assert structs.replace(state(node), term=before.term) == before


@settings(UNHURRIED)
@given(st.data())
def test_decoding_any_bytes_gives_a_message_or_a_codec_error(data: st.DataObject) -> None:
    method = data.draw(st.sampled_from(ALL))
    raw = data.draw(st.binary(max_size=200))
    with contextlib.suppress(CodecError):
        Codec("test").decode(parse_request(method.request, raw))


@pytest.mark.deep
@settings(UNHURRIED)
@given(st.data())
def test_decoding_a_damaged_message_gives_a_message_or_a_codec_error(data: st.DataObject) -> None:
    codec = Codec("test")
    message = data.draw(st.sampled_from(list(BODIES.values())).flatmap(messages))
    raw = bytearray(codec.encode(message).SerializeToString())
    kind = type(codec.encode(message))
    for _ in range(data.draw(st.integers(0, 3))):
        if raw:
            raw[data.draw(st.integers(0, len(raw) - 1))] = data.draw(st.integers(0, 255))
    cut = data.draw(st.integers(0, len(raw)))
    extra = data.draw(st.binary(max_size=8))
    with contextlib.suppress(CodecError):
        codec.decode(parse_request(kind, bytes(raw[:cut]) + extra))


@pytest.mark.deep
@settings(UNHURRIED)
@given(st.data())
def test_unknown_fields_at_any_depth_are_refused(data: st.DataObject) -> None:
    codec = Codec("test")
    message = data.draw(st.sampled_from(list(BODIES.values())).flatmap(messages))
    encoded: Any = codec.encode(message)
    assert parse_request(type(encoded), encoded.SerializeToString()) == encoded
    holders = [encoded]
    for holder in holders:
        for field, value in holder.ListFields():
            if field.message_type is not None:
                holders += list(value) if field.is_repeated else [value]
    data.draw(st.sampled_from(holders)).MergeFromString(UNKNOWN)
    with pytest.raises(CodecError, match="unknown fields"):
        parse_request(type(encoded), encoded.SerializeToString())


FROM_CLIENTS = (GetStatus, PutEntries, ReadKeys, ReadLog)
FROM_PEERS = (Heartbeat, RequestVote, PullEntries, UpdatePosition, PutEntries)


def requests(*kinds: type[Body]) -> st.SearchStrategy[list[Message]]:
    any_body = st.one_of(*(BODIES[kind] for kind in kinds))
    return st.lists(messages(any_body), min_size=1, max_size=12)


async def survives(messages: list[Message], source: str, peer: str | None) -> Status:
    """Start a node, send it all messages at once as ``source``, and return the node's status."""
    codec = Codec("test")
    with tempfile.TemporaryDirectory() as directory:
        async with node_in_process(Path(directory), peer=peer) as node:
            async with grpc.aio.insecure_channel(node.address) as channel:
                calls = []
                for number, message in enumerate(messages):
                    encoded: Any = codec.encode(
                        structs.replace(
                            message, source=source, target="n0", request=RequestId(number)
                        )
                    )
                    method = next(m for m in ALL if m.request is type(encoded))
                    call: Any = channel.unary_unary(method.path)
                    calls.append(call(encoded.SerializeToString(), timeout=0.1))
                await asyncio.gather(*calls, return_exceptions=True)
            assert "the node stops" not in node.log()
            return node.status


@pytest.mark.deep
@UNHURRIED
@given(requests(*FROM_CLIENTS))
def test_whatever_well_formed_clients_say_a_node_lives_on(received: list[Message]) -> None:
    status = asyncio.run(survives(received, "c", peer=None))
    assert status.term < 10  # The node must ignore the term that a client's envelope claims.


@pytest.mark.deep
@UNHURRIED
@given(requests(*FROM_PEERS))
def test_whatever_well_formed_peers_say_a_node_lives_on(received: list[Message]) -> None:
    asyncio.run(survives(received, "n1", peer=NOBODY))
