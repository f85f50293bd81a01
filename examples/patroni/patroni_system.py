"""Patroni: three hosts, each with Patroni, PostgreSQL and etcd.  A failover takes 30 s.

It needs Debian's patroni, python3-etcd, postgresql and etcd-server, and psycopg from PyPI.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import psycopg

from hearsay import (
    Add,
    Append,
    Call,
    Clients,
    Files,
    Node,
    Outcome,
    Replicated,
    Step,
    find_program,
    in_steps,
)


def ask(node: Node, path: str) -> Any:
    with urlopen(f"http://{node.host}:8008/{path}", timeout=0.5) as answer:
        return json.load(answer)


def connect_to_primary(node: Node) -> psycopg.Connection:
    return psycopg.connect(
        host=",".join(node.members),
        user="postgres",
        connect_timeout=2,
        target_session_attrs="read-write",
    )


class Client:
    def __init__(self, node: Node) -> None:
        self.connection = connect_to_primary(node)
        self.connection.isolation_level = psycopg.IsolationLevel.SERIALIZABLE

    def call(self, call: Call) -> Outcome:
        self.asked = self.connection.info.host
        with self.connection.transaction():
            # Even a read writes to the log, so that its commit waits for the standby.
            self.connection.execute("select pg_logical_emit_message(true, 'x', 'x')")
            return in_steps(call, self.step)

    def step(self, step: Step) -> object:
        if isinstance(step, Add | Append):
            self.connection.execute(
                "insert into lists values (%s, array[%s::bigint])"
                " on conflict (k) do update set v = lists.v || excluded.v",
                [step.key, step.element],
            )
            return None
        row = self.connection.execute("select v from lists where k = %s", [step.key]).fetchone()
        return row and row[0]

    def close(self) -> None:
        self.connection.close()


class Patroni(Replicated):
    network = "hosts"
    ports = {"sql": 5432}
    user = "postgres"
    workloads = ("append", "set-full")
    promises = "serializable"
    start_timeout_s = 90
    clients = Clients(smart=True, refusals=("40001", "40P01"))
    files = Files(durable=("pg/**", "etcd/**"))

    synchronous: bool = True

    def command(self, node: Node) -> list[list[str]]:
        (node.directory / "patroni.yml").write_text(json.dumps(self._configuration(node)))
        etcd = [
            "etcd",
            f"--name={node.name}",
            "--data-dir=etcd",
            "--listen-client-urls=http://0.0.0.0:2379",
            f"--advertise-client-urls=http://{node.name}:2379",
            "--listen-peer-urls=http://0.0.0.0:2380",
            f"--initial-advertise-peer-urls=http://{node.name}:2380",
            "--initial-cluster=" + ",".join(f"{name}=http://{name}:2380" for name in node.members),
        ]
        return [["patroni", "patroni.yml"], etcd]

    def connect(self, node: Node) -> Client:
        return Client(node)

    def ready(self, node: Node) -> bool:
        return bool(ask(node, "patroni")["state"] == "running")

    def setup(self, nodes: Sequence[Node]) -> None:
        with connect_to_primary(nodes[0]) as connection:
            connection.execute("create table lists (k text primary key, v bigint[])")

    def leader(self, nodes: Sequence[Node]) -> Node | None:
        for node in nodes:
            with suppress(OSError):  # A replica answers with status 503.
                ask(node, "primary")
                return node
        return None

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        if (leader := self.leader(nodes)) is None:
            return "there is no primary"
        states = [standby["state"] for standby in ask(leader, "patroni").get("replication", ())]
        return None if states.count("streaming") == len(nodes) - 1 else "a replica does not stream"

    def _configuration(self, node: Node) -> dict[str, object]:
        return {
            "scope": "test",
            "name": node.name,
            "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{node.host}:8008"},
            "etcd3": {"hosts": [f"{name}:2379" for name in node.members]},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "initdb": ["no-sync", "data-checksums", "no-locale", {"encoding": "UTF8"}],
                "dcs": {
                    "loop_wait": 2,
                    "synchronous_mode": self.synchronous,
                    "synchronous_mode_strict": self.synchronous,
                    "postgresql": {"use_pg_rewind": True},
                },
            },
            "postgresql": {
                "listen": "0.0.0.0:5432",
                "connect_address": f"{node.host}:5432",
                "data_dir": str(node.directory / "pg"),
                "pgpass": str(node.directory / "pgpass"),
                "bin_dir": str(Path(find_program("initdb", package="postgresql")).resolve().parent),
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "copier"},
                },
                "pg_hba": ["host all,replication all all trust"],
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {
                    "unix_socket_directories": "",
                    "dynamic_shared_memory_type": "mmap",
                    "deadlock_timeout": "50ms",
                    "shared_buffers": "16MB",
                },
            },
        }


system = Patroni()
