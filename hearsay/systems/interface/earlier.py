"""Support systems that were written for an older version of the ``System`` interface.

In that interface a node had one port, as an attribute. ``connect`` took a host and a port, and
methods such as ``leader`` took the addresses of the nodes.
"""

from __future__ import annotations

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierNode:
    """The node that ``System.command`` gets if a system uses the old API (see ``is_earlier``)."""

    name: str
    port: int
    peers: Mapping[str, str]
    directory: Path


def is_earlier(system: System) -> bool:
    """Return whether ``system`` uses the older interface: its ``connect`` takes two arguments."""
    return len(inspect.signature(system.connect).parameters) == 2


def earlier_node(node: Node) -> EarlierNode:
    return EarlierNode(name=node.name, port=node.port(), peers=node.peers, directory=node.directory)


def addresses_of(nodes: Sequence[Node]) -> Mapping[str, str]:
    """Return the address of each node by its name."""
    return {node.name: f"{node.host}:{node.port()}" for node in nodes}
