"""ZooKeeper: an ensemble that keeps a tree of small values, and orders all writes.

    hearsay run --system zookeeper --faults partition,kill --at-events

Each node answers reads from its own copy, so a read is linearizable only after a write.
To see stale reads, use --set reads=local --workload register --consistency-model linearizable.
"""

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from socket import create_connection
from subprocess import check_output
from typing import Any, Literal

from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, ConnectionLoss, NodeExistsError, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

from hearsay import (
    Add,
    Call,
    Campaign,
    Clients,
    CompareAndSet,
    Failed,
    Files,
    Logs,
    Node,
    Ok,
    Outcome,
    Read,
    Reconfigurable,
    Replicated,
    Status,
    Write,
    find_program,
)

BARRIER = "/barrier"  # Not "/": a write to the root can make all nodes report a wrong digest.


class Client:
    """A register is a znode with a value; a set is a znode with a child for each element."""

    def __init__(self, node: Node, reads: str = "local") -> None:
        self.reads, self.has_sets = reads, node.workload.startswith("set")
        retry = {"max_tries": -1, "delay": 0.2, "backoff": 1}  # By default, up to a minute apart.
        self.zk = KazooClient(f"{node.host}:{node.port()}", timeout=4, connection_retry=retry)
        self.zk.start(timeout=1)

    def call(self, call: Call) -> Outcome:
        if not self.zk.connected:  # Kazoo would hold the request back until it is connected again.
            return Failed("not connected")
        answers = self.execute(call)
        return Ok(*answers, version=self.zk.last_zxid)  # Each reply names the server's last write.

    def execute(self, call: Call) -> tuple[object, ...]:
        match call:
            case Read(key=key) if self.has_sets:
                self.read_barrier()
                children = self.zk.get_children(key) if self.zk.exists(key) else ()
                return (sorted(map(int, children)),)
            case Read(key=key):
                return (self.read(key)[0],)
            case Add(key=key, element=element):
                self.zk.create(f"{key}/{element}", makepath=True)
            case Write(key=key, value=value):
                self.write(key, value, version=-1 if self.zk.exists(key) else None)
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                old_value, version = self.read(key)
                if old_value == expected:
                    self.write(key, replacement, version)
                return (old_value,)
            case _:
                raise NotImplementedError(call)
        return ()

    def read_barrier(self) -> None:
        if self.reads == "after-write":
            self.zk.set(BARRIER, b"")
        elif self.reads == "after-sync":  # This asks no quorum, so a deposed leader may answer.
            self.zk.sync("/")

    def read(self, key: str) -> tuple[Any, int | None]:
        """Return the value and its version, or twice `None` if there is no such znode."""
        self.read_barrier()
        try:
            data, stat = self.zk.get(key)
        except NoNodeError:
            return None, None
        return json.loads(data), stat.version

    def write(self, key: str, value: object, version: int | None) -> None:
        """Write if the znode still has this version; -1 matches any, and `None` creates it."""
        if version is None:
            self.zk.create(key, json.dumps(value).encode())
        else:
            self.zk.set(key, json.dumps(value).encode(), version)

    def close(self) -> None:
        self.zk.stop()
        self.zk.close()


def server_id(name: str) -> int:
    return int(name.removeprefix("n")) + 1


def server_line(node: Node, name: str) -> str:
    """Return the line that makes `name` a member: "server.1=10.0.0.1:2888:3888;2181"."""
    quorum = node.address_of(name, "quorum")
    return f"server.{server_id(name)}={quorum}:{node.port('election')};{node.port()}"


def is_in_own_config(node: Node) -> bool:
    """Return whether the node is a member by its own files, which ZooKeeper rewrites."""
    if node.starts == 0:
        return False
    config = (node.directory / "zoo.cfg").read_text()
    if members_file := config.partition("dynamicConfigFile=")[2].partition("\n")[0]:
        config = (node.directory / members_file).read_text()
    return f"server.{server_id(node.name)}=" in config


def reconfigure(nodes: Sequence[Node], joining: str | None, leaving: str | None) -> None:
    for node in nodes:
        # The leader's own removal breaks all connections.  It does no harm to ask again.
        with suppress(ConnectionLoss, KazooTimeoutError), closing(Client(node)) as client:
            client.zk.reconfig_async(joining, leaving, None, -1).get(timeout=2)
            return
    raise ConnectionError("no node confirmed the change")


