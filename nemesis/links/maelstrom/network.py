"""The ``Network`` of nodes that speak Maelstrom's protocol: a router, and a station for each."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager, closing
from pathlib import Path
from typing import Any, Final

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import RunClock
from hearsay.histories.cluster.messages import MessageWriter
from hearsay.nemesis.links.conditions import (
    Crowded,
    HalfOpen,
    Refusing,
    RpcFault,
    Severing,
    SlowClose,
    Splitting,
)
from hearsay.nemesis.links.maelstrom.router import Router
from hearsay.nemesis.links.maelstrom.station import Station
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.system_under_test.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.nodes.hooks import Attachment, Launch
from hearsay.system_under_test.processes.child import ChildProcess
from hearsay.system_under_test.processes.ports import LOOPBACK, ReservedPort

NEED_CONNECTIONS: Final = (Refusing, Crowded, HalfOpen, SlowClose, RpcFault, Splitting, Severing)
NO_CONNECTIONS: Final = "has single messages, but no connections or calls to disturb"


class Stations(Attachment):
    """A ``Network`` in which the stdin and stdout of every node lead to one router."""

    def __init__(
        self,
        network: MaelstromNetwork,
        nodes: Sequence[str],
        workload: str,
        rng: random.Random,
        *,
        clock: RunClock,
        record: Path,
    ) -> None:
        """Reserve the clients' ports, and create the file ``record`` for all messages."""
        self._addresses: dict[str, Address] = {}
        self.by_node: Final[dict[str, Station]] = {}
        topology = {"type": "topology", "topology": network.neighbours(nodes)}
        with ExitStack() as opened:
            writer = opened.enter_context(MessageWriter(record))
            self.links = opened.enter_context(closing(Router(nodes, network, rng, clock, writer)))
            for node in nodes:
                port = opened.enter_context(closing(ReservedPort()))
                self._addresses[node] = address = LOOPBACK, int(port.address.rpartition(":")[2])
                init: dict[str, Any] = {"type": "init", "node_id": node, "node_ids": nodes}
                greetings = (init, topology) if workload == "broadcast" else (init,)
                station = Station(self.links, node, address, greetings, len(nodes))
                self.by_node[node] = opened.enter_context(closing(station))
            self._opened = opened.pop_all()

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[Launch]:
        with self.by_node[node].pipes(process) as pipes:
            yield Launch(("--pipes", *map(str, pipes)), pipes)

    def host(self, name: str) -> None:
        del name

    def listener(self, node: str, service: str) -> Address:
        del service
        return self._addresses[node]

    def address(self, source: str | None, target: str, service: str) -> Address:
        del source
        return self.listener(target, service)

    def plug_in(self, node: Node) -> None:
        del node

    def close(self) -> None:
        self._opened.close()
