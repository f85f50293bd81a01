"""Inject faults on links, for every system whose links lead through the harness's proxies."""

from __future__ import annotations

from collections.abc import Collection

from hearsay.nemesis.errors import CannotBite
from hearsay.nemesis.proxy.control import ProxyLayer
from hearsay.system_under_test.conditions import CallCondition, Condition, Lossy
from hearsay.system_under_test.control import CLIENTS, Evidence, Link


class Proxied:
    """A base class for systems whose link faults (``Partitionable``) are injected by proxies.

    Subclasses must set ``_proxies``, and ``_messages`` to the value of ``System.messages``.
    """

    _proxies: ProxyLayer
    _messages: object

    def cannot_suffer(self, condition: Condition) -> str | None:
        if self._messages == "lines" and isinstance(condition, Lossy):
            return None
        if self._messages in (None, "lines") and isinstance(condition, CallCondition):
            return (
                "proxies cannot tell calls apart under TLS, or in a protocol that System.messages"
                " does not name"
            )
        return None

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Apply ``condition`` to ``links`` until it is lifted.

        Raises:
            CannotBite: The fault would have no effect: it targets links between nodes, but no node
                has ever reached another one through a proxy.
        """
        between_nodes = all(CLIENTS not in {link.source, link.target} for link in links)
        if between_nodes and not self._proxies.carries_peers:
            raise CannotBite(
                "no node has opened a connection to another one through the proxies; the system"
                " must use the addresses of Node.address_of() or Node.peers"
            )
        await self._proxies.impose(links, condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        return await self._proxies.lift(links, condition)

    async def reset(self, links: Collection[Link]) -> Evidence:
        return await self._proxies.reset(links)

    async def heal(self) -> str:
        return await self._proxies.heal()

    def _route(self, source: str, target: str) -> str:
        host, port = self._proxies.address(source, target)
        return f"{host}:{port}"
