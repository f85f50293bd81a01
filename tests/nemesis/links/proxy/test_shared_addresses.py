"""All nodes dial the same address; the connecting node determines which link is used."""

from __future__ import annotations

import asyncio
import random
import socket
from collections.abc import AsyncIterator

import pytest

from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.errors import NeedsHosts
from hearsay.nemesis.links.conditions import Cut
from hearsay.nemesis.links.layer import UNIDENTIFIED
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from tests.nemesis.links.proxy.cluster import DEADLINE_S, Peer, Server
from tests.system_under_test.nodes.test_polling import until


class Nodes:
    """Proxies for the nodes a and b, with two services each, and the test's connections to them."""

    def __init__(self) -> None:
        self.owners: dict[int, str] = {}
        self.layer = ProxyLayer(
            ("a", "b"), random.Random(0), services=("client", "peer"), identify_caller=self.opener
        )
        self.server = Server()
        self.peers: list[Peer] = []

    def opener(self, accepted: socket.socket) -> str:
        return self.owners.get(accepted.getpeername()[1], CLIENTS)

    async def dial(self, source: str | None, service: str) -> Peer:
        """Connect to ``service`` of node b from node ``source``; None means an unknown process."""
        loop = asyncio.get_running_loop()
        sock = socket.socket()
        sock.bind(("127.0.0.1", 0))
        if source is not None:
            self.owners[sock.getsockname()[1]] = source
        sock.setblocking(False)
        async with asyncio.timeout(DEADLINE_S):
            await loop.sock_connect(sock, self.layer.shared_address("b", service))
        _, peer = await loop.create_connection(Peer, sock=sock)
        self.peers.append(peer)
        return peer


@pytest.fixture
async def nodes() -> AsyncIterator[Nodes]:
    made = Nodes()
    made.layer.retarget("b", "127.0.0.1", await made.server.listen(), "peer")
    yield made
    made.layer.close()
    await made.server.close()
    for peer in made.peers:
        peer.transport.abort()
        await peer.until(lambda peer: peer.lost)


async def test_whose_connection_it_is_decides_which_link_it_uses(nodes: Nodes) -> None:
    peers = [await nodes.dial(source, "peer") for source in ("a", "b", None)]
    for number, peer in enumerate(peers):
        peer.send(b"%d" % number)
        await (await nodes.server.peer(number)).hears(b"%d" % number)
    assert nodes.layer.counts(Link("a", "b")).connections_opened == 1
    assert nodes.layer.counts(Link(CLIENTS, "b")).connections_opened == 1
    await nodes.layer.impose([Link("a", "b")], Cut())
    for peer in peers:
        peer.send(b"!")
    for number in (1, 2):
        await (await nodes.server.peer(number)).hears(b"%d!" % number)
    assert (await nodes.server.peer(0)).received == b"0"
    await nodes.layer.heal()
    await peers[0].is_reset()


@pytest.mark.parametrize("source", ["a", CLIENTS])
async def test_an_unidentified_caller_crosses_no_cut_toward_its_target(
    nodes: Nodes, source: str
) -> None:
    await nodes.layer.impose([Link(source, "b")], Cut())
    lost = await nodes.dial(UNIDENTIFIED, "peer")
    lost.send(b"lost")
    evidence = await nodes.layer.lift([Link(source, "b")], Cut())
    assert not nodes.layer.has_peer_traffic
    assert "could not identify the sender of 1 connection" in evidence.description
    await lost.is_reset()
    await nodes.layer.impose([Link("b", source)], Cut())
    (await nodes.dial(UNIDENTIFIED, "peer")).send(b"passes")
    await (await nodes.server.peer(0)).hears(b"passes")
    assert nodes.layer.has_peer_traffic


@pytest.mark.parametrize(("source", "in_excess"), [("a", []), (CLIENTS, ["b"])])
async def test_a_cut_says_if_it_may_have_hit_a_node_that_it_spares(
    nodes: Nodes, source: str, in_excess: list[str]
) -> None:
    await nodes.layer.impose([Link(source, "b")], Cut())
    assert not nodes.layer.hit_in_excess()
    (await nodes.dial(UNIDENTIFIED, "peer")).send(b"lost")
    await until(lambda: nodes.layer.counts(Link(UNIDENTIFIED, "b")).bytes_dropped > 0)
    assert nodes.layer.hit_in_excess() == in_excess


async def test_services_of_a_node_have_addresses_and_targets_of_their_own(nodes: Nodes) -> None:
    services = ("client", "peer")
    addresses = {nodes.layer.shared_address(node, service) for node in "ab" for service in services}
    addresses |= {nodes.layer.address(CLIENTS, "b", service) for service in services}
    assert len(addresses) == 6
    other = Server()
    nodes.layer.retarget("b", "127.0.0.1", await other.listen(), "client")
    for service, server in zip(services, (other, nodes.server), strict=True):
        (await nodes.dial("a", service)).send(service.encode())
        await (await server.peer(0)).hears(service.encode())
    nodes.layer.close()
    await other.close()


async def test_connection_opened_during_a_cut_does_not_outlive_it(nodes: Nodes) -> None:
    await nodes.layer.impose([Link("a", "b")], Cut())
    peer = await nodes.dial("a", "peer")
    peer.send(b"late")
    await nodes.layer.lift([Link("a", "b")], Cut())
    await peer.is_reset()
    assert nodes.server.peers == []


@pytest.mark.parametrize("is_shared", [True, False])
async def test_a_datagram_to_a_proxy_is_an_error_that_names_the_remedy(*, is_shared: bool) -> None:
    loop = asyncio.get_running_loop()
    error: asyncio.Future[None] = loop.create_future()
    loop.set_exception_handler(lambda _, context: error.set_exception(context["exception"]))
    async with ProxyLayer(("a", "b"), random.Random(0), identify_caller=lambda _: CLIENTS) as layer:
        address = layer.shared_address("b", "") if is_shared else layer.address("a", "b")
        with socket.socket(type=socket.SOCK_DGRAM) as near:
            near.sendto(b"hello", address)
        with pytest.raises(NeedsHosts, match=r'b, but proxies carry only TCP.*network = "hosts"'):
            await asyncio.wait_for(error, DEADLINE_S)
