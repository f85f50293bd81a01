"""etcd: a cluster that keeps small values, and promises linearizability.

It supports reads, writes, transactions, locks and watches, and needs no Python package.
To see stale reads, use --set reads=serializable --option clients=roaming --faults partition.
To see locks expire while they are held, use --set lease=2 (seconds) --option hold-ms=5000.
To see acknowledged writes get lost, use --set fsync=off --faults power.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Sequence
from contextlib import closing, suppress
from http.client import HTTPException
from socket import create_connection
from typing import Any, Literal

from hearsay import (
    STEP_WORKLOADS,
    Acquire,
    Call,
    Failed,
    Node,
    Ok,
    Outcome,
    Poll,
    Read,
    Release,
    Send,
    Status,
    Step,
    System,
    Txn,
    Write,
    fault,
    find_program,
    in_steps,
)


def encode(value: object) -> str:
    return b64encode(json.dumps(value).encode()).decode()


class Gateway:
    """A connection to etcd's JSON gateway.  `http.client` would take most of a call's time."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.open()

    def open(self) -> None:
        with create_connection((self.node.host, self.node.port()), timeout=5) as connection:
            self.file = connection.makefile("rwb")  # It keeps the connection open.

    def send(self, path: str, question: object = None) -> int:
        """Send a request; return the length of the answer in `file`, or -1 if it has no limit."""
        if self.file.closed:
            self.open()
        method, body = ("GET", "") if question is None else ("POST", json.dumps(question))
        # In HTTP/1.0, no answer comes in chunks: a long one ends with the connection.
        head = f"{method} {path} HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: {len(body)}"
        self.file.write(f"{head}\r\n\r\n{body}".encode())
        self.file.flush()
        status, length = self.file.readline(), -1
        while (header := self.file.readline()) != b"\r\n":
            if not header:
                raise ConnectionResetError("the connection ended before the answer came")
            if header.startswith(b"Content-Length:"):
                length = int(header.partition(b":")[2])
        if b" 200 " not in status:  # The call may still have been executed.
            raise HTTPException(self.receive(length)["message"])
        return length

    def receive(self, length: int) -> Any:
        answer = self.file.read(length)
        if length < 0:
            self.close()
        return json.loads(answer)

    def ask(self, method: str, question: object) -> Any:
        return self.receive(self.send(f"/v3/{method}", question))

    def close(self) -> None:
        self.file.close()


class Client(Gateway):
    def __init__(self, node: Node, reads: str = "linearizable", lease: int = 0) -> None:
        super().__init__(node)
        self.local, self.seconds = reads == "serializable", lease
        self.seen: dict[str, tuple[Any, int]] = {}  # Each key's value, and its revision.
        self.written: dict[str, Any] = {}
        self.watches: dict[tuple[str, int], Gateway] = {}  # Streams by (log, next revision).

    def call(self, call: Call) -> Outcome:
        self.seen, self.written, self.lease = {}, {}, "0"
        outcome: Outcome = Ok()
        match call:
            case Read(key=key):
                return Ok((self.read(key),))
            case Txn(micro=(Poll(key=log, start=start),)):
                return Ok((self.watch(log, start or 1),))
            case Write(key=key, value=value):
                self.written[key] = value
            case Txn(micro=(Send(key=log), *_) as sends):
                events = [send.element for send in sends if isinstance(send, Send)]
                self.written = {f"{log}/{place}": event for place, event in enumerate(events)}
                return Ok((self.commit(),) * len(events))
            case Acquire(key=key, owner=owner) if self.read(key) is None:
                self.written[key] = owner
                if self.seconds:
                    self.lease = self.ask("lease/grant", {"TTL": self.seconds})["ID"]
                token = self.commit()
                return Ok((token,)) if token else Failed("changed meanwhile")
            case Release(key=key, owner=owner) if self.read(key) == owner:
                self.written[key] = None
            case Acquire() | Release():
                return Failed("somebody else has the lock")
            case _:
                outcome = in_steps(call, self.step)
        if not self.written and len(self.seen) == 1:
            return outcome  # A single read is atomic by itself.
        return outcome if self.commit() else Failed("changed meanwhile")

    def step(self, step: Step) -> object:
        value = self.written[step.key] if step.key in self.written else self.read(step.key)
        if not isinstance(step, Read):
            new = step.value if isinstance(step, Write) else [*(value or ()), step.element]
            self.written[step.key] = new
        return value

    def read(self, key: str) -> Any:
        if key not in self.seen:
            question = {"key": encode(key), "serializable": self.local}
            held = self.ask("kv/range", question).get("kvs")
            value = json.loads(b64decode(held[0]["value"])) if held else None
            self.seen[key] = (value, int(held[0]["mod_revision"]) if held else 0)
        return self.seen[key][0]

    def commit(self) -> int:
        """Commit the writes; return the new revision, or 0 if a key changed since we read it."""
        seen = ((encode(key), revision) for key, (_, revision) in self.seen.items())
        same = [{"key": key, "target": "MOD", "mod_revision": since} for key, since in seen]
        new = ({"key": encode(key), "value": encode(self.written[key])} for key in self.written)
        writes = [{"request_put": {**put, "lease": self.lease}} for put in new]
        answer = self.ask("kv/txn", {"compare": same, "success": writes})
        return int(answer["header"]["revision"]) if answer.get("succeeded") else 0

    def watch(self, log: str, start: int) -> tuple[Any, ...]:
        """Return the log from revision `start` on, as (revision, value, revision, value, ...)."""
        keys = {"key": encode(f"{log}/0"), "range_end": encode(f"{log}/9")}
        held = self.ask("kv/range", {**keys, "serializable": True}).get("kvs", ())
        newest = max((int(each["mod_revision"]) for each in held), default=0)
        stream, seen = self.watches.pop((log, start), None), list[Any]()
        if stream is None:
            stream = Gateway(self.node)
            stream.send("/v3/watch", {"create_request": {**keys, "start_revision": start}})
        while start <= newest:
            for event in json.loads(stream.file.readline())["result"].get("events", ()):
                start = int(event["kv"]["mod_revision"]) + 1
                seen += start - 1, json.loads(b64decode(event["kv"]["value"]))
        self.watches[log, start] = stream
        return tuple(seen)


