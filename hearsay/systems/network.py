"""What a running system needs of its network, and the default one: proxies on loopback."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from typing import Protocol

from hearsay.nemesis.layer import LinkLayer
from hearsay.nemesis.proxy.connection import Address
from hearsay.nemesis.proxy.control import ProxyLayer
from hearsay.system_under_test.conditions import CallCondition, Condition, Lossy
from hearsay.system_under_test.processes.openers import Openers
from hearsay.system_under_test.processes.ports import LOOPBACK, ReservedPort
from hearsay.systems.hosts.host import Host
from hearsay.systems.interface.maelstrom import MaelstromNetwork
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System


class Network(Protocol):
    """The way in which nodes and clients reach each other.  A *service* is a name of a port."""

    @property
    def links(self) -> LinkLayer:
        """Return the layer that carries all traffic, and imposes faults on it."""

    def cannot_suffer(self, condition: Condition) -> str | None:
        """Explain why ``links`` cannot impose ``condition``; return ``None`` if it can."""

    def host(self, name: str) -> Host | None:
        """Return the host of a node, of ``CLIENTS`` or of ``HARNESS``; ``None`` is the machine."""

    def listener(self, node: str, service: str) -> Address:
        """Return where ``node`` must listen."""

    def address(self, source: str | None, target: str, service: str) -> Address:
        """Return where ``source`` reaches ``target``; with ``None``, where everybody does."""

    def plug_in(self, node: Node) -> None:
        """Let the addresses of ``node`` lead to its host and ports, even while it is down."""

    def close(self) -> None: ...


class Proxies:
    """A ``Network`` on the machine's loopback interface, with a proxy on every link."""

    def __init__(
        self,
        system: System,
        nodes: Sequence[str],
        rng: random.Random,
        roots: Callable[[], Mapping[str, int]],
    ) -> None:
        """Reserve ports and make proxies; ``roots`` maps running nodes to their first processes."""
        self._messages = system.messages
        assert not isinstance(system.messages, MaelstromNetwork)
        with ExitStack() as opened:
            self._ports = {
                (node, service): opened.enter_context(closing(ReservedPort()))
                for node in nodes
                for service in system.ports
            }
            self.links = ProxyLayer(
                nodes,
                rng,
                None if isinstance(system.messages, str) else system.messages,
                services=tuple(system.ports),
                opener=Openers(roots),
                has_lines=system.messages == "lines",
            )
            opened.callback(self.links.close)
            self._opened = opened.pop_all()

    def cannot_suffer(self, condition: Condition) -> str | None:
        if self._messages == "lines" and isinstance(condition, Lossy):
            return None
        if self._messages in (None, "lines") and isinstance(condition, CallCondition):
            return (
                "proxies cannot tell calls apart under TLS, or in a protocol that System.messages"
                " does not name"
            )
        return None

    def host(self, name: str) -> None:
        del name

    def listener(self, node: str, service: str) -> Address:
        return LOOPBACK, int(self._ports[node, service].address.rpartition(":")[2])

    def address(self, source: str | None, target: str, service: str) -> Address:
        if source is None:
            return self.links.shared_address(target, service)
        return self.links.address(source, target, service)

    def plug_in(self, node: Node) -> None:
        for service, port in node.ports.items():
            self.links.retarget(node.name, node.host, port, service)

    def close(self) -> None:
        self._opened.close()
