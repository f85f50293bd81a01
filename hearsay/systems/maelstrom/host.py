"""Run a Maelstrom node as a child process, and relay its stdin and stdout over TCP.

    python -m hearsay.systems.maelstrom.host --plan JSON

This process, the node's host, listens on the node's port.  It sends each message over TCP, to
the harness's proxy for that link, so the node can be partitioned like any other server:

    n0 -> stdout -> host of n0 ~~ proxy of n0 to n1 ~~> host of n1 -> stdin -> n1

A message is a line of JSON with "src", "dest" and "body".  One that cannot be delivered is lost.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import shlex
import signal
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

LINE_MAX: Final = 1 << 26
"""The longest message, in bytes."""
UNSENT_MAX: Final = 1 << 26
"""The most bytes to buffer for one receiver; further messages to it are dropped."""
GREETING_MAX_S: Final = 10.0
"""The time limit, in seconds, for a node to answer a start-up message such as ``init``."""
HARNESS: Final = "hearsay"
"""The "src" of start-up messages such as ``init``."""


class NodeLaunch(msgspec.Struct, frozen=True, kw_only=True):
    """The settings with which a node is started.

    Attributes:
        name: The node's name.
        listen: The address on which the node's host process receives messages for it.
        program: The node's program and its arguments.
        greetings: The bodies of its start-up messages, such as ``init``. Each must be answered
            before the next is sent, and all of them before anybody else can reach the node.
        ways: Maps the name of each other node and service to the address that reaches it.
    """

    name: str
    listen: str
    program: Sequence[str]
    greetings: Sequence[dict[str, Any]]
    ways: Mapping[str, str]


class NodeFailed(Exception):
    """The node does not follow Maelstrom's protocol."""


class Way:
    """The TCP connection to one recipient of messages; opened on demand, reopened if it breaks."""

    def __init__(self, address: str, hear: Callable[[bytes], Awaitable[None]]) -> None:
        """Prepare to connect to ``address``; each line received from there goes to ``hear``."""
        self._address = address
        self._hear = hear
        self._waiting: list[bytes] = []
        self._writer: asyncio.StreamWriter | None = None
        self._task: asyncio.Task[None] | None = None

    def send(self, line: bytes) -> None:
        if self._writer is not None:
            pass_on(line, self._writer)
            return
        self._waiting.append(line)
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._serve())

    async def _serve(self) -> None:
        with suppress(OSError, ValueError):  # The peer is down, or sent too long a line.
            host, _, port = self._address.rpartition(":")
            reader, self._writer = await asyncio.open_connection(host, int(port), limit=LINE_MAX)
            self._writer.writelines(self._waiting)
            while line := await reader.readline():
                await self._hear(line)
        self._waiting.clear()
        if self._writer is not None:
            self._writer.close()
            self._writer = None


class MaelstromHost:
    """A running node, and its connections to other nodes, services and clients."""

    def __init__(self, plan: NodeLaunch, process: asyncio.subprocess.Process) -> None:
        self._plan = plan
        self._process = process
        self._ways = {name: Way(address, self.hear) for name, address in plan.ways.items()}
        self._clients: dict[str, asyncio.StreamWriter] = {}
        self._answered = asyncio.Event()

    async def greet(self) -> None:
        """Send the start-up messages; raise ``NodeFailed`` if one is not answered in time."""
        for number, body in enumerate(self._plan.greetings, 1):
            message = {"src": HARNESS, "dest": self._plan.name, "body": {**body, "msg_id": number}}
            self._answered.clear()
            await self.hear(json.dumps(message).encode() + b"\n")
            try:
                await asyncio.wait_for(self._answered.wait(), GREETING_MAX_S)
            except TimeoutError:
                late = f"the node did not answer {body['type']!r} within {GREETING_MAX_S:g} s"
                raise NodeFailed(late) from None

    async def hear(self, line: bytes) -> None:
        """Hand an incoming message to the node, through its stdin."""
        assert self._process.stdin is not None
        with suppress(ConnectionError):  # The node has ended, which ``carry`` notices.
            self._process.stdin.write(line)
            await self._process.stdin.drain()

    async def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle a connection from a client or another node: pass each line to the node's stdin."""
        sender = ""
        # This task is cancelled when the host shuts down.
        with suppress(OSError, ValueError, asyncio.CancelledError):
            while line := await reader.readline():
                if not sender:
                    sender = json.loads(line)["src"]
                    self._clients[sender] = writer
                await self.hear(line)
        self._clients.pop(sender, None)
        writer.close()

    async def carry(self) -> None:
        """Send each line that the node prints to its "dest"; raise ``NodeFailed`` if malformed."""
        assert self._process.stdout is not None
        while line := await self._process.stdout.readline():
            try:
                receiver = json.loads(line)["dest"]
            except (ValueError, LookupError, TypeError):
                said = line[:200].decode(errors="replace").strip()
                raise NodeFailed(
                    f"stdout has a line that is not a Maelstrom message: {said}"
                ) from None
            if receiver == HARNESS:
                self._answered.set()
            elif receiver == self._plan.name:
                await self.hear(line)
            elif receiver in self._ways:
                self._ways[receiver].send(line)
            elif receiver in self._clients:
                pass_on(line, self._clients[receiver])


def pass_on(line: bytes, writer: asyncio.StreamWriter) -> None:
    """Send ``line``, or drop it if too much earlier data is still waiting to be sent."""
    if writer.transport.get_write_buffer_size() < UNSENT_MAX:
        writer.write(line)


async def run(plan: NodeLaunch) -> int:
    """Run the node until it ends, and return its exit code."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *plan.program, stdin=pipe, stdout=pipe, limit=LINE_MAX
    )
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, process.terminate)
    host = MaelstromHost(plan, process)
    carrying = asyncio.create_task(host.carry())
    greeting = asyncio.create_task(host.greet())
    await asyncio.wait((carrying, greeting), return_when=asyncio.FIRST_COMPLETED)
    if greeting.done():
        greeting.result()
        address, _, port = plan.listen.rpartition(":")
        await asyncio.start_server(host.accept, address, int(port), limit=LINE_MAX)
    await carrying
    status = await process.wait()
    return status if status >= 0 else 128 - status


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--plan", required=True)
    plan = msgspec.json.decode(parser.parse_args().plan, type=NodeLaunch)
    try:
        sys.exit(asyncio.run(run(plan)))
    except (OSError, NodeFailed) as error:
        sys.exit(f"{shlex.join(plan.program)}: {error}")


if __name__ == "__main__":
    main()
