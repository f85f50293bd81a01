"""MariaDB: one node, whose repeatable read loses updates.

    hearsay run --system mariadb --faults none

It supports workloads with reads, writes and transactions.  The default isolation is repeatable
read, as in MariaDB itself.  That level is judged as snapshot isolation, because its transactions
read from snapshots.  With the setting isolation=serializable, MariaDB really is serializable.
"""

from typing import Literal

import pymysql

from hearsay import (
    STEP_WORKLOADS,
    Call,
    Node,
    Outcome,
    Read,
    Step,
    System,
    Write,
    find_program,
    in_steps,
)

SCHEMA = """
create database if not exists hearsay;
create table if not exists hearsay.kv (k varchar(64) primary key, number bigint, list longtext);
create user if not exists client@'%' identified by '';
grant all on hearsay.* to client@'%';
"""
PROMISES = {
    "read-committed": "read-committed",
    "repeatable-read": "snapshot-isolation",
    "serializable": "serializable",
}


class Client:
    def __init__(self, node: Node) -> None:
        self.connection = pymysql.connect(
            host=node.host,
            port=node.port(),
            user="client",
            database="hearsay",
            ssl_disabled=True,  # Otherwise each connection loads the machine's certificates.
        )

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
        return None  # Only a read has an answer.

    def close(self) -> None:
        self.connection.close()


class MariaDB(System):
    user = "mysql"  # MariaDB refuses to run as root.
    refusals = (1020, 1205, 1213)  # Write conflicts, lock time-outs, deadlocks: all rolled back.
    target_files = ("data/ib_logfile0",)
    workloads, default_workload, default_nodes = STEP_WORKLOADS, "mini", 1
    isolation: Literal["read-committed", "repeatable-read", "serializable"] = "repeatable-read"

    @property
    def promises(self) -> str:
        return PROMISES[self.isolation]

    def command(self, node: Node) -> list[str]:
        if len(node.members) > 1:
            raise ValueError("this system sets up no replication between nodes: use --nodes 1")
        data, schema = node.directory / "data", node.directory / "schema.sql"
        schema.write_text(SCHEMA)
        install = find_program("mariadb-install-db", package="mariadb-server")
        if not node.starts:
            node.run(install, "--no-defaults", f"--datadir={data}", "--skip-test-db")
        return [
            *(find_program("mariadbd", package="mariadb-server"), "--no-defaults"),
            *(f"--datadir={data}", f"--init-file={schema}"),
            "--socket=socket",  # Relative to --datadir: an absolute path may be too long.
            *(f"--port={node.port()}", f"--bind-address={node.host}", "--skip-name-resolve"),
            *("--innodb-lock-wait-timeout=1", f"--transaction-isolation={self.isolation.upper()}"),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node)

    def ready(self, node: Node) -> None:
        self.connect(node).close()


system = MariaDB()
