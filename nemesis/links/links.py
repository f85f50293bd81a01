"""Break the links of a live run: in the layer that carries them, or with the system's ``cut``."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from hearsay.base.mistakes import UserCodeFailed
from hearsay.base.names import NodeId
from hearsay.base.tasks import in_background
from hearsay.base.wall_clock import pause
from hearsay.histories.op import ProcessId
from hearsay.histories.quantities import list_names
from hearsay.nemesis.conditions import CLIENTS, Evidence, Link
from hearsay.nemesis.errors import USE_HOSTS, CannotBite
from hearsay.nemesis.links.conditions import Condition, Cut, Flapping
from hearsay.nemesis.links.layer import LinkLayer
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.nemesis.links.proxy.control import ProxyLayer
from hearsay.nemesis.links.proxy.peers import Openers, connected_pairs
from hearsay.system_under_test.definition import nodes_by_role
from hearsay.system_under_test.hosts.host import Host
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.processes.ports import LOOPBACK, ReservedPort
from hearsay.system_under_test.system import System, overrides
from hearsay.system_under_test.user_code.guarded import GuardedSystem


class Links:
    """The ``LinkControl`` of a live run."""

    def __init__(self, layer: LinkLayer, nodes: Nodes) -> None:
        self._layer = layer
        self._firewall = _Firewall(nodes.guarded, lambda: nodes.all)
        self._bypasses = _Bypasses(nodes.processes if isinstance(layer, ProxyLayer) else dict)

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Apply ``condition`` to ``links`` until it is lifted.

        Raises:
            CannotBite: The fault would have no effect: it targets links between nodes, but no node
                has ever reached another one through the harness.
        """
        if self._firewall.handles(links, condition):
            await self._firewall.impose(links, condition)
            return
        if _between_nodes(links) and not self._layer.carries_peers:
            otherwise = f"; or else {USE_HOSTS}" if isinstance(self._layer, ProxyLayer) else ""
            raise CannotBite(
                "no node has ever reached another one through Hearsay's network; the system must"
                f" use the addresses of Node.address_of() or Node.peers{otherwise}"
            )
        await self._layer.impose(links, condition)
        self._bypasses.begin(links, condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        if self._firewall.handles(links, condition):
            return await self._firewall.lift(links, condition)
        bypassed = await self._bypasses.end(links, condition)
        did = await self._layer.lift(links, condition)
        return bypassed or did

    async def reset(self, links: Collection[Link]) -> Evidence:
        return await self._layer.reset(links)

    async def heal(self) -> str:
        await self._firewall.heal()
        return await self._layer.heal()

    def expect_silence(self, node: str) -> None:
        self._layer.expect_silence(node)

    def was_silent(self, node: str) -> bool | None:
        return self._layer.was_silent(node)

    async def look(self) -> None:
        """Look for nodes that talk past the proxies; call this often."""
        await self._bypasses.look()


def _between_nodes(links: Collection[Link]) -> bool:
    return all(CLIENTS not in {link.source, link.target} for link in links)


@dataclass(slots=True)
class _Rule:
    links: frozenset[Link]
    condition: Condition
    cuts_now: bool


class _Firewall:
    """Keeps exactly those links cut that some active partition cuts.

    ``heal`` restores all links, so when one of several partitions ends, the others are cut anew.
    """

    def __init__(self, guarded: GuardedSystem, nodes: Callable[[], Sequence[Node]]) -> None:
        """Use the methods of ``guarded``; if one of them fails, the run is told to heal and end."""
        self._guarded = guarded
        self._nodes = nodes
        self._rules: list[_Rule] = []
        self._severed: set[Link] = set()
        self._periods: dict[int, asyncio.Task[None]] = {}
        self._lock = asyncio.Lock()

    def handles(self, links: Collection[Link], condition: Condition) -> bool:
        can_cut = overrides(self._guarded.system, "cut")
        return can_cut and _between_nodes(links) and isinstance(condition, Cut | Flapping)

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        cuts_now = not isinstance(condition, Flapping) or condition.cuts_in(0)
        self._rules.append(_Rule(frozenset(links), condition, cuts_now))
        if isinstance(condition, Flapping) and condition.period_ns not in self._periods:
            self._periods[condition.period_ns] = in_background(self._flap(condition.period_ns))
        await self._enforce()

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        for rule in self._rules:
            if (rule.links, rule.condition) == (frozenset(links), condition):
                self._rules.remove(rule)
                break
        await self._enforce()
        return Evidence("restored the links with heal()", effect=bool(links))

    async def heal(self) -> None:
        self._rules.clear()
        await self._enforce()
        while self._periods:
            self._periods.popitem()[1].cancel()

    async def _flap(self, period_ns: int) -> None:
        """Let all conditions with this period take their turns, by one clock."""
        for period in itertools.count(1):
            await pause(period_ns / 1e9)
            for rule in self._rules:
                if isinstance(rule.condition, Flapping) and rule.condition.period_ns == period_ns:
                    rule.cuts_now = rule.condition.cuts_in(period)
            await self._enforce()

    async def _enforce(self) -> None:
        async with self._lock:
            wanted = {link for rule in self._rules if rule.cuts_now for link in rule.links}
            nodes = {node.name: node for node in self._nodes()}
            method = "heal"
            try:
                if self._severed - wanted:
                    await self._guarded.order(method)
                    self._severed.clear()
                method = "cut"
                for link in sorted(wanted - self._severed):
                    self._severed.add(link)  # Beforehand: a cut that fails may be half done.
                    await self._guarded.order(method, nodes[link.source], nodes[link.target])
            except UserCodeFailed as error:
                self._guarded.blame_fault(f"{method}(): {error.__cause__}")


class _Bypasses:
    """Records for each active condition which of its links were seen to be bypassed.

    Some systems meet at the addresses that Hearsay gives them, and then tell each other the ports
    on which they really listen.  A cut then drops a few greetings, while all data keep flowing.
    """

    def __init__(self, roots: Callable[[], Mapping[str, int]]) -> None:
        """Store ``roots``, a callback that maps each running node to its top process's PID."""
        self._roots = roots
        self._seen: dict[tuple[frozenset[Link], Condition], set[Link]] = {}

    def begin(self, links: Collection[Link], condition: Condition) -> None:
        self._seen.setdefault((frozenset(links), condition), set())

    async def look(self) -> None:
        """Look at the sockets of the nodes, if any condition is active."""
        if self._seen and len(roots := self._roots()) > 1:
            direct = {Link(*pair) for pair in await asyncio.to_thread(connected_pairs, roots)}
            for (links, _), seen in self._seen.items():
                seen.update(links & direct)

    async def end(self, links: Collection[Link], condition: Condition) -> Evidence | None:
        """Look a last time; return why the condition does not count, or ``None`` if it does."""
        await self.look()
        seen = self._seen.pop((frozenset(links), condition), ())
        pairs = sorted({" and ".join(sorted((link.source, link.target))) for link in seen})
        if not pairs:
            return None
        return Evidence(
            f"{list_names(pairs)} were connected past the proxies; nodes must advertise the"
            " addresses of Node.address_of(), not their own ports; or else "
            f"{USE_HOSTS}",
            effect=False,
        )


# --------------------------------------------------------------------------------------
# What a running system needs of its network, and the default one: proxies on loopback.


class Network(Protocol):
    """The way in which nodes and clients reach each other.  A *service* is a name of a port."""

    @property
    def links(self) -> LinkLayer:
        """Return the layer that carries all traffic, and imposes faults on it."""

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
        with ExitStack() as opened:
            self._ports = {
                (node, service): opened.enter_context(closing(ReservedPort()))
                for node in nodes
                for service in system.ports
            }
            self.links = ProxyLayer(
                nodes,
                rng,
                services=tuple(system.ports),
                opener=Openers(roots),
                has_lines=system.messages == "lines",
            )
            opened.callback(self.links.close)
            self._opened = opened.pop_all()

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


class NodeViews:
    """The nodes of one run, as they see themselves and as clients see them."""

    def __init__(
        self,
        network: Network,
        system: System,
        nodes: Sequence[NodeId],
        directory: Path,
        workload: str,
    ) -> None:
        self._network = network
        self._system = system
        self._nodes = nodes
        self._directory = directory
        self._workload = workload
        self._services = tuple(system.ports)
        self._roles = nodes_by_role(system)

    def planned(self, node: NodeId) -> Node:
        """Return ``node`` as it sees itself, with the ports that are reserved for it."""
        listeners = {service: self._network.listener(node, service) for service in self._services}
        members: dict[str, Mapping[str, str]] = {
            member: {service: self._route(None, member, service) for service in self._services}
            for member in self._nodes
        }
        return Node(
            name=node,
            host=listeners[self._services[0]][0],
            ports={service: port for service, (_, port) in listeners.items()},
            directory=(self._directory / node).resolve(),
            members=members,
            peers=self._routes(node, [peer for peer in self._nodes if peer != node]),
            user=self._system.user if os.geteuid() == 0 else None,
            workload=self._workload,
            role=next((role for role, nodes in self._roles.items() if node in nodes), ""),
            roles=self._roles,
        )

    def of_node(self, node: Node) -> tuple[Node, ...]:
        """Return all nodes as ``node`` sees them: the others where it reaches them."""
        return tuple(
            node if name == node.name else self._reached(None, self.planned(name))
            for name in self._nodes
        )

    def of_client(self, process: ProcessId, nodes: Sequence[Node]) -> dict[str, Node]:
        """Return ``nodes`` by name as a client sees them, perhaps with the addresses of proxies."""
        return {
            node.name: replace(
                self._reached(CLIENTS, node),
                peers=self._routes(CLIENTS, [peer for peer in self._nodes if peer != node.name]),
                process=process,
            )
            for node in nodes
        }

    def _reached(self, source: str | None, node: Node) -> Node:
        ways = {name: self._network.address(source, node.name, name) for name in self._services}
        ports = {service: port for service, (_, port) in ways.items()}
        return replace(node, host=ways[self._services[0]][0], ports=ports)

    def _routes(self, source: str, targets: Sequence[str]) -> dict[str, str]:
        return {target: self._route(source, target, self._services[0]) for target in targets}

    def _route(self, source: str | None, target: str, service: str) -> str:
        host, port = self._network.address(source, target, service)
        return f"{host}:{port}"
