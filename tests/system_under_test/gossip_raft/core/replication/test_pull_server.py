"""A source sends one copy of a large answer, unless a call comes that has twice as long for it."""

from __future__ import annotations

import random

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import Message, PullEntries
from hearsay.system_under_test.gossip_raft.core.replication.pull_server import (
    LARGE_ANSWER_BYTES,
    PullServer,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    Entry,
    LogIndex,
    Put,
    RequestId,
    Term,
)

N0, N1 = NodeId("n0"), NodeId("n1")


@pytest.mark.parametrize(
    ("timeouts_s", "answered"), [((1, 1, 1), [0]), ((1, 2, 1), [0, 1]), ((2, 1, 3), [0])]
)
def test_only_a_much_longer_call_gets_another_copy(
    timeouts_s: tuple[int, ...], answered: list[int]
) -> None:
    config = NodeConfig(id=N0, members=(N0, N1))
    state = NodeState(config, DurableState(), random.Random(1), Nanos(0), Rules())
    large = Put("k", "x" * LARGE_ANSWER_BYTES)
    state.append(Entry(term=Term(1), index=LogIndex(1), session=None, commands=(large,)))
    server = PullServer(state)

    for number, seconds in enumerate(timeouts_s):
        pull = PullEntries(ORIGIN, ORIGIN, 1, wait=Nanos(0), timeout=Nanos(seconds * SECOND))
        server.on_pull(Message(N1, N0, RequestId(number), Term(1), (), pull), pull)
        server.answer_due_pulls()
    assert [request for _, request, _ in state.outbox.sends] == answered
