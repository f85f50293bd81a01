"""Valkey Cluster: three shards, each a primary with its replicas; the library routes each key.

    hearsay run --system valkey_cluster --faults migrate-slot,fail-over,kill

Replicas lag behind their primary, so by default only an operator promotes one, which waits for it.
To see an automatic failover lose writes, use --set failover=automatic --faults partition.
To test Redis Cluster, use --set flavor=redis.
"""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from subprocess import check_output
from typing import Any, Literal

from valkey import Valkey
from valkey.cluster import ClusterNode, ValkeyCluster
from valkey.exceptions import ClusterDownError

from hearsay import (
    Add,
    Append,
    Call,
    Campaign,
    Clients,
    CompareAndSet,
    Defaults,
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

PORT = 6379
SHARDS = 3

READ = """
if redis.call('type', KEYS[1]).ok == 'list' then return redis.call('lrange', KEYS[1], 0, -1) end
return redis.call('get', KEYS[1])
"""
COMPARE_AND_SET = """
local held = redis.call('get', KEYS[1])
if (held or '') == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end
return held
"""


class Client:
    """A client of the whole cluster; it reuses a library object from ``idle``, if there is one."""

    def __init__(self, node: Node, idle: list[Any]) -> None:
        self.names = {node.address_of(name): name for name in node.members}
        self.idle = idle
        seeds = [ClusterNode(address.partition(":")[0], PORT) for address in self.names]
        try:
            self.cluster = idle.pop()
        except IndexError:
            self.cluster = ValkeyCluster(
                startup_nodes=seeds,
                cluster_error_retry_attempts=0,  # Or it would repeat a write whose answer is lost.
                decode_responses=True,
                socket_connect_timeout=0.5,
                socket_timeout=2,
            )
        else:  # The library forgets each node that fails, so it may know none by now.
            self.cluster.nodes_manager.populate_startup_nodes(seeds)
            self.cluster.nodes_manager.initialize()

    def call(self, call: Call) -> Outcome:
        if not isinstance(call, Read | Write | Append | Add | CompareAndSet):
            raise NotImplementedError(call)
        self.record_primary(call.key)
        outcome = self.execute(call)
        self.record_primary(call.key)  # The library may have followed a redirection.
        return outcome

    def record_primary(self, key: str) -> None:
        """Set ``asked``, which Hearsay reads after each call to learn which node has got it."""
        self.asked = self.names[self.cluster.get_node_from_key(key).name]

    def execute(self, call: Read | Write | Append | Add | CompareAndSet) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(parse_ints(self.cluster.eval(READ, 1, key)))
            case Write(key=key, value=value):
                self.cluster.set(key, value)
            case Append(key=key, element=element) | Add(key=key, element=element):
                self.cluster.rpush(key, element)
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                old = "" if expected is None else expected
                return Ok(parse_ints(self.cluster.eval(COMPARE_AND_SET, 1, key, old, replacement)))
        return Ok()

    def close(self) -> None:
        # A new object first reads the table of all commands, which is too slow for each time-out.
        self.idle.append(self.cluster)


def parse_ints(answer: Any) -> Any:
    """Convert a text answer to an int or a list of ints; ``None`` stays ``None``."""
    if isinstance(answer, list):
        return list(map(int, answer))
    return None if answer is None else int(answer)


class Cluster(Replicated):
    network = "hosts"
    ports = {"client": PORT}
    clients = Clients(smart=True, refusals=(ClusterDownError,))
    workloads = ("register", "set-full", "set")
    defaults = Defaults(nodes=2 * SHARDS, timeout_ms=2500)
    campaign = Campaign(nodes=(2 * SHARDS, SHARDS), variants={"rewrite_bytes": (4096,)})
    promises = "linearizable"  # Valkey does not promise it; this shows what a failover can lose.
    files = Files(targets=("appendonlydir/*.aof",))
    logs = Logs(alarms=("BUG REPORT START",))

    flavor: Literal["valkey", "redis"] = "valkey"
    failover: Literal["manual", "automatic"] = "manual"
    appendfsync: Literal["always", "everysec", "no"] = "always"
    rewrite_bytes: int = 67_108_864  # From this size on, the append-only file is rewritten.

    def __init__(self) -> None:
        self._idle_clusters: list[Any] = []

    @property
    def automatic_failover(self) -> bool:
        return self.failover == "automatic"

    def program(self, kind: str) -> str:
        installer = "conda install -c conda-forge"
        package = f"{self.flavor}-server"
        return find_program(f"{self.flavor}-{kind}", package=package, installer=installer)

    def describe_version(self) -> str:
        server = self.program("server")
        return check_output([server, "--version"], text=True)

    def command(self, node: Node) -> list[str]:
        return [
            self.program("server"),
            *("--bind", node.host, "--port", str(PORT), "--protected-mode", "no"),
            *("--appendonly", "yes", "--appendfsync", self.appendfsync),
            *("--auto-aof-rewrite-min-size", str(self.rewrite_bytes)),
            *("--repl-diskless-sync-delay", "0"),
            *("--shutdown-timeout", "1"),  # By default, it waits ten seconds for a lost replica.
            *("--cluster-enabled", "yes", "--cluster-node-timeout", "1000"),
            *("--cluster-require-full-coverage", "no"),  # Or one lost shard would stop them all.
            *("--cluster-replica-no-failover", "yes" if self.failover == "manual" else "no"),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node, self._idle_clusters)

    def ready(self, node: Node) -> None:
        with connect_direct(node.host) as server:
            server.ping()

    def setup(self, nodes: Sequence[Node]) -> None:
        addresses = (f"{node.host}:{PORT}" for node in nodes)
        replicas = max(0, len(nodes) // SHARDS - 1)
        flags = ("--cluster-replicas", replicas, "--cluster-yes")
        nodes[0].run(self.program("cli"), "--cluster", "create", *addresses, *flags)

    def status(self, node: Node) -> Iterator[Status]:
        with connect_direct(node.host) as server:
            while True:
                yield Status(role=server.info("replication")["role"])

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        for node in nodes:
            with connect_direct(node.host) as server:
                cluster = server.execute_command("CLUSTER INFO")
                replication = server.info("replication")
            if cluster["cluster_state"] != "ok" or cluster["cluster_slots_ok"] != "16384":
                return f"{node.name} does not reach all shards"
            if replication.get("master_link_status", "up") != "up":
                return f"{node.name} does not replicate from its primary"
        return None

    # --- what operators do -----------------------------------------------------

    @fault
    def rewrite_log(self, node: Node) -> None:
        """The node rewrites its append-only file in the background."""
        with connect_direct(node.host) as server:
            server.bgrewriteaof()

    @fault
    def fail_over(self, node: Node) -> str:
        """A replica in the node's shard catches up with its primary, and takes its place."""
        with connect_direct(primary_of(node)) as primary:
            replica = primary.info("replication").get("slave0")
        if replica is None:
            raise RuntimeError(f"the shard of {node.name} has no replica")
        with connect_direct(replica["ip"]) as server:
            server.execute_command("CLUSTER FAILOVER")
        return f"the replica at {replica['ip']} was told to take over"

    @fault
    def migrate_slot(self, node: Node, nodes: Sequence[Node]) -> str:
        """The slot with the busiest key of the node's shard moves to another shard."""
        hosts, source_host = sorted(set(map(primary_of, nodes))), primary_of(node)
        with ExitStack() as stack:
            primaries = {host: stack.enter_context(connect_direct(host)) for host in hosts}
            # If a migration has broken off, two shards hold keys of its slot.  Finish it instead.
            for host, server in primaries.items():
                if unfinished := unfinished_migration(host, server):
                    slot, target_host = unfinished
                    return migrate(slot, host, target_host)

            source = primaries[source_host]
            if not (keys := source.keys()):
                raise RuntimeError(f"the shard of {node.name} has no keys")
            busiest = min(keys, key=lambda key: source.object("idletime", key))
            slot = source.execute_command("CLUSTER KEYSLOT", busiest)
        # The target is the previous primary in the list, or the last one if the source is the
        # first.
        return migrate(slot, source_host, hosts[hosts.index(source_host) - 1])


def connect_direct(host: str) -> Any:
    """Return a client of one server, which follows no redirection."""
    return Valkey(host, PORT, decode_responses=True, socket_timeout=1)


def primary_of(node: Node) -> str:
    """Return the host of the primary in the shard of ``node``."""
    with connect_direct(node.host) as server:
        return str(server.info("replication").get("master_host", node.host))


def unfinished_migration(host: str, server: Any) -> tuple[int, str] | None:
    """Return the slot that this primary is handing over, and the host that is to get it."""
    table = server.execute_command("CLUSTER NODES")
    for migration in table[f"{host}:{PORT}"]["migrations"]:
        if migration["state"] == "migrating":
            (target,) = (at for at in table if table[at]["node_id"] == migration["node_id"])
            return int(migration["slot"]), target.partition(":")[0]
    return None


def migrate(slot: int, source_host: str, target_host: str) -> str:
    """Move a slot by the steps that the documentation of CLUSTER SETSLOT gives."""
    with connect_direct(source_host) as source, connect_direct(target_host) as target:
        source_id = source.execute_command("CLUSTER MYID")
        target_id = target.execute_command("CLUSTER MYID")
        target.execute_command("CLUSTER SETSLOT", slot, "IMPORTING", source_id)
        source.execute_command("CLUSTER SETSLOT", slot, "MIGRATING", target_id)
        while keys := source.execute_command("CLUSTER GETKEYSINSLOT", slot, 100):
            source.migrate(target_host, PORT, keys, 0, timeout=500, replace=True)
        for server in (target, source):
            server.execute_command("CLUSTER SETSLOT", slot, "NODE", target_id)
    return f"slot {slot} moved from {source_host} to {target_host}"


system = Cluster()
