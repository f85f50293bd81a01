"""etcd: a cluster that keeps small values, and guarantees linearizability.

It supports reads, writes, transactions, locks and watches, and needs no Python package.
To see stale reads, use --set reads=serializable --option clients=roaming --faults partition.
To see locks expire while they are held, use --set lease=2 (seconds) --option hold-ms=5000.
To see acknowledged writes get lost, use --set fsync=off --faults power.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from itertools import chain
from shutil import rmtree
from subprocess import check_output
from typing import Any, Literal, NamedTuple

from hearsay import (
    STEP_WORKLOADS,
    Acquire,
    Add,
    Append,
    Call,
    Campaign,
    Defaults,
    Failed,
    Files,
    Logs,
    Node,
    Ok,
    Outcome,
    Poll,
    Read,
    Reconfigurable,
    Release,
    Replicated,
    Send,
    Status,
    Step,
    Txn,
    Write,
    fault,
    find_program,
    in_steps,
)

CONFLICT = Failed("changed meanwhile")
LOCK_HELD = Failed("somebody else has the lock")
NO_LEASE = "0"


def encode(value: object) -> str:
    return b64encode(json.dumps(value).encode()).decode()


class Stored(NamedTuple):
    """A value, and the revision at which it was written; that is 0 for an absent key."""

    revision: int
    value: Any


def decode(pair: dict[str, str]) -> Stored:
    return Stored(int(pair["mod_revision"]), json.loads(b64decode(pair["value"])))


def keys_under(name: str) -> dict[str, str]:
    """Return the range of the keys that begin with "NAME/"."""
    # "0" follows "/".  The closing quote of JSON does no harm: it sorts before letters and digits.
    return {"key": encode(f"{name}/"), "range_end": encode(f"{name}0")}


def flatten(events: list[Stored]) -> tuple[Any, ...]:
    return tuple(chain.from_iterable(events))


class Gateway:
    """A connection to etcd's JSON gateway.  It never repeats a request."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.connection = HTTPConnection(node.host, node.port(), timeout=5)
        self.connection.connect()

    def send(self, path: str, request: object = None) -> HTTPResponse:
        method, body = ("GET", None) if request is None else ("POST", json.dumps(request))
        self.connection.request(method, path, body)
        answer = self.connection.getresponse()
        if answer.status != 200:  # The call may still have been executed.
            raise HTTPException(json.load(answer)["message"])
        return answer

    def rpc(self, method: str, request: object) -> Any:
        return json.load(self.send(f"/v3/{method}", request))

    def close(self) -> None:
        self.connection.close()


class Watch(Gateway):
    """A stream of the changes of a log."""

    def __init__(self, node: Node, log: str, start: int) -> None:
        super().__init__(node)
        self.next_revision = start
        request = {**keys_under(log), "start_revision": start}
        self.lines = self.send("/v3/watch", {"create_request": request})


