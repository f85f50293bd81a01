"""Four systems whose nodes are ``planted_server.py``, with one tier or with several."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any

from hearsay import (
    Add,
    Call,
    Clients,
    CompareAndSet,
    Defaults,
    Indeterminate,
    Node,
    Ok,
    Outcome,
    Read,
    System,
    Write,
)
from tests.hearsay.analysis.diagnosis.planted_server import ask


class Client:
    """It calls one node; ``add`` is the verb with which it adds to a set."""

    def __init__(self, node: Node, add: str = "add") -> None:
        self._address = f"{node.host}:{node.port()}"
        self._add = add

    def call(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(ask(self._address, "read", key))
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                return Ok(ask(self._address, "cas", key, expected, replacement))
            case Write(key=key, value=value):
                ask(self._address, "write", key, value)
            case Add(key=key, element=element):
                ask(self._address, self._add, key, element)
            case _:
                raise NotImplementedError(call)
        return Ok()

    def close(self) -> None:
        pass


class QuorumClient:
    """It adds to all nodes, and needs two answers; a read needs only ``read_quorum`` answers."""

    def __init__(self, nodes: Sequence[Node], read_quorum: int) -> None:
        self._nodes = nodes
        self._read_quorum = read_quorum

    def call(self, call: Call) -> Outcome:
        if isinstance(call, Add):
            stored = self._ask_all("add", call.key, call.element)
            return Ok() if len(list(stored)) >= 2 else Indeterminate("no quorum answered")

        assert isinstance(call, Read)
        sets = list(islice(self._ask_all("read", call.key), self._read_quorum))
        if len(sets) < self._read_quorum:
            return Indeterminate("no quorum answered")
        return Ok(list({element for held in sets for element in held or ()}))

    def _ask_all(self, *request: object) -> Iterator[Any]:
        for node in self._nodes:
            with suppress(OSError):
                yield ask(f"{node.host}:{node.port()}", *request)

    def close(self) -> None:
        pass


class Planted(System):
    workloads = ("set-full", "set", "register")
    automatic_failover = False
    start_timeout_s = recovery_timeout_s = 8

    bug: str = ""

    def command(self, node: Node) -> list[str]:
        server = Path(__file__).with_name("planted_server.py")
        arguments = (self.role_of(node), self.bug, node.port(), node.name[1:])
        return [sys.executable, "-S", str(server), *map(str, arguments), node.address_of("n0")]

    def role_of(self, node: Node) -> str:
        return node.role


class OneTier(Planted):
    """Clients call all nodes.  n0 has the data, and the others ask it."""

    def role_of(self, node: Node) -> str:
        return "store" if node.name == "n0" else "router"

    def connect(self, node: Node) -> Client:
        return Client(node)


class Routed(Planted):
    """Clients call only the routers n1 and n2, and never the store n0."""

    roles = {"store": 1, "router": 2}
    clients = Clients(roles=("router",))

    def connect(self, node: Node) -> Client:
        return Client(node)


class Jobs(Planted):
    """Clients call only the broker n0, and never the workers n1 and n2."""

    roles = {"broker": 1, "worker": 2}
    clients = Clients(roles=("broker",))
    defaults = Defaults(options={"set-full": {"consistency": "eventual"}})

    def connect(self, node: Node) -> Client:
        return Client(node, add="submit")


class Quorum(Planted):
    """The nodes never talk to each other: the client runs the quorum."""

    clients = Clients(smart=True)

    def role_of(self, node: Node) -> str:
        del node
        return "store"

    def connect(self, node: Node, nodes: Sequence[Node]) -> QuorumClient:  # type: ignore[override]
        del node
        return QuorumClient(nodes, read_quorum=1 if self.bug == "reads-one" else 2)
