"""The proxy layer: a proxy for every pair that communicates, and the faults on their links."""

from __future__ import annotations

import random
import socket
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Final, TypeAlias, assert_never

from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.errors import UnknownNode
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import (
    CallCondition,
    Condition,
    ConnectionCut,
    ConnectionLimit,
    Cut,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.nemesis.links.layer import UNIDENTIFIED, LinkLayer
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.nemesis.links.proxy.listener import Listener
from hearsay.nemesis.links.proxy.tcp import Proxy

DEFAULT_SERVICE: Final = ""
"""The default name of a node's port ("service"), for nodes that listen on only one."""

IdentifyCaller: TypeAlias = Callable[[socket.socket], str]
"""Returns who opened an accepted socket: a node, ``CLIENTS`` or ``UNIDENTIFIED``."""


class ProxyLayer(LinkLayer):
    """All proxies of a cluster.

    Each node has one proxy for each of its callers: every other node, and the clients together. A
    proxy's connections use two links: one for requests, and the opposite one for answers. So a
    fault on the link from A to B hits the requests in A's proxy to B, and the answers in B's proxy
    to A.

    A node may have several services, each at a port of its own; they share the links of their node.
    If nodes exchange addresses, each service needs an address that is the same for all callers
    (``shared_address``). The layer then finds out who is connecting, and uses that caller's proxy.
    A caller that has already closed its socket may be anybody, so its connection gets the
    conditions of all links to its target.

    After a ``Cut`` no byte is passed on, whether it was buffered here or arrives later.  The
    receiver may still read what the operating system accepted before the cut: the content of its
    receive buffer and, if that is full, one more segment (64 KiB at most).
    """

    def __init__(
        self,
        nodes: Iterable[str],
        rng: random.Random,
        *,
        services: Sequence[str] = (DEFAULT_SERVICE,),
        identify_caller: IdentifyCaller | None = None,
        is_line_based: bool = False,
    ) -> None:
        """Open a proxy port for each pair of a caller (a node, or the clients) and a node.

        Call ``retarget`` later to say where each node really listens.

        Args:
            nodes: The names of the nodes.
            rng: The random generator for latencies and for faults of single calls.
            services: The names of the services that every node has.
            identify_caller: A function that tells which node opened an accepted socket. It is
                needed if all callers reach a node at one address (``shared_address``).
            is_line_based: True if nodes send each other one message per line of text.

        Raises:
            ProxyUnavailable: The operating system has run out of ports or sockets.
        """
        self._nodes = tuple(nodes)
        super().__init__((*self._nodes, CLIENTS), rng)
        self._proxies: dict[tuple[Link, str], Proxy] = {}
        self._shared: dict[tuple[str, str], Listener] = {}
        self._first_service = services[0]
        self._identify_caller = identify_caller
        try:
            for service in services:
                for link in self._states:
                    if link.target != CLIENTS:
                        self._open_proxy(link, service, is_line_based=is_line_based)
            if identify_caller is not None:
                for node in self._nodes:
                    for service in services:
                        self._open_shared_port(node, service, rng)
        except BaseException:  # After any error: no listener may outlive a failed start.
            self.close()
            raise

    def _open_proxy(self, link: Link, service: str, *, is_line_based: bool) -> None:
        self._proxies[link, service] = Proxy(
            self._states[link],
            self._states[Link(link.target, link.source)],
            listens=self._has_own_port(link, service),
            is_line_based=is_line_based and link.source != CLIENTS,
        )

    def _open_shared_port(self, node: str, service: str, rng: random.Random) -> None:
        """Create one address at which all callers, even ``node`` itself, reach its ``service``."""
        # The links of a node to itself are not in ``_states``, so no fault hits them.
        self_link = Link(node, node)
        self._proxies[self_link, service] = Proxy(
            LinkState(self_link, rng), LinkState(self_link, rng), listens=False
        )

        # An unidentified caller is gone and gets no answers, so faults hit only its requests.
        unidentified = Link(UNIDENTIFIED, node)
        forward = self._states.setdefault(unidentified, LinkState(unidentified, rng))
        backward = LinkState(Link(node, UNIDENTIFIED), rng)
        self._proxies[unidentified, service] = Proxy(forward, backward, listens=False)

        admit = partial(self._admit, node, service)
        self._shared[node, service] = Listener(f"the port {service!r} of {node}", admit)

    def _admit(self, target: str, service: str, accepted: socket.socket) -> None:
        assert self._identify_caller is not None
        link = Link(self._identify_caller(accepted), target)
        if link.source == UNIDENTIFIED:
            self._states[link].counts.connections_unidentified += 1
        self._proxies[link, service].admit(accepted)

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        await super().impose(self._with_unidentified(links, condition), condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        return await super().lift(self._with_unidentified(links, condition), condition)

    def _with_unidentified(self, links: Collection[Link], condition: Condition) -> set[Link]:
        """Return ``links``, and those of unidentified callers that must get ``condition``, too."""
        # An unidentified caller may be a client, whose requests must never be repeated.
        if isinstance(condition, CallCondition):
            return {*links}
        unidentified = {Link(UNIDENTIFIED, link.target) for link in links} & self._states.keys()
        return {*links, *unidentified}

    def hit_in_excess(self) -> list[str]:
        """Return the nodes for which an active condition may have hit a sender that it spares.

        Isolating n0 cuts its link to n1, and so that of the unidentified callers, who may be n2.
        """
        targets = set()
        for active in self._active:
            for link, before in active.counts_before.items():
                counts = self.counts(link) - before
                has_hit = counts.bytes_dropped or counts.bytes_delayed or counts.connections_refused
                senders = set(self._nodes) - {link.target}
                spares_some = any(Link(node, link.target) not in active.links for node in senders)
                if link.source == UNIDENTIFIED and has_hit and spares_some:
                    targets.add(link.target)
        return sorted(targets)

    def address(self, source: str, target: str, service: str | None = None) -> Address:
        """Return the host and port where ``source`` (a node or ``CLIENTS``) reaches ``target``.

        The address stays the same for the life of the layer. Without a ``service``, it leads to the
        target's first one.  Only ``CLIENTS`` may name another.
        """
        return self._proxy(Link(source, target), service).address

    def shared_address(self, node: str, service: str) -> Address:
        """Return the host and port where everybody reaches ``service`` of ``node``."""
        return self._shared[node, service].address

    def targets(self) -> dict[int, str]:
        """Return the node behind each port on which the layer listens."""
        ports = {shared.address[1]: node for (node, _), shared in self._shared.items()}
        for (link, service), proxy in self._proxies.items():
            if self._has_own_port(link, service):
                ports[proxy.address[1]] = link.target
        return ports

    def _has_own_port(self, link: Link, service: str) -> bool:
        """Return whether this proxy has a port of its own, besides the address that all share.

        Clients have one for every service, but nodes only for each other's first service.
        """
        if link.source in (link.target, UNIDENTIFIED):
            return False
        return service == self._first_service or link.source == CLIENTS

    def retarget(self, node: str, host: str, port: int, service: str | None = None) -> None:
        """Record that ``node`` listens at ``host`` (an IPv4 address) and ``port`` from now on.

        ``service`` names the service that listens there; ``None`` means all services of the node.
        """
        for proxy in self._proxies_to(node, service):
            proxy.retarget(host, port)

    def _reset(self, states: Sequence[LinkState]) -> int:
        return sum(proxy.reset() for proxy in self._proxies_using(states))

    def _begin(self, states: Sequence[LinkState], condition: Condition) -> None:
        """Make ``condition`` take effect.

        A ``Cut`` is silent: connections are still accepted. While the link from caller to server is
        cut, the proxy does not connect to the server; while the link back is cut, it discards the
        server's data. A condition that drops or delays single RPCs first breaks all connections
        that are not yet being parsed, because parsing must start at a connection's first byte.
        """
        for state in states:
            state.impose(condition)

        match condition:
            case Cut():
                self._for_each_proxy(states, Proxy.drop_held)
            case Refusing() | ConnectionLimit():
                self._for_each_proxy(states, Proxy.enforce_connection_limit)
            case HalfOpen():
                for state in states:
                    self._for_each_proxy([state], partial(Proxy.make_half_open, state=state))
            case Lossy():
                self._for_each_proxy(states, Proxy.reset_unparsed_connections)
            case RpcFault():
                self._reset_unparsed_callers(states)
            case Slow() | Throttled() | SlowClose() | Flapping() | Splitting() | ConnectionCut():
                pass
            case _:
                assert_never(condition)

    def _for_each_proxy(self, states: Sequence[LinkState], action: Callable[[Proxy], None]) -> None:
        for proxy in self._proxies_using(states):
            action(proxy)

    def _reset_unparsed_callers(self, states: Sequence[LinkState]) -> None:
        """Reset the unparsed connections whose requests, and not just replies, use ``states``."""
        links = {state.link for state in states}
        for (link, _), proxy in self._proxies.items():
            if link in links:
                proxy.reset_unparsed_connections()

    def _end(self, states: Sequence[LinkState], condition: Condition) -> None:
        """Lift ``condition``, and deliver the data that no other one may delay.

        A connection is reset if it lost data, or if it was opened or closed at one end during a
        cut; other connections stay open.
        """
        proxies = self._proxies_using(states)
        self._accept_shared()
        for proxy in proxies:
            proxy.drop_pending()
        for state in states:
            state.lift(condition)
        for proxy in proxies:
            proxy.recover()

    def _accept_shared(self) -> None:
        """Accept all pending connections on the ports that clients and nodes share.

        Call this just before a fault ends. A fault affects a connection only once we accept it, so
        one that was opened during the fault but accepted afterwards would be unharmed.
        """
        for listener in self._shared.values():
            listener.accept()

    def close(self) -> None:
        """Break all connections and stop listening.  Repeating it is harmless."""
        super().close()
        for listener in self._shared.values():
            listener.close()
        for proxy in self._proxies.values():
            proxy.close()

    def _proxy(self, link: Link, service: str | None) -> Proxy:
        if (proxy := self._proxies.get((link, service or self._first_service))) is None:
            raise UnknownNode(f"there is no proxy from {link.source} to {link.target}")
        return proxy

    def _proxies_to(self, node: str, service: str | None = None) -> list[Proxy]:
        if node not in self._nodes:
            raise UnknownNode(f"{node!r} is not one of {', '.join(self._nodes)}")
        return [
            proxy
            for (link, proxy_service), proxy in self._proxies.items()
            if link.target == node and service in (None, proxy_service)
        ]

    def _proxies_using(self, states: Iterable[LinkState]) -> list[Proxy]:
        wanted = {id(state) for state in states}
        return [
            proxy
            for proxy in self._proxies.values()
            if id(proxy.forward) in wanted or id(proxy.backward) in wanted
        ]
