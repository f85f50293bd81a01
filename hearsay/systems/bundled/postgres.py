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
from typing import Any, Literal

import psycopg

from hearsay import (
    STEP_WORKLOADS,
    Call,
    Node,
    Outcome,
    Read,
    Step,
    System,
    Txn,
    Write,
    find_program,
    in_steps,
)

PROMISES = {
    "read-committed": "read-committed",
    "repeatable-read": "strong-snapshot-isolation",
    "serializable": "serializable",
}
COPY = 'until [ -e data/PG_VERSION ] || "$0" -d "$1" -D data -R -N -c fast; do sleep 0.2; done'


def open_connection(address: str, isolation: str = "read-committed") -> Any:
    host, port = address.split(":")
    connection = psycopg.connect(host=host, port=port, user="postgres")
    connection.isolation_level = psycopg.IsolationLevel[isolation.replace("-", "_").upper()]
    return connection


class Client:
    def __init__(self, node: Node, primary: str, isolation: str, reads: str) -> None:
        self.writing = self.reading = self.connection = open_connection(primary, isolation)
        self.own, self.primary = node.name, {node.address_of(n): n for n in node.members}[primary]
        if reads == "replica":  # Replicas do not support serializable transactions.
            own = isolation.replace("serializable", "repeatable-read")
            self.reading = open_connection(f"{node.host}:{node.port()}", own)

    def call(self, call: Call) -> Outcome:
        steps = call.micro if isinstance(call, Txn) else (call,)
        only_reads = all(isinstance(step, Read) for step in steps)
        self.connection = self.reading if only_reads else self.writing
        self.asked = self.primary if self.connection is self.writing else self.own
        with self.connection.transaction():
            return in_steps(call, self.step)

    def step(self, step: Step) -> object:
        run = self.connection.execute
        match step:
            case Read(key=key):
                row = run("select number, list from kv where k = %s", [key]).fetchone()
                number, elements = row or (None, None)
                return number if elements is None else elements
            case Write(key=key, value=value):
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
        return None  # Only a read has an answer.

    def close(self) -> None:
        self.writing.close()
        self.reading.close()


class Postgres(System):
    user = "postgres"  # PostgreSQL refuses to run as root.
    refusals = ("40001", "40P01")  # Serialization failures and deadlocks were rolled back.
    target_files = ("data/pg_wal/*",)
    log_alarms = ("PANIC:",)
    workloads, default_workload, default_nodes = STEP_WORKLOADS, "append", 1
    isolation: Literal["read-committed", "repeatable-read", "serializable"] = "serializable"
    reads: Literal["primary", "replica"] = "primary"
    fsync: bool = True
    synchronous_commit: bool = True

    @property
    def promises(self) -> str:
        if self.reads == "replica" and self.isolation != "read-committed":
            return "snapshot-isolation"
        return PROMISES[self.isolation]

    def primary_of(self, node: Node) -> str:
        """Return the address of the primary."""
        return node.address_of(next(iter(node.members)))

    def command(self, node: Node) -> list[str]:
        data = node.directory / "data"
        (data / "postmaster.pid").unlink(missing_ok=True)  # A power loss may have emptied it.
        server = [find_program("postgres", package="postgresql"), "-D", str(data)]
        server += ["-p", str(node.port()), "-h", node.host, "-k", ""]
        # Keep enough WAL for a replica that was cut off, and let the replica retry quickly.
        server += ["-c", "wal_keep_size=1GB", "-c", "wal_retrieve_retry_interval=100ms"]
        # After a crash, sync the file system at once, and not a thousand files one by one.
        server += ["-c", "recovery_init_sync_method=syncfs"]
        server += ["-c", "deadlock_timeout=50ms"]  # Abort a deadlock before its clients time out.
        server += ["-c", f"fsync={self.fsync}"]
        server += ["-c", f"synchronous_commit={self.synchronous_commit}"]
        if node.name == next(iter(node.members)):
            initdb = find_program("initdb", package="postgresql")
            if not node.starts:
                node.run(initdb, "-D", data, "-Upostgres", "-Atrust", "-EUTF8", "--no-locale", "-N")
                with (data / "pg_hba.conf").open("a") as rules:  # Other hosts may connect, too.
                    rules.write("host all,replication all samenet trust\n")
            return server
        copy = find_program("pg_basebackup", package="postgresql")
        primary = f"postgresql://postgres@{self.primary_of(node)}"
        return ["sh", "-c", f'{COPY}; shift; exec "$@"', copy, primary, *server]

    def connect(self, node: Node) -> Client:
        return Client(node, self.primary_of(node), self.isolation, self.reads)

    def ready(self, node: Node) -> None:
        open_connection(f"{node.host}:{node.port()}").close()

    def setup(self, nodes: Sequence[Node]) -> None:
        with open_connection(self.primary_of(nodes[0])) as primary:
            primary.execute("create table kv (k text primary key, number bigint, list bigint[])")

    def leader(self, nodes: Sequence[Node]) -> Node:
        return nodes[0]

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        """Say which replica lags behind the primary; return ``None`` if all have caught up."""
        with open_connection(self.primary_of(nodes[0])) as primary:
            (written,) = primary.execute("select pg_current_wal_flush_lsn()").fetchone()
        for node in nodes[1:]:
            with open_connection(f"{node.host}:{node.port()}") as replica:
                question = "select pg_last_wal_replay_lsn() >= %s::pg_lsn"
                if not replica.execute(question, [written]).fetchone()[0]:
                    return f"{node.name} has not caught up with {nodes[0].name}"
        return None


system = Postgres()
