"""Connect nodes that speak Maelstrom's protocol to the network of a run."""

from __future__ import annotations

import json
import random
import socketserver
import sys
import threading
from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from hearsay.system_under_test.processes.ports import LOOPBACK
from hearsay.systems.interface.node import Node
from hearsay.systems.maelstrom.host import NodeLaunch
from hearsay.systems.maelstrom.services import MALFORMED, all_services, error

HOST: Final = "hearsay.systems.maelstrom.host"


class MaelstromNetwork:
    """The network for Maelstrom nodes, which send and receive messages on stdout and stdin.

    Nodes reach each other through Hearsay's proxies, so that faults act on their messages.  They
    also reach Maelstrom's services ``lin-kv``, ``seq-kv``, ``lww-kv`` and ``lin-tso``, which no
    fault disturbs.
    """

    def __init__(self) -> None:
        """Start a thread that runs Maelstrom's services, such as the key-value store lin-kv."""
        self._server = _Services()
        threading.Thread(target=self._server.serve_forever, name="services", daemon=True).start()

    def command(self, node: Node, program: Sequence[str]) -> list[str]:
        """Return the command that runs ``program`` as ``node``, for ``System.command``.

        The node then listens on ``node.port()``, where ``MaelstromClient`` sends it requests.
        At each start, the program is sent ``init`` (and ``topology``, for the broadcast workload),
        and must answer.

        Args:
            node: The node.
            program: The program, which speaks Maelstrom's protocol, and its arguments.
        """
        names = list(node.members)
        greetings: list[dict[str, Any]] = [
            {"type": "init", "node_id": node.name, "node_ids": names}
        ]
        if node.workload == "broadcast":
            others = {name: [other for other in names if other != name] for name in names}
            greetings.append({"type": "topology", "topology": others})
        host, port = self._server.server_address[:2]
        plan = NodeLaunch(
            name=node.name,
            listen=f"{LOOPBACK}:{node.port()}",
            program=program,
            greetings=greetings,
            ways={**node.peers, **dict.fromkeys(self._server.services, f"{host!s}:{port}")},
        )
        return [sys.executable, "-m", HOST, "--plan", msgspec.json.encode(plan).decode()]

    def close(self) -> None:
        """Stop the server of Maelstrom's built-in services, such as ``lin-kv``."""
        self._server.shutdown()
        self._server.server_close()


class _Services(socketserver.ThreadingTCPServer):
    """A server that answers the nodes' requests to Maelstrom's services, one at a time."""

    daemon_threads = True
    block_on_close = False

    def __init__(self) -> None:
        super().__init__((LOOPBACK, 0), _Connection)
        # A fixed seed will do: the services' choices depend on the run's timing anyway.
        self.services: Final = all_services(random.Random(0))
        self._turn = threading.Lock()

    def answer(self, message: Mapping[str, Any]) -> dict[str, Any]:
        """Return the message that answers ``message``."""
        body = message["body"]
        try:
            with self._turn:
                answer = self.services[message["dest"]](message["src"], body)
        except (LookupError, TypeError) as problem:
            answer = error(MALFORMED, f"{type(problem).__name__}: {problem}")
        if "msg_id" in body:
            answer["in_reply_to"] = body["msg_id"]
        return {"src": message["dest"], "dest": message["src"], "body": answer}


class _Connection(socketserver.StreamRequestHandler):
    server: _Services

    def handle(self) -> None:
        for line in self.rfile:
            self.wfile.write(json.dumps(self.server.answer(json.loads(line))).encode() + b"\n")
