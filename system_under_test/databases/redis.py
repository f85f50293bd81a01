"""Redis with Sentinel: replicas lag behind the master, so a failover can lose writes.

    hearsay run --system redis --workload set-full --faults partition

Each node runs a Redis and a Sentinel; a failover needs three nodes.  Replicas refuse all calls, so
that clients see masters only.  With --set copies=1, a master refuses writes while it has no
replica, so fewer writes are lost.
"""

from collections.abc import Iterable, Iterator, Sequence
from subprocess import check_output
from typing import Any, Literal

import redis

from hearsay import (
    STEP_WORKLOADS,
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
    Txn,
    Write,
    fault,
    find_program,
)

READ = """
local type = redis.call('type', KEYS[1]).ok
if type == 'list' then return redis.call('lrange', KEYS[1], 0, -1) end
if type == 'set' then return redis.call('smembers', KEYS[1]) end
return redis.call('get', KEYS[1])
"""
COMPARE_AND_SET = """
redis.call('set', 'asked', 1) -- This write makes a replica refuse the script.
local held = redis.call('get', KEYS[1])
if (held or '') == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end
return held
"""


class Client:
    def __init__(self, node: Node) -> None:
        # By default, the driver would repeat a write whose answer is lost.
        self.redis: Any = redis.Redis(node.host, node.port(), decode_responses=True, retry=None)
        self.redis.ping()  # The driver connects lazily; an error here is a call that has failed.

    def call(self, call: Call) -> Outcome:
        if isinstance(call, CompareAndSet):
            expected = "" if call.expected is None else call.expected
            old_value = self.redis.eval(COMPARE_AND_SET, 1, call.key, expected, call.replacement)
            return Ok(parse_ints(old_value))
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
        # Redis does not roll back.  If only one command fails, the others have taken effect, so
        # that error must not pass for a refusal.
        replies = transaction.execute(raise_on_error=False)
        if errors := [reply for reply in replies if isinstance(reply, Exception)]:
            raise redis.ResponseError(f"a part of the transaction failed: {errors[0]}")

        answers = zip(steps, replies[1:], strict=True)  # The first is for the write of "asked".
        return Ok(*(parse_ints(answer) for step, answer in answers if isinstance(step, Read)))

    def close(self) -> None:
        self.redis.close()


def parse_ints(answer: Any) -> Any:
    """Convert Redis's text answer to an int or a list of ints; ``None`` stays ``None``."""
    if isinstance(answer, list):
        return list(map(int, answer))
    return None if answer is None else int(answer)


class RedisWithSentinel(Replicated):
    workloads = [name for name in STEP_WORKLOADS if name not in ("counter", "monotonic", "bank")]
    ports = ("redis", "sentinel")
    campaign = Campaign(nodes=(3, 1), variants={"rewrite_bytes": (4096,)})
    promises = "linearizable"  # Redis does not promise it; this shows what a failover can lose.
    # With EXECABORT, the server has queued the commands, and then discarded all of them.
    clients = Clients(refusals=("READONLY", "NOREPLICAS", "LOADING", "MASTERDOWN", "EXECABORT"))
    files = Files(targets=("appendonlydir/*.aof",))
    logs = Logs(alarms=("BUG REPORT START",))

    copies: int = 0
    appendfsync: Literal["always", "everysec", "no"] = "always"
    rewrite_bytes: int = 67_108_864  # From this size on, the append-only file is rewritten.

    def describe_version(self) -> str:
        server = find_program("redis-server", package="redis-server")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[list[str]]:
        server = find_program("redis-server", package="redis-server")
        if node.starts == 0:  # Later, both servers keep what they have learned in these files.
            configure(node, "redis", self.redis_settings(node))
            configure(node, "sentinel", self.sentinel_settings(node))
        return [[server, "redis.conf"], [server, "sentinel.conf", "--sentinel"]]

    def redis_settings(self, node: Node) -> Iterator[str]:
        yield "appendonly yes"
        yield f"appendfsync {self.appendfsync}"
        yield f"auto-aof-rewrite-min-size {self.rewrite_bytes}"
        yield f"min-replicas-to-write {self.copies}"
        yield "min-replicas-max-lag 2"
        yield "repl-diskless-sync-delay 0"
        yield "repl-ping-replica-period 1"
        yield "repl-timeout 5"
        yield "shutdown-timeout 1"  # By default, it waits ten seconds for a lost replica.
        # Sentinels learn of replicas from the master, and must get the addresses of the proxies.
        host, port = node.address_of(node.name, "redis").split(":")
        yield f"replica-announce-ip {host}"
        yield f"replica-announce-port {port}"
        if node.name != next(iter(node.members)):
            yield f"replicaof {servers(node)[0]}"

    def sentinel_settings(self, node: Node) -> Iterator[str]:
        master, *replicas = servers(node)
        yield f"sentinel monitor hearsay {master} {1 + len(node.members) // 2}"
        for replica in replicas:  # By itself, a Sentinel would take ten seconds to find them.
            yield f"sentinel known-replica hearsay {replica}"
        yield "sentinel down-after-milliseconds hearsay 1000"
        yield "sentinel failover-timeout hearsay 5000"
        host, port = node.address_of(node.name, "sentinel").split(":")
        yield f"sentinel announce-ip {host}"
        yield f"sentinel announce-port {port}"

    def connect(self, node: Node) -> Client:
        return Client(node)

    def status(self, node: Node) -> Iterator[Status]:
        """Tell the node's role, so that faults find the master and reports show two at once."""
        with connect_direct(node) as server:
            while True:
                yield Status(role=server.info("replication")["role"])

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        """Say what is amiss, until all nodes follow one master and Sentinels know each other."""
        masters = 0
        for node in nodes:
            with connect_direct(node) as server, connect_direct(node, "sentinel") as monitor:
                replication = server.info("replication")
                sentinels = monitor.execute_command("SENTINEL SENTINELS", "hearsay")
            if replication["role"] == "master":
                masters += 1
            elif replication["master_link_status"] != "up":
                return f"{node.name} does not replicate from its master"
            if len(sentinels) < len(nodes) - 1:
                return f"the Sentinel of {node.name} knows only {len(sentinels)} other Sentinels"
        return None if masters == 1 else f"there are {masters} masters"

    # --- what operators do -----------------------------------------------------

    @fault
    def rewrite_log(self, node: Node) -> None:
        """The node rewrites its append-only file in the background."""
        with connect_direct(node) as server:
            server.bgrewriteaof()

    @fault
    def snapshot(self, node: Node) -> None:
        """The node saves a snapshot in the background."""
        with connect_direct(node) as server:
            server.bgsave()

    @fault
    def fail_over(self, node: Node) -> None:
        """The node's Sentinel promotes a replica, without asking the master or other Sentinels."""
        with connect_direct(node, "sentinel") as monitor:
            monitor.execute_command("SENTINEL FAILOVER", "hearsay")


def connect_direct(node: Node, port: str = "redis") -> Any:
    """Return a client of one of the node's two servers."""
    return redis.Redis(node.host, node.port(port), socket_timeout=1, retry=None)


def servers(node: Node) -> list[str]:
    """Return "HOST PORT" of each node's Redis; the first is the master at the beginning."""
    return [node.address_of(name, "redis").replace(":", " ") for name in node.members]


def configure(node: Node, server: str, settings: Iterable[str]) -> None:
    lines = (f"bind {node.host}", f"port {node.port(server)}", "protected-mode no", *settings)
    (node.directory / f"{server}.conf").write_text("".join(f"{line}\n" for line in lines))


system = RedisWithSentinel()
