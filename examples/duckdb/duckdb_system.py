"""Test an embedded database: server.py puts DuckDB behind a port.

DuckDB guarantees snapshot isolation, but lets an update and a delete of one row both commit (its
issue 17223).  This run shows that within seconds:

    pip install duckdb
    hearsay run --system duckdb_system.py --faults none
"""

import json
import socket
import sys
from importlib.metadata import version
from pathlib import Path
from typing import Any

from hearsay import (
    Call,
    Clients,
    Defaults,
    Node,
    Outcome,
    Read,
    Scan,
    Step,
    System,
    Write,
    in_steps,
)

SERVER = str(Path(__file__).with_name("server.py"))


class Conflict(Exception):
    """DuckDB has refused a statement or a commit, and the transaction is rolled back."""


class Client:
    def __init__(self, node: Node) -> None:
        self.connection = socket.create_connection((node.host, node.port()))
        self.lines = self.connection.makefile("rb")

    def call(self, call: Call) -> Outcome:
        self.execute("begin")
        outcome = in_steps(call, self.step)
        self.execute("commit")
        return outcome

    def step(self, step: Step) -> object:
        match step:
            case Read(key):
                rows = self.execute("select v from kv where k = ?", key)
                return rows[0][0] if rows else None
            case Scan(key, end):
                return self.execute("select k, v from kv where k >= ? and k < ?", key, end)
            case Write(key, None):
                self.execute("delete from kv where k = ?", key)
            case Write(key, value):
                [[updated]] = self.execute("update kv set v = ? where k = ?", value, key)
                if not updated:
                    self.execute("insert into kv values (?, ?)", key, value)
            case _:
                raise NotImplementedError(step)
        return None

    def execute(self, statement: str, *parameters: object) -> Any:
        self.connection.sendall(json.dumps([statement, parameters]).encode() + b"\n")
        if not (line := self.lines.readline()):
            raise ConnectionError("the server closed the connection")
        answer = json.loads(line)
        if "conflict" in answer:
            raise Conflict(answer["conflict"])
        return answer["rows"]

    def close(self) -> None:
        self.lines.close()
        self.connection.close()


class DuckDB(System):
    promises = "snapshot-isolation"
    workloads = ("mini", "wr", "phantom")
    defaults = Defaults(
        nodes=1, time_s=10, options={name: {"deletes-percent": 20} for name in workloads}
    )
    clients = Clients(refusals=(Conflict,))

    def describe_version(self) -> str:
        return version("duckdb")

    def command(self, node: Node) -> list[str]:
        return [sys.executable, SERVER, str(node.port()), str(node.directory / "data.duckdb")]

    def connect(self, node: Node) -> Client:
        return Client(node)


system = DuckDB()
