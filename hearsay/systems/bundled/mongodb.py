"""MongoDB: a replica set, used as applications use it: the driver finds the primary by itself.

    hearsay run --system mongodb --faults partition,kill

With majority writes and linearizable reads, each document is linearizable.  To see acknowledged
writes rolled back, use --set w=1 --set reads=local --workload set-full --faults partition.
"""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal

from pymongo import MongoClient
from pymongo.errors import DuplicateKeyError, ServerSelectionTimeoutError

from hearsay import (
    Add,
    Call,
    CompareAndSet,
    Failed,
    Node,
    Ok,
    Outcome,
    Read,
    Status,
    System,
    Write,
    find_program,
)

CHANGE = {"$inc": {"version": 1}}  # Even a deposed primary confirms a write that changes nothing.


class Client:
    def __init__(self, node: Node, w: str, reads: str) -> None:
        self.names = {node.address_of(name): name for name in node.members}
        self.mongo: MongoClient[Any] = MongoClient(
            f"mongodb://{','.join(self.names)}/?replicaSet=hearsay&w={w}&readConcernLevel={reads}",
            retryWrites=False,  # Or an error of the second try would hide that the first was sent.
            heartbeatFrequencyMS=500,
            serverSelectionTimeoutMS=500,
            socketTimeoutMS=5000,
        )
        self.documents = self.mongo.hearsay.documents

    def call(self, call: Call) -> Outcome:
        try:
            return self.execute(call)
        finally:
            if primary := self.mongo.primary:
                self.asked = self.names[f"{primary[0]}:{primary[1]}"]

    def execute(self, call: Call) -> Outcome:
        update = self.documents.update_one
        match call:
            case Read(key=key):
                return Ok(((self.documents.find_one({"_id": key}) or {}).get("value"),))
            case Write(key=key, value=value):
                update({"_id": key}, {"$set": {"value": value}, **CHANGE}, upsert=True)
            case Add(key=key, element=element):
                update({"_id": key}, {"$push": {"value": element}}, upsert=True)
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                change = {"$set": {"value": replacement}, **CHANGE}
                with suppress(DuplicateKeyError):  # The key was expected to be new.
                    done = update({"_id": key, "value": expected}, change, upsert=expected is None)
                    if done.matched_count or done.did_upsert:
                        return Ok((expected,))
                return Failed("it has another value")
            case _:
                raise NotImplementedError(call)
        return Ok()

    def close(self) -> None:
        self.mongo.close()


def direct(node: Node, seconds: float) -> MongoClient[Any]:
    """Return a client of this very node, be it primary or not."""
    options = f"directConnection=true&timeoutMS={seconds * 1000:.0f}"
    return MongoClient(f"mongodb://{node.host}:{node.port()}/?{options}")


def ask(node: Node, command: str, argument: object = 1, seconds: float = 10) -> dict[str, Any]:
    with direct(node, seconds) as mongo:
        return mongo.admin.command(command, argument)


class MongoDB(System):
    network = "hosts"
    ports = {"client": 27017}
    smart_clients = True
    workloads = ("register", "set", "set-full")
    promises = "linearizable"
    refusals = (ServerSelectionTimeoutError,)  # No primary was found, so nothing was sent.
    log_alarms = ('"s":"F"',)  # The severity "fatal".
    w: str = "majority"
    reads: Literal["linearizable", "majority", "local"] = "linearizable"

    def __init__(self) -> None:
        self._pollers: dict[Path, MongoClient[Any]] = {}  # A new client for each poll is too slow.

    def command(self, node: Node) -> list[str]:
        return [
            find_program("mongod", package="mongodb", installer="conda install -c conda-forge"),
            *("--replSet", "hearsay", "--bind_ip", node.host, "--port", str(node.port())),
            *("--dbpath", str(node.directory), "--oplogSize", "50"),
            *("--wiredTigerCacheSizeGB", "0.25"),
            "--nounixsocket",  # All hosts share /tmp.
        ]

    def connect(self, node: Node) -> Client:
        return Client(node, self.w, self.reads)

    def setup(self, nodes: Sequence[Node]) -> None:
        members = [{"_id": n, "host": it.address_of(it.name)} for n, it in enumerate(nodes)]
        # By default, a failover takes ten seconds: longer than most faults last.
        settings = {
            "electionTimeoutMillis": 1000,
            "heartbeatIntervalMillis": 200,
            "catchUpTimeoutMillis": 100,
        }
        config = {"_id": "hearsay", "members": members, "settings": settings}
        ask(nodes[0], "replSetInitiate", config)

    def teardown(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            if node.directory in self._pollers:
                self._pollers.pop(node.directory).close()

    def status(self, node: Node) -> Status:
        if node.directory not in self._pollers:
            self._pollers[node.directory] = direct(node, seconds=1)
        state = self._pollers[node.directory].admin.command("replSetGetStatus")
        role = "primary" if state["myState"] == 1 else "secondary"
        return Status(term=max(0, state.get("term", 0)), role=role)

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        states = [ask(node, "hello", seconds=1) for node in nodes]
        primaries = {state.get("primary") for state in states}
        if len(primaries) > 1 or None in primaries:
            return "the nodes do not agree on a primary"
        for node, state in zip(nodes, states, strict=True):
            if not (state["isWritablePrimary"] or state["secondary"]):
                return f"{node.name} is neither primary nor secondary"
        return None


system = MongoDB()
