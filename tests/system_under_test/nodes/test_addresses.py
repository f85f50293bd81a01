"""A node's advertised address leads to it at once; a fault on a bypassed link does not count."""

from __future__ import annotations

import asyncio
import random
import socket
import sys
from pathlib import Path

import pytest

from hearsay import Client, Node, System
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import Refusing
from hearsay.worlds.live.system import LiveSystem

pytestmark = pytest.mark.live

LOOKS_FOR_ITSELF = """
import socket, sys
client, peer, advertised = map(int, sys.argv[1:])
with socket.create_server(("127.0.0.1", peer)) as server:
    near = socket.create_connection(("127.0.0.1", advertised))
    server.settimeout(20)
    server.accept()
server = socket.create_server(("127.0.0.1", client))
while True:
    server.accept()[0].close()
"""
CONNECTS = """
import socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
held = []
while True:
    held.append(accepted := server.accept()[0])
    try:
        port = int(accepted.recv(5))
    except (OSError, ValueError):
        continue
    held.append(near := socket.create_connection(("127.0.0.1", port)))
    near.sendall(b"hello")
    accepted.sendall(b"!")
"""


class KnowsItself(System):
    """A node that serves clients only once it has reached itself at its advertised address."""

    ports = ("client", "peer")

    def command(self, node: Node) -> list[str]:
        ports = node.port(), node.port("peer"), node.address_of(node.name, "peer").split(":")[1]
        return [sys.executable, "-S", "-c", LOOKS_FOR_ITSELF, *map(str, ports)]

    def connect(self, node: Node) -> Client:
        raise NotImplementedError


@pytest.mark.deep
async def test_a_node_finds_itself_at_each_start(tmp_path: Path) -> None:
    async with LiveSystem(KnowsItself(), 1, tmp_path, random.Random(1)) as system:
        await system.nodes.kill(*system.names)
        await system.nodes.start(*system.names)
        assert await system.probe_connectivity() is None


class Bypassing(System):
    """Nodes that greet each other through the proxies; n0 also connects straight to n1."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}

    def command(self, node: Node) -> list[str]:
        self.nodes[node.name] = node
        return [sys.executable, "-S", "-c", CONNECTS, str(node.port())]

    def connect(self, node: Node) -> Client:
        raise NotImplementedError

    def dial(self, source: str, port: int | str) -> None:
        """Have the node ``source`` connect to ``port``, and wait until it has."""
        with socket.create_connection(("127.0.0.1", self.nodes[source].port())) as order:
            order.sendall(f"{port:>5}".encode())
            assert order.recv(1) == b"!"


@pytest.mark.deep
async def test_only_a_fault_on_a_bypassed_link_does_not_count(tmp_path: Path) -> None:
    user_system = Bypassing()
    async with LiveSystem(user_system, 3, tmp_path, random.Random(1)) as system:
        for peer in ("n1", "n2"):
            proxy = user_system.nodes["n0"].peers[peer].split(":")[1]
            await asyncio.to_thread(user_system.dial, "n0", proxy)
        await asyncio.to_thread(user_system.dial, "n0", user_system.nodes["n1"].port())
        did = {}
        for peer in ("n1", "n2"):
            await system.controls.links.impose([Link("n0", peer)], Refusing())
            did[peer] = await system.controls.links.lift([Link("n0", peer)], Refusing())
    assert did["n1"].effect is False
    assert "n0 and n1 were connected directly" in did["n1"].description
    assert "--network hosts" in did["n1"].description
    assert did["n2"].effect is True
