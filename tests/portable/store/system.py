"""The system whose node is ``server.py``; its workloads name a lost write differently."""

import asyncio
import json
import sys
from dataclasses import dataclass

from hearsay import Add, Append, Call, Defaults, Node, Ok, Outcome, System


@dataclass
class Client:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def call(self, call: Call) -> Outcome:
        written = [call.element] if isinstance(call, Add | Append) else []
        self.writer.write(json.dumps([call.key, *written]).encode() + b"\n")
        values = json.loads(await self.reader.readuntil())
        return Ok() if written else Ok(values)

    async def close(self) -> None:
        self.writer.close()


class Store(System):
    workloads = ("list", "set-full")
    defaults = Defaults(nodes=1)

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "server.py", str(node.port()), str(node.directory)]

    async def connect(self, node: Node) -> Client:
        return Client(*await asyncio.open_connection(node.host, node.port()))


system = Store()
