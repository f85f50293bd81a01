"""Tests of what each condition does to simulated links, and that each can be lifted separately."""

from __future__ import annotations

import random
from dataclasses import dataclass, field

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import (
    Condition,
    ConnectionLimit,
    Cut,
    Distribution,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Throttled,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    HEARTBEAT,
    HEARTBEAT_REPLY,
    Body,
    Consistency,
    GetStatus,
    Message,
    PulledEntries,
    PullEntries,
    ReadKeys,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    Entry,
    LogIndex,
    Put,
    RequestId,
    Term,
)
from hearsay.system_under_test.gossip_raft.simulation.network import (
    ECHOES_MAX,
    NetworkOptions,
    SimulatedNetwork,
)
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

A, B = NodeId("a"), NodeId("b")
AB, BA = Link("a", "b"), Link("b", "a")
CUT = Cut()
PULL = PullEntries(ORIGIN, ORIGIN, 1, Nanos(0))
READ = ReadKeys(("x",), Consistency.LINEARIZABLE)


@dataclass
class NetworkEnv:
    """A network of two nodes and their clients; it records which messages arrive, and when."""

    scheduler: Scheduler = field(default_factory=Scheduler)
    heard: list[tuple[str, Message]] = field(default_factory=list)
    times: list[int] = field(default_factory=list)
    options: NetworkOptions = field(default_factory=NetworkOptions)
    bounced: list[Message] = field(default_factory=list)
    _requests: int = 0

    def __post_init__(self) -> None:
        self.network = SimulatedNetwork(
            self.scheduler,
            random.Random(5),
            self.options,
            nodes=(A, B),
            deliver=self._hear,
            on_reject=self.bounced.append,
        )

    def _hear(self, message: Message) -> None:
        self.heard.append((message.target if message.target in (A, B) else CLIENTS, message))
        self.times.append(self.scheduler.now)

    def send(self, source: str, target: str, body: Body, request: int = 0) -> int:
        self._requests += 1
        number = RequestId(request or self._requests)
        self.network.send(Message(source, target, number, Term(0), (), body))
        return number

    def run(self, milliseconds: int = 5_000) -> list[int]:
        """Let time pass; return the numbers of the messages that arrive."""
        self.heard.clear()
        self.times.clear()
        self.scheduler.run_for(milliseconds * MS)
        return [message.request for _, message in self.heard]

    def passes(self) -> bool:
        return self.run_one("a", "b", HEARTBEAT) == 1

    def run_one(self, source: str, target: str, body: Body) -> int:
        """Send a message; return how many copies of it arrive."""
        number = self.send(source, target, body)
        return self.run().count(number)


@pytest.fixture
def env() -> NetworkEnv:
    return NetworkEnv()


def test_a_cut_loses_what_is_sent_and_what_is_under_way_in_one_direction(env: NetworkEnv) -> None:
    under_way = env.send("a", "b", HEARTBEAT)
    env.network.impose([AB], CUT)
    lost, back = env.send("a", "b", HEARTBEAT), env.send("b", "a", HEARTBEAT)
    assert env.run() == [back]
    assert env.network.lift([AB], CUT).description == "dropped 2 messages on 1 link"
    assert env.passes()
    assert under_way != lost


@pytest.mark.parametrize(
    ("conditions", "copies"),
    [
        ([Lossy(loss=1)], 0),
        ([Lossy(duplication=1)], 2),
        ([Lossy(straggling=1)], 1),
        # If there are several conditions, each has its effect.
        ([Lossy(loss=1), Lossy(straggling=0.5)], 0),
        ([Lossy(duplication=1), Lossy(straggling=0.5)], 2),
    ],
)
def test_a_lossy_link_loses_repeats_or_delays_a_message(
    env: NetworkEnv, conditions: list[Lossy], copies: int
) -> None:
    for condition in conditions:
        env.network.impose([AB], condition)
    assert env.run_one("a", "b", HEARTBEAT) == copies
    assert env.run_one("b", "a", HEARTBEAT) == 1

    for condition in conditions:
        assert env.network.lift([AB], condition).effect
    assert env.passes()


