"""MariaDB Galera Cluster: every node accepts transactions, and all certify them in one order.

    hearsay run --system galera --faults partition,kill

Its makers promise at least snapshot isolation, no lag between nodes, and no lost transactions.
With sync_wait=0, which is MariaDB's default, reads are stale even without faults.  With flush=0,
which they have recommended, --faults kill:all loses acknowledged commits.
"""

import re
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from hearsay import Campaign, Clients, Defaults, Logs, Node, fault, find_program
from hearsay.system_under_test.databases import mariadb
from hearsay.system_under_test.databases.mariadb import query

PROVIDER = Path("/usr/lib/galera/libgalera_smm.so")

TIMING = (
    # By default, a failover takes more than five seconds: longer than most faults last.
    "evs.keepalive_period=PT0.3S",
    "evs.inactive_check_period=PT0.2S",
    "evs.join_retrans_period=PT0.3S",
    "evs.suspect_timeout=PT1.5S",
    "evs.inactive_timeout=PT3S",
    "evs.install_timeout=PT3S",
    "gmcast.peer_timeout=PT1.5S",
    "gmcast.time_wait=PT1S",
    "pc.wait_prim_timeout=PT1H",  # Or a node exits after 30 s without a primary component.
)


class Position(NamedTuple):
    uuid: str
    seqno: int


UNDEFINED_POSITION = Position("00000000-0000-0000-0000-000000000000", -1)


def wsrep_status(node: Node, name: str) -> str:
    return str(query(node, f"show status like 'wsrep_{name}'")[0][1])


def grastate_path(node: Node) -> Path:
    return node.directory / "data" / "grastate.dat"


def is_sst_in_progress(node: Node) -> bool:
    return grastate_path(node).with_name("sst_in_progress").exists()


class Galera(mariadb.MariaDB):
    network = "hosts"
    # The first port says that a node has started, and clients get theirs only once it has joined.
    ports = {"group": 4567, "client": 3306}
    # With 1047, the node is not in the primary component.
    clients = Clients(refusals=(*mariadb.MariaDB.clients.refusals, 1047))
    logs = Logs(
        alarms=(*mariadb.MariaDB.logs.alarms, "Inconsistency detected"),
        restarts_after=(r"mariadbd: Terminated\.", "SST failed"),  # A joiner has lost its donor.
    )
    defaults = Defaults(
        workload="set-full",  # It shows both stale reads and lost commits.
        # Each conflict between nodes makes them write their logs, which would hide a lazy flush.
        options={"set-full": {"keys-active": 8, "concurrency-per-key-max": 1}},
        nodes=3,
    )
    start_timeout_s = 90  # One node after another gets its first copy of the data.
    campaign = Campaign(nodes=(3, 5), variants={"gcache": ("128K",), "appliers": (4,)})

    snapshot_isolation: bool = True
    sync_wait: int = 1  # wsrep_sync_wait: with 1, a transaction waits until its node has caught up.
    appliers: int = 1  # wsrep_slave_threads
    gcache: str = "8M"  # A node that has missed more than this needs a copy of all data.

    @property
    def promises(self) -> str:
        # Serializable transactions are so only among those of one node.
        return self.isolation if self.isolation == "read-committed" else "strong-snapshot-isolation"

    def command(self, node: Node) -> list[str]:
        server, state = self.server_argv(node), grastate_path(node)
        if not node.starts:
            if node.name == "n0" and not node.wipes:
                # The first node founds the cluster, unless a fault has wiped it later in the run.
                self.install(node)
                return [*server, "--wsrep-new-cluster"]
            node.run("mkdir", state.parent)  # The others get their data from a donor.
        if not state.exists():
            return server
        last = self.position(node)
        server.append(f"--wsrep-start-position={last.uuid}:{last.seqno}")
        if "safe_to_bootstrap: 1" in state.read_text():  # It was alone, or bootstrap chose it.
            server.append("--wsrep-new-cluster")
        return server

    def server_argv(self, node: Node) -> list[str]:
        server = super().server_argv(node)
        find_program("rsync", package="rsync")
        if not PROVIDER.exists():
            raise FileNotFoundError(f"{PROVIDER} is not installed; try: apt install galera-4")
        return [
            *server,
            "--binlog-format=ROW",
            "--innodb-autoinc-lock-mode=2",
            "--wsrep-on=ON",
            f"--wsrep-provider={PROVIDER}",
            f"--wsrep-provider-options=gcache.size={self.gcache};{';'.join(TIMING)}",
            f"--wsrep-cluster-address=gcomm://{','.join(node.members)}",
            f"--wsrep-node-name={node.name}",
            f"--wsrep-node-address={node.host}",
            "--wsrep-sst-method=rsync",
            f"--wsrep-sync-wait={self.sync_wait}",
            f"--wsrep-slave-threads={self.appliers}",
        ]

    def position(self, node: Node) -> Position:
        """Return the last commit of a node that is down.  After a crash, only InnoDB knows it."""
        if saved := re.search(r"uuid: +(\S+)\nseqno: +(\d+)", grastate_path(node).read_text()):
            return Position(saved[1], int(saved[2]))
        log = node.directory / "recovery.log"
        try:
            node.run(*self.server_argv(node), "--wsrep-recover", f"--log-error={log}")
        except RuntimeError:  # It crashed while it got a copy from a donor, and needs a new one.
            return UNDEFINED_POSITION
        uuid, seqno = re.findall(r"Recovered position: (\S+):(-?\d+)", log.read_text())[-1]
        return Position(uuid, int(seqno))

    def bootstrap(self, nodes: Sequence[Node]) -> None:
        """Do as the manual tells operators: let the most advanced node found the cluster anew."""
        members = [node for node in nodes if grastate_path(node).exists()]
        with ThreadPoolExecutor() as pool:
            positions = list(pool.map(self.position, members))
        for state in map(grastate_path, members):
            state.write_text(state.read_text().replace("bootstrap: 1", "bootstrap: 0"))
            # Or the others might restore their last primary component beside the new one.
            state.with_name("gvwstate.dat").unlink(missing_ok=True)

        position_of = dict(zip((node.name for node in members), positions, strict=True))
        bootstrap_node = max(
            members, key=lambda node: (position_of[node.name].seqno, not is_sst_in_progress(node))
        )
        last = position_of[bootstrap_node.name]
        grastate_path(bootstrap_node).write_text(
            f"version: 2.1\nuuid: {last.uuid}\nseqno: {last.seqno}\nsafe_to_bootstrap: 1\n"
        )

    def ready(self, node: Node) -> bool:
        return wsrep_status(node, "ready") == "ON"

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        commits = {node.name: wsrep_status(node, "last_committed") for node in nodes}
        if len(set(commits.values())) > 1:
            return f"the last commits of the nodes are {commits}"
        checksums = {node.name: query(node, "checksum table kv")[0][1] for node in nodes}
        if len(set(checksums.values())) > 1:
            return f"the nodes have the same commits, but their tables' checksums are {checksums}"
        return None

    @fault
    def desync(self, node: Node) -> Iterator[None]:
        """The node may fall behind the others, which no longer wait for it."""
        query(node, "set global wsrep_desync = on")
        yield
        query(node, "set global wsrep_desync = off")


system = Galera()
