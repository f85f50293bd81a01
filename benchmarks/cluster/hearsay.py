"""A gossip-Raft cluster to measure: three node processes, written to through one connection."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import grpc.aio

from benchmarks.measure import Limit, Round, closed_loop, now_ns
from hearsay.base.names import NodeId
from hearsay.base.wall_clock import pause
from hearsay.protos.generated import gossip_raft_pb2 as wire
from hearsay.system_under_test.gossip_raft.runtime.cluster import ClusterProcesses, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import Peer
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.ports import ReservedPort

CLUSTER: Final = "benchmark"
START_TIMEOUT_S: Final = 20.0
WRITE_TIMEOUT_S: Final = 10.0


class WriteFailed(Exception):
    """A system under load did not accept a write."""


class HearsayCluster:
    name = "hearsay"
    durability = "a write is acknowledged only after fdatasync on a majority of the nodes"

    def __init__(self, directory: Path) -> None:
        self._ports = {NodeId(f"n{number}"): ReservedPort() for number in range(3)}
        addresses = {node: port.address for node, port in self._ports.items()}
        self.directories: Final = {node: directory / node for node in addresses}
        self._processes = ClusterProcesses(
            CLUSTER,
            [
                NodeSpec(
                    id=node,
                    address=address,
                    peers={peer: a for peer, a in addresses.items() if peer != node},
                    directory=self.directories[node],
                )
                for node, address in addresses.items()
            ],
            _died,
        )
        self._addresses = addresses
        self._peer: Peer | None = None
        self._requests = 0
        self._rounds = 0
        self.leader = NodeId("n0")
        self.pids: Mapping[NodeId, int] = {}
        self.sent: dict[int, tuple[int, int]] = {}
        """The (sent, answered) times of each write of the latest round, by log index."""

    async def start(self) -> None:
        started = await self._processes.start_all()
        self.pids = {node: s.pid for node, s in started.items()}
        async with asyncio.timeout(START_TIMEOUT_S):
            await self._find_leader()

    async def load(self, outstanding: int, limit: Limit) -> Round:
        self._rounds += 1
        self.sent = {}
        clients = [f"b{self._rounds}-{number}" for number in range(outstanding)]
        sequences = [0] * outstanding

        async def write(writer: int, number: int) -> None:
            sequences[writer] += 1
            before = now_ns()
            reply = await self._put(clients[writer], sequences[writer], f"k{number % 1000}")
            if reply.WhichOneof("answer") != "results":
                raise WriteFailed(f"hearsay: {reply}")
            self.sent[reply.results.position.index] = (before, now_ns())

        return await closed_loop(write, outstanding, limit)

    async def stop(self) -> None:
        if self._peer is not None:
            await self._peer.channel.close()
        await self._processes.stop_all()
        for port in self._ports.values():
            port.close()

    async def _put(self, client: str, sequence: int, key: str) -> wire.ClientReply:
        assert self._peer is not None
        self._requests += 1
        request = wire.PutEntriesRequest(
            envelope=wire.Envelope(
                cluster=CLUSTER,
                source=client,
                target=self.leader,
                request=self._requests,
                gossip=wire.GossipMap(),
            ),
            session=wire.Session(client=client, sequence=sequence),
            commands=[wire.Command(put=wire.Put(key=key, value=wire.Scalar(text="v" * 16)))],
        )
        reply = await self._peer.call(request, WRITE_TIMEOUT_S)
        assert isinstance(reply, wire.ClientReply)
        return reply

    async def _find_leader(self) -> None:
        """Ask one node after the other until one of them accepts a write."""
        sequence = 0
        while True:
            for node, address in self._addresses.items():
                self.leader, self._peer = node, Peer(address)
                sequence += 1
                try:
                    if (await self._put("probe", sequence, "k")).HasField("results"):
                        return
                except grpc.aio.AioRpcError:
                    pass  # The node lost leadership while the write waited, or has just started.
                await self._peer.channel.close()
            await pause(0.1)


def _died(death: UnexpectedExit) -> None:
    sys.stderr.write(f"{death}\n")  # The writes that fail because of it are reported on their own.
