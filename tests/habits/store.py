"""The system file of the store; each habit is an option, and so is the flaw.

hearsay run tests/habits/store.py --set connects=postcards --set writes=mapped --faults power
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Final

from hearsay import (
    Add,
    Call,
    Command,
    Defaults,
    Failed,
    Files,
    Indeterminate,
    Node,
    Ok,
    Outcome,
    Read,
    System,
)
from tests.habits.server import connect, exchange
from tests.habits.storage import APPENDING, REPLACING

HABITS: Final[dict[str, tuple[object, ...]]] = {
    "connects": ("kept", "own-links", "brief", "postcards", "direct", "unix"),
    "serves": ("threads", "forks"),
    "computes_ms": (0, 0, 0, 30),
    "sheds_load": (False, False, True),
    "starts": ("at-once", "listens-late", "warms-up", "locked"),
    "writes": (*APPENDING, *REPLACING),
    "probes": (False, True),
    "leases": (False, True),
}
"""The values of each habit; a frequent one is listed twice."""


class Client:
    def __init__(self, node: Node) -> None:
        self._link = connect(f"{node.host}:{node.port()}")
        self._link.settimeout(5)

    def ask(self, *request: object) -> object:
        try:
            return exchange(self._link, *request)
        except ValueError as error:
            raise ConnectionResetError("the node hung up") from error

    def call(self, call: Call) -> Outcome:
        assert isinstance(call, Add | Read)
        is_read = isinstance(call, Read)
        elements = [call.element] if isinstance(call, Add) else []
        match self.ask("read" if is_read else "add", call.key, elements):
            case list() as found:
                return Ok(tuple(found)) if is_read else Ok()
            case "refused":
                return Failed("refused")
            case other:
                return Indeterminate(str(other))

    def close(self) -> None:
        self._link.close()


class Store(System):
    workloads = ("set-full",)
    defaults = Defaults(nodes=3, time_s=8)
    stall_max_s = 4
    recovery_timeout_s = 15

    connects: str = "kept"
    serves: str = "threads"
    computes_ms: int = 0
    sheds_load: bool = False
    starts: str = "at-once"
    writes: str = "fsync"
    probes: bool = False
    leases: bool = False
    flaw: str = "none"

    @property
    def files(self) -> Files:  # type: ignore[override]
        # Only a file that is always replaced as a whole shows all damage.
        damage = ("flip-bit", "zero-block") if self.writes in REPLACING else False
        return Files(syncs_directories=True, tolerates_damage=damage)

    def command(self, node: Node) -> Command:
        peers = {peer: node.address_of(peer) for peer in node.peers}
        given = {name: getattr(self, name) for name in (*HABITS, "flaw")} | {
            "name": node.name,
            "host": node.host,
            "port": node.port(),
            "shared": str(node.shared_directory),
            "peers": dict(node.peers) if self.connects == "own-links" else peers,
            "is_restart": node.starts > 0,
        }
        arguments = [sys.executable, "-SB", "-m", "tests.habits.server", json.dumps(given)]
        return Command(arguments, env={"PYTHONPATH": str(Path(__file__).parents[2])})

    def connect(self, node: Node) -> Client:
        return Client(node)

    def ready(self, node: Node) -> object:
        client = Client(node)
        try:
            return client.ask("unlock" if self.starts == "locked" else "ready")
        finally:
            client.close()


system = Store()
