"""A simulated cluster that records all delivered messages, and lets a test send any request."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Final

from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import Cut
from hearsay.system_under_test.gossip_raft.core.messages import Body, Message, PutEntries
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    Append,
    ClientId,
    RequestId,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.parts import Parts
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)

ELECTION_MAX_MS: Final = 400
HEARTBEAT_MS: Final = 40
QUICK: Final[Mapping[str, int | str | None]] = {
    "election_timeout_min_ns": 200 * MS,
    "election_timeout_max_ns": ELECTION_MAX_MS * MS,
    "heartbeat_interval_ns": HEARTBEAT_MS * MS,
    "pull_wait_ns": 100 * MS,
    "request_timeout_ns": 100 * MS,
}


def done[Result](work: Coroutine[Any, Any, Result]) -> Result:
    """Run a coroutine of a simulated system, which never suspends; return its result."""
    try:
        work.send(None)
    except StopIteration as stopped:
        result: Result = stopped.value
        return result
    raise AssertionError("it suspended")


class WatchedCluster(SimulatedCluster):
    """A simulated cluster that records its messages.

    Messages to nodes are collected in ``heard``, and messages to clients in ``answers``.
    """

    def __init__(
        self,
        nodes: int,
        seed: int = 1,
        node: Mapping[str, int | str | None] | None = None,
        *,
        rules: Callable[[], Rules] = Rules,
    ) -> None:
        """Start the cluster; ``node`` holds node settings that override or extend ``QUICK``."""
        options = ClusterOptions(nodes=nodes, node={**QUICK, **(node or {})})
        super().__init__(options, lambda name: derive_rng(seed, name), parts=Parts(rules=rules))
        self.heard: list[Message] = []
        self.answers: list[Body] = []
        self._requests = 0

    def run(self, milliseconds: int) -> None:
        self.scheduler.run_for(milliseconds * MS)

    def heard_within(self, milliseconds: int) -> list[Message]:
        self.heard = []
        self.run(milliseconds)
        return self.heard

    def leading(self) -> NodeId:
        leader = self._leader()
        assert leader is not None
        return leader

    def cut_off(self, node: NodeId) -> None:
        """Cut a node off from all others, in both directions."""
        for other in self.nodes:
            if other != node:
                self.cut_between(node, other)

    def cut_between(self, source: NodeId, target: NodeId, *, one_way: bool = False) -> None:
        links = [Link(source, target)] + ([] if one_way else [Link(target, source)])
        done(self.impose(links, Cut()))

    def request(self, node: NodeId, body: Body, client: str = "c") -> None:
        self._requests += 1
        self.network.send(Message(client, node, RequestId(self._requests), Term(0), (), body))

    def append(self, count: int, *, every_ms: int) -> None:
        """Ask the leader to append 1, 2, ..., ``count`` to key "x", ``every_ms`` apart."""
        leader = self.leading()
        for number in range(1, count + 1):
            self.request(leader, PutEntries(Session(ClientId("c"), number), (Append("x", number),)))
            self.run(every_ms)

    def everybody_applied_the_same(self) -> bool:
        return len({(s.last, s.commit, s.applied) for s in self.statuses().values()}) == 1

    def _deliver(self, message: Message) -> None:
        if message.target in self.nodes:
            self.heard.append(message)
        else:
            self.answers.append(message.body)
        super()._deliver(message)
