"""Systems whose calls cost nothing, so that a run shows the highest rate of Hearsay itself."""

from __future__ import annotations

import sys
from typing import Any, Final

from hearsay import Call, CompareAndSet, Defaults, Node, Ok, Outcome, Read, System, Write

LISTENER: Final = """
import socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    server.accept()
"""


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
    """One node that only listens; ``--set plain=yes`` chooses clients without ``async``."""

    defaults = Defaults(nodes=1)
    plain: bool = False

    def __init__(self) -> None:
        self._registers: dict[str, Any] = {}

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-S", "-c", LISTENER, node.host, str(node.port())]

    def connect(self, node: Node) -> PlainClient | AsyncClient:  # noqa: ARG002  There is no connection.
        return (PlainClient if self.plain else AsyncClient)(self._registers)
