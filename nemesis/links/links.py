"""Break the links of a live run: in the layer that carries them, or with the system's ``cut``.

The *layer* is the proxies, the packet switch or the Maelstrom router. A system that defines the
methods ``cut`` and ``heal`` cuts links between nodes itself; that is called its *firewall* here.

A *bypass* is a direct connection between two nodes, past the proxies. A fault on a bypassed link
does not count as tested. Samples of the nodes' sockets show most bypasses, whatever the workload
is; the others show in the history (``checker/inconclusive/crossings.py``).
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.tasks import spawn
from hearsay.base.user_errors import UserCodeFailed
from hearsay.base.wall_clock import pause
from hearsay.histories.text.formatting import list_names
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.errors import DECLARE_PORTS, USE_HOSTS, IneffectiveFault
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import Condition, Cut, Flapping
from hearsay.nemesis.links.layer import LinkLayer
from hearsay.nemesis.links.proxy.peers import connected_pairs, udp_listeners
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import overrides
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem


class Links:
    """The ``LinkControl`` of a live run."""

    def __init__(self, layer: LinkLayer, nodes: Nodes) -> None:
        self._layer = layer
        self._nodes = nodes
        self._has_smart_clients = nodes.guarded.system.clients.smart
        self._firewall = _Firewall(nodes.guarded, lambda: nodes.all)
        self._bypassed: set[Link] = set()
        self._udp_listeners: set[str] = set()

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Apply ``condition`` to ``links`` until it is lifted.

        Raises:
            IneffectiveFault: The fault would have no effect: it targets links between nodes, but no
                node has ever reached another one through the harness.
        """
        if self._firewall.handles(links, condition):
            await self._firewall.impose(links, condition)
            return
        if _between_nodes(links) and not self._layer.has_peer_traffic:
            raise _no_peer_traffic_error(has_proxies=isinstance(self._layer, ProxyLayer))
        await self._layer.impose(links, condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        if self._firewall.handles(links, condition):
            return await self._firewall.lift(links, condition)
        await self._scan_sockets()
        bypassed = self._bypassed.intersection(links)
        evidence = await self._layer.lift(links, condition)
        # Some systems meet at the addresses that Hearsay gives them, and then tell each other the
        # ports on which they really listen.  A cut then drops a few greetings, and no data.
        return Evidence(_describe_bypass(bypassed), effect=False) if bypassed else evidence

    async def reset(self, links: Collection[Link]) -> Evidence:
        return await self._layer.reset(links)

    async def heal(self) -> str:
        await self._firewall.heal()
        return await self._layer.heal()

    def expect_silence(self, node: str) -> None:
        self._layer.expect_silence(node)

    def was_silent(self, node: str) -> bool | None:
        return self._layer.was_silent(node)

    @property
    def has_peer_traffic(self) -> bool:
        """Return whether nodes have talked to each other, or may have behind a firewall."""
        return self._layer.has_peer_traffic or self._firewall.can_cut

    async def detect_bypasses(self) -> None:
        """Look for direct connections, if they matter now; call this often."""
        # Only their sockets tell nodes that never talk from those that never use the proxies.
        if self._layer.has_cuts or not self.has_peer_traffic:
            await self._scan_sockets()

    async def _scan_sockets(self) -> None:
        if not (root_pids := self._watched_pids()):
            return
        pairs = await asyncio.to_thread(connected_pairs, root_pids)
        self._bypassed.update(Link(*pair) for pair in pairs)
        if not self.has_peer_traffic:
            self._udp_listeners |= await asyncio.to_thread(udp_listeners, root_pids)

    def _watched_pids(self) -> Mapping[str, int]:
        root_pids = self._nodes.root_pids()
        return root_pids if isinstance(self._layer, ProxyLayer) and len(root_pids) > 1 else {}

    def describe_excess(self) -> str:
        """Say if an active fault has hit messages on links that it should spare; or ""."""
        targets = self._layer.hit_in_excess() if isinstance(self._layer, ProxyLayer) else ()
        if not targets:
            return ""
        return (
            f"the fault hit all messages to {list_names(targets)} whose connections were closed at"
            f" once, since a proxy cannot tell who sent those; use Node.peers, or {USE_HOSTS}"
        )

    def describe_bypass(self) -> str:
        """Say which nodes have talked past the proxies; return "" if none has."""
        if self._firewall.can_cut:  # The system cuts its own links, so a bypass does no harm.
            return ""
        if self._bypassed:
            return _describe_bypass(self._bypassed)
        # A datagram needs no connection, so nothing shows who sends to such a socket.
        if self._udp_listeners and not self.has_peer_traffic:
            return (
                "no node called another through the proxies, which carry only TCP, but UDP sockets"
                f" are open on {list_names(self._udp_listeners)}; {USE_HOSTS}"
            )
        return ""

    def is_client_quorum(self) -> bool:
        """Return whether each client reaches all nodes, and those have never talked."""
        if not self._has_smart_clients or self.has_peer_traffic:
            return False
        return self.describe_bypass() == ""  # Nor have they talked past the proxies.

    def is_cut_off_from_quorum(self, node: str) -> bool:
        """Return whether the clients run the quorum, and cannot reach ``node`` at present."""
        return self._layer.is_cut(Link(CLIENTS, node)) and self.is_client_quorum()


def _no_peer_traffic_error(*, has_proxies: bool) -> IneffectiveFault:
    carrier = "proxies" if has_proxies else "network"
    other_remedies = f"; or else {USE_HOSTS}; {DECLARE_PORTS}" if has_proxies else ""
    return IneffectiveFault(
        f"the nodes never contacted each other through Hearsay's {carrier}, so it cannot cut their"
        " links; configure them with the addresses from Node.address_of() or Node.peers"
        f"{other_remedies}; if your clients coordinate the nodes, declare Clients(smart=True)"
    )


def _between_nodes(links: Collection[Link]) -> bool:
    return all(CLIENTS not in {link.source, link.target} for link in links)


@dataclass(slots=True)
class _Rule:
    links: frozenset[Link]
    condition: Condition
    cuts_now: bool


class _Firewall:
    """Keeps exactly those links cut that some active partition cuts.

    ``heal`` restores all links, so when one of several partitions ends, the others are cut again.
    """

    def __init__(self, guarded: GuardedSystem, nodes: Callable[[], Sequence[Node]]) -> None:
        """Use the methods of ``guarded``; if one of them fails, the run is told to heal and end."""
        self.can_cut: Final = overrides(guarded.system, "cut")
        self._guarded = guarded
        self._nodes = nodes
        self._rules: list[_Rule] = []
        self._cut_links: set[Link] = set()
        self._flappers_by_period: dict[int, asyncio.Task[None]] = {}
        self._lock = asyncio.Lock()

    def handles(self, links: Collection[Link], condition: Condition) -> bool:
        return self.can_cut and _between_nodes(links) and isinstance(condition, Cut | Flapping)

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        cuts_now = not isinstance(condition, Flapping) or condition.cuts_in(0)
        self._rules.append(_Rule(frozenset(links), condition, cuts_now))
        if isinstance(condition, Flapping) and condition.period_ns not in self._flappers_by_period:
            self._flappers_by_period[condition.period_ns] = spawn(self._flap(condition.period_ns))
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
        while self._flappers_by_period:
            self._flappers_by_period.popitem()[1].cancel()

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
            failing_method = "heal"  # The one to blame for an error.
            try:
                if self._cut_links - wanted:
                    # Some link must be restored, and ``heal`` can only restore all of them.
                    await self._guarded.control("heal")
                    self._cut_links.clear()
                failing_method = "cut"
                for link in sorted(wanted - self._cut_links):
                    self._cut_links.add(link)  # Beforehand: a cut that fails may be half done.
                    await self._guarded.control("cut", nodes[link.source], nodes[link.target])
            except UserCodeFailed as error:
                self._guarded.report_fatal_user_error(f"{failing_method}(): {error.__cause__}")


def _describe_bypass(links: Collection[Link]) -> str:
    pairs = sorted({" and ".join(sorted((link.source, link.target))) for link in links})
    return (
        f"{list_names(pairs)} were connected directly, bypassing the proxies; let the nodes"
        " advertise the addresses from Node.address_of() instead of their own ports, or"
        f" {USE_HOSTS}; {DECLARE_PORTS}"
    )
