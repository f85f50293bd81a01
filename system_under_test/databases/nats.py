"""NATS JetStream: one replicated stream, with a subject for each key.

    hearsay run --system nats --faults partition,kill

A write publishes a message and waits for its acknowledgement.  A read publishes a marker, and
consumes the key's messages up to it; so it is linearizable even if a lagging replica serves it.
NATS 2.9 syncs its files only every two minutes, and cannot be told otherwise.  To see acknowledged
messages get lost, use --faults power; from 2.10 on, add --set sync=2m, which is NATS's default.
"""

import asyncio
import json
from collections.abc import Sequence
from contextlib import suppress
from subprocess import check_output
from typing import Any
from urllib.request import ProxyHandler, build_opener

import nats
from nats.aio.client import Client as Connection
from nats.js.api import AckPolicy, ConsumerConfig, Header
from nats.js.errors import NoStreamResponseError

from hearsay import (
    Add,
    Append,
    Call,
    Campaign,
    Clients,
    CompareAndSet,
    Files,
    Logs,
    Node,
    Ok,
    Outcome,
    Read,
    Replicated,
    Status,
    Write,
    fault,
    find_program,
)

STREAM = "hearsay"
WRONG_LAST_SEQUENCE = 10071


class Client:
    def __init__(self, connection: Connection, workload: str) -> None:
        self.connection, self.workload = connection, workload
        self.jetstream = connection.jetstream(timeout=30)

    async def call(self, call: Call) -> Outcome:
        match call:
            case Add(key, value) | Append(key, value) | Write(key, value):
                await self.publish(key, value)
                return Ok()
            # A set or a list consists of all messages of its key, and a register of the last one.
            case Read(key) if self.workload != "register":
                return Ok(tuple((await self.consume(key)).values()))
            case Read(key):
                return Ok((await self.last_message(key))[1])
            case CompareAndSet(key, expected, replacement):
                sequence, value = await self.last_message(key)
                if value == expected:
                    unchanged = {Header.EXPECTED_LAST_SUBJECT_SEQUENCE.value: str(sequence)}
                    await self.publish(key, replacement, unchanged)
                return Ok(value)
            case _:
                raise NotImplementedError(call)

    async def publish(self, key: str, value: object, headers: dict[str, str] | None = None) -> None:
        await self.jetstream.publish(
            f"keys.{key}.value", json.dumps(value).encode(), headers=headers
        )

    async def last_message(self, key: str) -> tuple[int, Any]:
        return max((await self.consume(key)).items(), default=(0, None))

    async def consume(self, key: str) -> dict[int, Any]:
        """Return all values of `key` by their sequence numbers in the stream, oldest first."""
        marker = await self.jetstream.publish(f"keys.{key}.marker")
        config = ConsumerConfig(
            ack_policy=AckPolicy.NONE, mem_storage=True, num_replicas=1, inactive_threshold=1
        )
        consumer = await self.jetstream.subscribe(f"keys.{key}.*", stream=STREAM, config=config)
        values: dict[int, Any] = {}
        delivered = 0
        try:
            while True:
                message = await consumer.next_msg(timeout=30)
                sequence, delivered = message.metadata.sequence, delivered + 1
                # The consumer numbers its deliveries, and never repeats one that got lost.
                if sequence.consumer != delivered:
                    raise ConnectionError("a delivery was dropped")
                if sequence.stream >= marker.seq:
                    return values
                if message.data:  # Otherwise it is the marker of another read.
                    values[sequence.stream] = json.loads(message.data)
        finally:
            with suppress(nats.errors.Error):
                await consumer.unsubscribe()

    async def close(self) -> None:
        await self.connection.close()


async def connect(node: Node) -> Connection:
    async def ignore(_: Exception) -> None:
        """Keep the driver from logging an error; the call that fails raises it anyway."""

    # A driver that reconnects would move to another node, and send buffered messages late.
    return await nats.connect(
        f"nats://{node.host}:{node.port()}",
        allow_reconnect=False,
        max_reconnect_attempts=1,
        reconnect_time_wait=0,
        error_cb=ignore,
    )


async def stream_request(node: Node, action: str, **request: object) -> Any:
    """Send a request about the stream to JetStream's API, as the tool `nats stream` does."""
    async with await connect(node) as connection:
        body = json.dumps(request).encode() if request else b""
        reply = await connection.request(f"$JS.API.STREAM.{action}.{STREAM}", body, timeout=2)
    answer = json.loads(reply.data)
    if "error" in answer:
        raise RuntimeError(answer["error"]["description"])
    return answer


async def configure(node: Node, action: str, replicas: int) -> None:
    await stream_request(node, action, name=STREAM, subjects=["keys.>"], num_replicas=replicas)


def query_monitor(node: Node, path: str) -> Any:
    opener = build_opener(ProxyHandler({}))
    with opener.open(f"http://{node.host}:{node.port('monitor')}/{path}", timeout=2) as answer:
        return json.load(answer)


def replica_at(node: Node) -> Any:
    """Return what `node` itself knows of its copy of the stream, or None if it has none."""
    accounts = query_monitor(node, "jsz?accounts=true&streams=true").get("account_details", ())
    streams = (stream for account in accounts for stream in account.get("stream_detail", ()))
    return next(streams, None)


