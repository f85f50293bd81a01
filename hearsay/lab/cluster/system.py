"""The built-in cluster: Raft in which followers pull entries; the default system.

It is described to Hearsay as any other system is.  Its options are --bug and --reads.
"""

from __future__ import annotations

import copy
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final, Self, assert_never

from hearsay.histories.cluster.event import Wait
from hearsay.lab.cluster.agreement import disagreement, disconnection, rest
from hearsay.lab.cluster.calls import ExchangeCalls
from hearsay.lab.cluster.client import SessionClient
from hearsay.lab.cluster.client_log import ClientLog
from hearsay.lab.cluster.control import Control
from hearsay.lab.cluster.requests import policy_of
from hearsay.lab.cluster.settling import waits
from hearsay.lab.cluster.timeouts import GRACE_MS, session_timeouts
from hearsay.lab.own_faults import GOSSIP_CUT, PULL_CUT
from hearsay.runs.options import RunOptions
from hearsay.runs.resolve import clients_of
from hearsay.system_table import BUILT_IN, SYSTEMS
from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.failpoints import Failpoint
from hearsay.system_under_test.gossip_raft.core.log.membership import outsiders
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    Consistency,
    RemoveServer,
    TransferLeadership,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId
from hearsay.system_under_test.gossip_raft.runtime.clock import seconds_since_1970
from hearsay.system_under_test.gossip_raft.runtime.cluster import NODE_MODULE, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.faults import damage
from hearsay.system_under_test.gossip_raft.runtime.faults.commands import (
    Impose,
    Lift,
    tell,
    text_of,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.gossip_raft.runtime.wire.redirects import Redirects
from hearsay.system_under_test.machine import Drifting
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import module_command
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import Damage, System
from hearsay.wall_clock import deadline_after, pause

POLL_INTERVAL_S: Final = 0.05
READMISSION_TIMEOUT_S: Final = 10.0
SHARING_RATE_MIN_HZ: Final = 500
"""From this rate on, processes share connections and ``Redirects``, which saves most messages.

Below it, each process is on its own, so that faults have more to hit.
"""


class GossipRaft(System):
    """The built-in cluster: Raft in which followers pull entries, over gRPC."""

    messages = ExchangeCalls()
    gossip_cut = GOSSIP_CUT
    pull_cut = PULL_CUT
    smart_clients = True
    never_blocks = True
    tolerates_damage = True
    cluster_sizes = (5, 1)
    failpoints = ("clock", "disk", "power", "crash")
    outlives_removal = True
    inspector = SYSTEMS[BUILT_IN].inspector
    grace_ms = GRACE_MS
    interleaves_transactions = False
    flags = ("--bug", "--reads", "--option retries")

    def for_run(self, options: RunOptions) -> Self:
        run = copy.copy(self)
        run._begin(options)  # noqa: SLF001  It is of this very class.
        return run

    def _begin(self, options: RunOptions) -> None:
        self._options = options
        self._policy = policy_of(clients_of(options))
        self._damage_rng = options.stream("damage")
        self._connections: Connections | None = None
        # The fault "connections:limit" needs many connections to refuse.
        is_limited = "connections:limit" in options.faults
        self._shares = options.rate_hz >= SHARING_RATE_MIN_HZ and not is_limited
        self._redirects = Redirects() if self._shares else None
        self._closing = AsyncExitStack()
        self._hurt: set[str] = set()
        """The nodes whose data were lost or damaged, and which have not answered since."""

    # --- life cycle ------------------------------------------------------------

    async def command(self, node: Node) -> list[str]:
        if node.starts:  # After its failures, the old connection would wait before the next try.
            await self.control.disconnect(NodeId(node.name))
        spec = NodeSpec(
            id=NodeId(node.name),
            address=_address(node),
            peers=_peers(node),
            directory=node.directory,
            bug=self._options.bug,
            seed=self._options.stream("node", node.name).getrandbits(32),
        )
        arguments = spec.configure(_run_of(node).name)
        arguments += ["--quiet", "--faults", text_of(node.conditions)]
        if node.name in self._hurt:
            arguments += ["--rebuild", str(seconds_since_1970())]
        return [*module_command(NODE_MODULE), *arguments]

    def setup(self, nodes: Sequence[Node]) -> None:
        run = _run_of(nodes[0])
        self._cluster = run.name
        self._client_log = ClientLog(run / "clients.jsonl")
        self._closing.callback(self._client_log.close)
        addresses = {NodeId(node.name): _address(node) for node in nodes}
        self.control = Control(addresses, self._cluster)
        self._closing.push_async_callback(self.control.disconnect, *addresses)

    async def teardown(self, nodes: Sequence[Node]) -> None:
        del nodes
        await self._closing.aclose()

    def connect(self, node: Node) -> SessionClient:
        # A process leaves after a time-out, which a dead connection may have caused.  So its
        # successors share new ones.
        if not self._shares or self._connections is None or self._connections.was_left:
            routes = {**node.peers, node.name: _address(node)}
            addresses = {NodeId(member): routes[member] for member in node.members}
            self._connections = Connections(addresses, self._cluster)
        session = GrpcClient(
            ClientId(f"p{node.process}"),
            self._connections,
            NodeId(node.name),
            session_timeouts(self._options),
            policy=self._policy,
            witness=self._client_log.record_attempt,
            redirects=self._redirects,
        )
        return SessionClient(session, node.workload, Consistency(self._options.reads))

    # --- observation -----------------------------------------------------------

    async def leader(self, nodes: Sequence[Node]) -> str | None:
        del nodes
        statuses = await self.control.statuses()
        # Not in ``command``: a node listens a moment before it has made up for its loss, and may be
        # killed in between.  The leader is looked for before every fault.
        self._hurt -= statuses.keys()
        claims = [(s.term, node) for node, s in statuses.items() if s.role == "leader"]
        return max(claims)[1] if claims else None

    async def sources(self, nodes: Sequence[Node]) -> dict[str, str]:
        del nodes
        statuses = await self.control.statuses()
        return {node: s.source for node, s in statuses.items() if s.source is not None}

    async def disconnected(self, nodes: Sequence[Node]) -> str | None:
        return disconnection(_names(nodes), await self.control.statuses())

    async def unsettled(self, nodes: Sequence[Node]) -> str | None:
        self._last_statuses = await self.control.statuses()
        return disagreement(_names(nodes), self._last_statuses)

    async def waits(self, nodes: Sequence[Node]) -> tuple[Wait, ...]:
        return waits(_names(nodes), await self.control.statuses())

    def summary(self, nodes: Sequence[Node]) -> str:
        return rest(self._last_statuses[NodeId(nodes[0].name)])

    # --- faults ----------------------------------------------------------------

    async def impose(self, node: Node, failpoint: Failpoint) -> Evidence | None:
        done = await tell(node.directory, Impose(failpoint))
        if not isinstance(failpoint, Drifting):
            return None
        return Evidence(f"its clock is off by {done.clock_off_ns / 1e6:+,.0f} ms", effect=True)

    async def lift(self, node: Node, failpoint: Failpoint) -> Evidence:
        hindered = (await tell(node.directory, Lift(failpoint))).hindered
        return Evidence(f"slowed or failed {hindered:,} file operations", effect=hindered > 0)

    def damage(self, node: Node, how: Damage) -> Evidence:
        match how:
            case "tear":
                return damage.tear_log(node.directory, self._damage_rng)
            case "flip-bit":
                self._hurt.add(node.name)
                return damage.flip_bit(node.directory, self._damage_rng)
            case "wipe":
                self._hurt.add(node.name)
                return damage.lose_disk(node.directory)
            case _:
                assert_never(how)

    async def indispensable(self, node: Node, nodes: Sequence[Node]) -> str | None:
        del nodes
        return await self.control.obstacle(NodeId(node.name), stays=True)

    # --- membership ------------------------------------------------------------

    async def remove_node(self, node: Node, nodes: Sequence[Node]) -> Evidence:
        del nodes
        name = NodeId(node.name)
        if (obstacle := await self.control.obstacle(name, stays=False)) is not None:
            return Evidence(obstacle, effect=False)
        return await self.control.administer(RemoveServer(name), f"{name} was removed")

    async def add_node(self, node: Node, nodes: Sequence[Node]) -> Evidence:
        del nodes
        name = NodeId(node.name)
        said: list[str] = []
        over = deadline_after(READMISSION_TIMEOUT_S)
        while (missing := outsiders([name], (await self.control.statuses()).values())) != ():
            if over():
                return Evidence("; ".join((*said, f"{name} did not rejoin in time")), effect=False)
            if missing:  # ``None`` means that nobody can tell yet whether it is a member.
                # The others go on using its proxies: their configuration overrides this address.
                request = AddServer(name, _address(node))
                said.append((await self.control.administer(request, f"{name} was added")).words)
            await pause(POLL_INTERVAL_S)
        return Evidence("; ".join(said), effect=True)

    async def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> Evidence:
        del nodes
        request = TransferLeadership(NodeId(node.name))
        return await self.control.administer(request, "leadership was handed over")


def _run_of(node: Node) -> Path:
    """Return the run's directory; its name is the cluster's, so that no two runs can mix."""
    return node.directory.parents[1]


def _address(node: Node) -> str:
    return f"{node.host}:{node.port()}"


def _peers(node: Node) -> dict[NodeId, str]:
    return {NodeId(peer): address for peer, address in node.peers.items()}


def _names(nodes: Sequence[Node]) -> tuple[NodeId, ...]:
    return tuple(NodeId(node.name) for node in nodes)


system: Final = GossipRaft()
