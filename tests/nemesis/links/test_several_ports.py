"""Hearsay knows which node opened a connection, even if all nodes connect to the same address."""

from __future__ import annotations

import random
import socket
import sys
from itertools import combinations
from pathlib import Path

import pytest

from hearsay import Client, Node, Settling, System
from hearsay.nemesis.conditions import Link
from hearsay.worlds.live.system import LiveSystem

pytestmark = pytest.mark.live

GREETS = """
import contextlib, socket, sys, threading

client, peer, name, *addresses = sys.argv[1:]
heard = set()

def serve(port, answer):
    server = socket.socket()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    server.bind(("127.0.0.1", int(port)))
    server.listen()
    while True:
        threading.Thread(target=answer, args=(server.accept()[0],), daemon=True).start()

def hear(connection):
    while said := connection.recv(2):
        heard.add(said.decode())

def greet(address):
    host, port = address.split(":")
    while True:
        with contextlib.suppress(OSError), socket.create_connection((host, port)) as connection:
            connection.sendall(name.encode())
            connection.recv(1)  # Until the other side is gone, or the proxy finds nobody there.

def tell(connection):
    connection.sendall(" ".join(sorted(heard)).encode())
    connection.close()

threading.Thread(target=serve, args=(peer, hear), daemon=True).start()
for address in addresses:
    threading.Thread(target=greet, args=(address,), daemon=True).start()
serve(client, tell)
"""


class Greeters(System):
    """Nodes that greet all members, themselves included, and report who greeted them."""

    ports = ("client", "peer")

    def __init__(self) -> None:
        self.greetings: dict[str, list[str]] = {}

    def command(self, node: Node) -> list[str]:
        addresses = [node.address_of(member, "peer") for member in node.members]
        self.greetings[node.name] = addresses
        ports = [str(node.port(name)) for name in self.ports]
        return [sys.executable, "-c", GREETS, *ports, node.name, *addresses]

    def connect(self, node: Node) -> Client:
        raise NotImplementedError

    def ready(self, node: Node) -> bool:
        with socket.create_connection((node.host, node.port())) as connection:
            return connection.recv(100).decode().split() == list(node.members)


@pytest.mark.deep
async def test_whom_a_connection_belongs_to_follows_from_its_socket(tmp_path: Path) -> None:
    greeters = Greeters()
    async with LiveSystem(greeters, 3, tmp_path, random.Random(1)) as system:
        assert len({tuple(addresses) for addresses in greeters.greetings.values()}) == 1
        for one, other in combinations(system.names, 2):
            broken = await system.controls.links.reset([Link(one, other)])
            assert broken.description == "broke 2 connections", "each has greeted the other"
        assert await system.settle(60) == Settling(summary="every node is ready")