def is_leader(node: Node, replica: Any) -> bool:
    return len(node.members) == 1 or replica.get("cluster", {}).get("leader") == node.name


def count_replicas(node: Node) -> int:
    return min(3, len(node.members))


class Nats(Replicated):
    ports = ("client", "route", "monitor")
    workloads = ("set-full", "list", "register")
    promises = "linearizable"
    # NoStreamResponseError means that nobody got the message.
    clients = Clients(refusals=(NoStreamResponseError, WRONG_LAST_SEQUENCE))
    files = Files(
        durable=("jetstream/**/*",),
        targets=("jetstream/**/*.blk",),  # The messages of the stream, and the logs of Raft.
    )
    logs = Logs(alarms=("panic:", "fatal error:"))
    campaign = Campaign(
        nodes=(3, 1, 5),
        # JetStream turns itself off when its disk is full, and asserts that no write ever fails.
        tolerates=lambda kind: not kind.startswith("disk"),
    )
    sync: str = "always"  # Or an interval, such as "2m".  NATS 2.9 has no such setting.

    def describe_version(self) -> str:
        server = find_program("nats-server", package="nats-server")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[str]:
        server = find_program("nats-server", package="nats-server")
        jetstream = {"store_dir": ".", "max_mem": 64 << 20, "max_file": 1 << 30}
        if " v2.9." not in node.run(server, "--version"):
            jetstream["sync_interval"] = self.sync
        config: dict[str, object] = {
            "server_name": node.name,
            "listen": f"{node.host}:{node.port()}",
            "http": f"{node.host}:{node.port('monitor')}",
            "jetstream": jetstream,
        }
        if node.peers:
            config["cluster"] = {
                "name": "hearsay",
                "listen": f"{node.host}:{node.port('route')}",
                "advertise": node.address_of(node.name, "route"),  # Servers pass this on.
                "routes": [f"nats://{node.address_of(name, 'route')}" for name in node.peers],
            }
        (node.directory / "nats.conf").write_text(json.dumps(config, indent=2))
        return [server, "--config", "nats.conf"]

    async def connect(self, node: Node) -> Client:
        return Client(await connect(node), node.workload)

    def ready(self, node: Node) -> None:
        # It fails until the cluster has a leader, and the node is current.  The full check can fail
        # for good because of a consumer that a read has abandoned.
        query_monitor(node, "healthz?js-server-only=true")

    async def setup(self, nodes: Sequence[Node]) -> None:
        # A new leader refuses to place replicas until the servers have told it their free space.
        for _ in range(20):
            with suppress(RuntimeError, nats.errors.Error):
                return await configure(nodes[0], "CREATE", count_replicas(nodes[0]))
            await asyncio.sleep(0.25)
        return await configure(nodes[0], "CREATE", count_replicas(nodes[0]))

    def status(self, node: Node) -> Status:
        if (replica := replica_at(node)) is None:
            return Status(role="spare")  # `unsettled` notices if the leader counts on it.
        state = replica["state"]
        return Status(
            role="leader" if is_leader(node, replica) else "follower",
            applied_index=state["last_seq"],
            # The leader gives each message its time; but a replica may skip one that was purged.
            digest=state["last_ts"] if state["messages"] == state["last_seq"] else None,
        )

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        replicas = [(node, replica) for node in nodes if (replica := replica_at(node))]
        leaders = [replica for node, replica in replicas if is_leader(node, replica)]
        if len(leaders) != 1:
            return "the replicas do not agree on a leader"
        states = {
            node.name: "{messages} messages up to {last_seq}".format_map(replica["state"])
            for node, replica in replicas
        }
        for peer in leaders[0].get("cluster", {}).get("replicas", ()):
            states.setdefault(peer["name"], "missing")
        return f"the replicas differ: {states}" if len({*states.values()}) > 1 else None

    @fault
    async def step_down(self, node: Node) -> None:
        """The stream's leader hands over to another replica."""
        await stream_request(node, "LEADER.STEPDOWN")

    @fault
    async def purge(self, node: Node) -> None:
        """The markers of past reads are deleted, which leaves gaps all over the stream."""
        await stream_request(node, "PURGE", filter="keys.*.marker")

    @fault
    async def back_up(self, node: Node) -> None:
        """The stream's leader packs a snapshot of its files, and sends it to a client."""
        async with await connect(node) as connection:
            chunks = await connection.subscribe(connection.new_inbox())
            await connection.flush()
            await stream_request(node, "SNAPSHOT", deliver_subject=chunks.subject)
            while (chunk := await chunks.next_msg(timeout=2)).data:
                if chunk.reply:
                    await chunk.respond(b"")

    @fault
    async def move_replica(self, node: Node) -> None:
        """The node leaves the stream's peers, and a spare server takes its place."""
        if len(node.members) == count_replicas(node):
            raise RuntimeError("no server is spare; use --nodes 5")
        await stream_request(node, "PEER.REMOVE", peer=node.name)


system = Nats()
