"""A follower's answer is recalled for a moment, for requests of one kind."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    Message,
    NotLeader,
    ReadKeys,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId, RequestId
from hearsay.system_under_test.gossip_raft.runtime.wire import redirect_cache
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.gossip_raft.runtime.wire.redirect_cache import (
    REDIRECT_TTL_NS,
    RedirectCache,
)
from tests.system_under_test.gossip_raft.runtime.wire.test_client import (
    N0,
    REQUEST,
    RESULTS,
    TIMEOUT,
    WRITE,
    FakeNode,
)

N1, START = NodeId("n1"), Nanos(0)
REDIRECT = replace(REQUEST, source=N0, target="c", body=NotLeader(N1))


@pytest.fixture
def known() -> RedirectCache:
    made = RedirectCache()
    made.record(REQUEST, REDIRECT, START)
    return made


def test_an_answer_stands_only_for_its_node_and_kind_of_request(known: RedirectCache) -> None:
    other = replace(REQUEST, source="d", request=RequestId(9))
    assert known.lookup(other, START) == replace(REDIRECT, target="d", request=RequestId(9))
    assert known.lookup(replace(other, target=N1), START) is None
    read = replace(other, body=ReadKeys(("x",), Consistency.LINEARIZABLE))
    assert known.lookup(read, START) is None
    known.record(read, REDIRECT, START)
    assert known.lookup(replace(other, body=ReadKeys(("x",), Consistency.LOCAL)), START) is None


def test_one_request_is_sent_when_the_answer_is_old(known: RedirectCache) -> None:
    assert [known.lookup(REQUEST, REDIRECT_TTL_NS) for _ in range(2)] == [None, REDIRECT]


@pytest.mark.parametrize(
    "came", [replace(REDIRECT, body=RESULTS), replace(REDIRECT, body=NotLeader(None)), "broke"]
)
def test_any_other_answer_ends_the_redirect(known: RedirectCache, came: Message | str) -> None:
    known.record(REQUEST, came, START)
    assert known.lookup(REQUEST, START) is None


async def test_a_client_spares_the_follower(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redirect_cache, "REDIRECT_TTL_NS", 10**12)
    async with FakeNode(NotLeader(N1)).serving() as follower, FakeNode(RESULTS).serving() as leader:
        connections = Connections({N0: follower.address, N1: leader.address}, "test")
        client = GrpcClient(ClientId("c"), connections, N0, TIMEOUT, redirects=RedirectCache())
        endings = [await client.call(WRITE) for _ in range(3)]
        await client.close()
    assert endings == [CallAnswered(RESULTS, "n1")] * 3
    assert (len(follower.requests), len(leader.requests)) == (1, 3)
