"""The ``Network`` of nodes that speak Maelstrom's protocol: a router, and an adapter each."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager, closing
from pathlib import Path
from typing import Any, Final

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import RunClock
from hearsay.histories.journal.messages import MessageWriter
from hearsay.nemesis.links.conditions import (
    ConnectionCut,
    ConnectionLimit,
    HalfOpen,
    Refusing,
    RpcFault,
    SlowClose,
    Splitting,
)
from hearsay.nemesis.links.maelstrom.adapter import StdioAdapter
from hearsay.nemesis.links.maelstrom.router import Router
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.nodes.hooks import LaunchOptions, NodeHooks
from hearsay.system_under_test.programs.processes.child import ChildProcess
from hearsay.system_under_test.programs.processes.ports import LOOPBACK, ReservedPort

NEED_CONNECTIONS: Final = (
    Refusing,
    ConnectionLimit,
    HalfOpen,
    SlowClose,
    RpcFault,
    Splitting,
    ConnectionCut,
)
NO_CONNECTIONS: Final = "has single messages, but no connections or calls to disturb"
"""Ends the sentence that says why this network does not support a kind of fault."""


class StdioNetwork(NodeHooks):
    """A ``Network`` in which the stdin and stdout of every node lead to one router."""

    def __init__(
        self,
        network: MaelstromNetwork,
        nodes: Sequence[str],
        workload: str,
        rng: random.Random,
        *,
        clock: RunClock,
        messages_path: Path,
    ) -> None:
        """Reserve the clients' ports, and create the file ``messages_path`` for all messages.

        Raises:
            UnwritableHistory: The file cannot be created.
        """
        self._addresses: dict[str, Address] = {}
        self.by_node: Final[dict[str, StdioAdapter]] = {}
        topology = {"type": "topology", "topology": network.neighbours(nodes)}
        with ExitStack() as stack:
            writer = stack.enter_context(MessageWriter(messages_path))
            self.links = stack.enter_context(closing(Router(nodes, network, rng, clock, writer)))
            for node in nodes:
                port = stack.enter_context(closing(ReservedPort()))
                self._addresses[node] = address = LOOPBACK, int(port.address.rpartition(":")[2])
                init: dict[str, Any] = {"type": "init", "node_id": node, "node_ids": nodes}
                handshake = (init, topology) if workload == "broadcast" else (init,)
                adapter = StdioAdapter(self.links, node, address, handshake, len(nodes))
                self.by_node[node] = stack.enter_context(closing(adapter))
            self._exit_stack = stack.pop_all()

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[LaunchOptions]:
        with self.by_node[node].pipes(process) as pipes:
            yield LaunchOptions(("--pipes", *map(str, pipes)), pipes)

    def host(self, name: str) -> None:
        del name

    def listen_address(self, node: str, service: str) -> Address:
        del service
        return self._addresses[node]

    def address(self, source: str | None, target: str, service: str) -> Address:
        del source
        return self.listen_address(target, service)

    def attach(self, node: Node) -> None:
        del node

    def close(self) -> None:
        self._exit_stack.close()
