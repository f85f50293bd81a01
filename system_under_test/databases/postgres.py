"""PostgreSQL: one node, or a primary with replicas; each isolation level works as documented.

    hearsay run --system postgres --faults kill

The first of several nodes is the primary, and the others follow it.  Workloads may use reads,
writes and transactions.  Repeatable read is snapshot isolation here, so it allows write skew,
which --consistency-model serializable reports.

The setting reads=replica lets replicas execute read-only transactions.  Replicas are
behind the primary, so their answers may be stale.

With fsync=off or synchronous_commit=off, --faults power loses acknowledged commits.
"""

from collections.abc import Sequence
from subprocess import check_output
from typing import Any, Literal

import psycopg

from hearsay import (
    STEP_WORKLOADS,
    Call,
    Campaign,
    Clients,
    Defaults,
    Files,
    Logs,
    Node,
    Outcome,
    Read,
    Replicated,
    Scan,
    Step,
    Txn,
    Write,
    fault,
    find_program,
    in_steps,
)

GUARANTEES = {
    "read-committed": "read-committed",
    "repeatable-read": "strong-snapshot-isolation",
    "serializable": "serializable",
}


def open_connection(address: str, isolation: str = "read-committed") -> Any:
    host, port = address.split(":")
    connection = psycopg.connect(host=host, port=port, user="postgres")
    connection.isolation_level = psycopg.IsolationLevel[isolation.replace("-", "_").upper()]
    return connection


def query(node: Node, statement: str, *arguments: object, timeout_s: int = 3) -> Any:
    """Execute one statement at this very node; return its first value, if it has one."""
    with psycopg.connect(
        host=node.host,
        port=node.port(),
        user="postgres",
        autocommit=True,
        connect_timeout=timeout_s,
        options=f"-c statement_timeout={timeout_s}s",
    ) as connection:
        cursor = connection.execute(statement, arguments)
        return cursor.fetchall()[0][0] if cursor.description else None


class Client:
    def __init__(self, node: Node, primary: str, isolation: str, reads: str) -> None:
        self.writer = self.reader = self.connection = open_connection(primary, isolation)
        self.node_name = node.name
        self.primary = next(name for name in node.members if node.address_of(name) == primary)
        if reads == "replica":  # Replicas do not support serializable transactions.
            replica_isolation = isolation.replace("serializable", "repeatable-read")
            self.reader = open_connection(f"{node.host}:{node.port()}", replica_isolation)

    def call(self, call: Call) -> Outcome:
        steps = call.micro if isinstance(call, Txn) else (call,)
        only_reads = all(isinstance(step, Read | Scan) for step in steps)
        self.connection = self.reader if only_reads else self.writer
        # Hearsay reads `asked` after each call, to learn which node has got it.
        self.asked = self.primary if self.connection is self.writer else self.node_name
        with self.connection.transaction():
            return in_steps(call, self.step)

    def step(self, step: Step) -> object:
        run = self.connection.execute
        match step:
            case Read(key=key):
                row = run("select number, list from kv where k = %s", [key]).fetchone()
                number, elements = row or (None, None)
                return number if elements is None else elements
            case Scan(key=key, end=end):
                return run("select k, number from kv where k >= %s and k < %s", [key, end])
            case Write(key=key, value=None):
                run("delete from kv where k = %s", [key])
            case Write(key=key, value=value):
                # An upsert alone ignores the snapshot, so it would not notice a concurrent delete.
                if not run("update kv set number = %s where k = %s", [value, key]).rowcount:
                    run(
                        "insert into kv (k, number) values (%s, %s)"
                        " on conflict (k) do update set number = excluded.number",
                        [key, value],
                    )
            case _:  # Append or Add
                run(
                    "insert into kv (k, list) values (%s, array[%s::bigint])"
                    " on conflict (k) do update set list = kv.list || excluded.list",
                    [step.key, step.element],
                )
        return None  # A write has no answer.

    def close(self) -> None:
        self.writer.close()
        self.reader.close()


