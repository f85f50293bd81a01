"""Nodes keep the host names and the ports of 127.0.0.1 that their programs insist on."""

from __future__ import annotations

import asyncio
import os
import random
import socket
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Node, Ok, Read, System
from hearsay.base.errors import BadInput
from hearsay.base.names import NodeId
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import Cut
from hearsay.nemesis.links.switch.hosts import HostNetwork
from hearsay.planning.system_file import count_nodes
from hearsay.system_under_test.interface.addresses import FixedAddresses, fixed_addresses
from hearsay.system_under_test.interface.definition import nodes_by_role
from hearsay.system_under_test.programs.hosts.host import HARNESS, on_host
from hearsay.worlds.live.system import LiveSystem
from hearsay.worlds.pool import imap_unordered
from tests.processes import TIMEOUT_S
from tests.skips import needs_root, require_hosts
from tests.system_under_test.programs.hosts.test_hosts import NOBODY, Elsewhere, Servers, inside

N0, N1 = NodeId("n0"), NodeId("n1")
# The second port of n1 is in the range from which n0 takes the ports of its connections.
PORTS = {"n0": (8001,), "n1": (8002, 33_000)}


def shared_loopback() -> HostNetwork:
    return HostNetwork([N0, N1], ("a",), random.Random(1), FixedAddresses(loopback_ports=PORTS))


def socket_on(
    hosts: HostNetwork, host: str, kind: int, address: tuple[str, int] | None = None
) -> socket.socket:
    with on_host(hosts.host(host)):
        made = socket.socket(type=kind)
    made.setblocking(False)
    if address is not None:
        made.bind(address)
    return made


@pytest.mark.cpu_allowance(1)
def test_every_host_reaches_the_owner_of_a_port_and_is_refused_if_it_does_not_listen() -> None:
    async def main() -> None:
        hosts, loop = shared_loopback(), asyncio.get_running_loop()
        async with asyncio.timeout(TIMEOUT_S):
            for host in (N0, N1, CLIENTS, HARNESS):
                with on_host(hosts.host(host)), pytest.raises(ConnectionRefusedError):
                    await asyncio.open_connection("127.0.0.1", 8002)
                with socket_on(hosts, host, socket.SOCK_DGRAM) as sender:
                    sender.connect(("127.0.0.1", 8002))
                    for _ in range(10):  # Between machines, only the first six would be refused.
                        sender.send(b"?")
                        with pytest.raises(ConnectionRefusedError):
                            await loop.sock_recv(sender, 1)
            for address in (("127.0.0.1", 8002), ("", 33_000)):
                server = socket_on(hosts, N1, socket.SOCK_STREAM, address)
                server.listen()
                for host in (N0, N1, CLIENTS, HARNESS):
                    near = socket_on(hosts, host, socket.SOCK_STREAM)
                    await loop.sock_connect(near, ("localhost", address[1]))
                    far, peer = await loop.sock_accept(server)
                    far.send(b"!")
                    assert (await loop.sock_recv(near, 1), peer) == (b"!", near.getsockname())

    inside(main)


def gossip(_: object = None) -> object:
    """Send datagrams while one direction is cut; return what arrives, and from where."""

    async def main() -> object:
        hosts, loop = shared_loopback(), asyncio.get_running_loop()
        first = socket_on(hosts, N0, socket.SOCK_DGRAM, ("127.0.0.1", 8001))
        second = socket_on(hosts, N1, socket.SOCK_DGRAM, ("127.0.0.1", 8002))
        async with asyncio.timeout(TIMEOUT_S):
            await hosts.links.impose([Link(N0, N1)], Cut())
            first.sendto(b"lost", ("127.0.0.1", 8002))
            second.sendto(bytes(65_507), ("127.0.0.1", 8001))
            longest, sender = await loop.sock_recvfrom(first, 70_000)
            await hosts.links.lift([Link(N0, N1)], Cut())
            first.sendto(b"reply", sender)
            return len(longest), sender, await loop.sock_recvfrom(second, 10)

    return inside(main)


GOSSIP = (65_507, ("127.0.0.1", 8002), (b"reply", ("127.0.0.1", 8001)))


@pytest.mark.cpu_allowance(1)
def test_datagram_comes_from_the_port_of_its_sender_unless_its_link_is_cut() -> None:
    assert gossip() == GOSSIP


