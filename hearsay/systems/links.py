"""Inject faults on links, for every system whose links lead through the harness."""

from __future__ import annotations

from collections.abc import Collection

from hearsay.nemesis.errors import USE_HOSTS, CannotBite
from hearsay.nemesis.proxy.control import ProxyLayer
from hearsay.system_under_test.conditions import Condition
from hearsay.system_under_test.control import CLIENTS, Evidence, Link
from hearsay.systems.network import Network


class Linked:
    """A base class for systems whose link faults (``Partitionable``) are those of a ``Network``.

    Subclasses must set ``_network``.
    """

    _network: Network

    def cannot_suffer(self, condition: Condition) -> str | None:
        return self._network.cannot_suffer(condition)

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Apply ``condition`` to ``links`` until it is lifted.

        Raises:
            CannotBite: The fault would have no effect: it targets links between nodes, but no node
                has ever reached another one through the harness.
        """
        between_nodes = all(CLIENTS not in {link.source, link.target} for link in links)
        layer = self._network.links
        if between_nodes and not layer.carries_peers:
            otherwise = f"; or else {USE_HOSTS}" if isinstance(layer, ProxyLayer) else ""
            raise CannotBite(
                "no node has ever reached another one through Hearsay's network; the system must"
                f" use the addresses of Node.address_of() or Node.peers{otherwise}"
            )
        await layer.impose(links, condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        return await self._network.links.lift(links, condition)

    async def reset(self, links: Collection[Link]) -> Evidence:
        return await self._network.links.reset(links)

    async def heal(self) -> str:
        return await self._network.links.heal()
