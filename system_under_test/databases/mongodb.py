"""MongoDB: a replica set, used as applications use it: the driver finds the primary by itself.

    hearsay run --system mongodb --faults partition,kill

With this file's defaults, each document is linearizable and transactions have snapshot isolation.
To see acknowledged writes rolled back, use --set w=1 --set reads=local --workload set-full.
To see transactions at the default concerns, use --set transactions=default --workload append.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from subprocess import check_output
from typing import Any, Literal

from bson import Timestamp
from pymongo import MongoClient, WriteConcern
from pymongo.client_session import ClientSession
from pymongo.errors import DuplicateKeyError, PyMongoError, ServerSelectionTimeoutError
from pymongo.read_concern import ReadConcern

from hearsay import (
    Call,
    Campaign,
    Clients,
    CompareAndSet,
    Defaults,
    Failed,
    Files,
    LogEntry,
    Logs,
    Node,
    Ok,
    Outcome,
    Read,
    Reconfigurable,
    Replicated,
    Scan,
    Status,
    Step,
    Txn,
    Write,
    fault,
    find_program,
    in_steps,
)

# Even a deposed primary confirms a write that changes nothing.  So this makes every write change
# its document.
BUMP_VERSION = {"$inc": {"version": 1}}
OPLOG_WINDOW_S = 10
"""Each poll reads the entries of this many seconds from the end of the oplog."""


class Client:
    def __init__(self, node: Node, system: MongoDB) -> None:
        self.names = {node.address_of(name): name for name in node.members}
        self.mongo = connect_replica_set(node, serverSelectionTimeoutMS=500, socketTimeoutMS=5000)
        self.documents = self.mongo.hearsay.get_collection(
            "documents",
            read_concern=ReadConcern(system.reads),
            write_concern=WriteConcern(int(system.w) if system.w.isdecimal() else system.w),
        )
        # A transaction ignores the concerns of its collections.
        self.concerns: dict[str, Any] = {}
        if system.transactions == "snapshot":
            self.concerns["read_concern"] = ReadConcern("snapshot")
            self.concerns["write_concern"] = WriteConcern("majority")

    def call(self, call: Call) -> Outcome:
        try:
            match call:
                case Txn():
                    return self.transact(call)
                case CompareAndSet():
                    return self.compare_and_set(call)
                case _:
                    return in_steps(call, self.step)
        finally:
            # Hearsay reads `asked` after each call, to learn which node has got it.
            # `mongo.primary` would wait for a primary, and raise if none comes.
            servers = self.mongo.topology_description.server_descriptions()
            for (host, port), server in servers.items():
                if server.is_writable:
                    self.asked = self.names[f"{host}:{port}"]

    def transact(self, call: Txn) -> Outcome:
        with self.mongo.start_session() as session:
            session.start_transaction(**self.concerns)
            try:
                outcome = in_steps(call, partial(self.step, session=session))
            except PyMongoError as error:
                return Failed(f"not committed: {type(error).__name__}")
            session.commit_transaction()  # Even reads are safe only once this has succeeded.
            return outcome

    def compare_and_set(self, call: CompareAndSet) -> Outcome:
        with suppress(DuplicateKeyError):  # The key was expected to be new.
            result = self.documents.update_one(
                {"_id": call.key, "value": call.expected},
                {"$set": {"value": call.replacement}, **BUMP_VERSION},
                upsert=call.expected is None,
            )
            if result.matched_count or result.did_upsert:
                return Ok(call.expected)
        return Failed("it has another value")

    def step(self, step: Step, session: ClientSession | None = None) -> object:
        document = {"_id": step.key}
        if isinstance(step, Read):
            return (self.documents.find_one(document, session=session) or {}).get("value")
        if isinstance(step, Scan):
            found = self.documents.find(
                {"_id": {"$gte": step.key, "$lt": step.end}}, session=session
            )
            return [(row["_id"], row["value"]) for row in found]
        if isinstance(step, Write) and step.value is None:
            return self.documents.delete_one(document, session=session)
        if isinstance(step, Write):
            change: dict[str, Any] = {"$set": {"value": step.value}, **BUMP_VERSION}
        else:
            change = {"$push": {"value": step.element}}
        return self.documents.update_one(document, change, upsert=True, session=session)

    def close(self) -> None:
        self.mongo.close()


class MongoDB(Replicated, Reconfigurable):
    network = "hosts"
    ports = {"client": 27017}
    clients = Clients(
        smart=True,
        refusals=(ServerSelectionTimeoutError,),  # No primary was found, so nothing was sent.
    )
    outlives_removal = True
    defaults = Defaults(timeout_ms=2000)
    workloads = ("register", "set-full", "append", "wr", "phantom", "set")
    campaign = Campaign(nodes=(3, 5), variants={"election_ms": (500, 2000)})
    promises = "strong-snapshot-isolation"  # For a single document, that is linearizability.
    files = Files(targets=("journal/WiredTigerLog.*",))
    # Other fatal lines are right on a full disk, and the crash that follows them is seen anyway.
    logs = Logs(alarms=("Invariant failure",))

    w: str = "majority"
    reads: Literal["linearizable", "majority", "local"] = "linearizable"
    transactions: Literal["snapshot", "default"] = "snapshot"
    election_ms: int = 1000  # MongoDB's own ten seconds are longer than most faults last.

    def describe_version(self) -> str:
        server = find_program("mongod", package="mongodb", installer="conda install -c conda-forge")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[str]:
        return [
            find_program("mongod", package="mongodb", installer="conda install -c conda-forge"),
            *("--replSet", "hearsay", "--bind_ip", node.host, "--port", str(node.port())),
            *("--dbpath", str(node.directory), "--oplogSize", "50"),
            *("--wiredTigerCacheSizeGB", "0.25"),
            *("--setParameter", "diagnosticDataCollectionEnabled=false"),
            # The transaction of a lost client would lock its documents for a minute.
            *("--setParameter", "transactionLifetimeLimitSeconds=3"),
            "--nounixsocket",  # All hosts share /tmp.
        ]

    def connect(self, node: Node) -> Client:
        return Client(node, self)

    def setup(self, nodes: Sequence[Node]) -> None:
        settings = {
            "electionTimeoutMillis": self.election_ms,
            "heartbeatIntervalMillis": self.election_ms // 5,
            "catchUpTimeoutMillis": 100,
        }
        config = {
            "_id": "hearsay",
            "members": list(map(member_config, nodes)),
            "settings": settings,
        }
        with connect_direct(nodes[0], timeout_s=30) as mongo:
            mongo.admin.command("replSetInitiate", config)
        # Before version 4.4, a transaction cannot create its collection; this write does.
        with connect_replica_set(nodes[0], retryWrites=True, w="majority") as mongo:
            mongo.hearsay.documents.insert_one({"_id": "setup"})

    def status(self, node: Node) -> Iterator[Status]:
        with connect_direct(node) as mongo:
            while True:
                state = mongo.admin.command("replSetGetStatus")
                yield Status(
                    # A node reports no positive term until it has loaded its term.
                    term=state["term"] if state["term"] > 0 else None,
                    role="primary" if state["myState"] == 1 else "secondary",
                    commit_index=oplog_index(state["optimes"]["lastCommittedOpTime"]["ts"]),
                )

    def log(self, node: Node) -> list[LogEntry]:
        with connect_direct(node) as mongo:
            oplog = mongo.local["oplog.rs"]
            last = oplog.find_one(sort=[("$natural", -1)]) or {"ts": Timestamp(OPLOG_WINDOW_S, 0)}
            since = Timestamp(last["ts"].time - OPLOG_WINDOW_S, 0)
            # The first entry, which initiates the replica set, has no term.
            entries = oplog.find({"ts": {"$gte": since}, "t": {"$gt": 0}}, ["ts", "t", "o", "o2"])
            return [
                LogEntry(oplog_index(entry.pop("ts")), entry.pop("t"), str(entry))
                for entry in entries
            ]

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        primaries = set()
        for node in nodes:
            with connect_direct(node) as mongo:
                state = mongo.admin.command("isMaster")  # Version 4.2.6 does not know "hello".
            if not (state["ismaster"] or state["secondary"]):
                return f"{node.name} is neither primary nor secondary"
            primaries.add(state.get("primary"))
        if len(primaries) > 1 or None in primaries:
            return "the nodes do not agree on a primary"
        return None

    # --- what operators do -----------------------------------------------------

    @fault(target="leader")
    def step_down(self, node: Node) -> None:
        """The primary steps down, and does not stand for election for two seconds."""
        with connect_direct(node, timeout_s=5) as mongo:
            mongo.admin.command("replSetStepDown", 2, secondaryCatchUpPeriodSecs=1)

    @fault
    def compact(self, node: Node) -> None:
        """The node rewrites its collection, to give free space back."""
        with connect_direct(node, timeout_s=5) as mongo:
            mongo.hearsay.command("compact", "documents", force=True)

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None:
        with suppress(PyMongoError):
            self.step_down(node)  # A primary cannot remove itself; any other node refuses this.
        reconfigure(nodes, lambda members: members - {node.name})

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None:
        reconfigure(nodes, lambda members: members | {node.name})


def connect_replica_set(node: Node, **options: Any) -> MongoClient[Any]:
    """Return a client that follows the primary."""
    # With retries, an error of the second try would hide that the first was sent.
    options = {"retryWrites": False, "heartbeatFrequencyMS": 500, **options}
    addresses = [node.address_of(name) for name in node.members]
    return MongoClient(addresses, replicaSet="hearsay", **options)


def connect_direct(node: Node, timeout_s: float = 1) -> MongoClient[Any]:
    """Return a client of this very node, be it primary or not."""
    return MongoClient(node.host, node.port(), directConnection=True, timeoutMS=timeout_s * 1000)


def member_config(node: Node) -> dict[str, Any]:
    return {"_id": list(node.members).index(node.name), "host": node.address_of(node.name)}


def reconfigure(nodes: Sequence[Node], change: Callable[[set[str]], set[str]]) -> None:
    """Replace the members of the replica set by what ``change`` makes of their names."""
    with connect_replica_set(nodes[0], timeoutMS=5000) as mongo:
        config = mongo.admin.command("replSetGetConfig")["config"]
        old = {nodes[member["_id"]].name for member in config["members"]}
        new = change(old)
        if new != old:
            members = [member_config(node) for node in nodes if node.name in new]
            config.update(members=members, version=config["version"] + 1)
            mongo.admin.command("replSetReconfig", config)


def oplog_index(timestamp: Timestamp) -> int:
    """Return a number that orders the oplog's entries as their timestamps do."""
    return timestamp.time << 32 | timestamp.inc


system = MongoDB()
