"""The systems whose nodes are ``failover_server.py``.

These values of ``manner`` are correct:

- "plain" fails over within a second.
- "lease": a new leader serves only when the old one's lease has run out.
- "back-off": most failovers are quick, but every sixth takes eight seconds more.
- "manual" never fails over, and "shards" needs certain nodes for each key.  Both declare that.
- "broker" is for ``Broker``: n0 always leads, and serves while one of its workers answers.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from hearsay import (
    Call,
    Clients,
    CompareAndSet,
    Failed,
    Node,
    Ok,
    Outcome,
    Read,
    Reconfigurable,
    Replicated,
    Write,
)


class Client:
    """It calls its own node; if it ``follows_leader``, it goes where a refusal sends it."""

    def __init__(self, node: Node, *, follows_leader: bool) -> None:
        self.asked = node.name
        self._node = node
        self._follows_leader = follows_leader
        self._streams: dict[str, tuple[asyncio.StreamReader, asyncio.StreamWriter]] = {}

    async def request(self, *request: object) -> Any:
        if self.asked not in self._streams:
            host, port = self._node.address_of(self.asked).split(":")
            self._streams[self.asked] = await asyncio.open_connection(host, port)
        reader, writer = self._streams[self.asked]
        writer.write(json.dumps(request).encode() + b"\n")
        return json.loads(await reader.readuntil())

    async def call(self, call: Call) -> Outcome:
        request: tuple[object, ...]
        match call:
            case Read(key=key):
                request = "read", key
            case Write(key=key, value=value):
                request = "write", key, value
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                request = "cas", key, expected, replacement
            case _:
                raise NotImplementedError(call)

        status, answer = await self.request(*request)
        if status == "refused" and self._follows_leader:
            self.asked = answer
            status, answer = await self.request(*request)
        if status == "refused":
            return Failed("this node does not serve")
        return Ok() if isinstance(call, Write) else Ok(answer)

    async def close(self) -> None:
        for _, writer in self._streams.values():
            writer.close()


class Anonymous(Replicated, Reconfigurable):
    """Hearsay cannot ask this system which node leads."""

    workloads = ("register",)
    start_timeout_s = recovery_timeout_s = 12

    manner: str = "plain"

    @property
    def automatic_failover(self) -> bool:
        return self.manner not in ("manual", "shards")

    def command(self, node: Node) -> list[str]:
        server = Path(__file__).with_name("failover_server.py")
        peers = [f"{name}={node.address_of(name)}" for name in node.members if name != node.name]
        return [sys.executable, "-S", str(server), str(node.port()), self.manner, *peers]

    async def connect(self, node: Node) -> Client:
        return Client(node, follows_leader=self.clients.smart)

    async def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
        del nodes
        if self.manner in ("manual", "shards", "broker"):
            return
        client = await self.connect(node)
        try:
            await asyncio.wait_for(client.request("take-over"), 1)
        finally:
            await client.close()


class Named(Anonymous):
    def leader(self, nodes: Sequence[Node]) -> str:
        file = nodes[0].directory.with_name("leader")
        return file.read_text().split()[0] if file.exists() else "n0"


class AnonymousSmart(Anonymous):
    clients = Clients(smart=True)


class NamedSmart(Named):
    clients = Clients(smart=True)


class Broker(Anonymous):
    roles = {"broker": 1, "worker": 2}
    clients = Clients(roles=("broker",))
    manner: str = "broker"
