"""The built-in cluster: Raft in which followers pull entries; the default system.

It is described to Hearsay as any other system is.  --bug and --reads set two of its options.
More options configure its nodes; 'hearsay docs cluster' lists them.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, Literal, Self

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import deadline_after, pause
from hearsay.built_in_cluster.adapter.client_log import ClientLog
from hearsay.built_in_cluster.adapter.client_policy import (
    GRACE_MS,
    policy_of,
    session_timeouts,
)
from hearsay.built_in_cluster.adapter.gateway_client import (
    ACK_PORT,
    HTTP_PORT,
    GatewayClient,
    gateway_problem,
)
from hearsay.built_in_cluster.adapter.requests import consistencies_of
from hearsay.built_in_cluster.adapter.session_client import SessionClient
from hearsay.built_in_cluster.adapter.settling import (
    describe_settled,
    disconnected_reason,
    pending_waits,
    unsettled_reason,
)
from hearsay.built_in_cluster.adapter.tuning import LIVE_VALUES, Tuning
from hearsay.built_in_cluster.admin import ClusterAdmin
from hearsay.built_in_cluster.simulated.faults import (
    CLOCK_CUT,
    CLOCK_FAILOVER,
    GOSSIP_CUT,
    PAUSE_CUT,
    PULL_CUT,
    TRANSFER_CUT,
)
from hearsay.nemesis.evidence import Evidence
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import client_options_of
from hearsay.system_under_test.gossip_raft.core.client_session import Retries
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    RemoveServer,
    TransferLeadership,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId
from hearsay.system_under_test.gossip_raft.runtime.clock import unix_time_s
from hearsay.system_under_test.gossip_raft.runtime.cluster import (
    GATEWAY_MODULE,
    NODE_MODULE,
    NodeSpec,
)
from hearsay.system_under_test.gossip_raft.runtime.configuration import FILE_NAME
from hearsay.system_under_test.gossip_raft.runtime.disk.snapshot_file import is_snapshot
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import (
    last_record_offset,
)
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.gossip_raft.runtime.wire.redirect_cache import RedirectCache
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.settings import Campaign, Clients, Defaults, Files, Logs
from hearsay.system_under_test.interface.system import Reconfigurable, Replicated, Settling
from hearsay.system_under_test.programs.processes.line_coverage import measured_command
from hearsay.workloads.options import option
from hearsay.workloads.stock.register import DELETES_PERCENT
from hearsay.worlds.world import RANDOM, Bug, Simulated, Simulator

# These numbers are guesses.
POLL_INTERVAL_S: Final = 0.05
READMISSION_TIMEOUT_S: Final = 10.0
"""``add_node`` gives up if the node is not a member after this time."""
ELECTIONS_MAX: Final = 3
STALL_SLACK_S: Final = 4.0
"""A stall may last for ``ELECTIONS_MAX`` elections, and this long for catching up and redirects."""
SHARING_RATE_MIN_HZ: Final = 500
"""From this rate on, processes share connections and ``RedirectCache``, which saves most messages.