@pytest.mark.deep
@needs_root
def test_unprivileged_user_has_the_same_ports_in_two_networks_at_once() -> None:
    def as_nobody(_: int) -> object:
        tempfile.tempdir = "/tmp"  # noqa: S108  Root's own may be closed to others.
        os.setgid(NOBODY)
        os.setuid(NOBODY)
        return gossip()

    require_hosts(NOBODY)
    assert [answer for _, answer in imap_unordered(as_nobody, [0, 1], jobs=2)] == [GOSSIP] * 2


SERVER = """
import socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    with server.accept()[0] as connection:
        connection.send(socket.gethostname().encode())
"""


class HostNameClient:
    def __init__(self, node: Node) -> None:
        self.address = node.host, node.port()

    def call(self, call: object) -> Ok:
        del call
        with socket.create_connection(self.address, TIMEOUT_S) as connection:
            return Ok(len(connection.recv(100)))

    def close(self) -> None: ...


class Fixed(System):
    roles = {"main": 1, "spare": 1}
    loopback_ports = {"n0": 8001, "n1": 8002}
    host_names = {"n1": ("db-22", "db.internal")}

    def command(self, node: Node) -> Sequence[str]:
        return [sys.executable, "-S", "-c", SERVER, str(8001 + int(node.name[1:]))]

    def connect(self, node: Node) -> HostNameClient:
        return HostNameClient(node)


@pytest.mark.deep
def test_system_runs_at_its_own_ports_and_names(tmp_path: Path) -> None:
    async def main() -> None:
        async with LiveSystem(Fixed(), 2, tmp_path, random.Random(1)) as system:
            await system.nodes.kill(N1)
            assert "nothing listens on 127.0.0.1:8002" in str(await system.probe_connectivity())
            await system.nodes.start(N1)
            client = system.client(ProcessId(1), 1)
            assert await client.call(Read("k")) == Ok(len("db-22"))
            await client.close()
            assert socket.gethostbyname("main") == socket.gethostbyname(N0)
            for name in ("db-22", "db.internal", "spare"):
                assert socket.gethostbyname(name) == socket.gethostbyname(N1)

    inside(main)


def declaring(base: type[System] = Servers, **attributes: object) -> System:
    system: System = type("Mine", (base,), attributes)()
    return system


def test_role_is_a_host_name_only_if_it_names_one_node_and_nothing_else() -> None:
    roles = {"main": 1, "shard": 2, "clients": 1, "hot spare": 1, "db": 1}
    system = declaring(roles=roles, host_names={"n0": "DB"})
    assert fixed_addresses(system, nodes_by_role(system)).role_names == {"n0": "main"}


def test_ports_fix_the_number_of_nodes_and_leave_explicit_hosts_their_addresses() -> None:
    system = declaring(loopback_ports=PORTS)
    assert count_nodes(system, None) == len(PORTS)
    assert not fixed_addresses(system, {}).prefers_loopback


@pytest.mark.parametrize(
    ("system", "options", "problem"),
    [
        (declaring(loopback_ports=(1, 2)), {}, "must map the names of nodes to ports"),
        (declaring(loopback_ports={"main": 1}), {}, "must map the names of nodes to ports"),
        (declaring(loopback_ports={"n0": "8001"}), {}, "ports from 1 to 65534"),
        (declaring(loopback_ports={"n0": 1, "n1": (2, 1)}), {}, "gives 1 to both n0 and n1"),
        (declaring(loopback_ports={"n0": 1, "n2": 2}), {}, "must have exactly n0, n1"),
        (declaring(Fixed, loopback_ports={"n0": 1}), {}, "must have exactly n0, n1"),
        (declaring(Fixed, ports=("client", "peer")), {}, "gives n0 too few ports"),
        (declaring(loopback_ports=PORTS), {"nodes": 3}, "makes 2 nodes and not 3"),
        (Fixed(), {"network": "proxies"}, "Fixed.loopback_ports needs hosts"),
        (Fixed(), {"deterministic": True}, "needs routing by port"),
        (declaring(Elsewhere, host_names={"n0": "a"}), {}, "Mine.host_names: .* run outside"),
        (declaring(host_names={"n0": "a b"}), {}, "must map the names of nodes to host names"),
        (declaring(host_names={"n0": "n1"}), {}, "are taken"),
        (declaring(host_names={"n0": "db", "n1": "DB"}), {}, "to both n0 and n1"),
        (declaring(host_names={"n3": "db"}), {}, "has n3, but this run has only 3 nodes"),
    ],
)
def test_wrong_declaration_is_refused(
    system: System, options: dict[str, Any], problem: str, tmp_path: Path
) -> None:
    with pytest.raises(BadInput, match=problem):
        hearsay.run(system, store=tmp_path, **options)