def test_a_refusal_is_certain_and_meets_requests_only(env: NetworkEnv) -> None:
    client = Link(CLIENTS, "b")
    env.network.impose([AB, client], Refusing())
    env.send("a", "b", HEARTBEAT)
    requested = env.send("p1", "b", READ)
    reply = env.send("a", "b", HEARTBEAT_REPLY)
    assert env.run() == [reply]
    assert requested in [message.request for message in env.bounced]
    assert "refused 2 requests on 2 links" in env.network.lift([AB, client], Refusing()).description
    assert env.passes()
    assert env.run_one("p1", "b", READ) == 1


def test_a_node_at_its_connection_limit_serves_those_who_came_first_until_one_of_them_goes(
    env: NetworkEnv,
) -> None:
    link = Link(CLIENTS, "b")
    env.network.impose([link], ConnectionLimit(2), ("p1",))
    assert [env.run_one(f"p{n}", "b", READ) for n in (3, 4, 1, 3)] == [1, 0, 1, 1]
    env.network.forget("p1")
    assert [env.run_one(f"p{n}", "b", READ) for n in (4, 5)] == [1, 0]
    env.network.lift([link], ConnectionLimit(2))
    assert env.run_one("p5", "b", READ) == 1


def test_a_narrow_link_takes_its_time_for_each_message(env: NetworkEnv) -> None:
    env.network.impose([AB], Throttled(1_000))
    for _ in range(10):
        env.send("a", "b", HEARTBEAT)
    assert len(env.run()) == 10
    # Each message has 60 bytes.
    assert 600 * MS <= env.times[-1] < 610 * MS
    env.network.lift([AB], Throttled(1_000))
    began = env.scheduler.now
    assert env.passes()
    assert env.times[-1] - began < 10 * MS


def test_whoever_was_connected_to_a_half_open_link_is_not_heard_and_others_are(
    env: NetworkEnv,
) -> None:
    link = Link(CLIENTS, "b")
    env.network.impose([link], HalfOpen(), ("p1",))
    env.network.impose([AB], HalfOpen())
    assert env.run_one("p1", "b", READ) == 0
    assert env.run_one("p2", "b", READ) == 1
    assert not env.passes()
    assert env.run_one("a", "b", HEARTBEAT_REPLY) == 1
    assert "dropped 1 message on 1 link" in env.network.lift([AB], HalfOpen()).description
    assert env.passes()


@pytest.mark.parametrize("distribution", Distribution)
def test_a_slow_link_is_slow_as_its_distribution_says(
    env: NetworkEnv, distribution: Distribution
) -> None:
    slow = Slow(Nanos(100 * MS), Nanos(50 * MS), distribution)
    env.network.impose([AB], slow)
    taken = []
    for _ in range(500):
        before = env.scheduler.now
        assert env.passes()
        taken.append((env.times[0] - before) / MS)
    mean = {Distribution.UNIFORM: 100, Distribution.NORMAL: 100}.get(distribution, 150)
    assert mean - 15 < sum(taken) / len(taken) < mean + 30
    assert (max(taken) > 300) == (distribution not in {Distribution.UNIFORM, Distribution.NORMAL})
    env.network.lift([AB], slow)
    before = env.scheduler.now
    assert env.passes()
    assert env.times[0] - before < 10 * MS


def test_slownesses_add_up(env: NetworkEnv) -> None:
    for milliseconds in (100, 200):
        env.network.impose([AB], Slow(Nanos(milliseconds * MS)))
    assert env.passes()
    assert env.times[0] >= 300 * MS


def test_a_flapping_link_is_cut_by_turns(env: NetworkEnv) -> None:
    flapping = Flapping(Nanos(SECOND), turn=1, turns=3)
    env.network.impose([AB], flapping)
    arrived = []
    for _ in range(12):
        number = env.send("a", "b", HEARTBEAT)
        arrived.append(number in env.run(500))
    assert arrived == [True, True, False, False, True, True] * 2
    env.run(1_500)
    assert env.run_one("a", "b", HEARTBEAT) == 0
    env.network.lift([AB], flapping)
    for _ in range(8):
        number = env.send("a", "b", HEARTBEAT)
        assert env.run(500) == [number]


def test_a_dropped_request_is_of_the_methods_named(env: NetworkEnv) -> None:
    dropped = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("HeartbeatRPC",))
    env.network.impose([AB], dropped)
    assert not env.passes()
    assert env.run_one("a", "b", PULL) == 1
    assert env.run_one("b", "a", HEARTBEAT) == 1
    assert "dropped 1 request on 1 link" in env.network.lift([AB], dropped).description
    assert env.passes()


