"""Tell Hearsay how to start the example key-value store (``server.py``) and how to call it."""

import asyncio
import json
import sys
from pathlib import Path

from hearsay import Call, CompareAndSet, Defaults, Node, Ok, Outcome, Read, System, Write

SERVER = Path(__file__).with_name("server.py")


class Client:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def call(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(await self.ask(f="get", key=key))
            case Write(key=key, value=value):
                await self.ask(f="put", key=key, value=value)
                return Ok()
            case CompareAndSet(key=key, expected=old, replacement=new):
                return Ok(await self.ask(f="cas", key=key, old=old, new=new))
            case _:
                raise NotImplementedError(call)

    async def ask(self, **request: object) -> object:
        self.writer.write(json.dumps(request).encode() + b"\n")
        return json.loads(await self.reader.readline()).get("value")

    async def close(self) -> None:
        self.writer.close()


class Store(System):
    defaults = Defaults(nodes=1)  # The server does not replicate.

    def command(self, node: Node) -> list[str]:
        options = ["--port", str(node.port()), "--data", str(node.directory)]
        return [sys.executable, str(SERVER), *options]

    async def connect(self, node: Node) -> Client:
        return Client(*await asyncio.open_connection(node.host, node.port()))


system = Store()
