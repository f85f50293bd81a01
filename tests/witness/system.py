"""A system that tests Hearsay: its nodes only watch whether faults do what they claim."""

from __future__ import annotations

import socket
import sys
from pathlib import Path

from hearsay import Call, Defaults, Node, Ok, Outcome, System, Txn, Write


class Client:
    def __init__(self, node: Node) -> None:
        self._socket = socket.create_connection((node.host, node.port()), 5)
        self._lines = self._socket.makefile("rb")

    def call(self, call: Call) -> Outcome:
        assert isinstance(call, Txn)
        step = call.micro[0]
        assert isinstance(step, Write)
        self._socket.sendall(f"echo {step.value}\n".encode())
        if not (line := self._lines.readline()).endswith(b"\n"):
            raise ConnectionResetError
        return Ok(int(line.split()[1]))

    def close(self) -> None:
        self._lines.close()
        self._socket.close()


class Witness(System):
    workloads = ("echo",)
    defaults = Defaults(nodes=3)

    def command(self, node: Node) -> list[str]:
        peers = sorted({*node.peers.values(), *map(node.address_of, node.peers)})
        program = str(Path(__file__).with_name("node.py"))
        return [sys.executable, program, node.name, f"{node.host}:{node.port()}", *peers]

    def connect(self, node: Node) -> Client:
        return Client(node)
