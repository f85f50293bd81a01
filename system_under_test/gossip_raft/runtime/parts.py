"""The classes of which a node is built."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage


@dataclass(frozen=True, slots=True, kw_only=True)
class Parts:
    """The classes of a node, which its caller may replace by subclasses.

    For example, the simulator's audits use a ``node`` and a ``host`` that report what they do.
    """

    node: Callable[..., Node] = Node
    host: Callable[..., Host] = Host
    rules: Callable[[], Rules] = Rules
    storage: type[FileStorage] = FileStorage
