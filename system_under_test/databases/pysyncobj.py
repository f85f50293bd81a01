"""PySyncObj: a Raft library for Python, here with a small key-value store on top.

    hearsay run --system pysyncobj --faults partition,kill

Every call goes through the log, reads included, so the store should be linearizable.  The library
never syncs its files, so it cannot survive a power loss.  To see a deposed leader acknowledge
writes that were never committed, use --set compaction=10 --faults partition --timeout 5s.

This file is also the server: each node runs it as a script.
"""

import json
import logging
import pickle
import socket
import sys
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any
from zlib import crc32

from pysyncobj import (
    FAIL_REASON,
    SyncObj,
    SyncObjConf,
    SyncObjConsumer,
    SyncObjException,
    TcpUtility,
    replicated,
)
from pysyncobj.utility import UtilityException
from pysyncobj.version import VERSION

from hearsay import (
    Add,
    Append,
    Call,
    Campaign,
    Clients,
    Failed,
    Files,
    Indeterminate,
    Logs,
    Node,
    Ok,
    Outcome,
    Read,
    Reconfigurable,
    Replicated,
    Status,
    Step,
    Write,
    fault,
    in_steps,
)

ROLES = ("follower", "candidate", "leader")
REASONS = {code: name for name, code in vars(FAIL_REASON).items() if name.isupper()}


class Store(SyncObjConsumer):  # type: ignore[misc]  # The library declares no types.
    """The replicated state.  Snapshots hold the attributes that are set after `super()`."""

    def __init__(self) -> None:
        super().__init__()
        self.values: dict[str, Any] = {}
        self.digest = 0  # A checksum of all calls so far.

    @replicated  # type: ignore[untyped-decorator]
    def execute(self, call: Call) -> Outcome:
        self.digest = crc32(repr(call).encode(), self.digest)
        return in_steps(call, self.step)

    def step(self, step: Step) -> object:
        value = self.values.get(step.key)
        if isinstance(step, Write):
            self.values[step.key] = step.value
        elif isinstance(step, Append | Add):
            self.values[step.key] = [*(value or ()), step.element]
        return value


class Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def __init__(self, host: str, port: int, me: str, members: list[str], conf: Any) -> None:
        super().__init__((host, port), Handler)
        self.store = Store()
        self.status: Status | None = None
        self.raft = SyncObj(me, members, SyncObjConf(**conf), consumers=[self.store])
        # Only the library's own thread sees an index and the state that belongs to it.
        self.raft.addOnTickCallback(self.update_status)

    def update_status(self) -> None:
        state = self.raft.getStatus()
        self.status = Status(
            term=state["raft_term"],
            role=ROLES[state["state"]],
            commit_index=state["commit_idx"],
            applied_index=state["last_applied"],
            digest=self.store.digest,
        )

    def answer(self, request: Call | str) -> object:
        if request == "status":
            return self.status
        if request == "compact":
            return self.raft.forceLogCompaction()
        try:
            return self.store.execute(request, sync=True, timeout=30)
        except SyncObjException as error:
            reason = REASONS.get(error.errorCode, error.errorCode)
            # DISCARDED says that another entry was committed in the place of this one.
            return Failed(reason) if reason == "DISCARDED" else Indeterminate(reason)


class Handler(StreamRequestHandler):
    server: Server

    def handle(self) -> None:
        with suppress(EOFError, OSError, pickle.UnpicklingError):  # The client has left.
            while True:
                request = pickle.load(self.rfile)  # noqa: S301  As the library does on its port.
                self.wfile.write(pickle.dumps(self.server.answer(request)))


class Client:
    def __init__(self, node: Node, timeout_s: float = 35) -> None:
        self.connection = socket.create_connection((node.host, node.port()), timeout_s)

    def call(self, call: Call | str) -> Any:
        self.connection.sendall(pickle.dumps(call))
        with self.connection.makefile("rb") as answer:
            if not answer.peek():
                raise ConnectionResetError("the connection ended before the answer came")
            return pickle.load(answer)  # noqa: S301  It comes from the server above.

    def close(self) -> None:
        self.connection.close()


