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
from http.client import HTTPConnection, HTTPException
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


class Client:
    def __init__(self, node: Node, reads: str = "linearizable", lease: int = 0) -> None:
        self.node, self.local, self.seconds = node, reads == "serializable", lease
        self.http = HTTPConnection(node.host, node.port(), timeout=5)
        self.http.connect()
        self.seen: dict[str, tuple[Any, int]] = {}  # Each key's value, and its revision.
        self.written: dict[str, Any] = {}
        self.watches: dict[tuple[str, int], Any] = {}  # Open streams by (log, next revision).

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
            http = Client(self.node).http
            question = {"create_request": {**keys, "start_revision": start}}
            http.request("POST", "/v3/watch", json.dumps(question))
            stream = http.getresponse()
        while start <= newest:
            for event in json.loads(stream.readline())["result"].get("events", ()):
                start = int(event["kv"]["mod_revision"]) + 1
                seen += start - 1, json.loads(b64decode(event["kv"]["value"]))
        self.watches[log, start] = stream
        return tuple(seen)

    def ask(self, method: str, question: object) -> dict[str, Any]:
        self.http.request("POST", f"/v3/{method}", json.dumps(question))
        answer: dict[str, Any] = json.load(self.http.getresponse())
        if "error" in answer:
            raise HTTPException(answer["error"])  # The call may still have been executed.
        return answer

    def close(self) -> None:
        self.http.close()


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
            client.http.request("GET", "/debug/vars")
            raft = json.load(client.http.getresponse())["raft.status"]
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
