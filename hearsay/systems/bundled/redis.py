"""Redis with Sentinel: replicas lag behind the master, so a failover can lose writes.

    hearsay run --system redis --workload set-full --faults partition

It needs at least three nodes, each a Redis and a Sentinel, and supports reads, writes, appends and
set adds.  Replicas refuse all calls, so that clients see masters only.  With the setting copies=1,
a master refuses writes while it has no replica, so fewer writes are lost.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Literal

import redis

from hearsay import (
    STEP_WORKLOADS,
    Add,
    Append,
    Call,
    CompareAndSet,
    Node,
    Ok,
    Outcome,
    Read,
    Status,
    System,
    Txn,
    Write,
    find_program,
)

READ = """
local type = redis.call('type', KEYS[1]).ok
if type == 'list' then return redis.call('lrange', KEYS[1], 0, -1) end
if type == 'set' then return redis.call('smembers', KEYS[1]) end
return redis.call('get', KEYS[1])
"""
COMPARE_AND_SET = """
redis.call('set', 'asked', 1)
local held = redis.call('get', KEYS[1])
if (held or '') == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end
return held
"""


class Client:
    def __init__(self, node: Node) -> None:
        self.redis: Any = redis.Redis(node.host, node.port(), decode_responses=True, retry=None)
        self.redis.ping()

    def call(self, call: Call) -> Outcome:
        if isinstance(call, CompareAndSet):
            expected = "" if call.expected is None else call.expected
            held = self.redis.eval(COMPARE_AND_SET, 1, call.key, expected, call.replacement)
            return Ok((numbers(held),))
        steps = call.micro if isinstance(call, Txn) else (call,)
        transaction = self.redis.pipeline(transaction=True)
        transaction.set("asked", 1)  # This write makes a replica refuse the whole transaction.
        for step in steps:
            match step:
                case Read(key=key):
                    transaction.eval(READ, 1, key)
                case Write(key=key, value=value):
                    transaction.set(key, value)
                case Append(key=key, element=element):
                    transaction.rpush(key, element)
                case Add(key=key, element=element):
                    transaction.sadd(key, element)
                case _:
                    raise NotImplementedError(step)
        answers = zip(steps, transaction.execute()[1:], strict=True)
        return Ok(tuple(numbers(answer) for step, answer in answers if isinstance(step, Read)))

    def close(self) -> None:
        self.redis.close()


def numbers(answer: Any) -> Any:
    """Convert Redis's text answer to an int or a list of ints; ``None`` stays ``None``."""
    if isinstance(answer, list):
        return list(map(int, answer))
    return None if answer is None else int(answer)


class RedisWithSentinel(System):
    workloads = [name for name in STEP_WORKLOADS if name not in ("counter", "monotonic", "bank")]
    ports = ("redis", "sentinel")
    promises = "linearizable"
    target_files = ("appendonlydir/*.aof",)
    refusals = (redis.exceptions.ReadOnlyError, "NOREPLICAS", "LOADING", "MASTERDOWN")
    copies: int = 0
    appendfsync: Literal["always", "everysec", "no"] = "always"

    def command(self, node: Node) -> list[str]:
        server = find_program("redis-server", package="redis-server")
        both = ["sh", "-c", f"{server} sentinel.conf --sentinel & exec {server} redis.conf"]
        if node.starts:  # Both servers keep what they have learned in their configuration files.
            return both
        first = next(iter(node.members))
        master, *replicas = (node.address_of(m, "redis").replace(":", " ") for m in node.members)
        _, port = node.address_of(node.name, "redis").split(":")
        _, sentinel_port = node.address_of(node.name, "sentinel").split(":")
        write(
            *(node, "redis.conf"),
            f"port {node.port('redis')}",
            *("appendonly yes", f"appendfsync {self.appendfsync}", "repl-diskless-sync-delay 0"),
            *("repl-timeout 5", "repl-ping-replica-period 1"),
            *(f"replica-announce-ip {node.host}", f"replica-announce-port {port}"),
            *(f"min-replicas-to-write {self.copies}", "min-replicas-max-lag 2"),
            *([f"replicaof {master}"] if node.name != first else []),
        )
        write(
            *(node, "sentinel.conf"),
            f"port {node.port('sentinel')}",
            *(f"sentinel announce-ip {node.host}", f"sentinel announce-port {sentinel_port}"),
            f"sentinel monitor hearsay {master} {1 + len(node.members) // 2}",
            *(f"sentinel known-replica hearsay {replica}" for replica in replicas),
            "sentinel down-after-milliseconds hearsay 1000",
            "sentinel failover-timeout hearsay 5000",
        )
        return both

    def connect(self, node: Node) -> Client:
        return Client(node)

    def status(self, node: Node) -> Status:
        """Return the node's role, so that the report can show two masters at once."""
        with redis.Redis(node.host, node.port(), socket_timeout=1) as server:
            return Status(role=server.info("replication")["role"])

    def leader(self, nodes: Sequence[Node]) -> Node | None:
        for node in nodes:
            with suppress(redis.exceptions.RedisError):
                server = redis.Redis(node.host, node.port(), socket_timeout=1)
                if server.info("replication")["role"] == "master":
                    return node
        return None

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        """Say what is amiss, until all nodes follow one master and Sentinels know each other."""
        roles = {
            node.name: redis.Redis(node.host, node.port()).info("replication") for node in nodes
        }
        masters = [name for name, role in roles.items() if role["role"] == "master"]
        if len(masters) != 1:
            return f"there are {len(masters)} masters"
        for name, role in roles.items():
            if name not in masters and role["master_link_status"] != "up":
                return f"{name} does not replicate from {masters[0]}"
        for node in nodes:
            sentinel: Any = redis.Redis(node.host, node.port("sentinel"))
            known = sentinel.execute_command("SENTINEL SENTINELS", "hearsay")
            if len(known) < len(nodes) - 1:
                return f"the Sentinel of {node.name} knows only {len(known)} other Sentinels"
        return None


def write(node: Node, file: str, *lines: str) -> None:
    everywhere = (f"bind {node.host}", "protected-mode no")
    (node.directory / file).write_text("\n".join((*everywhere, *lines, "")))


system = RedisWithSentinel()
