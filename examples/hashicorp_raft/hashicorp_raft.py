"""Test a library: main.go is a small store on hashicorp/raft, the Raft of Consul, Nomad and Vault.

Build it against Debian's packages, into a directory on your PATH:

    apt install golang-go golang-github-hashicorp-raft-boltdb-dev
    export GO111MODULE=off GOPATH=/usr/share/gocode
    version=$(dpkg-query --show --showformat='${Version}' golang-github-hashicorp-raft-dev)
    go build -ldflags "-X main.version=$version" -o ~/.local/bin/hashicorp_raft *.go
    hearsay campaign --system hashicorp_raft.py --budget 10m
"""

import json
import socket
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from subprocess import check_output
from typing import Any

from hearsay import (
    Call,
    Campaign,
    CompareAndSet,
    Failed,
    Node,
    Ok,
    Outcome,
    Read,
    Reconfigurable,
    Replicated,
    Status,
    Write,
)


class Refused(Exception):
    """The node has not executed the request, and never will."""


class Client:
    def __init__(self, node: Node, timeout_s: float = 10) -> None:
        with socket.create_connection((node.host, node.port()), timeout_s) as connection:
            self.lines = connection.makefile("rw")

    def request(self, op: str, **fields: object) -> Any:
        print(json.dumps({"op": op, **fields}), file=self.lines, flush=True)
        answer = json.loads(self.lines.readline() or '{"error": "the connection has ended"}')
        if "refused" in answer:
            raise Refused(answer["refused"])
        if "error" in answer:
            raise ConnectionError(answer["error"])
        return answer

    def call(self, call: Call) -> Outcome:
        try:
            return self.execute(call)
        except Refused as refusal:  # After an exception, Hearsay would make a new connection.
            return Failed(f"Refused: {refusal}")

    def execute(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(self.request("read", key=key)["value"])
            case Write(key=key, value=value):
                self.request("write", key=key, value=value)
                return Ok()
            case CompareAndSet(key=key, expected=expected, replacement=value):
                return Ok(self.request("cas", key=key, expected=expected, value=value)["value"])
            case _:
                raise NotImplementedError(call)

    def close(self) -> None:
        self.lines.close()


class HashicorpRaft(Replicated, Reconfigurable):
    workloads = ("register", "cas-register")
    ports = ("client", "peer")
    campaign = Campaign(variants={"snapshot_entries": (4,)})
    election_ms: int = 200
    snapshot_entries: int = 8192
    fast_heartbeats: bool = True

    def describe_version(self) -> str:
        return check_output(["hashicorp_raft", "-version"], text=True)  # noqa: S607  It is on PATH.

    def command(self, node: Node) -> list[str]:
        return [
            "hashicorp_raft",
            *(f"-{port}={node.host}:{node.port(port)}" for port in self.ports),
            f"-name={node.name}",
            f"-election={self.election_ms}ms",
            f"-snapshot={self.snapshot_entries}",
            f"-fast={self.fast_heartbeats}",
            *(f"{name}={node.address_of(name, 'peer')}" for name in node.members),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node)

    def status(self, node: Node) -> Iterator[Status]:
        with closing(Client(node, timeout_s=1)) as client:
            while True:
                yield Status(**client.request("status"), atomic=True)

    def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
        for other in nodes:
            if other != node:
                with suppress(Refused, OSError), closing(Client(other, timeout_s=1)) as client:
                    client.request("transfer", node=node.name)
                    return
        raise Refused("no leader has completed the transfer")


system = HashicorpRaft()
