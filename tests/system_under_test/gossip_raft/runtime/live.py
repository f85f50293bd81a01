"""A live cluster for tests: three processes without proxies, on reserved ports."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from types import MappingProxyType

import msgspec

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    Execute,
    Request,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    GetStatus,
    Message,
    ReadKeys,
    Results,
    Status,
    Values,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Command,
    RequestId,
    Term,
    Value,
)
from hearsay.system_under_test.gossip_raft.runtime.cluster import ClusterProcesses, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.configuration import Configuration
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import LiveError
from hearsay.system_under_test.programs.processes.ports import ReservedPort

TIMING = {
    "election_timeout_min_ms": 400,
    "election_timeout_max_ms": 800,
    "heartbeat_interval_ms": 50,
}
TIMEOUT = SessionTimeouts(operation=Nanos(30_000_000_000))


class LiveCluster:
    def __init__(
        self,
        directory: Path,
        size: int = 3,
        timing: Mapping[str, int] = MappingProxyType({}),
    ) -> None:
        """Prepare the cluster without starting it."""
        self._ports = {NodeId(f"n{number}"): ReservedPort() for number in range(size)}
        self.addresses = {node: port.address for node, port in self._ports.items()}
        self.directory = directory
        self.deaths: asyncio.Queue[UnexpectedExit] = asyncio.Queue()
        self.processes = ClusterProcesses(
            "test",
            [
                NodeSpec(
                    id=node,
                    address=address,
                    peers={peer: a for peer, a in self.addresses.items() if peer != node},
                    directory=directory / node,
                    timing={**TIMING, **timing},
                )
                for node, address in self.addresses.items()
            ],
            self.deaths.put_nowait,
        )
        self._names = itertools.count()

    async def stop(self) -> None:
        await self.processes.stop_all()
        for port in self._ports.values():
            port.close()

    def client(self, contact: str = "n0", timeouts: SessionTimeouts = TIMEOUT) -> GrpcClient:
        name = ClientId(f"c{next(self._names)}")
        connections = Connections(self.addresses, "test")
        return GrpcClient(name, connections, NodeId(contact), timeouts)

    async def write(self, *commands: Command, contact: str = "n0") -> Results:
        reply = await self._answer(Execute(commands), contact)
        assert isinstance(reply, Results)
        return reply

    async def read(self, *keys: str, contact: str = "n0") -> tuple[Value, ...]:
        reply = await self._answer(ReadKeys(keys, Consistency.LINEARIZABLE), contact)
        assert isinstance(reply, Values)
        return reply.values

    async def leader(self) -> NodeId:
        """Wait until a read succeeds, which needs a leader; then return the leader."""
        for _ in range(10):
            await self.read("x")
            claims = [(s.term, n) for n, s in (await self.statuses()).items() if _leads(s)]
            if claims:
                return max(claims)[1]
        raise AssertionError("leaders come and go")

    def trace(self, node: str) -> list[NodeEvent]:
        lines = (self.directory / node / "trace.jsonl").read_bytes()
        return msgspec.json.Decoder(NodeEvent).decode_lines(lines)

    def check(self, *more: str) -> Verdict:
        """Check the traces of all nodes, including the additional ones named in ``more``."""
        traces = {node: self.trace(node) for node in (*self.addresses, *more)}
        return check_traces(traces, budget=Budget())

    def configuration(self, gateway: str) -> Path:
        file = self.directory / "cluster-configuration.json"
        file.write_bytes(Configuration(file, "test", self.addresses, gateway).encode())
        return file

    async def statuses(self) -> dict[NodeId, Status]:
        statuses = {}
        connections = Connections(self.addresses, "test")
        for node in self.addresses:
            message = Message("test", node, RequestId(1), Term(0), (), GetStatus())
            try:
                body = (await connections.request(message, 2.0)).body
            except LiveError:
                continue
            assert isinstance(body, Status)
            statuses[node] = body
        await connections.close()
        return statuses

    async def _answer(self, request: Request, contact: str) -> Results | Values:
        ending: CallOutcome | None = None
        for _ in range(10):
            client = self.client(contact)
            try:
                ending = await client.call(request)
            finally:
                await client.close()
            if not isinstance(ending, CallRefused):
                break  # Retry only refusals: on a busy machine, a leader may step down.
        assert isinstance(ending, CallAnswered), ending
        assert isinstance(ending.reply, Results | Values), ending
        return ending.reply


def _leads(status: Status) -> bool:
    return status.role == "leader"


@asynccontextmanager
async def live_cluster(
    directory: Path,
    size: int = 3,
    timing: Mapping[str, int] = MappingProxyType({}),
) -> AsyncIterator[LiveCluster]:
    cluster = LiveCluster(directory, size, timing)
    try:
        await cluster.processes.start_all()
        yield cluster
    finally:
        await cluster.stop()