Below it, each of the first processes has its own connections, so that faults have more to hit.
Their *successors*, which replace processes that timed out, do share: if each one connected to every
node, time-outs would cause ever more time-outs.
"""


def _last_record_offset(file: Path) -> int:
    """Return where the last record of a log begins.  A snapshot has none: return its end."""
    data = file.read_bytes()
    return len(data) if is_snapshot(file) else last_record_offset(data)


class GossipRaft(Tuning, Replicated, Reconfigurable, Simulated):
    """The built-in cluster: Raft in which followers pull entries, over gRPC."""

    messages = "grpc"
    inspector = "hearsay.built_in_cluster.diagnosis.inspector:RaftInspector"
    outlives_removal = True
    files = Files(
        durable=("wal.log*", "snapshot-*", "identity*"),
        targets=("wal.log", "snapshot-*.bin"),
        syncs_directories=True,
        # No Raft node can notice that the end of its log is missing, or that its files are old.
        tolerates_damage=("flip-bit", "zero-block", "wipe"),
        last_write=_last_record_offset,
    )
    # A handler that raises fails only its own call, which to a client looks like any lost answer.
    # Cancellations, and gRPC's other errors, hit the calls that are under way when a server stops.
    logs = Logs(
        alarms=(
            r'"level":"error","logger":"(?!grpc\.).*"exception":"(?!CancelledError)',
            "raised by servicer method",
        )
    )
    clients = Clients(
        smart=True, never_blocks=True, grace_ms=GRACE_MS, interleaves_transactions=False
    )
    defaults = Defaults(
        options={
            "register": {"deletes-percent": DELETES_PERCENT},
            "cas-register": {"deletes-percent": DELETES_PERCENT},
            "append": {"refused-percent": 10},
            "echo": {"payloads": "texts"},
        }
    )
    tolerates_partial_partitions = True
    gossip_cut = GOSSIP_CUT
    pull_cut = PULL_CUT
    transfer_cut = TRANSFER_CUT
    pause_cut = PAUSE_CUT
    clock_cut = CLOCK_CUT
    clock_failover = CLOCK_FAILOVER

    bug: str = option("", "the planted bug that the nodes have; --bug sets it")
    reads: Literal["linearizable", "local", "lease", "mixed"] = "linearizable"
    retries: Literal["none", "exactly-once"] = "none"
    gateway: bool = option(
        False,
        "run a gateway beside each node, for the workload log and for reads of one key over HTTP",
    )
    huge_request: bool = option(
        False, "after the faults, require that a write of the largest allowed size succeeds"
    )
    founders: int = option(
        0, "number of nodes that form the cluster, to which the others are added; 0 means all"
    )

    @property
    def ports(self) -> Sequence[str]:  # type: ignore[override]
        return ("client", HTTP_PORT, ACK_PORT) if self.gateway else ("client",)

    @property
    def stall_max_s(self) -> float:  # type: ignore[override]
        return STALL_SLACK_S + ELECTIONS_MAX * self.election_timeout_max_ms / 1000

    @property
    def recovery_timeout_s(self) -> float:  # type: ignore[override]
        return max(30.0, self.stall_max_s)

    @property
    def campaign(self) -> Campaign:
        return Campaign(
            variants={
                **LIVE_VALUES,
                "reads": ("lease", "mixed"),
                "retries": ("exactly-once",),
                "gateway": (True,),
                "founders": (2,),
            },
            nodes=(5, 1),
            # Leases rely on the rate of monotonic clocks, but not on wall clocks.
            tolerates=lambda kind: self.reads != "lease" or kind != "clock:rate",
        )

    @property
    def planted_bugs(self) -> Mapping[str, Bug]:
        return BUGS

    def simulator(self, explore: str = RANDOM) -> Simulator[Any]:
        from hearsay.built_in_cluster.simulated.world import SimulatedWorld  # noqa: PLC0415  Live runs need none.

        return SimulatedWorld(explore)

    def for_run(self, options: RunOptions) -> Self:
        self._options = options
        self._policy = replace(policy_of(client_options_of(options)), retries=Retries(self.retries))
        self._latest_connections: Connections | None = None
        # The fault "connections:limit" needs many connections to refuse.
        is_limited = "connections:limit" in options.faults
        is_busy = options.rate_hz >= SHARING_RATE_MIN_HZ and not is_limited
        # Processes from this number on share connections; see ``SHARING_RATE_MIN_HZ``.
        self._first_sharing_process: float = options.concurrency
        if is_limited:
            self._first_sharing_process = math.inf
        elif is_busy:
            self._first_sharing_process = 0
        self._redirects = RedirectCache() if is_busy else None
        self._exit_stack = AsyncExitStack()
        self._awaits_huge_request = self.huge_request
        return self

    # --- life cycle ------------------------------------------------------------

    async def command(self, node: Node) -> list[str] | list[list[str]]:
        is_restart = node.starts > 0
        if is_restart:  # gRPC backs off after failed attempts, so drop the old connection.
            await self.control.disconnect(NodeId(node.name))
        founders = self._initial_members(node)
        spec = NodeSpec(
            id=NodeId(node.name),
            address=_address(node),
            # A node learns the addresses of added members from its log.  A damaged node may have
            # lost that, so it is told all.
            peers={
                NodeId(peer): address
                for peer, address in node.peers.items()
                if peer in founders or node.is_damaged
            },
            members=founders,
            directory=node.directory.resolve(),
            timing=self.timing(node.workload),
            topology=self.topology(),
            gateway=f"{node.host}:{node.port(HTTP_PORT)}" if self.gateway else None,
            bug=self.bug or None,
            seed=self._options.rng("node", node.name).getrandbits(32),
        )

        arguments = spec.configure(_run_directory(node).name)
        arguments.append("--quiet")
        if node.is_damaged:
            arguments += ["--rebuild", str(unix_time_s())]
        program = [*measured_command(NODE_MODULE), *arguments]
        # As a program of the node, the gateway has its links, and is killed and paused with it.
        return [program, self._gateway_command(node)] if self.gateway else program

    def _initial_members(self, node: Node) -> tuple[NodeId, ...]:
        members = tuple(map(NodeId, sorted(node.members)))
        return members[: self.founders] if self.founders else members

    def _gateway_command(self, node: Node) -> list[str]:
        return [
            *measured_command(GATEWAY_MODULE),
            *("--configuration", str(node.directory.resolve() / FILE_NAME)),
            *("--timeout", str(self._options.operation_timeout_ms / 1000)),
            *("--ack-port", str(node.port(ACK_PORT))),
            *("--ack-address", node.address_of(node.name, ACK_PORT)),
        ]

    async def setup(self, nodes: Sequence[Node]) -> None:
        run = _run_directory(nodes[0])
        self._cluster = run.name
        self._client_log = ClientLog(run / "clients.jsonl")
        self._exit_stack.callback(self._client_log.close)
        addresses = {NodeId(node.name): _address(node) for node in nodes}
        self.control = ClusterAdmin(addresses, self._cluster)
        self._exit_stack.push_async_callback(self.control.disconnect, *addresses)
        for node in nodes:
            if node.name not in self._initial_members(node):
                await self.add_node(node, nodes)

    async def teardown(self, nodes: Sequence[Node]) -> None:
        del nodes
        await self._exit_stack.aclose()

    def connect(self, node: Node) -> SessionClient:
        # A process leaves after a time-out, which a dead connection may have caused.  So its
        # successors share new ones.
        has_own_connections = (node.process or 0) < self._first_sharing_process
        if (
            has_own_connections
            or self._latest_connections is None
            or not self._latest_connections.accepts_new_users
        ):
            routes = {**node.peers, node.name: _address(node)}
            addresses = {NodeId(member): routes[member] for member in node.members}
            self._latest_connections = Connections(addresses, self._cluster)
        session = GrpcClient(
            ClientId(f"p{node.process}"),
            self._latest_connections,
            NodeId(node.name),
            session_timeouts(self._options.operation_timeout_ms),
            policy=self._policy,
            on_attempt=self._client_log.record_attempt,
            redirects=self._redirects,
        )
        reads = consistencies_of(self.reads)
        gateway = GatewayClient(node, reads, self._client_log) if self.gateway else None
        return SessionClient(session, node.workload, reads, gateway)

    # --- observation -----------------------------------------------------------

    async def leader(self, nodes: Sequence[Node]) -> str | None:
        del nodes
        statuses = await self.control.statuses()
        claims = [
            (status.term, node) for node, status in statuses.items() if status.role == "leader"
        ]
        return max(claims)[1] if claims else None

    async def sources(self, nodes: Sequence[Node]) -> dict[str, str]:
        del nodes
        statuses = await self.control.statuses()
        return {
            node: status.source for node, status in statuses.items() if status.source is not None
        }

    async def unsettled(self, nodes: Sequence[Node]) -> Settling:
        names = _names(nodes)
        statuses = await self.control.statuses()
        if (reason := unsettled_reason(names, statuses)) is not None:
            disconnected = disconnected_reason(names, statuses)
            return Settling(
                reason=reason, disconnected=disconnected, waits=pending_waits(names, statuses)
            )

        if self.gateway:
            for node in nodes:
                if (problem := await gateway_problem(node)) is not None:
                    return Settling(reason=problem, disconnected=problem)

        # This method is also called before the run, when no client has connected yet.
        has_had_clients = self._latest_connections is not None
        if self._awaits_huge_request and has_had_clients:
            problem = await self.control.send_huge_request()
            # Even a success is not settled yet: the next call checks that all nodes have the write.
            self._awaits_huge_request = problem is not None
            return Settling(reason=problem or "the largest write has not reached all nodes yet")
        return Settling(summary=describe_settled(statuses[names[0]]))

    # --- membership ------------------------------------------------------------

    async def indispensable(self, node: Node, nodes: Sequence[Node]) -> str | None:
        del nodes
        return await self.control.unsafe_loss_reason(NodeId(node.name), stays_member=True)

    async def remove_node(self, node: Node, nodes: Sequence[Node]) -> Evidence:
        del nodes
        name = NodeId(node.name)
        if (reason := await self.control.unsafe_loss_reason(name, stays_member=False)) is not None:
            return Evidence(reason, effect=False)
        return await self.control.administer(RemoveServer(name), f"{name} was removed")

    async def add_node(self, node: Node, nodes: Sequence[Node]) -> Evidence:
        del nodes
        name = NodeId(node.name)
        messages: list[str] = []
        is_expired = deadline_after(READMISSION_TIMEOUT_S)
        while not (is_member := await self._is_member(name)):
            if is_expired():
                return Evidence(
                    "; ".join((*messages, f"{name} did not rejoin in time")), effect=False
                )
            if is_member is False:
                request = AddServer(name, node.address_of(name))
                messages.append(
                    (await self.control.administer(request, f"{name} was added")).description
                )
            await pause(POLL_INTERVAL_S)
        return Evidence("; ".join(messages), effect=True)

    async def _is_member(self, name: NodeId) -> bool | None:
        """Return ``None`` if nobody can tell yet."""
        missing = await self.control.non_members([name])
        return None if missing is None else not missing

    async def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> Evidence:
        del nodes
        request = TransferLeadership(NodeId(node.name))
        return await self.control.administer(request, "leadership was handed over")


def _run_directory(node: Node) -> Path:
    """Return the run's directory; its name is the cluster's, so that no two runs can mix."""
    return node.directory.resolve().parents[1]


def _address(node: Node) -> str:
    return f"{node.host}:{node.port()}"


def _names(nodes: Sequence[Node]) -> tuple[NodeId, ...]:
    return tuple(NodeId(node.name) for node in nodes)


system: Final = GossipRaft()
