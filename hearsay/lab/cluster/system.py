"""Run a live gossip-Raft cluster with a proxy on every link, and inject faults into it."""

from __future__ import annotations

import asyncio
import itertools
import random
from collections.abc import Collection
from pathlib import Path
from typing import Final, Self

from hearsay.histories.cluster.event import Wait
from hearsay.histories.op import ProcessId
from hearsay.lab.cluster.agreement import disagreement, disconnection, rest
from hearsay.lab.cluster.calls import ExchangeCalls
from hearsay.lab.cluster.certificates import make_security
from hearsay.lab.cluster.client import SessionClient
from hearsay.lab.cluster.client_log import ClientLog
from hearsay.lab.cluster.machines import MachineFaults
from hearsay.lab.cluster.requests import policy_of
from hearsay.lab.cluster.settling import waits
from hearsay.lab.cluster.timeouts import session_timeouts
from hearsay.nemesis.proxy.control import ProxyLayer
from hearsay.runs.options import RunOptions
from hearsay.runs.resolve import clients_of
from hearsay.system_under_test.control import CLIENTS, Evidence
from hearsay.system_under_test.gossip_raft.core.log.membership import outsiders
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    Administration,
    Consistency,
    GetStatus,
    Message,
    RemoveServer,
    Results,
    Status,
    TransferLeadership,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId, RequestId, Term
from hearsay.system_under_test.gossip_raft.runtime.cluster import ClusterProcesses, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, NoAnswer, NotConnected
from hearsay.system_under_test.gossip_raft.runtime.wire.administration import Administrator
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import Death, describe
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.systems.base import DeathWatch, all_of
from hearsay.systems.links import Proxied
from hearsay.wall_clock import deadline_after, pause
from hearsay.workloads.base import Workload

STATUS_TIMEOUT_S: Final = 0.5
POLL_INTERVAL_S: Final = 0.05
ADMINISTRATION_TIMEOUT_S: Final = 5.0
READMISSION_TIMEOUT_S: Final = 15.0


