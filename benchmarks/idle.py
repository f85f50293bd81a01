"""Systems whose calls cost nothing, so that a run shows the highest rate of Hearsay itself."""

from __future__ import annotations

import sys
from typing import Any, Final, Literal

from hearsay import (
    Call,
    Client,
    CompareAndSet,
    Defaults,
    Node,
    Ok,
    Outcome,
    ProgramClient,
    Read,
    System,
    Write,
)

LISTENER: Final = """
import socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    server.accept()
"""

PROGRAM: Final = """
import fcntl, json, os, sys
print('{"type":"ready"}', flush=True)
for call in map(json.loads, sys.stdin):
    file = os.open(f"{sys.argv[1]}/{call['key']}", os.O_RDWR | os.O_CREAT)
    fcntl.flock(file, fcntl.LOCK_EX)
    found = json.loads(os.read(file, 20) or "null")
    if call["f"] == "write" or (call["f"] == "cas" and found == call["expected"]):
        os.pwrite(file, b"%20d" % call.get("value", call.get("replacement")), 0)
    os.close(file)
    values = [] if call["f"] == "write" else [found]
    print(json.dumps({"id": call["id"], "type": "ok", "values": values}), flush=True)
"""
"""A client program.  It shares each register with the other clients as a file."""


class PlainClient:
    """A client that keeps the registers in a dict, which it shares with the other clients.

    It takes no lock: CPython lets another thread run only at calls and loops, and there is none
    between looking at a register and changing it.
    """

    def __init__(self, registers: dict[str, Any]) -> None:
        self._registers = registers

    def call(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(self._registers.get(key))
            case Write(key=key, value=value):
                self._registers[key] = value
                return Ok()
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                self._registers.setdefault(key, None)
                found = self._registers[key]
                if found == expected:
                    self._registers[key] = replacement
                return Ok(found)
            case _:
                raise NotImplementedError(call)

    def close(self) -> None:
        pass


class AsyncClient:
    def __init__(self, registers: dict[str, Any]) -> None:
        self._plain = PlainClient(registers)

    async def call(self, call: Call) -> Outcome:
        return self._plain.call(call)

    async def close(self) -> None:
        pass


class Idle(System):
    """One node that only listens; ``--set client=plain`` chooses another kind of client."""

    defaults = Defaults(nodes=1)
    client: Literal["async", "plain", "program"] = "async"

    def __init__(self) -> None:
        self._registers: dict[str, Any] = {}

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-S", "-c", LISTENER, node.host, str(node.port())]

    def connect(self, node: Node) -> Client:
        if self.client == "program":
            return ProgramClient(node, [sys.executable, "-S", "-c", PROGRAM, node.directory])
        return (PlainClient if self.client == "plain" else AsyncClient)(self._registers)