@pytest.mark.parametrize("client", [False, True])
def test_a_request_arrives_whose_reply_is_dropped(env: NetworkEnv, client: bool) -> None:
    link = Link(CLIENTS, "b") if client else AB
    source, body = ("p1", READ) if client else ("a", PULL)
    silent = RpcFault(RpcFaultKind.DROP_REPLY)
    env.network.impose([link], silent)
    number = env.send(source, "b", body)
    assert env.run() == [number]
    env.send("b", source, HEARTBEAT_REPLY, number)
    assert env.run() == []
    other = env.send("b", source, HEARTBEAT_REPLY, 99)
    assert env.run() == [other]
    assert (
        "dropped the reply to 1 request on 1 link" in env.network.lift([link], silent).description
    )
    number = env.send(source, "b", body)
    env.run()
    env.send("b", source, HEARTBEAT_REPLY, number)
    assert env.run() == [number]


def test_requests_are_repeated_but_never_those_of_clients(env: NetworkEnv) -> None:
    twice = RpcFault(RpcFaultKind.DUPLICATE)
    env.network.impose([AB, Link(CLIENTS, "b")], twice)
    assert env.run_one("a", "b", HEARTBEAT) == 2
    assert env.run_one("p1", "b", READ) == 1
    env.network.lift([AB, Link(CLIENTS, "b")], twice)
    assert env.run_one("a", "b", HEARTBEAT) == 1


def test_a_held_back_request_comes_later(env: NetworkEnv) -> None:
    late = RpcFault(RpcFaultKind.DELAY, latency_ns=Nanos(1_000 * MS))
    env.network.impose([AB], late)
    for _ in range(20):
        env.send("a", "b", HEARTBEAT)
    assert len(env.run()) == 20
    assert 500 * MS < env.times[-1] < 1_100 * MS


def test_a_request_is_overtaken_by_the_next_or_waits_no_more(env: NetworkEnv) -> None:
    env.network.impose([AB], RpcFault(RpcFaultKind.REORDER, methods=("HeartbeatRPC",)))
    first = env.send("a", "b", HEARTBEAT)
    assert env.run(100) == []
    second = env.send("a", "b", PULL)
    assert env.run(100) == [second, first]
    alone = env.send("a", "b", HEARTBEAT)
    assert env.run(900) == []
    assert env.run(900) == [alone]


def test_message_waiting_to_be_overtaken_goes_when_that_is_lifted(env: NetworkEnv) -> None:
    reordered = RpcFault(RpcFaultKind.REORDER)
    env.network.impose([AB], reordered)
    waiting = env.send("a", "b", HEARTBEAT)
    assert env.run(100) == []
    env.network.lift([AB], reordered)
    assert env.run() == [waiting]


def test_message_waiting_to_be_overtaken_waits_on_when_something_else_is_lifted(
    env: NetworkEnv,
) -> None:
    link = Link(CLIENTS, "b")
    slow = Slow(Nanos(100 * MS))
    env.network.impose([link], RpcFault(RpcFaultKind.REORDER))
    env.network.impose([link], slow)
    waiting = env.send("p1", "b", READ)
    env.network.lift([link], slow)
    assert env.run(900) == []
    assert env.run() == [waiting]


def test_message_waiting_to_be_overtaken_goes_when_only_other_rpc_faults_are_left(
    env: NetworkEnv,
) -> None:
    reordered = RpcFault(RpcFaultKind.REORDER)
    env.network.impose([AB], reordered)
    env.network.impose([AB], RpcFault(RpcFaultKind.DROP_REPLY))
    waiting = env.send("a", "b", HEARTBEAT)
    env.network.lift([AB], reordered)
    assert env.run(100) == [waiting]
    assert env.run() == []


def test_a_call_fails_and_nobody_can_be_sure_what_that_means(env: NetworkEnv) -> None:
    link = Link(CLIENTS, "b")
    env.network.impose([link], RpcFault(RpcFaultKind.FAIL))
    requested = env.send("p1", "b", GetStatus())
    assert env.run() == []
    assert [message.request for message in env.bounced] == [requested]


