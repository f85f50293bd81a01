"""The classes of which a cluster is built."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec


@dataclass(frozen=True, slots=True, kw_only=True)
class Parts:
    """The classes of nodes, clients and gateways; by default the correct ones.

    A planted bug replaces one of them by a wrong subclass, and the simulator's audits replace
    ``node`` and ``host`` by subclasses that report what they do. Only nodes use ``codec``.
    """

    node: Callable[..., Node] = Node
    host: Callable[..., Host] = Host
    rules: Callable[[], Rules] = Rules
    wrap_storage: Callable[[Storage], Storage] = lambda storage: storage
    storage: type[FileStorage] = FileStorage
    codec: type[Codec] = Codec
    connections: type[Connections] = Connections
    gateway: type[GatewayService] = GatewayService