def rpc(node: Node, request: Call | str) -> Any:
    with closing(Client(node, timeout_s=2)) as client:
        return client.call(request)


def admin_command(node: Node, *command: str) -> Any:
    """Send a command as the library's tool `syncobj_admin` does."""
    utility, peer = TcpUtility(timeout=3), f"{node.host}:{node.port('peer')}"
    for _ in range(50):  # A leader refuses while it is new, or while its successor lacks an entry.
        try:
            answer = utility.executeCommand(peer, list(command))
        except UtilityException as error:
            raise ConnectionError(error) from error
        if not str(answer).startswith("FAIL"):
            return answer
        time.sleep(0.02)
    raise RuntimeError(f"{node.name} refused to {command[0]}")


def leader_of(nodes: Sequence[Node]) -> Node:
    terms = {}
    for node in nodes:
        with suppress(OSError):
            if (status := rpc(node, "status")) and status.role == "leader":
                terms[status.term] = node
    if not terms:
        raise RuntimeError("no node leads")
    return terms[max(terms)]  # A leader that is cut off keeps its role for 30 s.


def address(node: Node) -> str:
    """Return the address by which the library knows `node`."""
    return node.address_of(node.name, "peer")


class PySyncObj(Replicated, Reconfigurable):
    ports = ("client", "peer")
    workloads = ("list", "register", "append", "set-full", "counter")
    promises = "linearizable"
    clients = Clients(interleaves_transactions=False)
    files = Files(durable=("journal*", "dump*"))
    logs = Logs(alarms=("failed _onTick", "failed to load full dump"))
    campaign = Campaign(
        nodes=(3, 5), variants={"compaction": (10, 100)}, tolerates=lambda kind: kind != "power"
    )
    compaction: int = 5000  # A node takes a snapshot when its log has more entries than this.

    def describe_version(self) -> str:
        return str(VERSION)

    def command(self, node: Node) -> list[str]:
        conf = {
            "bindAddress": f"{node.host}:{node.port('peer')}",
            "journalFile": "journal",
            "fullDumpFile": "dump",
            "logCompactionMinEntries": self.compaction,
            "dynamicMembershipChange": True,
            "connectionRetryTime": 0.3,  # The default of 5 s is longer than most faults last.
        }
        members = [node.address_of(name, "peer") for name in node.members]
        arguments = json.dumps([node.host, node.port(), address(node), members, conf])
        # Without -P, a file of this name would import itself instead of the library.
        return [sys.executable, "-P", __file__, arguments]

    def connect(self, node: Node) -> Client:
        return Client(node)

    def ready(self, node: Node) -> bool:
        return isinstance(rpc(node, Read("ready")), Ok)

    def status(self, node: Node) -> Status | None:
        status: Status | None = rpc(node, "status")
        return status

    def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
        if not hasattr(SyncObj, "transferLeadership"):
            raise RuntimeError("this version of PySyncObj cannot transfer the leadership")
        admin_command(leader_of(nodes), "transfer", address(node))

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None:
        leader = leader_of(nodes)
        if leader == node:  # It refuses to remove itself.
            leader = next(other for other in nodes if other != node)
            self.transfer_leadership(leader, nodes)
        admin_command(leader, "remove", address(node))

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None:
        leader = leader_of(nodes)
        partner = f"partner_node_status_server_{address(node)}"
        if leader != node and partner not in admin_command(leader, "status"):
            admin_command(leader, "add", address(node))

    @fault
    def compact(self, node: Node) -> None:
        """The node takes a snapshot, and drops the log before it."""
        rpc(node, "compact")


system = PySyncObj()

if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    Server(*json.loads(sys.argv[1])).serve_forever()