class Etcd(System):
    workloads: Sequence[str] = (*STEP_WORKLOADS, "lock", "watch", "kafka")
    ports = ("client", "peer")
    target_files = ("data/member/wal/*.wal",)
    log_alarms = ("panic:", "data corruption")
    reads: Literal["linearizable", "serializable"] = "linearizable"
    lease: int = 0
    fsync: bool = True

    @property
    def promises(self) -> str:
        return "linearizable" if self.reads == "linearizable" else "monotonic-reads"

    def command(self, node: Node) -> list[str]:
        client, peer = (f"http://{node.host}:{node.port(port)}" for port in self.ports)
        members = {name: f"http://{node.address_of(name, 'peer')}" for name in node.members}
        return [
            find_program("etcd", package="etcd-server"),
            *("--name", node.name, "--data-dir", str(node.directory / "data")),
            *("--listen-client-urls", client, "--advertise-client-urls", client),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", members[node.name]),
            *("--initial-cluster", ",".join(f"{name}={url}" for name, url in members.items())),
            *([] if self.fsync else ["--unsafe-no-fsync"]),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node, self.reads, self.lease)

    def ready(self, node: Node) -> None:
        Client(node).read("ready")  # Only a node with a leader can answer.

    def setup(self, nodes: Sequence[Node]) -> None:
        """Create nothing; but so the list of members survives a power loss, even without fsync."""

    def status(self, node: Node) -> Status:
        with closing(Client(node)) as client:
            state = client.ask("maintenance/status", {})
            # That answer has the term of the last applied entry; a new leader's own is higher.
            raft = client.receive(client.send("/debug/vars"))["raft.status"]
        commit, applied = (int(state.get(name, 0)) for name in ("raftIndex", "raftAppliedIndex"))
        return Status(
            term=raft["term"],
            role=raft["raftState"],
            commit_index=raft["commit"],
            applied_index=applied,
            # While an entry is being applied, the revision may be ahead of the applied index.
            digest=int(state["header"]["revision"]) if commit == applied else None,
        )

    def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
        with closing(Client(node)) as client:
            question = {"targetID": client.ask("maintenance/status", {})["header"]["member_id"]}
        for other in nodes:
            with suppress(OSError, HTTPException), closing(Client(other)) as client:
                client.ask("maintenance/transfer-leadership", question)  # Only the leader obeys.
                return
        raise HTTPException("no node could hand over the leadership")

    @fault
    def defragment(self, node: Node) -> None:
        """The node rewrites its database file, and serves nobody meanwhile."""
        Client(node).ask("maintenance/defragment", {})


system = Etcd()
