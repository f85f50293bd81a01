"""The system whose nodes are ``flawed_server.py``."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from hearsay import Call, Defaults, Failed, Node, Ok, Outcome, Replicated, Status, Write


@dataclass
class Client:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def call(self, call: Call) -> Outcome:
        value = call.value if isinstance(call, Write) else None
        self.writer.write(json.dumps([call.key, value]).encode() + b"\n")
        if (old := json.loads(await self.reader.readuntil())) == "refused":
            return Failed(old)
        return Ok() if isinstance(call, Write) else Ok(old)

    async def close(self) -> None:
        self.writer.close()


class Flawed(Replicated):
    defaults = Defaults(options={"register": {"writes-percent": 100, "burst": 3}})
    start_timeout_s = recovery_timeout_s = 8

    flaw: str = "none"
    takeover_s: int = 0

    def command(self, node: Node) -> list[str]:
        server = Path(__file__).with_name("flawed_server.py")
        return list(
            map(str, (sys.executable, "-S", server, node.port(), self.flaw, self.takeover_s))
        )

    async def connect(self, node: Node) -> Client:
        return Client(*await asyncio.open_connection(node.host, node.port()))

    def status(self, node: Node) -> Status:
        lease, changes = (node.directory.with_name(name) for name in ("lease", "changes"))
        leader = lease.read_text() if lease.exists() else "n0"
        role = "leader" if node.name == leader else "follower"
        if self.takeover_s:
            return Status(role=role)
        lags = "lags" in self.flaw and node.name == "n1"
        return Status(
            role=role, commit_index=0 if lags or not changes.exists() else changes.stat().st_size
        )


class Slow(Flawed):
    recovery_timeout_s = 600


class Manual(Flawed):
    automatic_failover = False


class Leaderless(Flawed):
    def status(self, node: Node) -> Status:
        return Status(commit_index=super().status(node).commit_index)

    def leader(self, nodes: Sequence[Node]) -> None:
        del nodes