def server_state(node: Node) -> dict[str, str]:
    with create_connection((node.host, node.port()), timeout=1) as connection:
        connection.sendall(b"srvr")
        with connection.makefile() as lines:
            return dict(line.strip().split(": ", 1) for line in lines if ": " in line)


class ZooKeeper(Replicated, Reconfigurable):
    network = "hosts"  # The members replicate their own list, so each must listen where it says.
    ports = {"client": 2181, "quorum": 2888, "election": 3888}
    workloads = ("set-full", "register", "cas-register", "set")
    clients = Clients(refusals=(BadVersionError, NodeExistsError, NoNodeError))
    files = Files(targets=("version-2/log.*",))
    logs = Logs(
        events=("LEADING", "FOLLOWING", "Getting a", "Truncating", "NEWLEADER", "Snapshotting"),
        alarms=("Digests are not matching",),
    )
    campaign = Campaign(variants={"snap_count": (10, 200)}, nodes=(5,))
    reads: Literal["after-write", "after-sync", "local"] = "after-write"
    snap_count: int = 100_000
    fsync: bool = True
    jars: str = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"

    @property
    def promises(self) -> str:
        return "linearizable" if self.reads == "after-write" else "sequential"

    def describe_version(self) -> str:
        java = find_program("java", package="zookeeper")
        main = "org.apache.zookeeper.version.VersionInfoMain"
        return check_output([java, "-cp", self.jars, main], text=True)

    def command(self, node: Node) -> list[str]:
        java = find_program("java", package="zookeeper")
        if not Path(self.jars.partition(":")[0].removesuffix("*")).exists():
            raise FileNotFoundError("ZooKeeper is not installed; try: apt install zookeeper")
        if not is_in_own_config(node):  # A removed node refuses to start until it is listed again.
            self.configure(node)
        return [
            java,
            # These flags trade peak speed for a quick start.
            *("-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:CICompilerCount=1"),
            "-XX:-UsePerfData",  # All hosts share /tmp.
            "-Dorg.slf4j.simpleLogger.showDateTime=true",
            "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
            # Otherwise each poll of the status is logged.
            "-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.NIOServerCnxn=error",
            *("-cp", self.jars, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg"),
        ]

    def configure(self, node: Node) -> None:
        settings = {
            "dataDir": node.directory,
            "forceSync": "yes" if self.fsync else "no",
            "snapCount": self.snap_count,
            "preAllocSize": 256,  # Kilobytes for each log file, instead of 64 MB.
            "maxClientCnxns": 0,
            "admin.enableServer": "false",
            # By default, a failover takes ten seconds: longer than most faults last.
            "tickTime": 200,
            "syncLimit": 5,
            "initLimit": 15,
            "cnxTimeout": 500,
            "fastleader.maxNotificationInterval": 500,
            # Let any client change the members, down to a single one.
            "reconfigEnabled": "true",
            "standaloneEnabled": "false",
            "skipACL": "yes",
        }
        lines = [f"{name}={value}" for name, value in settings.items()]
        lines += (server_line(node, name) for name in node.members)
        (node.directory / "zoo.cfg").write_text("\n".join(lines) + "\n")
        (node.directory / "myid").write_text(str(server_id(node.name)))

    def connect(self, node: Node) -> Client:
        return Client(node, self.reads)

    def ready(self, node: Node) -> bool:
        return self.status(node) is not None

    def setup(self, nodes: Sequence[Node]) -> None:
        with closing(Client(nodes[0])) as client:
            client.zk.create(BARRIER)

    def status(self, node: Node) -> Status | None:
        state = server_state(node)
        if "Node count" not in state:  # It has no leader, or has not caught up with it.
            return None
        zxid = int(state["Zxid"], 16)  # The last applied write; its upper half is the epoch.
        # A write changes the count before the zxid, so they fit only if the zxid stands still.
        digest = state["Node count"] if server_state(node).get("Zxid") == state["Zxid"] else None
        return Status(term=zxid >> 32, role=state["Mode"], applied_index=zxid, digest=digest)

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None:
        reconfigure(nodes, joining=None, leaving=str(server_id(node.name)))

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None:
        reconfigure(nodes, joining=server_line(node, node.name), leaving=None)


system = ZooKeeper()
