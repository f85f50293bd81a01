"""MariaDB: one node, whose repeatable read loses updates.

    hearsay run --system mariadb --faults none

It supports workloads with reads, writes and transactions.  The default isolation is repeatable
read, as in MariaDB itself.  That level is checked as snapshot isolation, because its transactions
read from snapshots.  It really is so with the setting snapshot_isolation=yes, and with
isolation=serializable MariaDB is serializable.
"""

from collections.abc import Iterator
from subprocess import check_output
from typing import Any, Literal

import pymysql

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
    Scan,
    Step,
    System,
    Write,
    fault,
    find_program,
    in_steps,
)

# The installer can create a user only after it has loaded the privileges.
SCHEMA = """
flush privileges;
create database hearsay;
create table hearsay.kv (k varchar(64) primary key, number bigint, list longtext);
create user client@'%';
grant all on hearsay.* to client@'%';
grant reload, super on *.* to client@'%';
"""

GUARANTEES = {
    "read-committed": "read-committed",
    "repeatable-read": "snapshot-isolation",
    "serializable": "serializable",
}


def open_connection(node: Node, timeout_s: float | None = None) -> Any:
    return pymysql.connect(
        host=node.host,
        port=node.port("client"),
        user="client",
        database="hearsay",
        read_timeout=timeout_s,
        ssl_disabled=True,  # Otherwise each connection loads the machine's certificates.
    )


def query(node: Node, statement: str) -> Any:
    """Return the rows of one statement, which gets a connection of its own."""
    with open_connection(node, timeout_s=4) as connection, connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall()


class Client:
    def __init__(self, node: Node) -> None:
        self.connection = open_connection(node)

    def call(self, call: Call) -> Outcome:
        self.connection.begin()
        outcome = in_steps(call, self.step)
        self.connection.commit()
        return outcome

    def step(self, step: Step) -> object:
        with self.connection.cursor() as cursor:
            match step:
                case Read(key=key):
                    cursor.execute("select number, list from kv where k = %s", (key,))
                    number, elements = cursor.fetchone() or (None, None)
                    return number if elements is None else list(map(int, elements.split(",")))
                case Scan(key=key, end=end):
                    cursor.execute("select k, number from kv where k >= %s and k < %s", (key, end))
                    return cursor.fetchall()
                case Write(key=key, value=None):
                    cursor.execute("delete from kv where k = %s", (key,))
                case Write(key=key, value=value):
                    cursor.execute(
                        "insert into kv (k, number) values (%s, %s)"
                        " on duplicate key update number = values(number)",
                        (key, value),
                    )
                case _:  # Append or Add
                    cursor.execute(
                        "insert into kv (k, list) values (%s, %s)"
                        " on duplicate key update list = concat(list, ',', values(list))",
                        (step.key, str(step.element)),
                    )
        return None  # A write has no answer.

    def close(self) -> None:
        self.connection.close()


class MariaDB(System):
    user = "mysql"  # MariaDB refuses to run as root.
    files = Files(targets=("data/ib_logfile0",))
    logs = Logs(alarms=("Assertion .* failed", r"\[ERROR\] .* got signal"))
    # Write conflicts, lock time-outs and deadlocks: none of these transactions commits.
    clients = Clients(refusals=(1020, 1205, 1213))
    defaults = Defaults(nodes=1)
    campaign = Campaign(variants={"isolation": ("serializable",)})

    isolation: Literal["read-committed", "repeatable-read", "serializable"] = "repeatable-read"
    snapshot_isolation: bool = False  # innodb_snapshot_isolation; on by default from 11.6.2.
    flush: int = 1  # innodb_flush_log_at_trx_commit: 1 syncs, 2 only writes, 0 does neither.

    @property
    def promises(self) -> str:
        return GUARANTEES[self.isolation]

    @property
    def workloads(self) -> list[str]:  # type: ignore[override]
        names = dict.fromkeys(("mini", "set-full", "append", "wr", "phantom", *STEP_WORKLOADS))
        # This one demands serializability, whatever is promised.
        return [name for name in names if name != "insert" or self.promises == "serializable"]

    def describe_version(self) -> str:
        server = find_program("mariadbd", package="mariadb-server")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[str]:
        if len(node.members) > 1:
            raise ValueError("this system has no replication: use --nodes 1, or --system galera")
        if not node.starts:
            self.install(node)
        return self.server_argv(node)

    def install(self, node: Node) -> None:
        """Create the node's data, with the table and the user of the clients."""
        schema = node.directory / "schema.sql"
        schema.write_text(SCHEMA)
        install = find_program("mariadb-install-db", package="mariadb-server")
        node.run(install, *self.storage_flags(node), "--skip-test-db", f"--extra-file={schema}")

    def storage_flags(self, node: Node) -> list[str]:
        """Return the options that the installer and the server share."""
        return [
            "--no-defaults",
            f"--datadir={node.directory / 'data'}",
            "--tmpdir=.",  # A server that starts deletes all temporary tables there, even others'.
            "--innodb-buffer-pool-size=32M",
            "--innodb-log-file-size=8M",
        ]

    def server_argv(self, node: Node) -> list[str]:
        return [
            find_program("mariadbd", package="mariadb-server"),
            *self.storage_flags(node),
            f"--bind-address={node.host}",
            f"--port={node.port('client')}",
            "--socket=socket",  # Relative to --datadir: an absolute path may be too long.
            "--skip-name-resolve",
            f"--transaction-isolation={self.isolation.upper()}",
            f"--innodb-snapshot-isolation={self.snapshot_isolation:d}",
            f"--innodb-flush-log-at-trx-commit={self.flush}",
            "--innodb-lock-wait-timeout=1",
        ]

    def connect(self, node: Node) -> Client:
        return Client(node)

    def ready(self, node: Node) -> object:
        return query(node, "select 1")

    @fault
    def optimize_table(self, node: Node) -> None:
        """The node rebuilds the table."""
        query(node, "optimize table kv")

    @fault
    def flush_logs(self, node: Node) -> None:
        """The node writes its logs to disk, and opens them anew."""
        query(node, "flush logs")

    @fault
    def backup(self, node: Node) -> Iterator[None]:
        """The node holds back all writes, so that its files could be copied."""
        with open_connection(node, timeout_s=4) as connection:  # The lock ends with the connection.
            connection.query("flush tables with read lock")
            yield


system = MariaDB()