class LiveSystem(Proxied, MachineFaults):
    """A gossip-Raft cluster of real processes on loopback, with the methods that faults need.

    Use it as an asynchronous context: entering waits until every node serves, and leaving waits
    until all processes have ended.
    """

    def __init__(
        self, options: RunOptions, workload: Workload, directory: Path, rng: random.Random
    ) -> None:
        """Set the cluster up without starting it; ``directory`` gets one directory for each node.

        ``rng`` draws the delays of links, the seeds of nodes, and what is damaged on disks.
        """
        super().__init__(rng)
        self.nodes: Final = tuple(NodeId(f"n{number}") for number in range(options.nodes))
        self.on_death: DeathWatch | None = None
        self._cluster: Final = directory.parent.name
        self._timeouts: Final = session_timeouts(options)
        self._workload: Final = workload
        self._reads: Final = Consistency(options.reads)
        self._policy: Final = policy_of(clients_of(options))
        self._client_log: Final = ClientLog(directory.parent / "clients.jsonl")
        certificates, self._security = None, None
        if options.tls:
            certificates = directory.parent / "certificates"
            self._security = make_security(certificates, self.nodes)
        self._proxies = ProxyLayer(self.nodes, rng, ExchangeCalls())
        self._hides_calls = "proxies cannot tell calls apart under TLS" if options.tls else None
        specs = [
            NodeSpec(
                id=node,
                address="127.0.0.1:0",
                peers={peer: self._route(node, peer) for peer in self.nodes if peer != node},
                directory=directory / node,
                bug=options.bug,
                seed=rng.getrandbits(32),
                tls=certificates,
                suffers=True,
            )
            for node in self.nodes
        ]
        self._processes = ClusterProcesses(self._cluster, specs, self._died)
        self._control: dict[NodeId, Connections] = {}
        self._addresses: dict[NodeId, str] = {}
        self._requests = itertools.count(1)

    async def __aenter__(self) -> Self:
        try:
            started = await self._processes.start_all()
            for node, process in started.items():
                await self._serves(node, process.address)
        except BaseException:  # Even if cancelled: no process may outlive a failed start.
            await self.__aexit__()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._processes.stop_all()
        for connections in self._control.values():
            await connections.close()
        self._client_log.close()
        self._proxies.close()

    def client(self, process: ProcessId, contact: int) -> SessionClient:
        """Return a new client with its own connections, which lead through the proxies."""
        session = GrpcClient(
            ClientId(f"p{process}"),
            {node: self._route(CLIENTS, node) for node in self.nodes},
            self.nodes[contact],
            self._cluster,
            self._timeouts,
            policy=self._policy,
            security=self._security,
            witness=self._client_log.record_attempt,
        )
        return SessionClient(session, self._workload, self._reads)

    # --- capabilities (see hearsay.system_under_test.control) --------------------------

    async def leader(self) -> NodeId | None:
        statuses = await self.statuses()
        claims = [(s.term, node) for node, s in statuses.items() if s.role == "leader"]
        return max(claims)[1] if claims else None

    async def sources(self) -> dict[NodeId, NodeId]:
        statuses = await self.statuses()
        return {node: s.source for node, s in statuses.items() if s.source is not None}

    async def kill(self, node: NodeId) -> None:
        await self._processes.nodes[node].kill()
        self._proxies.untarget(node)

    async def terminate(self, node: NodeId) -> None:
        await self._processes.nodes[node].terminate()
        self._proxies.untarget(node)

    async def start(self, *nodes: NodeId) -> None:
        await all_of(map(self._start, nodes))

    async def _start(self, node: NodeId) -> None:
        try:
            started = await self._processes.nodes[node].start(rebuild=node in self._hurt)
        except ProcessFailed as failure:
            # The harness killed the node, but a failure to restart is the node's fault.
            if self.on_death is not None:
                problem, *lines = str(failure).splitlines()
                self.on_death(node, f"did not start again: {problem}", tuple(lines))
            raise
        self._hurt.discard(node)
        await self._serves(node, started.address)

    async def pause(self, node: NodeId) -> None:
        await self._processes.nodes[node].pause()
        self._proxies.expect_silence(node)

    async def resume(self, node: NodeId) -> bool | None:
        silent = self._proxies.was_silent(node)
        if self._processes.nodes[node].running:
            self._processes.nodes[node].resume()
        return silent

    async def add(self, node: NodeId) -> Evidence:
        address = self._addresses.get(node)
        if address is None:
            return Evidence(f"{node} is not running", effect=False)
        return await self._administer(AddServer(node, address), f"{node} was added")

    async def remove(self, node: NodeId) -> Evidence:
        if (obstacle := await self._obstacle(node, stays=False)) is not None:
            return Evidence(obstacle, effect=False)
        return await self._administer(RemoveServer(node), f"{node} was removed")

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        said: list[str] = []
        over = deadline_after(READMISSION_TIMEOUT_S)
        while (missing := outsiders(nodes, (await self.statuses()).values())) != ():
            if over():
                said.append("not every node rejoined the cluster in time")
                break
            if missing:  # ``None`` means that nobody can tell yet who is missing.
                said.append((await self.add(missing[0])).words)
            await pause(POLL_INTERVAL_S)
        return "; ".join(said)

    async def transfer(self, target: NodeId | None) -> Evidence:
        return await self._administer(TransferLeadership(target), "leadership was handed over")

    async def _administer(self, request: Administration, success: str) -> Evidence:
        """Send ``request`` directly to the leader; report the text ``success`` if it succeeds.

        A request to add a node carries that node's real address, not its proxy's. The other nodes
        still use the proxy, because the peer addresses in their configuration take precedence.
        """
        async with Administrator(self._addresses, self._cluster, self._security) as administrator:
            try:
                answer = await administrator.ask(request, ADMINISTRATION_TIMEOUT_S)
            except NotConnected as error:
                return Evidence(str(error), effect=False)
        if isinstance(answer, Results):
            return Evidence(success, effect=True)
        return Evidence(answer.reason, effect=False)

    # --- observation -----------------------------------------------------------

    async def statuses(self) -> dict[NodeId, Status]:
        """Return the status of every node that answers; they are asked directly, not by proxy."""
        answers = await asyncio.gather(*(self._status(node) for node in self.nodes))
        return {status[0]: status[1] for status in answers if status is not None}

    async def unreachable(self) -> str | None:
        """Describe a network link that does not work, or return ``None`` if all links work.

        A link between nodes works if its target has recently heard from its source. A link from the
        clients to a node works if a connection to its proxy can be opened.
        """
        problem = disconnection(self.nodes, await self.statuses())
        return problem or await self._clients_cut_off(self.nodes)

    async def settle(self, seconds: float) -> tuple[bool, str, tuple[Wait, ...]]:
        """Wait until one node leads and all have the same log, committed and applied.

        Returns:
            Whether that happened within ``seconds``; a description of the cluster's state, or of
            the obstacle; and, if it is not at rest, what each node is waiting for.
        """
        over = deadline_after(seconds)
        while True:
            problem = disagreement(self.nodes, statuses := await self.statuses())
            if problem is None:
                return True, rest(statuses[self.nodes[0]]), ()
            if over():
                return False, problem, waits(self.nodes, statuses)
            await pause(POLL_INTERVAL_S)

    async def _status(self, node: NodeId) -> tuple[NodeId, Status] | None:
        connections = self._control.get(node)
        if connections is None:
            return None
        request = RequestId(next(self._requests))
        question = Message("harness", node, request, Term(0), (), GetStatus())
        try:
            answer = await connections.ask(question, STATUS_TIMEOUT_S)
        except (NotConnected, NoAnswer, CodecError):
            return None
        return (node, answer.body) if isinstance(answer.body, Status) else None

    async def _serves(self, node: NodeId, address: str) -> None:
        host, _, port = address.rpartition(":")
        self._proxies.retarget(node, host, int(port))
        if (old := self._control.pop(node, None)) is not None:
            await old.close()
        self._control[node] = Connections({node: address}, self._cluster, self._security)
        self._addresses[node] = address

    def _died(self, death: Death) -> None:
        self._proxies.untarget(death.name)
        if self.on_death is not None:
            self.on_death(death.name, describe(death.status), death.last_log_lines)
