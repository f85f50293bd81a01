"""The one table of the systems that come with Hearsay.

It names modules instead of importing them, so that nobody who tests one system loads the code, or
needs the libraries, of another.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from hearsay.base.errors import BadOption

BUILT_IN: Final = "gossip-raft"
"""The name of the built-in cluster, which is tested unless ``--system`` names another system."""


class SystemEntry(Struct, frozen=True, kw_only=True):
    """Where a system is found, and what Hearsay must know before it loads it.

    Attributes:
        module: The module whose variable ``system`` is the ``System``.
        commands: The module whose variable ``parent`` has the system's own commands, if any.
        has_inspector: True if it has a ``System.inspector``, and so is loaded to check its runs.
        needs_proxies: True if it cannot run with ``--network hosts``.
        has_one_workload: True if a program that it runs knows only one of its workloads.
        nodes_max: The largest number of its nodes, if that is below the limit for all systems.
    """

    module: str
    commands: str = ""
    has_inspector: bool = False
    needs_proxies: bool = False
    has_one_workload: bool = False
    nodes_max: int | None = None


SYSTEMS: Final[Mapping[str, SystemEntry]] = {
    "etcd": SystemEntry(module="hearsay.system_under_test.databases.etcd"),
    "etcd_lease": SystemEntry(module="hearsay.system_under_test.databases.etcd_lease"),
    "etcd_lock": SystemEntry(module="hearsay.system_under_test.databases.etcd_lock"),
    "galera": SystemEntry(module="hearsay.system_under_test.databases.galera"),
    "maelstrom": SystemEntry(
        module="hearsay.system_under_test.databases.maelstrom", has_one_workload=True
    ),
    "mariadb": SystemEntry(module="hearsay.system_under_test.databases.mariadb"),
    "mongodb": SystemEntry(module="hearsay.system_under_test.databases.mongodb"),
    "nats": SystemEntry(module="hearsay.system_under_test.databases.nats"),
    "postgres": SystemEntry(module="hearsay.system_under_test.databases.postgres"),
    "postgres_failover": SystemEntry(
        module="hearsay.system_under_test.databases.postgres_failover", needs_proxies=True
    ),
    "pysyncobj": SystemEntry(module="hearsay.system_under_test.databases.pysyncobj"),
    "rabbitmq": SystemEntry(module="hearsay.system_under_test.databases.rabbitmq"),
    "redis": SystemEntry(module="hearsay.system_under_test.databases.redis"),
    "valkey_cluster": SystemEntry(module="hearsay.system_under_test.databases.valkey_cluster"),
    "zookeeper": SystemEntry(module="hearsay.system_under_test.databases.zookeeper"),
    BUILT_IN: SystemEntry(
        module="hearsay.built_in_cluster.system",
        commands="hearsay.built_in_cluster.cli.commands",
        has_inspector=True,
        needs_proxies=True,
        nodes_max=9,
    ),
}
"""The systems by their names for ``--system``."""


def check_nodes(system: str, node_count: int) -> None:
    """Raise ``BadInput`` if ``system`` cannot have that many nodes."""
    entry = SYSTEMS.get(system)
    if entry and entry.nodes_max and node_count > entry.nodes_max:
        raise BadOption(
            "--nodes",
            f"{node_count} is too many for {system}, which supports at most {entry.nodes_max}",
        )
