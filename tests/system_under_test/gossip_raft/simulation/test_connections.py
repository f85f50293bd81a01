"""The effects of faults on clients' connections in a simulated cluster."""

from __future__ import annotations

import random

import pytest

from hearsay.base.tasks import spawn
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import (
    ConnectionLimit,
    HalfOpen,
    Refusing,
    RpcFault,
    RpcFaultKind,
    SlowClose,
)
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    CallTimedOut,
    ClientPolicy,
    Execute,
    Request,
    Retries,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import Consistency, ReadKeys
from hearsay.system_under_test.gossip_raft.core.types import ClientId, Put
from hearsay.system_under_test.gossip_raft.runtime.wire.network import GrpcNetwork
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from tests.system_under_test.gossip_raft.watched import done
from tests.zoo.patch import Patch, applied

READ = ReadKeys(("x",), Consistency.LINEARIZABLE)
TIMEOUT = SessionTimeouts(attempt=Nanos(10 * SECOND), operation=Nanos(10 * SECOND))
"""Time-outs that leave no time for a retry, so that a test sees how the first attempt ended."""


class Alone:
    """A simulated one-node cluster whose node has become leader."""

    def __init__(self) -> None:
        rng = random.Random(1)
        self.cluster = SimulatedCluster(
            ClusterOptions(nodes=1), lambda _: random.Random(rng.getrandbits(64))
        )
        self.cluster.scheduler.run_for(5 * SECOND)
        (self.node,) = self.cluster.nodes
        self.there, self.back = Link(CLIENTS, self.node), Link(self.node, CLIENTS)
        self._clients = 0

    def request(
        self, client: str | None = None, request: Request = READ
    ) -> list[tuple[int, CallOutcome]]:
        """Begin a request by a new client, optionally named ``client``; return an empty list.

        When it ends, the pair (duration, ``CallOutcome``) is appended to that list.
        """
        self._clients += 1
        name = ClientId(client or f"p{self._clients}")
        began, ended = self.cluster.scheduler.now, list[tuple[int, CallOutcome]]()
        requested = self.cluster.client(name, 0, TIMEOUT, ClientPolicy(retries=Retries.NONE))

        async def call() -> None:
            outcome = await requested.call(request)
            ended.append((self.cluster.scheduler.now - began, outcome))

        self.cluster.clients.loop.submit(spawn, call())
        return ended

    def run(self, milliseconds: int = 1_000) -> None:
        self.cluster.scheduler.run_for(milliseconds * MS)


def test_a_node_without_faults_answers() -> None:
    env = Alone()
    ended = env.request()
    env.run()
    ((_, ending),) = ended
    assert isinstance(ending, CallAnswered)


def test_a_refused_client_knows_that_nothing_was_executed() -> None:
    env = Alone()
    done(env.cluster.impose([env.there], Refusing()))
    ended = env.request()
    env.run(11_000)
    ((_, ending),) = ended
    assert isinstance(ending, CallRefused)
    done(env.cluster.lift([env.there], Refusing()))
    again = env.request()
    env.run()
    assert isinstance(again[0][1], CallAnswered)


def test_a_node_at_its_connection_limit_answers_the_first_and_refuses_the_next() -> None:
    env = Alone()
    done(env.cluster.impose([env.there], ConnectionLimit(1)))
    first, second = env.request(), env.request()
    env.run(11_000)
    assert isinstance(first[0][1], CallAnswered)
    assert isinstance(second[0][1], CallRefused)


def test_on_a_half_open_connection_a_client_waits_in_vain_and_a_new_one_does_not() -> None:
    env = Alone()
    env.cluster.client(ClientId("old"), 0, TIMEOUT)
    done(env.cluster.impose([env.there], HalfOpen()))
    waiting, requested = env.request("old"), env.request("new")
    env.run(9_000)
    assert waiting == []
    assert isinstance(requested[0][1], CallAnswered)
    env.run(2_000)
    assert isinstance(waiting[0][1], CallTimedOut)


def test_the_end_of_a_node_is_heard_late_where_connections_close_slowly() -> None:
    for late_ms in (0, 3_000):
        env = Alone()
        done(env.cluster.pause(env.node))
        if late_ms:
            done(env.cluster.impose([env.back], SlowClose(Nanos(late_ms * MS))))
        ended = env.request(request=Execute((Put("x", 1),)))
        env.run(500)
        done(env.cluster.kill(env.node))
        env.run(4_000)
        ((took_ns, ending),) = ended
        assert isinstance(ending, CallTimedOut)
        assert took_ns // MS == 500 + late_ms, took_ns


def test_a_failed_call_may_have_been_executed_for_all_its_client_knows() -> None:
    env = Alone()
    done(env.cluster.impose([env.there], RpcFault(RpcFaultKind.FAIL)))
    ended = env.request()
    env.run(11_000)
    ((_, ending),) = ended
    assert isinstance(ending, CallTimedOut)


@pytest.mark.parametrize("closes_channels", [False, True])
def test_closing_a_channel_loses_the_replies_to_its_calls(closes_channels: bool) -> None:
    connect = "if address not in self._peers:"
    close = "address in self._peers and spawn(self._peers.pop(address).close())"
    patch = Patch(GrpcNetwork, "_start_call", connect, f"{close}\n        {connect}", (spawn,))
    # Each reply takes longer than the gap between two heartbeats.
    far = NetworkOptions(latency_min_ns=300 * MS, latency_max_ns=300 * MS)

    with applied((patch,) if closes_channels else ()):
        cluster = SimulatedCluster(ClusterOptions(nodes=2, network=far), random.Random)
        cluster.scheduler.run_for(10 * SECOND)
    assert (done(cluster.leader()) is None) == closes_channels