class Client(Gateway):
    """Runs each call as an optimistic transaction: it reads, then writes if nothing has changed."""

    def __init__(self, node: Node, reads: str = "linearizable", lease_s: int = 0) -> None:
        super().__init__(node)
        self.reads_locally = reads == "serializable"
        self.lease_s = lease_s
        self.read_set: dict[str, Stored] = {}
        self.write_set: dict[str, Any] = {}
        self.watches: dict[str, Watch] = {}
        self.revision: int | None = None  # The store's, at this call's latest read or commit.

    def call(self, call: Call) -> Outcome:
        self.read_set, self.write_set, self.revision = {}, {}, None
        outcome = self.execute(call)
        if isinstance(outcome, Ok):
            return Ok(*outcome.values, version=self.revision)
        return outcome

    def kv(self, method: str, request: object) -> Any:
        answer = self.rpc(f"kv/{method}", request)
        self.revision = int(answer["header"]["revision"])
        return answer

    def execute(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(self.read(key))
            case Write(key=key, value=value):
                self.write_set[key] = value
                return Ok() if self.commit() else CONFLICT
            case Txn(micro=(Poll(key=log, start=start),)):
                return Ok(self.watch(log, start or 1))
            case Txn(micro=(Send(key=log), *_) as sends):
                # Each event has a key of its own, so that a compaction does not discard it.
                events = [send.element for send in sends if isinstance(send, Send)]
                self.write_set = {f"{log}/{event}": event for event in events}
                self.commit()  # Nothing was read, so this cannot conflict.
                return Ok(*(self.revision for _ in events))
            case Acquire(key=key, owner=owner):
                return self.acquire(key, owner)
            case Release(key=key, owner=owner):
                return self.release(key, owner)
            case _:
                outcome = in_steps(call, self.step)
                if not self.write_set and len(self.read_set) == 1:
                    return outcome  # A single read is atomic by itself.
                return outcome if self.commit() else CONFLICT

    def acquire(self, key: str, owner: object) -> Outcome:
        if self.read(key) is not None:
            return LOCK_HELD
        self.write_set[key] = owner
        if not self.commit(self.grant_lease(self.lease_s) if self.lease_s else NO_LEASE):
            return CONFLICT
        return Ok(self.revision)  # It serves as the fencing token.

    def release(self, key: str, owner: object) -> Outcome:
        if self.read(key) != owner:
            return LOCK_HELD
        self.write_set[key] = None
        return Ok() if self.commit() else CONFLICT

    def grant_lease(self, seconds: int) -> str:
        """Return the ID of a new lease; the keys that are written with it vanish when it ends."""
        return str(self.rpc("lease/grant", {"TTL": seconds})["ID"])

    def step(self, step: Step) -> object:
        value = self.write_set[step.key] if step.key in self.write_set else self.read(step.key)
        if isinstance(step, Write):
            self.write_set[step.key] = step.value
        elif isinstance(step, Append | Add):
            self.write_set[step.key] = [*(value or ()), step.element]
        return value

    def read(self, key: str) -> Any:
        if key not in self.read_set:
            request = {"key": encode(key), "serializable": self.reads_locally}
            pairs = self.kv("range", request).get("kvs")  # Empty fields are left out.
            self.read_set[key] = decode(pairs[0]) if pairs else Stored(revision=0, value=None)
        return self.read_set[key].value

    def commit(self, lease: str = NO_LEASE) -> bool:
        """Commit the writes unless a key has changed since we read it; return whether we did."""
        unchanged = [
            {"key": encode(key), "target": "MOD", "mod_revision": stored.revision}
            for key, stored in self.read_set.items()
        ]
        writes = [
            {"request_put": {"key": encode(key), "value": encode(value), "lease": lease}}
            if value is not None
            else {"request_delete_range": {"key": encode(key)}}
            for key, value in self.write_set.items()
        ]
        answer = self.kv("txn", {"compare": unchanged, "success": writes})
        return bool(answer.get("succeeded"))

    def watch(self, log: str, start: int) -> tuple[Any, ...]:
        """Return the log from revision `start` on, as (revision, value, revision, value, ...)."""
        # A stream never says that it has caught up, so first ask what this node has.
        request = {**keys_under(log), "min_mod_revision": start, "serializable": True}
        stored = sorted(map(decode, self.rpc("kv/range", request).get("kvs", ())))
        if not stored:
            return ()

        stream = self.take_stream(log, start)
        events: list[Stored] = []
        while stream.next_revision <= stored[-1].revision:
            result = json.loads(stream.lines.readline())["result"]
            if "compact_revision" in result:
                stream.close()
                # The history is gone, and etcd ends the watch.  Take the rest from the stored
                # keys, as Kubernetes does.
                rest = (event for event in stored if event.revision >= stream.next_revision)
                return flatten([*events, *rest])
            events += (decode(event["kv"]) for event in result.get("events", ()))
            if events:
                stream.next_revision = events[-1].revision + 1
        self.watches[log] = stream
        return flatten(events)

    def take_stream(self, log: str, start: int) -> Watch:
        """Take an open stream out of `watches`, so that an error drops it; or else open one."""
        stream = self.watches.pop(log, None)
        if stream is not None and stream.next_revision == start:
            return stream
        if stream is not None:
            stream.close()
        return Watch(self.node, log, start)

    def close(self) -> None:
        for stream in self.watches.values():
            stream.close()
        super().close()


def rpc(node: Node, method: str, request: object) -> Any:
    with closing(Gateway(node)) as gateway:
        return gateway.rpc(method, request)


def rpc_any(nodes: Sequence[Node], method: str, request: object) -> Any:
    """Return the answer of the first node at which the request succeeds."""
    for node in nodes[:-1]:
        with suppress(OSError, HTTPException):
            return rpc(node, method, request)
    return rpc(nodes[-1], method, request)


def is_listening(node: Node) -> bool:
    try:
        Gateway(node).close()
    except ConnectionRefusedError:
        return False
    return True


def peer_url(node: Node, name: str) -> str:
    return f"http://{node.address_of(name, 'peer')}"


class Etcd(Replicated, Reconfigurable):
    workloads: Sequence[Any] = (*STEP_WORKLOADS, "watch", "lock", "kafka")
    ports = ("client", "peer")
    files = Files(targets=("data/member/wal/*.wal",))
    logs = Logs(
        # A node that was just removed panics if it is asked for its status; it would exit anyway.
        # https://github.com/etcd-io/etcd/issues/21966
        alarms=("panic: (?!failed to find local ID)", "data corruption"),
        # If the first block of its log is zeroed, a node has lost its ID, and refuses to start.
        damage_errors=("panic: cannot use none as id",),
    )
    defaults = Defaults(
        options={name: {"deletes-percent": 20} for name in ("register", "cas-register")}
    )
    reads: Literal["linearizable", "serializable"] = "linearizable"
    lease: int = 0
    fsync: bool = True
    snapshot_count: int = 100_000
    election_ms: int = 1000
    pre_vote: bool = False

    campaign = Campaign(
        variants={"snapshot_count": (10,), "election_ms": (200,), "pre_vote": (True,)},
        nodes=(3, 1, 5),
    )

    rejoined = frozenset[str]()  # The nodes that have left the cluster, and were added again.

    @property
    def promises(self) -> str:
        return "linearizable" if self.reads == "linearizable" else "monotonic-reads"

    def describe_version(self) -> str:
        server = find_program("etcd", package="etcd-server")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[str]:
        client, peer = (f"http://{node.host}:{node.port(port)}" for port in self.ports)
        members = {name: peer_url(node, name) for name in node.members}
        return [
            find_program("etcd", package="etcd-server"),
            *("--name", node.name, "--data-dir", str(node.directory / "data")),
            *("--listen-client-urls", client, "--advertise-client-urls", client),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", members[node.name]),
            *("--initial-cluster", ",".join(f"{name}={url}" for name, url in members.items())),
            *("--initial-cluster-state", "existing" if node.name in self.rejoined else "new"),
            *("--snapshot-count", str(self.snapshot_count)),
            *("--election-timeout", str(self.election_ms)),
            *("--heartbeat-interval", str(self.election_ms // 10)),
            f"--pre-vote={self.pre_vote}",
            *([] if self.fsync else ["--unsafe-no-fsync"]),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node, self.reads, self.lease)

    def ready(self, node: Node) -> None:
        rpc(node, "kv/range", {"key": encode("ready")})  # Only a node with a leader can answer.

    def status(self, node: Node) -> Iterator[Status]:
        with closing(Gateway(node)) as client:  # A connection for each poll would cost much CPU.
            while True:
                yield self.query_status(client)

    def query_status(self, client: Gateway) -> Status:
        # etcd reads its revision first and its indexes later, and may apply entries in between.
        # The revision belongs to an index only if that was applied before etcd read the revision,
        # and was still the last committed one afterwards.  That takes two answers.
        applied = int(client.rpc("maintenance/status", {}).get("raftAppliedIndex", 0))
        state = client.rpc("maintenance/status", {})
        # That answer has the term of the last applied entry; a new leader's own is higher.
        raft = json.load(client.send("/debug/vars"))["raft.status"]
        is_revision_certain = int(state.get("raftIndex", 0)) == applied
        return Status(
            term=raft["term"],
            role=raft["raftState"],
            commit_index=raft["commit"],
            applied_index=applied,
            digest=int(state["header"]["revision"]) if is_revision_certain else None,
        )

    def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
        target = rpc(node, "maintenance/status", {})["header"]["member_id"]
        rpc_any(nodes, "maintenance/transfer-leadership", {"targetID": target})  # Only leaders can.

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None:
        others = [other for other in nodes if other != node]
        members = self.members(others)
        if len(members) < len(nodes):  # `command` tells a node that joins of all the others.
            raise RuntimeError("another node is out of the cluster")
        rpc_any(others, "cluster/member/remove", {"ID": members[peer_url(node, node.name)]})

    def add_node(self, node: Node, nodes: Sequence[Node]) -> str | None:
        """Make `node` a member again; if it still is one, say that nothing had to be done."""
        others = [other for other in nodes if other != node]
        if peer_url(node, node.name) in self.members(others):
            return f"{node.name} is a member"

        # A removed node exits when it learns of that.  It can only return as a new member.
        if is_listening(node):
            raise RuntimeError(f"{node.name} has not exited yet")
        rmtree(node.directory / "data", ignore_errors=True)
        self.rejoined |= {node.name}
        rpc_any(others, "cluster/member/add", {"peerURLs": [peer_url(node, node.name)]})
        return None

    def members(self, nodes: Sequence[Node]) -> dict[str, str]:
        """Return the ID of each member, by the URL at which its peers reach it."""
        for node in nodes:
            with suppress(OSError, HTTPException):
                self.ready(node)  # Without this read, the node's list could be stale.
                members = rpc(node, "cluster/member/list", {})["members"]
                return {member["peerURLs"][0]: member["ID"] for member in members}
        raise RuntimeError("no node knows the members")

    @fault
    def compact(self, node: Node) -> str:
        """The cluster discards the history of all keys."""
        revision = rpc(node, "maintenance/status", {})["header"]["revision"]
        rpc(node, "kv/compaction", {"revision": revision})
        return f"compacted up to revision {revision}"

    @fault
    def defragment(self, node: Node) -> None:
        """The node rewrites its database file, and serves nobody meanwhile."""
        rpc(node, "maintenance/defragment", {})

    @fault
    def snapshot(self, node: Node) -> None:
        """The node sends a backup of its database."""
        with closing(Gateway(node)) as gateway:
            gateway.send("/v3/maintenance/snapshot", {}).read()


system = Etcd()
