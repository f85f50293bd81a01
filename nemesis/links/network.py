"""What a running system needs of its network, and the default one: proxies on loopback."""

from __future__ import annotations

import os
import random
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path
from typing import Final, Protocol

from hearsay.base.names import NodeId
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.links.layer import LinkLayer
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.nemesis.links.proxy.peers import CallerLookup
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from hearsay.system_under_test.interface.definition import nodes_by_role
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import System
from hearsay.system_under_test.programs.assertion_files import AssertionFiles
from hearsay.system_under_test.programs.hosts.host import Host
from hearsay.system_under_test.programs.images.image import Image
from hearsay.system_under_test.programs.processes.ports import LOOPBACK, ReservedPort
from hearsay.system_under_test.programs.program_pool import ProgramPool


class Network(Protocol):
    """The way in which nodes and clients reach each other.  A *service* is a name of a port."""

    @property
    def links(self) -> LinkLayer:
        """Return the layer that carries all traffic, and imposes faults on it."""

    def host(self, name: str) -> Host | None:
        """Return the host of a node, of ``CLIENTS`` or of ``HARNESS``; ``None`` is the machine."""

    def listen_address(self, node: str, service: str) -> Address:
        """Return where ``node`` must listen."""

    def address(self, source: str | None, target: str, service: str) -> Address:
        """Return where ``source`` reaches ``target``; with ``None``, where everybody does."""

    def attach(self, node: Node) -> None:
        """Let the addresses of ``node`` lead to its host and ports, even while it is down."""

    def close(self) -> None: ...


class ProxyNetwork:
    """A ``Network`` on the machine's loopback interface, with a proxy on every link."""

    def __init__(
        self,
        system: System,
        nodes: Sequence[str],
        rng: random.Random,
        root_pids: Callable[[], Mapping[str, int]],
    ) -> None:
        """Reserve ports and make proxies; ``root_pids`` maps running nodes to their root pids.

        Raises:
            ProxyUnavailable, OSError: The operating system has run out of ports or sockets.
        """
        with ExitStack() as stack:
            self._ports = {
                (node, service): stack.enter_context(closing(ReservedPort()))
                for node in nodes
                for service in system.ports
            }
            self.links = ProxyLayer(
                nodes,
                rng,
                services=tuple(system.ports),
                identify_caller=CallerLookup(root_pids),
                is_line_based=system.messages == "lines",
            )
            stack.callback(self.links.close)
            self._exit_stack = stack.pop_all()

    def host(self, name: str) -> None:
        del name

    def listen_address(self, node: str, service: str) -> Address:
        return LOOPBACK, int(self._ports[node, service].address.rpartition(":")[2])

    def address(self, source: str | None, target: str, service: str) -> Address:
        if source is None:
            return self.links.shared_address(target, service)
        return self.links.address(source, target, service)

    def attach(self, node: Node) -> None:
        for service, port in node.ports.items():
            self.links.retarget(node.name, node.host, port, service)

    def close(self) -> None:
        self._exit_stack.close()


class NodeViews:
    """The nodes of one run, as they see themselves and as clients see them.

    A ``Node`` holds addresses, and those depend on who looks. With proxies, n0 listens on a port of
    its own, while n1 and the clients each reach it at the port of a different proxy.
    """

    def __init__(
        self,
        network: Network,
        system: System,
        nodes: Sequence[NodeId],
        directory: Path,
        workload: str,
        *,
        images: Mapping[str, Image],
        system_directory: Path,
    ) -> None:
        self._network = network
        self._system = system
        self._nodes = nodes
        self._directory = directory
        self._workload = workload
        self._images = images
        self._system_directory = system_directory
        self.assertions: Final = AssertionFiles()
        self._services = tuple(system.ports)
        self._roles = nodes_by_role(system)

    def own_view(self, node: NodeId) -> Node:
        """Return ``node`` as it sees itself, with the ports that are reserved for it."""
        listeners = {
            service: self._network.listen_address(node, service) for service in self._services
        }
        members: dict[str, Mapping[str, str]] = {
            member: {service: self._route(None, member, service) for service in self._services}
            for member in self._nodes
        }
        return Node(
            name=node,
            host=listeners[self._services[0]][0],
            ports={service: port for service, (_, port) in listeners.items()},
            directory=self._directory / node,
            members=members,
            peers=self._routes(node, [peer for peer in self._nodes if peer != node]),
            user=self._system.user if os.geteuid() == 0 else None,
            workload=self._workload,
            role=next((role for role, nodes in self._roles.items() if node in nodes), ""),
            roles=self._roles,
            version=next(iter(self._system.versions), ""),
            images=self._images,
            assertions=self.assertions,
            system_directory=self._system_directory,
        )

    def of_node(self, node: Node) -> tuple[Node, ...]:
        """Return all nodes as ``node`` sees them: the others where it reaches them."""
        return tuple(
            node if name == node.name else self._seen_from(None, self.own_view(name))
            for name in self._nodes
        )

    def of_client(
        self, process: ProcessId, nodes: Sequence[Node], programs: ProgramPool
    ) -> dict[str, Node]:
        """Return ``nodes`` by name as a client sees them, perhaps with the addresses of proxies."""
        return {
            node.name: replace(
                self._seen_from(CLIENTS, node),
                peers=self._routes(CLIENTS, [peer for peer in self._nodes if peer != node.name]),
                process=process,
                programs=programs,
            )
            for node in nodes
        }

    def _seen_from(self, source: str | None, node: Node) -> Node:
        addresses = {
            name: self._network.address(source, node.name, name) for name in self._services
        }
        ports = {service: port for service, (_, port) in addresses.items()}
        return replace(node, host=addresses[self._services[0]][0], ports=ports)

    def _routes(self, source: str, targets: Sequence[str]) -> dict[str, str]:
        return {target: self._route(source, target, self._services[0]) for target in targets}

    def _route(self, source: str | None, target: str, service: str) -> str:
        host, port = self._network.address(source, target, service)
        return f"{host}:{port}"