def test_conditions_are_lifted_one_by_one(env: NetworkEnv) -> None:
    env.network.impose([AB], CUT)
    env.network.impose([AB, BA], CUT)
    env.network.lift([AB], CUT)
    assert not env.passes()
    env.network.lift([AB, BA], CUT)
    assert env.passes()


EVERY: tuple[Condition, ...] = (
    CUT,
    Refusing(),
    Slow(Nanos(SECOND)),
    Throttled(1),
    HalfOpen(),
    SlowClose(Nanos(SECOND)),
    ConnectionLimit(1),
    Flapping(Nanos(SECOND)),
    Lossy(loss=1.0),
    *(RpcFault(how) for how in RpcFaultKind),
)


@pytest.mark.parametrize("condition", EVERY, ids=str)
def test_healing_all_lifts_every_condition(env: NetworkEnv, condition: Condition) -> None:
    links = [AB, BA, Link(CLIENTS, "b"), Link("b", CLIENTS)]
    env.network.impose(links, condition, ("p1",))
    env.network.heal()
    for source in ("a", "p1", "p2"):
        before = env.scheduler.now
        number = env.send(source, "b", GetStatus())
        assert env.run() == [number]
        assert env.times[0] - before < 10 * MS
        env.send("b", source, HEARTBEAT_REPLY, number)
        assert env.run() == [number]


@given(
    st.lists(
        st.sampled_from((RpcFault(RpcFaultKind.REORDER), Slow(Nanos(SECOND)), Refusing(), CUT))
        | st.integers(1, 2_000)
        | st.just("p1"),
        min_size=10,
    )
)
def test_no_request_of_a_client_arrives_twice_or_after_a_certain_refusal(
    steps: list[Condition | int | str],
) -> None:
    """Check this for random sequences of faults, pauses and requests.

    A ``Condition`` is imposed, or lifted if it is in force. An int is a number of milliseconds to
    let pass. A str names a client that sends a request.
    """
    env = NetworkEnv()
    links = [Link(CLIENTS, "b"), Link("b", CLIENTS)]
    held: set[Condition] = set()
    arrived = []
    for step in steps:
        if isinstance(step, int):
            arrived += env.run(step)
        elif isinstance(step, str):
            env.send(step, "b", READ)
        elif step in held:
            env.network.lift(links, step)
            held.remove(step)
        else:
            env.network.impose(links, step, ("p1",))
            held.add(step)
    env.network.heal()
    arrived += env.run(10_000)
    refused = [message.request for message in env.bounced]
    assert len({*arrived, *refused}) == len(arrived) + len(refused)


def test_more_entries_than_a_transport_carries_never_arrive() -> None:
    def pulled(count: int) -> PulledEntries:
        entries = tuple(
            Entry(Term(1), LogIndex(number + 1), None, (Put("x", number),))
            for number in range(count)
        )
        return PulledEntries(ORIGIN, entries, ORIGIN, ORIGIN)

    env = NetworkEnv(options=NetworkOptions(entries_bytes_max=100))
    for count in (1, 3, 5, 50):
        env.send("a", "b", pulled(count), count)
    assert sorted(env.run()) == [1, 3]


def test_rare_messages_of_nodes_are_echoed_but_no_request_of_a_client() -> None:
    env = NetworkEnv(options=NetworkOptions(echo_max_ns=3_000 * MS))
    pulls = [env.send(A, B, PULL) for _ in range(ECHOES_MAX + 1)]
    reads = [env.send("p0", B, READ), env.send(A, B, READ)]
    assert sorted(env.run()) == sorted(pulls + pulls[:ECHOES_MAX] + reads)
    assert max(env.times) > 1_000 * MS


@pytest.mark.parametrize("condition", [None, Lossy(straggling=0.001)])
def test_a_large_message_takes_time_and_holds_up_the_next(condition: Condition | None) -> None:
    env = NetworkEnv(options=NetworkOptions(bytes_per_s=100_000))
    if condition is not None:
        env.network.impose([AB], condition)
    large = Entry(Term(1), LogIndex(1), None, (Put("k", "x" * 100_000),))
    env.send("a", "b", PulledEntries(ORIGIN, (large,), ORIGIN, ORIGIN))
    env.send("a", "b", HEARTBEAT)
    answer = env.send("b", "a", HEARTBEAT_REPLY)

    assert env.run(1_000) == [answer]
    assert len(env.run(20)) == 2