class Postgres(Replicated):
    automatic_failover = False
    user = "postgres"  # PostgreSQL refuses to run as root.
    files = Files(targets=("data/pg_wal/*",))
    logs = Logs(alarms=("PANIC:",))
    # Serialization failures and deadlocks were rolled back.
    clients = Clients(refusals=("40001", "40P01"))
    defaults = Defaults(nodes=1)
    campaign = Campaign(nodes=(1, 2), variants={"isolation": ("repeatable-read",)})

    isolation: Literal["read-committed", "repeatable-read", "serializable"] = "serializable"
    reads: Literal["primary", "replica"] = "primary"
    fsync: bool = True
    synchronous_commit: bool = True

    @property
    def promises(self) -> str:
        if self.reads == "replica" and self.isolation != "read-committed":
            return "snapshot-isolation"
        return GUARANTEES[self.isolation]

    @property
    def workloads(self) -> list[str]:  # type: ignore[override]
        names = dict.fromkeys(("append", "set-full", "wr", "phantom", *STEP_WORKLOADS))
        # This one demands serializability, whatever is promised.
        return [name for name in names if name != "insert" or self.promises == "serializable"]

    def primary_of(self, node: Node) -> str:
        """Return the address of the primary."""
        return node.address_of("n0")

    def describe_version(self) -> str:
        server = find_program("postgres", package="postgresql")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[str]:
        server = find_program("postgres", package="postgresql")
        data = node.directory / "data"
        # At the beginning, `install` makes the data of all nodes.  A replica needs a copy of its
        # own only after a fault has wiped its disk.
        if not node.starts and node.name == "n0":
            self.install(node)
        elif not node.starts and node.wipes:
            copy = find_program("pg_basebackup", package="postgresql")
            source = f"postgresql://postgres@{self.primary_of(node)}"
            node.run(copy, "-d", source, "-D", data, "-R", "--no-sync", "--checkpoint=fast")
        (data / "postmaster.pid").unlink(missing_ok=True)  # A power loss may have emptied it.
        settings = {
            "listen_addresses": node.host,
            "port": node.port(),
            "unix_socket_directories": "",
            "dynamic_shared_memory_type": "mmap",  # A kill would leave files in /dev/shm.
            "fsync": self.fsync,
            "synchronous_commit": self.synchronous_commit,
            "deadlock_timeout": "50ms",  # Abort a deadlock before its clients time out.
            # After a crash, sync the file system at once, and not a thousand files one by one.
            "recovery_init_sync_method": "syncfs",
            # Keep enough WAL for a replica that was cut off, and let the replica retry quickly.
            "wal_keep_size": "1GB",
            "wal_retrieve_retry_interval": "100ms",
            "primary_conninfo": f"postgresql://postgres@{node.address_of('n0')}",
        }
        return [server, "-D", str(data), *(f"--{name}={value}" for name, value in settings.items())]

    def install(self, primary: Node) -> None:
        """Create the data of the primary; at the beginning, give each replica a copy."""
        initdb, data = find_program("initdb", package="postgresql"), primary.directory / "data"
        options = ("--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync")
        primary.run(initdb, "-D", data, "--username=postgres", *options)
        with (data / "pg_hba.conf").open("a") as rules:  # Other hosts may connect, too.
            rules.write("host all,replication all samenet trust\n")
        if primary.wipes:
            return  # The replicas have their data already.
        for replica in primary.peers:
            copy = primary.directory.with_name(replica) / "data"
            primary.run("cp", "-a", data, copy)
            primary.run("touch", copy / "standby.signal")

    def connect(self, node: Node) -> Client:
        return Client(node, self.primary_of(node), self.isolation, self.reads)

    def ready(self, node: Node) -> None:
        query(node, "select 1")

    def setup(self, nodes: Sequence[Node]) -> None:
        table = "kv (k text primary key, number bigint, list bigint[])"
        query(nodes[0], f"create table {table}", timeout_s=20)

    def leader(self, nodes: Sequence[Node]) -> Node:
        return nodes[0]

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        """Say which replica lags behind the primary; return ``None`` if all have caught up."""
        primary, *replicas = nodes
        flush_lsn = query(primary, "select pg_current_wal_flush_lsn()")
        for replica in replicas:
            if not query(replica, "select pg_last_wal_replay_lsn() >= %s::pg_lsn", flush_lsn):
                return f"{replica.name} has not caught up with {primary.name}"
        return None

    @fault
    def checkpoint(self, node: Node) -> None:
        """The node writes all changed pages to disk."""
        query(node, "checkpoint")

    @fault(target="leader")
    def vacuum_full(self, node: Node) -> None:
        """The primary rewrites the table, and serves nobody meanwhile."""
        query(node, "vacuum full kv")

    @fault(target="leader")
    def reindex(self, node: Node) -> None:
        """The primary builds a new index of the keys, while clients go on."""
        query(node, "reindex table concurrently kv")

    @fault(target="leader")
    def switch_wal(self, node: Node) -> None:
        """The primary begins a new file of its write-ahead log."""
        query(node, "select pg_switch_wal()")


system = Postgres()
